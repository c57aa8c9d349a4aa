/** Limits and intervals of mirrors. */
import { KiB, MiB } from "#core/model/byte-units.ts"

export const mirrorLimits = {
  mirrorDocumentBytesMax: 16 * KiB,
  /** The maximum number of mirrors in a cluster. */
  mirrorsMax: 32,
  /** The number of retired names above which no mirror can be added (ownership/retired-names.ts). */
  mirrorRetiredNamesMax: 50_000,
  /** The smallest `limits.bytesPerSecond` that a document may specify. */
  mirrorBytesPerSecondMin: 64 * KiB,
  /** How often the source's topics, configs and groups are read. */
  mirrorSourceCheckMs: 5_000,
  /** How often the source is checked for writes to topics that are already promoted. */
  mirrorLateCheckMs: 2_000,
  /**
   * The bytes that are read from a source partition to find its producers, and the number of producers that are
   * reported.
   */
  mirrorSampleBytes: 64 * KiB,
  /** The number of samples with which one check separates the late records of a partition from those of an ended feed. */
  mirrorLateSamplesMax: 16,
  mirrorLateProducersShown: 8,
  /** The number of samples of a partition in which to search for a record that both clusters have (source-history.ts). */
  mirrorHistorySamples: 4,
  /** A promotion compares all partitions up to this number, which takes about 2 s at 250 ms for each read. */
  mirrorHistoryPartitionsMax: 256,
  /** How many partitions of one source broker a reverse feed compares when it starts or resumes. */
  mirrorFeedHistoriesMax: 32,
  /** How long committed offsets wait for a copy or a feed to advance (offsets/source-checks.ts). */
  mirrorAdvanceMs: 2_000,
  /** The most entities whose quotas a mirror copies. Each uses a config resource, which promotions also need. */
  mirrorQuotasMax: 5_000,
  /** The number of topics in one DescribeConfigs request. */
  mirrorTopicsPerRequest: 500,
  /** The number of topics that a listing of the source keeps although the mirror does not copy them. */
  mirrorOtherTopicsMax: 10_000,
  /**
   * The number of topics or partitions, and of groups, that are processed concurrently. Concurrent commands share log
   * entries.
   */
  mirrorCommandsAtOnce: 32,
  mirrorGroupsAtOnce: 256,
  /**
   * The maximum size of one command that changes topics, as `commandBytesMax` estimates it, and the number of attempts
   * if the command conflicts with other changes.
   */
  mirrorCommandBytesMax: 7 * MiB,
  mirrorConflictsMax: 8,
  /**
   * During a promotion, producers get retriable errors. This state ends if no further promotion request arrives within
   * this time.
   */
  mirrorDrainingMs: 60_000,
  /**
   * How long a log barrier allows an agent to send forwarded writes (forward/lease.ts). A promotion waits at
   * least this long between its hold and reading the source's final end offsets.
   */
  mirrorForwardLeaseMs: 1_000,
  /** A promotion waits this much longer than a lease lasts, because the agents' clocks run at different rates. */
  mirrorLeaseWaitFactor: 1.1,
  /**
   * The longest time from the hold of a promotion to its seal. Two more log entries follow the seal, and producers must
   * not wait longer than 5 s in total.
   */
  mirrorPromotionHoldMs: 3_500,
  /** The longest hold of a rollback, and the part of it in which open transactions must end. */
  mirrorRollbackHoldMs: 10_000,
  mirrorRollbackTransactionsMs: 5_000,
  /** Writes are held only after the other cluster has received a backlog within this time. */
  mirrorCatchUpMs: 2_500,
  /** The time within which every agent normally knows that the archive has the end of a transaction. */
  mirrorSettleMs: 3_000,
  /** The time that the search for direct writes may read, and the bytes of a partition in each of its requests. */
  mirrorDirectSearchMs: 5_000,
  mirrorDirectSearchBytes: 1 * MiB,
  /** The number of topics that an operator's command changes concurrently, in the log alone. */
  mirrorRecordsAtOnce: 512,
  /** A promotion requires that the source receives no records and no offset commits for this long. */
  mirrorQuietMs: 5_000,
  /** The maximum number of times that one request of a promotion syncs the committed offsets. */
  mirrorLastSyncsMax: 5,
  /**
   * A promotion reports the source topics that received records within `mirrorRecentWritesMs`. To find the producers,
   * it samples the last `mirrorRecentRecordsSampled` records of each topic's busiest partition.
   */
  mirrorRecentWritesMs: 300_000,
  mirrorRecentRecordsSampled: 100,
  /**
   * A promotion commits a group's offsets again to restart their retention time, unless they were committed within this
   * time.
   */
  mirrorOffsetFreshMs: 30_000,
  /**
   * These two values apply if the mirror has `limits.bytesPerSecond`. A partition may use the whole rate for
   * `mirrorTurnMs` before the next partition writes. The mirror reads ahead one second of data, but at least
   * `mirrorReadAheadBytesMin`.
   */
  mirrorTurnMs: 20,
  mirrorReadAheadBytesMin: 16 * MiB,
  /** A partition with at most this many bytes in flight writes without waiting for other partitions. */
  mirrorQuietBytes: 32 * KiB,
  /** The rates of a mirror are averaged over a window that is between one and two times this long. */
  mirrorRateWindowMs: 5_000,
  /** A partition's lag is unknown when the source has not confirmed its end offset for this long. */
  mirrorLagKnownMs: 6_000,
  /**
   * If no fetch response has confirmed a partition's end offset for this long, the mirror requests it with ListOffsets.
   * This is also the timeout of that request.
   */
  mirrorEndProbeMs: 2_000,
  /**
   * A mirror's lag in seconds may be overestimated, because end offsets that arrive close together share one timestamp.
   * The error is at most this fraction of the partition's lag at the time when the end offset arrived.
   */
  mirrorLagErrorPart: 0.05,
  /** The maximum number of series that a per-partition or per-group metric has for one mirror. */
  mirrorSeriesMax: 10_000,
  /** Changes in the log that arrive within this time are handled together. */
  mirrorGatherMs: 20,
  /** How often an agent checks which partitions it has to copy. */
  mirrorWorkCheckMs: 1_000,
  /** The maximum bytes of one partition that are written but not yet committed. Further writes wait. */
  mirrorPartitionBytesInFlight: 8 * MiB,
  /** The initial and the maximum backoff of a partition after consecutive failures. */
  mirrorRetryMs: 200,
  mirrorRetryMsMax: 10_000,
  /**
   * If a broker does not respond within this time, the client looks up the leaders again, so mirroring resumes within
   * 10 s.
   */
  mirrorRequestMs: 5_000,
  /** The timeout of one query to the source, including all retries. */
  mirrorQueryMs: 10_000,
  /** How long the creation of a topic waits for the source. Later requests of the client's connection wait too. */
  mirrorNameLookupMs: 3_000,
  /** A refused automatic creation is logged once in this time for each of this many names. */
  mirrorNameLogMs: 60_000,
  mirrorNamesLogged: 10_000,
  /**
   * The bytes that one `meridian mirror verify` request reads from the source partition and from the mirror partition,
   * and the time that it spends reading the mirror partition.
   */
  mirrorVerifyBytes: 8 * MiB,
  mirrorVerifyMs: 500,
  /**
   * Limits of the comparison in `confirm-owner`: its duration, the partitions that it compares concurrently, the bytes of
   * each read, and the unmatched records that it holds for one partition.
   */
  mirrorMatchMs: 120_000,
  mirrorMatchesAtOnce: 8,
  mirrorMatchBytes: 256 * KiB,
  mirrorUnmatchedMax: 100_000,
  /**
   * Limits of the search for deleted keys: the number of records that one response covers (it may cover one more
   * batch), and the number of keys that are held in memory for one partition.
   */
  mirrorKeysPerResponse: 100_000,
  mirrorKeysHeldMax: 1_000_000,
  /** How far the source is searched for a retry's original whose offset is unknown, and the size of each fetch. */
  mirrorProbeOffsets: 10_000,
  mirrorProbeBytes: 4 * MiB,
  /** How often committed offsets are fed to the source, and how often offset maps are paged. */
  mirrorGroupFeedMs: 1_000,
  /** If the feed last read or wrote a committed offset at the source longer ago, it reads it again before it sends one. */
  mirrorComparisonAgeMs: 1_000,
  /** How long a rollback waits for the controller to feed the last offsets. Writes are not held meanwhile. */
  mirrorGroupFeedWaitMs: 5_000,
  /** A rollback and its dry run do not trust the controller's report that a group is synced if it is older. */
  mirrorGroupReportAgeMs: 15_000,
  /**
   * A group that is ahead at the source, and has members there, takes an offset back if its last commit in this cluster
   * is older than this. It exceeds the default session timeout, so members that stopped without leaving have expired.
   */
  mirrorGroupReturnMs: 60_000,
  /** How long the source may still store an offset whose request has had no response (offsets/sent-offsets.ts). */
  mirrorUnconfirmedCommitMs: 300_000,
  /**
   * The number of offsets whose last comparison with the source a controller keeps, and its own commits for each. An
   * agent remembers its first read of equally many offsets (offsets/durable-markers.ts).
   */
  mirrorComparedOffsetsMax: 100_000,
  mirrorSentOffsetsKept: 16,
  /** The number of offsets in one command that lists them or marks them as fed. The metadata of each can have 4 KiB. */
  mirrorOffsetsMarkedAtOnce: 256,
  /** The number of translations of old offsets that an agent remembers. */
  mirrorTranslationsKept: 50_000,
  /** The size of a batch of late records before compression, and the time after which a request returns. */
  mirrorCarryBytes: 512 * KiB,
  mirrorCarryMs: 2_000,
  /** A late batch of an idempotent producer is split only beyond this size, because its retry may then be refused. */
  mirrorCarryWholeBytes: 32 * MiB,
  /** The plan treats what the controller has observed at the source as unknown when it is older than this. */
  mirrorObservedKnownMs: 20_000,
  /** The number of clients of each kind that `meridian mirror plan` lists for one topic. */
  mirrorPlanClientsMax: 500,
  /** The number of producers in a forecast of the throughput, and of each kind in one agent's part of it. */
  mirrorForecastProducersMax: 1_000,
  /** The number of producers that one forecast judges, which it does in one turn of the event loop. */
  mirrorJudgedProducersMax: 5_000,
  /** The number of direct producers whose load an agent measures for one mirror. */
  mirrorMeteredProducersMax: 5_000,
  /** A mirror that lags by more than this does not show the rates of the source's producers. */
  mirrorMeteredLagMs: 5_000,
  /**
   * The dry run of `apply` samples the records of this period. It reads at most this many bytes, from at most this many
   * partitions. The bytes are divided into at least `mirrorLoadSampleShares` parts, of which each partition gets one.
   */
  mirrorLoadSampleMs: 10_000,
  mirrorLoadSampleBytes: 32 * MiB,
  mirrorLoadSamplePartitions: 256,
  mirrorLoadSampleShares: 16,
  /** The cluster status lists this many topics of each mirror, with this many clients of each kind, and caches them. */
  mirrorPageTopicsMax: 500,
  mirrorPageClientsMax: 10,
  mirrorPageCacheMs: 3_000,
  /** The controller compares the clusters again after this time, or when its topics or this cluster's configs change. */
  mirrorCompareMs: 30_000,
  /** A difference that concerns more topics does not list them, and blocks the promotion of every topic. */
  mirrorDifferenceTopicsMax: 1_000,
  /** The number of differences that a controller reports, and the bytes of a config's value in each. */
  mirrorDifferencesMax: 500,
  mirrorDifferenceValueBytes: 256,
  /** The maximum number of problems that are reported for each mirror. */
  mirrorProblemsShown: 100,
  /**
   * The maximum number of topics or groups that a problem message lists. A command without `--verbose` has the same
   * limit.
   */
  mirrorNamesShown: 20,
  /** The number of missed offset ranges that the log stores in full for each mirror. Each takes at most 80 bytes. */
  mirrorMissedRangesKept: 500,
  /** The timeout of a `mirror` command, which may need the source. */
  mirrorCommandMs: 20_000,
  /** The timeout of `mirror apply`, `promote` and the first step of `verify`, which make several requests about all topics of the source. */
  mirrorSurveyMs: 180_000,
  /** The timeout of a request for another agent's mirror report. */
  mirrorReportMs: 3_000
} as const
