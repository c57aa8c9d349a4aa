/** A commit log with one agent in each of three regions, for the tests of failover. */
import { assert } from "@effect/vitest"
import { Effect, type Latch, Scope } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { digest } from "../../support/log-digest.ts"
import { applyRow, createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "./log-builders.ts"
import {
  agentOf,
  allRows,
  HOME,
  inTime,
  type LogAgent,
  type LogWorld,
  makeWorld,
  nowMs,
  setClock,
  type Store
} from "./log-harness.ts"
import { type CommitSegmentResult } from "#core/log/features/segments/format.ts"

export type Log = CommitLog["Service"]

export const commit = (log: Log, segment: number): Effect.Effect<number, CommitLogError> =>
  Effect.gen(function* () {
    const createdAtMs = Math.floor(yield* nowMs)
    const answer: CommitSegmentResult = yield* log.submit(commitOf(segment, [runOf([batchOf()])], { createdAtMs }))
    return answer.runs[0]![0]!.baseOffset
  })

export const sequencerOf = (agents: ReadonlyArray<LogAgent>): LogAgent | undefined =>
  agents.find(({ view }) => view.isActing())

/** Starts agent 0 in the home region as the sequencer, and agents 1 and 2 in other regions. Creates one topic. */
export const threeRegions = Effect.fnUntraced(function* (
  stores: ReadonlyArray<((store: Store) => Store) | undefined> = []
) {
  yield* setClock
  const world = yield* makeWorld
  const agents: Array<LogAgent> = []
  const scopes: Array<Scope.Closeable> = []
  for (const [index, region] of [HOME, "west", "south"].entries()) {
    const scope = yield* Scope.fork(yield* Effect.scope)
    const store = stores[index]?.(world.store) ?? world.store
    agents.push(yield* Scope.provide(agentOf(world, { region, store }), scope))
    scopes.push(scope)
  }
  yield* inTime(agents[1]!.log.submit(createTopicOf("orders")))
  assert.equal(sequencerOf(agents), agents[0], "the agent at home sequences")
  return { world, agents, scopes }
})

/** A store whose appends wait while the latch is closed, like the writes that a frozen process had in flight. */
export const heldAppends = (store: Store, backPressure: Latch.Latch): Store => ({
  ...store,
  append: (row) => Effect.andThen(backPressure.await, store.append(row))
})

export const assertOneHistory = Effect.fnUntraced(function* (world: LogWorld, agents: ReadonlyArray<LogAgent>) {
  const rows = yield* allRows(world.store)
  const replayed = createLogState(0)
  for (const row of rows) assert.equal(applyRow(replayed, row).standing, "valid")
  for (const { log } of agents) {
    yield* inTime(log.barrier)
    assert.equal(digest(log.state as MutableLogState), digest(replayed))
  }
  return rows
})
