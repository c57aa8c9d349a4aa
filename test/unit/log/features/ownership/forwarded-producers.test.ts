/**
 * Goal: the log knows the producers whose forwarded batches a mirror has copied, as if it had accepted those batches.
 * Method: the batches of a source pass through the mirror's summary, the sequencer, the log state and a checkpoint.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decodeCommand, encodeCommand } from "#core/log/format/command-bytes.ts"
import { type Command } from "#core/log/format/command.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { buildCopy } from "#replication/mirror/copy/copied-batches.ts"
import { withForwardedBatches } from "#replication/mirror/forward/copied-sequences.ts"
import { forwardedIdOf } from "#replication/mirror/source/source-producer-ids.ts"
import { digest } from "../../../../support/log-digest.ts"
import { commitOf, idempotent, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { readGolden } from "../../goldens.ts"
import { checkLevel } from "#core/log/format/effect.ts"
import { SHORT_PRODUCER_IDS } from "../transactions/transaction-driver.ts"

const SCOPE = { clusterId: "here", term: 0 }
const PRODUCER = 7
const OWNER = 1234
const resource = { type: "topic", name: TOPIC } as const
const OWN = [["cleanup.policy", "delete"]] as const
const MIRRORED = [...OWN, [MIRROR_CONFIG, "old"]] as const
const CLAIM: Command = {
  kind: "claim-producers",
  claims: [{ topicId: TOPIC, partition: 0, producerId: PRODUCER, producerEpoch: 0, owner: OWNER }]
}

const mirrored = (): MutableLogState => {
  const state = stateWithTopic()
  settle(state, [SHORT_PRODUCER_IDS])
  settle(state, [{ kind: "configure", resource, before: OWN, after: MIRRORED }])
  return state
}

const promote = (state: MutableLogState) =>
  settle(state, [{ kind: "configure", resource, before: MIRRORED, after: OWN }])

interface Source {
  readonly producerId?: number
  readonly producerEpoch?: number
  readonly appendTimeMs?: number
}

const issuerOf = (state: MutableLogState) => ({ ...SCOPE, nextProducerId: 0, configsOf: (of) => state.configsOf(of) })

/** Builds the commit of batches with one record each, which have these sequences. */
const copyOf = (state: MutableLogState, sequences: ReadonlyArray<number>, source: Source = {}) => {
  const { producerId = forwardedIdOf(SCOPE, PRODUCER), producerEpoch = 0, appendTimeMs } = source
  const expectedOffset = state.topicById(TOPIC)!.partitions[0]!.highWatermark
  const batches = sequences.map((baseSequence, index) => {
    const fields = { baseOffset: expectedOffset + index, producerId, producerEpoch, baseSequence }
    const batch = buildBatch({ ...fields, timestampMs: NOW_MS, records: [{ key: null, value: null }] })
    if (appendTimeMs !== undefined) setTimestamps(batch, 0, "append", appendTimeMs)
    return batch
  })
  const copy = buildCopy({ topicId: TOPIC, partition: 0, expectedOffset }, Buffer.concat(batches))
  const { summary, copied } = withForwardedBatches(copy, issuerOf(state), SCOPE.term).batch
  return commitOf(state.seq, [runOf([summary], { copied })])
}

const copy = (state: MutableLogState, sequences: ReadonlyArray<number>, source?: Source) =>
  settle(state, [copyOf(state, sequences, source)])

const produce = (state: MutableLogState, sequence: number, epoch = 0) => {
  const [{ runs }] = settle(state, [commitOf(state.seq, [runOf([idempotent(PRODUCER, epoch, sequence)])])])
  return `${runs[0][0].result} ${runs[0][0].baseOffset}`
}

const restored = (state: MutableLogState): MutableLogState => {
  const next = createLogState(0)
  restoreLogState(next, encodeCheckpoint(state))
  assert.strictEqual(digest(next), digest(state))
  return next
}

describe("a forwarded producer after the promotion", () => {
  it("gets its retries recognized, also beyond the last five batches, and continues with its next sequence", () => {
    const before = mirrored()
    const commit = copyOf(before, [10, 11, 12, 13, 14, 15, 16, 17, 18])
    assert.lengthOf(commit.runs[0]!.copied!.forwarded!, 6, "older batches share one summary")
    settle(before, [commit])
    promote(before)
    const state = restored(before)
    assert.deepStrictEqual(
      [9, 10, 13, 14, 18, 20, 19].map((sequence) => produce(state, sequence)),
      [
        "outOfOrderSequence -1",
        "duplicateWithoutOffset -1",
        "duplicateWithoutOffset -1",
        "duplicate 4",
        "duplicate 8",
        "outOfOrderSequence -1",
        "accepted 9"
      ]
    )
  })

  it.each([[[[0, 5]]], [[[0], [5]]]])("is not told that a sequence in a gap of %j is a duplicate", (copies) => {
    const state = mirrored()
    for (const sequences of copies) copy(state, sequences)
    promote(state)
    assert.strictEqual(produce(restored(state), 4), "outOfOrderSequence -1")
  })

  it("keeps its highest epoch", () => {
    const state = mirrored()
    copy(state, [0], { producerEpoch: 2 })
    copy(state, [8], { producerEpoch: 1 })
    promote(state)
    assert.deepStrictEqual([produce(state, 9, 1), produce(state, 1, 2)], ["invalidProducerEpoch -1", "accepted 2"])
  })

  it("is not confused with a producer of another cluster or of another term", () => {
    const state = mirrored()
    const others = [
      { ...SCOPE, clusterId: "there" },
      { ...SCOPE, term: 1 }
    ].map((scope) => forwardedIdOf(scope, PRODUCER))
    for (const producerId of others) copy(state, [0], { producerId })
    promote(state)
    assert.strictEqual(produce(state, 0), "accepted 2")
  })

  it("fits into a checkpoint if the source's clock is ahead", () => {
    const state = mirrored()
    copy(state, [0], { appendTimeMs: NOW_MS + 60_000 })
    restored(state)
  })
})

describe("the claim of a forwarded producer", () => {
  const ownersOf = (state: MutableLogState) => [OWNER, undefined].map((owner) => state.producersByOwner.of(owner))

  it.each(["before", "after"])("counts the producer for its principal if it arrives %s the copy", (when) => {
    const state = mirrored()
    if (when === "before") settle(state, [CLAIM])
    copy(state, [5])
    settle(state, [CLAIM, CLAIM])
    assert.deepStrictEqual(ownersOf(restored(state)), [1, 0])
    assert.deepStrictEqual(ownersOf(state), [1, 0])
    promote(state)
    assert.strictEqual(produce(state, 5), "duplicate 0")
  })

  it("has no effect after the promotion", () => {
    const state = mirrored()
    promote(state)
    settle(state, [CLAIM])
    assert.strictEqual(produce(state, 5), "accepted 0")
  })
})

it("the bytes of forwarded batches and claims never change, and need format level 5", () => {
  const state = mirrored()
  const commands = [copyOf(state, [3, 4], { appendTimeMs: NOW_MS - 1 }), CLAIM]
  const { effects } = decide(state, commands, { nowMs: NOW_MS })
  const golden = readGolden("entry-v1-forwarded")
  assert.strictEqual(encodeEntry(effects).toString("hex"), golden.replaceAll(/\s/g, ""))
  assert.deepEqual(decodeEntry(encodeEntry(effects)), effects)
  for (const command of commands) assert.deepEqual(decodeCommand(encodeCommand(command)), command)
  for (const effect of effects) assert.throws(() => checkLevel(4, [effect]), /needs format level 5/)
})
