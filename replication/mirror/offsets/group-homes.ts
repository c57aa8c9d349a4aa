/**
 * Handles the cases in which the owner of a committed offset (two-way-topics.ts) does not have the group's real offset.
 * They need the offsets of all groups at the source.
 */
import { Effect } from "effect"
import { type CommittedOffset, findGroupsWithMembers } from "#core/client/admin/groups.ts"
import { hasStoredMembers } from "#core/groups/rules/stored-members.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { type ListedWrite } from "#core/log/features/offset-writes/offset-writes.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { placeText } from "../mirrored-topic.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { type GroupSync } from "../status/mirror-report.ts"
import { type CommitOrder } from "./commit-order.ts"
import { feedOffsets, type LocalOffset, localOffsetsOf, passToSource } from "./group-feed.ts"
import { isSettled, noteWrites } from "./sent-offsets.ts"
import { findLatestCommit, findRecreatedOf } from "./source-checks.ts"
import { toLocalOffset, toSourceOffset } from "./translation.ts"
import { hasDiverged, isOwnedHere, sourceTopicOf, syncedPlaceOf } from "./two-way-topics.ts"

type Controller = OpenMirror & { readonly order: CommitOrder }

/**
 * - With `reverse`, the source becomes the owner of an offset if it has the latest commit, even before the promotion.
 * - A group may return to the source before its last offset was fed, and pass that offset there. The source then becomes
 *   the owner, because feeding the old offset later would rewind the group. Without `reverse`, nothing is fed, so the
 *   source always becomes the owner when it is ahead.
 * - The source sees a group that runs here as empty, so it expires the offsets of idle partitions. They are fed again.
 */
export const reconcileHomes = Effect.fnUntraced(function* (
  mirror: Controller,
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
  if (document.reverse !== true) return yield* passUnlessRecreated(mirror, passed)
  const superseded = yield* findSuperseded(mirror, topics, found)
  const old = passed.filter(({ committedAtMs }) => committedAtMs + mirrorLimits.mirrorGroupReturnMs < log.databaseMs())
  const active = yield* findGroupsWithMembers(source, [...new Set(old.map(({ groupId }) => listed.get(groupId)!))])
  const returned = old.filter(({ groupId }) => active.has(groupId))
  yield* passUnlessRecreated(mirror, [...superseded, ...returned])
  yield* feedOffsets(mirror, expired, found.readAtMs)
})

/** Compares all of the source's offsets, and returns the commits in this cluster that are older than the source's. */
const findSuperseded = Effect.fnUntraced(function* (
  mirror: Controller,
  topics: ReadonlyArray<TopicState>,
  { groups, readAtMs }: SourceGroups
): Effect.fn.Return<ReadonlyArray<LocalOffset>, Failure> {
  const { log } = mirror
  yield* log.ownBarrier
  const byName = new Map(topics.map((topic) => [sourceTopicOf(log.state, topic), topic]))
  const superseded: Array<LocalOffset> = []
  for (const { groupId, offsets } of groups) {
    for (const { topic, partition, offset: there } of "_tag" in offsets ? [] : offsets) {
      const state = byName.get(topic)?.partitions[partition]
      if (state === undefined || hasDiverged(log.state, state)) continue
      const { topicId } = state.topic
      const local = log.state.group(groupId)?.offsets.get(topicId, partition)
      const readAtSeq = log.state.seq
      const latest = yield* findLatestCommit(mirror, { groupId, state }, { there, readAtMs })
      if (latest === "source" && local !== undefined && isOwnedHere(local))
        superseded.push({ ...local, groupId, topicId, partition, state, readAtSeq })
    }
  }
  return superseded
})

const passUnlessRecreated = Effect.fnUntraced(function* (mirror: OpenMirror, offsets: ReadonlyArray<LocalOffset>) {
  const recreated = yield* findRecreatedOf(mirror, offsets)
  const valid = offsets.filter(({ state }) => !recreated.has(state.topic))
  yield* passToSource(mirror, valid)
})

export interface ValidGroups extends SourceGroups {
  /** The states of the groups whose overwritten offsets could not be restored at the source, by group id. */
  readonly unrestored: ReadonlyMap<string, GroupSync>
}

/**
 * Feeds an offset again if an older commit of the feed has overwritten it at the source. Returns the source's groups
 * without the overwritten offsets, which must not be copied to this cluster.
 */
export const undoDelayedCommits = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  source: SourceGroups
): Effect.fn.Return<ValidGroups, Failure> {
  const listed = mirror.log.state.offsetWrites
  const overwritten = new Map<LocalOffset, CommittedOffset>()
  const ended: Array<ListedWrite> = []
  for (const { local, there } of pairOffsets(mirror, topics, source)) {
    const writes = listed.at(local)
    let doubtfulOffset = there?.offset
    if (there !== undefined && listed.has(local, there.offset) && isFedBefore(local, source.readAtSeq)) {
      const { offset } = yield* toSourceOffset(mirror, local.state, local.offset)
      if (offset === there.offset) doubtfulOffset = undefined
      else overwritten.set({ ...local, there: there.offset }, there)
    }
    ended.push(...writes.filter((write) => write.sourceOffset !== doubtfulOffset && isSettled(write, source)))
  }
  const unrestored = new Map<string, GroupSync>()
  for (const { local, stored, pending } of yield* feedOffsets(mirror, [...overwritten.keys()], source.readAtMs)) {
    // The group's members at the source have the offset now, whoever has written it.
    if (pending?.state === "moved")
      ended.push(...listed.at(local).filter((write) => write.sourceOffset === local.there))
    else if (stored === undefined && pending !== undefined)
      unrestored.set(local.groupId, { group: local.groupId, ...pending })
  }
  yield* noteWrites(mirror, "ended", ended)
  if (overwritten.size === 0) return { ...source, unrestored }
  const outdated = new Set(overwritten.values())
  const groups = source.groups.map((group) =>
    "_tag" in group.offsets ? group : { ...group, offsets: group.offsets.filter((each) => !outdated.has(each)) }
  )
  return { ...source, groups, unrestored }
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
      .map((local) => ({ group, local, there: byPlace.get(placeText(syncedPlaceOf(state, local.state))) }))
  })
}

const isFedBefore = (local: LocalOffset, seq: number): boolean => (copiedAtSeqOf(local) ?? Infinity) <= seq
