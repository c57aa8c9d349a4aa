/** The limits of the programs: the agent's process, the commands and the playground. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { regionLimits } from "#regions/limits.ts"
import { topologyLimits } from "#regions/topology/limits.ts"

export const programLimits = {
  /**
   * Limits for `meridian users`: the maximum size of a password, and of a request (protocol strings are limited to
   * 32 KB).
   */
  passwordBytesMax: 4_096,
  userBatchBytes: 30_000,
  /** The timeout of each request that a command sends to Kafka's admin API, including its retries. */
  adminRequestMs: 15_000,
  topicsDeletedAtOnce: 500,
  /** `meridian topic consume` waits longer, so that it survives the loss of a region. */
  consumeRequestMs: 60_000,
  consumedPartitionBytes: 8 * MiB,
  /** The most offsets that the search for `--last` keeps in memory, for all partitions together. */
  lastOffsetsKept: 1_000_000,
  /** `meridian topic produce`: the size of a batch, which is below the default of `max.message.bytes`, and of a line. */
  producedBatchBytes: 960 * KiB,
  producedLineBytesMax: 64 * MiB,
  /** The most lines that one round parses, and the most partitions that it writes to at the same time. */
  producedLinesAtOnce: 50_000,
  producedPartitionsAtOnce: 64,
  /** The chunks of standard input, of up to 64 KiB each, that are read ahead. */
  inputChunksQueued: 128,
  /** The interval between the progress lines of a command that transfers records. */
  transferProgressMs: 5_000,
  /** The most names that one request of `meridian topic release` releases. */
  namesReleasedAtOnce: 1_000,
  /** The largest text file, and the largest batch or node in a binary file, that `meridian users import` reads. */
  importBytesMax: 256 * 1024 * 1024,
  /** How long `meridian region` reports progress while the clients move. */
  regionFollowMs: 60_000,
  /**
   * Limits for `meridian mirror status`: the number of groups that it shows without `--groups`, and the lag below which
   * it omits the estimated time to catch up.
   */
  mirrorGroupsShown: 20,
  mirrorCaughtUpMs: 2_000,
  /** Without `--verbose`, a line of `meridian mirror plan` names at most this many topics. */
  mirrorPlanTopicsNamed: 5,
  /** `meridian clients` names at most this many applications for a known bug. */
  clientsNamed: 10,
  /** The maximum number of topic ids in one request. The arguments of a request are limited to 32 KB. */
  mirrorTopicIdsPerRequest: 500,
  /** The interval at which `meridian mirror promote` repeats its request while it waits. */
  mirrorPromoteCheckMs: 500,
  /**
   * `meridian mirror carry-over` handles this many partitions at once, and looks for new late records this many times. It
   * waits for an open transaction a little longer than Kafka's default transaction timeout.
   */
  mirrorCarryPartitionsAtOnce: 4,
  mirrorCarryPasses: 3,
  mirrorCarryCheckMs: 1_000,
  mirrorCarryWaitMs: 75_000,
  /**
   * Limits for `meridian region evacuate`: the interval between progress queries, and the number of consecutive failed
   * queries after which the command stops.
   */
  regionCheckMs: 5_000,
  regionFailuresMax: 12,

  // --- scrub ---------------------------------------------------------------------------------------------------------
  /** The rate of list requests that `meridian scrub` sends to each bucket. */
  scrubListsPerSecondOfCommand: 20,
  /** The rate at which `meridian scrub --deep` reads from all buckets together. */
  scrubBytesPerSecond: 256 * MiB,
  /** The number of findings that `meridian scrub` lists. It counts the rest. */
  scrubFindingsLogged: 100,

  // --- metadata refused ----------------------------------------------------------------------------------------------
  /** The rows of the report, one for each topic and reason. Further topics share one row for each reason. */
  refusedRowsMax: 200,
  /** The number of unreadable objects that the report names. It counts the rest. */
  refusedUnreadableMax: 20,
  /** The number of footers that are read at the same time. An export reads one whole object at a time. */
  refusedFootersAtOnce: 16,
  /** The interval between two lines of progress. */
  refusedProgressMs: 5_000,

  // --- metadata store ------------------------------------------------------------------------------------------------
  /** The timeout of the command that prints the database password, and how long its output is reused. */
  passwordCommandMs: 30_000,
  passwordKeptMs: 15_000,
  /** The time for `ps` to report when the owner of a playground's lock started. */
  processQueryMs: 10_000,
  /** The initial and the maximum backoff between attempts to open the database. */
  metadataOpenMs: 250,
  metadataOpenMaxMs: 5_000,

  // --- status --------------------------------------------------------------------------------------------------------
  /** How long `meridian status` waits for an agent, and its refresh interval with `--watch`. */
  statusRequestMs: 5_000,
  statusWatchMs: 1_000,
  /** If an agent has not responded to a command within this time, the next address is tried as well. */
  commandNextAgentMs: 1_500,
  /** The additional time for an agent that has received a request with `reportsOnce`, such as a rollback. */
  commandSlowAgentMs: 30_000,
  /** The maximum number of addresses that `--bootstrap-server` accepts. */
  bootstrapServersMax: 64,

  // --- topology file -------------------------------------------------------------------------------------------------
  /** An agent that is not ready within this time after a topology change reverts to the previous topology. */
  topologyStartMs: 60_000,

  // --- process -------------------------------------------------------------------------------------------------------
  /** The file descriptors that an agent reserves for buckets, the database, other agents, HTTP and its own files. */
  filesBesideClients: 2_048,
  /**
   * The maximum number of metric series for consumer group lag. Lag is reported by partition if the series fit into
   * this limit, and otherwise by group.
   */
  groupLagSeriesMax: 10_000,
  /**
   * The maximum number of HTTP connections (probes, scrapers, browsers) to one agent. At the limit, a new connection
   * replaces an old one.
   */
  httpConnectionsMax: 256,
  httpHeaderBytesMax: 16 * KiB,
  httpRequestTimeoutMs: 10_000,
  httpKeepAliveMs: 30_000,
  /** How often a client that sends its token in plaintext is logged, and how many such clients are remembered. */
  httpPlaintextLog: { pauseMs: 600_000, keysMax: 100 },
  /**
   * The maximum number and total size of the log lines that are queued for standard error. Further lines are dropped
   * and counted.
   */
  logLinesQueued: 10_000,
  logBytesQueued: 16 * MiB,
  /** The pause before a write to standard error is retried, after the stream accepted no bytes. */
  logRetryMs: 50,
  /** How long an exiting process waits for its last log lines to be written. */
  logEndMs: 500,
  /** How long an exiting process waits for blocked threads and system calls. */
  processEndMs: 1_000,
  processEndPollMs: 10,
  /** The timeout of each step of `meridian buckets check`, including opening the bucket. */
  bucketCheckStepMs: 20_000,
  /** A command skips a bucket after this many attempts to read its identity. */
  bucketIdentityAttemptsMax: 3,
  /**
   * Limits for `meridian cost`: the maximum number of agents, the maximum size and the timeout of a response, and the
   * maximum duration of a measurement.
   */
  costAgentsMax: 1_024,
  costResponseBytesMax: 16 * MiB,
  costRequestMs: 5_000,
  costMeasuredSecondsMax: 3_600,
  /** How often an agent checks whether a secret's file has changed, and the timeout for reading it. */
  secretCheckMs: 10_000,
  secretReadMs: 5_000,
  /**
   * The minimum length of the agents' secret and the HTTP token. Guesses are not rate-limited, so both must be long.
   */
  sharedSecretLengthMin: 32,
  /** The maximum number of shared secrets that can be valid at the same time, during a rotation. */
  sharedSecretsMax: 4,
  /** How often the files of shared secrets are read. */
  sharedSecretCheckMs: 2_000,
  /** The maximum size of a PEM file. A bundle of all public CAs is about a quarter of this size. */
  pemBytesMax: 1024 * 1024,
  /** How often the files of a certificate are read. */
  certificateCheckMs: 1_000,
  /**
   * An agent starts to warn `certificateWarningMs` before a certificate expires. For a short-lived certificate, it
   * warns only during the last `certificateWarningShare` of the lifetime.
   */
  certificateWarningMs: 30 * 86_400_000,
  certificateWarningShare: 0.2,
  /**
   * The minimum interval between two log events for the same certificate warning, and the number of distinct warnings
   * that are tracked.
   */
  certificateLogMs: 3_600_000,
  certificateWarningsMax: 16,
  /**
   * A certificate that an agent issues to itself is backdated by `issuedBackdatedMs`, renewed after `issuedRenewalMs`,
   * and valid for `issuedLifeMs`. These values tolerate client clocks that are an hour behind or six days ahead.
   */
  issuedBackdatedMs: 3_600_000,
  issuedRenewalMs: 86_400_000,
  issuedLifeMs: 7 * 86_400_000,
  /**
   * Limits for the reverse DNS lookup of the names in a self-issued certificate: the timeout, the interval between
   * lookups, and the maximum number of names for one address.
   */
  reverseLookupMs: 2_000,
  reverseLookupIntervalMs: 60_000,
  reverseNamesMax: 8,
  /**
   * A stopping agent abandons unfinished work after this time. It redirects its clients earlier (regions/limits.ts).
   */
  agentEndMs: 8_000,
  /** The last part of that time is for closing the log, the database and the buckets. The archive may not use it. */
  agentEndReserveMs: 750,
  /** How long a stopping agent waits for its last spans and metrics to reach the collector. */
  exportEndMs: 250,
  /** A problem with the collector is logged at most once in this time. */
  exportLogMs: 300_000,
  /** The default number of spans that may wait for the collector. One segment can end several spans for each of its requests. */
  queuedSpans: 8_192,
  /**
   * The playground kills an agent that has not stopped within this time. By default, Docker also waits 10 s, and
   * Kubernetes waits 30 s.
   */
  agentStopMs: 10_000,
  /** The playground fails to start if its agents are not ready within this time. */
  agentStartMs: 60_000,
  /**
   * The initial and the maximum backoff before the playground restarts a dead agent. The backoff doubles each time the
   * agent dies.
   */
  agentRestartMs: 100,
  agentRestartMsMax: 5_000,
  /** The restart backoff is reset once an agent has run for this long. */
  agentStableMs: 30_000,
  /** This many agents fit into the 100 ports that the playground gives each region. */
  playgroundAgentsPerRegionMax: 16,
  /** How long a playground waits for the ports of a killed playground to be released. */
  playgroundPortsFreeMs: 5_000,
  /** How often a playground checks for an outage request from a drill. */
  outageCheckMs: 100,
  /**
   * Signals within this time are treated as one Ctrl-C, because the terminal, npm and the launcher each deliver the
   * same Ctrl-C.
   */
  signalRepeatMs: 500
} as const

assert(
  regionLimits.reportWaitMs < programLimits.commandNextAgentMs,
  "one silent agent must not cause a second status request"
)
assert(programLimits.commandNextAgentMs < programLimits.statusRequestMs, "a silent address must not block a command")
assert(
  programLimits.agentEndMs + programLimits.topologyStartMs < topologyLimits.topologyTurnMs,
  "others must wait for an agent that reverts a topology change"
)
assert(
  regionLimits.leaveMs + programLimits.agentEndReserveMs < programLimits.agentEndMs,
  "an agent must redirect its clients and complete the archive before it exits"
)
assert(
  programLimits.agentEndMs + programLimits.logEndMs + programLimits.processEndMs < programLimits.agentStopMs,
  "an agent must exit before its supervisor kills it"
)
