/**
 * Goal: a failover that loses index pages, segment lists or checkpoints, but no log row, loses no records.
 * Method: a memory store whose standby has everything up to the newest log row. It fails over before a chosen call.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { type Command } from "#core/log/format/command.ts"
import { listsBegin } from "#core/log/format/segment-list.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { hasPages } from "#core/log/tail/bulk-pages.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { Delegation } from "#core/log/upkeep/delegation.ts"
import { makeIndexFlusher } from "#core/log/upkeep/index-flusher.ts"
import { TaskServer } from "#core/log/upkeep/task-server.ts"
import { type TaskRequest } from "#core/log/log-peers.ts"
import { ROLES } from "#core/model/agent-profile.ts"
import { memberOf } from "../../../samples/profiles.ts"
import { withLimits } from "../../../support/limits.ts"
import { digest } from "../../../support/log-digest.ts"
import { batchOf, commitOf, createTopicOf, genesisAt, NOW_MS, runOf } from "../log-builders.ts"
import { allRows, memoryStore, type Store } from "../log-harness.ts"
import {
  appendDecided,
  appendEffects,
  catchUp,
  findRun,
  knownSegments,
  oldestTrimmable,
  SMALL
} from "./index-flusher-harness.ts"

const PARTITIONS = 4
const SEGMENTS = 7

/** Returns a log whose first window is empty, and whose second window has one run of each segment in each partition. */
const withWindow = Effect.gen(function* () {
  const store = yield* memoryStore
  const state = createLogState(0)
  yield* appendEffects(store, state, genesisAt())
  yield* appendDecided(store, state, [createTopicOf("orders", 1, PARTITIONS)], NOW_MS)
  const { topicId, partitions } = state.storedTopics()[0]!
  const runs = partitions.map(({ partition }) => runOf([batchOf()], { topicId, partition }))
  for (let count = 1; count <= SEGMENTS; count += 1) yield* appendDecided(store, state, [commitOf(count, runs)], NOW_MS)
  return { store, state, partitions }
})

type Log = Effect.Success<typeof withWindow>

const flusherOf = ({ state }: Pick<Log, "state">, store: Store, delegation?: Delegation) => {
  const submit = (command: Command) =>
    Effect.suspend(() => appendDecided(store, state, [command])).pipe(
      Effect.map(([result]) => result as never),
      Effect.orDie
    )
  const options = { ...SMALL, maxMs: 0, checkpointEntries: Infinity }
  const noteTime = submit({ kind: "note-time" })
  return makeIndexFlusher({
    store,
    state: () => state,
    shard: 0,
    submit,
    noteTime,
    options,
    ...(delegation && { delegation })
  })
}

/** A failover precedes each call in `atCalls`, and loses the last `lostWrites` writes that follow the newest row. */
const failingOver = (store: Store, { atCalls, lostWrites }: { atCalls: Array<number>; lostWrites: number }) => {
  const calls: Array<string> = []
  const undo: Array<Effect.Effect<unknown, unknown>> = []
  const call = (name: string) =>
    Effect.suspend(() => Effect.orDie(Effect.all(atCalls.includes(calls.push(name)) ? undo.splice(-lostWrites) : [])))
  const failing: Store = {
    ...store,
    serverId: Effect.map(call("server"), () => String(atCalls.filter((at) => at <= calls.length).length)),
    append: (row) =>
      call("append").pipe(Effect.tap(Effect.sync(() => undo.splice(0))), Effect.andThen(store.append(row))),
    readIndexPages: (ranges) => Effect.andThen(call("read"), store.readIndexPages(ranges)),
    segmentLists: (query) => Effect.andThen(call("read lists"), store.segmentLists(query)),
    writeIndexPages: Effect.fnUntraced(function* (pages) {
      yield* call("pages")
      if (yield* hasPages(store, pages)) return
      yield* store.writeIndexPages(pages)
      const cuts = pages.map((page) => ({ ...page, offset: page.baseOffset, toOffset: page.nextOffset }))
      undo.push(Effect.forEach(cuts, (cut) => store.cutIndexPages(cut)))
    }),
    writeSegmentLists: Effect.fnUntraced(function* (lists) {
      const before = yield* store.segmentLists({ ...lists[0]!, fromMs: 0, beforeMs: 2 * NOW_MS, limit: 1 })
      yield* call("lists")
      yield* store.writeSegmentLists(lists)
      const emptied = lists.map((list) => ({ ...list, countBefore: list.segmentCount, segmentCount: 0 }))
      if (before.length === 0) undo.push(store.shrinkSegmentLists(emptied))
    })
  }
  return { failing, calls }
}

/** Returns an agent that has applied the log, and performs tasks on its own store. */
const delegateOn = Effect.fnUntraced(function* (store: Store, log: Log) {
  const tail = new LogTail({ store, shard: 0, pollIntervalMs: 1_000, clock: yield* Clock.Clock })
  const server = new TaskServer({ store, tail, pageRuns: SMALL.pageRuns! })
  return (request: TaskRequest) =>
    Effect.flatMap(Effect.orDie(allRows(log.store)), (rows) => (tail.applyRows(rows), server.perform(request)))
})

const delegationOn = Effect.fnUntraced(function* (store: Store, log: Log) {
  const perform = yield* delegateOn(store, log)
  const members = [0, 1].map((nodeId) => memberOf(nodeId, "east", ROLES))
  const peers = {
    self: members[0]!,
    members: () => members,
    delegate: (_: unknown, request: TaskRequest) => perform(request)
  }
  return new Delegation({ peers, state: () => log.state, clock: yield* Clock.Clock })
})

const flushAndCheck = Effect.fnUntraced(function* (log: Log, store: Store, delegation?: Delegation) {
  const { runOnce } = flusherOf(log, store, delegation)
  yield* Effect.replicateEffect(Effect.retry(runOnce, { times: 2 }), 2)
  assert.equal(log.state.residentRuns, 0)
  for (const partition of log.partitions) {
    for (let offset = 0; offset < partition.highWatermark; offset += 1) {
      assert.isDefined(yield* findRun(log.store, partition, offset), `offset ${offset} is in a page`)
    }
  }
  // The failover may have removed this marker, which the first window writes.
  yield* log.store.writeSegmentLists([listsBegin(0)])
  assert.equal((yield* knownSegments(log.store, log.state)).size, SEGMENTS, "all segments are in lists")
})

const SMALL_STATEMENTS = { indexShareRuns: 2 * SEGMENTS, indexPagesPerWrite: 4, delegatedRunsMin: 1 }

describe("a failover to a standby that has every log row", () => {
  it.effect.each(["the sequencer", "a delegate"])(
    "leaves no run unreachable and no segment unlisted, if %s writes",
    (writer) =>
      Effect.gen(function* () {
        yield* withLimits(SMALL_STATEMENTS)
        for (const lostWrites of [1, 2, Infinity]) {
          for (let atCall = 1, isReached = true; isReached; atCall += 1) {
            const log = yield* withWindow
            const { failing, calls } = failingOver(log.store, { atCalls: [atCall], lostWrites })
            const delegation = yield* delegationOn(failing, log)
            yield* flushAndCheck(log, failing, writer === "the sequencer" ? undefined : delegation)
            isReached = calls.length >= atCall
          }
        }
      })
  )

  it.effect("loses nothing that a delegate still writes to the replaced primary", () =>
    Effect.gen(function* () {
      yield* withLimits(SMALL_STATEMENTS)
      const log = yield* withWindow
      const replaced = yield* memoryStore
      for (const row of yield* allRows(log.store)) yield* replaced.append(row)
      yield* flushAndCheck(log, log.store, yield* delegationOn(replaced, log))
    })
  )

  it.effect("loses no page although an earlier sequencer has written the last page of the lost write", () =>
    Effect.gen(function* () {
      const log = yield* withWindow
      yield* flusherOf(log, log.store).runOnce
      let writes = 0
      const keepingLastPage: Store = {
        ...log.store,
        writeIndexPages: (pages) => log.store.writeIndexPages(++writes === 1 ? pages.slice(-1) : pages)
      }
      yield* flushAndCheck(log, keepingLastPage)
    })
  )

  it.effect.each(["the sequencer"])("loses nothing that %s writes if a second failover follows", (writer) =>
    Effect.gen(function* () {
      yield* withLimits({ delegatedRunsMin: 1 })
      for (let first = 1; first <= 6; first += 1) {
        for (let second = first + 1; second <= 12; second += 1) {
          const log = yield* withWindow
          yield* flusherOf(log, log.store).runOnce
          const { failing } = failingOver(log.store, { atCalls: [first, second], lostWrites: Infinity })
          const delegation = yield* delegationOn(failing, log, true)
          yield* flushAndCheck(log, failing, writer === "the sequencer" ? undefined : delegation)
        }
      }
    })
  )

  it.effect("loses no page that a slow agent writes again between two failovers", () =>
    Effect.gen(function* () {
      for (let second = 4; second <= 9; second += 1) {
        const log = yield* withWindow
        yield* flusherOf(log, log.store).runOnce
        const { failing } = failingOver(log.store, { atCalls: [3, second], lostWrites: 1 })
        const duplicates: Array<ReturnType<Store["writeIndexPages"]>> = []
        yield* flushAndCheck(log, {
          ...failing,
          writeIndexPages: (pages) => (duplicates.push(failing.writeIndexPages(pages)), failing.writeIndexPages(pages)),
          readIndexPages: (ranges) => Effect.andThen(Effect.all(duplicates.splice(0)), failing.readIndexPages(ranges))
        })
      }
    })
  )

  it.effect("costs a later flush one entry and four reads", () =>
    Effect.gen(function* () {
      yield* withLimits(SMALL_STATEMENTS)
      const log = yield* withWindow
      const { failing, calls } = failingOver(log.store, { atCalls: [], lostWrites: 0 })
      yield* flushAndCheck(log, failing)
      assert.deepEqual(calls.slice(calls.lastIndexOf("pages") + 1), [
        "server",
        "read",
        "read lists",
        "append",
        "server",
        "append"
      ])
    })
  )

  it.effect("keeps the checkpoint up to which the log is trimmed", () =>
    Effect.gen(function* () {
      const store = yield* memoryStore
      const state = createLogState(0)
      const appendRows = Effect.replicateEffect(
        Effect.suspend(() => appendEffects(store, state, [])),
        20
      )
      yield* appendEffects(store, state, genesisAt())
      yield* appendRows
      /** For each checkpoint, the newest row at the time of its last chunk. */
      const writtenAfter = new Map<number, number>()
      const slow: Store = {
        ...store,
        writeCheckpointChunk: Effect.fnUntraced(function* (chunk) {
          if (writtenAfter.size === 0) yield* Effect.orDie(appendRows)
          writtenAfter.set(chunk.seq, state.seq)
          yield* store.writeCheckpointChunk(chunk)
        })
      }
      yield* Effect.replicateEffect(flusherOf({ state }, slow).checkpoint, 2)
      const replicated = (yield* store.checkpoints(0)).filter(({ seq }) => writtenAfter.get(seq)! < state.seq)
      const promoted: Store = { ...store, checkpoints: () => Effect.succeed(replicated) }
      assert.isAbove(yield* oldestTrimmable(store), 2, "the log is trimmed")
      assert.equal(digest(yield* catchUp(promoted, createLogState(0))), digest(state))
    })
  )
})
