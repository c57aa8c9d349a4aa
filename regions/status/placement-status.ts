/** Builds the status of each placement, its problems, and what the loss of a region would do to it [pure]. */
import { logLimits } from "#core/log/limits.ts"
import { type RegionRisk } from "#core/log/state/segment-risks.ts"
import { bucketSetOf, parsePlacement } from "#core/model/topic-placement.ts"
import { deriveLocalSets } from "../local-sets.ts"
import { countFailureDomains, type Topology } from "../topology/topology.ts"
import { type Reporter } from "./agent-report.ts"
import { type MoveStatus, type PlacementStatus, type RegionLoss, type StatusProblem } from "./cluster-status.ts"
import { statusLimits } from "./limits.ts"
import { type TopicFacts } from "./log-facts.ts"
import { sumOfTraffic } from "./traffic.ts"
import { bytesText, plural, sinceOf } from "./words.ts"

export interface PlacementFacts {
  readonly risks: ReadonlyArray<RegionRisk>
  readonly moves: ReadonlyArray<MoveStatus>
  /** The regions with an agent that is not a member, but serves pinned topics (regions/pinned-lease.ts). */
  readonly leasedRegions: ReadonlyArray<string>
}

interface Known extends Pick<PlacementFacts, "risks" | "leasedRegions"> {
  readonly topology: Pick<Topology, "buckets" | "bucketSets">
  readonly topics: ReadonlyArray<TopicFacts>
  /** The reports of the production agents, and of all agents. */
  readonly reports: ReadonlyArray<Reporter>
  readonly allReports: ReadonlyArray<Reporter>
  /** Whether quorum topics can be written, and whether the commit log accepts entries at all. */
  readonly quorumWrites: RegionLoss["writes"]
  readonly whyNoCommits: string | null
}

/** Returns `quorum`, followed by the other placements that are in use. */
export const placementsOf = (known: Known): ReadonlyArray<PlacementStatus> => {
  const byPlacement = Map.groupBy(known.topics, ({ placement = "quorum" }) => placement)
  const bytesAtRisk = known.risks.reduce((sum, { bytes }) => sum + bytes, 0)
  const names = new Set(["quorum", ...(bytesAtRisk > 0 ? ["async"] : []), ...[...byPlacement.keys()].toSorted()])
  const traffic = known.allReports.flatMap(({ report }) => report.topics)
  return Array.from(names, (placement) => {
    const topics = byPlacement.get(placement) ?? []
    const own = new Set(topics.map(({ name }) => name))
    const why = whyNoWrites(known, placement)
    return {
      placement,
      topics: topics.length,
      inlineTopics: topics.filter(({ isInline }) => isInline).length,
      ...sumOfTraffic(traffic.filter(({ name }) => own.has(name))),
      writes: { goOn: why === null, why },
      bytesAtRisk: placement === "async" ? bytesAtRisk : null
    }
  })
}

const whyNoWrites = (known: Known, text: string): string | null => {
  const { topology, reports, quorumWrites, whyNoCommits, leasedRegions } = known
  const placement = parsePlacement(text)!
  if (placement.kind === "quorum" || whyNoCommits !== null) return whyNoCommits ?? quorumWrites.why
  const writable = ({ region, report }: Reporter) =>
    topology.buckets.filter(
      (bucket) =>
        bucket.region === region && report.buckets.some(({ name, takesWrites }) => name === bucket.name && takesWrites)
    )
  if (placement.kind === "async") {
    // At the limit of segments at risk, an async write waits for its quorum.
    const hasRoom = known.risks.reduce((sum, { segments }) => sum + segments, 0) < logLimits.segmentsAtRiskMax
    return hasRoom && reports.some((each) => writable(each).length > 0) ? null : quorumWrites.why
  }
  // Such an agent may send no report, but it renews its lease only while it can write the region's pinned topics.
  if (leasedRegions.includes(placement.region)) return null
  const own = reports.filter(({ region }) => region === placement.region)
  if (own.length === 0) return `no agent of ${placement.region} responds`
  const set = deriveLocalSets(topology.buckets, [...topology.bucketSets.values()]).get(bucketSetOf(placement))
  const canWrite = (reporter: Reporter): boolean => {
    const members = writable(reporter).filter(({ name }) => set!.buckets.includes(name))
    return countFailureDomains(members, set!.failureDomain) >= set!.writes
  }
  return set !== undefined && own.some(canWrite) ? null : `too few buckets of ${placement.region} accept writes`
}

export const placementProblems = (
  placements: ReadonlyArray<PlacementStatus>,
  { risks, whyNoCommits }: Pick<Known, "risks" | "whyNoCommits">,
  nowMs: number
): ReadonlyArray<StatusProblem> => [
  ...placements
    .filter(({ placement, writes }) => placement.startsWith("local:") && !writes.goOn && whyNoCommits === null)
    .map(({ placement, topics, writes }): StatusProblem => {
      const text = `${plural(topics, "topic")} with the placement ${placement} cannot be written`
      return { kind: "placement", name: placement, text, why: writes.why, since: null }
    }),
  ...risks
    .filter(({ oldestAgeMs }) => oldestAgeMs >= statusLimits.statusAtRiskLongMs)
    .map(({ region, bytes, oldestAgeMs }): StatusProblem => ({
      kind: "placement",
      name: "async",
      text: `records of async topics are stored only in ${region}`,
      why: `${bytesText(bytes)} are at risk. If ${region} is lost for good, run \`meridian region abandon ${region}\`.`,
      since: sinceOf(nowMs, oldestAgeMs)
    }))
]

/** A region's loss leaves quorum topics readable, but not the topics that chose to depend on that region. */
export const withPlacements = (
  loss: RegionLoss,
  placements: ReadonlyArray<PlacementStatus>,
  risks: PlacementFacts["risks"]
): RegionLoss => {
  const pinned = placements
    .filter(
      ({ placement, writes }) =>
        placement === `local:${loss.region}` || (placement.startsWith("local:") && !writes.goOn)
    )
    .reduce((sum, { topics }) => sum + topics, 0)
  const isAtRisk =
    risks.some(({ region }) => region === loss.region) ||
    (!loss.isLost && placements.some(({ placement }) => placement === "async"))
  const parts = [
    ...(pinned > 0 ? [plural(pinned, "local topic")] : []),
    ...(isAtRisk ? ["the newest records of async topics"] : [])
  ]
  if (parts.length === 0 || loss.reads.extent !== "all") return loss
  return { ...loss, reads: { extent: "some", why: `${parts.join(" and ")} would be unavailable`, isByPlacement: true } }
}

/** Keeps only the fields that are part of the status document. */
export const moveStatusOf = ({ topic, placement, phase, remainingBytes, totalBytes }: MoveStatus): MoveStatus => ({
  topic,
  placement,
  phase,
  remainingBytes,
  totalBytes
})
