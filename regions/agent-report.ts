/**
 * The report in which an agent describes its own state and what it observes [pure]. Agents exchange reports as JSON
 * (core/peer/api/10008-peer-report.ts).
 *
 * Agents of the previous and the next version read the report too. New fields must therefore be `optionalKey`, and no
 * field may be removed or change its meaning. A point in time is reported as the number of milliseconds that have
 * passed since then, because the machines' clocks differ. Rates cover the last few seconds.
 *
 * A section of the status may add fields of its own, which it reads with `reportsWith`.
 */
import { Schema } from "effect"
import { parseJson } from "#core/model/json.ts"
import { truncateStrings } from "#core/model/text/user-text.ts"

const Count = Schema.Finite

/** The rates at which clients write and read. */
export const TrafficFields = {
  recordsWrittenPerSecond: Count,
  bytesWrittenPerSecond: Count,
  recordsReadPerSecond: Count,
  bytesReadPerSecond: Count
}

export const BucketReport = Schema.Struct({
  name: Schema.String,
  takesWrites: Schema.Boolean,
  awayForMs: Schema.optionalKey(Count),
  why: Schema.optionalKey(Schema.String),
  /** The number of this agent's segments that the bucket has missed during its current outage. */
  copiesMissed: Count,
  /** The number of copies that this agent has to repair in the bucket, and the age of the oldest. */
  copiesToRepair: Count,
  oldestToRepairMs: Schema.optionalKey(Count),
  /** How many of those copies have no source, because no bucket has an intact copy of their segment. */
  copiesLost: Schema.optionalKey(Count),
  isFilling: Schema.Boolean,
  /** The rates at which this agent writes to the bucket and reads from it. */
  bytesWrittenPerSecond: Count,
  bytesReadPerSecond: Count
})

/** The lost segments of one region's local set. Without `region`, they belong to the other bucket sets. */
export const LostRecordsReport = Schema.Struct({
  region: Schema.optionalKey(Schema.String),
  /** The topics that have records in those segments. An entry without this field stands for unknown topics. */
  topics: Schema.optionalKey(Schema.Array(Schema.String))
})
export type LostRecordsReport = typeof LostRecordsReport.Type

/** The clients that a listener serves. */
const Listener = Schema.Struct({ clientsOf: Schema.String, protocol: Schema.String })
export type Listener = typeof Listener.Type

export const GroupReport = Schema.Struct({ name: Schema.String, state: Schema.String, members: Count })

/** The topology file that an agent is using. */
export const TopologyReport = Schema.Struct({
  /** Agents that agree on the topology have the same digest (regions/topology/digest.ts). */
  digest: Schema.String,
  /** The names of the regions and buckets. */
  regions: Schema.Array(Schema.String),
  buckets: Schema.Array(Schema.String),
  /** The age of the file. It is absent if the topology comes from an environment variable. */
  writtenForMs: Schema.optionalKey(Count),
  /** For each setting that should be equal on all agents, a digest of its value. The key is the setting's name. */
  settings: Schema.optionalKey(Schema.Record(Schema.String, Schema.String)),
  /** The agent has read a newer topology file, and is waiting for its turn in the rolling restart. */
  waiting: Schema.optionalKey(Schema.Boolean),
  /** The reason why the agent cannot use the current file. */
  refusedWhy: Schema.optionalKey(Schema.String)
})

/** The failures that the database survives. `DatabaseSurvivalStatus` in reports/status/overview/overview.ts describes the fields. */
export const SurvivalReport = Schema.Struct({
  goal: Schema.Literals(["region", "zone", "none", "unknown"]),
  isRegionGoalExpected: Schema.Boolean,
  regions: Schema.Array(Schema.String),
  primaryRegion: Schema.NullOr(Schema.String),
  secondaryRegion: Schema.NullOr(Schema.String),
  why: Schema.NullOr(Schema.String)
})
export type SurvivalReport = typeof SurvivalReport.Type

/** `PostgresFailover` in core/ports/database-survival.ts describes the fields. */
const FailoverReport = Schema.Struct({
  primaryRegion: Schema.NullOr(Schema.String),
  promotionMs: Schema.NullOr(Count),
  standbysNeeded: Schema.NullOr(Count),
  standbyRegions: Schema.Array(Schema.String),
  reachedRegions: Schema.Array(Schema.String),
  patroniVersion: Schema.optionalKey(Schema.NullOr(Schema.String))
})

export const AgentReport = Schema.Struct({
  version: Schema.String,
  /** The advertised port of the agent's first listener. The `agents` table stores only a plaintext port. */
  clientPort: Schema.optionalKey(Count),
  /** The host and port of the status page. */
  httpAddress: Schema.optional(Schema.String),
  needsHttps: Schema.optional(Schema.Boolean),
  upForMs: Count,
  notReady: Schema.Array(Schema.String),
  /** Other problems that operators should know about. */
  notes: Schema.Array(Schema.String),
  /** The same notes by the subject that selects their advice. */
  notesBySubject: Schema.optionalKey(Schema.Record(Schema.String, Schema.Array(Schema.String))),
  isFenced: Schema.Boolean,
  connections: Count,
  unusedConnections: Schema.optionalKey(Count),
  ...TrafficFields,
  /** The traffic of each topic. Topics without traffic are omitted. */
  topics: Schema.Array(Schema.Struct({ name: Schema.String, ...TrafficFields })),
  buckets: Schema.Array(BucketReport),
  lostRecords: Schema.optionalKey(Schema.Array(LostRecordsReport)),
  /** The clients for which the agent has no guest listener, although topics are pinned to its region. */
  missingListeners: Schema.optionalKey(Schema.Array(Listener)),
  listeners: Schema.optionalKey(Schema.Array(Listener)),
  database: Schema.Struct({
    silentForMs: Count,
    /** How long the agent has been trying to renew its membership. */
    writeOverdueMs: Schema.optionalKey(Count),
    /** Whether commits wait for a standby in another region, and the primary's region. Only on PostgreSQL, if known. */
    hasStandby: Schema.optionalKey(Schema.Boolean),
    primaryRegion: Schema.optionalKey(Schema.String),
    /** Whether a missing standby is a problem (`metadata.standby.required`). Present only on PostgreSQL. */
    needsStandby: Schema.optionalKey(Schema.Boolean),
    latencyMs: Schema.optionalKey(Count),
    fullWhy: Schema.optionalKey(Schema.String),
    /** Why the agent refuses to write to a database that would not survive a region. */
    refusedWhy: Schema.optionalKey(Schema.String),
    /** The host and port of the server in use. */
    server: Schema.optionalKey(Schema.String),
    /** Present only on PostgreSQL, if the agent has read it recently. */
    failover: Schema.optionalKey(FailoverReport),
    /** Present only on CockroachDB. */
    survival: Schema.optionalKey(SurvivalReport)
  }),
  sequencer: Schema.Struct({
    epoch: Count,
    isActing: Schema.Boolean,
    /** The agent is the sequencer, but the database does not accept its entries. */
    isFailing: Schema.optionalKey(Schema.Boolean),
    /**
     * How long ago this agent learned of the sequencer's epoch. The field is absent if the epoch started before the
     * agent did.
     */
    epochForMs: Schema.optionalKey(Count)
  }),
  /** Only the group coordinator reports groups, at most `statusLimits.statusGroupsMax` of them. */
  groups: Schema.optionalKey(Schema.Array(GroupReport)),
  topology: Schema.optionalKey(TopologyReport),
  /** Present only with `security.peers`. core/peer/proof-survey.ts describes the lists. */
  peers: Schema.optionalKey(
    Schema.Struct({ mode: Schema.String, proven: Schema.Array(Schema.String), lacks: Schema.Array(Schema.String) })
  ),
  /** Present if the cluster has mirrors. replication/mirror/status/mirror-report.ts has the schema. */
  mirrors: Schema.optionalKey(Schema.Array(Schema.Unknown))
})
export type AgentReport = typeof AgentReport.Type

/** An agent that has responded with a report. */
export interface Reporter {
  readonly name: string
  readonly region: string
  readonly report: AgentReport
}

const isReport = Schema.is(AgentReport)

export const encodeReport = (report: AgentReport): Buffer => Buffer.from(JSON.stringify(report, truncateStrings))

/** Returns undefined if the bytes are not a valid report. */
export const decodeReport = (bytes: Uint8Array): AgentReport | undefined => {
  const report = parseJson(new TextDecoder().decode(bytes))
  return isReport(report) ? report : undefined
}

/** Selects the agents whose reports have these fields. The reports of another version may lack them. */
export const reportsWith = <Fields>(
  reports: ReadonlyArray<Reporter>,
  schema: Schema.Schema<Fields>
): ReadonlyArray<Reporter & { readonly report: Fields }> => {
  const hasFields = Schema.is(schema)
  return reports.filter((each): each is Reporter & { readonly report: Fields } => hasFields(each.report))
}
