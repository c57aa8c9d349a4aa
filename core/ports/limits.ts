/** Limits for a single call to a store. Callers must respect them, and adapters reject calls that exceed them. */
import { assert } from "#core/model/assert.ts"
import { MiB } from "#core/model/byte-units.ts"
import { limits } from "#core/model/limits.ts"

export const portLimits = {
  /** The most keys in one list or delete call, as in S3. */
  listKeysMax: 1_000,
  deleteKeysMax: 1_000,
  /** The largest log entry. */
  entryBytesMax: 8 * MiB,
  /**
   * The most slots by which a row may be ahead of the last row that its writer has applied. Readers rely on it to tell
   * a hole from trimmed rows. It is part of format level 6, and must not change.
   */
  logRowsAhead: 16,
  /** The most rows in one read of the log. */
  logRowsPerRead: 500,
  /**
   * The most rows and bytes that one call deletes from the start of the log. PostgreSQL writes the pages of deleted rows
   * to its WAL again, and later commits wait until a standby has them.
   */
  logRowsPerTrim: 1_000,
  logBytesPerTrim: 4 * MiB,
  /** The largest checkpoint chunk, and the most chunks in one checkpoint. */
  checkpointChunkBytesMax: 1 * MiB,
  checkpointChunksMax: 1_024,
  /** The most chunks that one call deletes, so that appends can run in between. */
  checkpointChunksPerDelete: 64,
  /** The most index pages in one write. */
  indexPagesPerWrite: 2_000,
  /** The most ranges in one read of index pages. */
  indexRangesPerRead: 1_000,
  /**
   * A read of index pages ends with the page that reaches one of these limits. Each limit must allow two pages, because
   * the continuation of a list repeats one page.
   */
  indexPagesPerRead: 4_000,
  indexPageBytesPerRead: 4 * MiB,
  /** The most partitions in one deletion of index pages, and the most pages that one call deletes. */
  indexRangesPerDelete: 500,
  indexPagesPerDelete: 2_000,
  /** The largest segment list. At about 20 bytes per segment, this allows 200,000 segments per period. */
  segmentListBytesMax: 4 * MiB,
  segmentListsPerWrite: 200,
  /** The most segment lists in one read. */
  segmentListsPerRead: 1_000,
  /** The most log rows, notes or agents in one load, and the most notes or agents in one read. */
  rowsPerLoad: 1_000,
  /** The most rows that one call of `clear` deletes. */
  rowsPerClear: 500,
  /** The most characters of a name in the `progress` table. */
  progressNameLengthMax: 200,
  /**
   * A membership is invalid if it expires more than this long from now, because the database's clock must have been
   * ahead when it was renewed. Without this rule, a dead agent would be advertised to clients until that membership
   * expired. The value exceeds any agent's `membership.ttl.ms`, to allow for differences between the clocks of database
   * servers.
   */
  membershipEndMaxMs: 600_000,
  /**
   * When an agent starts, it ignores an existing membership under its name if the remaining time exceeds both this
   * value and twice the agent's TTL. Without this rule, an agent that died just before the database's clock was set
   * back would lock out its own replacement.
   */
  membershipOfNameEndMs: 30_000
} as const

assert(limits.segmentBatchesMax * 128 <= portLimits.entryBytesMax, "a segment's commit must fit into an entry")
assert(
  portLimits.entryBytesMax + limits.blockBytes <= limits.peerFrameBytesMax,
  "an entry and a block must fit into a peer frame"
)
assert(limits.indexPageBytesMax < portLimits.indexPageBytesPerRead, "a read must return at least two index pages")
assert(limits.groupBytesMax * 2 <= portLimits.entryBytesMax, "a group's snapshot must fit into an entry")
