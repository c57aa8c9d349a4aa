/**
 * Goal: /ready tells the truth about log, buckets and listener, within its own times. Method: the readiness of an agent
 * over a log, a quorum and buckets in the test's hand, on a test clock; where it matters what the quorum makes of the
 * buckets' answers, over a real quorum.
 */
import { assert, describe, it } from "@effect/vitest"
import { Context, Effect, Fiber, Layer } from "effect"
import { TestClock } from "effect/testing"
import * as InstrumentedStore from "#backends/object/instrumented.ts"
import * as MemoryStore from "#backends/object/memory.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { CommitLog, CommitLogError } from "#core/log/commit-log.ts"
import { limits } from "#core/model/limits.ts"
import { statusLimits } from "#reports/status/limits.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type OpenedBucket } from "#replication/buckets/ownership.ts"
import { type BucketStatus, QuorumStatus } from "#replication/quorum/quorum.ts"
import * as Readiness from "#reports/status/readiness.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { makeAddress, makeWorld, timed } from "../../replication/quorum/quorum-world.ts"

const NAMES = ["b1", "b2", "b3"]
const SET: TopologyBucketSet = { name: "quorum", buckets: NAMES, writes: 2, failureDomain: "region" }

class World {
  barrier: Effect.Effect<void, CommitLogError> = Effect.void
  readonly suspended = new Set<string>()
  readonly closed = new Set<string>()
  /** Buckets that fail when they are asked. */
  readonly failing = new Set<string>()

  readonly buckets: ReadonlyArray<OpenedBucket> = NAMES.map((name) => {
    const { store, counters } = InstrumentedStore.make(MemoryStore.make({ bucket: name }))
    const head: typeof store.head = (key) => (this.failing.has(name) ? Effect.never : store.head(key))
    return {
      bucket: { name, region: name, zone: name, store: { ...store, head } },
      counters,
      isOpen: () => !this.closed.has(name)
    }
  })

  readonly context = Context.make(CommitLog, this.log()).pipe(
    Context.add(QuorumStatus, { buckets: () => this.status(), probed: () => {} } as unknown as QuorumStatus["Service"])
  )

  readonly readiness = makeReadiness({ bucketSet: () => SET, buckets: this.buckets }).pipe(
    Effect.provideContext(this.context)
  )

  log(): CommitLog["Service"] {
    return { ownBarrier: Effect.suspend(() => this.barrier) } as CommitLog["Service"]
  }

  status(): ReadonlyArray<BucketStatus> {
    return NAMES.map((name) => {
      const writes = this.suspended.has(name) ? "suspended" : "healthy"
      const place = { name, region: name, zone: name, reads: "healthy", unfinishedPuts: 0, lateBytes: 0 } as const
      return { ...place, writes, suspendedSinceMs: undefined, failure: undefined, copiesMissed: 0 }
    })
  }
}

/** With the loop that asks the log. */
const makeReadiness = (options: Parameters<typeof Readiness.make>[0]) =>
  Effect.flatMap(Layer.build(LogCheck.layer), (log) => Readiness.make(options).pipe(Effect.provideContext(log)))

const CHUNKS = [Buffer.from("segment")]

/** Readiness over a real quorum, with its log events. */
const makeReal = Effect.gen(function* () {
  const quorum = yield* makeWorld()
  const logs = new LogCollector()
  const buckets = quorum.buckets.map(({ bucket }) => {
    const { store, counters } = InstrumentedStore.make(bucket.store)
    return { bucket: { ...bucket, store }, counters, isOpen: () => true }
  })
  const readiness = yield* makeReadiness({ bucketSet: () => SET, buckets }).pipe(
    Effect.provideService(CommitLog, { ownBarrier: Effect.void } as unknown as CommitLog["Service"]),
    Effect.provideService(QuorumStatus, quorum.status),
    Effect.provide(logs.layer)
  )
  const write = Effect.flatMap(makeAddress, (address) => timed(Effect.exit(quorum.store.write(address, CHUNKS)), 10))
  const isHealthy = () => quorum.status.buckets().map(({ writes }) => writes === "healthy")
  return { ...quorum, ...readiness, logs, write, isHealthy }
})

const error = (reason: CommitLogError["reason"]) =>
  Effect.fail(new CommitLogError({ reason, outcome: "definite", cause: new Error("entry 7") }))

describe("readiness", () => {
  it.effect("a database that hangs or fails makes the agent not ready, and ready again when it answers", () =>
    Effect.gen(function* () {
      const world = new World()
      const { notReady } = yield* world.readiness
      const silent = /^the database has not responded for \d+ s$/
      const refusing = /^the database has not responded for \d+ s: entry 7$/
      for (const [outage, told] of [[Effect.never, silent] as const, [error("Unavailable"), refusing] as const]) {
        yield* TestClock.adjust(statusLimits.readinessProbeMs)
        assert.deepStrictEqual(notReady(), [])
        world.barrier = outage
        yield* TestClock.adjust(statusLimits.readinessStaleMs + 2 * statusLimits.readinessProbeMs)
        assert.match(notReady().join(), told)
        world.barrier = Effect.void
        yield* TestClock.adjust(statusLimits.readinessStaleMs + statusLimits.readinessProbeMs)
      }
      assert.deepStrictEqual(notReady(), [])
    })
  )

  it.effect("a log state that stopped is told at once, other failures of the log are not taken for it", () =>
    Effect.gen(function* () {
      const world = new World()
      const { logStopped } = yield* world.readiness
      const waiting = yield* Effect.forkChild(logStopped)
      world.barrier = error("Unavailable")
      yield* TestClock.adjust(statusLimits.readinessProbeMs * 3)
      assert.isUndefined(waiting.pollUnsafe())
      world.barrier = error("LogStopped")
      yield* TestClock.adjust(statusLimits.readinessProbeMs * 2)
      assert.include(yield* Fiber.join(waiting), "entry 7")
    })
  )

  it.effect("an agent is not ready from the moment on that it stops", () =>
    Effect.gen(function* () {
      const { notReady } = yield* Effect.scoped(
        Effect.tap(new World().readiness, ({ notReady }) => Effect.sync(() => assert.deepStrictEqual(notReady(), [])))
      )
      assert.deepStrictEqual(notReady(), ["the agent is stopping"])
    })
  )

  it.effect("one bucket of three may be suspended or not open, two may not; they are named", () =>
    Effect.gen(function* () {
      const world = new World()
      for (const name of NAMES) world.failing.add(name)
      const { notReady } = yield* world.readiness
      world.suspended.add("b1")
      assert.deepStrictEqual(notReady(), [])
      world.closed.add("b3")
      assert.deepStrictEqual(notReady(), ["buckets in 1 of 2 needed regions work; unavailable: b1, b3"])
      world.suspended.clear()
      assert.deepStrictEqual(notReady(), [])
    })
  )

  it.effect("suspended buckets that answer again make the agent ready without waiting for a write", () =>
    Effect.gen(function* () {
      const world = new World()
      world.suspended.add("b1").add("b2")
      world.failing.add("b1").add("b2")
      const { notReady } = yield* world.readiness
      yield* TestClock.adjust(limits.getTimeoutMs + statusLimits.readinessProbeMs)
      assert.lengthOf(notReady(), 1)
      world.failing.clear()
      yield* TestClock.adjust(limits.getTimeoutMs + 2 * statusLimits.readinessProbeMs)
      assert.deepStrictEqual(notReady(), [])
    })
  )

  it.effect(
    "an agent without traffic is not ready within 10 s of losing two buckets, nor longer after their return",
    () =>
      Effect.gen(function* () {
        for (const fault of [{ kind: "bucket-vanished" }, { kind: "hang", when: "before" }] as const) {
          const { buckets, notReady, degraded, isHealthy, logs } = yield* makeReal
          yield* TestClock.adjust(60_000)
          assert.deepStrictEqual([notReady(), degraded(), logs.entries], [[], [], []])
          for (const { plan } of buckets.slice(1)) plan.add({ fault })
          yield* TestClock.adjust(10_000)
          const [b2, b3, sum] = notReady()
          assert.match(b2!, /^bucket b2 does not accept writes: /)
          assert.match(b3!, /^bucket b3 does not accept writes: /)
          assert.strictEqual(sum, "buckets in 1 of 2 needed regions work; unavailable: b2, b3")
          assert.deepStrictEqual(isHealthy(), [true, false, false])
          yield* TestClock.adjust(600_000)
          assert.lengthOf(logs.entries, 2, "changes only")
          for (const { plan } of buckets) plan.clear()
          yield* TestClock.adjust(10_000)
          assert.deepStrictEqual([notReady(), degraded()], [[], []])
          assert.lengthOf(logs.entries, 4)
        }
      })
  )

  it.effect("one full bucket: left at the first failure with its reason, told once, back with what it missed", () =>
    Effect.gen(function* () {
      const { buckets, notReady, degraded, isHealthy, write, logs } = yield* makeReal
      const remove = buckets[1]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* write
      assert.deepStrictEqual(isHealthy(), [true, false, true])
      assert.deepStrictEqual(notReady(), [])
      assert.lengthOf(degraded(), 1)
      assert.match(degraded()[0]!, /^bucket b2 does not accept writes: put .* in bucket b2: StorageFull/)
      for (let index = 0; index < 9; index++) {
        yield* TestClock.adjust(10_000)
        yield* write
      }
      assert.lengthOf(logs.entries, 1)
      assert.match(logs.lines()[0]!, /^Warn bucket.suspended {"bucket":"b2","why":".*StorageFull/)
      // It answers questions, which must not bring it back.
      yield* TestClock.adjust(10 * limits.bucketForgivenMs)
      assert.deepStrictEqual(isHealthy(), [true, false, true])
      remove()
      yield* write
      yield* TestClock.adjust(statusLimits.readinessProbeMs)
      assert.deepStrictEqual(degraded(), [])
      assert.lengthOf(logs.entries, 2)
      assert.match(logs.lines()[1]!, /^Info bucket.resumed {"bucket":"b2","awayMs":69\d{4},"copiesMissed":10}$/)
    })
  )

  for (const [what, fault] of [
    ["full", { kind: "storage-full" }],
    ["read-only", { kind: "fail", when: "before", reason: "AccessDenied", outcome: "definite" }]
  ] as const) {
    it.effect(
      `two ${what} buckets make the agent not ready until a write succeeds, however they answer questions`,
      () =>
        Effect.gen(function* () {
          const { buckets, notReady, isHealthy, write } = yield* makeReal
          buckets[0]!.plan.add({ operation: "put", fault: { kind: "delay", ms: 5 } })
          for (const { plan } of buckets.slice(1)) plan.add({ operation: "put", fault })
          for (let index = 0; index < 5; index++) yield* write
          assert.deepStrictEqual(isHealthy(), [true, false, false], "the third is not blamed")
          yield* TestClock.adjust(3 * limits.bucketForgivenMs)
          assert.lengthOf(notReady(), 3)
          assert.match(
            notReady()[0]!,
            /^bucket b2 does not accept writes: put .* in bucket b2: (StorageFull|AccessDenied)/
          )
          for (const { plan } of buckets) plan.clear()
          yield* write
          assert.deepStrictEqual(notReady(), [])
        })
    )
  }

  it.effect("a database that has no room makes the agent not ready though it answers, and says why", () =>
    Effect.gen(function* () {
      const world = new World()
      const databaseUnwritable = () => "disk full: free space"
      const { notReady } = yield* makeReadiness({
        bucketSet: () => SET,
        buckets: world.buckets,
        databaseUnwritable
      }).pipe(Effect.provideContext(world.context))
      assert.deepStrictEqual(notReady(), ["disk full: free space"])
    })
  )

  it.effect(
    "a suspicion that no write confirms is forgiven; questions that fail do not outweigh puts that succeed",
    () =>
      Effect.gen(function* () {
        const { buckets, isHealthy, write, logs } = yield* makeReal
        const [, second] = buckets
        const remove = second!.plan.add({ operation: "put", fault: { kind: "bucket-vanished" } })
        for (let index = 0; index < limits.bucketStrikesMax; index++) {
          yield* write
          yield* TestClock.adjust(1_000)
        }
        assert.deepStrictEqual(isHealthy(), [true, false, true])
        remove()
        yield* TestClock.adjust(limits.bucketForgivenMs + limits.bucketProbeMs)
        assert.deepStrictEqual(isHealthy(), [true, true, true])
        assert.lengthOf(logs.entries, 2)
        second!.plan.add({ operation: "head", fault: { kind: "bucket-vanished" } })
        for (let index = 0; index < 30; index++) {
          yield* TestClock.adjust(1_000)
          yield* write
        }
        assert.lengthOf(logs.entries, 2)
      })
  )

  it.effect("what keeps a bucket away is told as it is now, not as it was when it left", () =>
    Effect.gen(function* () {
      const { buckets, degraded, write } = yield* makeReal
      const remove = buckets[1]!.plan.add({ operation: "put", fault: { kind: "storage-full" } })
      yield* write
      remove()
      buckets[1]!.plan.add({
        operation: "put",
        fault: { kind: "fail", when: "before", reason: "AccessDenied", outcome: "definite" }
      })
      yield* TestClock.adjust(limits.bucketProbeDelayMaxMs)
      yield* write
      assert.match(degraded().join(), /^bucket b2 does not accept writes: put .* in bucket b2: AccessDenied/)
    })
  )

  it.effect("an agent without traffic tells, too, what is wrong now with a bucket that is away", () =>
    Effect.gen(function* () {
      const { buckets, degraded } = yield* makeReal
      const { plan } = buckets[1]!
      const remove = plan.add({ fault: { kind: "bucket-vanished" } })
      yield* TestClock.adjust(10_000)
      const before = degraded()[0]!
      plan.add({ fault: { kind: "hang", when: "before" } })
      remove()
      yield* TestClock.adjust(10_000)
      assert.match(degraded()[0]!, /^bucket b2 does not accept writes: no response to a probe/)
      assert.notStrictEqual(degraded()[0], before)
    })
  )

  it.effect("a bucket that segments move to is named where it is away, and no write waits for it", () =>
    Effect.gen(function* () {
      const world = new World()
      const bucketSet = { ...SET, buckets: ["b1", "b2"], moves: { to: ["b3"], holdMs: 900_000 } }
      const { notReady, degraded } = yield* makeReadiness({
        bucketSet: () => bucketSet,
        buckets: world.buckets
      }).pipe(Effect.provideContext(world.context))
      world.suspended.add("b3")
      assert.deepStrictEqual(degraded(), ["bucket b3 does not accept writes"])
      assert.deepStrictEqual(notReady(), [])
    })
  )

  it.effect("what is degraded names buckets that are suspended or not open", () =>
    Effect.gen(function* () {
      const world = new World()
      const { degraded } = yield* world.readiness
      assert.deepStrictEqual(degraded(), [])
      world.suspended.add("b1")
      world.closed.add("b3")
      assert.deepStrictEqual(degraded(), ["bucket b1 does not accept writes", "bucket b3 does not accept writes"])
    })
  )
})

it.effect("an agent probes healthy buckets less often only while it writes nothing but inline records", () =>
  Effect.gen(function* () {
    const world = new World()
    const counters = { inlineBytes: 0, segmentsWritten: 0, segmentsFailed: 0 }
    const probed: Array<string> = []
    const quorum = { buckets: () => world.status(), probed: (name) => probed.push(name) }
    const options = { bucketSet: () => SET, buckets: world.buckets, isInlineOnly: Readiness.watchInlineOnly(counters) }
    yield* Effect.provideContext(makeReadiness(options), Context.add(world.context, QuorumStatus, quorum))
    const probesOf = (name: string) => probed.filter((each) => each === name).length
    const probesIn20s = Effect.gen(function* () {
      probed.length = 0
      yield* TestClock.adjust(20_000)
      return [probesOf("b1"), probesOf("b2")]
    })
    yield* TestClock.adjust(1)
    assert.deepEqual(yield* probesIn20s, [10, 10])
    counters.inlineBytes += 100
    world.suspended.add("b2")
    assert.deepEqual(yield* probesIn20s, [2, 10])
    counters.segmentsWritten += 1
    assert.deepEqual(yield* probesIn20s, [10, 10])
  })
)
