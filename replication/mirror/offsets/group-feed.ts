/**
 * Feeds the offsets that clients commit in this cluster to the source, with their metadata. two-way-topics.ts explains
 * which offsets those are. Any agent may do this at any time.
 *
 * Invariants:
 * - The source never gets an offset beyond the records that it has. Such an offset is fed again when they have arrived.
 * - An offset is fed only after all earlier transaction markers are archived (durable-markers.ts).
 * - The commits have no member id, so the source itself rejects them while the group has members there.
 * - An offset is not fed to another topic of the same name, or over a commit that may be later (source-checks.ts).
 * - A command sends no provisional translation, because the controller could not recognize it (commit-order.ts).
 * - The log lists each commit before it is sent, so that a delayed one cannot pass for a reset (sent-offsets.ts).
 * - An offset is marked as fed only after the source has stored its final translation, and only if it has not changed.
 */
import { Effect, Result } from "effect"
import { chunksOf } from "effect/Array"
import { commitOffsets } from "#core/client/admin/commit-offsets.ts"
import { fetchOffsetsOfGroup } from "#core/client/admin/groups.ts"
import { hasStoredMembers } from "#core/groups/rules/stored-members.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { type PartitionOffset } from "#core/log/features/groups/group-offsets.ts"
import { type WriteStep } from "#core/log/features/offset-writes/offset-writes.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { errorCodes, errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type GroupSync } from "../status/mirror-report.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { awaitCondition } from "../ownership/holds.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { CommitOrder } from "./commit-order.ts"
import { awaitDurableMarkers, noteRead, type ReadOffset } from "./durable-markers.ts"
import { noteWrites, writeOf } from "./sent-offsets.ts"
import { findLatestCommit, findRecreatedOf } from "./source-checks.ts"
import { toSourceOffset } from "./translation.ts"
import { hasDiverged, isOwnedHere, isTwoWay, sourceTopicOf, syncedPlaceOf } from "./two-way-topics.ts"

/** A committed offset in this cluster. */
export interface LocalOffset extends PartitionOffset, ReadOffset {
  readonly state: PartitionState
  /** The source's offset, as it was last read or stored. It is undefined if the source had none. */
  readonly there?: number | undefined
}

export interface OffsetFeeder extends OpenMirror {
  /** Only the mirror's controller has it, because it keeps reading the source's offsets (group-homes.ts). */
  readonly order?: CommitOrder
  /** A command does not know the order of commits, and leaves most groups to the controller. This is its last report. */
  readonly reportedGroups?: ReadonlyMap<string, GroupSync>
}

interface Outcome {
  readonly local: LocalOffset
  /** The kind of translation that the source has stored, if any. */
  readonly stored?: "final" | "provisional"
  /** The translation that was sent. The source may have stored it even if the request has failed. */
  readonly there?: number
  /** The state that the offset gives its group, unless it is fed. */
  readonly pending?: Omit<GroupSync, "group">
  /** True if the request has failed, so that the source may store the translation at any time. */
  readonly mayBeDelayed?: boolean
}

/** An offset that is about to be sent, with its translation. */
interface Commit {
  readonly local: LocalOffset
  readonly offset: number
  readonly isFinal: boolean
}

/** Returns the offsets of the selected groups in those of the topics that are synced in both directions. */
export const localOffsetsOf = (
  { log, document }: Pick<OpenMirror, "log" | "document">,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<{ readonly group: GroupRecord; readonly offsets: ReadonlyArray<LocalOffset> }> => {
  const byId = new Map(topics.filter((topic) => isTwoWay(log.state, topic)).map((topic) => [topic.topicId, topic]))
  const topicIds: ReadonlySet<Uuid> = new Set(byId.keys())
  const readAtSeq = log.state.seq
  return (topicIds.size === 0 ? [] : [...log.state.groups()])
    .filter(({ groupId, offsets }) => offsets.hasAnyOf(topicIds) && isIncluded(document.groups, groupId))
    .map((group) => ({
      group,
      offsets: [...group.offsets].flatMap((each) => {
        const state = byId.get(each.topicId)?.partitions[each.partition]
        return state === undefined || each.offset < 0 ? [] : [{ ...each, groupId: group.groupId, state, readAtSeq }]
      })
    }))
}

/**
 * Tries once to feed the offsets that were committed before the call, and returns the state of each group, sorted by id.
 * A group is `waiting` if an offset cannot be fed yet, for example because an earlier marker is not archived.
 */
export const feedGroups = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ReadonlyArray<GroupSync>, Failure> {
  const syncedAtMs = Math.floor(mirror.log.databaseMs())
  yield* mirror.log.ownBarrier
  const groups = localOffsetsOf(mirror, topics)
  const due = groups.flatMap(({ offsets }) => offsets.filter(isOwnedHere))
  // The newest offset of a busy group always has unarchived markers before it, so the controller waits for them.
  // A rollback, which has no `order`, must not wait, because it may be holding writes.
  if (mirror.order !== undefined && due.length > 0) yield* awaitDurableMarkers(mirror)
  const readAtMs = mirror.log.databaseMs()
  const unchecked = due.map((local) => ({ local }))
  const checked = yield* forEachGroup(unchecked, (groupId, own) => checkOrder(mirror, groupId, own))
  const sendable = checked.flatMap(({ local, pending }) => (pending === undefined ? [local] : []))
  const fed = yield* feedOffsets(mirror, sendable, readAtMs)
  const outcomes = Map.groupBy([...checked, ...fed], ({ local }) => local.groupId)
  return groups
    .map(({ group: { groupId } }): GroupSync => {
      const pending = (outcomes.get(groupId) ?? []).flatMap((outcome) => outcome.pending ?? [])
      const worst = pending.find(({ state }) => state === "failed") ?? pending[0]
      return { group: groupId, ...(worst ?? { state: "synced", syncedAtMs }) }
    })
    .toSorted((left, right) => (left.group < right.group ? -1 : 1))
})

/** Reads the group's offsets at the source, and returns a lookup by partition. */
const readAtSource = Effect.fnUntraced(function* ({ log, source }: OpenMirror, groupId: string) {
  const found = offsetsByPlace(yield* fetchOffsetsOfGroup(source, groupId, mirrorLimits.mirrorRequestMs))
  return ({ state }: LocalOffset) => found.get(placeText(syncedPlaceOf(log.state, state)))
})

/** Compares the group's offsets with the source's. An outcome is pending if the source may have the later commit. */
const checkOrder = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  groupId: string,
  own: ReadonlyArray<Outcome>
): Effect.fn.Return<ReadonlyArray<Outcome>, Failure> {
  const { log, order = new CommitOrder() } = mirror
  const [readAtMs, outcomes] = [Math.floor(log.databaseMs()), new Array<Outcome>()]
  const sourceOffsetOf = yield* readAtSource(mirror, groupId)
  if (mirror.order !== undefined) yield* log.ownBarrier
  for (const { local } of own) {
    const there = sourceOffsetOf(local)
    const latest = yield* findLatestCommit({ ...mirror, order }, local, { there, readAtMs })
    if (latest === "unknown")
      outcomes.push(postponed(mirror, local, mirror.order ? conflictText(there!) : MAY_BE_OLDER))
    else if (latest === "source") outcomes.push(waiting(local, "is older than the source's offset"))
    else outcomes.push({ local: { ...local, there } })
  }
  return outcomes
})

const MAY_BE_OLDER = "may be older than the source's offset"

/** A command that does not send an offset repeats the problem that the controller has had with its group. */
const postponed = ({ reportedGroups }: OffsetFeeder, local: LocalOffset, why: string): Outcome => {
  const reported = reportedGroups?.get(truncate(local.groupId))
  if (reported?.state === "failed" || reported?.state === "moved")
    return { local, pending: { state: reported.state, why: reported.why } }
  return waiting(local, why)
}

/** Returns the groups with offsets that the controller has not been able to feed. It sends no request. */
export const findUnfedGroups = (mirror: OffsetFeeder, topics: ReadonlyArray<TopicState>): ReadonlyArray<GroupSync> =>
  localOffsetsOf(mirror, topics).flatMap(({ group: { groupId, records }, offsets }) => {
    const unfed = offsets.find(isOwnedHere)
    if (unfed === undefined) return []
    const reported = mirror.reportedGroups?.get(truncate(groupId))
    // A running group nearly always has a commit that is newer than the report.
    if (isRecentlySynced(mirror, reported) && hasStoredMembers(records)) return []
    const isExplained = reported !== undefined && reported.state !== "synced"
    return [{ ...(isExplained ? reported : waiting(unfed, "is not fed yet").pending!), group: groupId }]
  })

/** The controller keeps its last report while its rounds fail or hang. */
export const isRecentlySynced = ({ log }: OpenMirror, reported: GroupSync | undefined): boolean =>
  reported?.state === "synced" && log.databaseMs() - (reported.syncedAtMs ?? 0) <= mirrorLimits.mirrorGroupReportAgeMs

/** Gives the controller time to feed the offsets that have been committed so far. */
export const awaitFedOffsets = (mirror: OpenMirror, topics: ReadonlyArray<TopicState>): Effect.Effect<void> => {
  const isFed = ({ groupId, topicId, partition }: LocalOffset): boolean => {
    const current = mirror.log.state.group(groupId)?.offsets.get(topicId, partition)
    return current === undefined || !isOwnedHere(current)
  }
  const due = localOffsetsOf(mirror, topics).flatMap(({ offsets }) => offsets.filter(isOwnedHere))
  const fed = Effect.forEach(due, (local) => awaitCondition(() => isFed(local)))
  return Effect.asVoid(Effect.timeoutOption(fed, mirrorLimits.mirrorGroupFeedWaitMs))
}

const conflictText = (there: number): string =>
  `conflicts with offset ${there} at the source, and either may be newer: the group's next commit in one of the clusters decides`

/**
 * Commits the offsets at the source, and passes those that are final to the source's ownership.
 * `readAtMs` is the time at which the source still had the offsets in their `there` fields.
 */
export const feedOffsets = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  due: ReadonlyArray<LocalOffset>,
  readAtMs: number
): Effect.fn.Return<ReadonlyArray<Outcome>, Failure> {
  if (due.length === 0) return []
  const recreated = yield* findRecreatedOf(mirror, due)
  const sentAtMs = mirror.log.databaseMs()
  const outcomes = yield* sendOffsets(mirror, due, recreated, readAtMs)
  const overtaken = outcomes.flatMap((outcome) => overtakenBy(mirror, outcome) ?? [])
  yield* sendOffsets(mirror, overtaken, recreated, sentAtMs)
  const fed = outcomes.flatMap(({ local, stored }) => (stored === "final" ? [local] : []))
  yield* passToSource(mirror, fed)
  return outcomes
})

/**
 * Returns the present offset if it has to be sent at once. Kafka has no conditional commit, so this agent may have
 * overwritten a newer offset, or a newer translation, that another agent has fed. That agent may not have marked the
 * offset yet, and nothing sends it again after the mark.
 */
const overtakenBy = ({ log }: OpenMirror, { local, stored, there }: Outcome): LocalOffset | undefined => {
  const current = log.state.group(local.groupId)?.offsets.get(local.topicId, local.partition)
  if (there === undefined || current === undefined || current.offset < 0) return undefined
  if (stored === undefined && isOwnedHere(current)) return undefined
  const isSame = stored === "final" && current.offset === local.offset && current.metadata === local.metadata
  return isSame ? undefined : { ...local, ...current, there, readAtSeq: log.state.seq }
}

/** Makes the source the owner of these offsets, except for those that a client has committed again. */
export const passToSource = (
  { log }: Pick<MirrorServices, "log">,
  offsets: ReadonlyArray<LocalOffset>
): Effect.Effect<void, Failure> =>
  Effect.forEach(
    chunksOf(offsets.filter(isOwnedHere), mirrorLimits.mirrorOffsetsMarkedAtOnce),
    (some) => {
      const groups = [...Map.groupBy(some, ({ groupId }) => groupId)].map(([groupId, own]) => ({
        groupId,
        offsets: own.map(({ topicId, partition, offset, committedAtMs }) => ({
          topicId,
          partition,
          offset,
          committedAtMs
        }))
      }))
      return log.submit({ kind: "mark-fed-offsets", groups })
    },
    { concurrency: mirrorLimits.mirrorCommandsAtOnce, discard: true }
  )

/** A failure affects only the outcomes of its own group. */
const forEachGroup = <Item extends Pick<Outcome, "local">>(
  items: ReadonlyArray<Item>,
  run: (groupId: string, own: ReadonlyArray<Item>) => Effect.Effect<ReadonlyArray<Outcome>, Failure>
): Effect.Effect<ReadonlyArray<Outcome>> =>
  Effect.forEach(
    Map.groupBy(items, ({ local }) => local.groupId),
    ([groupId, own]) =>
      Effect.catch(run(groupId, own), (failure) => Effect.succeed(own.map(({ local }) => failed(local, failure)))),
    { concurrency: mirrorLimits.mirrorGroupsAtOnce }
  ).pipe(Effect.map((all) => all.flat()))

/**
 * `seenAtMs` is the time at which the source still had the offsets in their `there` fields. When the function returns, the
 * log state has all entries from before the source's responses.
 */
const sendOffsets = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  offsets: ReadonlyArray<LocalOffset>,
  recreated: ReadonlySet<TopicState>,
  seenAtMs: number
): Effect.fn.Return<ReadonlyArray<Outcome>, Failure> {
  const durableSeq = mirror.archive.settledSeq()
  const plan = (local: LocalOffset): Effect.Effect<Commit | Outcome> =>
    Effect.catch(planCommit(mirror, local, recreated, durableSeq), (failure) => Effect.succeed(failed(local, failure)))
  const planned = yield* Effect.forEach(offsets, plan, { concurrency: mirrorLimits.mirrorGroupsAtOnce })
  const commits = planned.filter((each) => "offset" in each)
  const unsent = planned.filter((each): each is Outcome => !("offset" in each))
  if (commits.length === 0) return unsent
  const writeId = mirror.entropy.uuid()
  const writes = new Map(commits.map(({ local, offset }) => [local, writeOf(local, offset, writeId)]))
  yield* noteWrites(mirror, "sending", [...writes.values()])
  const sent = yield* forEachGroup(commits, (groupId, own) => commitGroup(mirror, groupId, own, seenAtMs))
  const known = sent.filter(({ mayBeDelayed }) => mayBeDelayed !== true)
  const note = (step: WriteStep): Effect.Effect<void, Failure> => {
    const due = known.flatMap(({ local, stored }) => ((stored ? "stored" : "ended") === step ? writes.get(local)! : []))
    return noteWrites(mirror, step, due)
  }
  yield* Effect.all([note("stored"), note("ended"), mirror.log.ownBarrier], { concurrency: "unbounded" })
  return [...unsent, ...sent]
})

/** Returns an outcome if the offset is not sent now. */
const planCommit = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  local: LocalOffset,
  recreated: ReadonlySet<TopicState>,
  durableSeq: number
): Effect.fn.Return<Commit | Outcome, Failure> {
  const { state } = mirror.log
  // Without the feed's position, the translation would take all records for fed.
  if (!isTwoWay(state, local.state.topic) || state.topicById(local.topicId) === undefined)
    return waiting(local, "is not fed, because the topic's feed has ended")
  if (recreated.has(local.state.topic) || hasDiverged(state, local.state))
    return waiting(local, "does not apply at the source, because the partition has diverged, or may have")
  if (isOwnedHere(local) && noteRead(state, local) > durableSeq)
    return postponed(mirror, local, "waits until the markers of earlier transactions are in the buckets")
  const { offset, isFinal } = yield* toSourceOffset(mirror, local.state, local.offset)
  if (!isFinal && mirror.order === undefined) return postponed(mirror, local, AWAITS_RECORDS)
  // A provisional commit is not repeated in every round.
  return !isFinal && local.there === offset ? storedProvisionally(local, offset) : { local, offset, isFinal }
})

const commitGroup = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  groupId: string,
  own: ReadonlyArray<Commit>,
  seenAtMs: number
): Effect.fn.Return<ReadonlyArray<Outcome>, Failure> {
  const { log, source, order } = mirror
  // A client may commit at the source while the feed waits for the log or checks the topics. If the feed has not seen the
  // source recently, it reads the offsets again.
  const isOutdated = log.databaseMs() - seenAtMs > mirrorLimits.mirrorComparisonAgeMs
  const sourceOffsetOf = isOutdated ? yield* readAtSource(mirror, groupId) : ({ there }: LocalOffset) => there
  const [outcomes, sent] = [new Array<Outcome>(), new Array<Commit>()]
  for (const commit of own) {
    if (sourceOffsetOf(commit.local) !== commit.local.there) outcomes.push(waiting(commit.local, MAY_BE_OLDER))
    else if (isRewound(mirror, commit.local)) outcomes.push(waiting(commit.local, "has been replaced by a lower one"))
    else sent.push(commit)
  }
  if (sent.length === 0) return outcomes
  for (const { local, offset } of sent) order?.addSent(local, offset)
  const offsets = sent.map(({ local: { state, partition, metadata }, offset, isFinal }) => {
    // The metadata describes the group's state at its real offset.
    return { topic: sourceTopicOf(log.state, state.topic), partition, offset, metadata: isFinal ? metadata : "" }
  })
  let hasFailed = false
  const onFailedRequest = (): void => void (hasFailed = true)
  const timeoutMs = mirrorLimits.mirrorRequestMs
  const codes = yield* Effect.result(commitOffsets(source, { groupId, offsets, timeoutMs, onFailedRequest }))
  const results = sent.map((commit, index): Outcome =>
    Result.isFailure(codes)
      ? { ...failed(commit.local, codes.failure), there: commit.offset, mayBeDelayed: true }
      : outcomeOf(commit, codes.success[index]!, hasFailed)
  )
  return [...outcomes, ...results]
})

const outcomeOf = ({ local, offset: there, isFinal }: Commit, code: number, hasFailedRequest: boolean): Outcome => {
  const mayBeDelayed = hasFailedRequest || code === errorCodes.REQUEST_TIMED_OUT
  if (code !== errorCodes.NONE) return { local, there, mayBeDelayed, pending: refusalOf(local, code) }
  return { ...(isFinal ? { local, stored: "final", there } : storedProvisionally(local, there)), mayBeDelayed }
}

/** An offset can be some seconds old when it is sent. The source must not get ahead of a reset in that time. */
const isRewound = ({ log }: OpenMirror, { groupId, topicId, partition, offset }: LocalOffset): boolean =>
  (log.state.group(groupId)?.offsets.get(topicId, partition)?.offset ?? -1) < offset

const offsetText = ({ offset, partition, state }: LocalOffset): string =>
  `offset ${offset} of ${state.topic.name}/${partition}`

const waiting = (local: LocalOffset, why: string): Outcome => ({
  local,
  pending: { state: "waiting", why: `${offsetText(local)} ${why}` }
})

const failed = (local: LocalOffset, failure: Failure): Outcome => ({
  local,
  pending: { state: "failed", why: failureText(failure) }
})

const AWAITS_RECORDS = "waits for the reverse feed of its records"

const storedProvisionally = (local: LocalOffset, there: number): Outcome => ({
  ...waiting(local, AWAITS_RECORDS),
  stored: "provisional",
  there
})

const refusalOf = (local: LocalOffset, code: number): Omit<GroupSync, "group"> => {
  // While a group completes a rebalance, older brokers report that before they look for the member.
  if (code === errorCodes.UNKNOWN_MEMBER_ID || code === errorCodes.REBALANCE_IN_PROGRESS) {
    return { state: "moved", why: "it has members at the source, or their sessions have not expired yet" }
  }
  const fix = code === errorCodes.GROUP_AUTHORIZATION_FAILED ? ": grant the mirror's user Read on the group" : ""
  const why = `the source rejects ${offsetText(local)} with ${errorName(code)}${fix}`
  return { state: isRetriable(code) ? "waiting" : "failed", why }
}
