/**
 * Checks the effects of an entry against the log state, before the entry is appended and before it is applied [pure].
 */
import { limits } from "#core/model/limits.ts"
import { crc32c } from "#core/records/crc32c.ts"
import {
  type CommittedRun,
  type LogEffect,
  type LogStartMoved,
  type OffsetsCommitted,
  type RunsInlined,
  type CommitEffect,
  type Configured
} from "../format/effect.ts"
import { FORMAT_LEVEL, hasFeature } from "../format/format-level.ts"
import { type Pack } from "../features/inline/format.ts"
import { type SnapshotEffect } from "../features/snapshots/format.ts"
import { assertStep } from "../features/rewrites/rewrite-check.ts"
import { type RewriteStep } from "../features/rewrites/format.ts"
import { applyTransactionEffect } from "./apply-transaction.ts"
import { checkPack } from "../features/inline/inline-runs.ts"
import { type MutableLogState } from "./log-state.ts"
import { type PartitionOverlay } from "./partition-overlay.ts"
import { type RiskEffect } from "../features/risks/format.ts"
import { StateOverlay } from "./state-overlay.ts"

/**
 * Throws if the effects are inconsistent with the log state. The function only checks invariants, and does not repeat
 * the sequencer's decisions.
 */
export const checkEffects = (state: MutableLogState, seq: number, effects: ReadonlyArray<LogEffect>): void => {
  const overlay = new StateOverlay(state)
  for (const [index, effect] of effects.entries()) {
    if (effect.kind === "runs-packed") checkPack(state, effect.pack)
    checkEffect(overlay, seq, effect)
    if (effect.kind !== "topic-kept") continue
    const next = effects[index + 1]
    check(
      next?.kind === "topic-deleted" && next.topicId === effect.topicId,
      "a kept topic must be deleted by the next effect"
    )
  }
}

function check(condition: boolean, message: string): asserts condition {
  if (!condition) throw new Error(message)
}

const checkGenesis = (overlay: StateOverlay, clusterId: string, seq: number): void => {
  check(seq === 1 && overlay.clusterId === undefined, "only the first entry may be a genesis")
  overlay.clusterId = clusterId
}

const checkEffect = (overlay: StateOverlay, seq: number, effect: LogEffect): void => {
  switch (effect.kind) {
    case "genesis":
      return checkGenesis(overlay, effect.clusterId, seq)
    case "topic-created":
    case "topic-deleted":
    case "topic-kept":
    case "topic-restored":
    case "topic-purged":
      return checkTopic(overlay, effect)
    case "partitions-created":
      return checkGrowth(overlay, effect)
    case "producer-ids-allocated":
      check(effect.first === overlay.nextProducerId && effect.count > 0, "producer ids overlap or leave a gap")
      overlay.nextProducerId = effect.first + effect.count
      return
    case "segment-committed":
      check(effect.blockOffsets.length <= limits.segmentBlocksMax, `too many blocks: ${effect.blockOffsets.length}`)
      return checkCommit(overlay, effect)
    case "inline-committed":
    case "inline-declined":
    case "runs-inlined":
    case "runs-packed":
      return checkInline(overlay, effect)
    case "producer-initialized":
    case "transaction-extended":
    case "transaction-ended":
    case "transactional-ids-expired":
      check(!("atMs" in effect) || isTime(effect.atMs), "a transaction's time is out of range")
      return applyTransactionEffect(overlay, effect, seq)
    case "segment-at-risk":
    case "copies-confirmed":
    case "region-abandoned":
      return checkRisk(overlay, effect)
    case "epoch-begun":
      return check(effect.holder.name.length > 0, "an epoch has no sequencer")
    case "indexed":
      return checkIndexed(overlay, effect.throughSeq, seq)
    case "rewrite-stepped":
      return checkStep(overlay, effect.step)
    case "snapshot-requested":
    case "snapshot-taken":
    case "snapshot-removed":
      return checkSnapshot(overlay, effect)
    case "group-changed":
      return check(isTime(effect.changedAtMs) && effect.changedAtMs >= 0, "a group's time is out of range")
    case "offsets-committed":
      return checkOffsets(overlay, effect)
    case "pack-deferred":
    case "pack-written":
    case "offsets-removed":
    case "security-changed":
    case "producers-claimed":
    case "move-ended":
    case "shared-ranges-listed":
    case "feed-advanced":
    case "jumps-paged":
    case "late-records-carried":
      return
    case "configured":
      return checkConfigured(overlay, effect)
    case "log-start-moved":
      return checkLogStart(overlay, effect)
    case "time-passed":
      return check(effect.elapsedMs > 0 && isTime(effect.elapsedMs), "an elapsed time is out of range")
    case "format-raised":
      return checkFormat(overlay, effect.level)
  }
}

const checkConfigured = (overlay: StateOverlay, { resource: { type, name } }: Configured): void =>
  check(type !== "topic" || overlay.topic(name) !== undefined, `configured topic ${name} does not exist`)

const checkFormat = (overlay: StateOverlay, level: number): void => {
  check(level <= FORMAT_LEVEL, newerLevel(level))
  check(level > overlay.formatLevel, `format level ${level} after ${overlay.formatLevel}`)
  overlay.formatLevel = level
}

const checkTopic = (overlay: StateOverlay, effect: Extract<LogEffect, { readonly kind: `topic-${string}` }>): void => {
  const { topicId } = effect
  if ("name" in effect) check(overlay.topicColliding(effect.name) === undefined, `topic name ${effect.name} is taken`)
  switch (effect.kind) {
    case "topic-created":
      check(!overlay.isTopicIdUsed(topicId), `topic id ${topicId} is used again`)
      check(isPartitionCount(effect.partitions), `invalid partition count ${effect.partitions}`)
      return overlay.createTopic(effect)
    case "topic-deleted": {
      const topic = overlay.topic(topicId)
      check(topic !== undefined, `deleted topic ${topicId} does not exist`)
      check(!overlay.snapshots.includes(topicId), `deleted topic ${topicId} is in a snapshot`)
      return overlay.deleteTopic(topic)
    }
    case "topic-kept":
      check(effect.untilMs >= effect.deletedAtMs, "a grace period ends before it starts")
      check(overlay.topic(topicId) !== undefined, `kept topic ${topicId} does not exist`)
      return overlay.keepTopic(topicId)
    case "topic-restored": {
      const kept = overlay.keptTopic(topicId)
      check(kept !== undefined, `restored topic ${topicId} is not kept`)
      check(isTime(effect.restoredAtMs), "a topic's time is out of range")
      return overlay.restoreTopic(kept, effect)
    }
    case "topic-purged":
      check(overlay.keptTopic(topicId) !== undefined, `purged topic ${topicId} is not kept`)
      return overlay.purgeTopic(topicId)
  }
}

const checkGrowth = (overlay: StateOverlay, { topicId, partitions }: { topicId: string; partitions: number }): void => {
  const topic = overlay.topic(topicId)
  check(topic !== undefined, `grown topic ${topicId} does not exist`)
  check(isPartitionCount(partitions) && partitions > topic.partitionCount, "invalid new partition count")
  topic.partitionCount = partitions
}

const checkCommit = (overlay: StateOverlay, effect: CommitEffect): void => {
  check(!overlay.hasSegment(effect.segmentId), `segment ${effect.segmentId} is committed again`)
  check(isTime(effect.createdAtMs) && isTime(effect.appendTimeMs), "a segment's times are out of range")
  check(effect.appendTimeMs >= 0, "a segment's append time is before 1970")
  overlay.addSegment(effect)
  const moment = { seq: overlay.appliedSeq + 1, atMs: effect.appendTimeMs }
  for (const run of effect.runs) {
    check(run.baseOffset < 0 || overlay.isCommittable(effect.createdAtMs), "a segment is too old to be committed")
    checkRun(overlay.topic(run.topicId)?.partition(run.partition), run)
    overlay.transactions.noteRun(run, moment)
  }
}

const checkInline = (
  overlay: StateOverlay,
  effect: Extract<LogEffect, { readonly kind: `inline-${string}` | `runs-${string}` }>
): void => {
  switch (effect.kind) {
    case "inline-committed":
      checkCommit(overlay, effect)
      return checkInlineBytes(overlay, effect)
    case "inline-declined":
      check(!overlay.hasSegment(effect.segmentId), `inline commit ${effect.segmentId} is declined again`)
      return overlay.decline(effect.segmentId)
    case "runs-inlined":
      return checkMarkers(overlay, effect)
    case "runs-packed":
      return checkPackedRange(overlay, effect.pack)
  }
}

const checkMarkers = (overlay: StateOverlay, effect: RunsInlined): void => {
  check(
    isTime(effect.appendTimeMs) && effect.bytes.length > 0,
    "inline runs have no bytes, or their time is out of range"
  )
  checkInlineBytes(overlay, effect)
  for (const run of effect.runs) checkRun(overlay.storedPartition(run.topicId, run.partition), run)
}

const checkInlineBytes = (overlay: StateOverlay, { bytes, runs }: Pick<RunsInlined, "bytes" | "runs">): void => {
  overlay.addInlineBytes(bytes.length)
  for (const run of runs) {
    const stored = bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength)
    check(stored.length === run.byteLength && crc32c(stored) === run.crc, "an inline run does not match its bytes")
  }
}

const checkPackedRange = (overlay: StateOverlay, pack: Pack): void => {
  const { firstSeq, throughSeq } = pack
  const isNext = firstSeq === overlay.firstUnpackedSeq && firstSeq <= throughSeq && throughSeq <= overlay.appliedSeq
  check(isNext, `a pack of seq ${firstSeq} to ${throughSeq}, but the inline runs start at ${overlay.firstUnpackedSeq}`)
  check(overlay.isCommittable(pack.createdAtMs), "a pack is too old to be committed")
  overlay.pack(pack)
}

const checkRisk = (overlay: StateOverlay, effect: RiskEffect): void => {
  if (effect.kind === "segment-at-risk") {
    const { segmentId } = effect.segment
    check(overlay.hasSegment(segmentId), `segment ${segmentId} is at risk, but is not committed`)
    return overlay.risks.add(segmentId)
  }
  const { segmentIds } = effect.kind === "copies-confirmed" ? effect : effect.abandonment
  const mayBeLocal = effect.kind === "region-abandoned" && hasFeature(overlay, "lostCopies")
  for (const segmentId of segmentIds)
    check(overlay.risks.end(segmentId) || mayBeLocal, `segment ${segmentId} is not at risk`)
}

const checkIndexed = (overlay: StateOverlay, throughSeq: number, seq: number): void => {
  check(
    throughSeq > overlay.indexedSeq && throughSeq < seq,
    `index pages through seq ${throughSeq}, after ${overlay.indexedSeq}`
  )
  check(throughSeq < overlay.firstUnpackedSeq, "inline runs must be packed before they are indexed")
  overlay.indexedSeq = throughSeq
}

const checkStep = (overlay: StateOverlay, step: RewriteStep): void => {
  assertStep(step)
  check(overlay.rewrites.take(step) === "due", `rewrite ${step.planId} cannot be ${step.name}`)
}

const checkSnapshot = (overlay: StateOverlay, effect: SnapshotEffect): void => {
  for (const { topicId } of effect.kind === "snapshot-requested" ? effect.topics : []) {
    check(overlay.topic(topicId) !== undefined, `topic ${topicId} of a snapshot does not exist`)
  }
  overlay.changeSnapshots(effect)
}

const newerLevel = (level: number): string =>
  `the log has format level ${level}, but this release reads only up to level ${FORMAT_LEVEL}: run the newer release`

const checkOffsets = (overlay: StateOverlay, { offsets, committedAtMs }: OffsetsCommitted): void => {
  check(isTime(committedAtMs) && committedAtMs >= 0, "an offset's time is out of range")
  const lost = offsets.find((offset) => !overlay.hasPartition(offset))
  check(lost === undefined, `an offset of partition ${lost?.partition} of topic ${lost?.topicId}, which does not exist`)
}

const checkLogStart = (overlay: StateOverlay, effect: LogStartMoved): void => {
  const { topicId, partition: index, logStartOffset } = effect
  const partition = overlay.topic(topicId)?.partition(index)
  check(partition !== undefined, `log start of partition ${index} of topic ${topicId}, which does not exist`)
  check(
    logStartOffset > partition.logStartOffset && logStartOffset <= partition.nextOffset,
    `log start ${logStartOffset} of partition ${index} of topic ${topicId}, after ${partition.logStartOffset}`
  )
  partition.logStartOffset = logStartOffset
}

const isPartitionCount = (count: number): boolean => count >= 1 && count <= limits.partitionsPerTopicMax

/**
 * Returns whether the time is in the supported range, in which the difference between two times is an exact integer.
 */
const isTime = (timeMs: number): boolean => Math.abs(timeMs) <= limits.timestampMsMax

const checkRun = (partition: PartitionOverlay | undefined, run: CommittedRun): void => {
  if (run.baseOffset < 0) return check(run.excluded.length === run.batches.length, "accepted batches have no offset")
  if (partition?.nextOffset !== run.baseOffset) {
    const place = `partition ${run.partition} of topic ${run.topicId}`
    check(partition !== undefined, `records for ${place}, which does not exist`)
    throw new Error(`offset ${run.baseOffset} for ${place}, expected ${partition.nextOffset}`)
  }
  let excludedAt = 0
  for (let index = 0; index < run.batches.length; index += 1) {
    const { offsetCount, maxTimestampMs } = run.batches[index]!
    check(isTime(maxTimestampMs), "a batch's largest timestamp is out of range")
    if (run.excluded[excludedAt]?.index === index) excludedAt += 1
    else partition.nextOffset += offsetCount
  }
  check(partition.nextOffset > run.baseOffset, "a run has an offset but no records")
}
