/**
 * Appends the rows that this agent has applied to the archive.
 *
 * Invariants:
 * - Only applied rows are archived, and an agent applies a row only after the database has durably committed it.
 * - A log object continues from a row that a quorum has, so the archive has no gaps. If the database has trimmed the
 *   next rows, the writer waits for a newer base and continues from there.
 * - An exposed key never encrypts a row that changes users or ACLs. The writer skips such rows in the same way.
 * - A writer starts only if the database has the archive's newest row.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { chainAfter } from "#core/log/tail/row-chain.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow, type MetadataError } from "#core/ports/metadata-store.ts"
import { type ArchiveUnavailable, type Listing } from "./archive-buckets.ts"
import { type Base, listBases, readFirstBase, writeManifest } from "./base.ts"
import { requireOwnClaim, requireRow } from "./history-check.ts"
import { storeKey } from "./key-store.ts"
import { prefixOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { findChain, type LogPlace, placeOf, readLogObject, writeLogObject } from "./log-objects.ts"
import { type RecentRows } from "./recent-rows.ts"
import { unseal } from "./sealing.ts"
import { claim, type TimelineAccess } from "./timelines.ts"

export interface LogWriterParts extends TimelineAccess {
  readonly tail: LogTail
  readonly recent: RecentRows
}

export class LogWriter {
  /** True if the log cannot be archived any further until there is a newer base. */
  needsBase: boolean
  readonly #parts: LogWriterParts
  #end: LogPlace | undefined
  #base: LogPlace | undefined

  constructor(parts: LogWriterParts, base: LogPlace | undefined, end: LogPlace | undefined) {
    this.#parts = parts
    this.#base = base
    this.#end = end
    this.needsBase = base === undefined
  }

  /** The archive can rebuild the log up to this seq. */
  get archivedSeq(): number {
    return Math.max(this.#end?.seq ?? 0, this.#base?.seq ?? 0)
  }

  noteBase(base: LogPlace): void {
    this.#base = placeOf(base)
    this.#end ??= this.#base
    this.needsBase = false
  }

  /** Archives the rows that have been applied so far. It must not run twice at the same time. */
  readonly flush = Effect.gen({ self: this }, function* () {
    const { tail, recent } = this.#parts
    for (const { seq } = tail.state; !this.needsBase && this.#end!.seq < seq;) {
      const end = this.#end!
      const [rows] = groupIntoObjects(yield* this.#rowsAfter(end))
      if (rows !== undefined && !(tail.state.archive.isExposed && rows.some(changesAccess)))
        this.#end = yield* writeLogObject(this.#parts, end, rows)
      else if (this.#base!.seq > end.seq) this.#end = this.#base
      else this.needsBase = true
      recent.dropThrough(this.#end!.seq)
    }
  })

  /** Returns no rows if the next one has been trimmed. */
  readonly #rowsAfter = Effect.fnUntraced(function* (
    this: LogWriter,
    end: LogPlace
  ): Effect.fn.Return<ReadonlyArray<LogRow>, MetadataError> {
    const { tail, recent } = this.#parts
    const inMemory = chainAfter(end, recent.after(end.seq))
    if (inMemory.length > 0) return inMemory
    const { shard, seq } = tail.state
    const limit = Math.min(seq - end.seq, portLimits.logRowsPerRead)
    const rows = chainAfter(end, yield* tail.store.read({ shard, after: end.seq, limit }))
    // A deposed sequencer can fill a trimmed slot with a row that is not part of the log.
    const trimmedSeq = (yield* tail.store.shardNotes).find((note) => note.shard === shard)?.trimmedSeq ?? 0
    if (trimmedSeq > end.seq) return []
    const known = chainAfter(rows.at(-1) ?? end, recent.after(end.seq + rows.length))
    // A failover may have replaced the rows since this agent applied them.
    if (known.length === 0) yield* tail.checkHistory
    return tail.ended?.reason === "LogStopped" && known.length === 0 ? [] : [...rows, ...known]
  })
}

export const groupIntoObjects = (rows: ReadonlyArray<LogRow>): ReadonlyArray<ReadonlyArray<LogRow>> =>
  sizedGroupsOf(rows, ({ entry }) => entry.length, { size: archiveLimits.logObjectBytes })

/** Version 0.4.0 accepts a user under an exposed key, and may have removed it again before the archive had that row. */
export const changesAccess = ({ entry }: LogRow): boolean =>
  decodeEntry(entry).some(({ kind }) => kind === "security-changed")

export type ResumeError = ArchiveUnavailable | MetadataError | CommitLogError

/** Finds the end of the archive, and prepares the timeline if it is new. */
export const resumeArchive = Effect.fnUntraced(function* (
  parts: LogWriterParts
): Effect.fn.Return<{ readonly base: Base | undefined; readonly log: LogWriter }, ResumeError> {
  const found = yield* findArchiveEnd(parts)
  if (found === undefined) yield* Effect.all([requireOwnClaim(parts, parts.tail), claim(parts), storeKey(parts)])
  else yield* requireRow(parts.tail, found.end)
  return { base: found?.base, log: new LogWriter(parts, found && placeOf(found.base), found?.end) }
})

/** Needs only the buckets. Returns undefined if the timeline has no base. */
export const findArchiveEnd = Effect.fnUntraced(function* (
  access: TimelineAccess
): Effect.fn.Return<{ readonly base: Base; readonly end: LogPlace } | undefined, ArchiveUnavailable> {
  const { buckets, timeline } = access
  const [bases, logObjects] = yield* Effect.all(
    [listBases(buckets, timeline.number), buckets.list(prefixOf(timeline.number, "log"))],
    { concurrency: "unbounded" }
  )
  const base = yield* readFirstBase(access, bases.names)
  if (base === undefined) return undefined
  if (!buckets.isQuorum(bases.holders.get(base.name.key)!)) yield* writeManifest(access, base)
  return { base, end: yield* findDurableEnd(access, base, logObjects) }
})

/** Another writer may have left its last objects in too few buckets. They are copied before others follow them. */
const findDurableEnd = Effect.fnUntraced(function* (
  parts: TimelineAccess,
  base: Base,
  listing: Listing
): Effect.fn.Return<LogPlace, ArchiveUnavailable> {
  const { buckets, timeline } = parts
  const chain = yield* findChain(parts, base, listing)
  let length = 0
  for (const { key } of chain) {
    if (!buckets.isQuorum(listing.holders.get(key)!)) {
      const bytes = yield* buckets.read(key, (copy) => unseal(timeline.key, key, copy) && copy)
      if (bytes === undefined) break
      yield* buckets.put(key, bytes)
    }
    length += 1
  }
  for (const name of chain.slice(0, length).toReversed()) {
    const last = (yield* readLogObject(parts, name))?.at(-1)
    if (last !== undefined) return { seq: last.seq, nonce: last.nonce, epoch: name.epoch }
  }
  return placeOf(base)
})
