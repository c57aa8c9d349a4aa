/**
 * Makes the source the owner of promoted topics again, and resumes mirroring. The command repeats its request until the
 * reverse feed has no backlog. One request then does the rest:
 *
 *     hold --> open transactions end --> the feed drains --> the source's end offsets are verified --> mirror topics
 *
 * The sequencer enforces the hold, and accepts the last step only if the topics still end where this agent saw them
 * end. This cluster stops accepting records in the same entry in which it starts to forward them, so a topic never has
 * two owners.
 */
import { Effect } from "effect"
import { type FeedProgress, feedProgressOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { fedBackTopicsOf, isMirrored, promotionOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { newLink } from "#core/model/ownership.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type GroupSync } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { namesText } from "../mirrored-topic.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { offsetForecastOf } from "../offsets/forecast.ts"
import { awaitFedOffsets, feedGroups, findUnfedGroups, type OffsetFeeder } from "../offsets/group-feed.ts"
import { isRunning } from "../precondition.ts"
import { promotedOf } from "../promotion/promoted-topics.ts"
import { feedShareGroups, unfedShareWarningsOf } from "../shares/share-sync.ts"
import { type EventOf } from "./topic-changes.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { awaitCondition, awaitConditionFor, withHold } from "./holds.ts"
import {
  checkRollback,
  type FedTopic,
  type Findings,
  limitGroupLines,
  type RollbackCheck,
  stoppedFeedsOf
} from "./rollback-checks.ts"
import { withSourceOffsets } from "../source/source-cluster.ts"

type Lines = ReadonlyArray<string>

interface RollbackOptions {
  /** Topic patterns. An empty list selects all promoted topics of the mirror. */
  readonly topics: ReadonlyArray<string>
  readonly isDryRun: boolean
}

export interface RollbackTopic {
  readonly topic: string
  /** Whether the topic's offsets in this cluster differ from those at the source, in any partition. */
  readonly isTranslated: boolean
  readonly why: string
}

/** No topic is rolled back unless `refusals` is empty. */
export interface Rollback extends Findings {
  /** The topics that are still promoted. `behind` is the number of offsets that the reverse feed has yet to pass. */
  readonly pending: ReadonlyArray<RollbackTopic & { readonly behind: number }>
  /** The topics that are mirror topics again, including those that earlier requests rolled back. */
  readonly rolledBack: ReadonlyArray<RollbackTopic>
}

const NO_FINDINGS: Findings = { refusals: [], warnings: [] }
const NOTHING_TO_CHECK: RollbackCheck = { ...NO_FINDINGS, isCurrent: () => true }

/** Returns whether the caller must repeat its request. */
export const isRollbackInProgress = ({ pending, refusals }: Rollback, isDryRun: boolean): boolean =>
  !isDryRun && pending.length > 0 && refusals.length === 0

export const rollBack = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  { topics: patterns, isDryRun }: RollbackOptions
): Effect.fn.Return<Rollback, Failure> {
  const { state } = mirror.log
  const { name } = mirror.document
  const selectFed = () => fedBackTopicsOf(state, name).filter(({ topic }) => isSelected(patterns, topic.name))
  const fed = selectFed()
  const checked = fed.length === 0 ? NOTHING_TO_CHECK : yield* checkRollback(mirror, fed)
  const refusals = [...withoutWayBack(state, name, patterns), ...checked.refusals]
  const isReady = !isDryRun && fed.length > 0 && refusals.length === 0 && (yield* awaitBacklog(mirror, fed))
  // A group that the source rejects is found before the hold, so that producers are not paused in vain.
  if (isReady) refusals.push(...(yield* feedCommittedOffsets(mirror, fed)).refusals)
  const shares = isReady || isDryRun ? yield* feedShareGroups(mirror, fed, isDryRun) : NO_FINDINGS
  refusals.push(...shares.refusals)
  const returned = isReady && refusals.length === 0 ? yield* returnUnderHold(mirror, fed, checked) : NO_FINDINGS
  // The source now has all records, so no start offset has to wait for them.
  const isReturned = isReady && fed.every(({ topic }) => isMirrored(topic))
  const lastShares = isReturned ? yield* feedShareGroups(mirror, fed, isDryRun) : { ...shares, refusals: [] }
  const open = isDryRun ? openTransactionsOf(state, fed) : []
  const rolledBack = topicsOfMirror(state, name).filter((each) => termOf(each) > 0 && isSelected(patterns, each.name))
  const promoted = new Set(fed.map(({ topic }) => topic))
  // The request has fed no offsets of these topics. It may repeat one whose response was lost.
  const earlier = rolledBack.filter((each) => !promoted.has(each))
  const unfed = findUnfedGroups(mirror, [...earlier, ...(isDryRun ? promoted : [])])
  return {
    refusals: [...refusals, ...returned.refusals],
    warnings: [
      ...returned.warnings,
      ...groupLinesOf(unfed, CHECK_STATUS),
      ...unfedShareWarningsOf(mirror, earlier),
      ...lastShares.refusals,
      ...lastShares.warnings,
      ...(open.length === 0 ? [] : [`the rollback will wait for the open ${transactionsText(open)}`]),
      ...checked.warnings
    ],
    pending: selectFed().map(({ topic }) => ({ ...describe(state, topic), behind: backlogOf(state, topic) })),
    rolledBack: rolledBack.map((topic) => describe(state, topic))
  }
})

/** Returns a refusal if the patterns select promoted topics whose new records the source does not have. */
const withoutWayBack = (state: LogState, mirror: string, patterns: ReadonlyArray<string>): Lines => {
  const names = [...promotedOf(state, mirror).values()].flatMap(({ topic: name }) => {
    const topic = isSelected(patterns, name) ? state.topicByName(name) : undefined
    return topic === undefined || isMirrored(topic) || promotionOf(state, topic)?.isFedBack ? [] : [name]
  })
  const why = "they were promoted without `reverse: true`, or their reverse feed was ended"
  if (names.length === 0) return []
  const list = namesText(names.toSorted())
  return [`these topics have no way back, because ${why}: ${list}: leave them out with --exclude-topic`]
}

const describe = (state: LogState, topic: TopicState): RollbackTopic => {
  const { isIdentical, why } = offsetForecastOf(state, topic)
  return { topic: topic.name, isTranslated: !isIdentical, why }
}

const backlogOf = (state: LogState, { partitions }: TopicState): number =>
  partitions.reduce((sum, each) => sum + each.highWatermark - feedProgressOf(state, each)!.offset, 0)

/** Waits until the feed has passed the partitions' present last stable offsets, or has stopped before them. */
const awaitFed = (state: LogState, fed: ReadonlyArray<FedTopic>): Effect.Effect<void> =>
  Effect.forEach(
    fed.flatMap(({ topic }) => topic.partitions.map((each) => [each, lastStableOffsetOf(each)] as const)),
    ([partition, endOffset]) =>
      awaitCondition(() => {
        const progress = feedProgressOf(state, partition)
        return progress === undefined || progress.stop !== undefined || progress.offset >= endOffset
      }),
    { discard: true }
  )

/** Returns whether the feed is so close behind that it can drain while writes are held. */
const awaitBacklog = (
  { log: { state }, archive }: OffsetFeeder,
  fed: ReadonlyArray<FedTopic>
): Effect.Effect<boolean> => {
  // Even a feed without a backlog waits until the last markers are archived (reverse/fed-partition.ts).
  const timeoutMs = mirrorLimits.mirrorCatchUpMs + (archive.settledSeq() < state.seq ? mirrorLimits.mirrorSettleMs : 0)
  return Effect.map(Effect.timeoutOption(awaitFed(state, fed), timeoutMs), ({ _tag }) => _tag === "Some")
}

const openTransactionsOf = ({ transactions }: LogState, fed: ReadonlyArray<FedTopic>): Lines => {
  const topicIds = new Set(fed.map(({ topic }) => topic.topicId))
  return transactions
    .openValues()
    .filter(({ open }) => open.partitions().some(({ topicId }) => topicIds.has(topicId)))
    .map(({ transactionalId }) => transactionalId)
}

const transactionsText = (transactionalIds: Lines): string =>
  `transactions of ${namesText(transactionalIds.toSorted())}`

/** The refusals say why the topics were not rolled back. There are also none if the request should be repeated. */
const returnUnderHold = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  fed: ReadonlyArray<FedTopic>,
  checked: RollbackCheck
): Effect.fn.Return<Findings, Failure> {
  const { log, document } = mirror
  const { mirrorRollbackHoldMs: durationMs, mirrorRollbackTransactionsMs } = mirrorLimits
  const terms = new Map(fed.map(({ topic, promotion }) => [topic, promotion.term]))
  const isDue = (topic: TopicState): boolean => promotionOf(log.state, topic)?.term === terms.get(topic)
  let [awaited, groups] = ["the commit log did not confirm the hold", NO_FINDINGS]
  const outcome = yield* withHold(
    mirror,
    { topics: [...terms.keys()], durationMs, isDue },
    Effect.fnUntraced(function* (changeHeld) {
      // `mirror delete` pauses the mirror before it looks for holds, so one of the two commands sees the other.
      if (isRunning(document)(log.state) === undefined) return ["the mirror was paused or changed meanwhile: try again"]
      yield* awaitConditionFor(() => openTransactionsOf(log.state, fed).length === 0, mirrorRollbackTransactionsMs)
      const open = openTransactionsOf(log.state, fed)
      const stillOpen = `did not end within ${mirrorRollbackTransactionsMs / 1_000} s: try again when they have ended`
      if (open.length > 0) return [`the ${transactionsText(open)} ${stillOpen}`]
      awaited = "the reverse feed did not write the last records to the source"
      yield* awaitFed(log.state, fed)
      const stopped = stoppedFeedsOf(mirror, fed)
      if (stopped.length > 0) return stopped
      const ends = new Map(
        fed.flatMap(({ topic }) => topic.partitions.map((each) => [each, feedProgressOf(log.state, each)!]))
      )
      awaited = "the source did not store the committed offsets"
      groups = yield* feedCommittedOffsets(mirror, fed)
      if (groups.refusals.length > 0) return groups.refusals
      awaited = "the source did not report its end offsets"
      const unexpected = yield* findUnexpectedEnds(mirror, fed, ends)
      if (unexpected.length > 0) return unexpected
      // The mirror would undo a new pin or a longer retention.
      if (!checked.isCurrent()) return ["a topic config or a cluster default was changed meanwhile: try again"]
      awaited = "the commit log did not accept the rollback"
      yield* changeHeld(resumeMirroring(mirror, ends))
      return "expired"
    })
  )
  if (outcome === "contested") return NO_FINDINGS
  if (!terms.keys().some(isDue)) {
    const topics = namesText(fed.map(({ topic }) => topic.name))
    yield* logEvent("mirror.rolled_back", { mirror: document.name, topics })
    return groups.warnings.length === 0 ? groups : yield* awaitLastOffsets(mirror, fed, groups)
  }
  const expired = `writes were held for up to ${durationMs / 1_000} s and are accepted again, because ${awaited}: try again`
  return { refusals: outcome === "expired" ? [expired] : outcome, warnings: [] }
})

/**
 * Returns a refusal for each group that has failed, and a warning for each other group whose offsets the source still
 * lacks. The feed of offsets continues after the rollback.
 */
const feedCommittedOffsets = Effect.fnUntraced(function* (
  mirror: OffsetFeeder,
  fed: ReadonlyArray<FedTopic>
): Effect.fn.Return<Findings, Failure> {
  const topics = fed.map(({ topic }) => topic)
  const groups = yield* feedGroups(mirror, topics)
  const failed = groups.filter(({ state }) => state === "failed")
  const late = groups.filter(({ state }) => state === "waiting" || state === "moved")
  return {
    refusals: groupLinesOf(failed, "try again, or add it to groups.exclude"),
    warnings: groupLinesOf(late, CHECK_STATUS)
  }
})

const CHECK_STATUS = "the source does not have its offsets yet, so check the status before the group returns"

const groupLinesOf = (groups: ReadonlyArray<GroupSync>, advice: string): Lines =>
  limitGroupLines(groups.map(({ group, why }) => `group ${group}: ${why}: ${advice}`))

/** Updates the warnings about groups. The rollback is complete, so a failure only leaves them as they are. */
const awaitLastOffsets = (
  mirror: OffsetFeeder,
  fed: ReadonlyArray<FedTopic>,
  before: Findings
): Effect.Effect<Findings> => {
  const topics = fed.map(({ topic }) => topic)
  return Effect.match(Effect.andThen(awaitFedOffsets(mirror, topics), feedCommittedOffsets(mirror, fed)), {
    onSuccess: (after) => (after.refusals.length === 0 ? after : before),
    onFailure: () => before
  })
}

type Ends = ReadonlyMap<PartitionState, FeedProgress>

const findUnexpectedEnds = Effect.fnUntraced(function* (
  { source, document }: OpenMirror,
  fed: ReadonlyArray<FedTopic>,
  ends: Ends
): Effect.fn.Return<Lines, Failure> {
  const places = fed.flatMap(({ topic, promotion }) =>
    topic.partitions.map((state) => ({ topic: promotion.sourceTopic, partition: state.partition, state }))
  )
  const lines = (yield* withSourceOffsets(source, places, "latest")).flatMap(({ state, partition, offset }) => {
    const expected = ends.get(state)?.sourceOffset
    if (offset === expected) return []
    return `${state.topic.name}/${partition}: the source ends at offset ${offset} instead of ${expected}: see \`meridian mirror status ${document.name}\``
  })
  return lines.slice(0, mirrorLimits.mirrorProblemsShown)
})

/** Returns the event that turns a promoted topic into a mirror topic of the next term. */
const resumeMirroring =
  ({ log }: OpenMirror, ends: Ends): EventOf =>
  (topic) => {
    const { mirror, sourceTopic, sourceTopicId, term } = promotionOf(log.state, topic)!
    const positions = topic.partitions.flatMap((state) => ends.get(state) ?? [])
    const link = newLink({
      mirror,
      sourceTopic: sourceTopic === topic.name ? undefined : sourceTopic,
      sourceTopicId,
      createdAtMs: Math.floor(log.databaseMs()),
      term: term + 1,
      termStarts: positions.map(({ offset }) => offset),
      shifts: positions.map(({ offset, sourceOffset }) => offset - sourceOffset)
    })
    return { kind: "roll-back", link }
  }
