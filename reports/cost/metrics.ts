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
import { COST_KINDS, type CostKind, inlineDollarsPerByte, pricesOfRegion, requestDollars } from "./cost-model.ts"
import { type BucketCounters } from "#replication/quorum/bucket-state.ts"
import { LIST_PRICES, priceKindOf } from "./prices.ts"
import { costLimits } from "./limits.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"

const REQUEST_KINDS = COST_KINDS.filter((kind) => kind !== "storage")

type Priced = Pick<Topology, "regions" | "buckets">

const pricedBucketsOf = ({ buckets }: Priced) => buckets.map((each) => ({ ...each, kind: priceKindOf(each.location) }))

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
    return REQUEST_KINDS.map((kind) => ({
      attributes: { bucket: bucket.name, kind },
      dollars: () => dollarsOf(kind),
      rate: new CostRate(costLimits.costWindowMs)
    }))
  })
  const inline = {
    attributes: { bucket: "", kind: "inline" },
    dollars: () => own.inlineBytes * inlineListPriceOf(topology, region),
    rate: new CostRate(costLimits.costWindowMs)
  }
  const series = [...ofBuckets, inline]
  const sample = Effect.map(monotonicMs, (nowMs) => {
    for (const { rate, dollars } of series) rate.sample(nowMs, dollars())
  })
  yield* startBackgroundTask({ work: sample, pauseMs: costLimits.costSampleMs })
  const all = (valueOf: (one: (typeof series)[number]) => number) => (): ReadonlyArray<Observation> =>
    series.map((one) => ({ value: valueOf(one), attributes: one.attributes }))
  yield* observe(
    "meridian_cost_dollars",
    all((one) => one.dollars())
  )
  yield* observe(
    "meridian_cost_dollars_per_hour",
    all((one) => one.rate.perHour())
  )
})

/**
 * Computes dollars per hour over a sliding window, from samples of the total so far.
 *
 * Several collectors may read a gauge, each at its own interval, so the rate cannot be the difference from the previous
 * reading. Samples older than the window are dropped, except for the newest of them, which marks the start of the
 * window.
 */
export class CostRate {
  readonly #windowMs: number
  readonly #samples: Array<{ readonly atMs: number; readonly dollars: number }> = []

  constructor(windowMs: number) {
    this.#windowMs = windowMs
  }

  sample(atMs: number, dollars: number): void {
    this.#samples.push({ atMs, dollars })
    while (this.#samples.length > 2 && this.#samples[1]!.atMs <= atMs - this.#windowMs) this.#samples.shift()
  }

  /** Returns 0 until there are two samples. */
  perHour(): number {
    const first = this.#samples[0]
    const last = this.#samples.at(-1)
    if (first === undefined || last === undefined || last.atMs <= first.atMs) return 0
    return ((last.dollars - first.dollars) / (last.atMs - first.atMs)) * MS_PER_HOUR
  }
}

const MS_PER_HOUR = 3_600_000
