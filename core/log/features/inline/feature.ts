/**
 * Writes transaction markers as inline runs, and decides packs [pure]. It is part of decide.ts. See format.ts.
 */
import { limits } from "#core/model/limits.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { buildMarker, markReplicated, writeSequenceRange } from "#core/records/transaction-marker.ts"
import { logLimits } from "../../limits.ts"
import { type BatchSummary } from "../../format/command.ts"
import { type CommittedRun } from "../../format/effect.ts"
import { type ConfirmPack, type PackRuns, type PackRunsResult } from "./format.ts"
import { type ProducerIdentity, type TopicPartition, type TransactionOutcome } from "../transactions/format.ts"
import { transactionRangeOf } from "../../state/producer-states.ts"
import { type DecideContext } from "../../sequencer/decide-context.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export interface Marker extends ProducerIdentity {
  readonly outcome: TransactionOutcome
  /** The default is the database's time. */
  readonly timestampMs?: number
}

/** Returns whether this entry, and the memory for inline runs, have room for this many more markers. */
export const hasRoomForMarkers = ({ overlay, markerCount }: DecideContext, count: number): boolean =>
  count === 0 ||
  (markerCount + count <= logLimits.markersPerEntry && overlay.unwrittenBytes < logLimits.unpackedBytesMax)

/**
 * Appends the marker to each partition, as one `runs-inlined` effect. A deleted topic that can still be restored gets
 * the marker too, so that a restore brings back the transaction's real outcome.
 *
 * Each stored marker states the sequences of the transaction's batches, from which a recovery restores the transaction.
 * A recovery's own abort markers state none, because they do not show how the transaction really ended.
 */
export const writeMarkers = (context: DecideContext, marker: Marker, places: ReadonlyArray<TopicPartition>): void => {
  const { overlay, databaseMs } = context
  const { producerId, producerEpoch, outcome, timestampMs = databaseMs } = marker
  const template = buildMarker({ producerId, producerEpoch, outcome, timestampMs })
  const hasRanges = !context.isRecovery || outcome === "committed"
  const transaction = { kind: "marker", outcome } as const
  const batches: ReadonlyArray<BatchSummary> = [
    { offsetCount: 1, maxTimestampMs: timestampMs, producerId, producerEpoch, baseSequence: -1, transaction }
  ]
  const bytes = Buffer.alloc(places.length * template.length)
  const runs: Array<CommittedRun> = []
  for (const { topicId, partition: index } of places) {
    const partition = overlay.storedPartition(topicId, index)
    // A marker would shift the offsets of a mirror topic, which must equal those of its source.
    if (partition === undefined || overlay.isMirrored(topicId)) continue
    const byteOffset = runs.length * template.length
    const stored = bytes.subarray(byteOffset, byteOffset + template.length)
    const baseOffset = partition.nextOffset
    template.copy(stored)
    const startOffset = partition.transactionStartOf(producerId)
    const hasRange = hasRanges && startOffset !== undefined
    writeSequenceRange(stored, hasRange ? transactionRangeOf(partition.producer(producerId)) : undefined)
    if (hasRange && outcome === "committed" && hasFeature(overlay, "lostCopies")) {
      const range = { topicId, partition: index, baseOffset: startOffset, nextOffset: baseOffset }
      // The log state no longer shows where deleted batches were stored.
      if (startOffset >= partition.logStartOffset && overlay.soleRegionsOf(range).length === 0) markReplicated(stored)
    }
    partition.addMarker(marker)
    const place = { topicId, partition: index, byteOffset, byteLength: stored.length, crc: crc32c(stored) }
    runs.push({ ...place, timestampType: "create", batches, baseOffset, excluded: [] })
  }
  if (runs.length === 0) return
  const used = bytes.subarray(0, runs.length * template.length)
  context.markerCount += runs.length
  overlay.addInlineBytes(used.length)
  context.effects.push({ kind: "runs-inlined", appendTimeMs: databaseMs, bytes: used, runs })
}

export const packRuns = ({ overlay, effects, nowMs }: DecideContext, command: PackRuns): PackRunsResult => {
  const { pack, deferredBytes: bytes } = command
  if (pack.firstSeq !== overlay.firstUnpackedSeq || pack.throughSeq > overlay.appliedSeq) return { result: "overtaken" }
  const isInHorizon =
    pack.createdAtMs + limits.orphanHorizonMs >= nowMs &&
    pack.createdAtMs <= nowMs + logLimits.segmentAheadMaxMs &&
    overlay.isCommittable(pack.createdAtMs)
  if (!isInHorizon) return { result: "too-late" }
  overlay.pack(pack)
  effects.push({ kind: "runs-packed", pack })
  if (bytes !== undefined) {
    const deferred = { segmentId: pack.segmentId, createdAtMs: pack.createdAtMs, bucketSet: pack.bucketSet, bytes }
    overlay.deferPack(deferred)
    effects.push({ kind: "pack-deferred", ...deferred })
  }
  return { result: "packed" }
}

export const confirmPack = ({ overlay, effects }: DecideContext, command: ConfirmPack): { result: "confirmed" } => {
  if (overlay.isDeferred(command.segmentId)) effects.push({ ...command, kind: "pack-written" })
  return { result: "confirmed" }
}
