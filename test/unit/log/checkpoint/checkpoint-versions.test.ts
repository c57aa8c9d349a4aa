/**
 * Goal: checkpoints of all versions are read correctly, and producers are validated.
 * Method: the tests read golden files, and damage states before they are written.
 */
import { assert, describe, it } from "vitest"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { encodeBody, captureState } from "#core/log/checkpoint/checkpoint-body.ts"
import { type Command } from "#core/log/format/command.ts"
import { digest } from "../../../support/log-digest.ts"
import { EntryError } from "#core/log/format/entry-bytes.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { ACCEPTED_COUNT_MAX, type ProducerState } from "#core/log/state/producer-states.ts"
import { migrationOf } from "#core/log/migrate/migration.ts"
import { decodeBody, goldenOf, rememberedOf, restored } from "./checkpoint-builders.ts"
import { applyEffects, commitOf, idempotent, idOf, runOf, settle, stateWithTopic, TOPIC } from "../log-builders.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"

/** What the golden file holds. */
const GOLDEN_STATE = {
  seq: 81,
  epoch: 1,
  holder: { name: "agent-1", session: "400000000000000000000000000f4278", region: "region-2" },
  indexedSeq: 39,
  indexedAtSeq: 62,
  nextProducerId: 2_000,
  residentRuns: 25
}
const GOLDEN_DIGEST = "dcb077e792a9a13f739fc90e44256d688fd0786b9b3f4de7f3f069da65d5a1e0"

const GOLDEN_PRODUCER = 424_242
const GOLDEN_TOPIC = idOf("topic", 3)

/** What the golden of version 2 holds: that of version 1, and then a producer of whom batches are forgotten. */
const goldenStateOf2 = (): MutableLogState => {
  const logState = restored(goldenOf(1))
  for (let n = 0; n < 7; n += 1) {
    const batch = idempotent(GOLDEN_PRODUCER, 3, (2 ** 31 - 5 + n * 2) % 2 ** 31, 2)
    const createdAtMs = logState.timeMs
    settle(
      logState,
      [commitOf(900_000 + n, [runOf([batch], { topicId: GOLDEN_TOPIC })], { createdAtMs })],
      logState.timeMs + 1
    )
  }
  return logState
}

/** What the golden of version 3 holds: that, and then log starts that moved. */
const goldenStateOf3 = (): MutableLogState => {
  const logState = restored(goldenOf(2))
  const [topic] = logState.topics()
  const [first, second] = topic!.partitions
  const { topicId } = topic!
  const starts = [
    { topicId, partition: 0, offset: first!.highWatermark, position: first!.writtenBytes },
    { topicId, partition: 1, offset: 1, position: 10 }
  ]
  assert.isAbove(second!.highWatermark, 1)
  settle(logState, [{ kind: "delete-records", starts }], logState.timeMs + 1)
  return logState
}

/** What the golden of version 4 holds: that, and then groups and configs. */
const goldenState = (): MutableLogState => {
  const logState = restored(goldenOf(3))
  const { epoch, timeMs } = logState
  const place = { topicId: logState.topics()[0]!.topicId, leaderEpoch: 0, metadata: "", expiresAtMs: -1 }
  const offsets = [
    { ...place, partition: 1, offset: 2 ** 40 },
    { ...place, partition: 0, offset: -1, leaderEpoch: -1, metadata: "größer", expiresAtMs: timeMs + 5 }
  ]
  const resource = { type: "quota", name: "client-id=größer" } as const
  const commands: ReadonlyArray<Command> = [
    { kind: "commit-offsets", epoch, groupId: "billing", offsets },
    { kind: "change-group", epoch, groupId: "", records: [["classic", Uint8Array.of(1, 0, 255)]], ends: false },
    { kind: "configure", resource, before: [], after: [["producer_byte_rate", "1.5"]] }
  ]
  settle(logState, commands, timeMs + 1)
  return logState
}

describe("checkpoint versions", () => {
  it("reads the golden checkpoint of version 1", () => {
    const logState = restored(goldenOf(1))
    const { seq, epoch, holder, indexedSeq, indexedAtSeq, nextProducerId, residentRuns } = logState
    const expected = GOLDEN_STATE
    assert.deepEqual({ seq, epoch, holder, indexedSeq, indexedAtSeq, nextProducerId, residentRuns }, expected)
    assert.equal(digest(logState), GOLDEN_DIGEST)
    const states = logState
      .topics()
      .flatMap((topic) => topic.partitions.flatMap(({ producers }) => [...(producers?.entries() ?? [])]))
    assert.isAbove(states.length, 3)
    for (const [, state] of states) assert.equal(state.acceptedCount, rememberedOf(state), "all that it has")
  })

  it("reads the golden checkpoint of version 2, and takes a partition's size from its runs in memory", () => {
    const logState = restored(goldenOf(2))
    assert.equal(digest(logState), digest(goldenStateOf2()))
    assert.equal(logState.topicById(GOLDEN_TOPIC)!.partitions[0]!.producers!.get(GOLDEN_PRODUCER)!.acceptedCount, 14)
    for (const partition of logState.topics().flatMap(({ partitions }) => partitions)) {
      const runs = Array.from({ length: partition.runCount }, (_, index) => partition.run(index).byteLength)
      const bytes = runs.reduce((sum, byteLength) => sum + byteLength, 0)
      assert.deepEqual([partition.sizeBytes, partition.logStartOffset], [bytes, 0])
    }
  })

  it("reads the golden checkpoint of version 3", () => {
    assert.equal(digest(restored(goldenOf(3))), digest(goldenStateOf3()))
  })

  it("reads the golden checkpoint of version 4, and writes it again after the migration", () => {
    const logState = restored(goldenOf(4))
    assert.equal(digest(logState), digest(goldenState()))
    applyEffects(logState, migrationOf(logState))
    assert.equal(digest(restored(encodeCheckpoint(logState))), digest(logState))
  })

  it("treats the batches that version 1 has forgotten as out of order, and counts the later sequences", () => {
    const before = stateWithTopic()
    for (let n = 0; n < 7; n += 1) settle(before, [commitOf(n, [runOf([idempotent(7, 0, n * 2, 2)])])])
    const logState = restored(encodeCheckpoint(before))
    // Version 1 stores no count, so its reader counts the remembered batches.
    const producer = logState.topicById(TOPIC)!.partitions[0]!.producers!.get(7)!
    producer.acceptedCount = rememberedOf(producer)
    const commit = (segment: number, sequence: number): string => {
      const [answer] = settle(logState, [commitOf(segment, [runOf([idempotent(7, 0, sequence, 2)])])])
      return (answer as CommitSegmentResult).runs[0]![0]!.result
    }
    assert.equal(commit(10, 4), "duplicate")
    assert.equal(commit(11, 2), "outOfOrderSequence")
    assert.equal(commit(12, 14), "accepted")
    assert.equal(commit(13, 4), "duplicateWithoutOffset")
    assert.equal(commit(14, 2), "outOfOrderSequence")
    assert.equal(logState.topicById(TOPIC)!.partitions[0]!.producers!.get(7)!.acceptedCount, 12)
    assert.equal(digest(restored(encodeCheckpoint(logState))), digest(logState))
  })
})

describe("the producers in a checkpoint", () => {
  it("are refused if a count or a sequence is impossible", () => {
    const five = stateWithTopic()
    for (let n = 0; n < 7; n += 1) settle(five, [commitOf(n, [runOf([idempotent(7, 0, n * 2, 2)])])])
    const two = stateWithTopic()
    for (let n = 0; n < 2; n += 1) settle(two, [commitOf(n, [runOf([idempotent(7, 0, n * 2, 2)])])])
    const changedState = (of: MutableLogState, change: (state: ProducerState) => void): (() => void) => {
      const image = captureState(restored(encodeCheckpoint(of)))
      const topic = image.topics[0]!
      change(topic.partitions[0]!.producers!.get(7)!)
      const slices = encodeBody(image)
      const body = slices.next().value as Buffer
      return () => decodeBody(body, of.seq, 8)
    }
    const withCount = (of: MutableLogState, count: number): (() => void) =>
      changedState(of, (state) => {
        state.acceptedCount = count
      })
    for (const count of [10, 14, 1_000, ACCEPTED_COUNT_MAX]) withCount(five, count)()
    for (const count of [0, 9, ACCEPTED_COUNT_MAX + 1, 2 ** 40]) {
      assert.throws(withCount(five, count), EntryError, /sequences accepted, 10 of them in 5 batches/)
    }
    withCount(two, 4)()
    for (const count of [0, 3, 5]) assert.throws(withCount(two, count), EntryError, /4 of them in 2 batches/)
    const withBatch = (index: number, value: number): (() => void) =>
      changedState(two, (state) => {
        state.batches[index] = value
      })
    assert.throws(withBatch(4, 3), EntryError, /expected sequence 2, got 3/)
    assert.throws(withBatch(1, 2 ** 31), EntryError, /a sequence is above/)
    assert.throws(withBatch(0, 2 ** 31), EntryError, /a sequence is above/)
  })
})
