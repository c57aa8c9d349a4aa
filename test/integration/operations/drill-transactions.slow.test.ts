/**
 * Goal: the drill's processors verify transactions, find a wrong output, and say why they cannot run.
 * The topics of its placements cannot be restored after the drill.
 * Method: three agents in this process. test/drill has the whole drill, with an outage.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { makeProducer } from "#core/client/producer.ts"
import { createTopic, offsetAt } from "#core/client/admin/topics.ts"
import { connectCluster, topicCreator } from "../../../bin/commands/drill/load.ts"
import { startPlacements } from "../../../bin/commands/drill/placements.ts"
import { findObstacle, startProcessors } from "../../../bin/commands/drill/processors.ts"
import { transactionProblemsOf } from "../../../bin/commands/drill/report.ts"
import { untilEffect } from "../../support/until.ts"
import { startCluster } from "../cluster.ts"

const WAIT_MS = 60_000

const start = Effect.fnUntraced(function* (options: Parameters<typeof startCluster>[0] = {}) {
  const { agents } = yield* startCluster(options)
  const regions = agents.map(({ region, port }) => ({ name: region, bootstrap: [{ host: "127.0.0.1", port }] }))
  const steady = yield* connectCluster(regions[0]!, { kind: "consumer" })
  const screen = { now: () => performance.now(), report: () => {} }
  return { log: agents[0]!.log, regions, steady, screen, input: "input", output: "output" }
})

describe("the transactional part of a drill", () => {
  it.live("finds a duplicate in the output, and nothing else", () =>
    Effect.gen(function* () {
      const options = yield* start()
      for (const name of ["input", "output"]) yield* createTopic(options.steady, { name, partitions: 3 }, WAIT_MS)
      assert.isUndefined(yield* findObstacle(options))
      const producer = makeProducer(options.steady)
      const write = (topic: string, key: string) => {
        const records = [{ key: Buffer.from(key), value: Buffer.from("0") }]
        return producer.produce({ topic, partition: 1, records, timestampMs: Date.now() })
      }
      const regions = options.regions.slice(1, 2)
      const finish = yield* startProcessors({ ...options, regions })
      // Each input record gets its own transaction, so the fifth one is aborted.
      for (let transactions = 0; transactions < 5; transactions++) {
        const endOffset = yield* offsetAt(options.steady, { topic: "output", partition: 1 }, "latest", WAIT_MS)
        yield* write("input", "any")
        const hasEnded = Effect.map(
          offsetAt(options.steady, { topic: "output", partition: 1 }, "latest", WAIT_MS),
          (offset) => offset >= endOffset + 2
        )
        yield* untilEffect("the transaction has ended", hasEnded)
      }
      yield* write("output", regions[0]!.name)
      const report = yield* finish
      assert.deepStrictEqual(transactionProblemsOf(report), ["transactions: 1 record duplicated"])
      assert.deepInclude(report, { aborted: 1 })
    }).pipe(Effect.provide(TcpConnector.layer))
  )

  it.live("is not run without the permissions", () =>
    Effect.gen(function* () {
      const options = yield* start({ settings: { "acl.mode": "enforce", "super.users": "User:admin" } })
      assert.match((yield* findObstacle(options))!, /needs Write .*TRANSACTIONAL_ID_AUTHORIZATION_FAILED/)
    }).pipe(Effect.provide(TcpConnector.layer))
  )
})

it.live("a drill leaves no restorable pinned topic, which would block the evacuation of its region", () =>
  Effect.gen(function* () {
    const { log, ...options } = yield* start({ hasGuests: true })
    const create = topicCreator(Effect.succeed(options.steady))
    const drill = { ...options, createTopic: create, topic: "drill", region: "us-west-2", recordsPerSecond: 30 }
    const reports = yield* Effect.scoped(Effect.flatMap(startPlacements(drill), ({ finish }) => finish))
    const tested = reports.map((report) => (report.wasRun ? report.placement : report.why))
    assert.includeMembers(tested, ["local:us-west-2", "local:us-east-1"], tested.join("; "))
    // A pinned topic with the default grace period stays restorable.
    yield* Effect.scoped(create("control", { "meridian.placement": "local:us-west-2" }))
    yield* log.barrier
    const restorable = [...log.state.keptTopics.values()].filter(({ deletedAtMs, untilMs }) => untilMs > deletedAtMs)
    assert.deepStrictEqual(
      restorable.map(({ topic }) => topic.name),
      ["control"]
    )
    for (const report of reports) if (report.wasRun) assert.isUndefined(log.state.topicByName(report.topic))
  }).pipe(Effect.provide(TcpConnector.layer))
)
