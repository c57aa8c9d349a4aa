/** Words the parts of the cluster status [pure]. The terminal and the status page use the same texts. */
import { agoText, countText, isoTime, percentText, plural } from "#core/model/text/formatting.ts"
import {
  type AgentStatus,
  type DatabaseSurvivalStatus,
  type LimitsStatus,
  type RolesStatus,
  type RegionLoss,
  type StatusProblem,
  type TransactionsStatus,
  type PeerProofStatus
} from "#replication/status/cluster-status.ts"

/** A deleted topic is marked, because a live topic may have the same name. */
export const storedTopicText = (name: string, isDeleted = false): string => (isDeleted ? `${name} (deleted)` : name)

/** Rounds a rate, because more digits add nothing and would make every status differ from the previous one. */
export const roundRate = (rate: number): number => (rate >= 10 ? Math.round(rate) : Math.round(rate * 100) / 100)

/** Returns the time, in whole seconds, at which something started that has lasted `forMs`. */
export const sinceOf = (nowMs: number, forMs: number | undefined): string | null =>
  forMs === undefined ? null : isoTime(Math.round((nowMs - forMs) / 1_000) * 1_000)

/** The kinds of problem that are displayed with their kind and name in front of the text. */
const NAMED = new Set<StatusProblem["kind"]>(["region", "bucket", "agent"])

/** Formats a problem with its subject: `bucket west does not accept writes`. */
export const problemText = ({ kind, name, text }: StatusProblem): string => {
  if (kind === "copies") return `bucket ${name} ${text}`
  return NAMED.has(kind) ? `${kind} ${name} ${text}` : text
}

export const writesText = ({ writes }: Pick<RegionLoss, "writes">): string =>
  writes.goOn ? writesVerdict(writes) : `${writesVerdict(writes)}: ${writes.why}`

export const writesVerdict = ({ goOn, isUnknown }: RegionLoss["writes"]): string => {
  if (goOn) return "writes continue"
  return isUnknown ? "writes may stop" : "writes stop"
}

/** Rates the loss of a region. An effect that the topics chose with their placement is only a warning. */
export const lossTone = ({ writes, reads }: Pick<RegionLoss, "writes" | "reads">): "good" | "warning" | "bad" => {
  if (writes.goOn && reads.extent === "all") return "good"
  return writes.isUnknown || (writes.goOn && reads.isByPlacement) ? "warning" : "bad"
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
    : `${reads.isByPlacement ? "" : "some reads fail: "}${reads.why}`
}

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
  if (extent === "all") return "all records have too few reachable copies"
  if (segments === null) return "some segments have too few copies until a bucket is filled"
  return segments === 1 ? "1 segment has too few copies" : `${countText(segments)} segments have too few copies`
}

const PEER_PROOF = {
  none: "none: clients authenticate, but the peer port accepts anybody; add security.peers",
  offered: "offered; do not require it yet",
  proven: "given by all agents; safe to require (security.peers.mode: require)",
  required: "required"
} as const

/**
 * Returns the lines that describe authentication between agents: its state, followed by the reasons why it cannot be
 * required yet. Returns no lines for a cluster without any authentication.
 */
export const peerProofTexts = (proof: PeerProofStatus | undefined): ReadonlyArray<string> =>
  proof === undefined || (proof.state === "none" && !proof.clientsLogIn)
    ? []
    : [`proof of membership between agents: ${PEER_PROOF[proof.state]}`, ...proof.obstacles]

/** The alert MeridianLimitNear has the same threshold. */
export const isNear = (usage: number): boolean => usage >= 0.8

/** Below this usage a limit needs no action (docs/sizing.md#find-the-nearest-limit), so its fix is not shown. */
const ADVISED_USAGE = 0.6

/** Describes the nearest limit, then its fix if one is due, and then what is unknown and could therefore be nearer. */
export const limitTexts = (limits: LimitsStatus | undefined): ReadonlyArray<string> => {
  if (limits === undefined) return ["unknown, because the agent that responded runs an older version"]
  const { nearest, all, agentsUnknown } = limits
  if (nearest === null || nearest.usage === null) return ["unknown, because no agent has reported its usage"]
  const unknown = all.filter(({ usage }) => usage === null).map(({ name }) => name)
  if (agentsUnknown > 0) unknown.push(`the limits of ${plural(agentsUnknown, "agent")}`)
  return [
    `${nearest.title}, ${percentText(nearest.usage)} used${nearest.agent === null ? "" : ` on ${nearest.agent}`}`,
    ...(nearest.usage < ADVISED_USAGE
      ? []
      : [`${isNear(nearest.usage) ? "fix" : "before it is reached"}: ${nearest.fix}`]),
    ...(unknown.length === 0 ? [] : [`unknown: ${unknown.join(", ")}`])
  ]
}

const FALLBACKS = {
  serve: "its clients use the serving agents of another region if they can reach them, and otherwise its other agents",
  sequence: "another agent there is the sequencer",
  background: "its other agents do the background work",
  mirror: "other agents run the mirrors"
} as const

/** Returns a notice for each way in which agents do work outside their roles. */
export const roleNotices = (roles: RolesStatus | undefined): ReadonlyArray<string> =>
  roles?.state === "waiting"
    ? ["roles have no effect until all agents of older versions are upgraded"]
    : (roles?.missing ?? []).map(
        ({ role, region }) => `${region ?? "the cluster"} has no agent with the role ${role}: ${FALLBACKS[role]}`
      )

/** Formats the name of an agent group: `analytics (read-only)`. */
export const agentGroupText = ({ name, isReadOnly }: { readonly name: string; readonly isReadOnly: boolean }): string =>
  isReadOnly ? `${name} (read-only)` : name

/** Formats an agent's roles. An agent of an older version has all roles. */
export const rolesText = ({ roles }: Pick<AgentStatus, "roles">): string =>
  roles && roles.length < Object.keys(FALLBACKS).length ? roles.join(",") : "all"

/** Summarizes the transactions in a few short phrases. An older agent's status has no such section. */
export const transactionTexts = (transactions: TransactionsStatus | undefined, now: string): ReadonlyArray<string> => {
  if (transactions === undefined) return ["unknown, because the agent that responded runs an older version"]
  if (!transactions.isEnabled) return ["not available until the commit log reaches format level 5"]
  const { transactionalIds, committedPerSecond, abortedPerSecond, timeouts, open, stableOffsetLag: lag } = transactions
  const [oldest] = open.shown
  const blocker = lag?.transactionalId ? `, because of "${lag.transactionalId}"` : ""
  const activity =
    committedPerSecond === null || abortedPerSecond === null || timeouts === null
      ? "commits, aborts and timeouts are unknown"
      : `${countText(committedPerSecond)} commits/s, ${countText(abortedPerSecond)} aborts/s, ${plural(timeouts, "timeout")}`
  return [
    `${open.total} open, ${plural(transactionalIds, "transactional id")}, ${activity}`,
    oldest && `the oldest has been open for ${agoText(oldest.since, now)}: "${oldest.transactionalId}"`,
    lag &&
      `the last stable offset lags most in ${lag.topic}-${lag.partition}, by ${plural(lag.lag, "offset")}${blocker}`
  ].filter((text) => typeof text === "string")
}
