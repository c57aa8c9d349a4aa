/** Describes the parts of the overview [pure]. The terminal and the status page use the same texts. */
import { countText, isoTime } from "#core/model/text/formatting.ts"
import {
  type BucketStatus,
  type DatabaseSurvivalStatus,
  type RegionLoss,
  type RegionStatus,
  type StatusProblem
} from "./overview.ts"

/** Returns the time, in whole seconds, at which something started that has lasted `forMs`. */
export const sinceOf = (nowMs: number, forMs: number | undefined): string | null =>
  forMs === undefined ? null : isoTime(Math.round((nowMs - forMs) / 1_000) * 1_000)

export const problem = (
  kind: StatusProblem["kind"],
  name: string,
  text: string,
  { why = null, since = null }: Partial<Pick<StatusProblem, "why" | "since">> = {}
): StatusProblem => ({ kind, name, text, why, since })

/** The kinds of problem that are displayed with their kind and name in front of the text. */
const NAMED = new Set<StatusProblem["kind"]>(["region", "bucket", "agent"])

/** Formats a problem with its subject: `bucket west does not accept writes`. */
export const problemText = ({ kind, name, text }: StatusProblem): string => {
  if (kind === "copies") return `bucket ${name} ${text}`
  return NAMED.has(kind) ? `${kind} ${name} ${text}` : text
}

export const writesText = ({ writes }: Pick<RegionLoss, "writes">): string =>
  writes.goOn ? (pauseText(writes) ?? writesVerdict(writes)) : `${writesVerdict(writes)}: ${writes.why}`

/** Returns undefined unless writes continue through a change of PostgreSQL's servers. */
export const pauseText = ({ pauseMs }: RegionLoss["writes"]): string | undefined => {
  if (pauseMs === undefined) return undefined
  return `writes continue ${pauseMs === 0 ? "with at most a short pause" : `after about ${pauseMs / 1_000} s`}`
}

export const writesVerdict = ({ goOn, isUnknown, isByClients }: RegionLoss["writes"]): string => {
  if (goOn) return "writes continue"
  if (isByClients) return isUnknown ? "clients may not fail over" : "clients cannot fail over"
  return isUnknown ? "writes may stop" : "writes stop"
}

/** Rates the loss of a region. An effect that the topics chose with their placement, or that exists already, is only a warning. */
export const lossTone = ({ writes, reads }: Pick<RegionLoss, "writes" | "reads">): "good" | "warning" | "bad" => {
  if (writes.goOn && reads.extent === "all") return "good"
  return writes.isUnknown || (writes.goOn && (reads.isByPlacement || reads.isUnchanged)) ? "warning" : "bad"
}

const GOALS = {
  region: "survives a region failure",
  zone: "survives a zone failure only",
  none: "has no survival goal",
  unknown: "survival goal unknown"
} as const

export const survivalText = (goal: DatabaseSurvivalStatus["goal"]): string => GOALS[goal]

export const readsText = ({ reads }: Pick<RegionLoss, "reads">): string => {
  if (reads.extent === "all") return "all records can be read"
  return reads.extent === "none"
    ? `reads stop: ${reads.why}`
    : `${reads.isByPlacement || reads.isUnchanged ? "" : "some reads fail: "}${reads.why}`
}

/** Returns undefined if the region has no clients, or if their failover is in doubt, which `writesText` reports. */
export const clientsText = ({ clients }: Pick<RegionLoss, "clients">): string | undefined =>
  clients?.goOn === true ? "its clients fail over" : undefined

/** An agent of 0.4.0 reports only `isLost`. */
export const isDown = (loss: Pick<RegionLoss, "isDown" | "isLost">): boolean => loss.isDown ?? loss.isLost

/** Says that the clients of a region which is down have no agent to go to. */
export const strandedText = (loss: RegionLoss): string | undefined =>
  isDown(loss) && loss.clients?.stranded.length ? `its clients cannot fail over: ${loss.clients.why}` : undefined

export const sequencerText = ({ sequencerRegions }: Pick<RegionLoss, "sequencerRegions">): string => {
  if (sequencerRegions.length === 0) return "the log has no sequencer"
  const last = sequencerRegions.at(-1)
  const others = sequencerRegions.slice(0, -1).join(", ")
  return `${others === "" ? "" : `${others} or `}${last} runs the sequencer`
}

/** Returns undefined if all records keep enough copies. */
export const quorumText = ({
  belowQuorum: { extent, segments }
}: Pick<RegionLoss, "belowQuorum">): string | undefined => {
  if (extent === "none") return undefined
  if (extent === "all") return "fewer copies than a quorum remain"
  if (segments === null) return "some segments have fewer copies than a quorum until a bucket is filled"
  return `${segments === 1 ? "1 segment has" : `${countText(segments)} segments have`} fewer copies than a quorum`
}

/** Formats the name of an agent group: `analytics (read-only)`. */
export const agentGroupText = ({ name, isReadOnly }: { readonly name: string; readonly isReadOnly: boolean }): string =>
  isReadOnly ? `${name} (read-only)` : name

/** A region without live agents has been down since its last agent stopped responding. */
export const downSince = ({ agents }: RegionStatus): string | undefined => {
  const times = agents.flatMap(({ since }) => since ?? [])
  return times.toSorted().at(-1)
}

/** An evacuation removes a region's buckets from the quorum, after which they may be switched off. */
export const isEvacuated = ({ membership }: BucketStatus): boolean => membership === "leaving" || membership === "left"

/** Names the maintenance of a drained region, given its buckets. */
export const maintenanceOf = (buckets: ReadonlyArray<BucketStatus>): string => {
  if (buckets.some(({ membership }) => membership === "leaving")) return "being evacuated"
  return buckets.some(isEvacuated) ? "evacuated" : "drained"
}
