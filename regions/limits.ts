/** Limits of the topology file, membership, fencing and bucket health. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const regionLimits = {
  /** How long an agent waits for another agent's report (agent-report.ts). */
  reportWaitMs: 900,
  /** The maximum number of agents whose reports are requested. */
  reportingAgentsMax: 512,
  /**
   * How long an agent of an agent group waits for the first sequencer of a new cluster, and how often it checks. The wait
   * is shorter than the five minutes that ECS allows for a start.
   */
  firstSequencerWaitMs: 240_000,
  firstSequencerCheckMs: 250,
  /** The maximum length of a bucket's key prefix, including the trailing slash. */
  bucketPrefixBytesMax: 512,
  /** The pause before the first probe of a suspended bucket. It doubles while probes fail. */
  bucketProbeDelayMs: 1_000,
  /** How long tiering keeps segments in the buckets that they were first written to: the default, and the maximum. */
  zoneHoldMs: 1_200_000,
  zoneHoldMsMax: 30 * 86_400_000,
  /** An agent that cannot work for this long is fenced, if another agent can work. */
  fenceAfterMs: 500,
  /**
   * After an outage of all agents, an agent is fenced only once other agents have been able to work for this long.
   * Agents do not all notice at the same moment that the database has a new leader.
   */
  fenceAfterOutageMs: 3_000,
  /**
   * An agent is considered unable to work if its queries of the log have had no response for this long. The agent
   * queries the log every second.
   */
  logSilentMs: 2_500,
  /** Renewals stay frequent with a long TTL, because they test the database, and one failure must not fence an agent. */
  renewalIntervalMaxMs: 1_000,
  /**
   * A fenced agent rejoins the cluster after its writes have succeeded for `unfenceAfterMs`. The wait doubles, up to
   * `unfenceAfterMaxMs`, each time that the agent is fenced within `fenceForgottenMs` of rejoining.
   */
  unfenceAfterMs: 5_000,
  unfenceAfterMaxMs: 300_000,
  fenceForgottenMs: 900_000,
  /** While a client's own region is up, its metadata lists this many agents from each of the other regions. */
  guestsNamedOfRegion: 2,
  /**
   * How long a failed region must have been up again before its clients are sent back to it. librdkafka retries a
   * failed broker every 10 s.
   */
  clientsHomeAfterMs: 10_000,
  /**
   * Settings for measuring the distances between regions: the interval between measurements, the number of pings in a
   * measurement, the pause between pings, and the timeout of a ping.
   */
  distanceCheckMs: 5_000,
  distancePings: 8,
  distancePingMs: 500,
  distanceTimeoutMs: 5_000,
  /** A region counts as nearer than another if its round-trip time is shorter by at least this much. */
  nearerByMs: 10,
  /** How often an agent compares its rising leader epoch with that of one other agent. */
  epochCheckMs: 10_000,
  /** How often an agent requests the load of one other agent of its region, if the region's agents are in several zones. */
  overloadCheckMs: 2_000,
  /** An agent is overloaded if its main thread was busy for this part of the last minute. */
  overloadThreadUsage: 0.9,
  /** A starting agent is busy with the log, so its load counts only after this time. */
  overloadWarmupMs: 120_000,
  /** How long an agent stays overloaded. It is several times the five minutes after which clients refresh their metadata. */
  overloadHoldMs: 1_800_000,
  /**
   * The number of rankings of a partition's agents (leader-choice.ts). More rankings spread a partition more evenly over a
   * large region, but fewer clients share a cached Metadata response.
   */
  leaderRankings: 32,
  /** How often an agent requests the client addresses of new members, and how many members it queries at once. */
  addressCheckMs: 500,
  addressRequestsAtOnce: 32,
  /**
   * The longest time that a starting agent waits for the other agents to learn of it before it serves clients. The wait
   * is limited because another agent may have died.
   */
  meetingMs: 1_000,
  /**
   * An agent remembers which other agents have learned of it. When it remembers more than this many, it forgets those
   * that have left the cluster.
   */
  metMax: 1_000,
  /**
   * A failing agent queries the other regions to find those that can take over its clients. After the first region has
   * confirmed that it can work, the remaining regions have this long to respond.
   */
  regionResponsesMs: 500,
  /** How often a fenced agent checks whether another agent can still write. */
  fencedCheckMs: 5_000,
  /**
   * How long a stopping agent may take to redirect its clients. Supervisors kill the process after ten seconds (Docker)
   * or more, and the rest of the shutdown needs time too.
   */
  leaveMs: 6_000,
  /** The part of that time in which share consumers can acknowledge the records that they hold. */
  leaveSharesMs: 1_500,
  /** The timeout of one database call during the shutdown. */
  leaveQueryMs: 1_000,
  /** The time that other agents may need to read the new list of agents, in addition to their polling interval. */
  leaveNoticeMs: 300,
  /** How often a stopping agent checks for agents that have left, and for idle connections. */
  leaveCheckMs: 100,
  /**
   * A stopping agent closes connections that have been idle for `leaveQuietMs`. After `leavePatienceMs`, it closes
   * every connection that has no request in flight.
   */
  leaveQuietMs: 500,
  leavePatienceMs: 2_000,
  /** How long a stopping agent completes requests in flight if no other agent can take over its clients. */
  leaveAloneMs: 1_500,
  /** The maximum number of times that a starting agent tries to register in the database. */
  membershipRegisterAttemptsMax: 10,
  /** How often a starting agent checks whether its name has become free, if another process is using the name. */
  agentNameCheckMs: 250,
  topologyBytesMax: 1 * MiB,
  /** How often the aliases of a YAML file may repeat one value. Nested aliases multiply. */
  yamlAliasUsesMax: 1_000,
  /** The maximum length of each list in the topology: regions, buckets, bucket sets, and the zones of a region. */
  topologyListMax: 64
} as const

assert(
  regionLimits.bucketPrefixBytesMax + limits.objectKeyBytesMax <= 1_024,
  "S3, GCS and Azure take keys of 1,024 bytes"
)
assert(
  limits.zoneHoldMsMin <= regionLimits.zoneHoldMs && regionLimits.zoneHoldMs <= regionLimits.zoneHoldMsMax,
  "the default is allowed"
)
