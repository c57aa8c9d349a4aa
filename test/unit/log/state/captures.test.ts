/**
 * A checkpoint must contain the log state of one seq, although it visits the partitions while entries are applied. It
 * must also not copy all partitions at once. The tests change the state after a capture was opened, and count copies.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { atOnce } from "#core/model/at-once.ts"
import { encodeBody, captureState } from "#core/log/checkpoint/checkpoint-body.ts"
import { checkpointSlices, decodeCheckpoint, encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { type CommitContext, PartitionLog } from "#core/log/state/partition-log.ts"
import { type TopicLog } from "#core/log/state/topic-log.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { vi } from "vitest"
import { bodyOf } from "../checkpoint/checkpoint-builders.ts"
import { batchOf, commitOf, createTopicOf, idempotent, runOf, settle, TOPIC } from "../log-builders.ts"
import { stateWithProducer } from "../features/inline/inline-builders.ts"
import { historyOf } from "../log-history.ts"
import { type CommittedRun } from "#core/log/format/run.ts"

const contextOf = (partition: PartitionLog): CommitContext => ({
  segment: partition.run(0).segment,
  producerTimeMs: 0,
  expirationMs: Infinity,
  totals: new Tally()
})

const committedRun = (partition: PartitionLog, run: Partial<CommittedRun> = {}): CommittedRun => ({
  ...runOf([batchOf()]),
  baseOffset: partition.highWatermark,
  excluded: [],
  ...run
})

/** Returns a state whose first partition has runs, an idle producer, an open transaction and many aborted ones. */
const busyState = (): MutableLogState => {
  const state = stateWithProducer()
  settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0, 200)])])])
  const partition = state.topicById(TOPIC)!.partitions[0]!
  const aborted = Array.from({ length: 70 }, (_, offset) => [
    { kind: "begun" as const, producerId: 8, offset },
    { kind: "aborted" as const, producerId: 8, offset }
  ])
  const transactions = [...aborted.flat(), { kind: "begun" as const, producerId: 9, offset: 100 }]
  partition.commitRun(committedRun(partition, { copied: { expectedOffset: 0, transactions } }), contextOf(partition))
  return state
}

const CHANGES: Record<string, (partition: PartitionLog, topic: TopicLog) => unknown> = {
  "a new run": (partition) => partition.commitRun(committedRun(partition), contextOf(partition)),
  "a stale first batch": (partition) => {
    const excluded = [{ index: 0, result: "staleTransaction" as const, baseOffset: -1, appendTimeMs: -1 }]
    const run = committedRun(partition, { batches: [idempotent(11, 0, 0)], excluded })
    partition.noteExcluded(run, 0, contextOf(partition))
  },
  "a retired producer": (partition) => partition.retireProducer(7, new Tally()),
  "an expired producer": (partition) => partition.expireProducers(Infinity, 1, new Tally()),
  "a pack": (partition) => partition.moveRuns([{ ...partition.run(0), byteOffset: 77 }]),
  "aborted transactions": (partition) => partition.abortOpenTransactions(),
  "a new log start": (partition) => partition.moveLogStart(5, 0),
  "a swap": (partition) => {
    const span = { baseOffset: 0, nextOffset: 1, generation: 1, position: 9, inputBytes: 9 }
    partition.swap({ topicId: TOPIC, partition: 0, ...span }, [], [])
  },
  compaction: (partition) => partition.noteCleaned(10),
  "dropped runs": (partition) => partition.dropThrough(Infinity),
  "sealed transactions": (partition) => partition.advanceAbortWindow(),
  "a restore": (partition) => partition.replaceWith({ ...partition.image(), producers: undefined }),
  "a new name": (_, topic) => topic.rename("other"),
  "new configs": (_, topic) => topic.configure([["retention.ms", "1"]]),
  "new partitions": (_, topic) => topic.growTo(5)
}

const stateWithPartitions = (count: number): MutableLogState => {
  const state = createLogState(0)
  settle(state, [createTopicOf("large", 1, count)])
  return state
}

describe("a capture of the log state", () => {
  for (const [name, change] of Object.entries(CHANGES)) {
    it(`is not affected by ${name}`, () => {
      const state = busyState()
      const before = bodyOf(state).toString("hex")
      const capture = captureState(state)
      const topic = state.topicById(TOPIC)!
      change(topic.partitions[0]!, topic)
      assert.notEqual(bodyOf(state).toString("hex"), before)
      assert.equal(atOnce(encodeBody(capture)).toString("hex"), before)
    })
  }

  it("is not affected by later entries, even if several captures are open", () => {
    const { rows } = historyOf(5, { entries: 120 })
    const state = createLogState(0)
    const opened = rows.flatMap((row) => {
      applyRow(state, row)
      return row.seq % 10 === 0 ? [{ expected: bodyOf(state).toString("hex"), capture: captureState(state) }] : []
    })
    for (const { expected, capture } of opened) assert.equal(atOnce(encodeBody(capture)).toString("hex"), expected)
    assert.equal(state.captures.openCount, 0)
  })

  it("copies each partition once, and only some of them in one slice", () => {
    const state = stateWithPartitions(10_000)
    const image = vi.spyOn(PartitionLog.prototype, "image")
    try {
      const slices = checkpointSlices(state)
      slices.next()
      assert.isBelow(image.mock.calls.length, 5_000)
      settle(state, [commitOf(1, [runOf([batchOf()]), runOf([batchOf()], { partition: 9_999 })])])
      atOnce(slices)
      assert.equal(image.mock.calls.length, 10_000)
    } finally {
      image.mockRestore()
    }
  })

  it.effect("is closed if the checkpoint is interrupted", () =>
    Effect.gen(function* () {
      const state = stateWithPartitions(10_000)
      const fiber = yield* Effect.forkChild(inSlices(checkpointSlices(state)), { startImmediately: true })
      assert.equal(state.captures.openCount, 1)
      yield* Fiber.interrupt(fiber)
      assert.equal(state.captures.openCount, 0)
    })
  )
})

it("verifies a checkpoint without keeping its partitions", () => {
  const chunks = encodeCheckpoint(busyState())
  assert.lengthOf(atOnce(decodeCheckpoint(chunks, { shard: 0 })).topics[0]!.partitions, 2)
  assert.isEmpty(atOnce(decodeCheckpoint(chunks, { shard: 0 }, "discard")).topics[0]!.partitions)
})
