/** Limits of the cluster status and of readiness. */
export const statusLimits = {
  /**
   * How long an agent caches the cluster status: `statusCacheMsPerAgent` for each member, but at least
   * `statusCacheMs`. Decoding the report of an agent with 1,000 busy topics takes 1.3 ms.
   */
  statusCacheMs: 1_000,
  statusCacheMsPerAgent: 25,
  /**
   * A sequencer whose process has exited is shown as the sequencer for this long, because a takeover needs at most two
   * seconds.
   */
  statusSequencerSilentMs: 3_000,
  /** A member that does not respond counts as down after this long. Until then, it or the agent that queries it may only be busy. */
  statusSilentDownMs: 15_000,
  /** How often an agent checks whether a role is missing. */
  rolesCheckMs: 5_000,
  /** Rates are computed from samples: the interval between samples, and the number of samples used. */
  statusSampleMs: 1_000,
  statusSamplesMax: 6,
  /** How long the status lists an agent that has left, and the maximum number of such agents that it lists. */
  statusGoneMs: 3_600_000,
  statusGoneMax: 64,
  /**
   * The maximum number of topics, and of groups, that the status lists. The status always includes the total counts.
   */
  statusListedMax: 500,
  /** The maximum number of partitions that the status lists: for one group or topic, and for all groups or all topics. */
  statusGroupPartitionsMax: 100,
  statusPartitionsMax: 1_000,
  /** Of a group's partitions without an offset, the status searches only this many for those with the most lag. */
  statusUncommittedPartitionsMax: 1_000,
  /** The maximum number of groups that the status lists for a topic, of clients for a share group, and of topics for a snapshot or an event. */
  statusNamesMax: 5,
  /** How many index pages one status may read to find the lag in time, and how long it waits for them. */
  statusPageReadsMax: 20,
  statusPageReadMs: 500,
  /** The pause between observations of the groups' offsets, and between measurements of their lag in time for the metrics. */
  groupWatchMs: 2_000,
  groupLagTimeMs: 5_000,
  /** The number of partitions whose pace an agent judges, at about 250 bytes each. The pace of further groups is unknown. */
  groupWatchPartitionsMax: 50_000,
  /** The maximum number of series of the metrics for the pace, and for the lag in time. */
  groupWatchSeriesMax: 10_000,
  /** The number of events of each kind that an agent keeps. */
  statusEventsMax: 20,
  /** The maximum number of groups in the coordinator's report. */
  statusGroupsMax: 2_000,
  /** The maximum number of open transactions that the status lists, and that it reports as problems. */
  statusTransactionsMax: 100,
  statusTransactionProblemsMax: 5,
  /** A transaction that is open for this long is a problem. It is Kafka's default for the longest timeout. */
  statusTransactionLongMs: 900_000,
  /** A transaction is also a problem if it is still open this long after its timeout. */
  statusTransactionOverdueMs: 60_000,
  /** Inline runs are a problem if they are not in a bucket after this long. They normally need at most 11 s. */
  statusUnpackedLongMs: 60_000,
  /** Every agent reads the eraser's progress this often. */
  statusErasurePollMs: 60_000,
  /** A cluster that was stopped for long has this time to catch up with erasures, as in the alert MeridianErasureOverdue. */
  statusErasureCatchUpMs: 1_800_000,
  /** Async segments normally reach their quorum within 2 s. One that has not after this long is a problem. */
  statusAtRiskLongMs: 30_000,
  /** The pause between searches for the topics of lost segments: this long, or this many times as long as the search. */
  lostSearchMs: 5_000,
  lostSearchShare: 50,
  /**
   * Topology files whose ages differ by less than this are treated as equally old, because clocks differ and files are
   * not copied at the same moment.
   */
  topologyAgeMs: 5_000,
  /**
   * How often an agent checks whether the state of its buckets or the database has changed, so that it can log the
   * change.
   */
  readinessProbeMs: 1_000,
  /** The database is considered unreachable after it has not responded for this long. */
  readinessStaleMs: 5_000,
  /** After a write has found the database full, the agent waits this long before it tries a test write. */
  databaseFullBelievedMs: 10_000,
  /** A bucket that responds to probes is considered working again this long after its last failed PUT. */
  bucketFailureBelievedMs: 15_000,
  /**
   * An agent that has written inline and no segment within `inlineOnlyMs` probes a healthy bucket only once per
   * `inlineOnlyProbeMs`.
   */
  inlineOnlyMs: 60_000,
  inlineOnlyProbeMs: 10_000
} as const
