/**
 * Port: the globally consistent SQL database.
 *
 * Contract (test/contract/metadata-store checks it on every adapter):
 * - `append` is a compare-and-set on (shard, seq). Among any number of writers in any number of processes, exactly one
 *   takes a slot. The result `taken` is definite: this call wrote nothing. The caller's own earlier attempt may have
 *   written the row, so the caller must compare the slot's nonce.
 * - The slot of a trimmed row may become free again. Rows with `isKept` are never trimmed, and
 *   core/log/sequencer/sequencer.ts explains why that is sufficient.
 * - Concurrent appends succeed or fail independently. The newest `portLimits.logRowsAhead` slots may therefore have
 *   holes, and rows that do not follow their predecessor. The store returns such rows like any others, and the reader
 *   finds the end of the log (core/log/tail/row-chain.ts).
 * - An error's `outcome` tells whether the call may have taken effect. After an indefinite append, the caller reads the
 *   slot's nonce back.
 * - Reads are linearizable: once a row is acknowledged, every later read from any agent sees it, even if a replaced
 *   primary still runs. Only a `request` for the index page of an offset may miss a new page.
 * - A database may show commits that a failover can still lose. A successful write never depends on such a commit, and
 *   neither do the checkpoints, segment lists and progress that reads return. `read` marks a log row that may be one.
 * - Memberships and `now` use the database's clock.
 * - A deposed sequencer may still write checkpoints, index pages, and progress and shard notes. This is harmless,
 *   because each of those writes either is a put-if-absent of data that the log determines, or can only move a value
 *   forward.
 */
import { Context, type Effect, Schema } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "./limits.ts"

export class MetadataError extends Schema.TaggedError<MetadataError>()("MetadataError", {
  reason: Schema.Literals([
    /** The database is unreachable or restarting, the connection was reset, or a lock was held for too long. */
    "Unavailable",
    "TimedOut",
    /** The database has no disk space for a write. Writes succeed again once an operator has freed some. */
    "StorageFull",
    /**
     * An operator must act: the credentials or permissions are wrong, the database is missing, or its schema is newer
     * than this version.
     */
    "Misconfigured",
    /** The database or one of its rows is damaged. */
    "Corrupt"
  ]),
  outcome: Schema.Literals(["definite", "indefinite"]),
  operation: Schema.String,
  cause: Schema.Defect()
}) {
  get isRetryable(): boolean {
    return this.reason === "Unavailable" || this.reason === "TimedOut" || this.reason === "StorageFull"
  }
  override get message(): string {
    return `metadata ${this.operation}: ${this.reason} (${this.outcome}): ${String(this.cause)}`
  }
}

/** One row of the commit log. */
export interface LogRow {
  readonly shard: number
  /** The row's sequence number. The numbering starts at 1. */
  readonly seq: number
  readonly epoch: number
  readonly nonce: Uuid
  /** The nonce of the previous row, or UUID_ZERO for seq 1. */
  readonly prevNonce: Uuid
  /**
   * True if the row must never be trimmed. This applies to rows that start the log or an epoch, and to rows that a CLI
   * command wrote directly (core/log/upkeep/direct-log.ts).
   */
  readonly isKept: boolean
  /** The encoded entry (core/log/format/entry.ts), at most portLimits.entryBytesMax bytes. */
  readonly entry: Uint8Array
  /**
   * `read` sets this on its last row if a failover might still lose that row, and the rows that were in flight with it.
   * The reader must not apply them before `confirm` has succeeded. The rows up to its anchor are confirmed, because its
   * writer had applied them.
   */
  readonly isUnconfirmed?: true
}

/** Consecutive rows of a shard, at most portLimits.logRowsAhead. */
export interface RowSpan {
  readonly lastSeq: number
  /** The nonces of the rows, oldest first. */
  readonly nonces: ReadonlyArray<Uuid>
}

export interface NewRow extends LogRow {
  /**
   * The newest rows that the writer has applied. They end at most portLimits.logRowsAhead slots before this row. The
   * default is the row's predecessor. The anchor is not stored.
   */
  readonly anchor?: RowSpan
  /**
   * A hint that the row will be trimmed within half an hour. The store may then keep the entry in a form that is cheap
   * to delete, and that does not count against portLimits.logBytesPerTrim. Only format level 7 can read that form.
   */
  readonly isShortLived?: boolean
}

/** Rows that can never become part of a log that contains the rows of `anchor`. */
export interface StrayRows {
  readonly shard: number
  readonly anchor: RowSpan
  readonly rows: ReadonlyArray<LogTail>
}

export interface LogTail {
  /** The seq of the newest row, or 0 if the log is empty. */
  readonly seq: number
  readonly nonce: Uuid
}

/**
 * One page of a partition's index. It locates the records of an offset range that is no longer in the in-memory log
 * state. Its contents are determined by the log, so every writer writes the same page.
 */
export interface IndexPage {
  readonly topicId: Uuid
  readonly partition: number
  /** The offset of the page's first record. The pages of a partition have no overlaps or gaps. */
  readonly baseOffset: number
  /** The offset after the page's last record. */
  readonly nextOffset: number
  /** The largest timestamp of the page's records. */
  readonly maxTimestampMs: number
  /** The encoded page (core/log/checkpoint/index-page.ts), at most limits.indexPageBytesMax bytes. */
  readonly page: Uint8Array
}

/**
 * Selects consecutive pages of one partition: the page with the greatest base offset at or below `fromOffset`, if there
 * is one, and the following pages with a base offset below `toOffset`.
 */
export interface IndexPageRange {
  readonly topicId: Uuid
  /** The `partition` of the pages, which also encodes their generation (`pageKeyOf`). */
  readonly partition: number
  readonly fromOffset: number
  readonly toOffset: number
  /** Only this many of the first pages are selected. It is at least 1. */
  readonly pagesMax: number
  /** Selects only the page that this query finds, whatever the offsets are. All ranges of a call have a search, or none. */
  readonly search?: IndexPageSearch
}

export type IndexPageSearch = Exclude<IndexPageQuery, { readonly kind: "offset" }>

/** A read for a client's `request` never queues behind `background` reads. */
export type ReadPurpose = "request" | "background"

/** Returns true if a result of `readIndexPages` has reached a size limit, so that its last list may be incomplete. */
export const isFullPageRead = (lists: ReadonlyArray<ReadonlyArray<IndexPage>>): boolean => {
  const pages = lists.flat()
  const bytes = pages.reduce((sum, { page }) => sum + page.length, 0)
  return pages.length >= portLimits.indexPagesPerRead || bytes >= portLimits.indexPageBytesPerRead
}

export interface PageCut extends PartitionOffset {
  readonly toOffset?: number
}

/** A cursor over the index pages of one topic. */
export type IndexPageCursor = Pick<IndexPage, "partition" | "baseOffset">

/**
 * A list of the segments that one window (a range of log entries that are flushed together) refers to, for one bucket
 * set and one creation period (core/log/format/segment-list.ts). Together, the lists and the in-memory runs define
 * which segments should exist. A second attempt to write a list never has more segments than the first, but may have
 * fewer if topics were deleted in between.
 */
export interface SegmentList {
  readonly shard: number
  /**
   * The name of the bucket set. It is empty in the marker list, which shows that the lists are complete from the start
   * of the log (`listsBegin`).
   */
  readonly bucketSet: string
  /** The start of the period, which is a multiple of limits.segmentListPeriodMs. */
  readonly periodMs: number
  /** The seq at which the window ends. */
  readonly throughSeq: number
  readonly segmentCount: number
  /** The encoded list, at most portLimits.segmentListBytesMax bytes. */
  readonly list: Uint8Array
}

/**
 * A list that replaces the stored list with the same key, provided that the stored list has `countBefore` segments. The
 * new list must have fewer segments than that. If it is empty, the stored list is deleted.
 */
export interface ShrunkList extends SegmentList {
  readonly countBefore: number
}

export interface SegmentListQuery {
  readonly shard: number
  readonly bucketSet: string
  readonly fromMs: number
  readonly beforeMs: number
  readonly after?: Pick<SegmentList, "periodMs" | "throughSeq">
  readonly limit: number
}

/** The progress of a background task. */
export interface ProgressNote {
  /** The task's name, with 1 to portLimits.progressNameLengthMax characters. */
  readonly name: string
  readonly value: number
}

export interface PartitionOffset {
  readonly topicId: Uuid
  readonly partition: number
  readonly offset: number
}

/** The result of `deleteIndexPagesBefore`. */
export interface DeletedPages {
  readonly pages: number
  /** This many of the first partitions in the call are known to have no page left to delete. */
  readonly completed: number
}

export type IndexPageQuery =
  /**
   * Finds the page with the greatest base offset at or below `offset`. If any page contains the offset, it is the page
   * that this query finds.
   */
  | { readonly kind: "offset"; readonly offset: number }
  /** Finds the first page that starts at or after `fromOffset` and has a timestamp at or after `timestampMs`. */
  | { readonly kind: "since"; readonly timestampMs: number; readonly fromOffset: number }
  /**
   * Finds the page with the largest timestamp among those that start at or after `fromOffset`. Ties go to the earliest
   * page.
   */
  | { readonly kind: "largest-timestamp"; readonly fromOffset: number }

/** A complete checkpoint. */
export interface CheckpointInfo {
  /** The seq of the log state that the checkpoint holds. */
  readonly seq: number
  readonly chunkCount: number
  readonly bytes: number
}

/** One row of a checkpoint. */
export interface CheckpointChunk {
  readonly shard: number
  readonly seq: number
  /** The index of the chunk, starting at 0. */
  readonly chunk: number
  /** The number of chunks in the whole checkpoint, from 1 to portLimits.checkpointChunksMax. */
  readonly chunkCount: number
  /** The chunk's bytes: at least 1, and at most `portLimits.checkpointChunkBytesMax`. */
  readonly body: Uint8Array
}

export interface DeleteCheckpoints {
  readonly shard: number
  readonly before: number
  readonly which: "all" | "incomplete"
  /** The seq of a checkpoint that must not be deleted. */
  readonly except?: number
}

/**
 * Information about a shard, for operators and for agents that are looking for its sequencer. Only the log determines
 * who the sequencer really is.
 */
export interface ShardNote {
  readonly shard: number
  readonly epoch: number
  /** The name and region of this epoch's sequencer. */
  readonly holder: string
  readonly holderRegion: string
  readonly homeRegion: string
  /** Rows up to this seq may have been deleted. */
  readonly trimmedSeq: number
}

export interface AgentRegistration {
  /** The name stays the same across restarts, and determines the node id. */
  readonly name: string
  /** A random id for the process. A later session with the same name supersedes an earlier one. */
  readonly session: Uuid
  readonly region: string
  readonly zone: string
  /** The address that is advertised to Kafka clients. */
  readonly host: string
  readonly port: number
  /** The address that is advertised to other agents. */
  readonly peerHost: string
  /** The peer port, or 0 if the agent has no peer listener. */
  readonly peerPort: number
}

export interface AgentRecord extends AgentRegistration {
  /** Kafka's broker id, which is at least 0. */
  readonly nodeId: number
}

/** A name that has a node id, whether or not its agent is live, and its last address (regions/broker-ids.ts). */
export type KnownAgent = Pick<AgentRecord, "nodeId" | "name" | "host" | "port">

/** Rows that come from the archive of another database. Each list has at most portLimits.rowsPerLoad items. */
export interface LoadedRows {
  /** The rows must be in ascending order. They are inserted with put-if-absent, without the check of an anchor. */
  readonly rows?: ReadonlyArray<LogRow>
  /** The names must be distinct. A value only moves forward, as in `noteProgress`. */
  readonly notes?: ReadonlyArray<ProgressNote>
  /** An agent is added without a membership, unless its name or its node id exists. */
  readonly agents?: ReadonlyArray<KnownAgent>
}

/** A copy of a segment that needs repair, because a bucket in its set did not confirm it or holds corrupt bytes. */
export interface MissingCopy {
  readonly segmentId: Uuid
  readonly objectKey: string
  readonly bucket: string
  /** Set if a reader received corrupt bytes, so the copy must be verified even though it exists. */
  readonly isDamaged?: true
}

/**
 * Marks a store whose calls have a deadline. Only `withTimeouts` (backends/metadata/timeouts.ts) adds the mark, so no
 * adapter can omit the deadlines.
 */
declare const hasTimeouts: unique symbol

export class MetadataStore extends Context.Service<MetadataStore, MetadataCalls & { readonly [hasTimeouts]: true }>()(
  "meridian/core/ports/MetadataStore"
) {}

type Call<A> = Effect.Effect<A, MetadataError>

/** The calls that an adapter implements. */
export interface MetadataCalls {
  /**
   * Inserts one row, provided that all rows of its anchor exist. `taken` means that this condition failed, or that a
   * row with this seq already exists. The existing row may come from an earlier attempt to insert this same row, so the
   * caller must read it to find out. An append never waits for the append of another slot.
   */
  readonly append: (row: NewRow) => Call<"appended" | "taken">
  /**
   * Returns the rows with seq > after, in ascending order. It returns at most `limit` rows (<=
   * portLimits.logRowsPerRead) and about 16 MiB of entries, but at least one row if any exists.
   */
  readonly read: (options: {
    readonly shard: number
    readonly after: number
    readonly limit: number
  }) => Call<ReadonlyArray<LogRow>>
  /** Waits until no failover can lose these rows, which `read` marked as unconfirmed. Fails if any of them is gone. */
  readonly confirm: (rows: RowSpan & { readonly shard: number }) => Call<void>
  /** Deletes those of the listed rows that exist, provided that all rows of the anchor exist. It is idempotent. */
  readonly discard: (strays: StrayRows) => Call<void>
  /**
   * Makes sure that later calls do not reach a primary that has already been replaced. After a promotion without a
   * safe gap, such a server may respond to reads, and its log looks as if it had lost rows. The call can take seconds. If a
   * replaced primary is known to be running, the call returns a message for the operator.
   */
  readonly verifyPrimary: Call<string | undefined>
  /** Returns an id that changes with every failover or crash that may have lost acknowledged writes. */
  readonly serverId: Call<string>
  /**
   * Returns the seq and nonce of the newest row, which may be unconfirmed or behind a hole. The read is linearizable,
   * and `CommitLog.barrier` relies on it.
   */
  readonly tail: (shard: number) => Call<LogTail>
  /** Reads the database's clock, in milliseconds since 1970. */
  readonly now: Call<number>
  /**
   * Deletes the oldest rows with seq <= through, and returns how many it deleted, which is 0 only if none is left. It
   * stops at portLimits.logRowsPerTrim rows, or at the row that reaches portLimits.logBytesPerTrim. It is idempotent. It
   * never deletes rows with `isKept`, or the newest row of a shard, because the tail must stay readable.
   */
  readonly trim: (options: { readonly shard: number; readonly through: number }) => Call<number>
  /**
   * Deletes rows with seq > after, newest first and at most portLimits.logRowsPerTrim, and returns how many it deleted.
   * It is only for `meridian metadata recover`, because rows after a hole can never be applied.
   */
  readonly cut: (options: { readonly shard: number; readonly after: number }) => Call<number>
  /**
   * Writes one chunk with put-if-absent. Chunks may be written in any order. It is idempotent, because the log and the
   * seq determine a checkpoint. Chunks are small, so that a large checkpoint gets through a slow network and a writer
   * can resume after an interruption.
   */
  readonly writeCheckpointChunk: (chunk: CheckpointChunk) => Call<void>
  /** Lists the complete checkpoints, newest first. */
  readonly checkpoints: (shard: number) => Call<ReadonlyArray<CheckpointInfo>>
  /** Returns undefined if the chunk does not exist. */
  readonly readCheckpointChunk: (
    options: Pick<CheckpointChunk, "shard" | "seq" | "chunk">
  ) => Call<Uint8Array | undefined>
  /**
   * Deletes chunks of checkpoints with a seq below `before`, oldest first and at most
   * `portLimits.checkpointChunksPerDelete`, and returns how many it deleted. It is idempotent. If `which` is
   * `incomplete`, only incomplete checkpoints are deleted, and the checkpoint at seq `except`, which is being written,
   * is skipped. A checkpoint that becomes complete during the call may still be deleted, so a writer must not discard
   * the previous checkpoint.
   */
  readonly deleteCheckpoints: (options: DeleteCheckpoints) => Call<number>
  /**
   * Writes at most portLimits.indexPagesPerWrite pages, with put-if-absent on (topic id, partition, base offset). It is
   * idempotent.
   */
  readonly writeIndexPages: (pages: ReadonlyArray<IndexPage>) => Call<void>
  /** Finds one page. The default purpose is `request`. */
  readonly findIndexPage: (
    options: Pick<IndexPage, "topicId" | "partition"> & { readonly query: IndexPageQuery },
    purpose?: ReadPurpose
  ) => Call<IndexPage | undefined>
  /**
   * Returns a list of pages, sorted by offset, for each of at most portLimits.indexRangesPerRead ranges. The result may
   * cover only the first ranges, but covers at least one. Its last list may be incomplete if `isFullPageRead` is true.
   * `readPageRanges` (core/log/tail/bulk-pages.ts) continues until every list is complete. The default purpose is
   * `background`.
   */
  readonly readIndexPages: (
    ranges: ReadonlyArray<IndexPageRange>,
    purpose?: ReadPurpose
  ) => Call<ReadonlyArray<ReadonlyArray<IndexPage>>>
  /**
   * Deletes the next portLimits.indexPagesPerDelete pages of a purged topic, in order of partition and offset. Returns
   * the last deleted page, or undefined if there was none. Passing that page as `after` saves the database from
   * scanning the rows that are already deleted.
   */
  readonly deleteIndexPages: (topicId: Uuid, after?: IndexPageCursor) => Call<IndexPageCursor | undefined>
  /**
   * Deletes the partition's pages that extend beyond the offset, and returns how many it deleted. A recovery uses it to
   * remove the pages of records whose log rows were lost. Pages that start at `toOffset` or later are kept.
   */
  readonly cutIndexPages: (at: PageCut) => Call<number>
  /**
   * Deletes the pages that end at or before the offset of their partition, for at most portLimits.indexRangesPerDelete
   * partitions. It deletes each partition's first pages first, and at most portLimits.indexPagesPerDelete pages in all.
   * A call deletes at least one page or completes at least one partition. `deletePagesBefore`
   * (core/log/tail/bulk-pages.ts) continues until every partition is complete.
   */
  readonly deleteIndexPagesBefore: (below: ReadonlyArray<PartitionOffset>) => Call<DeletedPages>
  /**
   * Writes at most portLimits.segmentListsPerWrite lists, with put-if-absent on (shard, bucket set, period, through
   * seq). It is idempotent.
   */
  readonly writeSegmentLists: (lists: ReadonlyArray<SegmentList>) => Call<void>
  /**
   * Returns the lists for periods in [fromMs, beforeMs), in order of period and through seq, starting after `after`. It
   * returns at most `limit` lists (<= portLimits.segmentListsPerRead) and about 16 MiB, but at least one list if any
   * exists.
   */
  readonly segmentLists: (query: SegmentListQuery, purpose?: ReadPurpose) => Call<ReadonlyArray<SegmentList>>
  /**
   * Applies at most portLimits.segmentListsPerWrite changes, which must have different keys. Each change is atomic, but
   * a failed call may have applied only some of them. It is idempotent.
   */
  readonly shrinkSegmentLists: (changes: ReadonlyArray<ShrunkList>) => Call<void>
  /** Records progress. The value only moves forward, so a lower value is ignored. */
  readonly noteProgress: (note: ProgressNote) => Call<void>
  /** Returns the recorded progress, or 0 if there is none. */
  readonly progress: (name: string) => Call<number>
  /** Returns the next portLimits.rowsPerLoad notes after this name, in the database's own order of names. */
  readonly progressNotes: (after?: string) => Call<ReadonlyArray<ProgressNote>>
  /** Returns the next portLimits.rowsPerLoad agents after this node id, in order. */
  readonly knownAgents: (after?: number) => Call<ReadonlyArray<KnownAgent>>
  /** It is idempotent, and only for a recovery. A failed call may have loaded the first rows. */
  readonly load: (loaded: LoadedRows) => Call<void>
  /**
   * Deletes at most portLimits.rowsPerClear rows of one table, and returns how many it deleted. At 0, all tables of this
   * interface are empty, except for the progress notes. It is only for a recovery that loads the archive.
   */
  readonly clear: Call<number>
  /**
   * Records a shard's note. The stored note only moves forward: a note with a lower epoch, or with the same epoch and a
   * lower `trimmedSeq`, is ignored.
   */
  readonly noteShard: (note: ShardNote) => Call<void>
  /** Returns the notes, sorted by shard. */
  readonly shardNotes: Call<ReadonlyArray<ShardNote>>
  /**
   * Registers the agent for `ttlMs` from now, and returns its node id. A name keeps its node id forever. `taken` means
   * that another session with that name has an unexpired membership, and that nothing was changed. A membership counts
   * as expired if its remaining time exceeds both `portLimits.membershipOfNameEndMs` and twice `ttlMs`, because it must
   * have been created while the database's clock was ahead.
   *
   * A `ttlMs` of 0, here and in `renew`, leaves a row that is expired even if the database's clock is later set back.
   */
  readonly register: (agent: AgentRegistration, ttlMs: number) => Call<number | "taken">
  /** Extends the membership by `ttlMs`. Returns `superseded` if another session has taken the name. */
  readonly renew: (
    agent: Pick<AgentRecord, "nodeId" | "name" | "session">,
    ttlMs: number
  ) => Call<"renewed" | "superseded">
  /** Ends the membership immediately, after a clean shutdown. It does nothing if the session has been superseded. */
  readonly deregister: (agent: Pick<AgentRegistration, "name" | "session">) => Call<void>
  /** Returns the last registration of a name, even if its membership has expired, or undefined if there was none. */
  readonly agentNamed: (name: string) => Call<AgentRecord | undefined>
  /**
   * Returns the live agents in node id order. A membership that expires more than portLimits.membershipEndMaxMs from
   * now counts as expired, because it was created while the clock was ahead.
   */
  readonly agents: Call<ReadonlyArray<AgentRecord>>
  /** Records copies for repair. It is idempotent. Once a copy has been recorded as damaged, it stays damaged. */
  readonly recordMissingCopies: (copies: ReadonlyArray<MissingCopy>) => Call<void>
  /** Returns at most `limit` missing copies, in order of (segmentId, bucket), starting after `after`. */
  readonly missingCopies: (options: {
    readonly after?: Pick<MissingCopy, "segmentId" | "bucket">
    readonly limit: number
  }) => Call<ReadonlyArray<MissingCopy>>
  /**
   * Returns the damaged copies of these segments, in any order. It accepts at most portLimits.deleteKeysMax segments.
   */
  readonly damagedCopies: (segmentIds: ReadonlyArray<Uuid>) => Call<ReadonlyArray<MissingCopy>>
  /**
   * Deletes the rows of these copies from the table of missing copies. It is idempotent. A row that is marked as
   * damaged is deleted only if the caller also passes `isDamaged` for it, because the row may have been marked after
   * the caller read it.
   */
  readonly forgetMissingCopies: (
    copies: ReadonlyArray<Pick<MissingCopy, "segmentId" | "bucket" | "isDamaged">>
  ) => Call<void>
}
