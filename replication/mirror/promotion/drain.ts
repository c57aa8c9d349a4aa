/**
 * The first step of a promotion (promotion.ts). It checks that the source is completely copied, and that it has
 * received no records and no offset commits for `mirrorQuietMs` (the quiet period), and that its transactions have ended
 * (open-transactions.ts). It then copies the source's committed offsets and ACLs for the last time. A dry run makes the
 * same checks and changes nothing.
 *
 * With `forward`, the source keeps receiving this cluster's writes, so only direct writes count as activity, and the
 * last records are copied later (ownership/held-seal.ts). With `reverse`, groups may keep reading at the source.
 */
import { Effect } from "effect"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { isSwitching } from "#core/log/features/ownership/topic-ownership.ts"
import { abandonedCopyText, findRecoverable, LACKS_ABANDONED } from "../ownership/abandoned-copies.ts"
import { compareMirror } from "../differences/compare.ts"
import { type Difference } from "../differences/difference-document.ts"
import { blockerOf } from "../differences/difference.ts"
import { mirrorLimits } from "../limits.ts"
import { syncAcls } from "../sync/mirror-acls.ts"
import { syncQuotas } from "../sync/mirror-quotas.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { groupWarningsOf, type SyncedGroups, syncGroups } from "../sync/mirror-groups.ts"
import { type GroupSync } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { divergedOf, divergedText, isSealed, sourceNameOf } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { isUnverified, missedTombstonesText } from "../copy/missed-tombstones.ts"
import { hasOpenTransactions, openTransactionText, pendingOffsetsText } from "./open-transactions.ts"
import { awaitCopied, type Behind, type ComparedEnds, compareEnds, isCaughtUp } from "../ownership/source-ends.ts"
import { producersText } from "../status/problems.ts"
import {
  type Baseline,
  baselineOf,
  type DirectWrites,
  findRecentWrites,
  type RecentWrites,
  type Snapshot,
  sumOfOffsets,
  takeSnapshot,
  watchDirectWrites
} from "./source-activity.ts"
import { type SyncedShares, syncShareGroups } from "../shares/share-sync.ts"
import { NO_GROUPS, readSourceGroups, type SourceGroups } from "../source/source-groups.ts"
import { canCompareAll, checkHistories } from "../source/source-history.ts"
import { updateLinks } from "../ownership/topic-changes.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { surveyTopics, syncTopics, topicProblemsOf, uncopiedOf } from "../sync/topic-sync.ts"
import { type IsSwitched, untrackedProducerWarnings } from "../forward/switched-producers.ts"
import { checkFeedPermissions } from "../source/write-permission.ts"

export interface DrainOptions {
  /** Topic patterns. An empty list selects all topics of the mirror. */
  readonly topics: ReadonlyArray<string>
  readonly allowsActiveClients: boolean
  readonly allowsAbandoned: boolean
  /** `--allow-transactional`: the promotion aborts open transactions instead of being refused. */
  readonly allowsTransactional: boolean
  readonly isDryRun: boolean
  /** The summary of the source's offsets that the previous response returned, or `now` to start the quiet period. */
  readonly since: Baseline | "now"
  readonly querySwitched: Effect.Effect<IsSwitched>
}

export interface Watch {
  /** The summary of the source's offsets at the start of the quiet period. The next request must send it back. */
  readonly since: Baseline
  /** The remaining time of the quiet period. */
  readonly leftMs: number
  readonly snapshot: Snapshot
  /** True if the next request lasts for the quiet period, so the command does not need to wait before sending it. */
  readonly isByAgent?: boolean
}

export interface Drained {
  readonly topics: ReadonlyArray<TopicState>
  /** Whether the topics can be sealed now. */
  readonly isComplete: boolean
  readonly behind: Behind
  readonly refusals: ReadonlyArray<string>
  readonly warnings: ReadonlyArray<string>
  readonly groups: ReadonlyArray<GroupSync>
  /** The differences from the source that concern the topics. It is absent if the source was not contacted. */
  readonly differences?: ReadonlyArray<Difference>
  readonly watch?: Watch
  /**
   * The source topics that were written recently. They are reported at the end of a dry run, and when active clients
   * cause a refusal.
   */
  readonly recentWrites?: ReadonlyArray<RecentWrites>
}

export const unsealedOf = (
  { log, document }: Pick<OpenMirror, "log" | "document">,
  patterns: ReadonlyArray<string> = []
): ReadonlyArray<TopicState> =>
  topicsOfMirror(log.state, document.name).filter((topic) => isSelected(patterns, topic.name) && !isSealed(topic))

/** `mayChange` is false for a dry run, and for a promotion that is already refused for another reason. */
export const drain = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  options: DrainOptions,
  mayChange: boolean
): Effect.fn.Return<Drained, Failure> {
  const isForwarding = mirror.document.forward === true
  if (mayChange && !isForwarding) yield* holdProducers(mirror, unsealedOf(mirror, options.topics))
  const checked = yield* checkTopics(mirror, options, mayChange)
  const { topics, comparable, ends } = checked
  const { behind, direct } = isForwarding
    ? yield* watchForwarded(mirror, options, checked)
    : { ...checked, direct: undefined }
  // A long comparison before the seal would outlast the draining mark, and make the quiet period meaningless.
  const isLastCheck = isCaughtUp(behind) && canCompareAll(comparable)
  const needsHistories = options.since === "now" || options.isDryRun || isLastCheck
  const recreated = needsHistories && checked.refusals.length === 0 ? yield* checkHistories(mirror, comparable) : []
  const requireStable = !options.allowsTransactional
  // A transaction that is open in a lagging topic may have ended at the source.
  const open = requireStable ? comparable.filter((topic) => behind.get(topic) === 0 && hasOpenTransactions(topic)) : []
  const ofTopics = open.map(openTransactionText)
  const differences = comparable.length === 0 ? [] : yield* compareMirror(mirror, comparable, options)
  const blocker = blockerOf(differences)
  if (blocker !== undefined) ofTopics.push(blocker)
  const readGroups = readSourceGroups(mirror, new Set(comparable.map(sourceNameOf)), { requireStable })
  const source = yield* readGroups
  const shares = yield* syncShareGroups(mirror, comparable, { listed: source.shareGroups, isDryRun: true })
  const { watch, activity } = yield* watchSource(mirror, options, ends, source, shares, direct)
  const drained: Drained = {
    topics,
    isComplete: false,
    behind,
    refusals: [...checked.refusals, ...recreated, ...activity, ...ofTopics, ...source.pending.map(pendingOffsetsText)],
    warnings: [
      ...checked.warnings,
      ...directWarnings(direct, options),
      ...(source.areListed ? [] : [`not copied: ${NO_GROUPS}`]),
      ...groupWarningsOf(mirror, comparable, source),
      ...shares.warnings
    ],
    groups: [],
    differences,
    ...(watch && { watch })
  }
  const isWatching = (watch?.leftMs ?? 0) > 0
  if (options.isDryRun) {
    if (isWatching) return drained
    const { groups } = yield* syncGroups(mirror, comparable, source, { isDryRun: true })
    return yield* addRecentWrites(mirror, withGroups(drained, [...groups, ...shares.groups]), ends)
  }
  if (activity.length > 0) return yield* addRecentWrites(mirror, drained, ends)
  if (!mayChange || isWatching || drained.refusals.length > 0 || !isCaughtUp(behind)) return drained
  // The source may have workers of a share group whose offsets could not be read.
  if (shares.groups.some(({ state }) => state === "failed")) return withGroups(drained, shares.groups)
  yield* syncAcls(mirror)
  yield* syncQuotas(mirror)
  const synced = yield* syncLastOffsets(mirror, topics, { ...options, checked: source, readGroups })
  const lastShares = yield* syncShareGroups(mirror, topics, { listed: source.shareGroups, isDryRun: false })
  const groups = [...synced.groups, ...lastShares.groups]
  const warnings = [...new Set([...drained.warnings, ...lastShares.warnings])]
  if (isForwarding) return withGroups({ ...drained, warnings, isComplete: synced.isComplete }, groups)
  // Syncing many groups takes a while, and a producer may have written meanwhile. The end offsets are therefore
  // compared again. If they have changed, the command's next request reports the source as active.
  const last = yield* compareEnds(mirror, topics)
  const isQuiet = options.allowsActiveClients || sumOfOffsets(last.ends) === sumOfOffsets(ends)
  const isEnded = !requireStable || !topics.some(hasOpenTransactions)
  const isComplete = synced.isComplete && isQuiet && isEnded && last.ahead.size === 0 && isCaughtUp(last.behind)
  return withGroups({ ...drained, warnings, behind: last.behind, isComplete }, groups)
})

/**
 * Waits for the mirror to copy its backlog, and then watches the source for direct writes. The first request of a
 * command does not watch, so that the command can report its progress first.
 */
const watchForwarded = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { allowsActiveClients, isDryRun, since, querySwitched }: DrainOptions,
  compared: Pick<ComparedEnds, "ends" | "behind">
): Effect.fn.Return<{ readonly behind: Behind; readonly direct: DirectWrites | undefined }, Failure> {
  const behind = yield* awaitCopied(compared, mirrorLimits.mirrorCatchUpMs)
  const isDue = since !== "now" && (isDryRun || (!allowsActiveClients && isCaughtUp(behind)))
  return { behind, direct: isDue ? yield* watchDirectWrites(mirror, compared.ends, querySwitched) : undefined }
})

const directLines = (direct: DirectWrites | undefined): ReadonlyArray<string> =>
  Array.from(
    direct?.producers ?? [],
    ([topic, ids]) => `topic ${topic}: it is written directly at the source${producersText(ids)}`
  )

const directWarnings = (direct: DirectWrites | undefined, options: DrainOptions): ReadonlyArray<string> => [
  ...(options.allowsActiveClients ? directLines(direct) : []),
  ...(direct?.isComplete === false
    ? ["the source receives so many records that only some were searched for direct writes"]
    : [])
]

const withGroups = (drained: Drained, groups: ReadonlyArray<GroupSync>): Drained => {
  const failed = groups
    .filter(({ state }) => state === "failed")
    .map(({ group, why }) => `group ${group}: ${why}: try again, or add it to groups.exclude`)
  return { ...drained, groups, refusals: [...drained.refusals, ...failed] }
}

/**
 * Topics in message format 0 cannot be searched by time. That failure is only a warning, because it must not prevent a
 * dry run. With `forward`, the recent writes would mostly be this cluster's own, so they are not reported.
 */
const addRecentWrites = (mirror: OpenMirror, drained: Drained, ends: ReadonlyArray<PartitionOffset>) => {
  if (mirror.document.forward === true) return Effect.succeed(drained)
  const warn = (text: string): Drained => ({ ...drained, warnings: [...drained.warnings, text] })
  return Effect.match(findRecentWrites(mirror, ends), {
    onSuccess: (recentWrites): Drained => ({ ...drained, recentWrites }),
    onFailure: (error) => warn(`recent writers are unknown: ${failureText(error)}`)
  })
}

/**
 * Marks the topics as draining, so that producers get a retriable error. The mark expires, and is renewed when half of
 * its time has passed.
 */
const holdProducers = ({ log }: OpenMirror, topics: ReadonlyArray<TopicState>): Effect.Effect<void, Failure> => {
  const nowMs = log.databaseMs()
  const untilMs = Math.ceil(nowMs + mirrorLimits.mirrorDrainingMs)
  return updateLinks(log, topics, (_, topic) =>
    isSwitching(topic, (nowMs + untilMs) / 2) ? {} : { drainingUntilMs: untilMs }
  )
}

/**
 * Reads the source's topics first, so that the check includes topics, partitions and configs that were added at the
 * source in the last few seconds.
 */
const checkTopics = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { topics: patterns, allowsAbandoned }: DrainOptions,
  mayChange: boolean
) {
  const { name } = mirror.document
  const survey = yield* surveyTopics(mirror)
  const problems = mayChange ? yield* syncTopics(mirror, survey) : topicProblemsOf(name, survey)
  const topics = unsealedOf(mirror, patterns)
  const reasons = new Map(problems.map(({ topic, why }) => [topic, why]))
  for (const topic of topics) {
    if (!reasons.has(topic.name) && divergedOf(topic).length > 0)
      reasons.set(topic.name, divergedText(name, topic.name))
  }
  const comparable = topics.filter((topic) => !reasons.has(topic.name))
  const unwritable = yield* checkFeedPermissions(mirror, comparable)
  const { ends, behind, ahead } = yield* compareEnds(mirror, comparable)
  const { recoverable, replaceable } = yield* findRecoverable(mirror, comparable)
  for (const topic of comparable) {
    if (ahead.has(topic)) reasons.set(topic.name, divergedText(name, topic.name))
    else if (recoverable.has(topic) && !allowsAbandoned) {
      const copy = { topic: topic.name, fix: "restart", isReplaceable: replaceable.has(topic) } as const
      reasons.set(topic.name, abandonedCopyText(mirror.document, copy))
    } else if (isUnverified(topic)) reasons.set(topic.name, missedTombstonesText(name, topic.name))
  }
  const incomplete = mayChange ? [] : uncopiedOf(name, survey).filter(({ topic }) => !reasons.has(topic))
  const linesOf = (all: Iterable<readonly [string, string]>): ReadonlyArray<string> =>
    [...all].flatMap(([topic, why]) => (isSelected(patterns, topic) ? [`topic ${topic}: ${why}`] : []))
  const warnings = [
    ...untrackedProducerWarnings(comparable),
    ...(allowsAbandoned ? linesOf(Array.from(recoverable, (topic) => [topic.name, LACKS_ABANDONED])) : []),
    ...linesOf(incomplete.map(({ topic, why }) => [topic, `${why}, so its lag is unknown`]))
  ]
  const incompleteNames = new Set(incomplete.map(({ topic }) => topic))
  for (const topic of comparable) if (incompleteNames.has(topic.name)) behind.delete(topic)
  return { topics, comparable, ends, behind, refusals: [...linesOf(reasons), ...unwritable], warnings }
})

const OVERRIDE = "stop its clients and try again, or add --allow-active-clients"

/**
 * `activity` holds the refusals that active clients cause. A dry run watches the source even if active clients are
 * allowed, so that it can list them.
 */
const watchSource = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { allowsActiveClients, isDryRun, since: given }: DrainOptions,
  ends: ReadonlyArray<PartitionOffset>,
  groups: SourceGroups,
  shares: SyncedShares,
  direct: DirectWrites | undefined
): Effect.fn.Return<{ readonly watch?: Watch; readonly activity: ReadonlyArray<string> }, Failure> {
  if (allowsActiveClients && !isDryRun) return { activity: [] }
  const { forward = false, reverse = false } = mirror.document
  const taken = yield* takeSnapshot(mirror, forward ? [] : ends, groups)
  const working = new Set(shares.readers.filter((each) => each.hasMembersAtSource).map(({ group }) => group))
  const snapshot = { ...taken, groupsWithMembers: [...taken.groupsWithMembers, ...working] }
  const blocking = reverse ? { ...snapshot, groups: [], groupsWithMembers: [] } : snapshot
  const current = baselineOf(blocking, Math.round(mirror.log.databaseMs()))
  const since = given === "now" ? current : given
  const leftMs = direct === undefined ? Math.max(0, since.atMs + mirrorLimits.mirrorQuietMs - current.atMs) : 0
  const watch = { since, snapshot, leftMs, ...(forward && { isByAgent: true }) }
  if (allowsActiveClients) return { watch, activity: [] }
  const changes = [...(forward ? [] : ["records"]), ...(reverse ? [] : ["offset commits"])].join(" or ") || "changes"
  const signs = [
    ...(current.digest === since.digest ? [] : [`has received ${changes} since this command started`]),
    ...(blocking.groupsWithMembers.length === 0 ? [] : ["has groups with members"])
  ]
  const activity = [
    ...(signs.length === 0 ? [] : [`the source ${signs.join(", and ")}: ${OVERRIDE}`]),
    ...directLines(direct).map((line) => `${line}: move its producers to this cluster, or add --allow-active-clients`)
  ]
  return { watch, activity }
})

interface LastSync {
  /** The offsets with which the promotion has checked the source. */
  readonly checked: SourceGroups
  readonly readGroups: Effect.Effect<SourceGroups, Failure>
  readonly allowsActiveClients: boolean
}

/**
 * Copies the source's committed offsets for the last time before a promotion.
 *
 * The controller copies them too. If it has read the source later, the sequencer keeps its offsets, and this agent cannot
 * know that they are current. That is common while a group commits at the source. The agent then reads the offsets again,
 * because the command's next request would have to wait for another quiet period.
 */
export const syncLastOffsets = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { checked, readGroups, allowsActiveClients }: LastSync
): Effect.fn.Return<SyncedGroups, Failure> {
  let synced = yield* syncGroups(mirror, topics, checked)
  // If groups must be quiet, the command's next request has to see the new commit, and refuse the promotion.
  if (!allowsActiveClients && mirror.document.reverse !== true) return synced
  for (let syncs = 1; !synced.isComplete && syncs < mirrorLimits.mirrorLastSyncsMax; syncs += 1) {
    // The source deletes a topic's offsets with the topic, so another sync would succeed and hide the recreation.
    if (synced.hasRecreated) break
    const source = yield* readGroups
    // The command's next request reports the open transaction.
    if (source.pending.length > 0) break
    synced = yield* syncGroups(mirror, topics, source)
  }
  return synced
})
