/**
 * Goal: a delegate that fails costs only a short delay, and no agent performs a task on a log that differs from the
 * sequencer's. Method: the sequencer's side with scripted delegates, and the delegate's side on a real log tail, in
 * test time.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { unavailable } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogMember, LogPeerError, type TaskReply, type TaskRequest } from "#core/log/log-peers.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { Delegation } from "#core/log/upkeep/delegation.ts"
import { TaskServer } from "#core/log/upkeep/task-server.ts"
import { nextWindowOf } from "#core/log/upkeep/window.ts"
import { ROLES } from "#core/model/agent-profile.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../../support/limits.ts"
import { memberOf } from "../../../samples/profiles.ts"
import { appendDecided, appendEffects } from "./index-flusher-harness.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, idOf, NOW_MS, rowAfter, runOf, TOPIC } from "../log-builders.ts"
import { allRows, inTime, memoryStore, nowMs, type Store } from "../log-harness.ts"

type Response = Effect.Effect<TaskReply, LogPeerError>

const LISTS = { kind: "lists", window: { after: 0, through: 1 } } as const
const SEQUENCER = memberOf(0, "east", ROLES)
const eastern = (count: number) => Array.from({ length: count }, (_, index) => memberOf(index + 1, "east", ROLES))

/** A task's result is the node id of the agent that has performed it. `responses` overrides that for some agents. */
const delegationAmong = Effect.fnUntraced(function* (
  others: ReadonlyArray<LogMember>,
  responses: Readonly<Record<number, Response>> = {}
) {
  const asked: Array<number> = []
  const delegate = ({ nodeId }: LogMember): Response => {
    asked.push(nodeId)
    return responses[nodeId] ?? Effect.succeed({ kind: "done", result: nodeId, lastPages: [] })
  }
  const peers = { self: SEQUENCER, members: () => [SEQUENCER, ...others], delegate }
  const delegation = new Delegation({ peers, state: () => createLogState(0), clock: yield* Clock.Clock })
  const perform = (locally = Effect.succeed(0)) => inTime(delegation.perform(LISTS, locally))
  return { delegation, asked, perform }
})

describe("the sequencer", () => {
  it.effect("distributes tasks round-robin among the background agents of its own region", () =>
    Effect.gen(function* () {
      const others = [...eastern(2), memberOf(3, "east", ["serve"]), memberOf(4, "west", ROLES)]
      const { perform } = yield* delegationAmong(others)
      assert.deepEqual(yield* Effect.replicateEffect(perform(), 4), [1, 2, 1, 2])
    })
  )

  it.effect("runs more tasks at once with more agents, up to a limit", () =>
    Effect.gen(function* () {
      const made = yield* Effect.forEach([0, 1, 5, 40], (count) => delegationAmong(eastern(count)))
      assert.deepEqual(
        made.map(({ delegation }) => delegation.capacity()),
        [4, 4, 10, 16]
      )
    })
  )

  it.effect("skips agents that are dead or refuse a task, and tries them again later", () =>
    Effect.gen(function* () {
      const { perform, asked } = yield* delegationAmong(eastern(3), {
        1: Effect.fail(new LogPeerError({ reason: "Gone", member: "a1", cause: "killed" })),
        2: Effect.succeed({ kind: "failed", why: "it lags" })
      })
      assert.deepEqual([yield* perform(), yield* perform(), asked.splice(0)], [3, 3, [1, 2, 3, 3]])
      yield* TestClock.adjust(logLimits.delegateSuspendedMs)
      assert.deepEqual([yield* perform(), asked], [3, [1, 2, 3]])
    })
  )

  it.effect("performs a task itself soon after its delegate has frozen, and does not wait for that agent again", () =>
    Effect.gen(function* () {
      const { perform, asked } = yield* delegationAmong(eastern(1), { 1: Effect.never })
      assert.deepEqual([yield* perform(), yield* perform(), asked], [0, 0, [1]])
      assert.closeTo(yield* nowMs, logLimits.delegatedTaskMs, 50)
    })
  )

  it.effect("keeps a slow delegate that finishes before the sequencer does", () =>
    Effect.gen(function* () {
      const slow = Effect.delay(Effect.succeed({ kind: "done", result: 1, lastPages: [] } as const), 800)
      const { perform } = yield* delegationAmong(eastern(1), { 1: slow })
      assert.equal(yield* perform(Effect.delay(Effect.succeed(0), 800)), 1)
      assert.equal(yield* perform(Effect.never), 1)
    })
  )
})

/** Returns a delegate that has applied all but the last `behind` rows, and a request for a window with one page. */
const delegateOf = Effect.fnUntraced(function* ({ behind = 0, writeMs = 0 } = {}) {
  const stored = yield* memoryStore
  const state = createLogState(0)
  yield* appendEffects(stored, state, genesisAt())
  yield* appendDecided(stored, state, [createTopicOf("orders")], NOW_MS)
  yield* appendDecided(stored, state, [commitOf(1, [runOf([batchOf()])])], NOW_MS)
  yield* appendDecided(stored, state, [{ kind: "indexed", throughSeq: 1 }])
  const pages: Array<IndexPage> = []
  const store: Store = {
    ...stored,
    writeIndexPages: (some) => Effect.map(Effect.sleep(writeMs), () => void pages.push(...some))
  }
  const tail = new LogTail({ store, shard: 0, pollIntervalMs: 1_000, clock: yield* Clock.Clock })
  const server = new TaskServer({ store, tail, pageRuns: 3 })
  const rows = yield* allRows(store)
  tail.applyRows(rows.slice(0, rows.length - behind))
  const share = { first: { topicId: TOPIC, partition: 0 }, last: { topicId: TOPIC, partition: 1 } }
  const { epoch, seq, nonce } = state
  const request: TaskRequest = { epoch, seq, nonce, task: { kind: "pages", window: nextWindowOf(state), share } }
  const start = (change: Partial<TaskRequest> = {}) =>
    Effect.forkChild(server.perform({ ...request, ...change }), { startImmediately: true })
  return { store, tail, rows, pages, request, start }
})

const whyOf = (fiber: Fiber.Fiber<TaskReply>) =>
  Effect.map(inTime(Fiber.join(fiber)), (reply) => (reply.kind === "failed" ? reply.why : `done: ${reply.result}`))

describe("a delegate", () => {
  it.effect("waits until it has applied the sequencer's row, and also accepts a task if it is ahead", () =>
    Effect.gen(function* () {
      const { tail, rows, pages, start } = yield* delegateOf({ behind: 1 })
      const waiting = yield* start()
      tail.applyRows(rows)
      tail.applyRows([rowAfter(tail.state, [])])
      assert.deepEqual([yield* whyOf(waiting), pages.length], ["done: 1", 1])
    })
  )

  it.effect("refuses a task if it lags", () =>
    Effect.gen(function* () {
      const { start } = yield* delegateOf({ behind: 1 })
      assert.include(yield* whyOf(yield* start()), "only up to seq 3")
    })
  )

  it.effect("writes nothing for another history, another epoch or another window, or after its log has stopped", () =>
    Effect.gen(function* () {
      const { tail, pages, request, start } = yield* delegateOf()
      assert.include(yield* whyOf(yield* start({ nonce: idOf("nonce", 77) })), "does not know the sequencer's row")
      assert.include(yield* whyOf(yield* start({ epoch: 1 })), "the task is from epoch 1")
      const task = { ...request.task, window: { after: 1, through: 3 } }
      assert.include(yield* whyOf(yield* start({ task })), "not the next to be flushed")
      tail.end(unavailable("definite", new Error("the database has lost rows")))
      assert.include(yield* whyOf(yield* start()), "its log has stopped")
      assert.isEmpty(pages)
    })
  )

  it.effect("does not confirm a task if another sequencer has taken over meanwhile", () =>
    Effect.gen(function* () {
      const { tail, start } = yield* delegateOf({ writeMs: 20 })
      const writing = yield* start()
      const holder = { name: "other", session: idOf("nonce", 1), region: "east" }
      tail.applyRows([rowAfter(tail.state, [{ kind: "epoch-begun", holder }], { epoch: 1 })])
      assert.include(yield* whyOf(writing), "it is in epoch 1")
    })
  )

  it.effect("writes one checkpoint at a time, and a limited number of shares", () =>
    Effect.gen(function* () {
      yield* withLimits({ delegatedTasksMax: 1 })
      const { store, request, start } = yield* delegateOf({ writeMs: 20 })
      const tasks = [{ kind: "checkpoint" }, { kind: "checkpoint" }, { ...request.task }, { ...request.task }] as const
      const started = yield* Effect.forEach(tasks, (task) => start({ task }))
      const busy = "it is busy with earlier tasks"
      assert.deepEqual(yield* Effect.forEach(started, whyOf), ["done: 4", busy, "done: 1", busy])
      assert.lengthOf(yield* store.checkpoints(0), 1)
    })
  )
})
