/**
 * Syncs the start offsets and configs of share groups in both directions. The controller does that at each check of the
 * source, and a promotion or a rollback does it once more. Several agents may do it at once (group-note.ts).
 *
 * Invariants:
 * - A group that changes clusters skips no job, unless a warning says so. It may get finished jobs again.
 * - A group whose start offsets cannot be read or written is `failed`, which blocks a promotion and a rollback.
 * - A failure affects only its own group.
 * - Without share groups, nothing is sent to the source.
 */
import { Effect } from "effect"
import { type ListedGroup } from "#core/client/admin/groups.ts"
import { isUnsupported } from "#core/client/leaders.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { groupIdProblem } from "#core/groups/shares/share-errors.ts"
import { offsetCountOf } from "#core/log/features/shares/offset-ranges.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type SourceRead } from "../offsets/sent-offsets.ts"
import { sourceTopicOf } from "../offsets/two-way-topics.ts"
import { type GroupSync, type ShareReader } from "../status/mirror-report.ts"
import { comparePartitions, finishedFrom, shareOf, storedStartOf } from "./comparison.ts"
import { syncConfigs } from "./config-sync.ts"
import { CONTESTED, GroupNote } from "./group-note.ts"
import { type GroupRound, isFed, isRefusal, refusalText } from "./group-round.ts"
import { type Pending } from "./offset-rules.ts"
import { endWrites, type Step, type SyncedOffsets, syncOffsets } from "./offset-sync.ts"
import { namesText } from "../mirrored-topic.ts"
import { toLocalOffset } from "../offsets/translation.ts"
import { isRecentlySynced, type OffsetFeeder } from "../offsets/group-feed.ts"
import { type FedTopic, type Findings, limitGroupLines } from "../ownership/rollback-checks.ts"

export interface SyncedShares {
  readonly groups: ReadonlyArray<GroupSync>
  readonly fedGroups: ReadonlyArray<GroupSync>
  /** What could not be synced, and why a group may skip jobs. */
  readonly warnings: ReadonlyArray<string>
  readonly readers: ReadonlyArray<ShareReader>
}

interface Options {
  /**
   * The source's share groups that the mirror's `groups` selects. A selected group that has a start offset for one of
   * the topics in this cluster is synced even if it is not in this list.
   */
  readonly listed: ReadonlyArray<ListedGroup>
  readonly isDryRun: boolean
}

export const syncShareGroups = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { listed, isDryRun }: Options
): Effect.fn.Return<SyncedShares> {
  const { state } = mirror.log
  const groupIds = [...new Set([...listed.map(({ groupId }) => groupId), ...localGroupsOf(mirror, topics)])].toSorted()
  if (groupIds.length === 0) return { groups: [], fedGroups: [], warnings: [], readers: [] }
  const syncedAtMs = Math.floor(mirror.log.databaseMs())
  const bySourceName = new Map(topics.map((topic) => [sourceTopicOf(state, topic), topic]))
  const listedIds = new Set(listed.map(({ groupId }) => groupId))
  const active = new Set(listed.filter((each) => each.state === "Stable").map(({ groupId }) => groupId))
  const hasFeed = topics.some((topic) => isFed(mirror, topic))
  const reports = yield* Effect.forEach(
    groupIds,
    (groupId) =>
      syncGroup({ ...mirror, groupId, isDryRun, hasMembersThere: active.has(groupId) }, bySourceName).pipe(
        Effect.retry({ while: (failure) => failure === CONTESTED, times: mirrorLimits.mirrorConflictsMax }),
        Effect.catch((failure) => Effect.succeed(reportOfFailure(failure, hasFeed, listedIds.has(groupId)))),
        Effect.map((report) => ({ ...report, group: groupId }))
      ),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
  const statesOf = (direction: "copied" | "fed"): ReadonlyArray<GroupSync> =>
    reports.flatMap(({ group, [direction]: result }) =>
      result === undefined ? [] : [{ group, ...(result === "synced" ? { state: result, syncedAtMs } : result) }]
    )
  return {
    groups: statesOf("copied"),
    fedGroups: statesOf("fed"),
    warnings: reports
      .flatMap(({ group, warnings }) => warnings.map((text) => shareWarningOf(group, text)))
      .slice(0, mirrorLimits.mirrorProblemsShown),
    readers: reports.flatMap(({ readers }) => readers)
  }
})

const shareWarningOf = (groupId: string, text: string): string => `share group ${truncate(groupId)}: ${text}`

/** Returns the selected share groups that have a start offset for one of the topics in this cluster. */
const localGroupsOf = ({ log, document }: OpenMirror, topics: ReadonlyArray<TopicState>): ReadonlyArray<string> => {
  const { shares } = log.state
  const topicIds = new Set(topics.map(({ topicId }) => topicId))
  return shares
    .groups()
    .map(({ groupId }) => groupId)
    .filter(
      (id) => isIncluded(document.groups, id) && shares.partitionsOf(id).some(({ topicId }) => topicIds.has(topicId))
    )
}

const syncGroup = Effect.fnUntraced(function* (
  given: Omit<GroupRound, "epoch" | "hasMembersHere" | "note" | keyof SourceRead>,
  topics: ReadonlyMap<string, TopicState>
): Effect.fn.Return<GroupReport, Failure> {
  const { epoch = 0, members = [] } = given.log.state.shares.group(given.groupId) ?? {}
  const read = { readAtSeq: given.log.state.seq, readAtMs: given.log.databaseMs() }
  const note = new GroupNote(given, given.groupId)
  const round = { ...given, ...read, epoch, hasMembersHere: members.length > 0, note }
  const partitions = yield* comparePartitions(round, topics)
  if (partitions.length === 0) return { copied: undefined, fed: undefined, warnings: [], readers: [] }
  const problem = creationProblem(round)
  if (problem !== undefined) return unsynced(problem, false)
  const offsets = yield* syncOffsets(round, partitions)
  if (!round.isDryRun) yield* Effect.andThen(round.note.store(), endWrites(round, offsets))
  const mayFeed = partitions.some(({ state }) => isFed(round, state.topic))
  const warnings = yield* syncConfigs(round, mayFeed)
  if (!round.isDryRun) yield* round.note.store()
  const report = yield* reportGroup(round, offsets)
  return { ...report, warnings: [...report.warnings, ...warnings] }
})

const creationProblem = ({ log: { state }, groupId }: GroupRound): string | undefined => {
  if (state.shares.group(groupId) !== undefined) return undefined
  return state.group(groupId) === undefined ? groupIdProblem(groupId) : "a consumer group has its id in this cluster"
}

const unsynced = (cause: string, hasFeed: boolean, state: Pending["state"] = "failed"): GroupReport => {
  const why = `its start offsets and configs are not synced, so it may skip jobs if it changes clusters: ${cause}`
  return { ...stopped({ state, why }, hasFeed), warnings: [why] }
}

/** A source that lacks the API and does not list the group cannot run it, so no job can be skipped. */
const reportOfFailure = (failure: Failure, hasFeed: boolean, isListed: boolean): GroupReport =>
  isRefusal(failure)
    ? unsynced(refusalText(failure, "Describe"), hasFeed, isUnsupported(failure) && !isListed ? "waiting" : "failed")
    : stopped({ state: "failed", why: failureText(failure) }, hasFeed)

const stopped = (pending: Pending, hasFeed: boolean): GroupReport => ({
  copied: pending,
  fed: hasFeed ? pending : undefined,
  warnings: [],
  readers: []
})

interface GroupReport {
  /** The state of each direction. It is undefined if the direction does not apply to the group. */
  readonly copied: Pending | "synced" | undefined
  readonly fed: Pending | "synced" | undefined
  readonly warnings: ReadonlyArray<string>
  readonly readers: ReadonlyArray<ShareReader>
}

const UNFED = "the source has no start offset, so the group may skip jobs if it starts there"

/** Describes a share group after its sync: its state in each direction, and what a move would deliver again. */
const reportGroup = Effect.fnUntraced(function* (
  round: GroupRound,
  { steps, fed, unfed }: SyncedOffsets
): Effect.fn.Return<GroupReport, Failure> {
  const twoWay = steps.filter(({ state }) => isFed(round, state.topic))
  const isAhead = (step: Step): boolean => step.decision.feed !== undefined && !fed.has(step)
  const riskOf = (step: Step): string | undefined =>
    step.decision.risk ?? (isAhead(step) && typeof step.there === "string" ? UNFED : undefined)
  const moved = round.hasMembersHere
    ? "it has members here"
    : steps.some(isAhead) && "it has start offsets here that the source does not have"
  const readers: Array<ShareReader> = []
  for (const [topic, some] of Map.groupBy(steps, ({ state }) => state.topic.name)) {
    readers.push({
      group: truncate(round.groupId),
      topic,
      hasMembersHere: round.hasMembersHere,
      hasMembersAtSource: round.hasMembersThere && some[0]!.isTopicReadThere,
      repeatedHere: sumOf(some.map((step) => (fed.has(step) ? 0 : repeatedHereOf(round, step)))),
      repeatedAtSource: sumOf(yield* Effect.forEach(some, (step) => countRepeatedThere(round, step, fed.has(step))))
    })
  }
  return {
    copied: moved ? { state: "moved", why: moved } : stateOf(steps, "behindHere"),
    fed: twoWay.length === 0 ? undefined : (unfed ?? stateOf(twoWay, "behindThere")),
    warnings: [...linesOf(steps, riskOf), ...(unfed?.state === "failed" ? [unfed.why] : [])],
    readers
  }
})

const stateOf = (steps: ReadonlyArray<Step>, side: "behindHere" | "behindThere"): Pending | "synced" => {
  const [why] = linesOf(steps, ({ decision }) => decision.risk ?? decision[side])
  return why === undefined ? "synced" : { state: "waiting", why }
}

/** Returns each text once, with its partitions. */
const linesOf = (steps: ReadonlyArray<Step>, textOf: (step: Step) => string | undefined): ReadonlyArray<string> =>
  [...Map.groupBy(steps, textOf)].flatMap(([text, some]) =>
    text === undefined
      ? []
      : [`${namesText(some.map(({ state }) => `${state.topic.name}/${state.partition}`))}: ${text}`]
  )

const sumOf = (counts: ReadonlyArray<number | null>): number | null =>
  counts.reduce((sum, count) => (sum === null || count === null ? null : sum + count), 0)

const repeatedHereOf = (round: GroupRound, step: Step): number | null => {
  const { state, there, finishedThere, isDiverged, isTopicReadThere } = step
  const share = shareOf(round, state)
  if (share === undefined || isDiverged) return null
  const countUpTo = (end: number): number => Math.max(0, end - Math.max(storedStartOf(share), state.logStartOffset))
  if (typeof there === "string") return isTopicReadThere ? countUpTo(state.highWatermark) : 0
  return finishedThere === undefined ? null : finishedThere + countUpTo(there.translated)
}

const countRepeatedThere = Effect.fnUntraced(function* (
  round: GroupRound,
  { state, there, decision, isDiverged }: Step,
  wasFed: boolean
): Effect.fn.Return<number | null, Failure> {
  const share = shareOf(round, state)
  if (share === undefined || isDiverged) return null
  if (wasFed) return offsetCountOf(finishedFrom(share, yield* toLocalOffset(round, state, decision.feed!)))
  if (round.epoch === 0) return 0
  return typeof there === "string" ? null : offsetCountOf(finishedFrom(share, there.translated))
})

/**
 * The part of a rollback that concerns share groups. Acknowledgements continue during the hold, so this runs outside of it.
 *
 * Returns a refusal for each group that has failed, and warnings about what the source still lacks.
 */
export const feedShareGroups = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  fed: ReadonlyArray<FedTopic>,
  isDryRun: boolean
): Effect.fn.Return<Findings> {
  const topics = fed.map(({ topic }) => topic)
  const { fedGroups, warnings } = yield* syncShareGroups(mirror, topics, { listed: [], isDryRun })
  const linesOf = (...states: ReadonlyArray<string>): ReadonlyArray<string> =>
    fedGroups.filter(({ state }) => states.includes(state)).map(({ group, why }) => shareWarningOf(group, why!))
  return {
    refusals: limitGroupLines(linesOf("failed").map((line) => `${line}: try again, or add it to groups.exclude`)),
    warnings: limitGroupLines([...new Set([...linesOf("waiting", "moved"), ...warnings])])
  }
})

/** Returns a warning for each group that the controller does not report as fed. It sends no request. */
export const unfedShareWarningsOf = (
  mirror: OffsetFeeder,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<string> => {
  const fed = topics.filter((topic) => isFed(mirror, topic))
  const warnings = localGroupsOf(mirror, fed).flatMap((groupId) => {
    const reported = mirror.reportedGroups?.get(truncate(groupId))
    return isRecentlySynced(mirror, reported) ? [] : [shareWarningOf(groupId, reported?.why ?? NOT_REPORTED)]
  })
  return limitGroupLines(warnings)
}

const NOT_REPORTED = "its start offsets may not be fed yet, so check the status before the group returns to the source"
