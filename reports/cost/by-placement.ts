/**
 * Divides a load by placement (core/model/topic-placement.ts), and adds the cost of each placement to an estimate
 * (estimate.ts) [pure].
 */
import { type OrProblem } from "#core/model/problem.ts"
import {
  ASYNC_PLACEMENT,
  bucketSetOf,
  parsePlacement,
  placementText,
  QUORUM_PLACEMENT,
  QUORUM_SET,
  type TopicPlacement
} from "#core/model/topic-placement.ts"
import { DEFAULT_INLINE_RATES, INLINE_CEILING_CONFIG } from "#core/config/inline-config.ts"
import { regularSegmentsPerSecond } from "#core/produce/flush-policy.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { placementCheckOf } from "#regions/placement-check.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { archiveLoadOf, runsPerSecond } from "./archive-load.ts"
import { addArchive, type Load, type Cost } from "./cost-model.ts"
import { type Basis, type CostReport, estimateMeasured, estimatePlanned, priceLoad } from "./estimate.ts"
import { type Measured, type PlacedWrites } from "./measured-load.ts"
import { writeLoad } from "./planned-load.ts"

export interface PlacementCost {
  readonly placement: string
  readonly bytesPerSecond: number
  readonly dollarsPerHour: number
}

export interface PlacedReport extends CostReport {
  /** The placement of a planned load. A measured load has none. */
  readonly placement: string | undefined
  /**
   * For a planned load, its whole cost with each placement that the topology can provide. For a measured load, the cost
   * of writing and storing each placement's share of it.
   */
  readonly placements: ReadonlyArray<PlacementCost>
  readonly consumedBytesPerSecond: number
  /** For a load that is planned as segments, the most that blocked producers can add to its cost. */
  readonly blockedPerHour?: number | undefined
}

const INLINE = "inline"
const DEFAULT_INLINE_RATE_MAX = produceLimits.inlineContendedUsage * DEFAULT_INLINE_RATES.ceiling
const INLINE_NOTE =
  "health probes and other background requests add about $1 a month for each agent, and inline writes may need a larger database"
const CEILING_NOTE = `this load needs a higher ${INLINE_CEILING_CONFIG} than the default, or a part of it goes to segments`
const LOCAL_NOTE = "all agents and consumers of a local topic are in its region: clients elsewhere add transfer"

export const planByPlacement = (basis: Basis): OrProblem<PlacedReport> => {
  const { options, topology, prices } = basis
  const isInline = options.inline === true
  const chosen = chosenPlacement(topology, options.placement)
  if (typeof chosen === "string") return chosen
  const inSegments = { ...basis, options: { ...options, inline: false } }
  const plan = (placement: TopicPlacement) =>
    withArchive(inSegments, estimatePlanned(inSegments.options, topologyOfPlacement(topology, placement)!, prices))
  const report = isInline ? withArchive(basis, planInline(basis, chosen)) : plan(chosen)
  if (typeof report === "string") return report
  const placements = possiblePlacements(topology).flatMap((placement): ReadonlyArray<PlacementCost> => {
    const other = plan(placement)
    return typeof other === "string" ? [] : [costOf(placementText(placement), other)]
  })
  const fanout = options.consumersFanout ?? agentRegions(topologyOfPlacement(topology, chosen)!.regions).length
  return {
    ...report,
    warnings: chosen.kind === "local" ? [...report.warnings, LOCAL_NOTE] : report.warnings,
    consumedBytesPerSecond: report.producedBytesPerSecond * fanout,
    placement: isInline ? INLINE : placementText(chosen),
    placements: isInline ? [...placements, costOf(INLINE, report)] : placements,
    blockedPerHour: isInline ? undefined : blockedDollarsPerHour(basis, chosen, report)
  }
}

/** Prices a part of the load. Gateways cost the same whichever parts use them, so no part is charged for them. */
const pricePart = (basis: Basis, load: Load, merges = 0): Cost =>
  priceLoad({ ...basis, options: { ...basis.options, betweenRegions: "direct" } }, load, merges)

/** The archive is priced on the whole topology, because it is in all regions even if the topics are pinned to one. */
const withArchive = (basis: Basis, report: OrProblem<CostReport>): OrProblem<CostReport> => {
  if (typeof report === "string") return report
  const { cost, segmentsPerSecond: segments, producedBytesPerSecond: bytes } = report
  const runs = runsPerSecond(segments, bytes, basis.options.partitions)
  const log =
    basis.options.inline === true ? { segments: 0, runs, inlineBytes: bytes } : { segments, runs, inlineBytes: 0 }
  const { perHour } = pricePart(basis, archiveLoadOf(basis.topology, log))
  // The archive's rows are deleted within minutes, and its index is tiny beside the records.
  return { ...report, cost: addArchive(cost, { ...perHour, storage: 0 }) }
}

const costOf = (placement: string, { producedBytesPerSecond, cost }: CostReport): PlacementCost => ({
  placement,
  bytesPerSecond: producedBytesPerSecond,
  dollarsPerHour: cost.totalPerHour
})

/** Only the sequencer's agent writes, namely packs, and consumers at the end of the log read no bucket. */
const planInline = ({ options, topology, prices }: Basis, placement: TopicPlacement): OrProblem<CostReport> => {
  if (placement.kind === "local") return "--inline cannot be combined with a local placement: remove one of the flags"
  const agents = options.agents ?? agentRegions(topology.regions).length
  const mibMax = (agents * topology.settings.inlineBytesPerSecond) / MiB
  if (options.produceMibPerSecond! > mibMax) {
    return `--inline: ${agents} agents write at most ${mibMax} MiB/s inline (inline.bytes.per.second): plan this load without the flag`
  }
  const packs = { ...options, agents: 1, consumersFanout: 0, flushIntervalMs: logLimits.recordPackIntervalMs }
  const settings = { ...topology.settings, segmentBytes: logLimits.packBytes }
  const isAboveBudget = options.produceMibPerSecond! * MiB > DEFAULT_INLINE_RATE_MAX
  const notes = isAboveBudget ? [INLINE_NOTE, CEILING_NOTE] : [INLINE_NOTE]
  const report = estimatePlanned(packs, { ...topology, settings }, prices)
  return typeof report === "string"
    ? report
    : { ...report, agents, basis: "planned, with inline writes", warnings: [...report.warnings, ...notes] }
}

/**
 * Returns the most that blocked producers add to a planned load: they use the whole default budget of
 * inline writes, and close as many segments early as they may.
 */
const blockedDollarsPerHour = (basis: Basis, placement: TopicPlacement, report: CostReport): number => {
  const earlyShare = basis.topology.settings.flushEarlyPercent / 100
  const early = Math.min(report.segmentsPerSecond, report.agents * regularSegmentsPerSecond(report.flush)) * earlyShare
  const bytes = placement.kind === "local" ? 0 : Math.min(report.producedBytesPerSecond, DEFAULT_INLINE_RATE_MAX)
  const packs = bytes === 0 ? 0 : Math.max(bytes / logLimits.packBytes, 1_000 / logLimits.recordPackIntervalMs)
  const topology = topologyOfPlacement(basis.topology, placement)!
  const region = agentRegions(topology.regions)[0]!
  const load = loadOfWrites(topology, [{ placement, region, segments: early + packs, bytes: 0 }])
  return pricePart({ ...basis, topology }, { ...load, inline: [{ region, bytes }] }).totalPerHour
}

export const measureByPlacement = (measured: Measured, basis: Basis): OrProblem<PlacedReport> => {
  const report = estimateMeasured(measured, basis)
  if (typeof report === "string") return report
  const written = measured.placements.filter(({ segments }) => segments > 0)
  const byPlacement = Map.groupBy(written, ({ placement }) => placementText(placement))
  const placements = [...byPlacement].flatMap(([placement, writes]): ReadonlyArray<PlacementCost> => {
    const topology = topologyOfPlacement(basis.topology, writes[0]!.placement)
    if (topology === undefined) return []
    const load = loadOfWrites(topology, writes)
    const { totalPerHour } = pricePart({ ...basis, topology }, load, report.merges)
    return [{ placement, bytesPerSecond: load.segmentBytes, dollarsPerHour: totalPerHour }]
  })
  return { ...report, placement: undefined, placements, consumedBytesPerSecond: measured.consumedBytes }
}

const problemOf = (topology: Topology, placement: TopicPlacement): string | undefined =>
  placementCheckOf(topology, new ActiveBucketSets(topology))(placement)

/** Returns the placement that `--placement` selects, or an error message. */
const chosenPlacement = (topology: Topology, text = "quorum"): OrProblem<TopicPlacement> => {
  const placement = parsePlacement(text)
  if (placement === undefined) return `--placement ${text}: give quorum, async or local:REGION`
  const problem = problemOf(topology, placement)
  return problem === undefined ? placement : `--placement ${text}: ${problem}`
}

const possiblePlacements = (topology: Topology): ReadonlyArray<TopicPlacement> =>
  [
    QUORUM_PLACEMENT,
    ASYNC_PLACEMENT,
    ...agentRegions(topology.regions).map((region) => ({ kind: "local", region }) as const)
  ].filter((placement) => problemOf(topology, placement) === undefined)

/**
 * Returns the part of the topology that stores topics with this placement, as a cluster of its own whose set `quorum` is
 * the placement's set. Returns undefined if the topology has no such set.
 */
const topologyOfPlacement = (topology: Topology, placement: TopicPlacement): Topology | undefined => {
  if (placement.kind !== "local") return topology
  const set = new ActiveBucketSets(topology).get(bucketSetOf(placement))
  if (set === undefined) return undefined
  return {
    ...topology,
    regions: topology.regions.filter(({ name }) => name === placement.region),
    buckets: topology.buckets.filter(({ region }) => region === placement.region),
    bucketSets: new Map([[QUORUM_SET, set]])
  }
}

/** Returns the load of writing these segments to each bucket of the topology's set `quorum`. */
const loadOfWrites = ({ bucketSets }: Topology, writes: ReadonlyArray<PlacedWrites>): Load => {
  const bytes = writes.reduce((sum, each) => sum + each.bytes, 0)
  const buckets = writes.flatMap((each) =>
    bucketSets.get(QUORUM_SET)!.buckets.map((bucket) => writeLoad(bucket, each.region, each.segments, each.bytes))
  )
  return { buckets, producedBytes: bytes, segmentBytes: bytes, betweenZones: [] }
}
