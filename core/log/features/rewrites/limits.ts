/**
 * Limits for log compaction [pure]. A compaction pass runs in steps that are called plans. Once a plan is made, its
 * output does not depend on any of these limits, so agents may use different values.
 */
import { MiB } from "#core/model/byte-units.ts"

export const compactionLimits = {
  /**
   * A key map for this many keys takes 2 MiB. An agent holds only one larger map in memory, so passes with larger maps
   * that share a worker run one after the other.
   */
  keysSmallMax: 100_000,
  keyMapsKept: 6,
  /** A pass with a large key map counts as running until it has had no open plan for this long. */
  largePassGapMs: 10_000,
  /**
   * A leader that has run such passes for `largePassTurnMs` starts no further one for `largePassRestMs`, so that the
   * passes of other leaders can start.
   */
  largePassTurnMs: 600_000,
  largePassRestMs: 30_000,
  /**
   * The maximum number of dirty bytes that one pass reads to build its key map. An agent that takes over the pass must
   * read these bytes again.
   */
  mappedBytesMax: 4096 * MiB,
  /** How many bytes a pass reads for its key map, and how many index pages it reads, before it yields to other work. */
  mappedBytesPerTurn: 256 * MiB,
  pagesPerTurn: 64,
  /**
   * The maximum size of one read, and of one piece. A piece is a sequence of input runs that become one output run. It
   * always has at least one run, even if that run is larger.
   */
  pieceBytes: 4 * MiB,
  /**
   * Limits for one plan (one step of a pass). A plan holds its outputs in memory, and each small input run costs one
   * request.
   */
  planBytes: 16 * MiB,
  planRuns: 2_048,
  planPieces: 16,
  /** Retention deletes whole runs, so an output run may span at most this fraction of `retention.ms`. */
  runSpanShare: 1 / 4,
  /**
   * A pass costs bucket requests even if it cleans very little, so it waits until the dirty records reach
   * `segment.bytes` in size or `segment.ms` in age. If a topic sets those configs higher than these two limits, the
   * limits apply instead.
   */
  dirtyBytesAwaitedMax: 16 * MiB,
  dirtyAgeAwaitedMsMax: 3_600_000,
  /** The uncompressed bytes that one step of the cleaner's job processes. This takes 2 to 4 ms. */
  sliceBytes: 128 * 1024,
  /** The backoff after compaction of a partition fails. It doubles after each failure. */
  retryMsMin: 2_000,
  retryMsMax: 900_000
}
