/**
 * Goal: the producers of this cluster and of a mirror's source are never taken for each other.
 * Method: commands on a log that issues one block of ids at format level 5, and is then upgraded.
 */
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { collisionKeyOf, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { makeProducerIds } from "#core/produce/producer-ids.ts"
import { SequenceGaps } from "#core/produce/retries/lost-batches.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { withForwardedBatches } from "#replication/mirror/forward/copied-sequences.ts"
import { keepsId } from "#replication/mirror/forward/switched-producers.ts"
import { mayOvertakeFirstBatch, resultInLog } from "#replication/mirror/forward/write-rules.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  idempotent,
  NOW_MS,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../../log-builders.ts"
import { readGoldenBytes } from "../../goldens.ts"
import { buildMoveToBase } from "#core/log/features/producers/feature.ts"
import { checkLevel } from "#core/log/format/effect.ts"

const [AMBIGUOUS, FOREIGN] = [7, 5_000]
const resource = { type: "topic", name: TOPIC } as const
const OWN = [["cleanup.policy", "delete"]] as const
const MIRRORED = [...OWN, [MIRROR_CONFIG, "old"]] as const

const upgraded = () => {
  const state = stateWithTopic(5)
  const partition = state.topicById(TOPIC)!.partitions[0]!
  const submit = (command) => settle(state, [command])[0]
  const ids = Effect.runSync(makeProducerIds({ state, submit: (command) => Effect.sync(() => submit(command)) }))
  applyEffects(state, [{ kind: "producer-ids-allocated", first: 0, count: 1_000 }])
  applyEffects(state, [{ kind: "format-raised", level: 6 }])
  /** Copies a batch that a producer has written to the source, and promotes the topic. */
  const copy = (producerId: number, baseSequence: number): void => {
    const expectedOffset = partition.highWatermark
    const fields = { baseOffset: expectedOffset, producerId, producerEpoch: 0, baseSequence, timestampMs: NOW_MS }
    const bytes = buildBatch({ ...fields, records: [{ key: null, value: null }] })
    const { batch } = withForwardedBatches(buildCopy({ topicId: TOPIC, partition: 0, expectedOffset }, bytes), state, 0)
    submit({ kind: "configure", resource, before: OWN, after: MIRRORED })
    submit(commitOf(state.seq, [runOf([batch.summary], { copied: batch.copied })]))
    submit({ kind: "configure", resource, before: MIRRORED, after: OWN })
  }
  const produce = (producerId: number, ...sequences: Array<number>) => {
    const batches = sequences.map((sequence) => idempotent(producerId, 0, sequence))
    return submit(commitOf(state.seq, [runOf(batches)])).runs[0].map(({ result }) => result)
  }
  /** Has the partition await a batch, as if a rollback had held it. */
  const hold = (producerId: number, sequence: number): void => {
    const run = { ...runOf([idempotent(producerId, 0, sequence)]), excluded: [{ index: 0, result: "held" }] }
    partition.noteExcluded(run, 0, {
      formatLevel: 6,
      producerTimeMs: state.producerTimeMs,
      totals: state.producersByOwner
    })
  }
  return { state, partition, hold, copy, produce, nextId: () => Effect.runSync(ids.next) }
}

it("issues no more low ids, and classifies ids in the same way before and after the move", () => {
  const { state, nextId } = upgraded()
  const { base } = buildMoveToBase(state)
  const ofOtherCluster = buildMoveToBase({ clusterId: "other", nextProducerId: 0 }).base
  const kinds = () => [999, 1_000, base + 5_000, ofOtherCluster].map((id) => producerIdKindOf(state, id))
  const before = kinds()
  assert.deepEqual([nextId(), nextId()], [base, base + 1])
  assert.deepEqual(before, ["ambiguous", "foreign", "own", "foreign"])
  assert.deepEqual(kinds(), before)
})

it("allows a producer of the source one gap, and does not take the skipped sequences for duplicates", () => {
  const { state, copy, produce } = upgraded()
  copy(FOREIGN, 0)
  copy(FOREIGN + 1, 0)
  assert.deepEqual(produce(FOREIGN, 0, 3, 5, 2), ["duplicate", "accepted", "outOfOrderSequence", "outOfOrderSequence"])
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(state))
  assert.strictEqual(digest(restored), digest(state))
  for (const { producersByOwner } of [state, restored])
    assert.deepEqual([producersByOwner.of(SOURCE_OWNER), producersByOwner.of(undefined)], [1, 1])
})

it("ignores a direct write that was delayed past its retry", () => {
  const { state, partition, copy, produce } = upgraded()
  produce(FOREIGN, 0, 1)
  copy(FOREIGN, 0)
  assert.isFalse(keepsId(state, partition, FOREIGN))
  assert.deepEqual(produce(FOREIGN, 1), ["duplicate"])
})

it("keeps the two producers of an ambiguous id apart, and recognizes the retry of a write to the source", () => {
  const { state, partition, copy, produce } = upgraded()
  copy(AMBIGUOUS, 2)
  assert.isFalse(keepsId(state, partition, AMBIGUOUS))
  assert.strictEqual(resultInLog(partition, idempotent(AMBIGUOUS, 0, 2))?.result, "duplicate")
  assert.deepEqual(produce(AMBIGUOUS, 2, 0, 2, 1, 2), ["duplicate", "accepted", "duplicate", "accepted", "accepted"])
})

it.for([FOREIGN, AMBIGUOUS])("appends either a carried batch or its retry, if both are in one entry (id %i)", (id) => {
  const producerId = id === AMBIGUOUS ? collisionKeyOf(id) : id
  const sequence = { producerId, owner: SOURCE_OWNER, producerEpoch: 0, baseSequence: 4, offsetCount: 1 }
  const sequences = [{ ...sequence, baseOffset: 1, appendTimeMs: -1 }]
  const carried = { afterOffset: 0, fromOffset: 0, nextOffset: 2, sequences }
  const step = commitOf(1, [runOf([batchOf({ offsetCount: 2 })], { carried })])
  const retry = commitOf(2, [runOf([idempotent(id, 0, 4)])])
  const secondOf = (...commands) => settle(upgraded().state, commands)[1].runs[0][0]
  assert.include(secondOf(step, retry), { result: "duplicate", baseOffset: 1 })
  assert.include(secondOf(retry, step), { result: "notNext" })
  assert.include(secondOf(commitOf(2, [runOf([idempotent(id, 0, 4), idempotent(id, 1, 0)])]), step), {
    result: "notNext"
  })
})

it("recognizes the retry of a producer with an ambiguous id that has left and returned", () => {
  const { copy, produce } = upgraded()
  produce(AMBIGUOUS, 0)
  copy(AMBIGUOUS, 1)
  assert.deepEqual(produce(AMBIGUOUS, 1), ["duplicate"])
})

it.for([0, 7])(
  "recognizes the retry of a write to the source after a rollback has held it (sequence %i)",
  (sequence) => {
    const { copy, hold, produce } = upgraded()
    copy(AMBIGUOUS, sequence)
    hold(AMBIGUOUS, sequence)
    assert.deepEqual(produce(AMBIGUOUS, sequence), ["duplicate"])
  }
)

it("lets no batch overtake a held one, although another producer with that id has used its sequence", () => {
  const { copy, hold, produce } = upgraded()
  copy(AMBIGUOUS, 0)
  hold(AMBIGUOUS, 0)
  assert.deepEqual(produce(AMBIGUOUS, 1), ["outOfOrderSequence"])
})

it.for([0, 7])("remembers that a held batch may repeat an untracked write to the source (sequence %i)", (sequence) => {
  onTestFinished(changeLimits({ sourceProducersMax: 1 }))
  const { state, partition, copy, hold, produce } = upgraded()
  for (const id of [FOREIGN, FOREIGN + 1]) copy(id, sequence)
  hold(FOREIGN + 1, sequence)
  assert.isTrue(keepsId(state, partition, FOREIGN + 1))
  assert.deepEqual(produce(FOREIGN + 1, sequence), ["unverifiable"])
})

it("lets no forwarded batch overtake a held one", () => {
  const { state, partition, hold } = upgraded()
  hold(FOREIGN, 7)
  const batchAt = (sequence: number) => idempotent(FOREIGN, 0, sequence)
  assert.deepEqual(
    [7, 8].map((sequence) => mayOvertakeFirstBatch(partition, batchAt(sequence))),
    [false, true]
  )
  const next = {
    topicId: TOPIC,
    partition: 0,
    summary: batchAt(8),
    client: { traits: new Set(["stopsAtSequenceGap"]) }
  }
  assert.isTrue(new SequenceGaps().excuses(next, state))
})

it("beyond the tracking limit, refuses the batches that may be retries, and no others", () => {
  onTestFinished(changeLimits({ sourceProducersMax: 1 }))
  const { state, copy, produce, nextId } = upgraded()
  const ownId = nextId()
  for (const id of [FOREIGN, FOREIGN + 1, FOREIGN + 2, AMBIGUOUS, ownId]) copy(id, 0)
  assert.strictEqual(state.producersByOwner.total, 3)
  const restored = createLogState(0)
  restoreLogState(restored, encodeCheckpoint(state))
  assert.strictEqual(digest(restored), digest(state))
  const results = [FOREIGN, FOREIGN + 1, AMBIGUOUS, ownId, nextId()].flatMap((id) => produce(id, 0))
  assert.deepEqual(results, ["duplicate", "unverifiable", "unverifiable", "duplicate", "accepted"])
})

it("the bytes of carried sequences and of an unverifiable batch never change, and need format level 6", () => {
  const goldenOf = (name: string): Buffer => readGoldenBytes(`${name}-v1-carried`)
  const { state, produce } = upgraded()
  produce(1, 0, 1, 2)
  const sequence = { producerEpoch: 2, baseSequence: 300, offsetCount: 2, appendTimeMs: -1 }
  const sequences = [
    { ...sequence, producerId: FOREIGN, owner: SOURCE_OWNER, baseOffset: 1 },
    { ...sequence, producerId: collisionKeyOf(AMBIGUOUS), owner: SOURCE_OWNER, baseOffset: 3 },
    { ...sequence, producerId: 2 ** 37, baseOffset: 5, appendTimeMs: NOW_MS - 1 }
  ]
  const carried = { afterOffset: 0, fromOffset: 10, nextOffset: 17, sequences }
  const step = commitOf(100, [runOf([batchOf({ offsetCount: 7 })], { carried })])
  const { effects } = decide(state, [step, commitOf(101, [runOf([idempotent(FOREIGN, 2, 299)])])], { nowMs: NOW_MS })
  assert.deepEqual([encodeCommand(step), encodeEntry(effects)], [goldenOf("command"), goldenOf("entry")])
  assert.deepEqual([decodeCommand(goldenOf("command")), decodeEntry(goldenOf("entry"))], [step, effects])
  const [first, second] = effects.filter(({ kind }) => kind === "segment-committed")
  assert.deepEqual(
    first.runs[0].carriedSequences.map(({ baseOffset }) => baseOffset),
    [4, 6, 8]
  )
  assert.strictEqual(second.runs[0].excluded[0].result, "unverifiable")
  for (const effect of [first, second]) assert.throws(() => checkLevel(5, [effect]), /needs format level 6/)
})
