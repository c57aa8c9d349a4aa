/**
 * A *close mark* states that the archive is complete at one row, because no agent is running. The last agent that stops
 * writes it (closing.ts), and the first agent that starts revokes it (reopening.ts). Both writes need a quorum, so any
 * quorum of valid copies includes the revocation.
 */
import { Effect } from "effect"
import { number } from "#core/log/format/field.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ArchiveUnavailable } from "./archive-buckets.ts"
import { closedKeyOf, parseNumberedKey, prefixOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { closedNoteOf, reopenedNoteOf } from "./notes.ts"
import { decode, encode, unseal } from "./sealing.ts"
import { mayHaveUnprovenSuccessor, putSealed, type TimelineAccess } from "./timelines.ts"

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

/** Returns the rows of all marks up to `seqMax`, because the newest name may belong to a stray object. */
export const findMarks = (
  { buckets, timeline }: TimelineAccess,
  seqMax: number
): Effect.Effect<ReadonlyArray<number>, ArchiveUnavailable> =>
  Effect.map(buckets.list(prefixOf(timeline.number, "closed")), ({ holders }) =>
    Array.from(holders.keys(), (key) => parseNumberedKey(key) ?? Infinity).filter((seq) => seq <= seqMax)
  )

export const revokeMarks = (
  access: TimelineAccess,
  seqs: ReadonlyArray<number>
): Effect.Effect<void, ArchiveUnavailable> =>
  Effect.forEach(seqs, (seq) => writeMark(access, seq, REVOKED), {
    concurrency: archiveLimits.objectsInFlight,
    discard: true
  })

const writeMark = (access: TimelineAccess, seq: number, content: Buffer): Effect.Effect<void, ArchiveUnavailable> =>
  putSealed(access, closedKeyOf(access.timeline.number, seq), content, "replace")

/** Returns the log's time at which the archive was closed at this row, or undefined if it is not closed there. */
export const readClosedAtMs = Effect.fnUntraced(function* (
  access: TimelineAccess,
  seq: number
): Effect.fn.Return<number | undefined, ArchiveUnavailable> {
  const { buckets, timeline } = access
  const key = closedKeyOf(timeline.number, seq)
  const copies = yield* buckets.readInQuorum(key, (copy) => unseal(timeline.key, key, copy) !== undefined)
  const marks = Array.from(copies).flatMap(([bucket, copy]) => {
    const content = copy && unseal(timeline.key, key, copy)
    return content === undefined ? [] : { bucket, content }
  })
  if (marks.some(({ content }) => content.equals(REVOKED))) return undefined
  // A copy that is damaged or missing may have been the revocation.
  if (!buckets.isQuorum(marks.map(({ bucket }) => bucket))) return undefined
  // A claim without a proof comes from an agent that has started since, and has begun another timeline.
  return (yield* mayHaveUnprovenSuccessor(access)) ? undefined : decode(CLOSED_AT, marks[0]!.content)
})
