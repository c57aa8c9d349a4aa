/**
 * Goal: whether the sequencer dies, freezes, stops or returns, commands wait and take effect once. A deposed sequencer
 * gets nothing acknowledged, however long it was frozen.
 * Method: agents of three regions share a memory store, in virtual time. A frozen agent is unreachable, and its appends
 * are held and released later.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber, Latch, Scope } from "effect"
import { TestClock } from "effect/testing"
import { type Fault } from "../../../fakes/faulty-metadata-store.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { logLimits } from "#core/log/limits.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { profileWith } from "../../../samples/profiles.ts"
import { setInDatabase } from "../../../samples/scram-users.ts"
import { advanceUntil } from "../../../support/until.ts"
import { createTopicOf, idOf } from "../log-builders.ts"
import { agentOf, allRows, HOME, inTime, type LogAgent, makeWorld, nowMs, setClock } from "../log-harness.ts"
import { assertOneHistory, commit, heldAppends, sequencerOf, threeRegions } from "../three-regions.ts"

describe("a cluster with a pool of sequencers", () => {
  it.effect("fails over within the pool, then to a serving agent within a second, and back when the pool returns", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const first = yield* agentOf(world, { profile: profileWith("sequence") })
      yield* advanceUntil("the first agent is the sequencer", () => first.view.isActing())
      const servers = yield* Effect.forEach([1, 2, 3, 4, 5], () => agentOf(world, { profile: profileWith("serve") }))
      const standby = yield* agentOf(world, { profile: profileWith("sequence") })
      const failOver = Effect.fnUntraced(function* (failed: LogAgent, segment: number) {
        const startedMs = yield* nowMs
        world.peers.set(failed.name, "gone")
        yield* inTime(commit(servers[0]!.log, segment))
        assert.isBelow((yield* nowMs) - startedMs, 1_000)
      })
      yield* inTime(servers[0]!.log.submit(createTopicOf("orders")))
      yield* failOver(first, 1)
      assert.isTrue(standby.view.isActing())
      yield* failOver(standby, 2)
      assert.isDefined(sequencerOf(servers))
      const returned = yield* agentOf(world, { profile: profileWith("sequence") })
      yield* advanceUntil("the sequencer returns to the pool", () => returned.view.isActing())
    })
  )

  it.effect("has no sequencer while all of its agents are in an agent group", () =>
    Effect.gen(function* () {
      yield* setClock
      const profile = { ...profileWith("serve"), agentGroup: { name: "analytics", isReadOnly: false } }
      const agent = yield* agentOf(yield* makeWorld, { profile })
      yield* TestClock.adjust(3_000)
      assert.isFalse(agent.view.isActing())
    })
  )

  it.effect("has no sequencer while all of its agents are in a buckets-only region", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      world.peers.bucketsOnlyRegions = ["cloud"]
      const worker = yield* agentOf(world, { region: "cloud", profile: profileWith("background") })
      yield* TestClock.adjust(3_000)
      assert.isFalse(worker.view.isActing())
    })
  )
})

describe("a sequencer that dies", () => {
  it.effect("is replaced within a second, and commands wait for its successor", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [, west, south] = agents as [LogAgent, LogAgent, LogAgent]
      assert.equal(yield* inTime(commit(west.log, 1)), 0)
      world.peers.set(agents[0]!.name, "gone")
      const startedMs = yield* nowMs
      const offsets = yield* inTime(
        Effect.forEach([2, 3, 4, 5], (segment) => commit(segment % 2 === 0 ? west.log : south.log, segment), {
          concurrency: "unbounded"
        })
      )
      assert.deepEqual(
        offsets.toSorted((left, right) => left - right),
        [1, 2, 3, 4]
      )
      assert.isBelow((yield* nowMs) - startedMs, 1_000)
      const rows = yield* assertOneHistory(world, [west, south])
      assert.equal(rows.at(-1)!.epoch, 2)
    })
  )

  it.effect("is replaced by an agent of the home region if there is one", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const second = yield* agentOf(world, { region: HOME })
      world.peers.set(agents[0]!.name, "gone")
      yield* advanceUntil("another agent takes over", () => sequencerOf([...agents.slice(1), second]) !== undefined)
      assert.equal(sequencerOf([...agents.slice(1), second]), second)
    })
  )

  it.effect("takes over again at once if it restarts under the same name, because its old process is dead", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      world.peers.set(agents[0]!.name, "gone")
      const startedMs = yield* nowMs
      const anew = yield* agentOf(world, { region: HOME, name: agents[0]!.name, seed: 99 })
      yield* advanceUntil("the new agent takes over", () => anew.view.isActing())
      assert.isBelow((yield* nowMs) - startedMs, 2 * logLimits.takeoverJitterMs)
    })
  )
})

describe("a frozen sequencer", () => {
  it.effect("is replaced after it has been silent for a while", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const west = agents[1]!
      world.peers.set(agents[0]!.name, "silent")
      const startedMs = yield* nowMs
      assert.equal(yield* inTime(commit(west.log, 1)), 0)
      const tookMs = (yield* nowMs) - startedMs
      // The takeover does not wait for the response to a ping, which the frozen sequencer never sends.
      const { sequencerSilentMs, takeoverForeignDelayMs, takeoverJitterMs, failoverCheckMs } = logLimits
      assert.isBelow(tookMs, sequencerSilentMs + takeoverForeignDelayMs + takeoverJitterMs + 2 * failoverCheckMs)
      assert.isAtLeast(tookMs, logLimits.sequencerSilentMs - logLimits.sequencerHeartbeatMs)
    })
  )

  it.effect.each([
    ["leaves the log with a working successor", "up", false],
    ["replaces a successor that has failed", "silent", true]
  ] as const)("%s when it wakes without a membership", ([, successorState, takesOver]) =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [home, west, south] = agents as [LogAgent, LogAgent, LogAgent]
      world.peers.set(south.name, "gone")
      world.peers.set(home.name, "silent")
      world.peers.setListed(home.name, false)
      yield* inTime(commit(west.log, 1))
      world.peers.dropsPings = true
      world.peers.set(west.name, successorState)
      world.peers.set(home.name, "up")
      yield* inTime(home.log.barrier)
      yield* inTime(Effect.sleep(2_500))
      world.peers.setListed(home.name, true)
      // The first takeover has lengthened the tolerated silence.
      yield* inTime(Effect.sleep(1_500 + logLimits.sequencerSilentFactor * logLimits.sequencerSilentMs))
      assert.equal(home.view.isActing(), takesOver)
      assert.equal(home.log.state.epoch, takesOver ? 3 : 2)
    })
  )

  it.effect("gets none of its in-flight appends acknowledged when it resumes", () =>
    Effect.gen(function* () {
      const backPressure = yield* Latch.make(true)
      const { world, agents } = yield* threeRegions([(store) => heldAppends(store, backPressure)])
      const [home, west, south] = agents as [LogAgent, LogAgent, LogAgent]
      backPressure.closeUnsafe()
      const own = yield* Effect.forkChild(Effect.exit(commit(home.log, 1)), { startImmediately: true })
      world.peers.set(home.name, "silent")
      assert.equal(yield* inTime(commit(west.log, 2)), 0)
      for (let segment = 3; segment <= 10; segment += 1) yield* inTime(commit(south.log, segment))
      assert.isTrue(home.view.isActing(), "it does not know yet")
      backPressure.openUnsafe()
      world.peers.set(home.name, "up")
      const exit = yield* inTime(Fiber.join(own))
      // Its own append failed, so it sent the command to the new sequencer, which committed it once.
      assert.isTrue(Exit.isSuccess(exit))
      assert.equal(Exit.isSuccess(exit) ? exit.value : -1, 9)
      const rows = yield* assertOneHistory(world, agents)
      const segments = rows.flatMap(({ entry }) =>
        decodeEntry(entry).flatMap((effect) => (effect.kind === "segment-committed" ? [effect.segmentId] : []))
      )
      assert.equal(new Set(segments).size, 10)
      assert.equal(segments.length, 10)
      assert.equal(segments.at(-1), idOf("segment", 1))
    })
  )

  it.effect("cannot append to a slot that `meridian users --config` took, even after the log is trimmed", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const setUser = (user: string) => inTime(setInDatabase(world.store, { user, password: "secret" }))
      yield* setUser("first")
      const home = yield* agentOf(world)
      yield* advanceUntil("the home agent takes over", () => home.view.isActing())
      const last = (yield* allRows(world.store)).at(-1)!
      assert.isTrue(last.isKept, "a row can follow it for ever")
      world.peers.set(home.name, "silent")
      yield* setUser("second")
      const west = yield* agentOf(world, { region: "west" })
      yield* inTime(west.log.submit(createTopicOf("orders")))
      yield* inTime(commit(west.log, 1))
      assert.isAbove(yield* world.store.trim({ shard: 0, through: west.log.state.seq }), 0)
      const late = { ...last, seq: last.seq + 1, nonce: idOf("segment", 2), prevNonce: last.nonce }
      assert.equal(yield* world.store.append(late), "taken")
    })
  )

  it.effect("does not act on a takeover whose slot was filled and trimmed while it was frozen", () =>
    Effect.gen(function* () {
      const backPressure = yield* Latch.make(true)
      const { world, agents } = yield* threeRegions([undefined, (store) => heldAppends(store, backPressure)])
      const [home, west, south] = agents as [LogAgent, LogAgent, LogAgent]
      // The candidate in the west has read the log, and freezes just before its takeover is appended.
      backPressure.closeUnsafe()
      world.peers.set(home.name, "silent")
      world.peers.set(south.name, "silent")
      yield* inTime(Effect.sleep(logLimits.sequencerSilentMs * 2))
      world.peers.set(west.name, "silent")
      world.peers.set(home.name, "up")
      world.peers.set(south.name, "up")
      yield* advanceUntil("an agent takes over", () => home.view.isActing() || south.view.isActing())
      for (let segment = 1; segment <= 20; segment += 1) yield* inTime(commit(south.log, segment))
      yield* world.store.trim({ shard: 0, through: (yield* world.store.tail(0)).seq - 5 })
      const early = yield* Effect.forkChild(Effect.exit(commit(west.log, 99)), { startImmediately: true })
      backPressure.openUnsafe()
      yield* inTime(Effect.sleep(2_000))
      assert.isFalse(west.view.isActing(), "it has a slot of long ago, and no epoch")
      yield* Fiber.interrupt(early)
    })
  )
})

describe("a sequencer that shuts down", () => {
  it.effect("hands over, so that commits do not wait for a takeover", () =>
    Effect.gen(function* () {
      const { world, agents, scopes } = yield* threeRegions()
      const west = agents[1]!
      yield* inTime(commit(west.log, 1))
      yield* inTime(Scope.close(scopes[0]!, Exit.void))
      const startedMs = yield* nowMs
      assert.equal(yield* inTime(commit(west.log, 2)), 1)
      assert.isBelow((yield* nowMs) - startedMs, 200)
      const rows = yield* assertOneHistory(world, agents.slice(1))
      assert.equal(rows.filter(({ isKept }) => isKept).length, 3)
    })
  )
})

describe("an agent that receives a handover during its own takeover attempt", () => {
  it.effect("becomes the sequencer, although its own attempt fails", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const backPressure = yield* Latch.make(true)
      const scope = yield* Scope.fork(yield* Effect.scope)
      const home = yield* Scope.provide(agentOf(world, { region: HOME }), scope)
      const west = yield* agentOf(world, { region: "west", store: heldAppends(world.store, backPressure) })
      yield* inTime(west.log.submit(createTopicOf("orders")))
      assert.isTrue(home.view.isActing())
      backPressure.closeUnsafe()
      world.peers.set(home.name, "silent")
      yield* inTime(Effect.sleep(logLimits.sequencerSilentMs * 2))
      world.peers.set(home.name, "up")
      yield* inTime(Scope.close(scope, Exit.void))
      yield* inTime(Effect.sleep(logLimits.sequencerSilentMs))
      assert.equal(west.log.state.epoch, 2)
      assert.isTrue(west.view.isActing())
      backPressure.openUnsafe()
      assert.equal(yield* inTime(commit(west.log, 1)), 0)
      assert.equal(west.log.state.epoch, 2)
    })
  )
})

describe("a sequencer whose handover hangs", () => {
  it.effect("stops sending heartbeats after a while, and is replaced", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const backPressure = yield* Latch.make(true)
      const west = yield* agentOf(world, { region: "west", store: heldAppends(world.store, backPressure) })
      yield* inTime(west.log.submit(createTopicOf("orders")))
      const home = yield* agentOf(world, { region: HOME })
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs / 2))
      assert.isTrue(west.view.isActing())
      backPressure.closeUnsafe()
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs / 2 + logLimits.sequencerStalledMs / 2))
      assert.isFalse(home.view.isActing(), "it is handed over, and time yet")
      yield* inTime(Effect.sleep(logLimits.sequencerStalledMs / 2 + logLimits.sequencerSilentMs * 2))
      assert.isTrue(home.view.isActing())
      assert.equal(yield* inTime(commit(home.log, 1)), 0)
      backPressure.openUnsafe()
      yield* inTime(Effect.sleep(1_000))
      yield* assertOneHistory(world, [home, west])
    })
  )
})

describe("an agent that is connecting to a frozen sequencer", () => {
  it.effect("switches to the next sequencer as soon as the new epoch starts", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const second = yield* agentOf(world, { region: HOME })
      world.peers.set(agents[0]!.name, "silent")
      const late = yield* agentOf(world, { region: "south" })
      const startedMs = yield* nowMs
      assert.equal(yield* inTime(commit(late.log, 1)), 0)
      assert.isBelow((yield* nowMs) - startedMs, logLimits.sequencerSilentMs * 2)
      assert.isTrue(second.view.isActing())
    })
  )
})

describe("the home region", () => {
  it.effect("gets the sequencer back once one of its agents has been running for a while", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      world.peers.set(agents[0]!.name, "gone")
      yield* advanceUntil("another agent takes over", () => sequencerOf(agents.slice(1)) !== undefined)
      const anew = yield* agentOf(world, { region: HOME, name: "anew" })
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs / 2))
      assert.isFalse(anew.view.isActing())
      const startedMs = yield* nowMs
      yield* advanceUntil("the new agent takes over", () => anew.view.isActing())
      assert.isBelow((yield* nowMs) - startedMs, logLimits.sequencerHomeAfterMs)
      assert.equal(yield* inTime(commit(agents[1]!.log, 1)), 0)
      yield* assertOneHistory(world, [...agents.slice(1), anew])
    })
  )
})

describe("the secondary region", () => {
  /** Starts the sequencer in the home region, and five agents in a third region. */
  const withSecondary = Effect.gen(function* () {
    yield* setClock
    const world = yield* makeWorld
    world.peers.secondaryRegion = "south"
    const home = yield* agentOf(world, { region: HOME })
    const west = yield* Effect.replicateEffect(agentOf(world, { region: "west" }), 5)
    yield* inTime(home.log.submit(createTopicOf("orders")))
    return { world, home, west }
  })

  it.effect("takes over before a third region when the home region fails", () =>
    Effect.gen(function* () {
      const { world, home, west } = yield* withSecondary
      const south = yield* agentOf(world, { region: "south" })
      world.peers.set(home.name, "gone")
      yield* advanceUntil("another agent takes over", () => sequencerOf([...west, south]) !== undefined)
      assert.equal(sequencerOf([...west, south])?.name, south.name)
    })
  )

  it.effect("gets the log from a third region, and returns it to the home region", () =>
    Effect.gen(function* () {
      const { world, home, west } = yield* withSecondary
      world.peers.set(home.name, "gone")
      yield* advanceUntil("another agent takes over", () => sequencerOf(west) !== undefined)
      for (const region of ["south", HOME]) {
        const preferred = yield* agentOf(world, { region })
        yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs + 1_000))
        assert.isTrue(preferred.view.isActing(), region)
      }
    })
  )
})

describe("an unresponsive agent in the home region", () => {
  it.effect("does not get back the log that it has just lost, however long it remains a member", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [home, west, south] = agents as [LogAgent, LogAgent, LogAgent]
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs * 1.5))
      world.peers.set(home.name, "silent")
      yield* inTime(commit(west.log, 1))
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs * 1.5))
      assert.equal(west.log.state.epoch, 2)
      assert.notEqual(sequencerOf([west, south]), undefined)
      world.peers.set(home.name, "up")
      yield* advanceUntil("the third epoch starts", () => west.log.state.epoch > 2)
      assert.equal(sequencerOf([west, south]), undefined, "it answers again: the log is home")
      assert.equal(yield* inTime(commit(west.log, 2)), 1)
    })
  )

  it.effect("does not get the log back immediately when it responds again", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [home, west] = agents as [LogAgent, LogAgent]
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs * 1.5))
      world.peers.set(home.name, "silent")
      yield* inTime(commit(west.log, 1))
      world.peers.set(home.name, "up")
      yield* inTime(Effect.sleep(logLimits.sequencerHomeAfterMs / 2))
      assert.equal(west.log.state.epoch, 2)
    })
  )

  it.effect("is skipped by a sequencer that shuts down", () =>
    Effect.gen(function* () {
      const { world, agents, scopes } = yield* threeRegions()
      const west = agents[1]!
      yield* agentOf(world, { region: HOME, name: "other-at-home" })
      world.peers.set("other-at-home", "silent")
      yield* inTime(Effect.sleep(logLimits.sequencerSilentMs * 2))
      yield* inTime(Scope.close(scopes[0]!, Exit.void))
      const startedMs = yield* nowMs
      yield* inTime(commit(west.log, 1))
      assert.isBelow((yield* nowMs) - startedMs, 200)
    })
  )
})

describe("the log events about the sequencer", () => {
  it.effect("report each change once, and come from the agent that the change affects", () => {
    const logs = new LogCollector()
    const takeEvents = () => logs.entries.splice(0).map(({ event, fields }) => `${event} ${JSON.stringify(fields)}`)
    return Effect.gen(function* () {
      const { world, agents, scopes } = yield* threeRegions()
      const [home, west] = agents as [LogAgent, LogAgent]
      yield* inTime(Effect.sleep(logLimits.failoverCheckMs * 2))
      assert.deepEqual(takeEvents(), [`sequencer.elected {"shard":0,"epoch":1}`])
      world.peers.set(home.name, "silent")
      yield* inTime(commit(west.log, 1))
      const by = sequencerOf(agents.slice(1))!
      world.peers.set(home.name, "up")
      yield* inTime(Effect.sleep(1_000))
      assert.sameMembers(takeEvents(), [
        `sequencer.elected {"shard":0,"epoch":2}`,
        `sequencer.deposed {"shard":0,"epoch":2,"by":"${by.name}"}`
      ])
      yield* inTime(Scope.close(scopes[agents.indexOf(by)]!, Exit.void))
      yield* inTime(Effect.sleep(1_000))
      assert.sameMembers(takeEvents(), [
        `sequencer.handed_over {"shard":0,"epoch":3,"to":"${home.name}"}`,
        `sequencer.elected {"shard":0,"epoch":3}`
      ])
    }).pipe(Effect.provide(logs.layer))
  })
})

describe("the database's record of the current sequencer", () => {
  it.effect("is updated after a takeover, and keeps its trim position", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [home, west] = agents as [LogAgent, LogAgent]
      yield* inTime(Effect.sleep(2_000))
      const noted = { shard: 0, epoch: 1, holder: home.name, holderRegion: HOME, homeRegion: HOME, trimmedSeq: 0 }
      assert.deepEqual(yield* world.store.shardNotes, [noted])
      yield* world.store.noteShard({ ...noted, trimmedSeq: 1 })
      world.peers.set(home.name, "gone")
      yield* inTime(commit(west.log, 1))
      yield* inTime(Effect.sleep(2_000))
      const holder = sequencerOf(agents.slice(1))!.name
      const holderRegion = holder === west.name ? "west" : "south"
      assert.deepEqual(yield* world.store.shardNotes, [{ ...noted, epoch: 2, holder, holderRegion, trimmedSeq: 1 }])
    })
  )

  it.effect("is written as soon as the database accepts it", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      let isAway = true
      const failing: Fault = { kind: "fail-before", reason: "Unavailable", outcome: "definite" }
      const agent = yield* agentOf(world, {
        plan: ({ operation }) => (isAway && operation === "noteShard" ? failing : undefined)
      })
      yield* advanceUntil("the agent takes over", () => agent.view.isActing())
      yield* inTime(Effect.sleep(3_000))
      assert.deepEqual(yield* world.store.shardNotes, [])
      isAway = false
      yield* inTime(Effect.sleep(2_000))
      assert.equal((yield* world.store.shardNotes)[0]?.holder, agent.name)
    })
  )
})

describe("the commands of one agent", () => {
  it.effect("are committed in submission order across a takeover", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const [home, west] = agents as [LogAgent, LogAgent]
      const offsets: Array<number> = []
      const all = yield* Effect.forkChild(
        Effect.forEach(
          Array.from({ length: 300 }, (_, index) => index + 1),
          (segment) => Effect.tap(commit(west.log, segment), (offset) => Effect.sync(() => offsets.push(offset))),
          { concurrency: 50 }
        ),
        { startImmediately: true }
      )
      yield* advanceUntil("50 commits are confirmed", () => offsets.length > 50)
      world.peers.set(home.name, "gone")
      yield* inTime(Fiber.join(all))
      const rows = yield* assertOneHistory(world, agents.slice(1))
      const order = rows.flatMap(({ entry }) =>
        decodeEntry(entry).flatMap((effect) =>
          effect.kind === "segment-committed" ? [Number.parseInt(effect.segmentId.slice(2), 16)] : []
        )
      )
      assert.deepEqual(
        order,
        Array.from({ length: 300 }, (_, index) => index + 1)
      )
    })
  )
})
