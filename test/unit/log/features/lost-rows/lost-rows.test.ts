/**
 * Goal: after a rebuild that has lost rows, no offset is assigned again.
 * Method: the sequencer's rules, the pack builder and the checkpoint codec run on a log state.
 */
import { assert, describe, it } from "@effect/vitest"
import { acceptedBatches, isRunValid } from "#core/fetch/run-bytes.ts"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type Configs } from "#core/log/format/resource.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { MIRROR_CONFIG, MIRROR_HOLD_CONFIG } from "#core/model/mirror-config.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { inspectSegment } from "#core/segment/segment-inspect.ts"
import { digest } from "../../../../support/log-digest.ts"
import { restored } from "../../checkpoint/checkpoint-builders.ts"
import { applyEffects, batchOf, commitOf, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { BOTH_PARTITIONS, inlineCommitOf, packNow, residentRunsOf, setInlineOf } from "../inline/inline-builders.ts"

const COUNT = 10 ** 14
const SKIP = { kind: "skip-offsets", partitions: BOTH_PARTITIONS, count: COUNT } as const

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
