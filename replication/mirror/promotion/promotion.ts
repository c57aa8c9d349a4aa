/**
 * Promotes some or all topics of a mirror, so that clients can write to them in this cluster. The command repeats its
 * request, and each response reports what remains to be done. The topics go through these steps together, and each step
 * is one log entry:
 *
 * 1. Draining (drain.ts): producers get a retriable error from now on. When the source has received no records and no
 *    offset commits for some seconds (the quiet period), the last records and committed offsets are copied. This step
 *    is skipped if the source is lost. The draining state expires if no more requests arrive. With `forward`, producers
 *    keep running, and their writes are held only while the last records are copied (ownership/held-seal.ts).
 * 2. Sealed: mirroring has ended permanently. Any agent may do the remaining work, which is to record the end offsets
 *    and abort open transactions.
 * 3. Released: the topics are ordinary topics.
 */
import { Effect } from "effect"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, linkOf, mirrorNameOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type SegmentBuffer } from "#core/produce/segment-buffer.ts"
import { buildAborts } from "../copy/copied-batches.ts"
import { failureOf } from "../copy/partition-copier.ts"
import { LACKS_ABANDONED, lacksSharedRecords } from "../ownership/abandoned-copies.ts"
import { drain, type Drained, type DrainOptions, unsealedOf } from "./drain.ts"
import { type Failure, MirrorError, requireDone } from "../mirror-error.ts"
import { renewCommittedOffsets } from "../sync/mirror-groups.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import { isSealed, isTransactional, sourceNameOf } from "../mirrored-topic.ts"
import { mayHaveForwarded, mirrorResource, mirrorsOf, topicsOfMirror } from "../mirrors-in-log.ts"
import { isUnverified } from "../copy/missed-tombstones.ts"
import { type OffsetForecast, offsetForecastOf } from "../offsets/forecast.ts"
import { sealUnderHold } from "../ownership/held-seal.ts"
import { liftExpiredHolds } from "../ownership/holds.ts"
import { recordPromotions, recordRefusals } from "../ownership/promotion-records.ts"
import { recordPromoted, promotedOf, type PromotedTopic } from "./promoted-topics.ts"
import { changeOwnership } from "../ownership/topic-changes.ts"
import { LOST_STARTS_RESOURCE, mayHaveLostStarts, withPromotedTopics } from "#core/log/features/shares/lost-starts.ts"
import { changeConfigs } from "#core/log/change-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { isSelected } from "../document/topic-patterns.ts"
import { type ThroughputForecast } from "../throughput/forecast-document.ts"

export interface PromotionOptions extends Omit<DrainOptions, "since"> {
  /**
   * Without the source's earlier state, the agent waits for the quiet period itself.
   */
  readonly since: DrainOptions["since"] | undefined
}

export interface Promotion extends Pick<Drained, "groups" | "differences" | "watch" | "recentWrites" | "warnings"> {
  /** The topics that are not promoted yet. */
  readonly pending: ReadonlyArray<{
    readonly topic: string
    /** The number of records that the mirror topic lacks, or undefined if that is unknown. */
    readonly behind: number | undefined
    readonly isTransactional: boolean
  }>
  /** The reasons why the promotion is refused. No topic is promoted unless this list is empty. */
  readonly refusals: ReadonlyArray<string>
  /** The promoted topics, including those that earlier requests promoted. */
  readonly promoted: ReadonlyArray<PromotedTopic>
  /** The promoted topics in which a share group without a start offset still starts at the earliest offset. */
  readonly earliestStartTopics?: ReadonlyArray<string>
  /** In a dry run with `reverse`, whether the source will get each topic's new records at the same offsets. */
  readonly forecasts?: ReadonlyArray<OffsetForecast>
  /** The pass of the schemas that the promotion needs (schemas/command-checks.ts). */
  readonly schemas?: { readonly seq: number; readonly isWaiting: boolean }
  /** In the last response of a dry run, whether each producer will keep up. It never causes a refusal. */
  readonly throughput?: ThroughputForecast
}

type Mirror = Omit<OpenMirror, "source">

/**
 * Whether the command must keep watching the source for active clients. A dry run waits for the whole quiet period even
 * if the promotion is refused, so that it can list all active clients.
 */
const isWatching = ({ watch, refusals }: Promotion, isDryRun: boolean): boolean =>
  watch !== undefined && watch.leftMs > 0 && (isDryRun || refusals.length === 0)

/**
 * Advances the promotion. If `mirror` has no `source`, the topics are promoted with the records that have been copied
 * so far.
 */
export const promote = Effect.fnUntraced(function* (
  mirror: Mirror | OpenMirror,
  options: PromotionOptions
): Effect.fn.Return<Promotion, Failure> {
  let promotion = yield* advance(mirror, { ...options, since: options.since ?? "now" })
  while (options.since === undefined && isWatching(promotion, options.isDryRun)) {
    const { leftMs, since } = promotion.watch!
    yield* Effect.sleep(leftMs)
    promotion = yield* advance(mirror, { ...options, since })
  }
  return promotion
})

const advance = Effect.fnUntraced(function* (
  mirror: Mirror | OpenMirror,
  options: PromotionOptions & DrainOptions
): Effect.fn.Return<Promotion, Failure> {
  const { log, document } = mirror
  const unsealed = unsealedOf(mirror, options.topics)
  const isInTerm = inPresentTerm(unsealed)
  const needsHold = (): boolean =>
    "source" in mirror && mayHaveForwarded(log.state.configsOf(mirrorResource(document.name)))
  // If `forward` is turned on during the seal, the topics stay unsealed, and the next request holds their writes.
  const isDue = (topic: TopicState): boolean => isInTerm(topic) && !needsHold()
  const mayChange = !options.isDryRun && recordRefusals(log.state, document, unsealed).length === 0
  // If all selected topics are already sealed or promoted, only a dry run contacts the source. If the mirror has no
  // topics at all, the source is contacted, because the mirror may not have created its topics yet.
  const hasNoTopics = chosenOf(mirror, options).length === 0 && promotedOf(log.state, document.name).size === 0
  const needsSource = unsealed.length > 0 || hasNoTopics || options.isDryRun
  const { topics, isComplete, behind, ...found } =
    "source" in mirror && needsSource ? yield* drain(mirror, options, mayChange) : undrained(mirror, unsealed)
  const refusals = [...found.refusals, ...recordRefusals(log.state, document, topics)]
  const isReady = isComplete && refusals.length === 0 && !options.isDryRun
  if (isReady && topics.length > 0) {
    if ("source" in mirror && needsHold()) refusals.push(...(yield* sealUnderHold(mirror, topics, options)))
    else yield* changeOwnership(log, topics, (topic) => (isDue(topic) ? { kind: "seal", isDrained: false } : undefined))
  }
  const released = isReady ? yield* release(mirror, chosenOf(mirror, options).filter(isSealed)) : []
  const bySourceName = new Map([
    ...released.map((each) => [each.sourceTopic, each] as const),
    ...promotedOf(log.state, document.name)
  ])
  const promoted = [...bySourceName.values()]
    .filter(({ topic }) => isSelected(options.topics, topic) && !isSealed(log.state.topicByName(topic) ?? NO_TOPIC))
    .toSorted((left, right) => (left.topic < right.topic ? -1 : 1))
  // The warning depends on the log state, because any agent may have released the topics. The limit refuses only a new note.
  const isUnprotected = !options.isDryRun && promoted.length > 0 && log.state.configsOf(LOST_STARTS_RESOURCE).size === 0
  return {
    ...found,
    warnings: isUnprotected ? [UNPROTECTED, ...found.warnings] : found.warnings,
    pending: chosenOf(mirror, options).map((topic) => pendingOf(topic, isSealed(topic) ? 0 : behind.get(topic))),
    refusals,
    ...(options.isDryRun &&
      document.reverse === true && { forecasts: topics.map((topic) => offsetForecastOf(log.state, topic)) }),
    promoted,
    earliestStartTopics: protectedTopicsOf(mirror, promoted)
  }
})

/**
 * Returns a test for mirror topics that are still in their present term. An agent that is frozen during a promotion
 * must not continue it after another agent has promoted the topics and rolled them back.
 */
const inPresentTerm = (topics: ReadonlyArray<TopicState>): ((topic: TopicState) => boolean) => {
  const terms = new Map(topics.map((topic) => [topic.topicId, termOf(topic)]))
  return (topic) => isMirrored(topic) && termOf(topic) === (terms.get(topic.topicId) ?? 0)
}

const WITHOUT_SOURCE = {
  tombstones: "the source may have dropped tombstones before they were copied, so deleted keys may live on here",
  transactions:
    "its last transactions may be copied only in part, and may not match the committed offsets of their groups",
  schemas:
    "the schemas were not checked: a record whose schema is not copied yet cannot be read until the source registry returns",
  forward:
    "forwarded writes that the source has acknowledged and the mirror has not copied are lost, although their producers got an acknowledgement from this cluster: if the source returns, `meridian mirror carry-over` recovers them, unless the source has recreated the topic",
  reverse:
    "if the source returns with records that were not copied, the reverse feed stops for their partitions, and a rollback is refused until they are carried over"
} as const

const undrained = ({ log, document }: Mirror, topics: ReadonlyArray<TopicState>): Drained => {
  const linesOf = (isAffected: (topic: TopicState) => boolean, text: string): ReadonlyArray<string> =>
    topics.filter(isAffected).map(({ name }) => `topic ${name}: ${text}`)
  const warnings = [
    ...linesOf(isUnverified, WITHOUT_SOURCE.tombstones),
    ...linesOf((topic) => lacksSharedRecords(log.state, topic), LACKS_ABANDONED),
    // Without the source, nothing shows whether all partitions and groups were copied up to the same transaction.
    ...linesOf(isTransactional, WITHOUT_SOURCE.transactions),
    ...(["schemas", "forward", "reverse"] as const).flatMap((field) =>
      topics.length > 0 && document[field] ? WITHOUT_SOURCE[field] : []
    )
  ]
  return { topics, isComplete: true, behind: new Map(), refusals: [], warnings, groups: [] }
}

export const pendingOf = (topic: TopicState, behind: number | undefined): Promotion["pending"][number] => {
  return { topic: topic.name, behind, isTransactional: isTransactional(topic) }
}

const NO_TOPIC = { configs: new Map<string, string>() }

/** Makes sealed topics writable. Several agents may do it at once. */
export const release = Effect.fnUntraced(function* (
  mirror: Mirror,
  topics: ReadonlyArray<TopicState>
): Effect.fn.Return<ReadonlyArray<PromotedTopic>, Failure> {
  if (topics.length === 0) return []
  const { log, buffer, document } = mirror
  const promoted = topics.map((topic) => ({
    topic: topic.name,
    sourceTopic: sourceNameOf(topic),
    sourceTopicId: linkOf(topic)?.sourceTopicId,
    copiedOffsets: topic.partitions.map(({ highWatermark }) => highWatermark),
    aborted: topic.partitions.map(({ transactions }) => transactions?.open.size ?? 0)
  }))
  const notes = promoted.map((each, index) => ({ ...each, topicId: topics[index]!.topicId }))
  const isDue = inPresentTerm(topics)
  yield* Effect.all(
    [
      recordPromoted(log, document.name, notes),
      recordPromotions(log, document, topics),
      renewCommittedOffsets(mirror, topics)
    ],
    { concurrency: "unbounded" }
  )
  // This note comes last, so that it cannot take the last config resource from the records above.
  yield* protectUnsyncedGroups(mirror, topics)
  yield* Effect.forEach(
    topics.flatMap(({ partitions }) => partitions),
    Effect.fnUntraced(function* (partition) {
      if (!isDue(partition.topic)) return
      const why = yield* abortOpenTransactions(buffer, partition, log.databaseMs())
      if (partition.transactions?.firstOpenOffset === undefined || !isDue(partition.topic)) return
      return yield* new MirrorError({ message: `open transactions of ${partition.topic.name} are not aborted: ${why}` })
    }),
    { concurrency: "unbounded", discard: true }
  )
  yield* changeOwnership(log, topics, (topic) => (isDue(topic) ? { kind: "release" } : undefined))
  return promoted
})

/**
 * Ends the holds that a failed agent has left behind, because producers are waiting for them. Every agent does this,
 * also for a paused mirror.
 */
export const endExpiredHolds = Effect.fnUntraced(function* (services: MirrorServices): Effect.fn.Return<void, Failure> {
  const sealed = yield* liftExpiredHolds(services.log)
  for (const { document } of sealed.length === 0 ? [] : mirrorsOf(services.log.state)) {
    const own = sealed.filter((topic) => mirrorNameOf(topic) === document.name)
    yield* release({ ...services, document }, own)
  }
})

const chosenOf = ({ log, document }: Mirror, { topics }: PromotionOptions): ReadonlyArray<TopicState> =>
  topicsOfMirror(log.state, document.name).filter(({ name }) => isSelected(topics, name))

/**
 * Returns whether the caller must repeat its request: the source is still being watched for active clients, or topics
 * are still catching up.
 */
export const isInProgress = (promotion: Promotion, isDryRun: boolean): boolean =>
  promotion.schemas?.isWaiting === true ||
  isWatching(promotion, isDryRun) ||
  (!isDryRun && promotion.pending.length > 0 && promotion.refusals.length === 0)

/**
 * Aborts the transactions that are still open in a mirror topic when it is promoted. No producer will ever end them, so
 * `read_committed` consumers would otherwise wait at them forever.
 *
 * Returns the reason if the abort markers were not written.
 */
export const abortOpenTransactions = (
  buffer: Pick<SegmentBuffer["Service"], "append">,
  state: PartitionState,
  timestampMs: number
): Effect.Effect<string | undefined> => {
  const batch = buildAborts(state, timestampMs)
  if (batch === undefined) return Effect.succeed(undefined)
  return Effect.callback((resume) => {
    buffer.append([batch], ([outcome]) => resume(Effect.succeed(failureOf(outcome!))))
  })
}

/**
 * Keeps unsynced share groups from skipping jobs (core/log/features/shares/lost-starts.ts). A delayed command is harmless,
 * so it needs no precondition. The limit on config resources must not block a promotion.
 */
const protectUnsyncedGroups = Effect.fnUntraced(function* ({ log }: Mirror, topics: ReadonlyArray<TopicState>) {
  const topicIds = topics.map(({ topicId }) => topicId)
  const outcome = yield* changeConfigs({ log }, LOST_STARTS_RESOURCE, (note) =>
    withPromotedTopics(note, topicIds, log.databaseMs())
  )
  if (outcome.errorCode !== errorCodes.POLICY_VIOLATION) yield* requireDone(outcome)
})

/** Returns the names of the promoted topics whose deadline has not passed. */
const protectedTopicsOf = ({ log }: Mirror, promoted: ReadonlyArray<PromotedTopic>): ReadonlyArray<string> =>
  promoted
    .flatMap(({ topic }) => log.state.topicByName(topic) ?? [])
    .filter(({ topicId }) => mayHaveLostStarts(log.state, log.databaseMs(), topicId))
    .map(({ name }) => name)

const UNPROTECTED =
  "share groups without a start offset may skip jobs, because the limit on config resources was reached or an older agent made the promotion: set their offsets before their workers move"
