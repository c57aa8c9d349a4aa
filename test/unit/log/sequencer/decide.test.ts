/**
 * Goal: results follow Kafka's rules, a retry gets its original result, and commands of one entry see each other.
 * Method: commands are decided on a log state and applied. A history must give the same results whether it is decided
 * in one entry or in many.
 */
import { assert, describe, it } from "vitest"
import { type Command } from "#core/log/format/command.ts"
import { digest } from "../../../support/log-digest.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { baseOf } from "#core/log/state/producer-id-ranges.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import {
  batchOf,
  commitOf,
  createTopicOf,
  applyEffects,
  stateWithTopic,
  idempotent,
  idOf,
  NOW_MS,
  runOf,
  settle,
  TOPIC
} from "../log-builders.ts"
import { type BatchCommitResult, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { type DeleteRecordsResult } from "#core/log/features/topics/format.ts"

const firstBatch = (answer: unknown): BatchCommitResult => (answer as CommitSegmentResult).runs[0]![0]!

/** Commits one batch in its own segment, and returns its result and offset. */
const commitBatch = (state: MutableLogState, segment: number, batch: ReturnType<typeof batchOf>): BatchCommitResult =>
  firstBatch(settle(state, [commitOf(segment, [runOf([batch])])])[0])

const AHEAD_MS = NOW_MS + 30 * 86_400_000

const accepted = (baseOffset: number): BatchCommitResult => ({ result: "accepted", baseOffset, appendTimeMs: -1 })
const refused = (batchResult: BatchCommitResult["result"]): BatchCommitResult => ({
  result: batchResult,
  baseOffset: -1,
  appendTimeMs: -1
})

describe("refusals", () => {
  it("refuses records for an unknown topic or partition, and accepts the segment's other runs", () => {
    const state = stateWithTopic()
    const runs = [
      runOf([batchOf()], { topicId: idOf("topic", 9) }),
      runOf([batchOf(), batchOf()], { partition: 2 }),
      runOf([batchOf({ offsetCount: 4 })], { partition: 1 })
    ]
    const [answer] = settle(state, [commitOf(1, runs)])
    assert.deepEqual(answer, {
      runs: [[refused("unknownTopic")], [refused("unknownPartition"), refused("unknownPartition")], [accepted(0)]]
    })
    assert.equal(state.topicByName("orders")!.partitions[1]!.highWatermark, 4)
  })

  it("refuses a segment that is older than the orphan horizon", () => {
    const state = stateWithTopic()
    const commit = (segment: number, ageMs: number): BatchCommitResult =>
      firstBatch(settle(state, [commitOf(segment, [runOf([batchOf()])], { createdAtMs: NOW_MS - ageMs })])[0])
    assert.deepEqual(commit(1, limits.orphanHorizonMs + 1), refused("tooLate"))
    assert.deepEqual(commit(2, limits.orphanHorizonMs), accepted(0))
  })

  it("refuses a lower producer epoch, and a higher one that does not start at sequence 0", () => {
    const state = stateWithTopic()
    assert.deepEqual(commitBatch(state, 1, idempotent(7, 2, 100)), accepted(0))
    assert.deepEqual(commitBatch(state, 2, idempotent(7, 1, 0)), refused("invalidProducerEpoch"))
    assert.deepEqual(commitBatch(state, 3, idempotent(7, 1, 100)), refused("invalidProducerEpoch"))
    assert.deepEqual(commitBatch(state, 4, idempotent(7, 3, 101)), refused("outOfOrderSequence"))
    assert.deepEqual(commitBatch(state, 5, idempotent(7, 3, 0)), accepted(1))
    assert.deepEqual(commitBatch(state, 6, idempotent(7, 2, 101)), refused("invalidProducerEpoch"))
  })

  it("refuses a batch after a sequence gap, and a batch that partly overlaps accepted sequences", () => {
    const state = stateWithTopic()
    assert.deepEqual(commitBatch(state, 1, idempotent(7, 0, 0, 10)), accepted(0))
    assert.deepEqual(commitBatch(state, 2, idempotent(7, 0, 11)), refused("outOfOrderSequence"))
    assert.deepEqual(commitBatch(state, 3, idempotent(7, 0, 5, 10)), refused("outOfOrderSequence"))
    assert.deepEqual(commitBatch(state, 4, idempotent(7, 0, 0, 11)), refused("outOfOrderSequence"))
    assert.deepEqual(commitBatch(state, 5, idempotent(7, 0, 10)), accepted(10))
  })

  it("refuses a topic id that has been used before", () => {
    const state = stateWithTopic()
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    const results = settle(state, [createTopicOf("orders"), createTopicOf("other"), createTopicOf("orders", 2)])
    assert.deepEqual(results, [
      { result: "exists", topicId: TOPIC },
      { result: "exists", topicId: TOPIC },
      { result: "created", topicId: idOf("topic", 2) }
    ])
  })

  it("refuses a name that differs from a topic's only in . and _, unless that topic is deleted", () => {
    const state = createLogState(0)
    const results = settle(state, [
      createTopicOf("a.b_c", 1),
      createTopicOf("a_b.c", 2),
      createTopicOf("a.b_c", 3),
      { kind: "delete-topic", topicId: idOf("topic", 1), mayBeDone: false },
      createTopicOf("a_b.c", 4)
    ])
    assert.deepEqual(results, [
      { result: "created", topicId: idOf("topic", 1) },
      { result: "collides", topicId: idOf("topic", 1) },
      { result: "exists", topicId: idOf("topic", 1) },
      { result: "deleted" },
      { result: "created", topicId: idOf("topic", 4) }
    ])
  })

  it("refuses an `indexed` command that is beyond the log's end or repeated, even within one entry", () => {
    const state = stateWithTopic()
    assert.equal(state.seq, 2)
    const identity = (throughSeq: number): Command => ({ kind: "indexed", throughSeq })
    const before = digest(state)
    const { results, effects } = decide(state, [identity(0), identity(3)], { nowMs: NOW_MS })
    assert.deepEqual([results, effects], [[{ result: "behind" }, { result: "behind" }], []])
    assert.equal(digest(state), before)
    assert.deepEqual(settle(state, [identity(1), identity(1), identity(2), identity(1), identity(2)]), [
      { result: "indexed" },
      { result: "behind" },
      { result: "indexed" },
      { result: "behind" },
      { result: "behind" }
    ])
    assert.deepEqual([state.seq, state.indexedSeq], [3, 2])
    assert.deepEqual(settle(state, [identity(2), identity(4), identity(3)]), [
      { result: "behind" },
      { result: "behind" },
      { result: "indexed" }
    ])
    assert.equal(state.indexedSeq, 3)
  })

  it("refuses to reduce the partition count, and refuses any command for an unknown topic", () => {
    const state = stateWithTopic()
    const unknown = idOf("topic", 9)
    const results = settle(state, [
      { kind: "create-partitions", topicId: TOPIC, partitions: 2, mayBeDone: false },
      { kind: "create-partitions", topicId: TOPIC, partitions: 5, mayBeDone: false },
      { kind: "create-partitions", topicId: TOPIC, partitions: 4, mayBeDone: false },
      { kind: "create-partitions", topicId: unknown, partitions: 4, mayBeDone: false },
      { kind: "delete-topic", topicId: unknown, mayBeDone: false }
    ])
    assert.deepEqual(results, [
      { result: "not-more", partitions: 2 },
      { result: "created", partitions: 5 },
      { result: "not-more", partitions: 5 },
      { result: "unknown", partitions: 0 },
      { result: "unknown" }
    ])
    assert.equal(state.topicById(TOPIC)!.partitions.length, 5)
  })
})

describe("duplicates", () => {
  it("returns the original offsets and times for the last five batches, and none for an older batch", () => {
    const state = stateWithTopic()
    const commit = (segment: number, sequence: number, nowMs: number): BatchCommitResult => {
      const run = runOf([idempotent(7, 0, sequence, 2)], { timestampType: "append" })
      return firstBatch(settle(state, [commitOf(segment, [run], { createdAtMs: nowMs })], nowMs)[0])
    }
    for (let n = 0; n < 6; n += 1) {
      assert.deepEqual(commit(n, n * 2, NOW_MS + n), {
        result: "accepted",
        baseOffset: n * 2,
        appendTimeMs: NOW_MS + n
      })
    }
    for (let n = 1; n < 6; n += 1) {
      const again = commit(100 + n, n * 2, NOW_MS + 1_000)
      assert.deepEqual(again, { result: "duplicate", baseOffset: n * 2, appendTimeMs: NOW_MS + n })
    }
    assert.deepEqual(commit(200, 0, NOW_MS + 1_000), refused("duplicateWithoutOffset"))
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 12)
  })

  it("recognizes an old duplicate after the sequences have wrapped, and within one entry", () => {
    const sequences = Array.from({ length: 8 }, (_, n) => (2_147_483_645 + n) % 2 ** 31)
    const batches = [...sequences.map((sequence) => idempotent(7, 0, sequence)), idempotent(7, 0, 2_147_483_645, 3)]
    const expected = [...sequences.map((_, n) => accepted(n)), refused("duplicateWithoutOffset")]
    const state = stateWithTopic()
    assert.deepEqual(settle(state, [commitOf(1, [runOf(batches)])]), [{ runs: [expected] }])
    assert.deepEqual(commitBatch(state, 2, idempotent(7, 0, 2_147_483_647, 3)), refused("duplicateWithoutOffset"))
    assert.deepEqual(commitBatch(state, 3, idempotent(7, 0, 2_147_483_644)), refused("outOfOrderSequence"))
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 8)
  })

  it("wraps sequences from 2^31 - 1 to 0, within a batch and between two", () => {
    const state = stateWithTopic()
    assert.deepEqual(commitBatch(state, 1, idempotent(7, 0, 2_147_483_646, 2)), accepted(0))
    assert.deepEqual(commitBatch(state, 2, idempotent(7, 0, 0, 3)), accepted(2))
    assert.deepEqual(commitBatch(state, 3, idempotent(8, 0, 2_147_483_647, 3)), accepted(5))
    assert.deepEqual(commitBatch(state, 4, idempotent(8, 0, 2)), accepted(8))
    assert.equal(commitBatch(state, 5, idempotent(8, 0, 2_147_483_647, 3)).result, "duplicate")
  })

  it("accepts any first sequence from an unknown producer", () => {
    assert.deepEqual(commitBatch(stateWithTopic(), 1, idempotent(7, 4, 1_234)), accepted(0))
  })

  it("gives a retried segment its original result, whatever has happened since", () => {
    const state = stateWithTopic()
    const runs = [
      runOf([batchOf({ offsetCount: 2 }), idempotent(7, 0, 0), idempotent(7, 0, 9), idempotent(7, 0, 0)]),
      runOf([batchOf()], { topicId: idOf("topic", 9) }),
      runOf([batchOf()], { partition: 1, timestampType: "append" })
    ]
    const [first] = settle(state, [commitOf(1, runs)])
    assert.deepEqual(first, {
      runs: [
        [
          accepted(0),
          accepted(2),
          refused("outOfOrderSequence"),
          { result: "duplicate", baseOffset: 2, appendTimeMs: -1 }
        ],
        [refused("unknownTopic")],
        [{ result: "accepted", baseOffset: 0, appendTimeMs: NOW_MS }]
      ]
    })
    commitBatch(state, 2, batchOf({ offsetCount: 50 }))
    settle(state, [{ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
    const again = decide(state, [commitOf(1, runs)], { nowMs: NOW_MS + limits.orphanHorizonMs * 2 })
    assert.deepEqual(again.results, [first!])
    assert.deepEqual(again.effects, [])
  })

  it("returns the database's time if the log's time is ahead of it, and advances the log's time", () => {
    const state = stateWithTopic()
    settle(state, [commitOf(1, [runOf([batchOf()])], { createdAtMs: AHEAD_MS })], AHEAD_MS)
    const times = { nowMs: AHEAD_MS + 500, databaseMs: NOW_MS + 1_000, reportedMs: NOW_MS + 1_000 }
    const runs = [runOf([batchOf()], { timestampType: "append" })]
    const commands = [
      commitOf(2, runs, { createdAtMs: AHEAD_MS + 400 }),
      commitOf(3, runs, { createdAtMs: NOW_MS }),
      createTopicOf("late", 2)
    ]
    const { effects, results } = decide(state, commands, times)
    assert.deepEqual(results.slice(0, 2), [
      { runs: [[{ result: "accepted", baseOffset: 1, appendTimeMs: times.databaseMs }]] },
      { runs: [[refused("tooLate")]] }
    ])
    applyEffects(state, effects)
    assert.equal(state.timeMs, times.nowMs)
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.run(1).maxTimestampMs, times.databaseMs)
    assert.equal(state.topicByName("late")!.createdAtMs, times.databaseMs)
    assert.isEmpty([...state.groups()])
    assert.isEmpty(decide(state, [commands[0]!], times).effects, "an entry without effects stays one")
  })

  it("refuses a segment that is newer than any time that the database has reported", () => {
    const createdAtMs = NOW_MS + 2 * logLimits.segmentAheadMaxMs
    const resultOf = (reportedMs: number) => {
      const commit = commitOf(1, [runOf([batchOf()])], { createdAtMs })
      return firstBatch(decide(stateWithTopic(), [commit], { nowMs: NOW_MS, reportedMs }).results[0]).result
    }
    assert.equal(resultOf(NOW_MS), "clockAhead")
    assert.equal(resultOf(createdAtMs), "accepted", "its author believes a leap that is still doubted here")
  })

  it("commits a segment once if it appears twice in one entry, and returns the same result for both", () => {
    const state = stateWithTopic()
    const commit = commitOf(1, [runOf([batchOf({ offsetCount: 5 })])])
    const { effects, results } = decide(state, [commit, commit], { nowMs: NOW_MS })
    assert.equal(effects.length, 1)
    assert.deepEqual(results[0], results[1])
  })

  it("returns `deleted` for a resent deletion of a deleted topic, and `unknown` for a first delivery", () => {
    const deletion = (topic: number, mayBeDone: boolean): Command => ({
      kind: "delete-topic",
      topicId: idOf("topic", topic),
      mayBeDone
    })
    const state = stateWithTopic()
    const inOneEntry = [deletion(1, true), deletion(1, false), deletion(1, true), deletion(9, true)]
    const expected = ["deleted", "unknown", "deleted", "unknown"].map((result) => ({ result }))
    const { results, effects } = decide(state, inOneEntry, { nowMs: NOW_MS })
    assert.deepEqual(results as ReadonlyArray<unknown>, expected)
    assert.deepEqual(
      effects.map(({ kind }) => kind),
      ["topic-kept", "topic-deleted"]
    )
    settle(state, [deletion(1, false)])
    assert.deepEqual(settle(state, inOneEntry) as ReadonlyArray<unknown>, [
      { result: "deleted" },
      { result: "unknown" },
      { result: "deleted" },
      { result: "unknown" }
    ])
    settle(state, [createTopicOf("orders", 2)])
    assert.deepEqual(
      settle(state, [deletion(1, true)]),
      [{ result: "deleted" }],
      "it was another topic of the same name"
    )
    assert.equal(state.topicByName("orders")!.topicId, idOf("topic", 2))
  })

  it("returns `created` for a resent create-partitions if the topic has exactly the requested count", () => {
    const grow = (partitions: number, mayBeDone: boolean, topic = 1): Command => ({
      kind: "create-partitions",
      topicId: idOf("topic", topic),
      partitions,
      mayBeDone
    })
    const state = stateWithTopic()
    const commands = [grow(5, true), grow(5, true), grow(5, false), grow(4, true), grow(5, true, 9), grow(6, true)]
    assert.deepEqual(settle(state, commands), [
      { result: "created", partitions: 5 },
      { result: "created", partitions: 5 },
      { result: "not-more", partitions: 5 },
      { result: "not-more", partitions: 5 },
      { result: "unknown", partitions: 0 },
      { result: "created", partitions: 6 }
    ])
    const again = decide(state, [grow(6, true)], { nowMs: NOW_MS })
    assert.deepEqual([again.results, again.effects], [[{ result: "created", partitions: 6 }], []])
  })

  it("returns `created` for a resent create-topic", () => {
    const state = stateWithTopic()
    assert.deepEqual(settle(state, [createTopicOf("orders")]), [{ result: "created", topicId: TOPIC }])
    assert.deepEqual(settle(state, [createTopicOf("orders", 2)]), [{ result: "exists", topicId: TOPIC }])
    assert.deepEqual(settle(state, [createTopicOf("renamed")]), [{ result: "exists", topicId: TOPIC }])
  })
})

/** Builds a command that deletes the records of "orders" below the given offsets. */
const cutOf = (...starts: ReadonlyArray<readonly [partition: number, offset: number]>): Command => ({
  kind: "delete-records",
  starts: starts.map(([partition, offset]) => ({ topicId: TOPIC, partition, offset, position: offset * 10 }))
})

describe("the log start offset", () => {
  const answersOf = (state: MutableLogState, command: Command) =>
    (settle(state, [command])[0] as DeleteRecordsResult).starts.map(
      ({ result, logStartOffset }) => `${result} ${logStartOffset}`
    )

  it("advances at most to the high watermark, and never moves back", () => {
    const state = stateWithTopic()
    settle(state, [commitOf(1, [runOf([batchOf({ offsetCount: 10 })])])])
    const partition = state.topicById(TOPIC)!.partitions[0]!
    assert.deepEqual(answersOf(state, cutOf([0, 4])), ["deleted 4"])
    assert.deepEqual(answersOf(state, cutOf([0, 3], [0, 4], [0, 0], [0, 11])), [
      "deleted 4",
      "deleted 4",
      "deleted 4",
      "beyond 4"
    ])
    assert.equal(partition.logStartOffset, 4)
    assert.deepEqual(answersOf(state, cutOf([0, 10], [0, 5], [1, 0], [1, 1], [2, 0])), [
      "deleted 10",
      "deleted 10",
      "deleted 0",
      "beyond 0",
      "unknown -1"
    ])
    assert.deepEqual([partition.logStartOffset, partition.highWatermark, partition.sizeBytes], [10, 10, 0])
    assert.deepEqual(decide(state, [cutOf([0, 10])], { nowMs: NOW_MS }).effects, [], "nothing moves: nothing is said")
  })

  it("reduces the partition's size by whole runs only", () => {
    const state = stateWithTopic()
    for (let n = 0; n < 5; n += 1) {
      settle(state, [commitOf(n, [runOf([batchOf({ offsetCount: 10 })], { byteLength: 100 + n })])])
    }
    const partition = state.topicById(TOPIC)!.partitions[0]!
    assert.equal(partition.sizeBytes, 510)
    const positions = [0, 9, 10, 49, 50].map((offset) => partition.bytePositionOf(offset))
    assert.deepEqual(positions, [0, 0, 100, 406, 510])
    const cut = (offset: number, position = partition.bytePositionOf(offset)) =>
      settle(state, [{ kind: "delete-records", starts: [{ topicId: TOPIC, partition: 0, offset, position }] }])
    cut(15)
    assert.equal(partition.sizeBytes, 410)
    settle(state, [{ kind: "indexed", throughSeq: state.seq - 2 }])
    assert.equal(partition.sizeBytes, 410, "wherever runs are")
    cut(41)
    assert.equal(partition.sizeBytes, 104)
    cut(42, 10)
    assert.equal(partition.sizeBytes, 104, "also where an asker counted otherwise")
    cut(43, 9_999)
    assert.equal(partition.sizeBytes, 0)
    settle(state, [commitOf(9, [runOf([batchOf()], { byteLength: 7 })])])
    assert.equal(partition.sizeBytes, 7)
  })
})

describe("commands of one entry", () => {
  const history: ReadonlyArray<Command> = [
    createTopicOf("second", 2, 1),
    commitOf(1, [runOf([idempotent(7, 0, 0, 3)]), runOf([batchOf()], { topicId: idOf("topic", 2) })]),
    commitOf(2, [runOf([idempotent(7, 0, 3), idempotent(7, 0, 0, 3), batchOf({ offsetCount: 2 })])]),
    { kind: "create-partitions", topicId: idOf("topic", 2), partitions: 2, mayBeDone: false },
    commitOf(3, [runOf([batchOf()], { topicId: idOf("topic", 2), partition: 1 })]),
    { kind: "allocate-producer-ids" },
    { kind: "delete-topic", topicId: idOf("topic", 2), mayBeDone: false },
    commitOf(4, [runOf([batchOf()], { topicId: idOf("topic", 2) }), runOf([idempotent(7, 0, 4)])]),
    commitOf(5, [runOf([5, 6, 7, 8, 0, 9, 3].map((sequence) => idempotent(7, 0, sequence)))]),
    createTopicOf("second", 3, 4),
    commitOf(1, [runOf([idempotent(7, 0, 0, 3)]), runOf([batchOf()], { topicId: idOf("topic", 2) })]),
    { kind: "allocate-producer-ids" },
    { kind: "indexed", throughSeq: 2 },
    { kind: "indexed", throughSeq: 1 },
    { kind: "delete-topic", topicId: idOf("topic", 2), mayBeDone: true },
    { kind: "create-partitions", topicId: idOf("topic", 3), partitions: 4, mayBeDone: true },
    cutOf([0, 2], [0, 9], [1, 0]),
    commitOf(6, [runOf([batchOf()])]),
    cutOf([0, 9], [0, 1])
  ]

  it("see each other's effects as if each were in its own entry", () => {
    const together = settle(stateWithTopic(), history)
    const state = stateWithTopic()
    const alone = history.flatMap((command) => settle(state, [command]))
    assert.deepEqual(together, alone)
    assert.deepEqual(together[5], { first: baseOf(state.clusterId), count: limits.producerIdBlock })
    assert.deepInclude((together[8] as CommitSegmentResult).runs[0]![6], { result: "duplicateWithoutOffset" })
    assert.deepEqual(together[11], {
      first: baseOf(state.clusterId) + limits.producerIdBlock,
      count: limits.producerIdBlock
    })
  })

  it("do not change the log state until their entry is applied", () => {
    const state = stateWithTopic()
    const before = JSON.stringify(decide(state, history, { nowMs: NOW_MS }))
    assert.equal(JSON.stringify(decide(state, history, { nowMs: NOW_MS })), before)
    assert.equal(state.topicById(TOPIC)!.partitions[0]!.highWatermark, 0)
    assert.isUndefined(state.topicByName("second"))
  })
})
