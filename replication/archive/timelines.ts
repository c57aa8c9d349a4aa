/**
 * A timeline is one history of the log. Every recovery starts a new one, with a higher number and a new key, so the
 * objects of two histories can never be mixed.
 *
 * A *claim* takes a number. A quorum has it before the timeline gets any other object, so a later recovery sees it.
 * A claim also tells the agents of the previous timeline that their database has been replaced.
 *
 *     claim  owner (32 bytes, derived from the timeline's key) · proof (32 bytes, derived from the previous key)
 *
 * The proof keeps someone who can write to one bucket from stopping those agents.
 */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type Bucket, definiteError } from "#core/ports/object-store.ts"
import { type Field } from "#core/log/format/field.ts"
import { type ArchiveBuckets, ArchiveUnavailable, getFrom } from "./archive-buckets.ts"
import { type KeyCustody, type Timeline } from "./key-shares.ts"
import { claimKeyOf, CLAIMS_PREFIX, parseNumberedKey } from "./layout.ts"
import { decode, derive, newSecret, seal, unseal } from "./sealing.ts"

/** What every reader and writer of the archive needs. */
export interface ArchiveAccess {
  readonly buckets: ArchiveBuckets
  readonly custody: KeyCustody
  readonly entropy: Entropy["Service"]
}

export interface TimelineAccess extends ArchiveAccess {
  readonly timeline: Timeline
}

/** Writes an object that only the timeline's key can open. */
export const putSealed = (
  { buckets, entropy, timeline }: TimelineAccess,
  key: string,
  content: Uint8Array,
  how?: "put" | "replace"
): Effect.Effect<void, ArchiveUnavailable> => buckets.put(key, seal(timeline.key, key, content, entropy.uuid()), how)

/** Returns undefined if no bucket has a valid copy. */
export const readSealed = <Value>(
  { buckets, timeline }: TimelineAccess,
  key: string,
  field: Field<Value>
): Effect.Effect<Value | undefined, ArchiveUnavailable> => {
  const read = buckets.read(key, (bytes) => unseal(timeline.key, key, bytes))
  return Effect.map(read, (content) => content && decode(field, content))
}

/** Returns the timeline in which the log is being archived, or undefined if it has none yet. */
export const timelineIn = ({ archive }: Pick<LogState, "archive">): Timeline | undefined =>
  archive.key && { number: archive.timeline, key: archive.key }

const OWNER_BYTES = 32

const ownerOf = ({ key }: Timeline): Buffer => derive(key, "owner")
const proofOf = ({ key }: Timeline): Buffer => derive(key, "successor")

const hasOwner = (copy: Buffer | undefined, timeline: Timeline): boolean =>
  copy?.subarray(0, OWNER_BYTES).equals(ownerOf(timeline)) === true

const hasProof = (copy: Buffer | undefined, previous: Timeline): boolean =>
  copy?.subarray(OWNER_BYTES).equals(proofOf(previous)) === true

export const claimOf = (timeline: Timeline, previous?: Timeline): Buffer =>
  Buffer.concat([ownerOf(timeline), previous === undefined ? Buffer.alloc(0) : proofOf(previous)])

/** Returns the claimed numbers in ascending order. A claim that a quorum lacks has not succeeded. */
export const listClaims = (
  { buckets }: ArchiveAccess,
  which: "successful" | "all" = "successful"
): Effect.Effect<ReadonlyArray<number>, ArchiveUnavailable> =>
  Effect.map(buckets.list(CLAIMS_PREFIX), ({ holders, strays }) =>
    Array.from(holders.keys()).flatMap((key) =>
      which === "all" || !strays.has(key) ? (parseNumberedKey(key) ?? []) : []
    )
  )

/** Returns the highest number that a quorum is known to have, or 0. Write access to one bucket cannot raise it. */
export const findCertainClaim = ({ buckets }: ArchiveAccess): Effect.Effect<number, ArchiveUnavailable> =>
  Effect.map(buckets.list(CLAIMS_PREFIX), ({ holders }) => {
    const [key = ""] = Array.from(holders).findLast(([, some]) => buckets.isQuorum(some)) ?? []
    return parseNumberedKey(key) ?? 0
  })

/** Returns whether a quorum has a claim of this timeline's number that was made with another key. */
export const isClaimedByOther = ({ buckets, timeline }: TimelineAccess): Effect.Effect<boolean> =>
  Effect.map(
    buckets.readCopies(claimKeyOf(timeline.number), (copy) => hasOwner(copy, timeline)),
    (copies) => {
      const owners = Map.groupBy(copies.keys(), (bucket) => copies.get(bucket)?.toString("hex", 0, OWNER_BYTES))
      const own = ownerOf(timeline).toString("hex")
      return owners.entries().some(([owner = own, some]) => owner !== own && buckets.isQuorum(some))
    }
  )

/** Fails unless a quorum has this timeline's claim afterwards, and not that of a competitor. */
export const claim = Effect.fnUntraced(function* (
  { buckets, timeline }: TimelineAccess,
  previous?: Timeline
): Effect.fn.Return<void, ArchiveUnavailable> {
  const key = claimKeyOf(timeline.number)
  const isOwn = (copy: Buffer | undefined): boolean => hasOwner(copy, timeline)
  const taken: Array<string> = []
  const claimIn = Effect.fnUntraced(function* (bucket: Bucket) {
    yield* buckets.putIn(bucket, key, claimOf(timeline, previous))
    if (isOwn(yield* getFrom(bucket, key, isOwn))) return
    taken.push(bucket.name)
    const call = { operation: "put", bucket: bucket.name, key } as const
    return yield* definiteError("AlreadyExists", call, "another database has claimed the timeline")
  })
  yield* Effect.mapError(buckets.inQuorum(`claim timeline ${timeline.number}`, claimIn), (error) => {
    if (taken.length === 0) return error
    const fix = "check whether another rebuild or recovery is running or has finished"
    const message = `another database has claimed timeline ${timeline.number} in ${taken.sort().join(", ")}: ${fix}`
    return new ArchiveUnavailable({ message })
  })
})

/** Claims a new timeline above `after` and above all existing claims, and stops the agents of the earlier ones. */
export const claimNext = Effect.fnUntraced(function* (
  access: ArchiveAccess,
  { after, previous }: { readonly after: number; readonly previous: Timeline | undefined }
): Effect.fn.Return<Timeline, ArchiveUnavailable> {
  const oldest = previous?.number ?? after
  const taken = [oldest, ...(yield* listClaims(access)).filter((each) => each > oldest)]
  const timeline = { number: Math.max(after, ...taken) + 1, key: newSecret(access.entropy) }
  yield* claim({ ...access, timeline }, previous)
  // Agents read only the claim that follows their timeline, and an interrupted recovery may have left it in too few buckets.
  for (const each of taken)
    if (each + 1 < timeline.number) yield* access.buckets.put(claimKeyOf(each + 1), claimOf(timeline, previous))
  return timeline
})

/**
 * The state of the next timeline's claim.
 *
 * - `proven`: it is from a recovery that knew this timeline's key.
 * - `claimed`: a quorum has it.
 * - `none`: a quorum has responded without it.
 * - `unknown`: no quorum has given the same response.
 */
type Successor = "proven" | "claimed" | "none" | "unknown"

export const findSuccessor = ({ buckets, timeline }: TimelineAccess): Effect.Effect<Successor> => {
  // Each copy is read once, because a claim that one response has shown must count even if the next read would fail.
  const read = buckets.readCopies(claimKeyOf(timeline.number + 1), () => true)
  return Effect.map(read, (copies) => {
    if (copies.values().some((copy) => hasProof(copy, timeline))) return "proven"
    if (buckets.isQuorum(copies.keys().filter((bucket) => copies.get(bucket) !== undefined))) return "claimed"
    return buckets.isQuorum(copies.keys().filter((bucket) => copies.get(bucket) === undefined)) ? "none" : "unknown"
  })
}

/** Reads only the nearest bucket. Returns true if that bucket has the next timeline's claim, or does not respond. */
export const mayHaveSuccessor = ({ buckets, timeline }: TimelineAccess): Effect.Effect<boolean> => {
  const [nearest] = buckets.members()
  if (nearest === undefined) return Effect.succeed(true)
  const copy = getFrom(nearest, claimKeyOf(timeline.number + 1))
  return Effect.match(copy, { onFailure: () => true, onSuccess: (bytes) => bytes !== undefined })
}

/**
 * Returns whether a quorum may have the next timeline's claim without a proof. One copy with a proof does not rule that
 * out, because a recovery adds the copies that earlier claims lack.
 */
export const mayHaveUnprovenSuccessor = ({ buckets, timeline }: TimelineAccess): Effect.Effect<boolean> => {
  const isHarmless = (copy: Buffer | undefined): boolean => copy === undefined || hasProof(copy, timeline)
  return Effect.map(
    buckets.readCopies(claimKeyOf(timeline.number + 1), isHarmless),
    (copies) => !buckets.isQuorum(copies.keys().filter((bucket) => isHarmless(copies.get(bucket))))
  )
}

export const isKnownToExist = (successor: Successor): boolean => successor === "proven" || successor === "claimed"
