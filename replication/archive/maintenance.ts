/**
 * Deletes the objects that the archive no longer needs, and gives every member of the quorum the others.
 *
 * Invariants:
 * - An object is deleted only if it was listed before a barrier showed that this agent is still the sequencer. A later
 *   sequencer starts from this agent's newest base, so it needs none of those objects, however late they are deleted.
 * - Bases are deleted before the objects that they refer to.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { portLimits } from "#core/ports/limits.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { within } from "../quorum/timeouts.ts"
import { type ArchiveBuckets, type ArchiveUnavailable, type Listing } from "./archive-buckets.ts"
import { type Base } from "./base.ts"
import { keyObjectsOf } from "./key-shares.ts"
import { lacksShare, storeKey } from "./key-store.ts"
import {
  ARCHIVE_PREFIX,
  claimKeyOf,
  CLAIMS_PREFIX,
  compareEpochs,
  type EpochName,
  isLinkOf,
  type LogObjectName,
  parseLogObjectName,
  parseMarkerKey,
  parseNumberedKey,
  partKeyOf,
  prefixOf,
  timelineOf
} from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { type StoredPart } from "./parts.ts"
import { unseal } from "./sealing.ts"
import { type ArchiveAccess, claimOf, type TimelineAccess } from "./timelines.ts"

/** Maps the key of each object to the secret that authenticates it. */
export type Secrets = ReadonlyMap<string, Uint8Array>

/** Returns the objects from which a rebuild would read. */
export const objectsOf = (
  { timeline }: TimelineAccess,
  { base, parts }: { readonly base: Base; readonly parts: ReadonlyArray<StoredPart> },
  chain: ReadonlyArray<LogObjectName>
): Secrets =>
  new Map([
    ...[base.name, ...chain].map(({ key }) => [key, timeline.key] as const),
    ...parts.map(({ id, secret }) => [partKeyOf(id), secret] as const)
  ])

/**
 * Returns the objects of which no bucket has a valid copy. `pass` selects the few complete objects whose copies are
 * verified too.
 */
export const repair = Effect.fnUntraced(function* (
  access: TimelineAccess,
  { objects, listing, pass }: { readonly objects: Secrets; readonly listing: Listing; readonly pass: number }
): Effect.fn.Return<ReadonlyArray<string>, ArchiveUnavailable> {
  const { buckets, timeline } = access
  const members = buckets.members().filter((bucket) => listing.buckets.includes(bucket))
  const lacksCopy = (key: string): boolean => members.some((bucket) => !listing.holders.get(key)?.includes(bucket))
  const silent = buckets.members().find((bucket) => !members.includes(bucket))
  buckets.mayLackCopies = silent !== undefined
  buckets.lastError = silent && `bucket ${silent.name} has not listed the archive`
  yield* storeKey(access)
  if (lacksCopy(claimKeyOf(timeline.number))) yield* buckets.put(claimKeyOf(timeline.number), claimOf(timeline))
  const turns = Math.ceil(objects.size / archiveLimits.objectsVerifiedPerPass)
  const due = [...objects].filter(([key], index) => lacksCopy(key) || index % turns === pass % turns)
  const lost = yield* Effect.filter(due, ([key, secret]) => repairOrFindLost(buckets, key, secret), {
    concurrency: archiveLimits.objectsInFlight
  })
  return lost.map(([key]) => key)
})

/** Returns true if the object is lost: a quorum has responded, and has no valid copy. */
const repairOrFindLost = Effect.fnUntraced(function* (buckets: ArchiveBuckets, key: string, secret: Uint8Array) {
  const isValid = (copy: Buffer | undefined): boolean => copy !== undefined && unseal(secret, key, copy) !== undefined
  const copies = yield* buckets.readCopies(key, isValid)
  const { valid = [], invalid = [] } = Object.groupBy(copies, ([, copy]) => (isValid(copy) ? "valid" : "invalid"))
  buckets.mayLackCopies ||= valid.length === 0 || buckets.members().some((bucket) => !copies.has(bucket))
  if (valid.length === 0) return buckets.isQuorum(copies.keys())
  for (const [bucket, copy] of invalid.filter(([each]) => buckets.members().includes(each))) {
    if (copy !== undefined) yield* logEvent("archive.copy_damaged", { bucket: bucket.name, key })
    yield* Effect.catch(buckets.putIn(bucket, key, valid[0]![1]!, copy ? "replace" : "put"), buckets.noteFailure)
  }
  return false
})

/**
 * Returns a function that tells whether a bucket may delete an object. `kept` are the bases that readers may be using,
 * oldest first. Objects of later timelines belong to another database, and so may the parts.
 */
export const obsolescenceOf = (
  access: TimelineAccess,
  kept: { readonly bases: ReadonlyArray<Base>; readonly parts: ReadonlyArray<StoredPart> },
  listing: Listing
): ((key: string, bucket: Bucket) => boolean) => {
  const { custody, timeline } = access
  const needsLinks = lacksShare(access, listing) && listing.holders.keys().some((key) => isLinkOf(timeline.number, key))
  const needed = new Set([...kept.bases.map(({ name }) => name.key), ...kept.parts.map(({ id }) => partKeyOf(id))])
  const { seq } = kept.bases[0]!
  const isIn = (key: string, folder: Parameters<typeof prefixOf>[1]) =>
    key.startsWith(prefixOf(timeline.number, folder))
  return (key, bucket) => {
    const marker = parseMarkerKey(key)
    if (marker !== undefined) return isSuperseded(marker, bucket, listing)
    if (isIn(key, "log")) return (parseLogObjectName(key)?.lastSeq ?? 0) <= seq
    if (isIn(key, "closed")) return (parseNumberedKey(key) ?? 0) < seq
    if (needsLinks && key.includes("/keys/")) return false
    if (isIn(key, "keys")) return !keyObjectsOf(custody, timeline, bucket.name).some((each) => each.key === key)
    return !needed.has(key)
  }
}

/** Returns whether the bucket has a later marker than this one. */
const isSuperseded = (marker: EpochName, bucket: Bucket, { holders }: Listing): boolean =>
  holders.entries().some(([key, buckets]) => {
    const other = parseMarkerKey(key)
    return other !== undefined && compareEpochs(other, marker) > 0 && buckets.includes(bucket)
  })

/** Deletes the listed objects that are obsolete, unless a later timeline exists. Claims are never deleted. */
export const deleteObsolete = Effect.fnUntraced(function* (
  { buckets }: ArchiveAccess,
  { listing, timeline }: { readonly listing: Listing; readonly timeline: number },
  isObsolete: (key: string, bucket: Bucket) => boolean
): Effect.fn.Return<void> {
  const isLater = (key: string): boolean =>
    ((key.startsWith(CLAIMS_PREFIX) ? parseNumberedKey(key) : timelineOf(key)) ?? 0) > timeline
  if (listing.holders.keys().some((key) => isLater(key) && !listing.strays.has(key))) return
  const all = [...listing.holders].filter(([key]) => !isLater(key))
  const deleteIn = (bucket: Bucket): Effect.Effect<void> => {
    const keys = all.flatMap(([key, holders]) =>
      holders.includes(bucket) && !key.startsWith(CLAIMS_PREFIX) && isObsolete(key, bucket) ? [key] : []
    )
    const { bases = [], others = [] } = Object.groupBy(keys, (key) => (key.includes("/bases/") ? "bases" : "others"))
    const calls = [bases, others].flatMap((some) => chunksOf(some, portLimits.deleteKeysMax))
    const deletion = Effect.forEach(calls, (some) =>
      within(bucket, ARCHIVE_PREFIX, "delete", archiveLimits.callMs, bucket.store.deleteMany(some))
    )
    return Effect.catch(Effect.asVoid(deletion), (error) =>
      Effect.andThen(buckets.noteFailure(error), logEvent("archive.failed", { task: "deletion", why: error.message }))
    )
  }
  yield* Effect.forEach(listing.buckets, deleteIn, { concurrency: "unbounded", discard: true })
})
