/** Limits for fetches: responses, sessions, and the blocks and index pages in memory. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const fetchLimits = {
  /** A block is stalled if its load fails after this long (run-loads.ts). This many such blocks are remembered. */
  stalledLoadMs: 1_000,
  stalledBlocksMax: 16_384,
  /** The memory that a decoded page of 256 runs takes. */
  fullIndexPageBytes: 80 * KiB,
  /** The most concurrent calls that read or search pages. They leave one connection of their pool free for barriers. */
  indexPageCallsInFlight: 3,
  /** How many of those calls may search pages by timestamp. With two, one slow call does not delay all searches. */
  searchCallsInFlight: 2,
  /** After an index page read gets no response from the database, other reads fail immediately for this long. */
  indexPageFailFastMs: 1_000,
  /**
   * The maximum total number of partitions in all fetch sessions, at about 250 bytes each. A new session may evict a
   * session that has been unused for `fetchSessionEvictMs`, or a session that is older than `fetchSessionEvictMs` and
   * has fewer partitions.
   */
  fetchSessionPartitionsMax: 250_000,
  fetchSessionEvictMs: 120_000,
  /**
   * One fetch may hold the memory of this many full index pages, and may wait for pages this many times. It loads more
   * pages if they are smaller. At most `pagedPlansInFlight` fetches hold pages at the same time.
   */
  fetchIndexPagesMax: 8,
  pagedPlansInFlight: 32,
  /** How many index pages one timestamp search may read after the first. */
  searchIndexPagesMax: 64,
  /**
   * How many runs and bytes one search for a timestamp, or for the original of a duplicate, may read. A timestamp search
   * reads more than a few runs only among timestamps above `timestampMsMax`.
   */
  searchRunsMax: 4_096,
  searchBytesMax: 256 * MiB,
  /**
   * The most blocks in a fetch whose blocks together exceed `fetchBlockBytesMax`. This limits the time that a fetch
   * waits for its reads.
   */
  fetchSpanBlocksMax: 256,
  /** The most concurrent requests from one agent to the owners of blocks. Most of them wait for an owner's GET. */
  ownerRequestsInFlight: 128,
  /** Consumers at the tail are expected to read a segment within this time after its creation. */
  newSegmentMs: 10_000,
  /** An agent reads up to this many bytes that nobody needs, if that saves a GET. */
  getWorthBytes: 32 * KiB,
  /** The most new blocks, and the most old blocks, that read-policy.ts keeps track of. Each takes about 400 bytes. */
  blocksTrackedMax: 4_096,
  /**
   * How many of the `blockReadsInFlight` reads may be read-ahead. No new read-ahead starts while the read-ahead in
   * flight uses a third of the cache or more.
   */
  blocksAheadInFlight: 16,
  /** Read-ahead loads the runs of this many future fetches. */
  fetchesAhead: 2,
  /** A partition prefetches as many long runs as fit in its share of the cache, up to this number. */
  longRunsAheadMax: 8,
  /**
   * A worker thread computes the CRCs of a block (crc-index.ts) if a reader needs a run of at least `indexedRunBytes`, and the
   * block has at least `indexedBlockBytes`. The main thread then reads about `crcStrideBytes` of each run.
   */
  indexedRunBytes: 64 * KiB,
  indexedBlockBytes: 1_024 * KiB,
  crcStrideBytes: 16 * KiB,
  /** A cached block that has been unused for this long may be evicted to make room for read-ahead. */
  blockIdleMs: 200,
  /**
   * A "long run" is a run of at least this size that fills its own block. A reader needs several fetches to read it, so
   * the cache keeps the block for `longRunIdleMs` between fetches.
   */
  longRunBytes: limits.blockBytes / 2,
  longRunIdleMs: 2_000,
  /**
   * The number of partitions whose recent reads are tracked to detect sequential reads, and the number of reads that
   * are tracked per partition.
   */
  sequentialPartitions: 1_024,
  sequentialReadsPerPartition: 8
} as const

assert(fetchLimits.blocksAheadInFlight < limits.blockReadsInFlight, "read-ahead must leave read slots for fetches")
assert(fetchLimits.fetchIndexPagesMax >= 1, "a fetch must be allowed to read at least one index page")
