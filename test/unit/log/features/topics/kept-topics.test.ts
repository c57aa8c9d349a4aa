/**
 * Goal: a deleted topic can be restored completely within its grace period, and never after it.
 * Method: commands are decided and applied one entry at a time. A second log state follows only through checkpoints.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { type Command } from "#core/log/format/command.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { createLogState, LogStopped, type MutableLogState } from "#core/log/state/log-state.ts"
import { purgeTopics } from "#core/log/upkeep/topic-purger.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import {
  applyEffects,
  batchOf,
  commitOf,
  createTopicOf,
  idempotent,
  idOf,
  NOW_MS,
  runOf,
  settle,
  stateWithTopic,
  TOPIC
} from "../../log-builders.ts"
import { bodyOf, restored } from "../../checkpoint/checkpoint-builders.ts"
import { readGoldenBytes } from "../../goldens.ts"

const DAY_MS = 86_400_000
const DELETE: Command = { kind: "delete-topic", topicId: TOPIC, mayBeDone: false }
const restore = (name: string): Command => ({ kind: "restore-topic", topicId: TOPIC, name })
const POSITION = { topicId: TOPIC, partition: 0, offset: 2, leaderEpoch: 0, metadata: "mine", expiresAtMs: -1 }

const written = (): MutableLogState => {
  const state = stateWithTopic()
  settle(state, [
    commitOf(1, [runOf([idempotent(7, 0, 0, 3)])]),
    { kind: "commit-offsets", epoch: 0, groupId: "billing", offsets: [POSITION] }
  ])
  return state
}

const configure = (state: MutableLogState, name: string, value: string): void =>
  void applyEffects(state, [{ kind: "configured", resource: { type: "topic", name: TOPIC }, configs: [[name, value]] }])

const purge = (state: MutableLogState, steadyMs: number | undefined): void =>
  Effect.runSync(
    purgeTopics({
      state,
      steadyMs: () => steadyMs,
      submit: (command) => Effect.sync(() => settle(state, [command])[0] as never)
    })
  )

const flush = (state: MutableLogState): void => void settle(state, [{ kind: "indexed", throughSeq: state.seq }])

describe("a deleted topic", () => {
  it("is restored with its records, producers and committed offsets", () => {
    const state = written()
    settle(state, [DELETE])
    assert.deepEqual([state.topics(), state.group("billing"), state.residentRuns], [[], undefined, 1])
    assert.deepEqual(settle(state, [restore("orders"), restore("orders")]), [
      { result: "restored" },
      { result: "restored" }
    ])
    const partition = state.topicByName("orders")!.partitions[0]!
    assert.deepEqual([partition.highWatermark, partition.runCount, partition.expectedSequence(7, 0)], [3, 1, 3])
    assert.include(state.group("billing")!.offsets.get(TOPIC, 0), { offset: 2, metadata: "mine" })
  })

  it("gives equal checkpoints after its restoration, whether or not an agent has loaded a checkpoint before", () => {
    const state = written()
    settle(state, [createTopicOf("payments", 2)])
    const other = runOf([batchOf()], { topicId: idOf("topic", 2), byteOffset: 500, byteLength: 500 })
    settle(state, [commitOf(2, [runOf([batchOf()], { byteLength: 500 }), other])])
    settle(state, [DELETE])
    const follower = restored(encodeCheckpoint(state))
    for (const each of [state, follower]) settle(each, [restore("orders")])
    assert.deepEqual(bodyOf(follower), bodyOf(state))
  })

  it("needs another name if its own is taken, and keeps its id reserved", () => {
    const state = written()
    settle(state, [DELETE])
    assert.include(settle(state, [createTopicOf("other")])[0], { result: "exists" })
    const results = settle(state, [createTopicOf("orders", 2), restore("orders"), restore("old-orders")])
    assert.deepEqual(results.slice(1), [{ result: "exists" }, { result: "restored" }])
    assert.deepEqual(
      state.topics().map(({ topicId }) => topicId),
      [TOPIC, idOf("topic", 2)]
    )
  })

  it("accepts no records", () => {
    const state = written()
    settle(state, [DELETE])
    assert.nestedPropertyVal(
      settle(state, [commitOf(2, [runOf([idempotent(7, 0, 3)])])]),
      "0.runs.0.0.result",
      "unknownTopic"
    )
  })

  it("cannot be restored after its grace period, or without one", () => {
    const state = written()
    settle(state, [DELETE])
    assert.deepEqual(settle(state, [restore("orders")], NOW_MS + DAY_MS), [{ result: "unknown" }])
    const strict = written()
    configure(strict, "meridian.delete.grace.ms", "0")
    settle(strict, [DELETE])
    assert.deepEqual(settle(strict, [restore("orders")]), [{ result: "unknown" }])
  })

  it("is restored as an ordinary topic if it was a mirror topic", () => {
    const state = written()
    configure(state, "meridian.mirror", "old")
    const copied = { expectedOffset: 3, transactions: [{ kind: "begun", producerId: 9, offset: 3 }] } as const
    settle(state, [commitOf(2, [runOf([batchOf({ offsetCount: 2 })], { copied })])])
    settle(state, [DELETE])
    settle(state, [restore("orders")])
    assert.equal(state.topicById(TOPIC)!.configs.size, 0)
    const { firstOpenOffset, aborted } = state.topicById(TOPIC)!.partitions[0]!.transactions!
    assert.deepEqual([firstOpenOffset, aborted], [undefined, [{ producerId: 9, firstOffset: 3, lastOffset: 5 }]])
  })

  it("is purged when its grace period has certainly ended and its runs have left memory", () => {
    const state = written()
    settle(state, [DELETE])
    purge(state, NOW_MS + DAY_MS)
    assert.equal(state.keptTopics.size, 1)
    flush(state)
    for (const steadyMs of [undefined, NOW_MS + DAY_MS - 1]) purge(state, steadyMs)
    assert.equal(state.keptTopics.size, 1)
    purge(state, NOW_MS + DAY_MS)
    assert.deepEqual([state.storedTopics(), state.residentRuns, state.deletedTopicIds.has(TOPIC)], [[], 0, true])
  })

  it("is not purged by a command that meant an earlier deletion", () => {
    const state = written()
    const late: Command = { kind: "purge-topic", topicId: TOPIC, deletedAtMs: NOW_MS }
    settle(state, [DELETE])
    assert.deepEqual(settle(state, [restore("orders"), late])[1], { result: "unknown" })
    settle(state, [DELETE], NOW_MS + 1)
    assert.deepEqual(settle(state, [late]), [{ result: "unknown" }])
  })

  it("is gone at once if too many topics are kept", () => {
    const full = written()
    const turnBack = changeLimits({ keptPartitionsMax: 1 })
    try {
      settle(full, [DELETE])
    } finally {
      turnBack()
    }
    assert.deepEqual(full.storedTopics(), [])
  })

  it("has the bytes in entries that it was released with", () => {
    assert.deepEqual(decodeEntry(readGoldenBytes("entry-v1-kept-topics")), [
      { kind: "topic-kept", topicId: TOPIC, deletedAtMs: NOW_MS, untilMs: NOW_MS + DAY_MS },
      { kind: "topic-restored", topicId: TOPIC, name: "back", restoredAtMs: NOW_MS },
      { kind: "topic-purged", topicId: TOPIC }
    ])
  })

  it("is kept only by the entry that deletes it", () => {
    const kept = { kind: "topic-kept", topicId: TOPIC, deletedAtMs: 1, untilMs: 2 } as const
    assert.throws(() => applyEffects(written(), [kept]), LogStopped, /kept topic must be deleted/)
  })

  it("is the same on an agent that restores a checkpoint, from any earlier step", () => {
    const steps: ReadonlyArray<Command> = [
      DELETE,
      restore("renamed"),
      DELETE,
      { kind: "purge-topic", topicId: TOPIC, deletedAtMs: NOW_MS }
    ]
    const state = written()
    const images = [{ chunks: encodeCheckpoint(state), digest: digest(state) }]
    for (const step of steps) {
      settle(state, [step])
      images.push({ chunks: encodeCheckpoint(state), digest: digest(state) })
    }
    for (const [index, from] of images.entries()) {
      for (const to of images.slice(index + 1)) {
        const other = createLogState(0)
        restoreLogState(other, from.chunks)
        const before = other.storedTopicById(TOPIC)
        restoreLogState(other, to.chunks)
        assert.equal(digest(other), to.digest)
        assert.strictEqual(other.storedTopicById(TOPIC) ?? before, before, "the index flusher holds it")
      }
    }
  })
})
