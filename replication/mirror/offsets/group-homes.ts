/**
 * Handles the cases in which the owner of a committed offset (two-way-topics.ts) does not have the group's real offset.
 * They need the source's offsets, which the feed of offsets does not read.
 */
import { Effect } from "effect"
import { type CommittedOffset, findGroupsWithMembers } from "#core/client/groups.ts"
import { hasStoredMembers } from "#core/groups/stored-members.ts"
import { type GroupRecord } from "#core/log/state/group-log.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { placeText } from "../mirrored-topic.ts"
import { type SourceGroups } from "../source-groups.ts"
import { feedOffsets, isOwnedHere, type LocalOffset, localOffsetsOf, passToSource } from "./group-feed.ts"
import { toLocalOffset, toSourceOffset } from "./translation.ts"
import { hasDiverged, sourceTopicOf } from "./two-way-topics.ts"
import { type UnconfirmedCommits } from "./unconfirmed-commits.ts"

/**
 * - A group may return to the source before its last offset was fed, and pass that offset there. The source then becomes
 *   the owner, because feeding the old offset later would rewind the group. Without `reverse`, nothing is fed, so the
 *   source always becomes the owner when it is ahead.
 * - The source sees a group that runs here as empty, so it expires the offsets of idle partitions. They are fed again.
 */
export const reconcileHomes = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  found: SourceGroups
): Effect.fn.Return<void, Failure> {
  const { log, source, document } = mirror
  const listed = new Map(found.groups.map((group) => [group.groupId, group]))
  const [passed, expired]: [Array<LocalOffset>, Array<LocalOffset>] = [[], []]
  for (const { group, local, there } of pairOffsets(mirror, topics, found)) {
    if (there === undefined) {
      if (isFedBefore(local, found.readAtSeq) && hasStoredMembers(group.records)) expired.push(local)
    } else if (isOwnedHere(local) && (yield* toLocalOffset(mirror, local.state, there.offset)) > local.offset) {
      passed.push(local)
    }
  }
  if (document.reverse !== true) return yield* passToSource(mirror, passed)
  const old = passed.filter(({ committedAtMs }) => committedAtMs + mirrorLimits.mirrorGroupReturnMs < log.databaseMs())
  const active = yield* findGroupsWithMembers(source, [...new Set(old.map(({ groupId }) => listed.get(groupId)!))])
  const returned = old.filter(({ groupId }) => active.has(groupId))
  yield* passToSource(mirror, returned)
  yield* feedOffsets(mirror, expired)
})

/**
 * Feeds an offset again if a delayed request of the feed has overwritten it at the source. Returns the source's groups
 * without the overwritten offsets, which must not be copied to this cluster.
 */
export const undoDelayedCommits = Effect.fnUntraced(function* (
  mirror: OpenMirror & { readonly unconfirmed: UnconfirmedCommits },
  topics: ReadonlyArray<TopicState>,
  source: SourceGroups
): Effect.fn.Return<SourceGroups, Failure> {
  const { log, unconfirmed } = mirror
  const overwritten = new Map<LocalOffset, CommittedOffset>()
  for (const { local, there } of pairOffsets(mirror, topics, source)) {
    if (there === undefined || !isFedBefore(local, source.readAtSeq)) continue
    if (!unconfirmed.has(local, there.offset, log.databaseMs())) continue
    if ((yield* toSourceOffset(mirror, local.state, local.offset)).offset !== there.offset)
      overwritten.set(local, there)
  }
  if (overwritten.size === 0) return source
  for (const { local, pending } of yield* feedOffsets(mirror, [...overwritten.keys()])) {
    if (pending?.state !== "failed") unconfirmed.delete(local, overwritten.get(local)!.offset)
  }
  const outdated = new Set(overwritten.values())
  const groups = source.groups.map((group) =>
    "_tag" in group.offsets ? group : { ...group, offsets: group.offsets.filter((each) => !outdated.has(each)) }
  )
  return { ...source, groups }
})

interface OffsetPair {
  readonly group: GroupRecord
  readonly local: LocalOffset
  /** Undefined if the source has no offset for the group in this partition. */
  readonly there: CommittedOffset | undefined
}

/** Omits the groups whose offsets at the source are unknown, and the partitions that have diverged. */
const pairOffsets = (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { groups, areListed }: SourceGroups
): ReadonlyArray<OffsetPair> => {
  const { state } = mirror.log
  const listed = new Map(groups.map(({ groupId, offsets }) => [groupId, offsets]))
  return localOffsetsOf(mirror, topics).flatMap(({ group, offsets }) => {
    const found = listed.get(group.groupId) ?? []
    if ("_tag" in found || !areListed) return []
    const byPlace = new Map(found.map((each) => [placeText(each), each]))
    return offsets
      .filter((local) => !hasDiverged(state, local.state))
      .map((local) => {
        const place = { topic: sourceTopicOf(state, local.state.topic), partition: local.partition }
        return { group, local, there: byPlace.get(placeText(place)) }
      })
  })
}

const isFedBefore = (local: LocalOffset, seq: number): boolean => (copiedAtSeqOf(local) ?? Infinity) <= seq
