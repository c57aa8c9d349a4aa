/**
 * A *close mark* states that the archive is complete at one row, because no agent is running. The last agent that stops
 * writes it (closing.ts), and the first agent that starts revokes it (reopening.ts). Both writes need a quorum, so a
 * reader of any quorum sees a revocation.
 */
import { Effect } from "effect"
import { number } from "#core/log/format/field.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ArchiveUnavailable } from "./archive-buckets.ts"
import { closedKeyOf, parseNumberedKey, prefixOf } from "./layout.ts"
import { closedNoteOf, reopenedNoteOf } from "./notes.ts"
import { decode, encode, seal, unseal } from "./sealing.ts"
import { mayHaveUnprovenSuccessor, type TimelineAccess } from "./timelines.ts"

const CLOSED_AT = number("log's time of the close")
const REVOKED = Buffer.alloc(0)

/** The close is also noted in the database, because a starting agent may not reach the buckets. */
export const markClosed = Effect.fnUntraced(function* (
  access: TimelineAccess & { readonly store: Pick<MetadataStore["Service"], "progress" | "noteProgress"> },
  { seq, closedAtMs }: { readonly seq: number; readonly closedAtMs: number }
): Effect.fn.Return<void, ArchiveUnavailable | MetadataError> {
  const { store, timeline } = access
  const reopened = yield* store.progress(reopenedNoteOf(timeline.number))
  yield* store.noteProgress({ name: closedNoteOf(timeline.number), value: reopened + 1 })
  yield* writeMark(access, seq, encode(CLOSED_AT, closedAtMs))
})

/** Returns the row of the newest mark up to `seqMax`, or undefined if there is none. */
export const findMark = (
  { buckets, timeline }: TimelineAccess,
  seqMax: number
): Effect.Effect<number | undefined, ArchiveUnavailable> =>
  Effect.map(buckets.list(prefixOf(timeline.number, "closed")), ({ holders }) =>
    Array.from(holders.keys(), parseNumberedKey).findLast((seq) => seq !== undefined && seq <= seqMax)
  )

export const revokeMark = (access: TimelineAccess, seq: number): Effect.Effect<void, ArchiveUnavailable> =>
  writeMark(access, seq, REVOKED)

const writeMark = (
  { buckets, timeline, entropy }: TimelineAccess,
  seq: number,
  content: Buffer
): Effect.Effect<void, ArchiveUnavailable> => {
  const key = closedKeyOf(timeline.number, seq)
  return buckets.put(key, seal(timeline.key, key, content, entropy.uuid()), "replace")
}

/** Returns the log's time at which the archive was closed at this row, or undefined if it is not closed there. */
export const readClosedAtMs = Effect.fnUntraced(function* (
  access: TimelineAccess,
  seq: number
): Effect.fn.Return<number | undefined, ArchiveUnavailable> {
  const { buckets, timeline } = access
  const key = closedKeyOf(timeline.number, seq)
  const copies = yield* buckets.readInQuorum(key, (copy) => unseal(timeline.key, key, copy) !== undefined)
  const marks = Array.from(copies.values()).flatMap((copy) => (copy && unseal(timeline.key, key, copy)) ?? [])
  if (marks.length === 0 || marks.some((mark) => mark.equals(REVOKED))) return undefined
  // A claim without a proof comes from an agent that has started since, and has begun another timeline.
  return (yield* mayHaveUnprovenSuccessor(access)) ? undefined : decode(CLOSED_AT, marks[0]!)
})
