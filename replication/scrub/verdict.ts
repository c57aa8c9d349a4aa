/** The rules of `meridian scrub`: when it may delete orphans, which findings need attention, and whether it passed. */
import { Effect } from "effect"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { plural } from "#core/model/text/formatting.ts"
import { CLUSTER_KEY } from "#replication/buckets/bucket-identity.ts"
import { WRITE_CHECK_PREFIX } from "#replication/quorum/write-check.ts"
import { type ScrubFinding } from "./bucket-scrub.ts"
import { type BucketReport, type ScrubReport } from "./full-scrub.ts"
import { laterLogText, RESTORE_GUARD_PREFIX, readRestoreGuards } from "./restore-guard.ts"

/** An open bucket, or the reason why it is skipped. */
export interface FoundBucket {
  readonly name: string
  readonly bucket: Bucket | undefined
  readonly problem: string | undefined
}

/** Returns whether a key belongs to one of the objects other than segments that agents store in buckets. */
export const isOwnKey = (key: string): boolean =>
  key === CLUSTER_KEY || key.startsWith(RESTORE_GUARD_PREFIX) || key.startsWith(WRITE_CHECK_PREFIX)

/**
 * Returns why deleting orphans is unsafe, or undefined if it is safe. Every bucket must confirm that it was not used
 * with a later log.
 */
export const findOrphanDeletionRisk = (
  store: MetadataStore["Service"],
  found: ReadonlyArray<FoundBucket>
): Effect.Effect<string | undefined> => {
  const buckets = found.flatMap(({ bucket }) => bucket ?? [])
  if (buckets.length < found.length) {
    const skipped = found.flatMap(({ name, problem }) => (problem === undefined ? [] : [`${name}: ${problem}`]))
    return Effect.succeed(
      `every bucket must first confirm that it was not used with a later log. ${skipped.join("; ")}`
    )
  }
  return Effect.match(readRestoreGuards(store, buckets), {
    onFailure: ({ message }) => message,
    onSuccess: ({ later }) => later && laterLogText(later)
  })
}

/** Returns whether the finding still needs attention. Orphans never do. */
export const isUnresolved = ({ kind, outcome }: ScrubFinding): boolean =>
  kind !== "orphan" && outcome?.kind !== "copied" && outcome?.kind !== "found"

/** Returns why a bucket was not scrubbed completely, or undefined if it was. */
export const skipReasonOf = (
  found: ReadonlyArray<FoundBucket>,
  { bucket, failure }: BucketReport
): string | undefined => found.find(({ name }) => name === bucket)?.problem ?? failure

/** Returns why the scrub did not pass, or undefined if it did. */
export const failureOf = ({ sets }: ScrubReport, found: ReadonlyArray<FoundBucket>): string | undefined => {
  const lacking = sets.reduce((sum, set) => sum + set.segments - set.whole, 0)
  if (lacking > 0) return `${plural(lacking, "segment")} ${lacking === 1 ? "does" : "do"} not have all copies`
  // A bucket can be unavailable even though no segment lacks a copy.
  const skipped = sets.flatMap(({ buckets }) => buckets.filter((each) => skipReasonOf(found, each) !== undefined))
  if (skipped.length === 0) return undefined
  return `not all buckets could be scrubbed: ${[...new Set(skipped.map(({ bucket }) => bucket))].join(", ")}`
}
