/**
 * The overview of a cluster: its regions, agents, buckets and database, their problems, and the forecast [pure].
 *
 * The overview and the sections form the status document, whose rules apply to these fields
 * (reports/status/cluster-status.ts).
 */
import { type Shortened } from "#core/model/collections/shortened.ts"
import { roundRate } from "#core/model/text/formatting.ts"
import { type Remedy } from "./remedies.ts"

/** The status page compiles this file without Node's types, so the roles of agent-profile.ts are repeated here. */
type Role = "serve" | "sequence" | "background" | "mirror"

/** The rates at which clients have written and read over the last few seconds. */
export interface Traffic {
  readonly recordsWrittenPerSecond: number
  readonly bytesWrittenPerSecond: number
  readonly recordsReadPerSecond: number
  readonly bytesReadPerSecond: number
}

export interface Overview {
  readonly cluster: string
  /** `unavailable`: producers cannot write. `degraded`: clients are served, but there is a problem. */
  readonly state: "healthy" | "degraded" | "unavailable"
  readonly time: string
  /** The agent that assembled this status. */
  readonly answeredBy: string
  /** The current problems, most severe first. */
  readonly problems: ReadonlyArray<StatusProblem>
  /** For each region, what would happen if it failed now. */
  readonly ifRegionLost: ReadonlyArray<RegionLoss>
  readonly sequencer: SequencerStatus
  readonly database: DatabaseStatus
  readonly roles: RolesStatus
  readonly traffic: Traffic
  /** The number of client connections to all agents. */
  readonly connections: number
  /** The production agents and their traffic, by region. */
  readonly regions: ReadonlyArray<RegionStatus>
  /** The agent groups that have agents, by name. */
  readonly agentGroups: ReadonlyArray<AgentGroupStatus>
  readonly buckets: ReadonlyArray<BucketStatus>
  /** `quorum`, and the other placements that are in use. */
  readonly placements: ReadonlyArray<PlacementStatus>
  readonly moves: Shortened<MoveStatus>
  /** The traffic from the production agents of each region to the buckets of each region. */
  readonly ways: ReadonlyArray<WayStatus>
}

export interface RolesStatus {
  /**
   * - `unused`: every agent has all roles.
   * - `active`: agents do the work of their roles.
   */
  readonly state: "unused" | "active"
  /** The roles that other agents perform, because no agent has them where they are needed. */
  readonly missing: ReadonlyArray<MissingRole>
}

export interface MissingRole {
  readonly role: Role
  /** Null if an agent in any region could perform the role. */
  readonly region: string | null
}

export interface StatusProblem extends Remedy {
  readonly kind:
    | "writes"
    | "database"
    | "region"
    | "bucket"
    | "agent"
    | "copies"
    | "placement"
    | "records"
    | "mirror"
    | "transaction"
    | "archive"
    | "erasure"
    | "limit"
    | "note"
  /** The name of the region, bucket, agent, placement or mirror, or the transactional id. It is empty for a problem of the whole cluster. */
  readonly name: string
  readonly text: string
  readonly why: string | null
  readonly since: string | null
  /** The affected topics, for the kinds `placement`, `records` and `mirror`. */
  readonly topics?: Shortened<string>
}

export interface RegionLoss {
  readonly region: string
  /** The region has neither a live agent nor a reachable bucket, so the forecast describes the current state. */
  readonly isLost: boolean
  /** The region has no live agent, but its buckets may still work. */
  readonly isDown: boolean
  /**
   * `isUnknown` means that writes might continue: `goOn` is false only because Meridian cannot tell whether the
   * metadata database would survive, or whether clients could fail over. `isByClients` means that `clients` is the reason.
   * `pauseMs` is about how long PostgreSQL would accept no commit before writes continue. It is 0 for a standby's region.
   */
  readonly writes: {
    readonly goOn: boolean
    readonly why: string | null
    readonly isUnknown?: true
    readonly isByClients?: true
    readonly pauseMs?: number
  }
  /**
   * `isByPlacement` means that only async and local topics are affected. `writes` describes quorum topics. `isUnchanged`
   * means that the same reads already fail.
   */
  readonly reads: {
    readonly extent: "all" | "some" | "none"
    readonly why: string | null
    readonly isByPlacement?: true
    readonly isUnchanged?: true
  }
  /** Absent for a region with buckets only. */
  readonly clients?: ClientFailover
  /** The regions in which the sequencer may run. There are several if the choice cannot be predicted. */
  readonly sequencerRegions: ReadonlyArray<string>
  /**
   * The records that would have fewer reachable copies than the write quorum, until copies are repaired or become
   * reachable again. `segments` is null if their number is unknown.
   */
  readonly belowQuorum: { readonly extent: "none" | "some" | "all"; readonly segments: number | null }
}

/** Whether the clients that a region serves could use the production agents of other regions. */
export interface ClientFailover {
  readonly goOn: boolean
  readonly why: string | null
  /** The clients for which no other region has a listener. */
  readonly stranded: ReadonlyArray<{ readonly clientsOf: string; readonly protocol: string }>
  readonly isUnknown?: true
}

export interface SequencerStatus {
  /** Null while the log has no sequencer. */
  readonly agent: string | null
  readonly region: string | null
  readonly epoch: number
  readonly since: string | null
}

export interface DatabaseStatus {
  readonly kind: "sqlite" | "postgres" | "memory"
  readonly isAnswering: boolean
  /** False if no agent's writes complete, or if the sequencer's do not. */
  readonly isCommitting: boolean
  /** Whether PostgreSQL's commits wait for a standby in another region. Null if it needs none, and for other databases. */
  readonly standby: "synchronous" | "missing" | "unknown" | null
  /** The region of PostgreSQL's primary, if it is known. */
  readonly primaryRegion: string | null
  /**
   * The latency of the last database query of the agent that assembled the status. If that agent cannot reach the
   * database, the value comes from another agent.
   */
  readonly latencyMs: number | null
  /** The error that shows that the database is out of space. */
  readonly fullWhy: string | null
  /** The address of the database server in use. It is reported by the same agent as `latencyMs`. */
  readonly server: string | null
  readonly regions: ReadonlyArray<string>
  /** The time of the database's last response, if it is not responding now. */
  readonly since: string | null
  /** Null unless the database is CockroachDB. */
  readonly survival: DatabaseSurvivalStatus | null
}

/**
 * The survival goal and the regions that CockroachDB reports for the database. The region names are CockroachDB's, not
 * the topology's.
 */
export interface DatabaseSurvivalStatus {
  /** The failure that the database is configured to survive. `none` means that the database has no regions. */
  readonly goal: "region" | "zone" | "none" | "unknown"
  /** Whether agents require the goal `region` (`metadata.standby.required`). */
  readonly isRegionGoalExpected: boolean
  readonly regions: ReadonlyArray<string>
  readonly primaryRegion: string | null
  readonly secondaryRegion: string | null
  /** Why the survival goal is unknown, or why the database's placement in the regions is not finished. */
  readonly why: string | null
}

export interface RegionStatus extends Traffic {
  readonly name: string
  readonly isHome: boolean
  /** The topology has `agents: false` for this region, so having no agents is normal. */
  readonly isBucketsOnly: boolean
  /** `meridian region drain` has taken the region out of service, and its clients are redirected to other regions. */
  readonly isDrained: boolean
  readonly connections: number
  /** How many of `connections` are idle, and belong to clients that other agents serve. */
  readonly unusedConnections: number
  readonly agents: ReadonlyArray<AgentStatus>
}

export interface AgentGroupStatus extends Traffic {
  readonly name: string
  /** Whether all of its agents are read-only. */
  readonly isReadOnly: boolean
  readonly connections: number
  readonly agents: ReadonlyArray<AgentStatus & { readonly region: string; readonly isReadOnly: boolean }>
}

export interface AgentStatus {
  readonly name: string
  readonly zone: string
  /** The address at which clients reach the agent. */
  readonly address: string
  /** The host and port of its status page. Absent if that is unknown, or if only its own machine can reach it. */
  readonly httpAddress?: string | undefined
  /** Whether the page at that address needs TLS. */
  readonly needsHttps?: boolean | undefined
  /**
   * - `ready`, `starting`, or `not-ready` with the reasons in `why`.
   * - `fenced`: its clients are redirected to other agents.
   * - `silent`: it is a member of the cluster, but does not respond.
   * - `gone`: it is not a member any more. `why` is set if it is known to have failed.
   * - `unknown`: it was not queried, or its report is unreadable.
   */
  readonly state: "ready" | "not-ready" | "fenced" | "starting" | "silent" | "gone" | "unknown"
  readonly why: string | null
  /** The agent is `silent`, but not for long enough to count as down, and its port is not closed. */
  readonly isSilenceBrief?: true
  /** The time at which the agent became `silent` or `gone`. */
  readonly since: string | null
  readonly roles: ReadonlyArray<Role>
  readonly isSequencer: boolean
  readonly version: string | null
  readonly startedAt: string | null
  readonly connections: number | null
}

/** Whether the agent is not known to be down. */
export const isLive = ({ state, isSilenceBrief }: Pick<AgentStatus, "state" | "isSilenceBrief">): boolean =>
  state !== "gone" && (state !== "silent" || isSilenceBrief === true)

export const allAgents = (status: Pick<Overview, "regions" | "agentGroups">): ReadonlyArray<AgentStatus> =>
  [...status.regions, ...status.agentGroups].flatMap(({ agents }) => agents)

/** Returns the Kafka address of the agent that has responded, for the commands that the page suggests. */
export const ownAddressOf = (status: Pick<Overview, "regions" | "agentGroups" | "answeredBy">): string =>
  allAgents(status).find(({ name }) => name === status.answeredBy)?.address ?? "HOST:9092"

export const isServing = ({ roles }: Pick<AgentStatus, "roles">): boolean => roles.includes("serve")

export interface BucketStatus {
  readonly name: string
  readonly region: string
  readonly zone: string
  /** Whether the bucket is a member of the write quorum. It is false for the target bucket of tiering. */
  readonly isInQuorumSet: boolean
  /** Whether the bucket currently acknowledges writes. */
  readonly isInAckPath: boolean
  readonly why: string | null
  readonly since: string | null
  readonly missingCopies: number
  readonly oldestMissingCopy: string | null
  /** The bucket came back empty or was replaced, and the segments that it should have are being copied to it. */
  readonly isFilling: boolean
  /**
   * - `counts`: the normal state.
   * - `joining`: the bucket is new, and joins the quorum once all agents have the new topology.
   * - `leaving`: its region is being evacuated, and it may still have segments that other buckets lack.
   * - `left`: it can be removed from the topology.
   */
  readonly membership: "counts" | "joining" | "leaving" | "left"
}

export interface WayStatus {
  readonly from: string
  readonly to: string
  /**
   * Whether the buckets in region `to` accept writes from the agents in region `from`. Null if `from` has no agents or
   * `to` has no buckets.
   */
  readonly isOpen: boolean | null
  readonly bytesWrittenPerSecond: number
  readonly bytesReadPerSecond: number
}

/** What clients can do with a topic. docs/reference/placements.md#topic-states describes the states. */
export type TopicCondition =
  | "available"
  | "records-lost"
  | "unavailable"
  | "records-unreachable"
  | "unknown"
  | "partly-writable"
  | "at-risk"
  | "not-writable"

export interface PlacementStatus extends Traffic {
  /** The value of the topic config `meridian.placement`. */
  readonly placement: string
  readonly topics: number
  readonly inlineTopics: number
  /** `blockedRegions` is present if `goOn` is false only for the clients of those regions. */
  readonly writes: {
    readonly goOn: boolean
    readonly why: string | null
    readonly blockedRegions?: ReadonlyArray<string>
  }
  /** The topics that cannot be written because of their mirror, whatever `writes` says. It is absent if there are none. */
  readonly blockedByMirrors?: ReadonlyArray<{
    readonly mirror: string
    readonly isPaused: boolean
    readonly topics: number
  }>
  /** The acknowledged bytes that only one region is known to have. It is null except for `async`. */
  readonly bytesAtRisk: number | null
}

/** A topic whose existing records are being brought to its new placement. */
export interface MoveStatus {
  readonly topic: string
  /** A live topic may have the name of a deleted one. */
  readonly isDeleted: boolean
  readonly placement: string
  /** `paused` means that the topic is deleted, and `cleaning` that only old copies remain to be deleted. */
  readonly phase: "copying" | "paused" | "cleaning"
  readonly remainingBytes: number
  readonly totalBytes: number
}

export const sumOfTraffic = (all: ReadonlyArray<Traffic>): Traffic => {
  const sum = (field: keyof Traffic): number => roundRate(all.reduce((total, each) => total + each[field], 0))
  return {
    recordsWrittenPerSecond: sum("recordsWrittenPerSecond"),
    bytesWrittenPerSecond: sum("bytesWrittenPerSecond"),
    recordsReadPerSecond: sum("recordsReadPerSecond"),
    bytesReadPerSecond: sum("bytesReadPerSecond")
  }
}
