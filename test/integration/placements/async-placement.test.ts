// The segments of an async topic are acknowledged before their quorum, and reach it with or without their writer.
// The tests run three agents in one process on a stepped clock, with faults in the buckets.
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { segmentKey } from "#core/segment/segment-key.ts"
import { withLimits } from "../../support/limits.ts"
import { untilStepped } from "../../support/until.ts"
import { EAST, EUROPE, eventually, startAsyncCluster, WEST } from "./async-cluster.ts"

const slowDown = ({ faults }, ms) =>
  [EAST, EUROPE].map((region) => faults.get(region).add({ operation: "put", fault: { kind: "delay", ms } }))

it.effect("another region reads a record before its copy arrives, and the writer confirms the quorum", () =>
  Effect.gen(function* () {
    const cluster = yield* startAsyncCluster()
    const { log, west, create, produce, read, metadata } = cluster
    yield* create("clicks", "async")
    slowDown(cluster, 500)
    yield* produce(west, "clicks", 1)
    assert.deepInclude([...log.state.atRisk.values()][0], { region: WEST, ackedBuckets: [WEST] })
    assert.deepEqual(yield* read("clicks"), [1])
    yield* eventually("the quorum is confirmed", () => log.state.atRisk.size === 0)
    assert.deepEqual(yield* metadata.missingCopies({ limit: 10 }), [])
  })
)

it.effect("at the limit on segments at risk, a write waits for its quorum", () =>
  Effect.gen(function* () {
    yield* withLimits({ segmentsAtRiskMax: 1 })
    const cluster = yield* startAsyncCluster()
    const { log, west, create, produce, isolated } = cluster
    yield* create("clicks", "async")
    yield* isolated(produce(west, "clicks", 1))
    slowDown(cluster, 50)
    yield* produce(west, "clicks", 2)
    assert.strictEqual(log.state.atRisk.size, 1)
    assert.lengthOf(log.state.topicByName("clicks").partitions[0].run(1).segment.ackedBuckets, 2)
  })
)

it.effect("other agents complete the copies that the writer could not write, and record the rest for repair", () =>
  Effect.gen(function* () {
    const { log, west, create, produce, isolated, stores, lose, metadata } = yield* startAsyncCluster({
      isRepairing: true
    })
    yield* create("clicks", "async")
    yield* isolated(Effect.andThen(produce(west, "clicks", 1), Effect.sleep(400)))
    const [segment] = log.state.atRisk.values()
    assert.isDefined(segment, "a segment without a quorum stays at risk")
    lose(EUROPE)
    yield* untilStepped(
      "the quorum is confirmed",
      Effect.sync(() => log.state.atRisk.size === 0)
    )
    assert.strictEqual((yield* stores[0].store.head(segmentKey(segment))).objectBytes, segment.segmentBytes)
    const rows = yield* metadata.missingCopies({ limit: 10 })
    assert.deepEqual(
      rows.map(({ bucket }) => bucket),
      [EUROPE]
    )
  })
)
