/**
 * Goal: the sequencer commits an early command only with a quorum and in the order of its stream, and a held command
 * can delay or fail only the commits behind it. Method: a sequencer and a remote agent in virtual time. The test
 * decides when the sequencer's agent has written a relayed copy, and when the author's own write ends.
 */
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect, Fiber } from "effect"
import { encodeCommand } from "#core/log/format/command-bytes.ts"
import { logLimits } from "#core/log/limits.ts"
import { type IncomingStream } from "#core/log/log-peers.ts"
import { RelayedPuts } from "#core/ports/relayed-puts.ts"
import { withLimits } from "../../../support/limits.ts"
import { batchOf, commitOf, createTopicOf, idOf, runOf } from "../log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../log-harness.ts"

const commandOf = (segment: number, ackedBuckets: ReadonlyArray<string>) =>
  commitOf(segment, [runOf([batchOf()])], { ackedBuckets })

const pass = (ms: number) => inTime(Effect.sleep(ms))

const start = Effect.gen(function* () {
  yield* setClock
  const stored = new Set<string>()
  const listeners: Array<() => void> = []
  const puts: RelayedPuts = {
    put: () => Effect.die("the test stores the copies"),
    quorumOf: ({ segmentId, ackedBuckets }) => (stored.has(segmentId) ? [...ackedBuckets, "east"] : undefined),
    onStored: (listener) => void listeners.push(listener)
  }
  const world = yield* makeWorld
  const sequencer = yield* Effect.provideService(agentOf(world), RelayedPuts, puts)
  yield* inTime(sequencer.log.submit(createTopicOf("orders")))
  const author = yield* agentOf(world, { region: "west" })
  yield* inTime(author.log.submit(createTopicOf("logs", 2)))
  const committed = new Map<string, ReadonlyArray<string>>()
  author.log.onApplied(({ effects }) => {
    for (const each of effects) if (each.kind === "segment-committed") committed.set(each.segmentId, each.ackedBuckets)
  })
  /** Starts a commit. Its fiber returns the offset, or the outcome of the failure. */
  const fork = (...args: Parameters<typeof author.commits.submit>) =>
    author.commits
      .submit(...args)
      .pipe(
        Effect.match({ onSuccess: ({ runs }) => runs[0]![0]!.baseOffset, onFailure: ({ outcome }) => outcome }),
        Effect.forkChild({ startImmediately: true })
      )
  const submitEarly = Effect.fnUntraced(function* (segment: number, writer = sequencer.view.holder()!.session) {
    const reached = Deferred.makeUnsafe<ReadonlyArray<string> | undefined>()
    const fiber = yield* fork(commandOf(segment, ["west"]), { writer, reached: Deferred.await(reached) })
    yield* pass(10)
    return { fiber, endWrite: (ackedBuckets?: ReadonlyArray<string>) => Deferred.succeed(reached, ackedBuckets) }
  })
  return {
    world,
    sequencer,
    author,
    submitEarly,
    submit: (segment: number) => fork(commandOf(segment, ["west", "eu"])),
    storeCopy: (segment: number) => {
      stored.add(idOf("segment", segment))
      for (const listener of listeners) listener()
    },
    ackedBucketsOf: (segment: number) => committed.get(idOf("segment", segment))
  }
})

const resultsOf = <A>(...fibers: ReadonlyArray<Fiber.Fiber<A>>) => inTime(Effect.forEach(fibers, Fiber.join))

describe("an early command", () => {
  it.effect("is committed once the sequencer's agent has written the missing copy", () =>
    Effect.gen(function* () {
      const { sequencer, submitEarly, storeCopy, ackedBucketsOf } = yield* start
      const { fiber } = yield* submitEarly(1)
      assert.isUndefined(ackedBucketsOf(1))
      assert.strictEqual(sequencer.view.waiting(), 1)
      storeCopy(1)
      assert.deepEqual(yield* resultsOf(fiber), [0])
      assert.deepEqual(ackedBucketsOf(1), ["west", "east"])
      assert.strictEqual(sequencer.view.waiting(), 0)
    })
  )

  it.effect("is not held if the copy was written before the command arrived", () =>
    Effect.gen(function* () {
      const { submitEarly, storeCopy, ackedBucketsOf } = yield* start
      storeCopy(1)
      yield* submitEarly(1)
      assert.deepEqual(ackedBucketsOf(1), ["west", "east"])
    })
  )

  it.effect("is committed as soon as its author reports a quorum of other buckets", () =>
    Effect.gen(function* () {
      const { submitEarly, ackedBucketsOf } = yield* start
      const { endWrite } = yield* submitEarly(1)
      yield* endWrite(["west", "eu"])
      yield* pass(10)
      assert.deepEqual(ackedBucketsOf(1), ["west", "eu"])
    })
  )

  it.effect("delays the later commits of its stream, but no other command of its agent", () =>
    Effect.gen(function* () {
      const { author, submit, submitEarly, storeCopy } = yield* start
      const first = yield* submitEarly(1)
      const second = yield* submit(2)
      const third = yield* submitEarly(3)
      storeCopy(3)
      const { runs } = yield* inTime(author.log.submit(commandOf(4, ["west", "eu"])))
      assert.strictEqual(runs[0]![0]!.baseOffset, 0)
      storeCopy(1)
      assert.deepEqual(yield* resultsOf(first.fiber, second, third.fiber), [1, 2, 3])
    })
  )

  it.effect("fails with an unknown outcome if its write fails, and fails only the commits behind it", () =>
    Effect.gen(function* () {
      const { submit, submitEarly, storeCopy, ackedBucketsOf } = yield* start
      const [before, failing, behind] = [yield* submitEarly(1), yield* submitEarly(2), yield* submit(3)]
      yield* failing.endWrite(undefined)
      assert.deepEqual(yield* resultsOf(failing.fiber, behind), ["indefinite", "indefinite"])
      yield* before.endWrite(["west", "eu"])
      assert.deepEqual(yield* resultsOf(before.fiber, yield* submit(4)), [0, 1])
      storeCopy(2)
      yield* pass(10)
      assert.deepEqual([ackedBucketsOf(2), ackedBucketsOf(3)], [undefined, undefined])
    })
  )

  it.effect("is not sent while a third agent is writing the copy, so a failed write is a definite failure", () =>
    Effect.gen(function* () {
      const { sequencer, submit, submitEarly } = yield* start
      const { fiber, endWrite } = yield* submitEarly(1, "f".repeat(32))
      const behind = yield* submit(2)
      yield* pass(10)
      assert.strictEqual(sequencer.view.waiting(), 0)
      yield* endWrite(undefined)
      assert.deepEqual(yield* resultsOf(fiber, behind), ["definite", "definite"])
    })
  )

  it.effect("is committed by its author after a failover, but only once it has a quorum", () =>
    Effect.gen(function* () {
      const { sequencer, author, submit, submitEarly, ackedBucketsOf } = yield* start
      const { fiber, endWrite } = yield* submitEarly(1)
      const behind = yield* submit(2)
      yield* inTime(sequencer.view.handOver)
      yield* pass(100)
      assert.isTrue(author.view.isActing())
      assert.deepEqual([ackedBucketsOf(1), ackedBucketsOf(2)], [undefined, undefined])
      yield* endWrite(["west", "eu"])
      assert.deepEqual(yield* resultsOf(fiber, behind), [0, 1])
      assert.deepEqual(ackedBucketsOf(1), ["west", "eu"])
    })
  )

  for (const [limit, changes, waitMs] of [
    ["has waited too long", { commandHeldMs: 20 }, logLimits.commandHeldCheckMs],
    ["exceeds the number of held commands", { commandsHeld: 1 }, 10]
  ] as const) {
    it.effect(`is dropped with later commits if it ${limit}, and is resent in order once it has a quorum`, () =>
      Effect.gen(function* () {
        const { sequencer, submit, submitEarly } = yield* start
        yield* withLimits(changes)
        const { fiber, endWrite } = yield* submitEarly(1)
        const behind = yield* submit(2)
        yield* pass(waitMs + 100)
        assert.strictEqual(sequencer.view.waiting(), 0)
        yield* endWrite(["west", "eu"])
        assert.deepEqual(yield* resultsOf(fiber, behind), [0, 1])
      })
    )
  }

  it.effect("is refused together with the commits behind it if the sequencer's queue is full", () =>
    Effect.gen(function* () {
      const { sequencer, storeCopy } = yield* start
      const stream: IncomingStream = { region: "west", isRefused: false, waiting: 0, onClose: () => () => {} }
      const send = (segment: number, isEarly: boolean) => {
        const submitted = { command: encodeCommand(commandOf(segment, ["west"])), epoch: 1, isEarly }
        return Effect.forkChild(sequencer.server.submit(submitted, stream), { startImmediately: true })
      }
      const [first, second] = [yield* send(1, true), yield* send(2, true)]
      yield* Effect.scoped(Effect.map(withLimits({ commandsQueued: 0, commandsQueuedReserve: 0 }), () => storeCopy(1)))
      storeCopy(2)
      assert.deepEqual(
        (yield* resultsOf(first, second)).map(({ kind }) => kind),
        ["refused", "refused"]
      )
    })
  )
})
