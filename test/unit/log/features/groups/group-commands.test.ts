/**
 * Goal: a coordinator's commits are in the log once and in order, despite failures, so a committed offset never returns
 * to an older one. The commands of a deposed coordinator are refused.
 * Method: commit logs run on an in-memory store with planned faults, in virtual time. The tests inspect the stored rows.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber, Result } from "effect"
import { type Fault, type FaultPlan } from "../../../../fakes/faulty-metadata-store.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { batchOf, commitOf, createTopicOf, runOf, TOPIC } from "../../log-builders.ts"
import {
  agentOf,
  allRows,
  HOME,
  inTime,
  type LogAgent,
  type LogWorld,
  makeWorld,
  nowMs,
  setClock
} from "../../log-harness.ts"
import { type CommitOffsets } from "#core/log/features/groups/feature.ts"

type Log = CommitLog["Service"]

const offsetsOf = (epoch: number, offset: number, groupId = "g"): CommitOffsets => ({
  kind: "commit-offsets",
  epoch,
  groupId,
  offsets: [{ topicId: TOPIC, partition: 0, offset, leaderEpoch: 0, metadata: "", expiresAtMs: -1 }]
})

/** To the coordinator of the log's present epoch. */
const commit = (log: Log, offset: number, groupId?: string) =>
  Effect.suspend(() => log.submit(offsetsOf(log.state.epoch, offset, groupId)))

const committedIn = (log: Log, groupId = "g"): number | undefined =>
  log.state.group(groupId)?.offsets.get(TOPIC, 0)?.offset

/** Offsets in the order in which they were written. */
const written = Effect.fnUntraced(function* (world: LogWorld) {
  const effects = (yield* allRows(world.store)).flatMap(({ entry }) => decodeEntry(entry))
  return effects.flatMap((effect) =>
    effect.kind === "offsets-committed" ? effect.offsets.map(({ offset }) => offset) : []
  )
})

const withTopic = Effect.fnUntraced(function* (plan?: FaultPlan) {
  yield* setClock
  const world = yield* makeWorld
  const agent = yield* agentOf(world, plan === undefined ? {} : { plan })
  yield* inTime(agent.log.submit(createTopicOf("orders")))
  return { world, log: agent.log, agent }
})

const failing: Fault = { kind: "fail-before", reason: "Unavailable", outcome: "indefinite" }

describe("offset commits during failures", () => {
  it.effect("are not resent if a segment in their entry times out", () =>
    Effect.gen(function* () {
      let isDark = false
      /** The first append after the outage has all waiting commands, and is slow. */
      const faults: Array<Fault> = [{ kind: "delay", delayMs: 2_500 }]
      const { world, log } = yield* withTopic(({ operation, index }) => {
        if (operation !== "append" || index < 3) return undefined
        return isDark ? { kind: "fail-before", reason: "Unavailable", outcome: "definite" } : faults.shift()
      })
      const begin = <A, E>(effect: Effect.Effect<A, E>) =>
        Effect.forkChild(Effect.result(effect), { startImmediately: true })
      isDark = true
      const first = yield* begin(log.submit({ kind: "allocate-producer-ids" }))
      yield* inTime(Effect.sleep(500))
      const createdAtMs = Math.floor(yield* nowMs)
      const segment = yield* begin(log.submit(commitOf(1, [runOf([batchOf()])], { createdAtMs })))
      yield* inTime(Effect.sleep(limits.commandResolveMs / 2))
      const commits = yield* begin(Effect.all([commit(log, 10), commit(log, 20)], { concurrency: "unbounded" }))
      yield* inTime(Effect.sleep(limits.commandResolveMs / 2 - 2_000))
      isDark = false
      yield* inTime(Fiber.join(first))
      assert.isTrue(Result.isFailure(yield* inTime(Fiber.join(segment))), "its time was over")
      yield* inTime(Fiber.join(commits))
      yield* inTime(Effect.sleep(5_000))
      assert.equal(log.state.topicById(TOPIC)!.partitions[0]!.highWatermark, 1, "and it was in the entry")
      assert.deepEqual(yield* written(world), [10, 20])
    })
  )

  it.effect("time out with an indefinite outcome, and still precede all later commits", () =>
    Effect.gen(function* () {
      let isDark = false
      const dark: FaultPlan = ({ operation }) => (isDark && operation === "append" ? failing : undefined)
      const { world, log } = yield* withTopic(dark)
      isDark = true
      const error = yield* inTime(Effect.flip(commit(log, 10)))
      assert.deepEqual([error.reason, error.outcome], ["Unavailable", "indefinite"])
      isDark = false
      assert.deepEqual(yield* inTime(commit(log, 20)), { result: "committed", unknown: [] })
      assert.deepEqual(yield* written(world), [10, 20])
    })
  )

  it.effect("are in the log once if the response to their INSERT was lost", () =>
    Effect.gen(function* () {
      const lost: FaultPlan = ({ operation, index }) =>
        operation === "append" && index > 1 && index % 2 === 0
          ? { kind: "fail-after", reason: "Unavailable", outcome: "indefinite" }
          : undefined
      const { world, log } = yield* withTopic(lost)
      for (const offset of [1, 2, 3, 4]) yield* inTime(commit(log, offset))
      assert.deepEqual(yield* written(world), [1, 2, 3, 4])
    })
  )

  it.effect("are refused with a definite outcome if too many are waiting", () =>
    Effect.gen(function* () {
      const hanging: FaultPlan = ({ operation, index }) =>
        operation === "append" && index === 2 ? { kind: "hang-before" } : undefined
      const { log } = yield* withTopic(hanging)
      yield* Effect.forkChild(commit(log, 0), { startImmediately: true })
      yield* inTime(Effect.sleep(5))
      const waiting = Array.from({ length: logLimits.commandsQueued }, (_, n) => commit(log, n))
      yield* Effect.forkChild(Effect.all(waiting, { concurrency: "unbounded" }), { startImmediately: true })
      const error = yield* Effect.flip(commit(log, 1))
      assert.deepEqual([error.reason, error.outcome], ["Overloaded", "definite"])
    })
  )
})

describe("a coordinator that is deposed", () => {
  const twoAgents = Effect.fnUntraced(function* () {
    const { world, agent } = yield* withTopic()
    const other = yield* agentOf(world, { region: HOME })
    yield* inTime(commit(agent.log, 10))
    return { world, first: agent, second: other }
  })

  const takenOverBy = (agent: LogAgent): Effect.Effect<void> =>
    inTime(
      Effect.gen(function* () {
        while (!agent.view.isActing()) yield* Effect.sleep(5)
      })
    )

  it.effect("has all its commands refused, including those in flight", () =>
    Effect.gen(function* () {
      const { world, first, second } = yield* twoAgents()
      const { epoch } = first.log.state
      world.peers.set(first.name, "silent")
      const late = yield* Effect.forkChild(first.log.submit(offsetsOf(epoch, 5)), { startImmediately: true })
      yield* takenOverBy(second)
      yield* inTime(commit(second.log, 20))
      world.peers.set(first.name, "up")
      assert.deepEqual(yield* inTime(Fiber.join(late)), { result: "deposed", unknown: [] })
      assert.deepEqual(yield* first.log.submit(offsetsOf(epoch, 6)), { result: "deposed", unknown: [] })
      yield* inTime(first.log.barrier)
      assert.deepEqual([committedIn(first.log), committedIn(second.log)], [20, 20])
      assert.deepEqual(yield* written(world), [10, 20])
    })
  )

  it.effect("is any agent other than the sequencer, and forwards no command", () =>
    Effect.gen(function* () {
      const { world, second } = yield* twoAgents()
      yield* inTime(second.log.barrier)
      assert.deepEqual(yield* second.log.submit(offsetsOf(second.log.state.epoch, 30)), {
        result: "deposed",
        unknown: []
      })
      assert.deepEqual(yield* written(world), [10])
    })
  )
})

describe("commits of a thousand groups at once", () => {
  it.effect("take two entries: one for the first commit, and one for all that waited behind it", () =>
    Effect.gen(function* () {
      const { world, log } = yield* withTopic(({ operation, index }) =>
        operation === "append" && index > 1 ? { kind: "delay", delayMs: 20 } : undefined
      )
      const before = (yield* allRows(world.store)).length
      const commits = Array.from({ length: 1_000 }, (_, n) => commit(log, n, `group-${n}`))
      const results = yield* inTime(Effect.all(commits, { concurrency: "unbounded" }))
      assert.isTrue(results.every(({ result }) => result === "committed"))
      assert.isAtMost((yield* allRows(world.store)).length - before, 2)
      assert.equal([...log.state.groups()].length, 1_000)
    })
  )
})
