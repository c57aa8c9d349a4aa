/**
 * Goal: clients do not notice that the agents of their region are stopped and started again, one after the other.
 * Method: two agents on real sockets (cluster.ts), interrupted as by a signal, while kafkajs produces and consumes. What it read is
 * held against what was acknowledged, by offset, because a consumer may read again after a rebalance.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { untilEffect } from "../../support/until.ts"
import { settingsOf, startCluster, startStoppable, type TestAgent } from "../cluster.ts"
import { assertReadOnce, work } from "./working-client.ts"

const SETTINGS = { "membership.ttl.ms": 1_000, "group.initial.rebalance.delay.ms": 0, "num.partitions": 4 }

const untilSeen = (agent: TestAgent, neighbours: number) =>
  untilEffect(`the agent knows ${neighbours} agents in its region`, () => agent.neighbourCount() === neighbours)

describe("a rolling restart", () => {
  it.live("is not noticed by a producer and a consumer group", () =>
    Effect.gen(function* () {
      const { agents, metadata, stores } = yield* startCluster({ settings: SETTINGS })
      const { region } = agents[1]!
      const settings = settingsOf(SETTINGS)
      const optionsOf = (name: string) => ({ name, region: `${region}`, settings, metadata, stores })
      let [one, other] = [yield* startStoppable(optionsOf("one")), yield* startStoppable(optionsOf("other"))]
      yield* untilSeen(one.agent, 3)
      const bootstrap = [one, other].map(({ agent }) => `127.0.0.1:${agent.port}`)
      const client = yield* Effect.acquireRelease(
        Effect.promise(() => work(bootstrap)),
        ({ endProducer, endConsumer }) => Effect.promise(() => Promise.all([endProducer(), endConsumer()]))
      )
      const { acknowledged, read, errors } = client
      const more = Effect.suspend(() => {
        const wanted = acknowledged.length + 20
        return untilEffect(
          "20 more records are written and read",
          () => acknowledged.length >= wanted && read.size >= wanted
        )
      })
      yield* more
      yield* one.stop
      one = yield* startStoppable({ ...optionsOf("one"), port: one.agent.port })
      yield* untilSeen(other.agent, 3)
      yield* more
      yield* other.stop
      other = yield* startStoppable({ ...optionsOf("other"), port: other.agent.port })
      yield* more
      yield* Effect.promise(client.endProducer)
      yield* untilEffect("all records are read", () => read.size > acknowledged.length)
      assert.deepStrictEqual(errors, [])
      assertReadOnce(client)
      console.log(`${acknowledged.length} records, longest pause ${Math.round(client.longestMs())} ms`)
    })
  )
})
