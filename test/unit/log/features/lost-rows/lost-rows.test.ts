/**
 * Goal: after a rebuild that has lost rows, no offset is assigned again, and a producer continues without a batch being
 * stored twice or falsely acknowledged.
 * Method: the sequencer's rules, the pack builder and the checkpoint codec run on a log state.
 */
import { assert, describe, it } from "@effect/vitest"
import { acceptedBatches, isRunValid } from "#core/fetch/run-bytes.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { writeProducers } from "#core/log/checkpoint/partition-codec.ts"
import { LOST_BATCHES_FORMAT } from "#core/log/features/lost-rows/feature.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { EntryWriter } from "#core/log/format/entry-bytes.ts"
import { decodeEntry, encodeEntry } from "#core/log/format/entry.ts"
import { type Configs } from "#core/log/format/resource.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { checkedEntry, type MutableLogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG, MIRROR_HOLD_CONFIG } from "#core/model/mirror-config.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { inspectSegment } from "#core/segment/segment-inspect.ts"
import { digest } from "../../../../support/log-digest.ts"
import { restored } from "../../checkpoint/checkpoint-builders.ts"
import { readGolden, readGoldenBytes } from "../../goldens.ts"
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
import { BOTH_PARTITIONS, inlineCommitOf, packNow, residentRunsOf, setInlineOf } from "../inline/inline-builders.ts"

const COUNT = 10 ** 14
const SKIP = { kind: "skip-offsets", partitions: BOTH_PARTITIONS, count: COUNT } as const
const NOTE = { kind: "note-lost-batches" } as const

const MIRRORED: Configs = [[MIRROR_CONFIG, "old"]]
const HELD: Configs = [[MIRROR_HOLD_CONFIG, "1 first"]]

const configure = (state: MutableLogState, configs: Configs): void =>
  void applyEffects(state, [{ kind: "configured", resource: { type: "topic", name: TOPIC }, configs }])

const partitionsOf = (state: MutableLogState) => state.storedTopicById(TOPIC)!.partitions
const endsOf = (state: MutableLogState) => partitionsOf(state).map(({ highWatermark }) => highWatermark)

/** Commits the batches in one entry, and returns their results. */
const send = (state: MutableLogState, ...batches: ReadonlyArray<BatchSummary>): ReadonlyArray<string> =>
  (settle(state, [commitOf(state.seq, [runOf(batches)])])[0] as CommitSegmentResult).runs[0]!.map(
    ({ result }) => result
  )

const throughCheckpoint = (state: MutableLogState): MutableLogState => {
  const copy = restored(encodeCheckpoint(state))
  assert.deepEqual(digest(copy), digest(state))
  return copy
}

describe("skip-offsets", () => {
  it("advances every end offset at format level 6, and a checkpoint keeps the range", () => {
    const state = stateWithTopic(6)
    send(state, batchOf({ offsetCount: 3 }))
    assert.deepEqual(settle(state, [SKIP]), [{ result: "skipped" }])
    send(state, batchOf())
    assert.deepEqual(endsOf(throughCheckpoint(state)), [COUNT + 4, COUNT])
  })

  it("covers a deleted topic that can be restored, and ignores a partition that does not exist", () => {
    const state = stateWithTopic()
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    settle(state, [{ ...SKIP, partitions: [1, 2].map((partition) => ({ topicId: TOPIC, partition })) }])
    assert.deepEqual(endsOf(state), [0, COUNT])
  })

  it("leaves a mirror topic alone, and covers a held topic", () => {
    for (const [configs, end] of [
      [MIRRORED, 0],
      [HELD, COUNT]
    ] as const) {
      const state = stateWithTopic()
      configure(state, configs)
      settle(state, [SKIP])
      assert.deepEqual(endsOf(state), [end, end])
    }
  })

  it("stays readable in a pack that has inline records before and after it", () => {
    const state = stateWithTopic()
    settle(state, [setInlineOf(state, "true")])
    settle(state, [inlineCommitOf(1, [{ value: "before" }])])
    settle(state, [SKIP])
    settle(state, [inlineCommitOf(2, [{ value: "after" }])])
    const { bytes } = packNow(state)
    assert.deepEqual(inspectSegment(bytes, { records: true }).problems, [])
    const batches = residentRunsOf(partitionsOf(state)[0]!).map((run) => {
      const stored = bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength)
      assert.isTrue(isRunValid(stored, run))
      const batch = acceptedBatches(stored, run)
      return `${batchHeader.recordCount(batch, 0)} at ${batchHeader.baseOffset(batch, 0)}`
    })
    assert.deepEqual(batches, ["1 at 0", `0 at ${COUNT}`, `1 at ${COUNT + 1}`])
  })
})

describe("note-lost-batches", () => {
  /** The log has the sequences 0 and 1 of producer 7. */
  const stateAfterLoss = (): MutableLogState => {
    const state = stateWithTopic(LOST_BATCHES_FORMAT.level)
    send(state, { ...idempotent(7, 0, 0), owner: 99 }, { ...idempotent(7, 0, 1), owner: 99 })
    assert.deepEqual(send(state, idempotent(7, 0, 5)), ["outOfOrderSequence"])
    assert.deepEqual(settle(state, [NOTE]), [{ result: "noted" }])
    return throughCheckpoint(state)
  }

  for (const [name, sendAll] of [
    ["in one entry", send],
    ["in separate entries", (state, ...batches) => batches.flatMap((batch) => send(state, batch))]
  ] satisfies ReadonlyArray<[string, typeof send]>) {
    it(`lets a producer skip sequences once, and never acknowledges a skipped one, ${name}`, () => {
      const state = stateAfterLoss()
      const results = sendAll(state, ...[1, 5, 5, 3, 9, 6].map((sequence) => idempotent(7, 0, sequence)))
      const OUT_OF_ORDER = "outOfOrderSequence"
      assert.deepEqual(results, ["duplicate", "accepted", "duplicate", OUT_OF_ORDER, OUT_OF_ORDER, "accepted"])
      assert.equal(partitionsOf(throughCheckpoint(state))[0]!.producers!.get(7)!.owner, 99)
    })
  }

  it("lets a producer continue in the middle of a later epoch", () => {
    const results = send(stateAfterLoss(), idempotent(7, 2, 5), idempotent(7, 3, 5), idempotent(7, 0, 2))
    assert.deepEqual(results, ["accepted", "outOfOrderSequence", "invalidProducerEpoch"])
  })

  it("allows no skip to a producer that has continued without one, or that is new", () => {
    const state = stateAfterLoss()
    assert.deepEqual(send(state, idempotent(7, 0, 2), idempotent(8, 0, 0)), ["accepted", "accepted"])
    const results = send(state, idempotent(7, 0, 5), idempotent(8, 0, 5), idempotent(7, 0, 0))
    assert.deepEqual(results, ["outOfOrderSequence", "outOfOrderSequence", "duplicate"])
  })

  it("keeps a later batch from overtaking a deferred one, and still recognizes duplicates", () => {
    const before = stateAfterLoss()
    configure(before, HELD)
    assert.deepEqual(send(before, idempotent(7, 0, 1), idempotent(7, 0, 5), idempotent(7, 0, 6)), [
      "held",
      "held",
      "held"
    ])
    const state = throughCheckpoint(before)
    configure(state, [])
    const results = send(state, idempotent(7, 1, 3), ...[6, 1, 5, 6].map((sequence) => idempotent(7, 0, sequence)))
    assert.deepEqual(results, ["outOfOrderSequence", "outOfOrderSequence", "duplicate", "accepted", "accepted"])
  })

  it("lets an authenticated producer continue whose state comes from salvaged batches, which have no owner", () => {
    const state = stateWithTopic(LOST_BATCHES_FORMAT.level)
    send(state, idempotent(7, 0, 0))
    settle(state, [NOTE])
    const results = send(state, ...[0, 4, 5].map((sequence) => ({ ...idempotent(7, 0, sequence), owner: 99 })))
    assert.deepEqual(results, ["duplicate", "accepted", "accepted"])
  })

  it("leaves the producers of a mirror topic alone", () => {
    const state = stateWithTopic(LOST_BATCHES_FORMAT.level)
    send(state, idempotent(7, 0, 0))
    configure(state, MIRRORED)
    settle(state, [NOTE])
    configure(state, [])
    assert.deepEqual(send(state, idempotent(7, 0, 5)), ["outOfOrderSequence"])
  })

  it("cannot be written at format level 6", () => {
    const state = stateWithTopic(6)
    assert.throws(() => checkedEntry(state, decide(state, [NOTE], { nowMs: NOW_MS }).effects, state.epoch), /level/)
  })

  it("keeps the checkpoint format of a producer that may skip", () => {
    const state = stateAfterLoss()
    const writer = new EntryWriter()
    writeProducers(writer, partitionsOf(state)[0]!, state)
    assert.equal(writer.written().toString("hex"), readGolden("checkpoint-producers-lost-batches"))
  })

  it("keeps the format of its effect", () => {
    const effects = [{ kind: "lost-batches-noted" }] as const
    assert.deepEqual(decodeEntry(readGoldenBytes("entry-v1-lost-batches")), effects)
    assert.deepEqual(Buffer.from(encodeEntry(effects)), readGoldenBytes("entry-v1-lost-batches"))
  })
})
