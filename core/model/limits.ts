/**
 * Limits that several folders share, or that are checked against each other [pure]. Other limits are in the `limits.ts`
 * of the folder that enforces them. Every queue, buffer, cache, retry and wait has a limit, with its unit in its name.
 * Values that users may change are settings, which take their defaults from these limits.
 */
import { assert } from "./assert.ts"
import { KiB, MiB } from "./byte-units.ts"

export const limits = {
  // --- Kafka protocol ---
  /** The largest request frame (Kafka's `socket.request.max.bytes`). A larger frame closes the connection. */
  requestBytesMax: 100 * MiB,
  /** The largest uncompressed size of a batch, which is decompressed for validation. */
  batchBytesUncompressedMax: 64 * MiB,
  /** The largest timestamp that log entries can store, before or after 1970. Larger values would lose precision. */
  timestampMsMax: 2 ** 51,
  /**
   * The longest client id or static member instance id. A member id is one of these ids followed by `-` and a UUID, and
   * must fit into a protocol string.
   */
  clientIdBytesMax: 32_767 - 37,
  /** The most characters of an error message in a response. Longer messages are truncated. */
  errorMessageLengthMax: 1_000,
  /** The longest name in a metric label or in the status (user-text.ts). Every topic name fits. */
  shownNameBytesMax: 256,
  /** The longest text in a log event or an agent's report. A stack trace fits. */
  shownMessageBytesMax: 8 * KiB,
  /** The largest fetch response, whatever the client requests. (Kafka's `fetch.max.bytes` is 55 MiB.) */
  fetchBytesMax: 8 * MiB,
  /**
   * The maximum memory that one fetch holds in blocks until it has sliced out its records, although a fetch always reads
   * at least one block (core/fetch/fetch-blocks.ts).
   */
  fetchBlockBytesMax: 16 * MiB,
  /** The maximum total size of the fetch responses that have not been written to their sockets yet. */
  fetchBytesInFlight: 32 * MiB,

  // --- Kafka client ---
  /** The time from the call to the response, including queueing (Kafka's `request.timeout.ms`). */
  clientRequestTimeoutMs: 30_000,

  // --- Peers ---
  /** The largest request or response between agents. It must hold a whole entry or a block. */
  peerFrameBytesMax: 16 * MiB,
  /** The most outstanding requests on one connection, on both the client and the server side. */
  peerRequestsInFlight: 256,
  /** The most requests that may wait to be sent on one connection. Further requests fail immediately. */
  peerRequestsQueued: 1_024,

  // --- Blocks between agents ---
  /**
   * The largest block that is requested from another agent. A larger block, which is a single run of a large segment,
   * is always read from a bucket.
   */
  peerBlockBytesMax: 15 * MiB,
  /**
   * The smallest block that each zone reads from a bucket itself. A GET costs as much as 20 KiB between zones, and each
   * of three zones needs a third of a block.
   */
  zoneBlockBytesMin: 64 * KiB,
  /** The most runs that one request to a block's owner may list. */
  peerRunsMax: 4_096,
  /** If the agent that owns a block has not returned it within this time, the block is read from a bucket. */
  peerBlockTimeoutMs: 1_500,

  // --- Segments ---
  /** A segment closes when its batches reach this size. */
  segmentBytes: 8 * MiB,
  /** The largest segment. A segment may exceed `segmentBytes` by the batches of one request. */
  segmentBytesMax: 8 * MiB + 100 * MiB,
  /** The most batches, and therefore runs, in one segment. Its commit must fit into one log entry. */
  segmentBatchesMax: 32_768,
  /** A busy agent closes its open segment after this time, if its PUT budget allows. */
  flushIntervalMs: 250,
  /** The minimum interval between log events about segments that could not be committed. */
  segmentFailureLogMs: 5_000,
  /**
   * Reads are cached in blocks, which consist of whole runs up to this total size. A longer run is a block of its own.
   */
  blockBytes: 4 * MiB,
  /** The most blocks in one segment. An index page lists all blocks of each segment that it refers to. */
  segmentBlocksMax: 4_096,
  /**
   * The most concurrent searches of index pages per agent, and the most partitions whose pages one request reads
   * concurrently. These reads share calls to the database.
   */
  indexPageReadsInFlight: 256,
  /** The most concurrent reads of index pages from the archive. Each reads from a bucket. */
  archivedPageReadsInFlight: 16,
  /** The most concurrent block reads per agent. This is enough for small blocks from a store with 30 ms latency. */
  blockReadsInFlight: 32,

  // --- Object stores ---
  /**
   * The most unfinished PUTs to one bucket is twice `segments.in.flight`, but between these two values. Above that
   * limit, the bucket is left out of the quorums of new segments.
   */
  putsInFlightPerBucket: 16,
  putsInFlightPerBucketMax: 64,
  putTimeoutMs: 10_000,
  getTimeoutMs: 5_000,
  objectKeyBytesMax: 512,
  /** The largest object, and the largest response to one GET. */
  objectBytesMax: 512 * MiB,
  /**
   * The most connections, and therefore concurrent calls, to one bucket. For S3, another `storeCallsWaiting` calls may
   * queue.
   */
  storeSocketsMax: 128,
  /** The timeout for connecting to an object store. */
  storeConnectMs: 2_000,
  /** The time that each MiB adds to the timeout of an object store call. */
  storeCallMsPerMiB: 400,
  /**
   * The most concurrent system calls for a directory bucket, and therefore the most libuv threads that it can block.
   */
  directoryCallsRunning: 4,
  /** The most concurrent requests for one deleteMany call. */
  cloudDeletesRunning: 16,
  /** How many missing copies may wait to be recorded in the database, and how many are recorded in one call. */
  missingCopiesQueue: 10_000,
  missingCopiesPerBatch: 500,
  /** A PUT is interrupted after this time. Until then, a PUT that has timed out may still count as in flight. */
  putStuckMs: 60_000,
  /**
   * The default of `late.copy.bytes`: the maximum total size of the PUTs that are still running after their segment
   * reached its quorum, over all buckets.
   */
  lateCopyBytes: 32 * MiB,
  /**
   * A read is hedged (also sent to the next bucket) after this time. Once there are enough samples, the p95 latency of
   * similar reads is used instead, clamped between the minimum and the maximum.
   */
  readHedgeDelayMs: 300,
  readHedgeDelayMinMs: 50,
  readHedgeDelayMaxMs: 700,
  /**
   * The maximum number of unused hedged reads that the hedging budget can save up. This is therefore also the largest
   * burst of hedged reads.
   */
  readHedgesSaved: 10,
  /**
   * An agent remembers this many segments whose corrupt copies it has logged, so that it logs each only once. Beyond
   * this limit, the oldest segment is forgotten and may be logged again.
   */
  segmentsLogged: 1_024,
  /** A bucket is suspended after this many consecutive failures or slow responses. */
  bucketStrikesMax: 3,
  /** A PUT or GET that takes longer than this counts against the bucket's health. */
  bucketSlowMs: 3_000,
  /** The longest pause between probes of a suspended bucket. */
  bucketProbeDelayMaxMs: 30_000,
  /**
   * Every agent probes every bucket with one GET at this interval, with or without traffic. `bucketProbeTimeoutMs` is
   * the probe's timeout.
   */
  bucketProbeMs: 2_000,
  bucketProbeTimeoutMs: 2_500,
  /** A bucket is suspended after this many consecutive failed probes, unless a PUT to it succeeded in between. */
  bucketProbeFailuresMax: 2,
  /**
   * A suspended bucket that responds to probes is used again once it has had no failure for this long. The value
   * exceeds the longest pause between probes plus the PUT timeout.
   */
  bucketForgivenMs: 60_000,
  /** How often an agent checks that its writes succeed. */
  writeCheckIntervalMs: 1_000,
  /** If a write check hangs, the next one starts after this time. */
  writeCheckHangMs: 15_000,

  // --- Repair ---
  /**
   * The most concurrent repairs per bucket and agent. A repair makes four requests in a row, so this value limits the
   * rate for small segments. `repair.bytes.in.flight` limits the rate for large ones.
   */
  repairsPerBucket: 8,
  /** The default of `repair.bytes.per.second`. A burst may be as large as one second of reads. */
  repairBytesPerSecond: 32 * MiB,
  /**
   * The default of `repair.bytes.in.flight`, over all buckets. A segment that is larger than this limit is repaired
   * while no other repair is running.
   */
  repairBytesInFlight: 16 * MiB,
  /** The initial backoff for copies to a bucket after a failure. It doubles with each failure. */
  repairBackoffMs: 1_000,
  /**
   * The initial and the maximum backoff for a missing copy that could not be repaired. It doubles with each failure.
   */
  repairRowPauseMs: 5_000,
  repairRowPauseMaxMs: 600_000,

  // --- Tiering ---
  /** The minimum hold time, which is how long segments stay in the buckets that they were first written to. */
  zoneHoldMsMin: 900_000,
  /**
   * After the hold time, readers use the destination buckets. The original copies are deleted this long after the hold
   * time ends.
   */
  zoneGraceMs: 60_000,
  /** The interval between scans for segments that can be moved. */
  tieringCheckMs: 10_000,
  /** If segments have been ready to move for this long, the delay is logged and a missing copy is reported. */
  moveOverdueMs: 3_600_000,
  /** The interval between scans for moved segments that can be deleted from their original bucket. */
  zoneCheckMs: 30_000,

  // --- Commit log ---
  /** The most partitions whose log start one command can move. */
  logStartsPerCommand: 1_000,
  /** A segment older than this can no longer be committed. */
  orphanHorizonMs: 600_000,
  /** How many producer ids an agent allocates at a time. Kafka also uses 1000. */
  producerIdBlock: 1_000,
  /** A command fails if its outcome is still unknown after this time. */
  commandResolveMs: 30_000,
  /** A lease ignores a jump of the wall clock up to this size, which rounding alone can cause. */
  leaseClockJitterMs: 5,
  /** The most outstanding commands per agent. Further commands are refused. */
  commandsUnresolved: 1_024,
  /** The timeout for a ping to another agent about the log. */
  sequencerPingTimeoutMs: 500,
  /** The timeout for a log update to another agent. */
  updateTimeoutMs: 2_000,
  /**
   * The largest index page. All agents must split pages in the same way, so this must not differ between versions that
   * run together.
   */
  indexPageBytesMax: 256 * KiB,
  /**
   * A segment list covers the segments that were created in one period of this length. This value must never change,
   * because an agent that continues another agent's interrupted write must use the same periods.
   */
  segmentListPeriodMs: 10_000,
  /** How often the sequencer checks for records that exceed their retention. */
  retentionCheckMs: 300_000,
  /** New formats are written only after no older agent has been seen for this long. */
  formatUpgradeDelayMs: 600_000,
  /** The most log entries in flight. This many cover a commit of about 100 ms at the fastest pace of entries. */
  pipelineDepth: 8,

  // --- Metadata store ---
  /** The timeout that the database adapter applies to a call. */
  metadataTimeoutMs: 10_000,
  /**
   * The timeout that the caller of the database adapter applies, in case the adapter's own timeout fails to end the
   * call.
   */
  metadataHungMs: 12_000,
  /** The most characters in an agent's name. */
  agentNameLengthMax: 255,
  /** The interval for polling the log if nothing wakes the agent earlier. */
  logPollIntervalMs: 25,

  // --- Regions ---
  /** The largest value of `${env:…}` or `${file:…}`. A Google key file has about 2.5 KiB. */
  secretBytesMax: 64 * KiB,

  // --- Groups ---
  /** The most groups in a shard, including groups that have only committed offsets. */
  groupsMax: 50_000,
  /** The most members in one group. `group.max.size` may be lower. */
  groupMembersMax: 4_096,
  /**
   * The maximum total size of the ids, protocols and assignments of one group's members. The group's snapshot contains
   * a part of this data, and must fit into a log entry.
   */
  groupBytesMax: 4 * MiB,
  /**
   * The maximum total size of one group's ids, records and offset metadata in the log state, which every agent holds.
   */
  groupRecordsBytesMax: 8 * MiB,
  /** The largest group request that is proxied to another agent. */
  groupRequestBytesMax: 15 * MiB,

  // --- Configs ---
  /** The most brokers, groups and quotas that can have their own configs. */
  configResourcesMax: 10_000,
  /** The most names without a topic that keep an owner or a restriction (core/log/features/ownership/reserved-names.ts). */
  reservedNamesMax: 100_000,
  /** The maximum total size of one resource's config keys and values. */
  configBytesMax: 64 * KiB,

  // --- Quotas ---
  /** The most characters in a user name or client id that has its own quotas. */
  quotaNameLengthMax: 1_024,

  // --- Topics ---
  /** The most characters in a topic name, as in Kafka. */
  topicNameLengthMax: 249,
  partitionsPerTopicMax: 10_000,
  /** The largest replication factor. Clients get a node id for each replica. A topic id has room for up to 4,095. */
  replicationFactorMax: 32
} as const

assert(limits.segmentBytes >= limits.blockBytes, "a block must not be larger than a segment")
assert(limits.storeConnectMs < limits.putTimeoutMs, "connecting must time out before the PUT does")
assert(limits.segmentBytesMax <= limits.objectBytesMax, "a segment must fit into an object")
assert(
  limits.putStuckMs / limits.writeCheckHangMs <= limits.directoryCallsRunning,
  "hung write checks must not exceed a directory's concurrent calls"
)
assert(limits.fetchBytesMax * 4 <= limits.fetchBytesInFlight, "one response must use at most a quarter of the budget")
assert(limits.fetchBytesMax <= limits.fetchBlockBytesMax, "the blocks of one fetch must be able to fill its response")
assert(
  limits.peerBlockBytesMax + 64 * KiB <= limits.peerFrameBytesMax,
  "a response with the largest block must fit into a frame"
)
assert(
  limits.blockBytes * 2 <= limits.peerBlockBytesMax,
  "nearly all blocks must be small enough to serve to other agents"
)
assert(
  limits.readHedgeDelayMaxMs * 2 < limits.peerBlockTimeoutMs,
  "a hedged read must end before its requester times out"
)
assert(limits.metadataTimeoutMs < limits.metadataHungMs, "the adapter's own timeout comes first")
assert(
  limits.commandsUnresolved <= limits.peerRequestsInFlight + limits.peerRequestsQueued,
  "all outstanding commands must fit on one connection, or it would be closed repeatedly"
)
assert(limits.commandResolveMs < limits.orphanHorizonMs, "a command must time out long before its segment is an orphan")
assert(
  limits.segmentBlocksMax * 8 + limits.segmentBatchesMax * 2 < limits.indexPageBytesMax,
  "a run must fit into a page"
)
assert(limits.groupBytesMax * 2 <= limits.groupRecordsBytesMax, "the largest group must fit into the log state")
assert(limits.groupRequestBytesMax + 64 * KiB <= limits.peerFrameBytesMax, "a proxied request must fit into a frame")
assert(
  limits.groupBytesMax < limits.groupRequestBytesMax,
  "the largest group assignments must be small enough to proxy"
)
assert(
  limits.putTimeoutMs + (limits.segmentBytesMax / MiB) * limits.storeCallMsPerMiB < limits.putStuckMs,
  "even the largest PUT must time out before it is interrupted"
)
assert(
  limits.putsInFlightPerBucketMax + limits.repairsPerBucket + limits.cloudDeletesRunning + limits.blockReadsInFlight <=
    limits.storeSocketsMax,
  "PUTs and deletes must leave sockets for reads"
)
assert(limits.readHedgeDelayMaxMs < limits.getTimeoutMs, "a read must be hedged before it times out")
assert(
  limits.readHedgeDelayMinMs < limits.readHedgeDelayMs && limits.readHedgeDelayMs < limits.readHedgeDelayMaxMs,
  "the initial hedge delay must be between the minimum and the maximum"
)
assert(limits.readHedgesSaved / 2 >= limits.bucketStrikesMax, "the hedge budget must be enough to detect a hung bucket")
assert(limits.bucketSlowMs < limits.putTimeoutMs, "a PUT must count as slow before it times out")
assert(
  limits.bucketProbeFailuresMax * (limits.bucketProbeMs + limits.bucketProbeTimeoutMs) <= 10_000,
  "an idle agent must notice a failed bucket within seconds"
)
assert(
  limits.bucketProbeDelayMaxMs + limits.putTimeoutMs < limits.bucketForgivenMs,
  "a suspension must not expire while PUTs are still probing the bucket"
)
assert(
  limits.orphanHorizonMs + limits.segmentListPeriodMs + limits.tieringCheckMs * 2 + limits.putStuckMs <
    limits.zoneHoldMsMin,
  "readers must switch buckets only after all copies exist and the original PUTs have ended"
)
