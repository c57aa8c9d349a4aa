/**
 * Creates and restores checkpoints [pure]. A checkpoint is a complete encoded log state. It lets an agent start without
 * replaying the whole log, so that the log can be trimmed.
 *
 * Invariants:
 * - Equal log states produce equal bytes.
 * - A restore is atomic. Everything is decoded and checked before the first change, and any problem throws
 *   CheckpointError.
 * - The state is restored in place. Topics and partitions that still exist remain the same objects, because readers
 *   hold references to them. High watermarks and log starts never decrease.
 */
import { causeText } from "#core/model/text/cause-text.ts"
import { CheckpointError, CHECKPOINT_VERSION, cutChunks, joinChunks } from "./checkpoint-chunks.ts"
import { atOnce } from "#core/model/at-once.ts"
import { decodeSlices, encodeBody, type StateImage, captureState, type TopicImage } from "./checkpoint-body.ts"
import { restoreFixed, restoreSections } from "./checkpoint-sections.ts"
import { logLimits } from "../limits.ts"
import { type LogEffect } from "../format/effect.ts"
import { hasFeature } from "../format/format-level.ts"
import { type MutableLogState, type AppliedEntry } from "../state/log-state.ts"
import { TopicLog } from "../state/topic-log.ts"
import { type PartitionLog } from "../state/partition-log.ts"
import { areSameConfigs, keyOfResource, sortedConfigs } from "../state/resource-configs.ts"
import { type Configured } from "../features/configs/format.ts"
import { type LogStartMoved } from "../features/topics/format.ts"
import { type ConfigResource, type Configs } from "../format/resource.ts"

export { CheckpointError } from "./checkpoint-chunks.ts"

/**
 * Encodes a checkpoint of the log state as it is at the generator's first step. The generator yields every few
 * milliseconds, and the log state may change while it is paused. A caller that abandons the generator must call its
 * `return` method, as `inSlices` does.
 */
export const checkpointSlices = function* (state: MutableLogState): Generator<void, StateCheckpoint> {
  const capture = captureState(state)
  const { seq } = capture.scalars
  const body = yield* encodeBody(capture)
  yield
  return { seq, chunks: cutChunks({ version: CHECKPOINT_VERSION, shard: state.shard, seq, body }) }
}

export interface StateCheckpoint {
  readonly seq: number
  readonly chunks: ReadonlyArray<Uint8Array>
}

export const encodeCheckpoint = (state: MutableLogState): ReadonlyArray<Uint8Array> =>
  atOnce(checkpointSlices(state)).chunks

/**
 * Advances the log state to the checkpoint's seq. If that is not possible, it throws CheckpointError and changes
 * nothing.
 *
 * It returns the changes for listeners, as if one entry had made them all: partitions that received records, deleted
 * topics, and changed configs, credentials and ACLs. Groups are not included, because a new coordinator reads all of
 * them anyway.
 */
export const restoreImage = (state: MutableLogState, image: StateImage): AppliedEntry => {
  if (state.stopped !== undefined) throw state.stopped
  const problem = whyNotAfter(state, image)
  if (problem !== undefined) throw new CheckpointError({ shard: state.shard, seq: image.scalars.seq }, problem)
  // A topic that now has a different name was deleted and then restored.
  const names = new Map(image.topics.map(({ created }) => [created.topicId, created.name]))
  const gone = state.topics().filter(({ topicId, name }) => names.get(topicId) !== name)
  const configured = configuredBy(state, image)
  const grown: Array<PartitionLog> = []
  const moved: Array<LogStartMoved> = []
  const topics = image.topics.map((topicImage) => restoreTopicFrom(state, topicImage, { grown, moved }))
  const kept = image.kept.map((each) => ({
    ...each,
    topic: restoreTopicFrom(state, each.topic, { grown: [], moved: [] })
  }))
  state.replaceWith(image.scalars, topics, kept)
  state.deletedTopicIds.clear()
  for (const [topicId, seq] of image.deletedTopicIds) state.deletedTopicIds.set(topicId, seq)
  state.segments.replaceWith(image.remembered, image.forgottenMs)
  state.configs.replaceWith(image.configs)
  const ofFeatures = restoreFixed(state, image.fixed)
  restoreSections(state, image.sections)
  const effects = [
    ...gone.map(({ topicId }): LogEffect => ({ kind: "topic-deleted", topicId })),
    ...configured,
    ...ofFeatures,
    ...moved
  ]
  return { seq: state.seq, standing: "valid", effects, grown, groupCommits: [], isFromCheckpoint: true }
}

/** Decodes and restores a checkpoint without yielding. See `restoreImage`. */
export const restoreLogState = (state: MutableLogState, chunks: ReadonlyArray<Uint8Array>): AppliedEntry =>
  restoreImage(state, atOnce(decodeCheckpoint(chunks, { shard: state.shard })))

/**
 * Decodes a checkpoint, yielding regularly. Throws CheckpointError if the chunks do not form a valid checkpoint. With
 * "discard", the image has no partitions, and serves only to verify the checkpoint.
 */
export const decodeCheckpoint = function* (
  chunks: ReadonlyArray<Uint8Array>,
  expected: { readonly shard: number; readonly seq?: number },
  partitions: "keep" | "discard" = "keep"
): Generator<void, StateImage> {
  const { shard, seq, body, version } = joinChunks(chunks, expected)
  try {
    return yield* decodeSlices(body, seq, version, partitions)
  } catch (cause) {
    throw new CheckpointError({ shard, seq }, causeText(cause), cause)
  }
}

/**
 * Returns the reason why the checkpoint cannot be a later state of the same log, or undefined if it can.
 *
 * The checkpoint's epoch is allowed to be lower. That happens if the log state ends with a row that a lagging agent
 * inserted into a slot that had been trimmed. No agent acted on that row (see sequencer.ts).
 */
const whyNotAfter = (state: MutableLogState, image: StateImage): string | undefined => {
  const { scalars, forgottenMs } = image
  if (scalars.seq <= state.seq) return `the log state is already at seq ${state.seq}`
  if (state.clusterId !== undefined && scalars.clusterId !== state.clusterId) return "it belongs to another cluster"
  const isBehind =
    scalars.timeMs < state.timeMs ||
    scalars.producerTimeMs < state.producerTimeMs ||
    scalars.nextProducerId < state.nextProducerId ||
    scalars.indexedSeq < state.indexedSeq ||
    scalars.formatLevel < state.formatLevel ||
    forgottenMs < state.segments.forgottenMs
  if (isBehind) return `part of it is older than the log state at seq ${state.seq}`
  let problem = whyNotDeleted(state, image)
  for (const topic of storedIn(image)) problem ??= whyNotTopic(state, topic, scalars.formatLevel)
  return problem
}

const storedIn = ({ topics, kept }: StateImage): ReadonlyArray<TopicImage> => [
  ...topics,
  ...kept.map(({ topic }) => topic)
]

/**
 * Checks that the checkpoint contains every topic of the log state, as live or deleted. A topic may be missing only if
 * it was deleted so long ago that its id may have been dropped from `deletedTopicIds`.
 */
const whyNotDeleted = (state: MutableLogState, image: StateImage): string | undefined => {
  const { deletedTopicIds } = image
  const live = new Set(storedIn(image).map(({ created }) => created.topicId))
  const forgottenSeq = deletionsForgottenThrough(image)
  for (const [topicId, seq] of state.deletedTopicIds) {
    if (live.has(topicId)) return `topic ${topicId} was deleted, but is live in the checkpoint`
    if (seq > forgottenSeq && !deletedTopicIds.has(topicId))
      return `topic ${topicId} was deleted, but is unknown to the checkpoint`
  }
  for (const { topicId } of state.storedTopics()) {
    const mayBeForgotten = forgottenSeq > state.seq
    if (!mayBeForgotten && !live.has(topicId) && !deletedTopicIds.has(topicId))
      return `topic ${topicId} is missing from the checkpoint`
  }
  return undefined
}

/**
 * Returns the seq up to which deleted topics may have been dropped from `MutableLogState.deletedTopicIds`, or 0 if none
 * were dropped.
 */
const deletionsForgottenThrough = ({ deletedTopicIds, scalars }: StateImage): number => {
  const seqs = [...deletedTopicIds.values()]
  const forgettable = seqs.filter((seq) => seq <= scalars.indexedSeq).length
  if (forgettable < logLimits.deletedTopicIdsKept) return 0
  return Math.min(seqs[0] ?? scalars.indexedSeq, scalars.indexedSeq)
}

const whyNotTopic = (
  state: MutableLogState,
  { created, partitions }: TopicImage,
  formatLevel: number
): string | undefined => {
  const { topicId } = created
  const topic = state.storedTopicById(topicId)
  if (topic === undefined) return undefined
  if (topic.name !== created.name && !hasFeature({ formatLevel }, "storage"))
    return `topic ${topicId} is named ${topic.name}, but ${created.name} in the checkpoint`
  if (topic.partitions.length > partitions.length) return `topic ${topicId} has fewer partitions in the checkpoint`
  for (const { partition, highWatermark, logStartOffset } of topic.partitions) {
    const later = partitions[partition]!.highWatermark
    if (partitions[partition]!.logStartOffset < logStartOffset) {
      return `the log start of partition ${partition} of topic ${topicId} is lower in the checkpoint`
    }
    if (later < highWatermark)
      return `partition ${partition} of topic ${topicId} ends earlier in the checkpoint, at ${later}`
  }
  return undefined
}

/**
 * Returns an effect for each resource whose configs differ in the checkpoint. Topics that the log state does not know
 * yet are left out.
 */
const configuredBy = (state: MutableLogState, { topics, configs }: StateImage): ReadonlyArray<LogEffect> => {
  const later = new Map<string, Configured>()
  const add = (resource: ConfigResource, all: Configs): void => {
    later.set(keyOfResource(resource), { kind: "configured", resource, configs: all })
  }
  for (const { resource } of state.configs.values()) add(resource, [])
  for (const each of configs) add(each.resource, [...each.configs])
  for (const { created } of topics) {
    if (state.topicById(created.topicId) !== undefined) add({ type: "topic", name: created.topicId }, created.configs)
  }
  return [...later.values()].filter(
    (effect) => !areSameConfigs(sortedConfigs(state.configsOf(effect.resource)), sortedConfigs(new Map(effect.configs)))
  )
}

const restoreTopicFrom = (
  state: MutableLogState,
  { created, partitions }: TopicImage,
  { grown, moved }: { readonly grown: Array<PartitionLog>; readonly moved: Array<LogStartMoved> }
): TopicLog => {
  const topic = state.storedTopicById(created.topicId) ?? new TopicLog(created, state.captures)
  topic.rename(created.name)
  topic.configure(created.configs)
  topic.growTo(partitions.length)
  for (const partition of topic.partitions) {
    const image = partitions[partition.partition]!
    if (image.highWatermark > partition.highWatermark) grown.push(partition)
    const { logStartOffset, logStartPosition: position } = image
    if (logStartOffset > partition.logStartOffset) {
      const { topicId } = created
      moved.push({ kind: "log-start-moved", topicId, partition: partition.partition, logStartOffset, position })
    }
    partition.replaceWith(image)
  }
  return topic
}
