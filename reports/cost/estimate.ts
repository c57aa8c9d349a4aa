/**
 * Estimates what the buckets of a topology cost at a measured or planned load, with notes on what the figures omit
 * [pure].
 */
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { durationText, plural } from "#core/model/text/formatting.ts"
import { agentRegions, hasAgents } from "#regions/topology/agent-regions.ts"
import { type Topology, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { isRetainedTooBriefly } from "#replication/rewrite/merge/merge-backlog.ts"
import { allowanceOf, regionsWithoutAgentsOf } from "#replication/rewrite/merge/transfer-allowance.ts"
import { type OrProblem } from "#core/model/problem.ts"
import {
  type BetweenRegions,
  type Cost,
  type CostedMoves,
  computeCost,
  HOURS_PER_MONTH,
  type Load,
  type PricedBucket,
  pricedBucketsOf
} from "./cost-model.ts"
import { type Measured } from "./measured-load.ts"
import {
  type AgentWrites,
  type FlushPolicy,
  longerIntervalMs,
  mergeLoadOf,
  plannedLoad,
  putsLeft,
  segmentsPerSecond
} from "./planned-load.ts"
import { LIST_PRICES, type PriceKind, type PriceTable } from "./prices.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

/**
 * The inputs of an estimate. They correspond to the flags of `meridian cost`, and error messages refer to them by those
 * flags.
 */
export interface CostOptions {
  readonly seconds: number
  readonly produceMibPerSecond: number | undefined
  readonly agents: number | undefined
  readonly partitions?: number | undefined
  readonly placement?: string | undefined
  readonly inline?: boolean
  readonly consumersFanout: number | undefined
  readonly flushIntervalMs: number | undefined
  readonly retentionHours: number
  readonly priceAs: PriceKind | undefined
  readonly betweenRegions: BetweenRegions["way"]
}

export interface CostReport {
  /** A description of how the load was determined: measured or planned. */
  readonly basis: string
  /** Notes on what the figures omit, and on how the real bill may differ. */
  readonly warnings: ReadonlyArray<string>
  readonly cost: Cost
  readonly betweenRegions: BetweenRegions["way"]
  readonly producedBytesPerSecond: number
  readonly agents: number
  /** The segments per second that all agents together write for producers. */
  readonly segmentsPerSecond: number
  /** How often each byte is merged on average. */
  readonly merges: number
  readonly prices: PriceTable
  readonly retentionHours: number
  readonly flush: { readonly flushIntervalMs: number; readonly putBudgetPerSecond: number }
  /** The saving that a longer flush interval would bring. */
  readonly longer: { readonly flushIntervalMs: number; readonly putsLeft: number }
}

export interface Basis {
  readonly options: CostOptions
  readonly topology: Topology
  readonly prices: PriceTable
}

/** Returns an error message if the measured agents do not use this topology. */
export const estimateMeasured = ({ load, agents, unseen }: Measured, basis: Basis): OrProblem<CostReport> => {
  const { options, topology } = basis
  const known = topology.buckets.map(({ name }) => name)
  const stranger = load.buckets.find(({ bucket }) => !known.includes(bucket))
  if (stranger !== undefined) {
    return `--from: the agents use a bucket ${stranger.bucket}, but the topology has ${known.join(", ")}: give the agents' topology with --config`
  }
  const running = [...agents, ...unseen]
  const silent = agentRegions(topology.regions).filter((name) => !running.some(({ region }) => region === name))
  const { share: merges, notes } = mergedShareOf(basis, load.producedBytes, running)
  const warnings = [
    ...unseen.map(
      ({ region, alive, queried }) =>
        `${region} has ${plural(alive, "agent")} and ${queried} ${queried === 1 ? "was" : "were"} queried, so the load of the others is missing: list all of them in --from`
    ),
    ...silent.map((name) => `no agent of ${name} was queried: if the region has agents, their load is missing`),
    ...movesWarnings(load, topology.bucketSets.get(QUORUM_SET)!),
    ...(isMerged(options, topology) ? [MERGE_BURSTS] : []),
    ...notes
  ]
  return estimate(basis, { basis: `measured for ${options.seconds} s`, load, agents, merges, warnings })
}

const MERGE_BURSTS =
  "merge requests are priced as measured, but they come in bursts that are minutes apart: measure for longer (--for)"

/**
 * Segments move minutes after they are written, so a short measurement may see more or fewer moves than the average.
 */
const movesWarnings = (load: Load, { moves }: TopologyBucketSet): ReadonlyArray<string> =>
  (moves?.to ?? []).flatMap((target) => {
    const moved = load.buckets.reduce((sum, { bucket, putBytes }) => (bucket === target ? sum + putBytes : sum), 0)
    if (Math.abs(moved - load.segmentBytes) <= load.segmentBytes * MOVES_DIFFER) return []
    const rates = `${mibOf(moved)} MiB/s moved to ${target} during the measurement, and ${mibOf(load.segmentBytes)} MiB/s were written`
    return `${rates}: tiering requests are priced as measured, but segments move in batches about 12 minutes after they are written: measure later, or for longer (--for)`
  })

/** The tolerated difference between moved and written bytes, as a fraction of the written bytes. */
const MOVES_DIFFER = 0.2

const mibOf = (bytes: number): string => (bytes / MiB).toFixed(3)

/** Returns an error message if an input for the planned load is missing. */
export const estimatePlanned = (
  options: CostOptions,
  topology: Topology,
  prices: PriceTable
): OrProblem<CostReport> => {
  const regions = agentRegions(topology.regions)
  const set = topology.bucketSets.get(QUORUM_SET)!
  const agentCount = options.agents ?? regions.length
  const producedBytesPerSecond = options.produceMibPerSecond! * MiB
  const policy = policyOf(options, topology)
  const agentBytes = producedBytesPerSecond / agentCount
  const agent = { segments: segmentsPerSecond(agentBytes, policy), bytes: agentBytes }
  if (!Number.isFinite(agent.segments)) {
    return (
      `flush.interval.ms is 0 and there is no put.budget.per.second in the topology, so how often agents write ` +
      "depends on their buckets: give --flush-interval"
    )
  }
  const basis = { options, topology, prices }
  const { share, notes } = mergedShareOf(basis, producedBytesPerSecond, [])
  const merging = mergeLoadOf(topology.settings, {
    bytesPerSecond: producedBytesPerSecond,
    segmentsPerSecond: agentCount * agent.segments,
    partitions: options.partitions,
    retentionMs: options.retentionHours * MS_PER_HOUR,
    share
  })
  const load = plannedLoad({
    producedBytesPerSecond,
    agents: agentCount,
    consumersFanout: options.consumersFanout ?? regions.length,
    regions,
    buckets: topology.buckets.filter(({ name }) => set.buckets.includes(name)),
    movesTo: topology.buckets.filter(({ name }) => set.moves?.to.includes(name)),
    policy,
    merging
  })
  const inline = [{ region: regions[0]!, bytes: producedBytesPerSecond }]
  return estimate(basis, {
    basis: `planned, with flush.interval.ms ${policy.flushIntervalMs}`,
    load: options.inline === true ? { ...load, inline } : load,
    agents: Array.from({ length: agentCount }, () => agent),
    merges: merging === undefined ? 0 : merging.bytes / producedBytesPerSecond,
    warnings: notes
  })
}

interface Workload extends Pick<CostReport, "basis" | "warnings" | "merges"> {
  readonly load: Load
  readonly agents: ReadonlyArray<AgentWrites>
}

const estimate = (
  { options, topology, prices }: Basis,
  { basis, load, agents, merges, warnings }: Workload
): CostReport => {
  const policy = policyOf(options, topology)
  const { retentionHours } = options
  const moves = costedMoves(topology)
  const longerMs = longerIntervalMs(policy.flushIntervalMs)
  const cost = priceLoad({ options, topology, prices }, load, merges)
  const buckets = cost.buckets.map(({ bucket }) => bucket)
  return {
    basis,
    betweenRegions: options.betweenRegions,
    warnings: [
      ...warnings,
      ...(options.priceAs === undefined ? [] : [`local buckets are priced as ${options.priceAs}`]),
      storageNote(options, topology),
      ...deletedNotes(buckets, prices),
      ...wayNotes(options.betweenRegions, buckets),
      ...(moves === undefined ? [] : [tieringNote(moves)])
    ],
    cost,
    producedBytesPerSecond: load.producedBytes,
    agents: agents.length,
    segmentsPerSecond: agents.reduce((sum, { segments }) => sum + segments, 0),
    merges,
    prices,
    retentionHours,
    flush: policy,
    longer: { flushIntervalMs: longerMs, putsLeft: putsLeft(agents, policy, longerMs) }
  }
}

export const priceLoad = ({ options, topology, prices }: Basis, load: Load, merges: number): Cost => {
  const regions = topology.regions.map((region) => ({
    name: region.name,
    zones: Math.max(1, region.zones.length),
    hasAgents: hasAgents(region)
  }))
  return computeCost(load, {
    buckets: pricedBucketsOf(topology, options.priceAs),
    prices,
    retentionHours: options.retentionHours,
    merges,
    gcDelayHours: topology.settings.freeDelayMs / MS_PER_HOUR,
    moves: costedMoves(topology),
    betweenRegions: { way: options.betweenRegions, regions }
  })
}

const isMerged = ({ retentionHours }: CostOptions, { settings: { mergeDelayMs } }: Topology): boolean =>
  mergeDelayMs > 0 && !isRetainedTooBriefly(retentionHours * MS_PER_HOUR, mergeDelayMs)

/** Returns the share of the produced bytes that are merged, and notes about regions without agents. */
const mergedShareOf = (
  { options, topology }: Basis,
  producedBytesPerSecond: number,
  agents: ReadonlyArray<{ readonly region: string }>
): { readonly share: number; readonly notes: ReadonlyArray<string> } => {
  if (!isMerged(options, topology)) return { share: 0, notes: [] }
  const regions = regionsWithoutAgentsOf(topology, agents).join(", ")
  if (regions === "") return { share: 1, notes: [] }
  const share = Math.min(1, allowanceOf(producedBytesPerSecond, topology.settings) / producedBytesPerSecond)
  const limited = `so merge.transfer.percent limits merging to at most ${Math.round(100 * share)} % of the produced bytes`
  const effect = share < 1 ? limited : "so merged segments are sent there, as far as merge.transfer.percent allows"
  const remedy = "agents with --roles background there would merge everything without transfer"
  return { share, notes: [`no agent runs in ${regions}, ${effect}: ${remedy}`] }
}

const storageNote = (options: CostOptions, topology: Topology): string => {
  const { freeEnabled, freeDelayMs } = topology.settings
  const garbage = isMerged(options, topology) ? "deleted records and merged segments" : "deleted records"
  return (
    `storage covers ${options.retentionHours} h of this load, plus ${garbage} for ${durationText(freeDelayMs)} (storage.free.delay.ms)` +
    (freeEnabled ? "" : "; but storage.free.enable is false, so storage grows without limit")
  )
}

const tieringNote = ({ from, to, holdHours }: CostedMoves): string =>
  `segments stay in ${from.join(", ")} for ${Math.round(holdHours * 60)} min, and in ${to.join(", ")} after that`

const AZURE_NOTE =
  "Azure's buckets have no IPv6 address: agents in private subnets reach them through NAT, which only the whole bill includes"
const ENDPOINTS_NOTE =
  "endpoints reach only buckets in the agents' own cloud: the route to other clouds is not included"

const wayNotes = (way: BetweenRegions["way"], buckets: ReadonlyArray<PricedBucket>): ReadonlyArray<string> => {
  const clouds = new Set(buckets.map(({ kind }) => LIST_PRICES[kind].cloud))
  if (way === "nat" || !clouds.has("aws")) return []
  if (way === "direct") return clouds.has("azure") ? [AZURE_NOTE] : []
  return clouds.size > 1 ? [ENDPOINTS_NOTE] : []
}

const deletedNotes = (buckets: ReadonlyArray<PricedBucket>, prices: PriceTable): ReadonlyArray<string> =>
  [...new Set(buckets.map(({ kind }) => kind))].flatMap((kind) => {
    const { deletedDays } = prices[kind]
    if (deletedDays === 0) return []
    return `${kind} retains and bills deleted objects for ${deletedDays} days, which is included in storage: \`meridian buckets check --config FILE\` shows whether your bucket does, and \`"deletedDays"\` in --prices changes the assumption`
  })

/**
 * Returns the tiering inputs of the cost model. `holdHours` includes the delay between copying a segment and deleting
 * it from its original buckets.
 */
const costedMoves = ({ bucketSets }: Topology): CostedMoves | undefined => {
  const { buckets: from, moves } = bucketSets.get(QUORUM_SET)!
  const graceMs = limits.zoneGraceMs + limits.zoneCheckMs
  return moves && { from, to: moves.to, holdHours: (moves.holdMs + graceMs) / MS_PER_HOUR }
}

const MS_PER_HOUR = 3_600_000

const policyOf = (options: CostOptions, { settings }: Topology): FlushPolicy => ({
  flushIntervalMs: options.flushIntervalMs ?? settings.flushIntervalMs,
  putBudgetPerSecond: settings.putBudgetPerSecond,
  segmentBytes: settings.segmentBytes
})

/** Returns the monthly cost of PUT requests, counting at most `putsMax` per second in each bucket. */
export const putsPerMonth = ({ cost, prices }: CostReport, putsMax: number): number =>
  sumOf(cost.buckets, ({ bucket, requests }) => (Math.min(requests.puts, putsMax) / 1_000) * prices[bucket.kind].put) *
  3_600 *
  HOURS_PER_MONTH

/**
 * Returns the monthly saving of the longer flush interval. The interval changes only the number of PUTs for produced
 * records. The bytes written and the requests of merges stay the same.
 */
export const savedPerMonth = (report: CostReport): number =>
  putsPerMonth(report, report.segmentsPerSecond) * (1 - report.longer.putsLeft)
