/**
 * The verdict of a rebuild: either the log provably has every acknowledged commit, or it is incomplete after some time.
 *
 * The rebuild's own rows change the end of the log, so the verdict is recorded in the database before the first of them. A
 * command that is resumed continues with it.
 */
import { Effect } from "effect"
import { isOpen, readLosses } from "#core/log/tail/log-history.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { isoTime } from "#core/model/text/formatting.ts"
import { type LogRow, type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type ArchiveUnavailable } from "../archive/archive-buckets.ts"
import { findCompleteness } from "../archive/completeness.ts"
import { type OpenedArchive } from "../archive/open-archive.ts"
import { isUnknown, openListing } from "./unknown-segments.ts"

type Store = MetadataStore["Service"]

export type Verdict =
  | { readonly kind: "complete"; readonly why: string; readonly rowsInFlight: ReadonlyArray<LogRow> }
  | { readonly kind: "incomplete"; readonly why: string; readonly afterMs: number }

export interface Evidence {
  /** Undefined if the log does not continue an archive. */
  readonly archive: OpenedArchive | undefined
  readonly ignoresArchive: boolean
  /** Describes the archived rows after the log that cannot be read. */
  readonly gap: string | undefined
  readonly buckets: ReadonlyArray<Bucket>
}

const NO_ARCHIVE = "the buckets have no archive, so nothing shows that the database has the last commit"
const IGNORED_ARCHIVE =
  "--without-archive gives up the later commits that the archive may have. Omit that flag unless the archive is damaged"

export const findVerdict = Effect.fnUntraced(function* (
  evidence: Evidence,
  end: LogState
): Effect.fn.Return<Verdict, ArchiveUnavailable | ObjectStoreError> {
  const { archive, gap, buckets } = evidence
  const incomplete = (why: string): Verdict => ({ kind: "incomplete", why, afterMs: end.timeMs })
  if (archive === undefined) return incomplete(evidence.ignoresArchive ? IGNORED_ARCHIVE : NO_ARCHIVE)
  if (gap !== undefined) return incomplete(`the archive has a gap: ${gap}`)
  const proof = yield* findCompleteness(archive, end)
  if (proof.kind === "incomplete") return incomplete(proof.why)
  const { closedAtMs, rowsInFlight } = proof
  if (closedAtMs === undefined) return { kind: "complete", why: "the last sequencer has completed it", rowsInFlight }
  // Agents of 0.4.0 could run without the archive, and then did not revoke its close mark.
  const listNext = yield* openListing(buckets, { fromMs: closedAtMs + 1, untilMs: Infinity })
  for (let some = yield* listNext; some !== undefined; some = yield* listNext) {
    const later = some.find(({ address }) => isUnknown(end, address))
    if (later !== undefined) return incomplete(`${later.key} was written after the agents had stopped`)
  }
  return { kind: "complete", why: "the agents have stopped cleanly", rowsInFlight }
})

export const verdictText = (verdict: Verdict): string =>
  verdict.kind === "complete"
    ? `complete: the archive has every acknowledged commit, because ${verdict.why}`
    : `incomplete after ${isoTime(verdict.afterMs)}: ${verdict.why}`

const nameOf = (shard: number, loss: number): string => `recovery/verdict/${shard}/${loss}`

/** An incomplete verdict is stored as its time plus `INCOMPLETE`. A value of 0 means that none is stored. */
const [COMPLETE, INCOMPLETE] = [1, 2]

export const recordVerdict = (
  store: Store,
  { shard, loss }: { readonly shard: number; readonly loss: number },
  verdict: Verdict
): Effect.Effect<void, MetadataError> =>
  store.noteProgress({
    name: nameOf(shard, loss),
    value: verdict.kind === "complete" ? COMPLETE : INCOMPLETE + verdict.afterMs
  })

/** Returns the verdict of an interrupted command. */
export const readVerdict = Effect.fnUntraced(function* (
  store: Store,
  shard: number
): Effect.fn.Return<Verdict | undefined, MetadataError> {
  const losses = yield* readLosses(store, shard)
  const value = isOpen(losses) ? yield* store.progress(nameOf(shard, losses.found)) : 0
  if (value === 0) return undefined
  return value === COMPLETE
    ? { kind: "complete", why: "an interrupted command has shown that", rowsInFlight: [] }
    : { kind: "incomplete", why: "an interrupted command has begun the salvage", afterMs: value - INCOMPLETE }
})
