/**
 * Goal: agents that stop leave a complete archive with every broker id, the last one closes it, and none misses the
 * deadline of its process.
 * Method: agents on real sockets and a stepped clock are interrupted as by a signal. The test then reads the archive.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { StopTimeLeftMs } from "#core/runtime/stop-deadline.ts"
import { registerOwnAddress } from "#regions/broker-ids.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { programLimits } from "../../../bin/limits.ts"
import { untilStepped } from "../../support/until.ts"
import { REGIONS, type TestAgent } from "../cluster.ts"
import { readArchive, startFirstAgent } from "./archived-cluster.ts"

/** The second of two such entries would be archived only after the interval of a trickle. */
const trickle = ({ log }: TestAgent) =>
  Effect.repeat(Effect.delay(log.submit({ kind: "allocate-producer-ids" }), 200), { times: 1 })

const DOWN = { kind: "fail-before", reason: "Unavailable", outcome: "indefinite" } as const

const readAgents = (store: MetadataStore["Service"]) => store.knownAgents()

describe("a clean stop", () => {
  it.effect("of all agents at once closes the archive at the last row, with the ids of all addresses", () =>
    Effect.gen(function* () {
      const { metadata, stores, start, first } = yield* startFirstAgent
      const all = [first, yield* start(REGIONS[1]), yield* start(REGIONS[2])]
      const live = yield* metadata.agents
      yield* trickle(first.agent)
      yield* Effect.forEach(all, ({ stop }) => stop, { concurrency: "unbounded" })
      const { state, store, isClosed } = (yield* readArchive(stores))!
      assert.isTrue(isClosed)
      assert.strictEqual(state.seq, (yield* metadata.tail(0)).seq)
      assert.lengthOf(yield* readAgents(store), REGIONS.length ** 2)
      assert.deepStrictEqual(yield* readAgents(store), yield* readAgents(metadata))
      for (const agent of live) assert.isUndefined(yield* registerOwnAddress(store, agent), "the agent has not moved")
    })
  )

  it.effect("of one agent neither closes the archive nor waits for the buckets", () =>
    Effect.gen(function* () {
      const { nowMs, faults, logs, start } = yield* startFirstAgent
      const { stop } = yield* start(REGIONS[1])
      const endFault = faults.add({ fault: { kind: "hang", when: "before" } })
      const startMs = nowMs()
      yield* stop
      endFault()
      assert.isBelow(nowMs() - startMs, archiveLimits.stopFlushMs)
      assert.notIncludeMembers(logs.events(), ["archive.closed"])
      assert.notIncludeMembers(logs.events(), ["archive.close_failed"])
    })
  )

  it.effect("gives up before the deadline of the process if the buckets hang", () => {
    const deadline = { leftMs: (): number => Infinity }
    return Effect.gen(function* () {
      const { nowMs, faults, logs, first } = yield* startFirstAgent
      faults.add({ fault: { kind: "hang", when: "before" } })
      yield* trickle(first.agent)
      const endMs = nowMs() + 2_000
      deadline.leftMs = () => endMs - nowMs()
      yield* first.stop
      assert.closeTo(nowMs(), endMs, 200)
      assert.deepStrictEqual(logs.fieldsOf("archive.close_failed"), [{ why: "the buckets did not respond in time" }])
    }).pipe(Effect.provideService(StopTimeLeftMs, () => deadline.leftMs()))
  })
})

describe("a stop without the database", () => {
  it.effect.each([
    ["hangs", "together"],
    ["hangs", "one after the other"],
    ["is down", "together"]
  ] as const)("leaves a final statement in time if it %s, and the agents stop %s", ([failure, order]) => {
    const deadline = { leftMs: (): number => Infinity }
    return Effect.gen(function* () {
      const { nowMs, database, faults, logs, start, first } = yield* startFirstAgent
      const all = [first, yield* start(REGIONS[1]), yield* start(REGIONS[2])]
      yield* trickle(first.agent)
      faults.add({ fault: { kind: "delay", ms: 200 } })
      database.fault = failure === "hangs" ? { kind: "hang-before" } : DOWN
      const stopInTime = (stop: Effect.Effect<void>) =>
        Effect.suspend(() => {
          // Clients that do not leave would use up about this much of the time.
          const endMs = nowMs() + programLimits.agentEndMs - programLimits.agentEndReserveMs - 600
          deadline.leftMs = () => endMs - nowMs()
          return stop
        })
      yield* Effect.forEach(all, ({ stop }) => stopInTime(stop), { concurrency: order === "together" ? 3 : 1 })
      assert.lengthOf(logs.fieldsOf("archive.statement_written"), 1)
    }).pipe(Effect.provideService(StopTimeLeftMs, () => deadline.leftMs()))
  })
})

describe("an agent that joins an idle cluster", () => {
  it.effect("gets its broker ids archived, and its restart writes no base", () =>
    Effect.gen(function* () {
      const { metadata, stores, start } = yield* startFirstAgent
      const { agent, stop } = yield* start(REGIONS[1], {})
      const { length } = yield* readAgents(metadata)
      const readCount = Effect.flatMap(readArchive(stores), (archive) => readAgents(archive!.store))
      yield* untilStepped(
        "the ids are archived",
        Effect.map(Effect.delay(readCount, 500), (agents) => agents.length === length)
      )
      const { base } = (yield* readArchive(stores))!
      yield* Effect.andThen(stop, start(REGIONS[1], { port: agent.port }))
      yield* Effect.sleep(2 * archiveLimits.agentsCheckMs)
      assert.strictEqual((yield* readArchive(stores))!.base.name.key, base.name.key)
    })
  )
})
