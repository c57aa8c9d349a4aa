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
import { isIncluded } from "../document/topic-patterns.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type SourceRead } from "../offsets/sent-offsets.ts"
import { sourceTopicOf } from "../offsets/two-way-topics.ts"
import { type GroupSync, type ShareReader } from "../status/mirror-report.ts"
import { comparePartitions } from "./comparison.ts"
import { syncConfigs } from "./config-sync.ts"
import { CONTESTED, GroupNote } from "./group-note.ts"
import { type GroupReport, reportGroup } from "./group-report.ts"
import { type GroupRound, isFed, isRefusal, refusalText } from "./group-round.ts"
import { type Pending } from "./offset-rules.ts"
import { endWrites, syncOffsets } from "./offset-sync.ts"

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

export const shareWarningOf = (groupId: string, text: string): string => `share group ${truncate(groupId)}: ${text}`

/** Returns the selected share groups that have a start offset for one of the topics in this cluster. */
export const localGroupsOf = (
  { log, document }: OpenMirror,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<string> => {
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
  const round = {
    ...given,
    ...read,
    epoch,
    hasMembersHere: members.length > 0,
    note: new GroupNote(given, given.groupId)
  }
  const partitions = yield* comparePartitions(round, topics)
  if (partitions.length === 0) return { copied: undefined, fed: undefined, warnings: [], readers: [] }
  const problem = creationProblem(round)
  if (problem !== undefined) return unsynced(problem, false)
  const offsets = yield* syncOffsets(round, partitions)
  if (!round.isDryRun) yield* Effect.andThen(round.note.store(), endWrites(round, offsets))
  const warnings = yield* syncConfigs(
    round,
    partitions.some(({ state }) => isFed(round, state.topic))
  )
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
