/** Adds the cost of each placement to an estimate (estimate.ts) [pure]. */
import { type OrProblem } from "#core/model/problem.ts"
import { placementText, type TopicPlacement } from "#core/model/topic-placement.ts"
import { logLimits } from "#core/log/limits.ts"
import { MiB } from "#core/model/byte-units.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { type Basis, type CostReport, estimateMeasured, estimatePlanned, priceLoad } from "./estimate.ts"
import { type Measured } from "./measured-load.ts"
import { chosenPlacement, loadOfWrites, possiblePlacements, topologyOfPlacement } from "./placements.ts"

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
}

const INLINE = "inline"
const INLINE_NOTE =
  "health probes and other background requests add about $1 a month for each agent, and the database is not included"
const LOCAL_NOTE = "all agents and consumers of a local topic are in its region: clients elsewhere add transfer"

export const planByPlacement = ({ options, topology, prices }: Basis): OrProblem<PlacedReport> => {
  const chosen = chosenPlacement(topology, options.placement)
  if (typeof chosen === "string") return chosen
  const plan = (placement: TopicPlacement) =>
    estimatePlanned(options, topologyOfPlacement(topology, placement)!, prices)
  const report = options.inline === true ? planInline({ options, topology, prices }, chosen) : plan(chosen)
  if (typeof report === "string") return report
  const placements = possiblePlacements(topology).flatMap((placement): ReadonlyArray<PlacementCost> => {
    const other = plan(placement)
    return typeof other === "string" ? [] : [costOf(placementText(placement), other)]
  })
  const inline = options.inline === true ? [costOf(INLINE, report)] : []
  const warnings = chosen.kind === "local" ? [...report.warnings, LOCAL_NOTE] : report.warnings
  return {
    ...report,
    warnings,
    placement: options.inline === true ? INLINE : placementText(chosen),
    placements: [...placements, ...inline]
  }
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
  const report = estimatePlanned(packs, { ...topology, settings }, prices)
  return typeof report === "string"
    ? report
    : { ...report, agents, basis: "planned, with inline writes", warnings: [...report.warnings, INLINE_NOTE] }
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
    // Gateways cost the same whichever placements use them, so no placement is charged for them.
    const options = { ...basis.options, betweenRegions: "direct" } as const
    const { totalPerHour } = priceLoad({ ...basis, options, topology }, load, report.merges)
    return [{ placement, bytesPerSecond: load.segmentBytes, dollarsPerHour: totalPerHour }]
  })
  return { ...report, placement: undefined, placements }
}
