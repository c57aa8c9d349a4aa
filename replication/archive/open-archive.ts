/** Finds the newest timeline that has a base, and recovers its key from the buckets alone. */
import { Effect } from "effect"
import { type ArchiveError, ArchiveGap, type ArchiveUnavailable, noValidCopy } from "./archive-buckets.ts"
import { type Base, listBases, readFirstBase } from "./base.ts"
import { readCandidateKeys } from "./key-store.ts"
import { type BaseName, prefixOf } from "./layout.ts"
import { type ArchiveAccess, listClaims, type TimelineAccess } from "./timelines.ts"

export interface OpenedArchive extends TimelineAccess {
  readonly base: Base
  /** The newest base, if its manifest has no valid copy. `base` is then an older one. */
  readonly unreadable: BaseName | undefined
}

/** Returns undefined if no bucket has a base. An earlier timeline never replaces a damaged one. */
export const openArchive = Effect.fnUntraced(function* (
  access: ArchiveAccess
): Effect.fn.Return<OpenedArchive | undefined, ArchiveError> {
  let stray: BaseName | undefined
  for (const number of (yield* listClaims(access, "all")).toReversed()) {
    const { names, ...listing } = yield* listBases(access.buckets, number)
    if (names.length === 0) {
      const { holders, strays } = yield* access.buckets.list(prefixOf(number, "log"))
      if (holders.size === strays.size) continue
      return yield* noValidCopy(`a base in ${prefixOf(number, "bases")}`)
    }
    const newest = names.find(({ key }) => !listing.strays.has(key))
    const keys = yield* readCandidateKeys(access, number)
    for (const key of keys) {
      const timeline = { number, key }
      const base = yield* readFirstBase({ ...access, timeline }, names)
      if (base === undefined) continue
      const isSkipped = newest !== undefined && newest.key > base.name.key
      return { ...access, timeline, base, unreadable: isSkipped ? newest : undefined }
    }
    if (newest !== undefined) return yield* keys.length > 0 ? noValidCopy(newest.key) : noKey(access, number)
    stray ??= names[0]
  }
  return stray === undefined ? undefined : yield* inTooFewBuckets(stray)
})

/**
 * Returns the newest base, which agents may have written since the archive was opened. A sequencer continues
 * the log from the base that it inherits, so the rows just before that base may be in no log object.
 */
export const readNewestBase = Effect.fnUntraced(function* (
  archive: OpenedArchive
): Effect.fn.Return<Base, ArchiveUnavailable> {
  const { buckets, timeline, base } = archive
  const { names } = yield* listBases(buckets, timeline.number)
  const newer = names.filter(({ key }) => key > base.name.key)
  return (yield* readFirstBase(archive, newer)) ?? base
})

const inTooFewBuckets = ({ key }: BaseName): ArchiveGap =>
  new ArchiveGap({
    message: `only a minority of the buckets has ${key}. If the others have just been added, use the earlier topology file`
  })

const noKey = ({ custody }: ArchiveAccess, timeline: number): ArchiveGap => {
  const why = custody.isShared()
    ? "fewer than two available buckets have a valid share of it"
    : "the topology file lacks the other buckets, security.peers.secret is not the secret that the agents used, or it is damaged"
  return new ArchiveGap({ message: `the archive's key in ${prefixOf(timeline, "keys")} cannot be recovered: ${why}` })
}
