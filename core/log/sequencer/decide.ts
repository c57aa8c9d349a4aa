/**
 * Decides the commands of one entry [pure]: it turns them into effects for the log and results for their senders. This
 * file has the rules for most commands, and the `*-rules.ts` files have the others. The sequencer calls it.
 *
 * Invariants:
 * - The effects and results are valid only for the given log state, and only once an entry with these effects occupies
 *   the next slot of the log. Deciding does not modify the log state. The sequencer's log state changes only when the
 *   entry is applied, as on every other agent.
 * - The commands of one entry are decided in order, and each sees the effects of the earlier ones.
 * - A segment's result is derived from its effect alone, so a retried commit gets the original result however late it
 *   arrives.
 */
import { limits } from "#core/model/limits.ts"
import { changesBucketSet } from "../features/placement/topic-moves.ts"
import { logLimits } from "../limits.ts"
import {
  type ResultByKind,
  type ResultOf,
  type ChangeGroup,
  type ChangeSecurity,
  type BatchSummary,
  type Command,
  type CommitOffsets,
  type Conditional,
  type Configure,
  type ConfigureTopics,
  type CreatePartitions,
  type CreateTopic,
  type DeleteRecords,
  type DeleteTopic,
  type GroupCommand,
  isCommitBatches,
  isGroupCommand,
  type NoteIndexFlushed,
  type RaiseFormat,
  type RemoveOffsets,
  type UpkeepCommand
} from "../format/command.ts"
import { type GroupChanged, type LogEffect, type OffsetsCommitted, type OffsetsRemoved } from "../format/effect.ts"
import { configDigest } from "../features/conditional/config-digest.ts"
import { type Rewrite } from "../features/rewrites/format.ts"
import { type MutableLogState } from "../state/log-state.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { hasRoomForOffsets, hasRoomForRecords } from "../features/groups/group-limits.ts"
import { keepTopic, purgeTopic, restoreTopic } from "../features/topics/kept-topic-rules.ts"
import { type DecideContext } from "./decide-context.ts"
import { commitInline } from "../features/inline/inline-commit-rules.ts"
import { packRuns, confirmPack } from "../features/inline/feature.ts"
import { claimProducers, dueCopiedOffsets, isOutdatedRollback } from "../features/ownership/mirror-rules.ts"
import { endRecoveredTransaction } from "./recovery-rules.ts"
import { commitSegment } from "../features/segments/segment-rules.ts"
import { abandonRegion, confirmCopies } from "../features/risks/feature.ts"
import { deleteSnapshot, requestSnapshot, settlePendingSnapshot } from "../features/snapshots/feature.ts"
import { decideTransaction } from "../features/transactions/transaction-rules.ts"
import { splitByTopic } from "../format/command-check.ts"
import { type LogTimes } from "../tail/log-clock.ts"
import { StateOverlay } from "../state/state-overlay.ts"
import { areSameConfigs } from "../state/resource-configs.ts"
import { NO_PRODUCER } from "../features/transactions/format.ts"
import { advanceFeed } from "../features/feeds/feature.ts"
import { takeName, vacateName } from "../features/ownership/name-rules.ts"
import { decideOffsetMapCommand } from "../features/offset-maps/feature.ts"
import { isPromotionResource } from "../features/ownership/topic-ownership.ts"
import { decodeOwnership } from "#core/model/mirror-config.ts"
import {
  conflictsWithEvacuation,
  endMove,
  isEvacuated,
  listSharedRanges
} from "../features/placement/placement-rules.ts"
import { allocateProducerIds } from "../features/producers/feature.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export type CommandResult = ResultByKind[keyof ResultByKind]

interface Decided {
  /** The effects for one entry. It is empty if nothing changes. */
  readonly effects: ReadonlyArray<LogEffect>
  /** One result for each command, in the same order. */
  readonly results: ReadonlyArray<CommandResult>
}

interface DecideOptions extends LogTimes {
  /** The entries that `entriesNeeded` listed, by seq. */
  readonly entries?: ReadonlyMap<number, Uint8Array>
  /**
   * True during a recovery. A recovery commits mirrored runs even if the topic is not a mirror topic in the restored
   * log. The only requirement is then that the run starts at the end of its partition.
   */
  readonly isRecovery?: boolean
  /** The default is the limit for the smallest agents, or the highest possible limit during a recovery. */
  readonly offsetsMax?: number
  /** A recovery accepts every transactional batch, and every batch without a producer id, except these. */
  readonly omitted?: ReadonlySet<BatchSummary>
}

const NO_ENTRIES: ReadonlyMap<number, Uint8Array> = new Map()

/**
 * Decides the commands. Throws if an entry that `entriesNeeded` listed is missing from `options.entries`, or does not
 * contain the expected segment commit.
 */
export const decide = (state: MutableLogState, commands: ReadonlyArray<Command>, options: DecideOptions): Decided => {
  const { entries = NO_ENTRIES, isRecovery = false } = options
  const nowMs = Math.max(options.nowMs, state.timeMs)
  const databaseMs = Math.min(options.databaseMs ?? nowMs, nowMs)
  const reportedMs = options.reportedMs ?? nowMs
  const context: DecideContext = {
    overlay: new StateOverlay(state),
    effects: [],
    markerCount: 0,
    inlineBytes: 0,
    inlineBatches: 0,
    nowMs,
    databaseMs,
    reportedMs,
    entries,
    offsetsMax: options.offsetsMax ?? (isRecovery ? logLimits.offsetsCeiling : logLimits.offsetsMax),
    isRecovery,
    omitted: options.omitted
  }
  settlePendingSnapshot(context, state)
  const results = commands.map((command) => decideCommand(context, command))
  if (context.effects.length === 0) return { results, effects: [] }
  return { results, effects: [...timesPassed(state, context, options.uncountedMs ?? 0), ...context.effects] }
}

/**
 * Returns the effects that only advance the log's clocks. These effects come first in the entry, because the other
 * effects depend on the clocks when they are applied.
 */
const timesPassed = (
  state: MutableLogState,
  { nowMs, databaseMs, effects, isRecovery }: DecideContext,
  uncountedMs: number
): ReadonlyArray<LogEffect> => {
  const passed: Array<LogEffect> = []
  // Other effects carry only the database's time. The log's time must therefore be recorded explicitly if it is ahead
  // of the database's time, or if no entry has advanced it for a while.
  const isLate = nowMs - state.timeMs >= logLimits.timeNotedMs
  // A segment that is newer than the log's time is evidence of lost rows, so a pack must advance that time too.
  const hasPack = !isRecovery && effects.some(({ kind }) => kind === "runs-packed")
  // A recovery compares the start of a move with the creation times of segments, to recognize old copies.
  const hasMove = !isRecovery && effects.some((effect) => changesBucketSet(state, effect))
  if (databaseMs < nowMs || isLate || hasPack || hasMove) passed.push(timeEffectOf(nowMs))
  if (hasFeature(state, "producerClock") && uncountedMs >= logLimits.producerTimeStepMs) {
    passed.push({ kind: "time-passed", elapsedMs: uncountedMs })
  }
  return passed
}

/**
 * Returns the seqs of the entries that must be read from the database before these commands can be decided. These
 * entries hold the original results of retried commits, and are no longer in memory. The list is almost always empty.
 * Trimming never reaches these entries.
 */
export const entriesNeeded = (state: MutableLogState, commands: ReadonlyArray<Command>): ReadonlyArray<number> => {
  const needed = new Set<number>()
  for (const command of commands) {
    if (!isCommitBatches(command)) continue
    const seq = state.segments.entryNeeded(command.segmentId)
    if (seq !== undefined) needed.add(seq)
  }
  return [...needed]
}

/** Returns the result for a coordinator whose epoch has ended. */
export const deposedResultFor = ({ kind }: GroupCommand): ResultOf<GroupCommand> => {
  if (kind === "stage-offsets") return { result: "deposed", ...NO_PRODUCER }
  return kind === "commit-offsets" ? { result: "deposed", unknown: [] } : { result: "deposed" }
}

const decideCommand = (context: DecideContext, command: Command): CommandResult => {
  if (isGroupCommand(command) && command.epoch !== context.overlay.epoch) return deposedResultFor(command)
  switch (command.kind) {
    case "commit-segment":
      return commitSegment(context, command)
    case "commit-inline":
      return commitInline(context, command)
    case "create-topic":
      return createTopic(context, command)
    case "delete-topic":
      return deleteTopic(context, command)
    case "restore-topic":
      return restoreTopic(context, command)
    case "purge-topic":
      return purgeTopic(context, command)
    case "create-partitions":
      return createPartitions(context, command)
    case "allocate-producer-ids":
      return { first: allocateProducerIds(context, limits.producerIdBlock), count: limits.producerIdBlock }
    case "change-group":
      return changeGroup(context, command)
    case "commit-offsets":
      return commitOffsets(context, command)
    case "remove-offsets":
      return removeOffsets(context, command)
    case "configure-topics":
      return configureTopics(context, command)
    case "configure":
      return configure(context, command)
    case "change-security":
      return changeSecurity(context, command)
    case "delete-records":
      return deleteRecords(context, command)
    case "conditional":
      return conditional(context, command)
    case "raise-format":
      return raiseFormat(context, command)
    case "end-recovered-transaction":
      return endRecoveredTransaction(context, command)
    case "confirm-copies":
      return confirmCopies(context, command)
    case "abandon-region":
      return abandonRegion(context, command)
    case "request-snapshot":
      return requestSnapshot(context, command)
    case "settle-snapshot":
      return { result: "done" }
    case "delete-snapshot":
      return deleteSnapshot(context, command)
    case "claim-producers":
      return claimProducers(context, command)
    case "advance-feed":
      return advanceFeed(context, command)
    case "page-jumps":
    case "mark-fed-offsets":
    case "skip-late-records":
      return decideOffsetMapCommand(context, command)
    default:
      return "seenSeq" in command ? decideTransaction(context, command) : decideUpkeep(context, command)
  }
}

const decideUpkeep = (context: DecideContext, command: UpkeepCommand): CommandResult => {
  switch (command.kind) {
    case "indexed":
      return noteIndexFlushed(context, command)
    case "rewrite":
      return rewrite(context, command)
    case "end-move":
      return endMove(context, command)
    case "list-shared-ranges":
      return listSharedRanges(context, command)
    case "pack-runs":
      return packRuns(context, command)
    case "confirm-pack":
      return confirmPack(context, command)
    case "note-time":
      return noteTime(context)
  }
}

/** An empty offset commit carries the time in a form that every version can read. */
export const timeEffectOf = (nowMs: number): LogEffect => {
  return { kind: "offsets-committed", groupId: "", offsets: [], committedAtMs: nowMs }
}

const noteTime = ({ effects, nowMs }: DecideContext): ResultByKind["note-time"] => {
  effects.push(timeEffectOf(nowMs))
  return { result: "noted" }
}

/** Decides the inner command if all conditions are met. The inner command is never a `conditional` itself. */
const conditional = (context: DecideContext, { conditions, command }: Conditional): ResultOf<Conditional> => {
  const { overlay } = context
  const isMet = conditions.every(({ resource, digest }) => {
    const isGone = resource.type === "topic" && overlay.topic(resource.name) === undefined
    return configDigest(isGone ? [] : overlay.configsOf(resource)) === digest
  })
  return { inner: isMet ? (decideCommand(context, command) as ResultOf<typeof command>) : undefined }
}

/**
 * Creates a topic. If the topic id has been used before, the result is `exists`, unless this is a retry of the same
 * command.
 */
const createTopic = (context: DecideContext, command: CreateTopic): ResultOf<CreateTopic> => {
  const { overlay, effects, databaseMs } = context
  const { topicId, name, partitions, configs } = command
  const live = overlay.topic(topicId)
  if (live !== undefined) return { result: live.name === name ? "created" : "exists", topicId }
  if (overlay.isTopicIdUsed(topicId)) return { result: "exists", topicId }
  const named = overlay.topicNamed(name)
  if (named !== undefined) return { result: "exists", topicId: named.topicId }
  const colliding = overlay.topicColliding(name)
  if (colliding !== undefined) return { result: "collides", topicId: colliding.topicId }
  if (isEvacuated(context, pinnedRegionOf(new Map(configs)))) return { result: "evacuated", topicId }
  if (!takeName(context, name, decodeOwnership(new Map(configs)))) return { result: "exists", topicId }
  overlay.createTopic(command)
  effects.push({ kind: "topic-created", topicId, name, partitions, configs, createdAtMs: databaseMs })
  return { result: "created", topicId }
}

const deleteTopic = (context: DecideContext, { topicId, mayBeDone }: DeleteTopic): ResultOf<DeleteTopic> => {
  const { overlay, effects } = context
  const topic = overlay.topic(topicId)
  if (topic === undefined) return { result: mayBeDone && overlay.isTopicDeleted(topicId) ? "deleted" : "unknown" }
  if (overlay.snapshots.includes(topicId)) return { result: "in-snapshot" }
  vacateName(context, topic)
  keepTopic(context, topicId)
  overlay.deleteTopic(topic)
  effects.push({ kind: "topic-deleted", topicId })
  return { result: "deleted" }
}

const createPartitions = (
  { overlay, effects }: DecideContext,
  command: CreatePartitions
): ResultOf<CreatePartitions> => {
  const { topicId, partitions, mayBeDone } = command
  const topic = overlay.topic(topicId)
  if (topic === undefined) return { result: "unknown", partitions: 0 }
  if (mayBeDone && partitions === topic.partitionCount) return { result: "created", partitions }
  if (partitions <= topic.partitionCount) return { result: "not-more", partitions: topic.partitionCount }
  topic.partitionCount = partitions
  effects.push({ kind: "partitions-created", topicId, partitions })
  return { result: "created", partitions }
}

const noteIndexFlushed = (
  { overlay, effects }: DecideContext,
  { throughSeq }: NoteIndexFlushed
): ResultOf<NoteIndexFlushed> => {
  if (throughSeq <= overlay.indexedSeq || throughSeq > overlay.appliedSeq) return { result: "behind" }
  if (throughSeq >= overlay.firstUnpackedSeq) return { result: "behind" }
  overlay.indexedSeq = throughSeq
  effects.push({ kind: "indexed", throughSeq })
  return { result: "indexed" }
}

/**
 * Decides one step of a rewrite. If two buckets stored different bytes under the same key, the rewrite's new segments
 * must never be read, so the rewrite is dropped.
 */
const rewrite = ({ overlay, effects }: DecideContext, command: Rewrite): ResultOf<Rewrite> => {
  if (!hasFeature(overlay, "storage")) return { result: "later" }
  const standing = overlay.rewrites.take(command.step)
  if (standing === "due") effects.push({ kind: "rewrite-stepped", step: command.step })
  if (standing !== "differs") return { result: standing === "due" || standing === "repeated" ? "done" : standing }
  const dropped = { name: "dropped", planId: command.step.planId } as const
  if (overlay.rewrites.take(dropped) === "due") effects.push({ kind: "rewrite-stepped", step: dropped })
  return { result: "differs" }
}

const changeGroup = ({ overlay, effects, databaseMs }: DecideContext, command: ChangeGroup): ResultOf<ChangeGroup> => {
  const { groupId, records, ends } = command
  if (!hasRoomForRecords(overlay.groups, command)) return { result: "full" }
  const effect: GroupChanged = { kind: "group-changed", groupId, records, ends, changedAtMs: databaseMs }
  if (ends) overlay.transactions.discardStaged(groupId)
  overlay.groups.change(effect)
  effects.push(effect)
  return { result: "changed" }
}

const commitOffsets = (
  { overlay, effects, databaseMs, offsetsMax }: DecideContext,
  command: CommitOffsets
): ResultOf<CommitOffsets> => {
  const { groupId } = command
  const unknown: Array<number> = []
  const known = command.offsets.filter((offset, index) => {
    const isKnown = overlay.hasPartition(offset)
    if (!isKnown) unknown.push(index)
    return isKnown
  })
  const offsets = command.copy === undefined ? known : dueCopiedOffsets(overlay, { groupId, ...command.copy }, known)
  if (offsets.length === 0) return { result: "committed", unknown }
  if (!hasRoomForOffsets(overlay.groups, offsetsMax, groupId, offsets)) return { result: "full", unknown: [] }
  const effect: OffsetsCommitted = { kind: "offsets-committed", groupId, offsets, committedAtMs: databaseMs }
  overlay.transactions.discardStaged(groupId, offsets)
  overlay.groups.commit(effect)
  effects.push(effect)
  return { result: "committed", unknown }
}

const removeOffsets = ({ overlay, effects }: DecideContext, command: RemoveOffsets): ResultOf<RemoveOffsets> => {
  const { groupId, committedByMs, includesStaged = false } = command
  const isStaged = overlay.transactions.findStaged(groupId, command.offsets)
  const committed = overlay.groups.get(groupId)?.offsets
  const offsets = command.offsets.filter(({ topicId, partition }) => {
    if (isStaged({ topicId, partition })) return includesStaged
    const known = committed?.get(topicId, partition)
    return known !== undefined && known.committedAtMs <= committedByMs
  })
  if (offsets.length === 0) return { result: "removed" }
  const effect: OffsetsRemoved = { kind: "offsets-removed", groupId, offsets }
  overlay.transactions.discardStaged(groupId, offsets)
  overlay.groups.remove(effect)
  effects.push(effect)
  return { result: "removed" }
}

const configureTopics = (context: DecideContext, command: ConfigureTopics): ResultOf<ConfigureTopics> => {
  const all = splitByTopic(command)
  for (const { resource, before, after } of all) {
    if (context.overlay.topic(resource.name) === undefined) return { result: "unknown" }
    const configs = context.overlay.configsOf(resource)
    if (!areSameConfigs(configs, before) && !areSameConfigs(configs, after)) return { result: "changed" }
  }
  if (all.some((each) => isOutdatedRollback(context.overlay, each) || conflictsWithEvacuation(context, each)))
    return { result: "changed" }
  for (const each of all) configure(context, each)
  return { result: "configured" }
}

const configure = (context: DecideContext, command: Configure): ResultOf<Configure> => {
  const { overlay, effects } = context
  const { resource, before, after } = command
  if (resource.type === "topic" && overlay.topic(resource.name) === undefined) return { result: "unknown" }
  const configs = overlay.configsOf(resource)
  if (areSameConfigs(configs, after)) return { result: "configured" }
  if (!areSameConfigs(configs, before) || conflictsWithEvacuation(context, command)) return { result: "changed" }
  // A promotion checks the limit before it seals its topics, because it cannot be undone after that.
  const isNew = resource.type !== "topic" && before.length === 0 && !isPromotionResource(resource)
  if (isNew && overlay.configuredCount >= limits.configResourcesMax) return { result: "full" }
  overlay.configure(resource, after)
  effects.push({ kind: "configured", resource, configs: after })
  return { result: "configured" }
}

const changeSecurity = (
  { overlay, effects }: DecideContext,
  { table, changes }: ChangeSecurity
): ResultOf<ChangeSecurity> => {
  if (!hasFeature(overlay, "security")) return { result: "too-early" }
  const stored = overlay.securityTable(table)
  const open = changes.filter(({ key, after }) => stored.get(key) !== after)
  if (open.length === 0) return { result: "changed" }
  if (open.some(({ key, before }) => stored.get(key) !== before)) return { result: "conflict" }
  const rows = open.map(({ key, after }) => [key, after] as const)
  const { count, bytes } = stored.sizeWith(rows)
  if (count > logLimits.securityRowsMax[table] || bytes > logLimits.securityTableBytesMax) return { result: "full" }
  stored.change(rows)
  effects.push({ kind: "security-changed", table, rows })
  return { result: "changed" }
}

const deleteRecords = ({ overlay, effects }: DecideContext, { starts }: DeleteRecords): ResultOf<DeleteRecords> => ({
  starts: starts.map(({ topicId, partition: index, offset, position }) => {
    const partition = overlay.topic(topicId)?.partition(index)
    if (partition === undefined) return { result: "unknown", logStartOffset: -1 }
    if (offset > partition.nextOffset) return { result: "beyond", logStartOffset: partition.logStartOffset }
    if (offset > overlay.snapshots.logStartMaxOf(topicId, index)) {
      return { result: "in-snapshot", logStartOffset: partition.logStartOffset }
    }
    if (offset > partition.logStartOffset) {
      partition.logStartOffset = offset
      effects.push({ kind: "log-start-moved", topicId, partition: index, logStartOffset: offset, position })
    }
    return { result: "deleted", logStartOffset: partition.logStartOffset }
  })
})

const raiseFormat = ({ overlay, effects }: DecideContext, { level }: RaiseFormat): ResultOf<RaiseFormat> => {
  if (level > overlay.formatLevel) {
    overlay.formatLevel = level
    effects.push({ kind: "format-raised", level })
  }
  return { result: "raised" }
}
