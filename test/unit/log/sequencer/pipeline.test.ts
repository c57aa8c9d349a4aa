/**
 * Goal: entries in flight complete in order, whatever happens to the row in the middle, and the pipeline is used only
 * where it helps.
 * Method: agents on a memory store in test time. Each append takes 65 ms, unless the test decides its fate.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber, Latch } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { encodeEntry } from "#core/log/format/entry.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { applyRow, createLogState } from "#core/log/state/log-state.ts"
import { guardHistory, isHistoryIntact } from "#core/log/tail/history-guard.ts"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { type LogRow, MetadataError } from "#core/ports/metadata-store.ts"
import { batchOf, commitOf, createTopicOf, idOf, rowAfter, runOf } from "../log-builders.ts"
import {
  type AgentOptions,
  agentOf,
  allRows,
  HOME,
  inTime,
  makeWorld,
  nowMs,
  setClock,
  type Store
} from "../log-harness.ts"

type Fate = (insert: ReturnType<Store["append"]>) => ReturnType<Store["append"]>

const failing =
  (reason: MetadataError["reason"], outcome: MetadataError["outcome"]): Fate =>
  () =>
    Effect.fail(new MetadataError({ reason, outcome, operation: "append", cause: "test" }))

const start = Effect.fnUntraced(function* ({ commitMs = 65, ...options }: AgentOptions & { commitMs?: number } = {}) {
  yield* setClock
  const world = yield* makeWorld
  const state = createLogState(0)
  for (const effect of [
    { kind: "genesis", clusterId: idOf("cluster", 1) },
    { kind: "format-raised", level: FORMAT_LEVEL }
  ] as const) {
    const row = rowAfter(state, [effect], { isKept: true })
    applyRow(state, row)
    yield* world.store.append(row)
  }
  /** The fates of the next appends. */
  const fates: Array<Fate | undefined> = []
  const inFlight = { now: 0, most: 0 }
  let isStopping = false
  const append = (row: LogRow) =>
    Effect.suspend(() => {
      if (isStopping) return world.store.append(row)
      inFlight.most = Math.max(inFlight.most, (inFlight.now += 1))
      const insert = Effect.delay((fates.shift() ?? ((same) => same))(world.store.append(row)), commitMs)
      return Effect.ensuring(
        insert,
        Effect.sync(() => (inFlight.now -= 1))
      )
    })
  const { log, view } = yield* agentOf(world, { ...options, store: { ...world.store, append } })
  // The agent hands over when it stops, and test time does not advance then.
  yield* Effect.addFinalizer(() => Effect.sync(() => (isStopping = true)))
  yield* inTime(log.submit(createTopicOf("orders")))
  yield* inTime(log.submit({ kind: "allocate-producer-ids" }))
  let count = 0
  /** Submits commits of one record at this interval. Each fiber returns the record's offset. */
  const submit = Effect.fnUntraced(function* (
    commits: number,
    intervalMs: number = 15,
    through: CommitLog["Service"] = log
  ) {
    const fibers: Array<Fiber.Fiber<number, CommitLogError>> = []
    for (let left = commits; left > 0; left -= 1) {
      const command = commitOf((count += 1), [runOf([batchOf()])], { createdAtMs: Math.floor(yield* nowMs) })
      const offset = Effect.map(through.submit(command), ({ runs }) => runs[0]![0]!.baseOffset)
      fibers.push(yield* Effect.forkScoped(offset, { startImmediately: true }))
      yield* inTime(Effect.sleep(intervalMs))
    }
    return fibers
  })
  return { world, log, view, fates, inFlight, submit }
})

const assertChain = (rows: ReadonlyArray<LogRow>): void =>
  assert.deepEqual(
    rows.slice(1).map(({ prevNonce }) => prevNonce),
    rows.slice(0, -1).map(({ nonce }) => nonce)
  )

describe("the number of entries in flight", () => {
  const cases = [
    ["covers the time of a commit, after a burst", { pipelineDepth: 16 }, 5 + logLimits.pipelineBurstRows],
    ["is limited by the depth", { pipelineDepth: 2 }, 2],
    ["is 1 with a depth of 1", { pipelineDepth: 1 }, 1],
    ["is 1 on a fast database", { commitMs: logLimits.pipelineIntervalMs - 2 }, 1]
  ] as const
  it.effect.each(cases)("%s", ([_name, options, expected]) =>
    Effect.gen(function* () {
      const { inFlight, submit } = yield* start(options)
      const offsets = yield* inTime(Fiber.joinAll(yield* submit(30, 5)))
      assert.deepEqual(offsets, [...offsets.keys()])
      assert.equal(inFlight.most, expected)
    })
  )
})

it.effect(
  "no row runs ahead of a row that is never trimmed, because a late INSERT could then fill a trimmed slot",
  () =>
    Effect.gen(function* () {
      const { world, log, inFlight, submit } = yield* start()
      const [last] = yield* world.store.read({ shard: 0, after: log.state.seq - 1, limit: 1 })
      const direct = { seq: last!.seq + 1, nonce: idOf("nonce", 999), prevNonce: last!.nonce, entry: encodeEntry([]) }
      yield* world.store.append({ ...last!, ...direct, isKept: true })
      yield* inTime(log.barrier)
      const commits = yield* submit(3)
      assert.equal(inFlight.most, 1)
      yield* inTime(Fiber.joinAll([...commits, ...(yield* submit(6))]))
      assert.isAbove(inFlight.most, 1)
    })
)

describe("while a row in the middle is missing", () => {
  it.effect("no later result is returned, and barriers and starting agents stop at the hole", () =>
    Effect.gen(function* () {
      const { world, log, fates, submit } = yield* start()
      const released = Latch.makeUnsafe()
      fates.push(undefined, (insert) => Effect.andThen(released.await, insert))
      const commits = yield* submit(4)
      yield* inTime(Effect.sleep(200))
      assert.deepEqual(
        commits.map((commit) => commit.pollUnsafe() !== undefined),
        [true, false, false, false]
      )
      assert.equal((yield* world.store.tail(0)).seq, log.state.seq + 3)
      const other = yield* inTime(agentOf(world))
      yield* inTime(Effect.all([log.barrier, other.log.barrier]))
      assert.equal(other.log.state.seq, log.state.seq)
      released.openUnsafe()
      assert.deepEqual(yield* inTime(Fiber.joinAll(commits)), [0, 1, 2, 3])
    })
  )

  it.effect.each(["definite", "indefinite"] as const)("after a %s failure, the commands keep their order", (outcome) =>
    Effect.gen(function* () {
      const { world, fates, submit } = yield* start()
      fates.push(undefined, failing("Unavailable", outcome))
      assert.deepEqual(yield* inTime(Fiber.joinAll(yield* submit(8))), [0, 1, 2, 3, 4, 5, 6, 7])
      assertChain(yield* allRows(world.store))
    })
  )

  it.effect("after a permanent failure, the rows behind it never take effect", () =>
    Effect.gen(function* () {
      const { world, log, fates, submit } = yield* start()
      fates.push(undefined, failing("Misconfigured", "definite"))
      const [, failed, ...later] = yield* submit(4)
      assert.equal((yield* inTime(Effect.flip(Fiber.join(failed!)))).outcome, "definite")
      for (const commit of later) yield* inTime(Effect.flip(Fiber.join(commit)))
      assert.deepEqual(yield* inTime(Fiber.joinAll(yield* submit(4))), [1, 2, 3, 4])
      assert.equal((yield* world.store.tail(0)).seq, log.state.seq)
      assertChain(yield* allRows(world.store))
    })
  )

  it.effect("a successor fills the hole, discards the rows behind it, and commits their commands once", () =>
    Effect.gen(function* () {
      const { world, fates, submit } = yield* start()
      const other = yield* inTime(agentOf(world))
      fates.push(undefined, () => Effect.never)
      assert.deepEqual(yield* inTime(Fiber.joinAll(yield* submit(4, 15, other.log))), [0, 1, 2, 3])
      assert.isTrue(other.view.isActing())
      assertChain(yield* allRows(world.store))
    })
  )
})

it.effect("a successor records the loss if another agent has applied the row of a hole", () =>
  Effect.gen(function* () {
    const { world, log, submit } = yield* start()
    yield* inTime(Fiber.joinAll(yield* submit(2)))
    const [before, lost] = yield* world.store.read({ shard: 0, after: log.state.seq - 3, limit: 2 })
    yield* world.store.discard({ shard: 0, anchor: { lastSeq: before!.seq, nonces: [before!.nonce] }, rows: [lost!] })
    const tail = new LogTail({ store: world.store, shard: 0, pollIntervalMs: 100, clock: yield* Clock.Clock })
    yield* tail.readOnce
    yield* guardHistory(tail, world.store)
    yield* Effect.forkScoped(Effect.all([tail.poll, tail.serveBarriers], { concurrency: "unbounded" }))
    tail.noteTailSeq(log.state.seq)
    const { peers } = world.peers.enter({ name: "successor", session: idOf("nonce", 999), nodeId: 9, region: HOME })
    yield* inTime(Effect.ignore(isHistoryIntact(tail, peers)))
    yield* inTime(Effect.sleep(10))
    assert.deepEqual([tail.ended?.reason, isOpen(yield* readLosses(world.store, 0))], ["LogStopped", true])
  })
)

it.effect("nothing is acknowledged after a lagging standby has kept the newest row, but not the one before it", () =>
  Effect.gen(function* () {
    const { world, fates, submit } = yield* start()
    let putBack = (): void => {}
    fates.push(
      (insert) => Effect.delay(insert, 30),
      (insert) => Effect.tap(insert, () => Effect.sync(() => (putBack = world.snapshot())))
    )
    yield* inTime(Fiber.joinAll(yield* submit(2)))
    putBack()
    const [next] = yield* submit(1)
    assert.equal((yield* inTime(Effect.flip(Fiber.join(next!)))).reason, "LogStopped")
  })
)

it.effect("a sequencer whose log has stopped no longer acts, and tells its listeners", () =>
  Effect.gen(function* () {
    const { world, view, submit } = yield* start()
    const putBack = world.snapshot()
    yield* inTime(Fiber.joinAll(yield* submit(2)))
    const seen: Array<boolean> = [view.isActing()]
    view.onChange(() => seen.push(view.isActing()))
    putBack()
    const [next] = yield* submit(1)
    assert.equal((yield* inTime(Effect.flip(Fiber.join(next!)))).reason, "LogStopped")
    assert.deepEqual(seen, [true, false])
  })
)
