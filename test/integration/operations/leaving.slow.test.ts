/**
 * Goal: an agent that is stopped answers what is under way, names others, serves those who do not know yet, and then sends them away;
 * where nobody can take its clients, or the database hangs, it ends soon.
 * Method: agents on real sockets (cluster.ts), interrupted as by a signal, and clients that see each answer.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import * as memoryMetadata from "#backends/metadata/memory.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { regionLimits } from "#regions/limits.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { untilStepped } from "../../support/until.ts"
import { settingsOf, startCluster, startStoppable } from "../cluster.ts"
import { type KafkaClient } from "../kafka-client.ts"
import { connected } from "../connected-clients.ts"

const SETTINGS = { "membership.ttl.ms": 1_000 }

const namedBy = async (client: KafkaClient): Promise<ReadonlyArray<number>> => {
  const topics = [{ name: "orders", topicId: UUID_ZERO }]
  const { brokers } = await client.request(Metadata, 12, { topics, allowAutoTopicCreation: true })
  return brokers.map(({ port }) => port).toSorted((left, right) => left - right)
}

const produce = async (client: KafkaClient): Promise<number> => {
  const records = buildBatch({ records: [{ key: null, value: Buffer.from("a") }], timestampMs: Date.now() })
  return (await client.produce("orders", records)).errorCode
}

/** A long poll at the end of the log. */
const poll = async (client: KafkaClient, offset: number): Promise<number> =>
  (await client.fetch("orders", { offset, maxWaitMs: 30_000 })).errorCode

const beat = async (client: KafkaClient): Promise<number> =>
  (await client.request(Heartbeat, 3, { groupId: "g", generationId: 1, memberId: "m" })).errorCode

describe("an agent that is stopped", () => {
  it.effect("names another, serves until that is known, and then sends its clients there", () =>
    Effect.gen(function* () {
      yield* steppedClock
      const { agents, metadata, stores } = yield* startCluster({ settings: SETTINGS })
      const near = agents[0]!
      const settings = settingsOf(SETTINGS)
      const { agent, stop } = yield* startStoppable({ name: "other", region: near.region, settings, metadata, stores })
      const [first, poller, member, neighbour] = [
        yield* connected(agent.port),
        yield* connected(agent.port),
        yield* connected(agent.port),
        yield* connected(near.port)
      ]
      const both = [near.port, agent.port].toSorted((left, right) => left - right)
      for (const client of [first, neighbour]) {
        yield* untilStepped(
          "both agents are listed",
          Effect.promise(async () => (await namedBy(client)).join() === both.join())
        )
      }
      assert.strictEqual(yield* Effect.promise(() => produce(first)), errorCodes.NONE)
      const polled = yield* Effect.forkChild(
        Effect.promise(() => poll(poller, 1)),
        { startImmediately: true }
      )
      const stopped = yield* Effect.forkChild(stop, { startImmediately: true })
      yield* untilStepped(
        "the agent stops listing itself",
        Effect.promise(async () => (await namedBy(first)).length < 2)
      )
      assert.deepStrictEqual(yield* Effect.promise(() => namedBy(first)), [near.port])
      assert.strictEqual(yield* Effect.promise(() => produce(first)), errorCodes.NONE, "served until others know")
      let errorCode = yield* Effect.promise(() => produce(first))
      while (errorCode === errorCodes.NONE) errorCode = yield* Effect.promise(() => produce(first))
      assert.strictEqual(errorCode, errorCodes.NOT_LEADER_OR_FOLLOWER)
      assert.deepStrictEqual(yield* Effect.promise(() => namedBy(neighbour)), [near.port], "the others know")
      assert.strictEqual(yield* Effect.promise(() => beat(member)), errorCodes.NOT_COORDINATOR)
      assert.strictEqual(yield* Effect.promise(() => beat(member)), errorCodes.REBALANCE_IN_PROGRESS)
      // Woken by the records above, or by the end of the wait.
      assert.include([errorCodes.NONE, errorCodes.NOT_LEADER_OR_FOLLOWER], yield* Fiber.join(polled))
      yield* Fiber.join(stopped)
    })
  )

  it.effect("answers what is under way and ends soon where it is alone in its region", () =>
    Effect.gen(function* () {
      const nowMs = yield* steppedClock
      const { agents, metadata, stores } = yield* startCluster({ settings: SETTINGS })
      const settings = settingsOf({ ...SETTINGS, "flush.interval.ms": 300, "inline.bytes.per.second": 0 })
      const { agent, stop } = yield* startStoppable({ name: "alone", region: "far", settings, metadata, stores })
      assert.isNotEmpty(agents)
      const client = yield* connected(agent.port)
      yield* Effect.promise(() => namedBy(client))
      assert.strictEqual(yield* Effect.promise(() => produce(client)), errorCodes.NONE)
      const produced = produce(client)
      // The request has arrived once another connection, opened after it, is answered.
      yield* Effect.promise(() => namedBy(client))
      const startedAtMs = nowMs()
      yield* stop
      assert.strictEqual(yield* Effect.promise(() => produced), errorCodes.NONE)
      assert.isBelow(nowMs() - startedAtMs, regionLimits.leaveMs)
    })
  )

  it.effect("ends in time though the database hangs", () =>
    Effect.gen(function* () {
      const nowMs = yield* steppedClock
      const inner = yield* memoryMetadata.make
      let isHung = false
      const hangs = <A, E>(call: Effect.Effect<A, E>): Effect.Effect<A, E> =>
        Effect.suspend(() => (isHung ? Effect.never : call))
      const metadata = {
        ...inner,
        agents: hangs(inner.agents),
        deregister: (agent: Parameters<typeof inner.deregister>[0]) => hangs(inner.deregister(agent)),
        renew: (...call: Parameters<typeof inner.renew>) => hangs(inner.renew(...call))
      }
      const { agents, stores } = yield* startCluster({ settings: SETTINGS, metadata })
      const { region } = agents[0]!
      const { stop } = yield* startStoppable({
        name: "other",
        region,
        settings: settingsOf(SETTINGS),
        metadata,
        stores
      })
      isHung = true
      const startedAtMs = nowMs()
      yield* stop
      isHung = false
      assert.isBelow(nowMs() - startedAtMs, regionLimits.leaveMs + 2_000)
    })
  )
})
