/**
 * Distinguishes regions with agents from regions with buckets only [pure].
 *
 * A region with `agents: false` is only a failure domain of the quorum. It has no clients and never runs the sequencer.
 * Its lack of agents is not reported as an outage. It may have agents whose only role is `background`, which merge and
 * repair its bucket without transferring the data to another region.
 */
import { didYouMean } from "#core/config/problem.ts"

export interface TopologyRegion {
  readonly name: string
  /** If the list is empty, the region itself is its only zone. */
  readonly zones: ReadonlyArray<string>
  /** This field is `false` for a region that has buckets but serves no clients. Otherwise it is absent. */
  readonly agents?: false
}

export type NamedRegion = Pick<TopologyRegion, "name" | "agents">

export const hasAgents = ({ agents }: NamedRegion): boolean => agents !== false

/** Returns the names of the regions with agents, in the topology's order. */
export const agentRegions = (regions: ReadonlyArray<NamedRegion>): ReadonlyArray<string> =>
  regions.filter(hasAgents).map(({ name }) => name)

export const isBucketsOnly = (regions: ReadonlyArray<NamedRegion>, name: string): boolean =>
  regions.some((region) => region.name === name && !hasAgents(region))

export const bucketsOnlyText = (regions: ReadonlyArray<NamedRegion>, name: string): string =>
  `${JSON.stringify(name)} has buckets only (\`agents: false\`): agents run in ${agentRegions(regions).join(", ")}`

/** Returns an error message unless `name` is a region with agents. */
export const agentRegionFault = (regions: ReadonlyArray<NamedRegion>, name: string): string | undefined => {
  const names = agentRegions(regions)
  if (names.includes(name)) return undefined
  if (isBucketsOnly(regions, name)) return bucketsOnlyText(regions, name)
  return notAmong("regions", name, names)
}

export const notAmong = (things: "regions" | "buckets", name: string, names: ReadonlyArray<string>): string =>
  `${JSON.stringify(name)} is not among the ${things}${didYouMean(name, names)}: they are ${names.join(", ")}`
