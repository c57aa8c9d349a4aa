/**
 * Writes a timeline's key to the buckets, and reads it back (key-shares.ts).
 *
 * A bucket that is unavailable during a recovery gets no share of the new key, but a rebuild must be able to use it
 * when it returns. The recovery then stores a *link*: the new key, encrypted with the previous one, of which that
 * bucket has a share. Links and earlier shares are kept until every bucket has a share of the newest key.
 */
import { Effect } from "effect"
import { type Bucket } from "#core/ports/object-store.ts"
import { type ArchiveUnavailable, getFrom, type Listing } from "./archive-buckets.ts"
import { candidateKeysOf, type FoundKeyObject, keyObjectsOf, type Timeline } from "./key-shares.ts"
import { linkKeyOf, parseNumberedKey, prefixOf } from "./layout.ts"
import { seal, unseal } from "./sealing.ts"
import { type ArchiveAccess, type TimelineAccess } from "./timelines.ts"

/**
 * Gives every bucket its share of the key, and replaces a damaged share. A bucket that is being evacuated gets one too,
 * because a recovery may have to take it back.
 */
export const storeKey = ({ buckets, custody, timeline }: TimelineAccess): Effect.Effect<void, ArchiveUnavailable> =>
  buckets.inQuorum(
    `store the key of timeline ${timeline.number}`,
    Effect.fnUntraced(function* (bucket: Bucket) {
      for (const { key, bytes } of keyObjectsOf(custody, timeline, bucket.name)) {
        const stored = yield* getFrom(bucket, key, (copy) => copy.equals(bytes))
        if (stored?.equals(bytes) !== true) yield* buckets.putIn(bucket, key, bytes, stored ? "replace" : "put")
      }
    }),
    "holders"
  )

export const lacksShare = ({ buckets, custody, timeline }: TimelineAccess, { holders }: Listing): boolean =>
  custody.isShared() && keyObjectsOf(custody, timeline, "").some(({ key }) => !buckets.areAll(holders.get(key) ?? []))

/** Stores a link, unless every bucket has its share. The previous key must have come from shares. */
export const linkKey = Effect.fnUntraced(function* (
  access: TimelineAccess,
  previous: Timeline
): Effect.fn.Return<void, ArchiveUnavailable> {
  const { buckets, timeline, entropy } = access
  if (!lacksShare(access, yield* buckets.list(prefixOf(timeline.number, "keys")))) return
  const key = linkKeyOf(timeline.number, previous.number)
  yield* buckets.put(key, seal(previous.key, key, timeline.key, entropy.uuid()))
})

/** Links are not authentic until a key opens them, and many can lead to one timeline, so `known` keeps each result. */
export const readCandidateKeys = Effect.fnUntraced(function* (
  access: ArchiveAccess,
  timeline: number,
  known: Map<number, ReadonlyArray<Buffer>> = new Map()
): Effect.fn.Return<ReadonlyArray<Buffer>, ArchiveUnavailable> {
  const { buckets, custody } = access
  const found: Array<FoundKeyObject> = []
  for (const key of (yield* buckets.list(prefixOf(timeline, "keys"))).holders.keys()) {
    for (const [{ name }, bytes] of yield* buckets.readCopies(key)) if (bytes) found.push({ bucket: name, key, bytes })
  }
  const keys = candidateKeysOf(custody, found)
  if (!custody.isShared()) return keys
  // The links are read even if the shares yield a key, because one changed share can yield a wrong one.
  for (const { key, bytes } of found) {
    const earlier = parseNumberedKey(key) ?? timeline
    if (earlier >= timeline) continue
    if (!known.has(earlier)) known.set(earlier, yield* readCandidateKeys(access, earlier, known))
    const linked = known.get(earlier)!.flatMap((each) => unseal(each, key, bytes) ?? [])
    if (linked.length > 0) return [...linked, ...keys]
  }
  return keys
})
