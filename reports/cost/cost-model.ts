/**
 * Computes the cost of bucket requests, transfer and storage [pure]. The units are dollars, GiB and hours, and a month
 * has 730 hours.
 *
 * All costs are linear, so the same function works for counters (dollars so far) and for rates (dollars per second).
 * Transfer is billed where the bytes leave: for a PUT by the cloud of the agent's region, and for a GET by the cloud of
 * the bucket. Transfer between an agent and a bucket of its own region is free, whichever zones they are in.
 */
import { GiB } from "#core/model/byte-units.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { type PriceKind, priceKindOf, type PriceTable, type Prices } from "./prices.ts"

export const HOURS_PER_MONTH = 730
const SECONDS_PER_HOUR = 3_600

export const COST_KINDS = ["put", "get", "list", "transfer", "storage"] as const
export type CostKind = (typeof COST_KINDS)[number]
type Dollars = Readonly<Record<CostKind, number>>

/** The requests to one bucket over some period. A HEAD counts as a GET. */
interface Requests {
  readonly puts: number
  readonly gets: number
  readonly lists: number
  readonly putBytes: number
  readonly getBytes: number
}

export interface PricedBucket {
  readonly name: string
  readonly region: string
  readonly kind: PriceKind
}

/** The requests per second from the agents of one region to one bucket. */
export interface BucketLoad extends Requests {
  readonly bucket: string
  readonly agentRegion: string
}

/** The load per second. */
export interface Load {
  readonly buckets: ReadonlyArray<BucketLoad>
  /** The bytes of record batches, counted once regardless of the number of buckets that they are written to. */
  readonly producedBytes: number
  /** The bytes of whole segments, also counted once. */
  readonly segmentBytes: number
  /** The bytes of blocks that agents send to each other across the zones of a region. */
  readonly betweenZones: ReadonlyArray<{ readonly region: string; readonly bytes: number }>
  /** The bytes that the agents of each region commit inline. Their packs are in `buckets`. */
  readonly inline?: ReadonlyArray<{ readonly region: string; readonly bytes: number }>
}

/** How agents reach the buckets of other regions. */
export interface BetweenRegions {
  readonly way: "direct" | "interface-endpoints" | "nat"
  /** All regions of the topology. Each zone has its own gateway or endpoint. */
  readonly regions: ReadonlyArray<{ readonly name: string; readonly zones: number; readonly hasAgents: boolean }>
}

interface CostBasis {
  readonly buckets: ReadonlyArray<PricedBucket>
  readonly prices: PriceTable
  /** How long records are retained. */
  readonly retentionHours: number
  /** How long garbage stays in the buckets after the retention time. The default is 0. */
  readonly gcDelayHours?: number
  /**
   * How often each byte is merged on average. Every version of a byte eventually becomes garbage. A value between 0 and
   * 1 means that only some topics are merged. The default is 0.
   */
  readonly merges?: number
  /** Describes tiering, if segments move from the buckets that they are first written to. */
  readonly moves?: CostedMoves | undefined
  /** By default, agents reach other regions directly. */
  readonly betweenRegions?: BetweenRegions
}

export interface CostedMoves {
  readonly from: ReadonlyArray<string>
  readonly to: ReadonlyArray<string>
  /** How long a segment stays in the buckets that it was first written to. */
  readonly holdHours: number
}

interface BucketCost {
  readonly bucket: PricedBucket
  /** The requests per second from the agents of all regions. */
  readonly requests: Requests
  readonly storedBytes: number
  readonly perHour: Dollars
}

export interface Cost {
  readonly buckets: ReadonlyArray<BucketCost>
  /** The cost of blocks that are sent between zones. It is included in `perHour.transfer`. */
  readonly betweenZonesPerHour: number
  /**
   * The cost of gateways or endpoints to other regions, with their traffic. It is also included in `perHour.transfer`.
   */
  readonly betweenRegionsPerHour: number
  /** The transfer of inline bytes through the commit log. It is included in `perHour`. */
  readonly inlinePerHour: number
  /** The archive's part of `perHour` in a plan. A measurement has the archive's requests in `buckets` instead. */
  readonly archivePerHour?: number
  readonly perHour: Dollars
  readonly totalPerHour: number
  /** Undefined if nothing is produced. */
  readonly perGibProduced: number | undefined
}

/** `priceAs` replaces the kind of local buckets, which are free. */
export const pricedBucketsOf = (
  { buckets }: Pick<Topology, "buckets">,
  priceAs: PriceKind = "local"
): ReadonlyArray<PricedBucket> =>
  buckets.map(({ name, region, location }) => {
    const kind = priceKindOf(location)
    return { name, region, kind: kind === "local" ? priceAs : kind }
  })

/** Returns the prices of the region's cloud, or the `local` prices if the region has no cloud bucket. */
export const pricesOfRegion = (region: string, { buckets, prices }: Pick<CostBasis, "buckets" | "prices">): Prices =>
  prices[buckets.find((bucket) => bucket.region === region && prices[bucket.kind].cloud !== "none")?.kind ?? "local"]

/** Returns the cost of requests. The storage cost is 0, because it cannot be derived from requests. */
export const requestDollars = (
  requests: Requests,
  { bucket, agent, isSameRegion }: { readonly bucket: Prices; readonly agent: Prices; readonly isSameRegion: boolean }
): Dollars => ({
  put: (requests.puts / 1_000) * bucket.put + (requests.putBytes / GiB) * bucket.upload,
  get: (requests.gets / 1_000) * bucket.get + (requests.getBytes / GiB) * bucket.retrieval,
  list: (requests.lists / 1_000) * bucket.list,
  transfer: isSameRegion
    ? 0
    : (requests.putBytes / GiB) * leaving(agent, bucket) + (requests.getBytes / GiB) * leaving(bucket, agent),
  storage: 0
})

export const computeCost = (load: Load, basis: CostBasis): Cost => {
  const buckets = basis.buckets.map((bucket) => bucketCost(bucket, load, basis))
  const betweenZonesPerHour = sumOf(
    load.betweenZones,
    ({ region, bytes }) => (bytes / GiB) * SECONDS_PER_HOUR * pricesOfRegion(region, basis).otherZone
  )
  const betweenRegionsPerHour = wayDollarsPerHour(load, basis)
  const inlinePriceIn = (region: string): number =>
    inlineDollarsPerByte(basis.betweenRegions?.regions ?? [], pricesOfRegion(region, basis))
  const inlinePerHour = sumOf(
    load.inline ?? [],
    ({ region, bytes }) => bytes * SECONDS_PER_HOUR * inlinePriceIn(region)
  )
  const network = { ...NOTHING, transfer: betweenZonesPerHour + betweenRegionsPerHour + inlinePerHour }
  const perHour = buckets.reduce<Dollars>((sum, bucket) => plus(sum, bucket.perHour), network)
  const totalPerHour = total(perHour)
  const producedGib = (load.producedBytes / GiB) * SECONDS_PER_HOUR
  const perGibProduced = producedGib > 0 ? totalPerHour / producedGib : undefined
  return { buckets, betweenZonesPerHour, betweenRegionsPerHour, inlinePerHour, perHour, totalPerHour, perGibProduced }
}

export const addArchive = (cost: Cost, archive: Dollars): Cost => {
  const perHour = plus(cost.perHour, archive)
  const growth = cost.totalPerHour > 0 ? total(perHour) / cost.totalPerHour : 1
  const perGibProduced = cost.perGibProduced && cost.perGibProduced * growth
  return { ...cost, archivePerHour: total(archive), perHour, totalPerHour: total(perHour), perGibProduced }
}

/** The database is assumed to have a replica in at most this many other regions. */
const REMOTE_REPLICAS_MAX = 2

/**
 * Returns the cost of one byte that an agent with these prices commits inline. Before its pack, the byte travels to the
 * sequencer, to the database's replicas, and to each other region that has agents. The sequencer is equally likely to
 * be in each of those regions.
 */
export const inlineDollarsPerByte = (
  regions: ReadonlyArray<{ readonly hasAgents: boolean }>,
  agent: Prices
): number => {
  const others = Math.max(0, regions.filter(({ hasAgents }) => hasAgents).length - 1)
  const crossings = others / (others + 1) + Math.min(REMOTE_REPLICAS_MAX, Math.max(0, regions.length - 1)) + others
  return (crossings * agent.otherRegion) / GiB
}

export const total = (dollars: Dollars): number => sumOf(COST_KINDS, (kind) => dollars[kind])

/**
 * Returns the hourly cost of NAT gateways or endpoints. NAT gateways are in the agents' region, and carry all traffic
 * to other regions. Endpoints are in the buckets' region, and serve only agents of the same cloud. Both charge for
 * bytes in either direction, and for every hour even without traffic.
 */
const wayDollarsPerHour = (load: Load, basis: CostBasis): number => {
  const { way, regions } = basis.betweenRegions ?? { way: "direct", regions: [] }
  if (way === "direct") return 0
  const gateways = new Map<string, number>()
  let bytesDollars = 0
  for (const agents of regions.filter(({ hasAgents }) => hasAgents)) {
    const own = pricesOfRegion(agents.name, basis)
    for (const bucket of basis.buckets) {
      const far = basis.prices[bucket.kind]
      if (bucket.region === agents.name || (way !== "nat" && far.cloud !== own.cloud)) continue
      const [at, perHour, perGib] =
        way === "nat" ? [agents.name, own.natHour, own.nat] : [bucket.region, far.endpointHour, far.endpoint]
      const zones = regions.find(({ name }) => name === at)!.zones
      // S3 and S3 Express need separate endpoints.
      gateways.set(way === "nat" ? at : `${at} ${bucket.kind}`, zones * perHour)
      for (const { bucket: name, agentRegion, putBytes, getBytes } of load.buckets) {
        if (name === bucket.name && agentRegion === agents.name) bytesDollars += ((putBytes + getBytes) / GiB) * perGib
      }
    }
  }
  return gateways.values().reduce((sum, dollars) => sum + dollars, bytesDollars * SECONDS_PER_HOUR)
}

const bucketCost = (bucket: PricedBucket, load: Load, basis: CostBasis): BucketCost => {
  const prices = basis.prices[bucket.kind]
  const requests = { puts: 0, gets: 0, lists: 0, putBytes: 0, getBytes: 0 }
  let perSecond: Dollars = NOTHING
  for (const from of load.buckets) {
    if (from.bucket !== bucket.name) continue
    for (const field of Object.keys(requests) as ReadonlyArray<keyof Requests>) requests[field] += from[field]
    const agent = pricesOfRegion(from.agentRegion, basis)
    const isSameRegion = from.agentRegion === bucket.region
    perSecond = plus(perSecond, requestDollars(from, { bucket: prices, agent, isSameRegion }))
  }
  const storedBytes = storedBytesOf(bucket, requests.putBytes, load, basis)
  const storage = ((storedBytes / GiB) * prices.storage) / HOURS_PER_MONTH
  return { bucket, requests, storedBytes, perHour: { ...times(perSecond, SECONDS_PER_HOUR), storage } }
}

/**
 * Returns the bytes stored in the steady state, in which as much is deleted as is written. Garbage is billed during the
 * garbage collection delay, and for as long as the store retains deleted objects.
 */
const storedBytesOf = (
  { name, kind }: PricedBucket,
  putBytes: number,
  { segmentBytes }: Load,
  { moves, retentionHours, prices, gcDelayHours = 0, merges = 0 }: CostBasis
): number => {
  const deletedHours = prices[kind].deletedDays * HOURS_PER_DAY
  const writes = 1 + merges
  // With merging, `putBytes` also includes merge outputs, which replace existing data and are written in bursts. The
  // rate of new data is therefore capped at `segmentBytes`, the rate at which producers' segments are written.
  const newBytes = merges > 0 ? Math.min(putBytes, segmentBytes) : putBytes
  if (moves?.from.includes(name) === true) {
    const hours = Math.min(moves.holdHours, retentionHours + gcDelayHours) + deletedHours
    return newBytes * writes * hours * SECONDS_PER_HOUR
  }
  // Every segment eventually moves to each tiering target, so a target's size follows from the rate at which segments
  // are written, not from the moves that were measured.
  const bytes = moves?.to.includes(name) === true ? segmentBytes : newBytes
  // If only some topics are merged, their original bytes stay in the segments that they share with the other topics.
  const liveCopies = merges < 1 ? writes : 1
  return bytes * (liveCopies * retentionHours + writes * (gcDelayHours + deletedHours)) * SECONDS_PER_HOUR
}

const HOURS_PER_DAY = 24

const NOTHING: Dollars = { put: 0, get: 0, list: 0, transfer: 0, storage: 0 }

const leaving = (from: Prices, to: Prices): number => (from.cloud === to.cloud ? from.otherRegion : from.otherCloud)

const of = (dollarsOf: (kind: CostKind) => number): Dollars =>
  Object.fromEntries(COST_KINDS.map((kind) => [kind, dollarsOf(kind)])) as unknown as Dollars

const plus = (left: Dollars, right: Dollars): Dollars => of((kind) => left[kind] + right[kind])

const times = (dollars: Dollars, factor: number): Dollars => of((kind) => dollars[kind] * factor)
