/**
 * An agent process for the merge benchmark. It is assembled as in the integration tests, on a SQLite file and three
 * directory buckets. It executes its parent's orders, responds to each with a report, and exits with its parent.
 */
import { join } from "node:path"
import { Effect, Queue, References } from "effect"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import * as directory from "#backends/object/directory/store.ts"
import { make as instrument } from "#backends/object/instrumented.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { FaultPlan, make as makeFaulty } from "../../fakes/faulty-object-store.ts"
import { REGIONS, settingsOf, startAgent } from "../../integration/cluster.ts"
import { flushAll, merged } from "../../integration/rewritten-cluster.ts"
import { changeLimits } from "../../support/limits.ts"
import { untilEffect } from "../../support/until.ts"

export const TOPIC = "old"
export const CALL_MS = 30
/** Keeps a topic from being merged. */
export const BRIEF = { "retention.ms": "3" }

export type Order = "report" | "be ready" | "flush" | "slow down buckets" | "allow merging" | "await merging"

export interface Report {
  readonly port: number
  readonly atMs: number
  /** The CPU time of all the agent's threads. */
  readonly processorMs: number
  readonly loopBusyMs: number
  readonly ownGets: number
  readonly ownPutBytes: number
  /** The bytes read from and written to the buckets of other regions. */
  readonly otherGetBytes: number
  readonly otherPutBytes: number
}

const main = Effect.fnUntraced(function* (dir: string, region: string) {
  changeLimits({ rewriteCheckMs: 200, mergePeriodDelays: 1e14 })
  const faults = new FaultPlan()
  const buckets = yield* Effect.forEach(REGIONS, (name) =>
    Effect.map(directory.make({ bucket: name, directory: join(dir, name), fsync: false }), (store) => ({
      name,
      region: name,
      zone: name,
      ...instrument(makeFaulty(store, faults))
    }))
  )
  const metadata = yield* sqlite.make({ file: join(dir, "metadata.db"), fsync: false })
  const settings = settingsOf({
    "merge.delay.ms": 1,
    "bucket.get.timeout.ms": 60_000,
    "log.poll.interval.ms": 500
  })
  const agent = yield* startAgent({ name: region, region, settings, metadata, stores: buckets, isRewriting: true })
  const { log, port } = agent
  const cluster = { agents: [agent], metadata }
  const orders: Record<Order, Effect.Effect<unknown, unknown>> = {
    report: Effect.void,
    "be ready": untilEffect(
      "the log allows rewrites and the agents know each other",
      () => hasFeature(log.state, "storage") && agent.memberCount() === REGIONS.length
    ),
    flush: flushAll(cluster),
    "slow down buckets": Effect.sync(() => faults.add({ fault: { kind: "delay", ms: CALL_MS } })),
    "allow merging": Effect.suspend(() => {
      const resource = { type: "topic", name: log.state.topicByName(TOPIC)!.topicId } as const
      return log.submit({ kind: "configure", resource, before: Object.entries(BRIEF), after: [] })
    }),
    "await merging": merged(cluster, TOPIC, 1, 3_600_000)
  }
  const own = buckets.find(({ name }) => name === region)!.counters
  const others = buckets.filter(({ name }) => name !== region).map(({ counters }) => counters)
  const given = yield* Queue.unbounded<Order>()
  process.on("message", (order) => Queue.offerUnsafe(given, order as Order))
  for (;;) {
    const { user, system } = process.cpuUsage()
    process.send!({
      port,
      atMs: performance.now(),
      processorMs: (user + system) / 1_000,
      loopBusyMs: performance.eventLoopUtilization().active,
      ownGets: own.get.requests,
      ownPutBytes: own.put.bytes,
      otherGetBytes: others.reduce((sum, { get }) => sum + get.bytes, 0),
      otherPutBytes: others.reduce((sum, { put }) => sum + put.bytes, 0)
    } satisfies Report)
    yield* orders[yield* Queue.take(given)]
  }
})

if (import.meta.main) {
  process.once("disconnect", () => process.exit(1))
  await Effect.runPromise(
    Effect.scoped(main(process.argv[2]!, process.argv[3]!)).pipe(
      Effect.provideService(References.MinimumLogLevel, "Error")
    )
  )
}
