/**
 * Decides whether the available buckets are enough to find every segment that was acknowledged after a backup.
 *
 * If `writes` of n buckets acknowledged a segment, any n - writes + 1 of the buckets include one that has the segment.
 * A segment that tiering has deleted from its source buckets is in every bucket of `movesTo`. A bucket that was
 * recreated empty after the backup is not counted even if it responds, because it has lost its segments.
 *
 * The buckets of a local set are all in one region, which may be the region that was lost together with the database.
 * If too few of them are available, that is a blind spot, and does not prevent the recovery of the other sets. A segment
 * of an async topic may be in a single bucket, so every unavailable bucket of its set is a blind spot too.
 *
 * A pin guard shows that a region got its first pinned topic after the backup (pin-guards.ts). Nothing shows that a topic
 * became async, or that version 0.3.0 pinned it. That possibility causes a warning instead of a blind spot, because a
 * later search of the bucket would usually find only failed writes (gap-notes.ts).
 */
import { Effect } from "effect"
import { type Bucket } from "#core/ports/object-store.ts"
import { utcText } from "#core/segment/utc-text.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { inspectBucket } from "../buckets/bucket-identity.ts"

/** A group of buckets. To find every acknowledged segment, the recovery must list the objects of at least `needed` of them. */
export interface WitnessGroup {
  readonly name: string
  readonly buckets: ReadonlyArray<string>
  readonly needed: number
}

/** `ageMs` is the age of the oldest segment that the log may lack. */
export const witnessGroupsOf = (
  { name, buckets, writes, moves }: TopologyBucketSet,
  ageMs: number
): ReadonlyArray<WitnessGroup> => [
  { name: `set ${name}`, buckets, needed: buckets.length - writes + 1 },
  ...(moves === undefined || ageMs < moves.holdMs
    ? []
    : [{ name: `\`movesTo\` of set ${name}`, buckets: moves.to, needed: 1 }])
]

/** Returns the reason why a recovery cannot start, or undefined if enough buckets are available. */
export const unavailableText = (
  groups: ReadonlyArray<WitnessGroup>,
  available: ReadonlyArray<Bucket>
): string | undefined => {
  for (const { name, buckets, needed } of groups) {
    const missing = buckets.filter((bucket) => !available.some((each) => each.name === bucket))
    const count = buckets.length - missing.length
    if (count >= needed) continue
    const need = `${needed} ${needed === 1 ? "is" : "are"} needed`
    return `${count} of ${buckets.length} buckets of ${name} are available, but ${need}. Not available: ${missing.join(", ")}`
  }
  return undefined
}

/** A warning that acknowledged segments which were created until `untilMs` may be in none of the available buckets. */
export interface BlindSpot {
  readonly untilMs: number
  readonly text: string
}

/** Returns the blind spot of a local set that has too few available buckets, or undefined if it has enough. */
export const localBlindSpotOf = (
  groups: ReadonlyArray<WitnessGroup>,
  available: ReadonlyArray<Bucket>,
  nowMs: number
): BlindSpot | undefined => blindSpotOf("pinned", unavailableText(groups, available), nowMs)

/** Returns the blind spot of a region that may have pinned topics, and that the topology lacks. */
export const removedBlindSpotOf = (region: string, untilMs: number): BlindSpot => ({
  untilMs,
  text:
    `segments of pinned topics may be missing: topics were pinned to ${region}, but the topology file has no bucket there. ` +
    "Add its buckets if they still exist. Otherwise change every placement that names this region after the recovery"
})

/** A segment of an async topic may be in any single bucket of its set, so all of them are needed. */
export const asyncGroupOf = ({ name, buckets }: TopologyBucketSet): WitnessGroup => ({
  name: `set ${name}`,
  buckets,
  needed: buckets.length
})

export const asyncBlindSpotOf = (
  set: TopologyBucketSet,
  available: ReadonlyArray<Bucket>,
  nowMs: number
): BlindSpot | undefined => blindSpotOf("async", unavailableText([asyncGroupOf(set)], available), nowMs)

const blindSpotOf = (topics: "pinned" | "async", why: string | undefined, untilMs: number): BlindSpot | undefined =>
  why === undefined
    ? undefined
    : {
        untilMs,
        text: `segments of ${topics} topics may be missing: ${why}. Run the recovery again when they are available`
      }

/** The buckets that cannot show which segments they had. */
export interface Absences {
  readonly available: ReadonlyArray<Bucket>
  /** The available buckets that were recreated empty after the backup. */
  readonly recreated: ReadonlyArray<{ readonly name: string; readonly atMs: number }>
}

export const findAbsences = Effect.fnUntraced(function* (
  available: ReadonlyArray<Bucket>,
  fromMs: number
): Effect.fn.Return<Absences> {
  const inspections = yield* Effect.forEach(available, ({ store }) => inspectBucket(store), {
    concurrency: "unbounded"
  })
  const recreated = available.flatMap(({ name }, index) => {
    const inspection = inspections[index]!
    return inspection.kind === "marked" && inspection.emptySinceMs >= fromMs && inspection.emptySinceMs > 0
      ? [{ name, atMs: inspection.emptySinceMs }]
      : []
  })
  return { available, recreated }
})

/** Returns undefined if enough buckets of the group have all their segments. */
const shortageOf = ({ buckets, needed }: WitnessGroup, { available, recreated }: Absences) => {
  const empty = recreated.filter((bucket) => buckets.includes(bucket.name))
  const missing = buckets.filter((bucket) => !available.some((each) => each.name === bucket))
  if (buckets.length - empty.length - missing.length >= needed) return undefined
  const reasons = [
    ...empty.map((bucket) => `${bucket.name} was recreated empty`),
    ...missing.map((bucket) => `${bucket} is not available`)
  ]
  return { empty, missing, reasons }
}

/** Returns the blind spots that recreated buckets cause. */
export const recreatedBlindSpotsOf = (
  groups: ReadonlyArray<WitnessGroup>,
  absences: Absences
): ReadonlyArray<BlindSpot> =>
  groups.flatMap((group) => {
    const { empty = [], reasons = [] } = shortageOf(group, absences) ?? {}
    if (empty.length === 0) return []
    const untilMs = Math.max(...empty.map(({ atMs }) => atMs))
    const text = `segments from before ${utcText(untilMs)} may be missing in ${group.name}: ${reasons.join(", ")}`
    return [{ untilMs, text }]
  })

/**
 * Returns a warning if a group lacks buckets that are needed only if `change` happened after the backup. `canReturn`
 * means that a later recovery may be able to search those buckets.
 */
export const laterChangeWarningOf = (
  change: string,
  groups: ReadonlyArray<WitnessGroup>,
  absences: Absences
): { readonly text: string; readonly canReturn: boolean } | undefined => {
  const shortages = groups.flatMap((group) => shortageOf(group, absences) ?? [])
  if (shortages.length === 0) return undefined
  const why = [...new Set(shortages.flatMap(({ reasons }) => reasons))].join(", ")
  const canReturn = shortages.some(({ missing }) => missing.length > 0)
  const fix = canReturn
    ? ". In that case, run the recovery again with --search-again when all buckets are available"
    : ""
  return {
    text: `warning: if ${change} after the backup, some of its records may be missing: ${why}${fix}`,
    canReturn
  }
}

export const LOST_PINS =
  "a topic that was pinned there after the backup loses its pin: pin it again before its producers resume, or other regions get its new records"
