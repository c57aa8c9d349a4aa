/**
 * The agent whose CPU time measure-costs.ts measures. It is a process of its own with the product's Node flags. It
 * carries out its parent's orders, responds to each with a report, and exits with its parent.
 */
import { join } from "node:path"
import { Effect, Queue, References } from "effect"
import * as sqlite from "#backends/metadata/sqlite/store.ts"
import * as directory from "#backends/object/directory/store.ts"
import { make as instrument } from "#backends/object/instrumented.ts"
import * as s3 from "#backends/object/s3/store.ts"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { GiB } from "#core/model/byte-units.ts"
import { type ServerTls } from "#core/ports/network.ts"
import { configureBufferPool, threadsLayer } from "../../../bin/agent/threads.ts"
import { REGIONS, settingsOf, startAgent } from "../../integration/cluster.ts"
import { flushAll, merged } from "../../integration/rewritten-cluster.ts"
import { changeLimits } from "../../support/limits.ts"
import { ACCESS_KEY_ID, SECRET_ACCESS_KEY } from "../../peers/object-stores/s3-fake.ts"
import { untilEffect } from "../../support/until.ts"
import { BRIEF } from "../storage/merge-agent.ts"
import { realCpuMeter } from "./thread.ts"

export interface MeasuredAgentOptions {
  readonly name: string
  /** Agents with the same folder share their database and their directory buckets. */
  readonly dir: string
  readonly cacheBytes: number
  /** The agent writes each segment to this many buckets. */
  readonly buckets: number
  readonly workerThreads: number
  /**
   * With this field, clients use TLS and the buckets are on this S3 server. Without it, the buckets are directories.
   */
  readonly tls?: { readonly endpoint: string; readonly identity: ReturnType<ServerTls["identity"]> }
}

/** A topic with the configs `BRIEF` is not merged until the order `merge` removes them. */
export type Order = { readonly name: "report" | "flush" } | { readonly name: "merge"; readonly topic: string }

export interface Report {
  readonly port: number
  readonly tlsPort: number | undefined
  /** The CPU time of the main thread. */
  readonly threadMs: number
  readonly gets: number
}

const MEMORY_BYTES = 8 * GiB

const openBucket = ({ dir, tls }: MeasuredAgentOptions, name: string) =>
  tls === undefined
    ? directory.make({ bucket: name, directory: join(dir, name), fsync: false })
    : s3.make({
        name,
        location: { kind: "s3", bucket: name, prefix: "", endpoint: tls.endpoint, pathStyle: true },
        credentials: { accessKeyId: ACCESS_KEY_ID, secretAccessKey: SECRET_ACCESS_KEY }
      })

const main = Effect.fnUntraced(function* (options: MeasuredAgentOptions) {
  const { dir, tls } = options
  // The second merge never becomes due, so that each byte is merged once.
  changeLimits({ rewriteCheckMs: 200, mergePeriodDelays: 1e14 })
  const names = REGIONS.slice(0, options.buckets)
  const stores = yield* Effect.forEach(names, (name) =>
    Effect.map(openBucket(options, name), (store) => ({ name, region: name, zone: name, ...instrument(store) }))
  )
  const metadata = yield* sqlite.make({ file: join(dir, "metadata.db"), fsync: false })
  const agent = yield* startAgent({
    name: options.name,
    region: REGIONS[0],
    settings: settingsOf({
      "memory.bytes": MEMORY_BYTES,
      "cache.bytes": options.cacheBytes,
      "merge.delay.ms": 1,
      "log.poll.interval.ms": 1_000,
      "rewrite.bytes.per.second": 4 * GiB
    }),
    metadata,
    stores,
    bucketSet: { buckets: names, writes: names.length, failureDomain: "region" },
    isRewriting: true,
    cachesWrites: true,
    ...(tls && { protocols: ["SSL"], tlsIdentity: () => tls.identity })
  })
  const { log } = agent
  const cluster = { agents: [agent], metadata }
  yield* untilEffect("the log has the newest format level", () => log.state.formatLevel === FORMAT_LEVEL)

  const orders = yield* Queue.unbounded<Order>()
  process.on("message", (order) => Queue.offerUnsafe(orders, order as Order))
  for (;;) {
    const [threadMs, gets] = [realCpuMeter(), stores[0]!.counters.get.requests]
    process.send!({ port: agent.port, tlsPort: agent.ports.SSL, threadMs, gets } satisfies Report)
    const order = yield* Queue.take(orders)
    if (order.name === "flush") yield* flushAll(cluster)
    if (order.name !== "merge") continue
    const resource = { type: "topic", name: log.state.topicByName(order.topic)!.topicId } as const
    yield* log.submit({ kind: "configure", resource, before: Object.entries(BRIEF), after: [] })
    yield* merged(cluster, order.topic, 1, 600_000)
  }
})

if (import.meta.main) {
  process.once("disconnect", () => process.exit(1))
  const options = JSON.parse(process.argv[2]!) as MeasuredAgentOptions
  const settings = settingsOf({ "memory.bytes": MEMORY_BYTES, "worker.threads": options.workerThreads })
  await Effect.andThen(configureBufferPool(settings), main(options)).pipe(
    Effect.scoped,
    Effect.provide(threadsLayer(settings)),
    Effect.provideService(References.MinimumLogLevel, "Error"),
    Effect.runPromise
  )
}
