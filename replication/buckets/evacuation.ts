/**
 * The evacuation of a region: which agents carry it out, and when it is complete. No single process runs the
 * evacuation, and it continues after the command has exited.
 *
 * 1. The agent that receives `meridian region evacuate` (region-command.ts) requests a full scrub. It then marks the
 *    region as drained, and the region's buckets as `leaving`, in the log. Agents write no new segments to those
 *    buckets.
 * 2. The ordinary background scrub (replication/copies/scrub) finds the segments that the remaining buckets lack, and ordinary
 *    repair (replication/copies/repair) copies them.
 * 3. One agent, chosen by rendezvous hashing, periodically checks the conditions below (quorum-membership.ts). When
 *    they hold, it marks the leaving bucket as `left`.
 *
 * A leaving bucket is still needed until all of these conditions hold for each remaining bucket:
 * - A full scrub has finished that started after the leaving bucket was removed from the quorum.
 * - The scrub has checked the segments of all periods up to that removal, and for `evacuationNoticeMs` after it,
 *   because agents that had not seen the removal yet may still have relied on the leaving bucket. The sequencer
 *   refuses later segments that do, and an `async` segment stays at risk if its background copies do. A period is
 *   checked only when none of its segments can be committed any more, so this takes minutes even if nothing is missing.
 * - No missing copy is waiting for repair. The local sets of other regions do not matter.
 * - The sequencer has found all objects of the archive in the bucket (replication/archive/base-keeper.ts).
 */
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { isLocalSet, QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MetadataError, type MetadataStore, type MissingCopy } from "#core/ports/metadata-store.ts"
import { type BucketMember } from "#regions/bucket-members.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { copiedNoteOf } from "../archive/notes.ts"
import { addressOf } from "#replication/copies/repair/repairer.ts"
import { type IncarnationOf } from "./incarnation.ts"
import { repairLimits, scrubLimits } from "#replication/copies/limits.ts"
import { namesOf } from "#replication/copies/scrub/background-scrub.ts"

/** The work that remains until a bucket is evacuated. */
export interface EvacuationProgress {
  /** The remaining buckets that have not been checked completely. */
  readonly unchecked: ReadonlyArray<string>
  /**
   * The time until the newest segments that matter for the evacuation are old enough for the scrub to check them, or 0.
   */
  readonly waitMs: number
  /** The number of copies that the remaining buckets lack. Counting stops at `scrubLimits.evacuationRowsCounted`. */
  readonly copiesMissing: number
}

export const isEvacuated = ({ unchecked, copiesMissing }: EvacuationProgress): boolean =>
  unchecked.length === 0 && copiesMissing === 0

export const readEvacuationProgress = Effect.fnUntraced(function* (
  member: BucketMember,
  place: {
    readonly store: MetadataStore["Service"]
    readonly log: { readonly state: Pick<LogState, "archive"> }
    readonly bucketSets: BucketSets
    readonly incarnationOf: IncarnationOf
    /** The log's time. */
    readonly nowMs: number
  }
): Effect.fn.Return<EvacuationProgress, MetadataError> {
  const { store, bucketSets, incarnationOf } = place
  const checkedToMs = member.sinceMs + logLimits.evacuationNoticeMs
  const staying = new Set<string>()
  const unchecked = new Set<string>()
  let waitMs = 0
  for (const name of member.sets) {
    for (const bucket of bucketSets.get(name)?.buckets ?? []) {
      staying.add(bucket)
      const incarnation = incarnationOf(bucket)
      // Scrub progress is recorded for each incarnation, so it cannot be looked up while the incarnation is unknown.
      const names = incarnation === undefined ? undefined : namesOf({ name: bucket }, incarnation, { name })
      const [newMs, wholeMs] =
        names === undefined ? [0, 0] : [yield* store.progress(names.new), yield* store.progress(names.whole)]
      if (newMs >= checkedToMs && wholeMs >= member.sinceMs) continue
      unchecked.add(bucket)
      // A bucket that was never checked has no recorded progress.
      waitMs = Math.max(waitMs, newMs > 0 ? checkedToMs - newMs : checkedToMs + CHECKED_AFTER_MS - place.nowMs)
    }
  }
  const { archive } = place.log.state
  const hasArchive = archive.key !== undefined && member.sets.includes(QUORUM_SET)
  if (hasArchive && (yield* store.progress(copiedNoteOf(archive.timeline))) < member.sinceMs)
    for (const bucket of bucketSets.get(QUORUM_SET)!.buckets) unchecked.add(bucket)
  return { unchecked: [...unchecked], waitMs, copiesMissing: yield* countMissingCopies(store, staying) }
})

/** The age at which the scrub checks the segments of a period. */
const CHECKED_AFTER_MS = limits.orphanHorizonMs + 2 * scrubLimits.orphanGraceMs

const countMissingCopies = Effect.fnUntraced(function* (store: MetadataStore["Service"], buckets: ReadonlySet<string>) {
  let count = 0
  let after: MissingCopy | undefined
  while (count < scrubLimits.evacuationRowsCounted) {
    const query = { ...(after === undefined ? {} : { after }), limit: repairLimits.repairRowsPerPage }
    const rows = yield* store.missingCopies(query)
    count += rows.filter((row) => buckets.has(row.bucket) && !isLocalSet(addressOf(row)?.bucketSet ?? "")).length
    if (rows.length < repairLimits.repairRowsPerPage) break
    after = rows.at(-1)
  }
  return count
})
