/**
 * Repeats the topic changes that must have happened before a segment was written, so that the log accepts the segment's
 * records.
 *
 *     | The segment has records         | Change after the backup | Action of the recovery                     |
 *     |---------------------------------|-------------------------|--------------------------------------------|
 *     | of an unknown topic             | The topic was created   | Creates it with the same id and a new name |
 *     | of a restorable deleted topic   | The topic was undeleted | Undeletes it                               |
 *     | of an unknown partition         | Partitions were added   | Adds them                                  |
 *     | of producers, in a mirror topic | The topic was promoted  | Promotes it (recovered-owners.ts)          |
 *     | of a promotion's abort markers  | The topic was promoted  | Promotes it                                |
 *     | in the local set of a region    | The topic was pinned    | Pins it                                    |
 *
 * Segments do not contain topic names, so the name comes from `--topic-name` or is `recovered-ID`.
 */
import { Effect } from "effect"
import { isMovedOutId } from "#core/log/features/rewrites/format.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState, type TopicState } from "#core/log/state/log-state.ts"
import { buildConfigure } from "#core/log/state/resource-configs.ts"
import { mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { limits } from "#core/model/limits.ts"
import { collisionKey, topicNameProblem } from "#core/model/topic-name.ts"
import {
  bucketSetOfTopic,
  INLINE_CONFIG,
  isInlineValue,
  isLocalSet,
  pinnedRegionOf,
  PLACEMENT_CONFIG,
  placementText,
  QUORUM_SET,
  regionOfLocalSet
} from "#core/model/topic-placement.ts"
import { parseUuid, type Uuid } from "#core/model/uuid.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { type Bucket, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { mirrorConfigs, mirrorIn, mirrorResource, pauseIn } from "../mirror/mirrors-in-log.ts"
import { readFooter } from "./later-outputs.ts"
import { type Pinned, type RecoveryLedger } from "./ledger.ts"
import { type RunSummary } from "#core/segment/run-summary.ts"
import { recoveryLimits } from "./limits.ts"
import { type NextSegments, openListing, type StoredSegment } from "./unknown-segments.ts"

export type TopicNames = ReadonlyMap<Uuid, string>

export interface TopicParts {
  readonly state: MutableLogState
  readonly recovery: LogRecovery
  readonly ledger: RecoveryLedger
  readonly topicNames: TopicNames
}

/**
 * The configs of a recreated topic, whose original configs are lost. With these configs, no record is deleted until the
 * operator has set the original ones again.
 */
const KEEP_ALL_RECORDS = [
  ["cleanup.policy", "delete"],
  ["retention.bytes", "-1"],
  ["retention.ms", "-1"]
] as const

/** Parses the values of `--topic-name`, or returns a message that describes the first invalid one. */
export const parseTopicNames = (values: ReadonlyArray<string>, state: MutableLogState): OrProblem<TopicNames> => {
  const names = new Map<Uuid, string>()
  for (const value of values) {
    const [id = "", name = ""] = value.split(/=(.*)/)
    const topicId = parseUuid(id)
    if (topicId === undefined) return `--topic-name ${value}: write ID=NAME, with the topic id that the dry run prints`
    const problem = topicNameProblem(name) ?? nameConflict(state, names, { topicId, name })
    if (problem !== undefined) return `--topic-name ${value}: ${problem}`
    names.set(topicId, name)
  }
  return names
}

const nameConflict = (
  state: MutableLogState,
  names: TopicNames,
  { topicId, name }: Pick<TopicState, "topicId" | "name">
): string | undefined => {
  const existing = state.topicById(topicId)
  if (existing !== undefined) return existing.name === name ? undefined : `the topic exists as ${existing.name}`
  if (isInternalTopic(name)) return "an internal topic has this name: choose a different one"
  if (names.has(topicId)) return "the id is given twice"
  const key = collisionKey(name)
  const isTaken =
    state.topicByCollisionKey(key) !== undefined || names.values().some((other) => collisionKey(other) === key)
  return isTaken ? "another topic has this name: choose a different one" : undefined
}

/**
 * Returns whether the topic was deleted and cannot be undeleted. The lost log then cannot have acknowledged any record
 * for the topic after the backup.
 */
export const isPurged = (state: MutableLogState, topicId: Uuid): boolean => {
  const kept = state.keptTopics.get(topicId)
  return kept === undefined ? state.deletedTopicIds.has(topicId) : kept.untilMs <= kept.deletedAtMs
}

/**
 * Creates the run's topic or partition if it is missing, unless the topic is purged. `key` identifies the run's segment
 * in the report.
 */
export const ensurePartition = Effect.fnUntraced(function* (
  parts: TopicParts,
  { topicId, partition }: RunSummary,
  key: string
): Effect.fn.Return<void, RecoveryFailed> {
  const { state, recovery, ledger } = parts
  if (isPurged(state, topicId)) return
  const partitions = partition + 1
  if (state.topicById(topicId) === undefined) {
    const formerName = state.keptTopics.get(topicId)?.topic.name
    yield* restoreTopic(parts, topicId, partitions)
    ledger.topicRestored(topicId, { formerName, key })
  }
  const before = state.topicById(topicId)!.partitions.length
  if (partitions <= before) return
  yield* recovery.submit({ kind: "create-partitions", topicId, partitions, mayBeDone: false })
  ledger.partitionsAdded(topicId, before)
})

/** Undeletes the topic if the backup has it, and otherwise creates it with this number of partitions. */
export const restoreTopic = Effect.fnUntraced(function* (
  { state, recovery, topicNames }: Omit<TopicParts, "ledger">,
  topicId: Uuid,
  partitions: number
): Effect.fn.Return<void, RecoveryFailed> {
  const name = topicNames.get(topicId) ?? `recovered-${topicId}`
  const { result } = yield* state.keptTopics.has(topicId)
    ? recovery.submit({ kind: "restore-topic", topicId, name })
    : recovery.submit({ kind: "create-topic", topicId, name, partitions, configs: KEEP_ALL_RECORDS })
  if (result === "created" || result === "restored") return
  const fix = result === "full" ? "" : `; choose another name with --topic-name ${topicId}=NAME`
  return yield* new RecoveryFailed({ message: `topic ${name} cannot be restored: ${result}${fix}` })
})

/**
 * A move can have started later than the log says, because 0.3.0 did not record the time of a new placement. A merge or
 * compaction from that period may still have written to all regions, so it must not unpin the topic. An output in a local
 * set gets no such allowance, because a missed pin would expose records.
 */
const lagFor = ({ bucketSet, segmentId }: SegmentAddress): number =>
  isLocalSet(bucketSet) || isMovedOutId(segmentId) ? 0 : logLimits.timeNotedMs + logLimits.clockWrongMs

/**
 * Returns whether the output of a rewrite shows the placement that the topic had in the lost log. A deleted topic
 * cannot change its placement, so an output in another bucket set also shows that the topic was undeleted.
 */
export const showsPlacement = (state: MutableLogState, topicId: Uuid, output: SegmentAddress): boolean =>
  isCurrentOutput(state, topicId, output) && output.createdAtMs >= (state.keptTopics.get(topicId)?.deletedAtMs ?? 0)

/**
 * Returns whether the topic has the output's placement, or may get it. A topic that was deleted during a move has it
 * already, and needs the moved records if it is undeleted later.
 */
export const fitsPlacement = (
  state: MutableLogState,
  { topicId, configs }: TopicState,
  output: SegmentAddress
): boolean =>
  output.bucketSet === bucketSetOfTopic(configs)
    ? isCurrentOutput(state, topicId, output)
    : showsPlacement(state, topicId, output)

const isCurrentOutput = (state: MutableLogState, topicId: Uuid, output: SegmentAddress): boolean =>
  !isPurged(state, topicId) && !isOldCopy(state, topicId, output, lagFor(output))

/**
 * Returns the region to which a topic with records in this segment must be pinned, or undefined if its placement stays.
 * Without the pin, the agents would move those records out of their region. A segment of another set does not unpin the
 * topic, because it may be older than the topic's placement.
 */
export const regionToPinOf = (
  state: MutableLogState,
  topic: TopicState,
  address: SegmentAddress
): string | undefined => {
  const region = regionOfLocalSet(address.bucketSet)
  // Pinning the topic for an old copy would move its newer records to a region that it has left.
  return pinnedRegionOf(topic.configs) === region || isOldCopy(state, topic.topicId, address) ? undefined : region
}

/**
 * Returns whether a lagging agent may have written the segment just after the topic was pinned to another region. The
 * segment looks the same if the topic was pinned back.
 */
export const mayBeLaggingWrite = (state: MutableLogState, topic: TopicState, address: SegmentAddress): boolean =>
  pinnedRegionOf(topic.configs) !== undefined &&
  isOldCopy(state, topic.topicId, address, recoveryLimits.archiveLagMsMax)

/** Returns whether the topic has left the segment's bucket set since the segment was created. */
const isOldCopy = (state: MutableLogState, topicId: Uuid, address: SegmentAddress, lagMs = 0): boolean => {
  const move = state.moves.get(topicId)
  return (
    move !== undefined && move.startedAtMs + lagMs > address.createdAtMs && move.sources.includes(address.bucketSet)
  )
}

/** Pins the topic to the region. Without a region, the topic gets the placement `quorum`. */
export const setPin = Effect.fnUntraced(function* (
  parts: Pick<TopicParts, "state" | "recovery">,
  topic: TopicState,
  region: string | undefined
): Effect.fn.Return<Pinned, RecoveryFailed> {
  const placement = placementText(region === undefined ? { kind: "quorum" } : { kind: "local", region })
  const configs = new Map(topic.configs).set(PLACEMENT_CONFIG, placement)
  // An opt-out must outlast the pin.
  if (isInlineValue(configs.get(INLINE_CONFIG))) configs.delete(INLINE_CONFIG)
  const pausedMirror = yield* pauseOpposingMirror(parts, topic, placement)
  yield* replaceTopicConfigs(parts, topic, configs)
  return { topic: topic.name, region, pausedMirror }
})

/** Pauses the topic's mirror if its document sets another placement, which it would restore. Returns the mirror's name then. */
const pauseOpposingMirror = Effect.fnUntraced(function* (
  { state, recovery }: Pick<TopicParts, "state" | "recovery">,
  { topicId, configs }: TopicState,
  placement: string
): Effect.fn.Return<string | undefined, RecoveryFailed> {
  const resource = mirrorResource(mirrorNameOf({ configs }) ?? "")
  const before = state.configsOf(resource)
  const document = mirrorIn(before)?.document
  if (document === undefined || (document.settings?.[PLACEMENT_CONFIG] ?? placement) === placement) return undefined
  const after = mirrorConfigs(document, pauseIn(before) ?? `${topicId}/${state.seq}`, before)
  yield* recovery.submit(buildConfigure(resource, before, after))
  return document.name
})

export const replaceTopicConfigs = (
  { recovery }: Pick<TopicParts, "recovery">,
  { topicId, configs }: TopicState,
  changed: ReadonlyMap<string, string>
): Effect.Effect<unknown, RecoveryFailed> =>
  recovery.submit(buildConfigure({ type: "topic", name: topicId }, configs, changed))

/** The calls must be in the order in which the segments are committed, because each set is searched only once. */
export type WasPlacedAfter = (topic: TopicState, createdAtMs: number) => Effect.Effect<boolean, ObjectStoreError>

interface SetSearch {
  readonly listNext: NextSegments
  /** For each topic, the creation time of the newest proof that has been read. */
  readonly provenAtMs: Map<Uuid, number>
}

/**
 * Finds the proof that a topic had its current placement after a given segment was written to another region. Such a
 * segment must not pin the topic to that former region, which matters most if a second recovery restores the segment.
 *
 * For a pinned topic, the proof is any newer segment or output in its local set. For other topics it is only the output
 * of a move out of a local set, because a recovery that missed a pin leaves ordinary segments in all regions.
 */
export const makePlacementSearch = (buckets: ReadonlyArray<Bucket>): WasPlacedAfter => {
  const searches = new Map<string, SetSearch>()
  return Effect.fnUntraced(function* ({ topicId, configs }, createdAtMs) {
    const set = bucketSetOfTopic(configs)
    const range = { fromMs: createdAtMs - limits.commandResolveMs, untilMs: Infinity }
    if (!searches.has(set)) searches.set(set, { listNext: yield* openListing(buckets, range), provenAtMs: new Map() })
    const { listNext, provenAtMs } = searches.get(set)!
    while ((provenAtMs.get(topicId) ?? 0) <= createdAtMs) {
      const proofs = (yield* listNext)?.filter(
        ({ address }) => address.bucketSet === set && (set !== QUORUM_SET || isMovedOutId(address.segmentId))
      )
      if (proofs === undefined) return false
      const footers = yield* Effect.forEach(proofs, readStoredFooter, {
        concurrency: recoveryLimits.recoverySegmentsAtOnce
      })
      for (const [index, { address }] of proofs.entries())
        for (const run of footers[index] ?? []) provenAtMs.set(run.topicId, address.createdAtMs)
    }
    return true
  })
}

const readStoredFooter = ({ key, copies }: StoredSegment) => {
  const buckets = copies.map(({ bucket }) => bucket)
  return readFooter(buckets, key)
}
