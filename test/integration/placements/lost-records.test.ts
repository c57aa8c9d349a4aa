// The search for the topics of a lost segment also finds runs in index pages. The test runs three agents in one process.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { watchLostRecords } from "#reports/status/lost-records.ts"
import { eventually, startAsyncCluster, WEST } from "./async-cluster.ts"
import { flushAll } from "../rewritten-cluster.ts"

it.effect("of two pinned topics, only the one with records in the lost segment is named", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster({})
    const { log, metadata: store, west, create, produce } = cluster
    for (const name of ["intact", "damaged"]) {
      yield* create(name, `local:${WEST}`)
      yield* produce(west, name, 0)
    }
    yield* log.barrier
    const [partition] = log.state.topicByName("damaged").partitions
    const { segment } = partition.run(0)
    yield* flushAll(cluster, 2)
    assert.strictEqual(partition.runCount, 0)
    const report = yield* watchLostRecords({ state: log.state, store }, () => [segment])
    yield* eventually("the index has been searched", () => report()[0].topics !== undefined)
    assert.deepEqual(report(), [{ region: WEST, topics: ["damaged"] }])
  })
)
