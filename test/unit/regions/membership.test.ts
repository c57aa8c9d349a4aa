/**
 * Goal: an agent is a member while it lives and no longer, sees the others, survives the database's absence, and learns
 * when another process took its name.
 * Method: the memory store, whose clock is the test's, behind planned faults; agents come and go as scopes.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Exit, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as faultyMetadata from "../../fakes/faulty-metadata-store.ts"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { regionLimits } from "#regions/limits.ts"
import { type ClusterView } from "#core/ports/cluster-view.ts"
import { MetadataStore } from "#core/ports/metadata-store.ts"
import { withLimits } from "../../support/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { startAgent, TTL_MS } from "./started-agent.ts"

/** It waits for nobody who has ended without a word: the clock stands still meanwhile. */
const start = (store, { faults = () => undefined, ...options }) =>
  Effect.andThen(withLimits({ meetingMs: 0 }), startAgent(faultyMetadata.make(store, faults), options))

const hostsOf = (view: ClusterView["Service"]) => view.leaders("any").map((broker) => broker.host)
const liveNames = (store: MetadataStore["Service"]) =>
  Effect.map(Effect.orDie(store.agents), (agents) => agents.map((agent) => agent.name))

describe("membership when the database is away", () => {
  it.effect("waits for it at the start, within bounds, then fails", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      let attempts = 0
      const faults: faultyMetadata.FaultPlan = ({ operation }) => {
        if (operation !== "register") return undefined
        attempts++
        return { kind: "fail-before", reason: "Unavailable", outcome: "definite" }
      }
      const fiber = yield* Effect.forkChild(Effect.flip(start(store, { name: "a", faults })), {
        startImmediately: true
      })
      yield* TestClock.adjust(60_000)
      assert.propertyVal(yield* Fiber.join(fiber), "reason", "Unavailable")
      assert.strictEqual(attempts, regionLimits.membershipRegisterAttemptsMax)
    })
  )

  it.effect("does not try again where an operator must act", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const faults: faultyMetadata.FaultPlan = ({ operation }) =>
        operation === "register" ? { kind: "fail-before", reason: "Misconfigured", outcome: "definite" } : undefined
      const error = yield* Effect.flip(start(store, { name: "a", faults }))
      assert.propertyVal(error, "reason", "Misconfigured")
    })
  )

  it.effect("gets through a start with lost replies as the same agent", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const faults: faultyMetadata.FaultPlan = ({ operation, index }) =>
        operation === "register" && index < 2 ? { kind: "fail-after", reason: "TimedOut" } : undefined
      const fiber = yield* Effect.forkChild(start(store, { name: "a", faults }), { startImmediately: true })
      yield* TestClock.adjust(10_000)
      const { membership } = yield* Fiber.join(fiber)
      assert.deepStrictEqual(yield* Effect.orDie(store.agents), [membership.self])
    })
  )

  for (const fault of [
    { kind: "fail-before", reason: "Unavailable", outcome: "definite" },
    { kind: "hang-before" }
  ] as const) {
    it.effect(`keeps the last list, itself in it, and recovers (${fault.kind})`, () =>
      Effect.gen(function* () {
        const store = yield* memoryMetadata.make
        let isAway = false
        const a = yield* start(store, {
          name: "a",
          faults: ({ operation }) => (isAway && operation !== "deregister" ? fault : undefined)
        })
        const b = yield* start(store, { name: "b" })
        yield* TestClock.adjust(1_000)
        assert.deepStrictEqual(hostsOf(a.view), ["a.test", "b.test"])
        isAway = true
        yield* b.stop
        yield* TestClock.adjust(60_000)
        assert.deepStrictEqual(hostsOf(a.view), ["a.test", "b.test"])
        assert.deepStrictEqual(yield* liveNames(store), [])
        isAway = false
        yield* TestClock.adjust(10_000)
        assert.deepStrictEqual(hostsOf(a.view), ["a.test"])
        assert.deepStrictEqual(yield* liveNames(store), ["a"])
      })
    )
  }
})

describe("membership when the database was away", () => {
  for (const hanging of ["renew", "agents"] as const) {
    it.effect(`does not lapse for one call that hangs (${hanging})`, () =>
      Effect.gen(function* () {
        const store = yield* memoryMetadata.make
        let hung = 0
        yield* start(store, {
          name: "a",
          faults: ({ operation, index }) => {
            if (operation !== hanging || index % 5 !== 2) return undefined
            hung += 1
            return { kind: "hang-before" }
          }
        })
        for (let at = 0; at < 30_000; at += 100) {
          yield* TestClock.adjust(100)
          assert.deepStrictEqual(yield* liveNames(store), ["a"], `${at} ms`)
        }
        assert.isAtLeast(hung, 3)
      })
    )
  }

  it.effect("names those who have not renewed yet for one more ttl, and no longer", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      let away: ReadonlyArray<string> = []
      const startNamed = (name: string) =>
        start(store, {
          name,
          faults: ({ operation }) =>
            away.includes(name) && operation !== "deregister"
              ? { kind: "fail-before", reason: "Unavailable", outcome: "definite" }
              : undefined
        })
      const a = yield* startNamed("a")
      // The others' calls come half a second after each of its own.
      yield* TestClock.adjust(500)
      const b = yield* startNamed("b")
      yield* startNamed("dead")
      yield* TestClock.adjust(1_000)
      const all = ["a.test", "b.test", "dead.test"]
      assert.deepStrictEqual(hostsOf(a.view), all)
      away = ["a", "b", "dead"]
      yield* TestClock.adjust(10_000)
      away = ["b", "dead"]
      yield* TestClock.adjust(500)
      assert.deepStrictEqual(yield* liveNames(store), ["a"])
      assert.deepStrictEqual(hostsOf(a.view), all)
      away = ["dead"]
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(hostsOf(a.view), all)
      // Who has renewed and then leaves is gone at once.
      yield* b.stop
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(hostsOf(a.view), ["a.test", "dead.test"])
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(hostsOf(a.view), ["a.test"])
    })
  )
})

describe("membership while the database is shaky", () => {
  it.effect("has two renewals under way at most, and goes on when one of them has ended", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      let isAway = false
      let underWay = 0
      let most = 0
      const counted = MetadataStore.of({
        ...store,
        renew: (agent, ttlMs) =>
          Effect.suspend(() => {
            most = Math.max(most, ++underWay)
            return isAway ? Effect.never : store.renew(agent, ttlMs)
          }).pipe(Effect.ensuring(Effect.sync(() => underWay--)))
      })
      yield* start(counted, { name: "a" })
      isAway = true
      yield* TestClock.adjust(10_000)
      assert.strictEqual(most, 2)
      isAway = false
      yield* TestClock.adjust(TTL_MS)
      assert.deepStrictEqual(yield* liveNames(store), ["a"])
    })
  )

  it.effect("does not lapse where each renewal takes longer than the pause between them", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      yield* start(store, {
        name: "a",
        faults: ({ operation }) => (operation === "renew" ? { kind: "delay", delayMs: 1_500 } : undefined)
      })
      for (let at = 0; at < 30_000; at += 100) {
        yield* TestClock.adjust(100)
        assert.deepStrictEqual(yield* liveNames(store), ["a"], `${at} ms`)
      }
    })
  )

  it.effect("awaits a dead agent once, not after each list that fails", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      // Of three lists one is read: each of them comes after a gap.
      const a = yield* start(store, {
        name: "a",
        faults: ({ operation, index }) =>
          operation === "agents" && index > 1 && index % 3 !== 0
            ? { kind: "fail-before", reason: "Unavailable", outcome: "definite" }
            : undefined
      })
      let isDead = false
      yield* start(store, {
        name: "dead",
        faults: ({ operation }) => (isDead && operation === "renew" ? { kind: "hang-before" } : undefined)
      })
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(hostsOf(a.view), ["a.test", "dead.test"])
      isDead = true
      yield* TestClock.adjust(10_000)
      assert.deepStrictEqual(hostsOf(a.view), ["a.test"])
    })
  )
})

describe("a list of agents whose answer comes late", () => {
  it.effect("does not replace one that was asked for after it", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      let delayMs = 0
      const slow = MetadataStore.of({
        ...store,
        agents: Effect.tap(store.agents, () => Effect.sleep(delayMs))
      })
      const a = yield* start(slow, { name: "a" })
      delayMs = 500
      yield* TestClock.adjust(TTL_MS / 3)
      delayMs = 0
      yield* start(store, { name: "b" })
      yield* TestClock.adjust(100)
      yield* a.membership.others
      const askedAtMs = a.directory.askedAtMs()
      assert.deepStrictEqual(hostsOf(a.view), ["a.test", "b.test"])
      yield* TestClock.adjust(500)
      assert.deepStrictEqual(hostsOf(a.view), ["a.test", "b.test"])
      assert.strictEqual(a.directory.askedAtMs(), askedAtMs)
    })
  )
})

describe("what people are told while the database is away", () => {
  for (const [what, hits] of [
    ["altogether", (operation: string) => operation !== "deregister"],
    ["for renewals, though it gives the list", (operation: string) => operation === "renew"]
  ] as const) {
    it.effect(`is one line, and one at the end (${what})`, () => {
      const logs = new LogCollector()
      return Effect.gen(function* () {
        const store = yield* memoryMetadata.make
        let isAway = false
        yield* start(store, {
          name: "a",
          faults: ({ operation }) =>
            isAway && hits(operation) ? { kind: "fail-before", reason: "Unavailable", outcome: "definite" } : undefined
        })
        isAway = true
        yield* TestClock.adjust(60_000)
        const told = "agent.list_unavailable"
        assert.deepStrictEqual(logs.events(), [told])
        isAway = false
        yield* TestClock.adjust(60_000)
        assert.deepStrictEqual(logs.events(), [told, "agent.list_available"])
      }).pipe(Effect.provide(logs.layer))
    })
  }
})

describe("membership", () => {
  it.effect("is renewed at a third of the ttl, so it never lapses", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const renewals: Array<number> = []
      const clock = yield* Clock.Clock
      yield* start(store, {
        name: "a",
        faults: ({ operation }) => {
          if (operation === "renew") renewals.push(clock.currentTimeMillisUnsafe())
          return undefined
        }
      })
      for (let second = 0; second < 30; second++) {
        yield* TestClock.adjust(1_000)
        assert.deepStrictEqual(yield* liveNames(store), ["a"])
      }
      assert.lengthOf(renewals, 30)
      assert.isTrue(renewals.every((at, index) => index === 0 || at - renewals[index - 1]! === TTL_MS / 3))
    })
  )

  it.effect("ends at once with a clean stop, and after the ttl with a crash", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const watcher = yield* start(store, { name: "w" })
      const clean = yield* start(store, { name: "clean" })
      const crashing = yield* start(store, {
        name: "crashed",
        faults: ({ operation }) => (operation === "deregister" ? { kind: "hang-before" } : undefined)
      })
      yield* TestClock.adjust(1_000)
      assert.lengthOf(hostsOf(watcher.view), 3)
      yield* clean.stop
      const stopping = yield* Effect.forkChild(crashing.stop, { startImmediately: true })
      yield* TestClock.adjust(1_000)
      assert.deepStrictEqual(hostsOf(watcher.view), ["w.test", "crashed.test"])
      yield* TestClock.adjust(TTL_MS)
      assert.deepStrictEqual(hostsOf(watcher.view), ["w.test"])
      // A stop that cannot reach the database does not take longer than the ttl.
      yield* Fiber.join(stopping)
    })
  )
})

describe("an agent's name", () => {
  const FROZEN = ({ operation }: { readonly operation: string }) =>
    operation === "renew" ? ({ kind: "hang-before" } as const) : undefined

  it.effect("stays with who renews it: a newcomer is told where that one is, and the other never notices", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const first = yield* start(store, { name: "a" })
      const told = yield* Effect.forkChild(first.membership.superseded, { startImmediately: true })
      for (let restart = 0; restart < 5; restart++) {
        const newcomer = yield* Effect.forkChild(Effect.flip(start(store, { name: "a", region: "r2" })), {
          startImmediately: true
        })
        yield* TestClock.adjust(TTL_MS)
        assert.isUndefined(newcomer.pollUnsafe(), "a membership may last so long after a kill")
        yield* TestClock.adjust(2_000)
        const error = yield* Fiber.join(newcomer)
        assert.strictEqual(error._tag, "NameTaken")
        assert.include(error.message, "a.test:9092 in region r1")
        assert.include(error.message, "--name")
        assert.deepStrictEqual(yield* Effect.orDie(store.agents), [first.membership.self])
      }
      assert.isUndefined(told.pollUnsafe())
    })
  )

  it.effect("is free for a restart when the membership of who was killed has ended, and no later", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const killed = yield* start(store, { name: "a", faults: FROZEN })
      const restarted = yield* Effect.forkChild(start(store, { name: "a" }), { startImmediately: true })
      yield* TestClock.adjust(TTL_MS + regionLimits.agentNameCheckMs)
      const { membership } = yield* Fiber.join(restarted)
      assert.strictEqual(membership.self.nodeId, killed.membership.self.nodeId)
    })
  )

  it.effect("is free at once after a clean stop", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const first = yield* start(store, { name: "a" })
      yield* first.stop
      const second = yield* start(store, { name: "a" })
      assert.strictEqual(second.membership.self.nodeId, first.membership.self.nodeId)
    })
  )

  it.effect("is lost, loudly and for good, by one that was frozen while another took it", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      let isFrozen = true
      const first = yield* start(store, { name: "a", faults: (call) => (isFrozen ? FROZEN(call) : undefined) })
      const told = yield* Effect.forkChild(first.membership.superseded, { startImmediately: true })
      yield* TestClock.adjust(TTL_MS)
      yield* start(store, { name: "a" })
      assert.isUndefined(told.pollUnsafe())
      isFrozen = false
      // Its hanging renewals are given up after a ttl.
      yield* TestClock.adjust(2 * TTL_MS)
      yield* Fiber.join(told)
      // The one that lost must not take the name away from the one that has it.
      yield* first.stop
      yield* TestClock.adjust(10_000)
      assert.deepStrictEqual(yield* liveNames(store), ["a"])
    })
  )

  it.effect("goes to one of those that are restarted at once; the others are refused", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      yield* start(store, { name: "a", faults: FROZEN })
      const both = yield* Effect.forEach([1, 2], () =>
        Effect.forkChild(Effect.exit(start(store, { name: "a" })), { startImmediately: true })
      )
      yield* TestClock.adjust(10_000)
      const exits = yield* Effect.forEach(both, (fiber) => Fiber.join(fiber))
      assert.lengthOf(exits.filter(Exit.isSuccess), 1)
      assert.deepStrictEqual(yield* liveNames(store), ["a"])
    })
  )
})

describe("the view of clients", () => {
  it.effect("names the agents of the own region only, and is right from the first moment", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      yield* start(store, { name: "a1", region: "r1" })
      yield* start(store, { name: "b1", region: "r2" })
      const a2 = yield* start(store, { name: "a2", region: "r1" })
      assert.deepStrictEqual(hostsOf(a2.view), ["a1.test", "a2.test"])
      assert.lengthOf(a2.membership.agents(), 3)
      assert.strictEqual(a2.view.selfNodeId, a2.membership.self.nodeId)
      assert.strictEqual(a2.view.brokers("any")[0]!.rack, "r1-az1")
    })
  )

  it.effect("keeps its objects while nothing changes", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      yield* start(store, { name: "a" })
      const b = yield* start(store, { name: "b" })
      const before = b.view.brokers("any")
      yield* TestClock.adjust(5_000)
      assert.strictEqual(b.view.brokers("any"), before)
    })
  )

  it.effect("has the same leaders on every agent of the region", () =>
    Effect.gen(function* () {
      const store = yield* memoryMetadata.make
      const agents = []
      for (const name of ["a", "b", "c"]) agents.push(yield* start(store, { name }))
      yield* TestClock.adjust(1_000)
      for (let partition = 0; partition < 50; partition++) {
        const leaders = agents.map(({ view }) => view.leaderOf("any", "0f".repeat(16), partition).nodeId)
        assert.strictEqual(new Set(leaders).size, 1)
      }
    })
  )
})
