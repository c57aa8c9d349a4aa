/**
 * Copies the committed offsets of consumer groups from the source, with their metadata. Until a topic's first promotion,
 * its records have the same offsets in both clusters. After that, the offsets are translated (offsets/translation.ts),
 * and only those that the source owns are copied (offsets/two-way-topics.ts).
 *
 * An offset that the mirror has copied follows the source, even if the source's offset decreases. The mirror never
 * lowers an offset that a client has committed in this cluster (core/model/copied-offset.ts), unless it has
 * `reverse` and the group has since committed at the source (offsets/group-homes.ts). Nothing is copied for a
 * group that has members in this cluster, and no offset is set beyond the copied records. The leader epoch is not
 * copied: epochs restart in this cluster, and Java consumers ignore metadata with a lower epoch than the one they
 * remember.
 */
import { Effect } from "effect"
import { offsetCommitApi } from "#core/agent/handlers/08-offset-commit.ts"
import { type CommittedOffset } from "#core/client/admin/groups.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { copiedAtSeqOf, mirrorClientIdOf } from "#core/model/copied-offset.ts"
import { MIRROR_CLIENT_HOST } from "#core/model/mirror-config.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type GroupSync } from "../status/mirror-report.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import { findRecreated } from "../offsets/source-checks.ts"
import { sharedEndOf, toLocalOffset, toSourceOffset } from "../offsets/translation.ts"
import { hasDiverged, isOwnedHere, isTwoWay, sourceTopicOf } from "../offsets/two-way-topics.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { isIncluded } from "../document/topic-patterns.ts"

export interface SyncedGroups {
  readonly groups: ReadonlyArray<GroupSync>
  /** The ids of the groups for which the source had an offset that this cluster lacked. */
  readonly outdated: ReadonlySet<string>
  /** True if a topic may have been recreated at the source, so that its offsets were not copied. */
  readonly hasRecreated: boolean
  /** False if an offset still has to be committed, for example because another agent committed at the same time. */
  readonly isComplete: boolean
}

/** Commits the offsets that differ from the source's. A dry run only reports them. */
export const syncGroups = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { groups, readAtSeq, readAtMs, writesBefore }: SourceGroups,
  { isDryRun } = { isDryRun: false }
): Effect.fn.Return<SyncedGroups, Failure> {
  const { state } = mirror.log
  const mirrorTopics = new Map(topics.map((topic) => [sourceTopicOf(state, topic), topic]))
  // The partitions of a recreated topic may not be marked as diverged yet.
  const recreated = yield* findRecreated(mirror, groups.length === 0 ? [] : topics)
  // The log state must list each write that the read may have seen.
  if (groups.length > 0 && topics.some((topic) => isTwoWay(state, topic))) yield* mirror.log.ownBarrier
  const translated = yield* Effect.forEach(groups, ({ groupId, offsets }) => {
    const groupOffsets = ("_tag" in offsets ? [] : offsets).flatMap((each) => {
      // The topic may have been deleted, and restored under another name, since its offsets were read.
      const topic = mirrorTopics.get(each.topic)
      if (topic === undefined) return []
      const place = { groupId, topicId: topic.topicId, partition: each.partition }
      // The sequencer does not replace an offset that was marked after the read.
      const here = state.group(groupId)?.offsets.get(topic.topicId, each.partition)
      const isReplaceable = here !== undefined && (copiedAtSeqOf(here) ?? 0) <= readAtSeq
      const isSent =
        isReplaceable && [writesBefore, state.offsetWrites].some((writes) => writes.has(place, each.offset))
      return [{ ...each, topic, isSent }]
    })
    return translateGroup(mirror, groupId, groupOffsets)
  })
  let plans = groups.map(({ groupId }, index) => {
    const groupOffsets = translated[index]!.map((each) => {
      const copiedEnd = each.sharedEnd ?? each.topic.partitions[each.partition]?.highWatermark
      return { ...each, copiedEnd, isStopped: recreated.has(each.topic) || hasDiverged(state, each) }
    })
    return planGroup(mirror, groupId, groupOffsets)
  })
  const outdated = new Set(plans.flatMap(({ groupId, due }) => (due.length > 0 ? [groupId] : [])))
  let codes: ReadonlyArray<number> = []
  if (!isDryRun && outdated.size > 0) {
    codes = yield* Effect.forEach(plans, ({ groupId, due }) => commit(mirror, groupId, due, readAtSeq), {
      concurrency: mirrorLimits.mirrorGroupsAtOnce
    })
    // The sequencer skips outdated offsets without an error, so the agent reads the log to see which offsets were
    // committed.
    yield* mirror.log.ownBarrier
    plans = plans.map(({ groupId, groupOffsets }) => planGroup(mirror, groupId, groupOffsets))
  }
  const codeOf = (index: number): number => codes[index] ?? errorCodes.NONE
  return {
    groups: groups.map(({ groupId: group, offsets }, index) =>
      "_tag" in offsets
        ? { group, state: "failed", why: offsets.message }
        : { group, ...stateOf(mirror, plans[index]!, codeOf(index), readAtMs) }
    ),
    outdated,
    hasRecreated: recreated.size > 0,
    isComplete:
      recreated.size === 0 && plans.every(({ due }, index) => due.length === 0 || codeOf(index) !== errorCodes.NONE)
  }
})

/**
 * Returns a warning for each selected group that has copied offsets in this cluster but
 * no longer exists at the source.
 */
export const groupWarningsOf = (
  { log, document }: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  source: SourceGroups
): ReadonlyArray<string> => {
  const [listed, topicIds] = [new Set(source.all), new Set(topics.map(({ topicId }) => topicId))]
  const advice = "is no longer listed by the source, and keeps its last offsets here: delete it here if it is obsolete"
  return [...log.state.groups()]
    .filter(({ groupId }) => source.areListed && isIncluded(document.groups, groupId) && !listed.has(groupId))
    .filter(({ offsets }) => [...offsets].some((each) => topicIds.has(each.topicId) && !isOwnedHere(each)))
    .map(({ groupId }) => `group ${groupId} ${advice}`)
    .slice(0, mirrorLimits.mirrorProblemsShown)
}

/**
 * Commits the groups' offsets in these topics again, so that their retention time starts at the promotion. The offsets
 * do not expire while a topic is mirrored. With `reverse`, a copied offset keeps its mark, and so follows the source.
 */
export const renewCommittedOffsets = (
  services: Omit<OpenMirror, "source">,
  topics: ReadonlyArray<TopicState>
): Effect.Effect<void, MirrorError> => {
  const { log, document } = services
  const readAtSeq = log.state.seq
  const byId = new Map(topics.map((topic) => [topic.topicId, topic]))
  const oldMs = log.databaseMs() - mirrorLimits.mirrorOffsetFreshMs
  return Effect.forEach(
    [...log.state.groups()],
    Effect.fnUntraced(function* ({ groupId, offsets }) {
      const old = [...offsets].filter(({ topicId, committedAtMs }) => byId.has(topicId) && committedAtMs < oldMs)
      const due = old.map((groupOffset) => ({ ...groupOffset, topic: byId.get(groupOffset.topicId)! }))
      const following = new Set(document.reverse === true ? due.filter((each) => !isOwnedHere(each)) : [])
      // The feed renews the offsets that it sends. A new commit would decide a conflict (offsets/commit-order.ts).
      const isSent = ({ topic }: GroupOffset): boolean =>
        document.reverse === true && isTwoWay(log.state, topic) && isIncluded(document.groups, groupId)
      const own = due.filter((each) => !following.has(each) && !isSent(each))
      const errorCode = [
        yield* commit(services, groupId, own),
        yield* commit(services, groupId, [...following], readAtSeq)
      ].find(isRetriable)
      if (errorCode !== undefined)
        return yield* new MirrorError({ message: `group ${groupId}: ${refusedText(errorCode)}` })
    }),
    { concurrency: mirrorLimits.mirrorGroupsAtOnce, discard: true }
  )
}

interface GroupOffset extends Omit<CommittedOffset, "topic"> {
  readonly topic: TopicState
  /** Set if the offset was translated. It is the offset up to which both clusters had the records at that time. */
  readonly sharedEnd?: number
  /** True if the mirror itself may have written the offset at the source (offsets/sent-offsets.ts). */
  readonly isSent?: boolean
}

interface SourceOffset extends GroupOffset {
  /** The end is read only once. Otherwise the sync of a group that stays ahead of a growing topic would never complete. */
  readonly copiedEnd: number | undefined
  /** The partition has diverged from its source, so the same offset refers to different records in the two clusters. */
  readonly isStopped: boolean
}

interface GroupPlan {
  readonly groupId: string
  readonly groupOffsets: ReadonlyArray<SourceOffset>
  readonly due: ReadonlyArray<GroupOffset>
}

type Committed = Pick<GroupOffset, "offset" | "metadata"> & { readonly expiresAtMs: number }

const committedOf = ({ log }: MirrorServices, groupId: string, { topic, partition }: GroupOffset) =>
  log.state.group(groupId)?.offsets.get(topic.topicId, partition)

const translateGroup = Effect.fnUntraced(function* (
  services: MirrorServices,
  groupId: string,
  groupOffsets: Array<GroupOffset>
): Effect.fn.Return<ReadonlyArray<GroupOffset>, Failure> {
  const { state } = services.log
  for (const [index, each] of groupOffsets.entries()) {
    const partition = each.topic.partitions[each.partition]
    if (partition === undefined || !isTwoWay(state, each.topic)) continue
    // Several offsets in this cluster can have the same translation, so an offset that was fed must not be rounded.
    const here = committedOf(services, groupId, each)?.offset ?? -1
    const fed = here < 0 ? undefined : yield* toSourceOffset(services, partition, here)
    const sharedEnd = sharedEndOf(state, partition)
    const isFed = fed?.isFinal === true && fed.offset === each.offset
    const offset = isFed ? here : yield* toLocalOffset(services, partition, each.offset)
    groupOffsets[index] = { ...each, offset, sharedEnd }
  }
  return groupOffsets
})

/** Returns whether the offset is synced in the other direction. */
const isFedInstead = ({ sharedEnd }: GroupOffset, committed: Committed | undefined): boolean =>
  sharedEnd !== undefined && committed !== undefined && committed.offset >= 0 && isOwnedHere(committed)

/** Returns whether the source's offset may be a delayed commit of the feed, which the controller undoes. */
const isDelayed = ({ isSent = false, offset }: GroupOffset, committed: Committed | undefined): boolean =>
  isSent && committed !== undefined && committed.offset !== offset

const planGroup = (services: MirrorServices, groupId: string, groupOffsets: ReadonlyArray<SourceOffset>): GroupPlan => {
  const due = groupOffsets.flatMap((each) => dueOf(each, committedOf(services, groupId, each)) ?? [])
  return { groupId, groupOffsets, due }
}

const stateOf = (
  services: MirrorServices,
  { groupId, groupOffsets, due: [due] }: GroupPlan,
  errorCode: number,
  syncedAtMs: number
): Omit<GroupSync, "group"> => {
  if (errorCode === errorCodes.UNKNOWN_MEMBER_ID) return { state: "moved", why: "it has members here" }
  if (errorCode !== errorCodes.NONE) return { state: "failed", why: refusedText(errorCode) }
  const here = (groupOffset: GroupOffset): number => committedOf(services, groupId, groupOffset)?.offset ?? -1
  if (groupOffsets.some((groupOffset) => isFedInstead(groupOffset, committedOf(services, groupId, groupOffset)))) {
    return { state: "moved", why: "it has committed offsets here that the source does not have yet" }
  }
  const waiting = groupOffsets.find((groupOffset) => !isCopied(groupOffset))
  if (waiting !== undefined) {
    const why = waiting.isStopped
      ? "does not apply here, because the partition has diverged, or may have"
      : "is not copied yet"
    return { state: "waiting", why: `${offsetText(waiting)} ${why}` }
  }
  const delayed = groupOffsets.find((each) => isDelayed(each, committedOf(services, groupId, each)))
  if (delayed !== undefined) return { state: "waiting", why: `${offsetText(delayed)} is an earlier commit of the feed` }
  if (due !== undefined) return { state: "waiting", why: `${offsetText(due)} is not committed here yet` }
  const passed = groupOffsets.find((groupOffset) => groupOffset.offset < here(groupOffset))
  if (passed === undefined) return { state: "synced", syncedAtMs }
  const why = `it has committed offset ${here(passed)} here, beyond the source's ${offsetText(passed)}`
  return { state: "moved", why }
}

/**
 * Returns the offset to commit, if any. If a group's offset at the source is beyond the end of the mirror partition,
 * the group gets that end offset. Otherwise a group that is always ahead of the mirror would have no committed offset
 * in this cluster if the source were lost.
 */
const dueOf = (groupOffset: SourceOffset, committed: Committed | undefined): GroupOffset | undefined => {
  if (isFedInstead(groupOffset, committed) || isDelayed(groupOffset, committed)) return undefined
  if (isCopied(groupOffset)) return replaces(groupOffset, committed) ? groupOffset : undefined
  const end = { ...groupOffset, offset: groupOffset.copiedEnd ?? 0, metadata: "" }
  return isCopied(end) && end.offset > (committed?.offset ?? 0) ? end : undefined
}

const isCopied = (groupOffset: SourceOffset): boolean =>
  groupOffset.offset <= (groupOffset.copiedEnd ?? -1) && !groupOffset.isStopped

const replaces = ({ offset, metadata }: GroupOffset, committed: Committed | undefined): boolean => {
  if (committed === undefined || offset > committed.offset) return true
  // A change of the metadata alone is copied too, because Kafka Streams stores its stream time in the metadata and
  // commits new values at the same offset.
  return offset === committed.offset ? metadata !== committed.metadata : copiedAtSeqOf(committed) !== undefined
}

const offsetText = ({ topic, partition, offset }: GroupOffset): string =>
  `offset ${offset} of ${topic.name}/${partition}`

const refusedText = (errorCode: number): string => `its offsets are not committed here: ${errorName(errorCode)}`

/**
 * Commits the offsets without a member id or generation, as offset reset tools do. The coordinator refuses such a
 * commit if the group has members in this cluster. Returns an error code.
 */
const commit = Effect.fnUntraced(function* (
  { coordinator }: MirrorServices,
  groupId: string,
  due: ReadonlyArray<GroupOffset>,
  readAtSeq?: number
): Effect.fn.Return<number> {
  if (due.length === 0) return errorCodes.NONE
  const byTopic = Map.groupBy(due, ({ topic }) => topic)
  const request = {
    groupId,
    generationIdOrMemberEpoch: -1,
    memberId: "",
    groupInstanceId: null,
    retentionTimeMs: -1,
    topics: Array.from(byTopic, ([{ name, topicId }, groupOffsets]) => ({
      name,
      topicId,
      partitions: groupOffsets.map(({ partition, offset, metadata }) => ({
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: -1,
        commitTimestamp: -1,
        committedMetadata: metadata
      }))
    }))
  }
  const client = {
    apiVersion: COMMIT_VERSION,
    clientId: mirrorClientIdOf(readAtSeq),
    principal: ANONYMOUS,
    clientHost: MIRROR_CLIENT_HOST,
    seenSeq: 0
  }
  const response = yield* coordinator
    .submit(offsetCommitApi, request, client, () => {})
    .pipe(Effect.timeoutOption(mirrorLimits.mirrorQueryMs))
  if (response._tag === "None") return errorCodes.COORDINATOR_NOT_AVAILABLE
  const codes = response.value.topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode))
  return codes.find((code) => code !== errorCodes.NONE) ?? errorCodes.NONE
})

/** This version refers to topics by id. After a restart, the name belongs to a topic that may not have the records yet. */
const COMMIT_VERSION = 10
