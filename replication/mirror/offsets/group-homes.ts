/**
 * Handles the two cases in which the owner of a committed offset (two-way-topics.ts) is not where its group runs. Both
 * need the source's offsets, which the feed of offsets does not read.
 */
import { Effect } from "effect"
import { findGroupsWithMembers } from "#core/client/groups.ts"
import { hasStoredMembers } from "#core/groups/stored-members.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { copiedAtSeqOf } from "#core/model/copied-offset.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { type SourceGroups } from "../source-groups.ts"
import { feedOffsets, isOwnedHere, type LocalOffset, localOffsetsOf, passToSource } from "./group-feed.ts"
import { toLocalOffset } from "./translation.ts"
import { hasDiverged, sourceTopicOf } from "./two-way-topics.ts"

/**
 * - A group may return to the source before its last offset was fed, and pass that offset there. The source then becomes
 *   the owner, because feeding the old offset later would rewind the group. Without `reverse`, nothing is fed, so the
 *   source always becomes the owner when it is ahead.
 * - The source sees a group that runs here as empty, so it expires the offsets of idle partitions. They are fed again.
 */
export const reconcileHomes = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { groups, areListed, readAtSeq }: SourceGroups
): Effect.fn.Return<void, Failure> {
  const { log, source, document } = mirror
  const listed = new Map(groups.map((group) => [group.groupId, group]))
  const [passed, expired]: [Array<LocalOffset>, Array<LocalOffset>] = [[], []]
  for (const { group, offsets } of localOffsetsOf(mirror, topics)) {
    const found = listed.get(group.groupId)?.offsets ?? []
    if ("_tag" in found || !areListed) continue
    const there = offsetsByPlace(found)
    for (const local of offsets.filter(({ state }) => !hasDiverged(log.state, state))) {
      const { state, partition } = local
      const sourceOffset = there.get(placeText({ topic: sourceTopicOf(log.state, state.topic), partition }))
      if (sourceOffset === undefined) {
        if (isFedBefore(local, readAtSeq) && hasStoredMembers(group.records)) expired.push(local)
      } else if (isOwnedHere(local) && (yield* toLocalOffset(mirror, state, sourceOffset)) > local.offset) {
        passed.push(local)
      }
    }
  }
  if (document.reverse !== true) return yield* passToSource(mirror, passed)
  const old = passed.filter(({ committedAtMs }) => committedAtMs + mirrorLimits.mirrorGroupReturnMs < log.databaseMs())
  const active = yield* findGroupsWithMembers(source, [...new Set(old.map(({ groupId }) => listed.get(groupId)!))])
  const returned = old.filter(({ groupId }) => active.has(groupId))
  yield* passToSource(mirror, returned)
  yield* feedOffsets(mirror, expired)
})

const isFedBefore = (local: LocalOffset, seq: number): boolean => (copiedAtSeqOf(local) ?? Infinity) <= seq
