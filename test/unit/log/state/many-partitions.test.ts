/**
 * A small change must not cost time in proportion to the size of the log state. The tests count how often a change
 * reads the fields of topics, partitions and producers that it does not affect.
 */
import { assert, it } from "@effect/vitest"
import { decide } from "#core/log/sequencer/decide.ts"
import { OffsetTable } from "#core/log/features/groups/group-offsets.ts"
import { inlineRunsIn } from "#core/log/features/inline/inline-runs.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { ProducerTable } from "#core/log/state/producer-table.ts"
import { Tally } from "#core/model/collections/tally.ts"
import { countReads } from "../../../support/count-reads.ts"
import { changeLimits } from "../../../support/limits.ts"
import { addMarkers, addRecords, stateWithProducer } from "../features/inline/inline-builders.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  genesisAt,
  idempotent,
  idOf,
  NOW_MS,
  runOf,
  settle,
  TOPIC
} from "../log-builders.ts"

const COUNT = 1_000
const numbers = Array.from({ length: COUNT }, (_, index) => index + 1)

it("does not sort the topics again when one is created or deleted", () => {
  const state = createLogState(0)
  applyEffects(state, genesisAt())
  settle(
    state,
    numbers.map((number) => createTopicOf(`topic-${number}`, number, 1))
  )
  const reads = [countReads(state.topics(), "name"), countReads(state.storedTopics(), "topicId")]
  settle(state, [createTopicOf("topic-0", COUNT + 1, 1), { kind: "delete-topic", topicId: TOPIC, mayBeDone: false }])
  assert.deepEqual([state.topics().length, state.storedTopics().length], [COUNT, COUNT + 1])
  for (const { count } of reads) assert.isBelow(count, 20)
  assert.equal(state.topics()[0]!.name, "topic-0")
})

it("does not visit all topics of a group when some are deleted", () => {
  const table = new OffsetTable(0)
  const offset = { partition: 0, offset: 1, leaderEpoch: -1, metadata: "", expiresAtMs: -1 }
  table.commit(
    numbers.map((number) => ({ topicId: idOf("topic", 2 * number), ...offset })),
    NOW_MS
  )
  const reads = countReads(table.topics, "topicId")
  assert.isFalse(table.hasAnyOf(new Set([idOf("topic", 3), idOf("topic", 3 * COUNT)])))
  table.deleteTopics(new Set([500, 2, 499, 2 * COUNT].map((number) => idOf("topic", number))))
  assert.isBelow(reads.count, 100)
  const remaining = numbers.filter((number) => ![1, 250, COUNT].includes(number))
  assert.deepEqual(
    table.topics.map(({ topicId }) => topicId),
    remaining.map((number) => idOf("topic", 2 * number))
  )
  assert.equal(table.size, COUNT - 3)
})

it("does not visit the deleted topics for a further deletion when no more can be kept", () => {
  const restore = changeLimits({ keptTopicsMax: 2 })
  try {
    const state = stateWithProducer()
    const deletionOf = (number: number) =>
      ({ kind: "delete-topic", topicId: idOf("topic", number), mayBeDone: false }) as const
    settle(state, [createTopicOf("second", 2), createTopicOf("third", 3), deletionOf(2), deletionOf(3)])
    const reads = countReads(state.keptTopics.values(), "committedOffsets")
    settle(state, [deletionOf(1)])
    assert.deepEqual([reads.count, state.keptTopics.size], [0, 2])
  } finally {
    restore()
  }
})

it("does not search for inline runs in partitions that have only received records", () => {
  const state = stateWithProducer()
  addMarkers(state)
  const firstSeq = state.seq + 1
  addRecords(state)
  const reads = countReads(state.topicById(TOPIC)!.partitions, "countThrough")
  assert.isEmpty(inlineRunsIn(state, { firstSeq, throughSeq: state.seq }))
  assert.equal(reads.count, 0)
})

it("does not copy a producer's state to decide its only batch in an entry", () => {
  const state = stateWithProducer()
  settle(state, [commitOf(1, [runOf([idempotent(7, 0, 0)])])])
  const reads = countReads([state.topicById(TOPIC)!.partitions[0]!.producers!.get(7)!], "seenMs")
  decide(state, [commitOf(2, [runOf([idempotent(7, 0, 1)])])], { nowMs: NOW_MS })
  assert.equal(reads.count, 0)
  decide(state, [commitOf(2, [runOf([idempotent(7, 0, 1), idempotent(7, 0, 2)])])], { nowMs: NOW_MS })
  assert.equal(reads.count, 1)
})

it("finds one of many producers without a search, and keeps them in the order of their activity", () => {
  const table = new ProducerTable()
  const totals = new Tally<number | undefined>()
  const accept = (producerId: number, seenMs: number): void =>
    table.accept(producerId, { ...batchOf(), producerEpoch: 0, baseOffset: 0, appendTimeMs: -1 }, seenMs, totals)
  for (const number of numbers) accept(number, number)
  const reads = countReads(
    Array.from(table.entries(), ([, state]) => state),
    "producerId"
  )
  for (const producerId of [COUNT, 500, 1]) accept(producerId, 2 * COUNT)
  assert.equal(reads.count, 0)
  table.expire(2 * COUNT, 1, totals)
  assert.deepEqual(
    Array.from(table.entries(), ([producerId]) => producerId),
    [COUNT, 500, 1]
  )
  assert.deepEqual([table.size, totals.total, table.get(2), table.get(500)?.seenMs], [3, 3, undefined, 2 * COUNT])
})
