/**
 * Finds the next compaction plan. Each leader visits its own partitions round-robin, and each visit (a turn) does a
 * limited amount of work. A compaction pass that has started is finished before its partition gets another pass.
 *
 * The planner's own state is only a cache. The progress of a pass is in the log, so another agent can continue the
 * pass. Mirror topics are not compacted until they are promoted, and no topic is compacted while it is in a snapshot.
 */
import { Array as Arr, Effect, Result } from "effect"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import {
  cleanedEndOf,
  firstStep,
  isPassDue,
  mappedEndOf,
  nextStep,
  parametersOf,
  type Pass,
  type Times
} from "#core/log/features/rewrites/compaction-pass.ts"
import { piecesWithin } from "../stored-runs.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { firstUnfedOffsetOf } from "#core/log/features/feeds/feed-progress.ts"
import { type LogState, type PartitionState, type RunRef, type TopicState } from "#core/log/state/log-state.ts"
import { nextGeneration } from "#core/log/state/generations.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { NO_CONFIGS } from "#core/log/state/topic-log.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type OutputDraft, type PlannerShare, type RewriteTools, unfit } from "../rewrite-kind.ts"
import { fillKeyMap, isFilled, type KeyMaps, type MappedPass, type Mapping } from "./key-maps.ts"
import { LargePasses } from "./large-passes.ts"
import { cleanBytesOf, lastPass, unfinishedPass } from "./progress.ts"
import { expiryTimeOf } from "#core/log/upkeep/clock-doubts.ts"

export interface PlannerOptions {
  /** The value of the setting `compaction.keys.max`. */
  readonly keysMax: number
}

type TopicSettings = ReturnType<typeof effectiveTopicConfig>

type Tools = RewriteTools & PlannerShare

const makeState = (maps: KeyMaps, { keysMax }: PlannerOptions) => ({
  keysMax,
  maps,
  surveys: new WeakMap<PartitionState, Survey>(),
  attempts: new Map<PartitionState, Attempt>(),
  /** The compaction pass that is allowed to have a large key map. A leader allows only one at a time. */
  large: undefined as Pick<MappedPass, "partition" | "generation"> | undefined,
  largePasses: new LargePasses(),
  /** The index of the partition that the planner visits next. */
  turn: 0,
  /** After the planner has visited all partitions and found nothing to compact, it pauses until this time. */
  restUntilMs: 0
})

type Planner = ReturnType<typeof makeState>

/**
 * The last attempt to make a compaction plan for a partition. If the partition's progress has not changed since then,
 * the attempt has failed.
 */
interface Attempt {
  readonly progress: string
  readonly count: number
  readonly retryAtMs: number
}

const PARTITIONS_PER_SLICE = 1_024
/**
 * Every step of any rewrite wakes the planner, which is too often to scan very many partitions. After a scan that finds
 * no work, the planner therefore pauses this long for every `PARTITIONS_PER_SLICE` topics and partitions.
 */
const REST_MS_PER_SLICE = 200
/**
 * The number of failed attempts after which a partition's compaction is reported as failing. Plans are dropped for many
 * temporary reasons, so a few failed attempts are normal.
 */
const ATTEMPTS_UNTIL_FAILING = 6

export const makePlanner = (tools: RewriteTools, maps: KeyMaps, options: PlannerOptions) => {
  const planners = new Map<string, Planner>()
  const plannerOf = (bucketSet: string) => planners.getOrInsertComputed(bucketSet, () => makeState(maps, options))
  return {
    propose: (share: PlannerShare) =>
      Effect.map(propose(plannerOf(share.bucketSet), toolsFor(tools, share)), Arr.fromNullishOr),
    failingCount: () =>
      [...planners.values()]
        .flatMap(({ attempts }) => [...attempts.values()])
        .filter(({ count }) => count >= ATTEMPTS_UNTIL_FAILING).length
  }
}

/** A planner reads the keys of its partitions, so it must own only the topics of its bucket set. */
const toolsFor = (tools: RewriteTools, share: PlannerShare): Tools => ({
  ...tools,
  ...share,
  isOwn: (topicId, partition) =>
    bucketSetOfTopic(tools.state.topicById(topicId)?.configs ?? NO_CONFIGS) === share.bucketSet &&
    share.isOwn(topicId, partition)
})

const propose = Effect.fnUntraced(function* (planner: Planner, tools: Tools) {
  yield* forgetFinished(planner, tools)
  const running = tools.state.rewrites.open.filter(({ plan }) => tools.canBeSealed(plan.bucketSet))
  planner.largePasses.observe(running, tools.nowMs(), tools)
  // The pass with the large key map goes first, because other large passes wait for it. The planner visits the other
  // partitions while that pass's plan is being executed.
  const ofLarge = planner.large === undefined ? undefined : yield* takeTurn(planner, tools, planner.large.partition)
  if (typeof ofLarge === "object") return ofLarge
  if (tools.nowMs() < planner.restUntilMs) return undefined
  const partitions = compactedPartitionsOf(tools.state)
  for (let taken = 1; taken <= partitions.length; taken++) {
    if (taken % PARTITIONS_PER_SLICE === 0) yield* Effect.yieldNow
    const partition = partitions[planner.turn++ % partitions.length]!
    const step = partition === planner.large?.partition ? undefined : yield* takeTurn(planner, tools, partition)
    if (step !== undefined) return step === "later" ? undefined : step
  }
  const visited = partitions.length + tools.state.topics().length
  planner.restUntilMs = tools.nowMs() + Math.floor(visited / PARTITIONS_PER_SLICE) * REST_MS_PER_SLICE
  return undefined
})

const compactedPartitionsOf = (state: LogState): ReadonlyArray<PartitionState> => {
  const defaults = state.configsOf(ALL_BROKERS)
  const compacted = state.topics().filter(({ configs }) => effectiveTopicConfig(configs, defaults).isCompacted)
  return compacted.flatMap(({ partitions }) => partitions)
}

/**
 * Returns the topic's settings, or undefined if the topic is not compacted. The defaults of individual agents are
 * ignored, because a planner on another agent must make the same decisions.
 */
const settingsOf = (state: LogState, topic: TopicState): TopicSettings | undefined => {
  if (isMirrored(topic) || state.topicById(topic.topicId) !== topic) return undefined
  if (state.snapshots.includes(topic.topicId)) return undefined
  const settings = effectiveTopicConfig(topic.configs, state.configsOf(ALL_BROKERS))
  return settings.isCompacted ? settings : undefined
}

const isOwn = (tools: Tools, { topic, partition }: PartitionState): boolean => tools.isOwn(topic.topicId, partition)

const forgetFinished = (planner: Planner, tools: Tools): Effect.Effect<void> => {
  const { state } = tools
  const { attempts, maps, large } = planner
  for (const [partition, { progress }] of attempts) {
    const isPlannedHere = isOwn(tools, partition) && settingsOf(state, partition.topic) !== undefined
    if (progress !== progressOf(partition) || !isPlannedHere) attempts.delete(partition)
  }
  const isOver = ({ partition, generation }: NonNullable<Planner["large"]>): boolean =>
    generation < (unfinishedPass(partition)?.generation ?? nextGeneration(partition)) ||
    !settingsOf(state, partition.topic)
  if (large !== undefined && (isOver(large) || !isOwn(tools, large.partition))) planner.large = undefined
  return maps.dropWhere(isOver)
}

const progressOf = (partition: PartitionState): string => {
  const last = lastPass(partition)
  return `${last?.generation}/${last?.nextOffset}`
}

/**
 * Visits one partition. Returns a plan, or `later` if one visit was not enough to produce a plan. It never fails,
 * because one partition must not block the others.
 */
const takeTurn = Effect.fnUntraced(function* (planner: Planner, tools: Tools, partition: PartitionState) {
  if (!isOwn(tools, partition) || tools.isBusy(partition)) return undefined
  if (planner.large?.partition === partition) planner.large = undefined
  const settings = settingsOf(tools.state, partition.topic)
  const before = planner.attempts.get(partition)
  if (settings === undefined || tools.isMoving(partition)) return undefined
  if (before !== undefined && tools.nowMs() < before.retryAtMs) return undefined
  const progress = progressOf(partition)
  const step = yield* Effect.result(nextPlan(planner, tools, partition, settings))
  if (Result.isSuccess(step) && typeof step.success !== "object") {
    if (step.success === undefined) planner.attempts.delete(partition)
    return step.success
  }
  const count = (before?.count ?? 0) + 1
  const waitMs = pauseAfter(count, { firstMs: compactionLimits.retryMsMin, maxMs: compactionLimits.retryMsMax })
  planner.attempts.set(partition, { progress, count, retryAtMs: tools.nowMs() + waitMs })
  if (count === ATTEMPTS_UNTIL_FAILING) {
    const error = Result.isFailure(step) ? step.failure.message : "the partition's plans do not complete"
    const facts = { topic: partition.topic.name, partition: partition.partition, error }
    yield* logEvent("compaction.failed", facts)
  }
  return Result.isSuccess(step) ? step.success : "later"
})

const nextPlan = Effect.fnUntraced(function* (
  planner: Planner,
  tools: Tools,
  partition: PartitionState,
  settings: TopicSettings
) {
  const config = settings.compaction
  const times = (): Times => ({
    nowMs: tools.nowMs(),
    steadyMs: expiryTimeOf(tools.state, tools.steadyMs(), config.deleteRetentionMs)
  })
  const unfinished = unfinishedPass(partition)
  if (unfinished !== undefined) {
    const { generation, nextOffset, pass } = unfinished
    if (pass.keyCount > compactionLimits.keysSmallMax && !claimLarge(planner, tools, { partition, generation }))
      return undefined
    const step = { generation, nextOffset, pass: nextStep(pass, config, times()) }
    return yield* draftPlan(tools, partition, settings, step)
  }
  const last = lastPass(partition)
  const generation = nextGeneration(partition)
  const dirtyOffset = Math.max(last === undefined ? 0 : mappedEndOf(last.pass), partition.logStartOffset)
  const survey = surveyFrom(planner.surveys.get(partition), dirtyOffset, config.minLagMs)
  planner.surveys.set(partition, survey)
  if (!(yield* extendSurvey(tools, partition, survey))) return "later"
  const { endOffset, dirtyBytes } = survey
  if (cleanedEndOf(survey, partition.highWatermark) <= partition.logStartOffset) return undefined
  if (!isPassDue(last?.pass, { ...survey, cleanBytes: cleanBytesOf(partition) }, config, times())) return undefined
  const isLarge =
    endOffset - dirtyOffset > compactionLimits.keysSmallMax || dirtyBytes > compactionLimits.mappedBytesPerTurn
  if (isLarge && planner.largePasses.mustRest(tools.nowMs())) return undefined
  if (isLarge && !claimLarge(planner, tools, { partition, generation })) return undefined
  const mapped = yield* mapDirty(planner, tools, { partition, generation, dirtyOffset }, endOffset)
  if (mapped === undefined) return "later"
  const ends = { endOffset: cleanedEndOf(mapped, partition.highWatermark), goalOffset: endOffset }
  const pass = firstStep(last?.pass, { ...mapped, ...ends }, config, times())
  return yield* draftPlan(tools, partition, settings, { generation, nextOffset: 0, pass })
})

const claimLarge = (planner: Planner, tools: Tools, pass: NonNullable<Planner["large"]>): boolean => {
  const { topic, partition } = pass.partition
  if (planner.largePasses.mustWait({ topicId: topic.topicId, partition }, tools)) return false
  return (planner.large ??= pass).partition === pass.partition
}

/**
 * Fills the key map with up to `mappedBytesPerTurn` more bytes, to find the offset at which the map ends. Returns
 * undefined if the map needs further visits.
 */
const mapDirty = Effect.fnUntraced(function* (
  { maps, keysMax }: Planner,
  tools: RewriteTools,
  pass: MappedPass,
  endOffset: number
) {
  const isUsable = ({ cleaner, dirtyOffset }: Mapping): boolean =>
    cleaner.fromOffset === dirtyOffset &&
    cleaner.mapped.endOffset <= endOffset &&
    cleaner.mapped.endOffset > pass.dirtyOffset
  const mapping = yield* maps.acquire(pass, { fromOffset: pass.dirtyOffset, endOffset, keysMax }, isUsable)
  const { cleaner } = mapping
  yield* fillKeyMap(tools, mapping, compactionLimits.mappedBytesPerTurn)
  if (!isFilled(mapping)) {
    if (mapping.mappedBytes < compactionLimits.mappedBytesMax) return undefined
    cleaner.mapped = { ...cleaner.mapped, endOffset: mapping.nextOffset }
  }
  return { dirtyOffset: mapping.dirtyOffset, ...cleaner.mapped }
}, Effect.scoped)

/** Drafts the plan that continues the pass from its current offset. */
const draftPlan = Effect.fnUntraced(function* (
  tools: RewriteTools,
  partition: PartitionState,
  settings: TopicSettings,
  { generation, nextOffset, pass }: { readonly generation: number; readonly nextOffset: number; readonly pass: Pass }
) {
  const fromOffset = Math.max(nextOffset, partition.logStartOffset)
  if (fromOffset >= pass.endOffset) return undefined
  const most = { bytesMax: compactionLimits.planBytes, runsMax: compactionLimits.planRuns }
  const [stored = []] = yield* tools.loadStoredRuns([{ partition, fromOffset, toOffset: pass.endOffset, ...most }])
  if (stored.length === 0) return yield* unfit(`the index page of offset ${fromOffset} is unusable`)
  const pieces = piecesWithin(settings, { partition, generation }, stored)
  return { parameters: parametersOf(pass, partition.logStartOffset), slices: [pieces] } satisfies OutputDraft
})

/**
 * A survey measures how much of a partition is dirty and eligible for compaction. A record is eligible if it is in an
 * index page, is older than `min.compaction.lag.ms`, and precedes the first open transaction and the first record that a
 * mirror has yet to feed back to its source.
 *
 * Each survey resumes where the previous one ended, so each index page is read once, and an idle partition costs no reads.
 */
interface Survey {
  readonly dirtyOffset: number
  readonly minLagMs: number
  endOffset: number
  dirtyBytes: number
  /** The timestamp of the first dirty run that the survey counted. */
  firstMs: number
  /**
   * The time of the run at `endOffset`, if the survey stopped there because that run was newer than
   * `min.compaction.lag.ms`.
   */
  youngMs: number
}

/** Returns the previous survey if it is still valid, and otherwise starts a new one. */
const surveyFrom = (last: Survey | undefined, dirtyOffset: number, minLagMs: number): Survey =>
  last?.dirtyOffset === dirtyOffset && last.minLagMs === minLagMs
    ? last
    : { dirtyOffset, minLagMs, endOffset: dirtyOffset, dirtyBytes: 0, firstMs: Infinity, youngMs: -Infinity }

/** Returns whether `extendSurvey` may find more eligible records. */
const isBehind = (survey: Survey, stableOffset: number, steadyMs: number): boolean =>
  survey.endOffset < stableOffset && survey.youngMs < oldMsOf(survey, steadyMs)

/** Continues the survey for a limited number of index pages. Returns false if more pages remain to be read. */
const extendSurvey = Effect.fnUntraced(function* (tools: RewriteTools, partition: PartitionState, survey: Survey) {
  const steadyMs = expiryTimeOf(tools.state, tools.steadyMs(), survey.minLagMs)
  for (let pages = 0; isBehind(survey, stableOffsetOf(tools.state, partition), steadyMs); pages++) {
    if (pages === compactionLimits.pagesPerTurn) return false
    const stableOffset = stableOffsetOf(tools.state, partition)
    for (const run of yield* tools.loadRuns(partition, survey.endOffset, stableOffset)) {
      if (timeOf(run) >= oldMsOf(survey, steadyMs)) {
        survey.youngMs = timeOf(run)
        return true
      }
      const endOffset = Math.min(run.nextOffset, stableOffset)
      const share = (endOffset - survey.endOffset) / (run.nextOffset - run.baseOffset)
      if (survey.dirtyBytes === 0) survey.firstMs = Math.min(timeOf(run), run.segment.appendTimeMs)
      survey.dirtyBytes += Math.ceil(run.byteLength * share)
      survey.endOffset = endOffset
    }
  }
  return true
})

const stableOffsetOf = (state: LogState, partition: PartitionState): number =>
  Math.min(
    partition.residentOffset,
    partition.transactions?.firstOpenOffset ?? Infinity,
    firstUnfedOffsetOf(state, partition)
  )

/**
 * Returns the time before which runs are old enough to compact. As in Kafka, all runs are old enough if there is no
 * minimum lag, even runs with future timestamps.
 */
const oldMsOf = ({ minLagMs }: Survey, steadyMs: number): number => (minLagMs === 0 ? Infinity : steadyMs - minLagMs)

/** Records without a timestamp get the time of their commit. */
const timeOf = (run: RunRef): number => (run.maxTimestampMs >= 0 ? run.maxTimestampMs : run.segment.appendTimeMs)
