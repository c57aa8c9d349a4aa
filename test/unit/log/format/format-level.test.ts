/**
 * Goal: the log contains nothing that a live agent cannot read, and no entry that cannot be applied.
 * Method: logs run on an in-memory store in virtual time, with agents that report the level that they can read.
 */
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Exit, Fiber, Layer } from "effect"
import { TestClock } from "effect/testing"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { digest } from "../../../support/log-digest.ts"
import { checkedEntry, createLogState } from "#core/log/state/log-state.ts"
import { FORMAT_LEVEL, FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import * as FollowedLog from "#core/log/tail/followed-log.ts"
import { autoInlineChoiceOf } from "#core/log/features/inline/inline-mode.ts"
import { restored } from "../checkpoint/checkpoint-builders.ts"
import { directLog, raiseFormatOfNewLog } from "#core/log/upkeep/direct-log.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { raiseFormat } from "#core/log/upkeep/format-raiser.ts"
import { LogPeerError } from "#core/log/log-peers.ts"
import { applyEffects, stateWithTopic, idOf, NOW_MS, settle } from "../log-builders.ts"
import { agentOf, allRows, entropyOf, inTime, makeWorld, setClock } from "../log-harness.ts"

const HOUR = 3_600_000
const memberOf = (name, nodeId) => ({ name, nodeId, session: idOf("session", nodeId), region: "east" })

/** Who sequences, among agents that read these levels; `undefined`: it does not answer. */
const raiserOf = Effect.fnUntraced(function* (delayMs) {
  const state = createLogState(0)
  const notes = []
  const self = memberOf("self", 0)
  const levels = new Map()
  const asked = []
  const ping = (member) => {
    asked.push(member.name)
    const formatLevel = levels.get(member.name)
    if (formatLevel === undefined) {
      return Effect.fail(new LogPeerError({ reason: "Unreachable", member: member.name, cause: "cut off" }))
    }
    return Effect.succeed({ epoch: 1, tailSeq: 1, isActing: false, formatLevel })
  }
  const allAgents = () => [self, ...[...levels.keys()].map((name, index) => memberOf(name, index + 1))]
  const submit = (command) =>
    Effect.sync(() => {
      applyEffects(state, [{ kind: "format-raised", level: command.level }])
      return { result: "raised" }
    })
  const clock = yield* Clock.Clock
  const store = { noteProgress: (note) => Effect.sync(() => void notes.push(note)) }
  const fiber = yield* Effect.forkScoped(
    raiseFormat({ state: () => state, peers: { self, allAgents, ping }, store, submit, clock, delayMs })
  )
  return { state, levels, asked, notes, fiber }
})

describe("raising the level", () => {
  it.effect("waits until no older agent has been seen for the delay", () =>
    Effect.gen(function* () {
      yield* setClock
      const { state, levels, notes, fiber } = yield* raiserOf(HOUR)
      levels.set("new", FORMAT_LEVEL).set("old", 1)
      yield* TestClock.adjust(5 * HOUR)
      assert.equal(state.formatLevel, 1, "an older agent is there")
      levels.delete("old")
      yield* TestClock.adjust(HOUR - 60_000)
      assert.equal(state.formatLevel, 1, "it may be on its way back")
      levels.set("older again", 1)
      yield* TestClock.adjust(60_000)
      levels.delete("older again")
      yield* TestClock.adjust(HOUR - 60_000)
      assert.equal(state.formatLevel, 1, "the while begins anew")
      yield* TestClock.adjust(2 * 60_000)
      assert.equal(state.formatLevel, FORMAT_LEVEL)
      yield* Fiber.join(fiber)
      assert.deepEqual(notes, [{ name: "format-level", value: FORMAT_LEVEL }], "tables may follow")
    })
  )

  it.effect("does not raise the level for a previous release while a silent agent may be older still", () =>
    Effect.gen(function* () {
      yield* setClock
      const { state, levels } = yield* raiserOf(10_000)
      levels.set("previous", FORMAT_LEVEL - 1).set("cut off", undefined)
      yield* TestClock.adjust(60_000)
      assert.equal(state.formatLevel, 1)
      levels.delete("cut off")
      yield* TestClock.adjust(60_000)
      assert.equal(state.formatLevel, FORMAT_LEVEL - 1)
    })
  )

  it.effect("waits for an agent that does not respond, and queries each agent only once", () =>
    Effect.gen(function* () {
      yield* setClock
      const { state, levels, asked } = yield* raiserOf(HOUR)
      levels.set("new", FORMAT_LEVEL).set("cut off", undefined)
      yield* TestClock.adjust(3 * HOUR)
      assert.equal(state.formatLevel, 1)
      assert.lengthOf(
        asked.filter((name) => name === "new"),
        1
      )
      levels.set("cut off", FORMAT_LEVEL)
      yield* TestClock.adjust(60_000)
      assert.equal(state.formatLevel, FORMAT_LEVEL)
    })
  )

  it.effect("is done by the sequencer of a cluster, and every agent applies it", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const one = yield* inTime(agentOf(world, { formatUpgradeDelayMs: 2_000 }))
      const two = yield* inTime(agentOf(world, { formatUpgradeDelayMs: 2_000 }))
      assert.equal(one.log.state.formatLevel, FORMAT_LEVEL_MIN)
      yield* inTime(Effect.sleep(8_000))
      yield* inTime(two.log.barrier)
      assert.deepEqual([one.log.state.formatLevel, two.log.state.formatLevel], [FORMAT_LEVEL, FORMAT_LEVEL])
      const kinds = (yield* allRows(world.store)).length
      yield* inTime(Effect.sleep(20_000))
      assert.equal((yield* allRows(world.store)).length, kinds, "once")
    })
  )
})

describe("a new log", () => {
  /** Opens the log, runs the step, and returns the format level. */
  const levelAfter = (step, store, seed = 100) =>
    Effect.andThen(step, FollowedLog.FollowedLog).pipe(
      Effect.map(({ tail }) => tail.state.formatLevel),
      Effect.provide(FollowedLog.layer({ shard: 0 })),
      Effect.provide([Layer.succeed(MetadataStore, store), Layer.succeed(Entropy, entropyOf(seed))])
    )

  it.effect("has the newest level on all agents that start at once, from one entry", () =>
    Effect.gen(function* () {
      const { store } = yield* makeWorld
      const slow = { ...store, agents: Effect.delay(store.agents, 10) }
      const starts = [1, 2, 3].map((seed) => levelAfter(raiseFormatOfNewLog(FORMAT_LEVEL), slow, seed))
      const levels = yield* inTime(Effect.all(starts, { concurrency: "unbounded" }))
      assert.deepEqual(levels, [FORMAT_LEVEL, FORMAT_LEVEL, FORMAT_LEVEL])
      assert.lengthOf(yield* allRows(store), 2)
    })
  )

  it.effect("gets the newest level after `meridian users` has created it, and despite a database error", () =>
    Effect.gen(function* () {
      const { store } = yield* makeWorld
      assert.equal(yield* inTime(levelAfter(directLog, store, 1)), FORMAT_LEVEL_MIN)
      const errors = [
        new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "agents", cause: "down" })
      ]
      const agents = Effect.suspend(() => (errors.length > 0 ? Effect.fail(errors.pop()) : store.agents))
      assert.equal(yield* inTime(levelAfter(raiseFormatOfNewLog(FORMAT_LEVEL), { ...store, agents })), FORMAT_LEVEL)
    })
  )

  it.effect("starts its producer clock at the database's time", () =>
    Effect.gen(function* () {
      yield* setClock
      const check = Effect.map(FollowedLog.FollowedLog, ({ tail }) =>
        assert.closeTo(tail.state.producerTimeMs, NOW_MS, 1_000)
      )
      yield* inTime(levelAfter(Effect.andThen(raiseFormatOfNewLog(FORMAT_LEVEL), check), (yield* makeWorld).store))
    })
  )

  it.effect.each([
    ["an agent", raiseFormatOfNewLog(FORMAT_LEVEL)],
    ["`meridian users`", directLog]
  ] as const)(
    "has automatic inline writes if %s has created it, also after a restart from a checkpoint",
    ([, create]) =>
      Effect.gen(function* () {
        const check = Effect.map(FollowedLog.FollowedLog, ({ tail: { state } }) =>
          assert.deepEqual([state, restored(encodeCheckpoint(state))].map(autoInlineChoiceOf), [true, true])
        )
        yield* inTime(levelAfter(Effect.andThen(create, check), (yield* makeWorld).store))
      })
  )

  it.effect("keeps its level if an older agent has joined", () =>
    Effect.gen(function* () {
      const { store } = yield* makeWorld
      const agents = Effect.succeed([memberOf("old", 1)])
      assert.equal(yield* inTime(levelAfter(raiseFormatOfNewLog(FORMAT_LEVEL), { ...store, agents })), 1)
    })
  )

  it.effect("is no longer new once it has had a sequencer, so a stopped cluster can be upgraded and rolled back", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const work = Effect.flatMap(agentOf(world), ({ log }) => log.submit({ kind: "allocate-producer-ids" }))
      yield* inTime(Effect.scoped(work))
      assert.equal(yield* inTime(levelAfter(raiseFormatOfNewLog(FORMAT_LEVEL), world.store)), FORMAT_LEVEL_MIN)
    })
  )
})

describe("the format level", () => {
  it("is refused with advice if the release is too old for it", () => {
    const state = stateWithTopic()
    const raised = [{ kind: "format-raised", level: FORMAT_LEVEL + 1 }]
    assert.throws(
      () => applyEffects(state, raised),
      new RegExp(`format level ${FORMAT_LEVEL + 1}.*run the newer release`)
    )
  })

  it("never decreases", () => {
    const state = stateWithTopic(2)
    const { seq } = state
    assert.deepEqual(settle(state, [{ kind: "raise-format", level: 1 }]), [{ result: "raised" }])
    assert.deepEqual([state.formatLevel, state.seq], [2, seq + 1])
    assert.throws(() => applyEffects(state, [{ kind: "format-raised", level: 2 }]), /format level 2 after 2/)
  })
})

describe("an entry that no agent could apply", () => {
  it("is found before it is appended, and changes nothing", () => {
    const state = stateWithTopic()
    const before = digest(state)
    const second = [{ kind: "genesis", clusterId: idOf("cluster", 2) }]
    assert.throws(() => checkedEntry(state, second, state.epoch), /only the first entry may be a genesis/)
    assert.throws(() => checkedEntry(state, [], state.epoch + 1), /epoch/)
    assert.equal(digest(state), before)
    applyEffects(state, [], { entry: checkedEntry(state, [], state.epoch) })
  })

  it.effect("fails the command that led to it, and the log continues", () =>
    Effect.gen(function* () {
      yield* setClock
      const world = yield* makeWorld
      const { log } = yield* inTime(agentOf(world))
      const create = (name, topic) => ({
        kind: "create-topic",
        topicId: idOf("topic", topic),
        name,
        partitions: 1,
        configs: []
      })
      yield* inTime(log.submit(create("orders", 1)))
      const { seq } = log.state
      // A fault of the deciding code: it does not see that the name is taken.
      const { topicByCollisionKey, topicByName } = log.state
      let looks = 0
      log.state.topicByName = (name) => (looks++ === 0 ? undefined : topicByName.call(log.state, name))
      let collisions = 0
      log.state.topicByCollisionKey = (key) =>
        collisions++ === 0 ? undefined : topicByCollisionKey.call(log.state, key)
      const failed = yield* inTime(Effect.exit(log.submit(create("orders", 2))))
      Object.assign(log.state, { topicByCollisionKey, topicByName })
      assert.isTrue(Exit.hasDies(failed))
      assert.equal(log.state.seq, seq, "nothing was appended")
      yield* inTime(log.submit(create("others", 3)))
      const next = yield* inTime(agentOf(world))
      assert.isDefined(next.log.state.topicByName("others"))
    })
  )
})
