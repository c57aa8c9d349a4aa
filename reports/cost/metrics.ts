/**
 * Publishes the cost of an agent's bucket requests and inline writes as metrics, from its counters and at list prices.
 * Storage is not included.
 */
import { Effect, type Scope } from "effect"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type OpenedBucket } from "#replication/buckets/ownership.ts"
import {
  COST_KINDS,
  type CostKind,
  inlineDollarsPerByte,
  pricedBucketsOf,
  pricesOfRegion,
  requestDollars
} from "./cost-model.ts"
import { type BucketCounters } from "#replication/quorum/bucket-state.ts"
import { LIST_PRICES } from "./prices.ts"
import { costLimits } from "./limits.ts"
import { RateWindow } from "../status/rate-window.ts"

const REQUEST_KINDS = COST_KINDS.filter((kind) => kind !== "storage")

type Priced = Pick<Topology, "regions" | "buckets">

/** Returns the list price of a byte that an agent of the region commits inline. */
export const inlineListPriceOf = (topology: Priced, region: string): number =>
  inlineDollarsPerByte(
    topology.regions.map((each) => ({ hasAgents: hasAgents(each) })),
    pricesOfRegion(region, { buckets: pricedBucketsOf(topology), prices: LIST_PRICES })
  )

/** Samples the counters until the scope closes. */
export const observeCost = Effect.fnUntraced(function* (
  region: string,
  topology: Priced,
  opened: ReadonlyArray<Pick<OpenedBucket, "counters">>,
  relayed: Readonly<Record<string, Pick<BucketCounters, "relayedBytesSent">>>
): Effect.fn.Return<void, never, Metrics | Scope.Scope> {
  const { observe, counters: own } = yield* Metrics
  const priced = pricedBucketsOf(topology)
  const agent = pricesOfRegion(region, { buckets: priced, prices: LIST_PRICES })
  const ofBuckets = priced.flatMap((bucket) => {
    const counters = opened.find((candidate) => candidate.counters.bucket === bucket.name)?.counters
    if (counters === undefined) return []
    // The author of a relayed PUT pays for the transfer, and the agent that makes the request pays for the rest.
    const relayedBytesOf = (kind: CostKind): number =>
      kind === "transfer" ? (relayed[bucket.name]?.relayedBytesSent ?? 0) : 0
    const dollarsOf = (kind: CostKind): number =>
      requestDollars(
        {
          puts: counters.put.requests,
          gets: counters.get.requests + counters.head.requests,
          lists: counters.list.requests,
          putBytes: counters.put.bytes + relayedBytesOf(kind),
          getBytes: counters.get.bytes
        },
        { bucket: LIST_PRICES[bucket.kind], agent, isSameRegion: bucket.region === region }
      )[kind]
    return REQUEST_KINDS.map((kind) => ({ attributes: { bucket: bucket.name, kind }, dollars: () => dollarsOf(kind) }))
  })
  const inline = {
    attributes: { bucket: "", kind: "inline" },
    dollars: () => own.inlineBytes * inlineListPriceOf(topology, region)
  }
  const series = [...ofBuckets, inline]
  const window = new RateWindow(costLimits.costWindowMs / costLimits.costSampleMs + 1)
  const readDollars = (): Array<number> => series.map(({ dollars }) => dollars())
  const sample = Effect.map(monotonicMs, (nowMs) => window.addValues(nowMs, readDollars()))
  yield* startBackgroundTask({ work: sample, pauseMs: costLimits.costSampleMs })
  yield* observe("meridian_cost_dollars", () =>
    series.map(({ attributes, dollars }) => ({ value: dollars(), attributes }))
  )
  yield* observe("meridian_cost_dollars_per_hour", () =>
    window.valueRates().map((rate, index) => ({ value: rate * 3_600, attributes: series[index]!.attributes }))
  )
})
