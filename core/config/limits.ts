/** The defaults of settings, and limits on configured values. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

/** The defaults of budgets are those of an agent with 1 GiB of memory. memory-budgets.ts derives larger ones. */
export const configLimits = {
  /** The default of `compaction.keys.max`, which gives a 57 MiB key map. */
  compactionKeysMax: 3_000_000,
  /** The smallest `memory.bytes`. An idle agent needs almost this much. */
  memoryBytesMin: 256 * MiB,
  /** The memory that no setting changes: an idle process (210 MiB), and the buffers and caches of a fixed size. */
  fixedMemoryBytes: 384 * MiB,
  /** The default of `max.message.bytes`, for a whole batch including its header (Kafka: 1 MiB + 12). */
  batchBytesMax: 1_048_588,
  /**
   * The highest zstd level used, regardless of `compression.zstd.level`. This level takes 30 ms per MiB, while the
   * highest levels take seconds.
   */
  zstdLevelMax: 9,
  /** Kafka's `connections.max.idle.ms`. */
  connectionIdleMs: 600_000,
  connectionsMax: 10_000,
  /** The memory for requests that have no response yet, across all connections. Above it, sockets are paused. */
  requestBytesInFlight: 48 * MiB,
  /** The number of segments that one agent may be writing or committing at a time. */
  segmentsInFlight: 8,
  /** The memory for the inputs of rewrites, and the rate at which one agent reads them. */
  rewriteMemoryBytes: 64 * MiB,
  rewriteBytesPerSecond: 64 * MiB,
  /** `flushIntervalMs` for S3 Express. */
  flushIntervalExpressMs: 25,
  /**
   * How many segments per second an agent may close before they are full. These rates match the default flush
   * intervals.
   */
  putBudgetPerSecond: 4,
  putBudgetExpressPerSecond: 40,
  /** Memory of the block cache. */
  blockCacheBytes: 32 * MiB,
  /** The maximum number of fetch sessions on an agent. */
  fetchSessions: 1_000,
  /** The time from the start of one full scrub of all buckets to the start of the next. */
  scrubIntervalMs: 7 * 24 * 3_600_000,
  /** Four full scrubs share the reading of all copies. */
  scrubVerifyIntervalMs: 28 * 24 * 3_600_000,
  /** Kafka's `producer.id.expiration.ms`. The state of an idle producer expires after this time. */
  producerIdExpirationMs: 86_400_000,
  /** Kafka's `transaction.max.timeout.ms` and `transactional.id.expiration.ms`. */
  transactionMaxTimeoutMs: 900_000,
  transactionalIdExpirationMs: 7 * 86_400_000,
  /** The default of `group.share.max.size`, which is also the highest value that Kafka accepts. */
  shareMembersMax: 1_000,
  /** Kafka's `group.share.max.share.sessions`. */
  shareSessionsMax: 2_000,
  /** A membership expires after this time. The agent renews it three times within this period. */
  membershipTtlMs: 3_000
} as const

assert(limits.segmentBytes * 2 <= configLimits.requestBytesInFlight, "one segment must fill while another is written")
assert(configLimits.batchBytesMax <= limits.fetchBytesMax, "a batch of default size must fit into a fetch response")
