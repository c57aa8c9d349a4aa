/**
 * Marks partitions whose source may have dropped a tombstone before the mirror copied the tombstone. The deleted key
 * would then keep its value in the mirror topic.
 *
 * Kafka keeps a tombstone for at least `delete.retention.ms` after it has removed the key's older records. So a gap in
 * the source's offsets can hide a tombstone for a copied record only if both the mirror topic and the last copied
 * record are older than `delete.retention.ms`. The mark only means that a tombstone may have been missed. `meridian
 * mirror verify` compares the keys (deleted-keys.ts), and then removes the mark or keeps it.
 */
import { Effect } from "effect"
import { type Fetched } from "#core/client/reading/reader.ts"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { linkOf } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices, type OpenMirror } from "../mirror-services.ts"
import { updateLinks } from "../ownership/topic-changes.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { loadRunAt } from "../verify/verify.ts"
import { effectiveConfigOf } from "../mirrored-topic.ts"

export const isUnverified = (topic: TopicState): boolean =>
  linkOf(topic)?.unverifiedEnds.some((offset) => offset > 0) === true

/** Returns the offset below which a tombstone may have been missed, or 0. */
export const unverifiedEndOf = ({ topic, partition }: PartitionState): number =>
  linkOf(topic)?.unverifiedEnds[partition] ?? 0

export const missedTombstonesText = (mirror: string, topic: string): string =>
  `the source may have dropped tombstones before they were copied, so deleted keys may live on here: check with \`meridian mirror verify ${mirror} --topic ${topic}\`, or copy the topic again with \`meridian mirror restart ${mirror} --topic ${topic}\``

/**
 * Marks the partition as unverified if a gap in the fetched offsets may hide a tombstone. The function must be called
 * before the batches are written. `startOffset` is the offset at which mirroring started.
 */
export const markIfTombstonesMissed = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  { state, startOffset }: { readonly state: PartitionState; readonly startOffset: number },
  fetched: Fetched
): Effect.fn.Return<void, Failure> {
  const copyStart = Math.max(startOffset, state.logStartOffset)
  if (fetched.fromOffset <= copyStart || !hasGap(fetched) || fetched.nextOffset <= unverifiedEndOf(state)) return
  const nowMs = mirror.log.databaseMs()
  const retentionMs = sourceTombstoneRetentionOf(mirror, state.topic)
  const createdAtMs = linkOf(state.topic)?.createdAtMs ?? 0
  if (Math.max(0, nowMs - createdAtMs) < retentionMs) return
  // Producers may set any timestamp, so a timestamp in the future does not prove that the record is recent.
  const isRecent = (timeMs: number): boolean => timeMs <= nowMs && nowMs - timeMs < retentionMs
  const lastOffset = state.highWatermark - 1
  if (lastOffset >= copyStart && isRecent((yield* loadRunAt(mirror, state, lastOffset)).maxTimestampMs)) return
  // One mark covers all offsets up to the source's high watermark, so that further gaps below it need no log entry.
  const endOffset = Math.max(fetched.highWatermark, fetched.nextOffset)
  yield* changeUnverifiedEnd(mirror, state, (current) => Math.max(current, endOffset))
})

/** Stores the result of a search for deleted keys that has covered all offsets below `endOffset`. */
export const recordKeyCheck = (
  services: MirrorServices,
  state: PartitionState,
  { endOffset, hasDeletedKeys }: { readonly endOffset: number; readonly hasDeletedKeys: boolean }
): Effect.Effect<void, Failure> =>
  changeUnverifiedEnd(services, state, (current) => {
    if (hasDeletedKeys) return Math.max(current, endOffset)
    return current <= endOffset ? 0 : current
  })

const hasGap = ({ batches, fromOffset }: Fetched): boolean => {
  let [expectedOffset, found] = [fromOffset, false]
  batchHeader.walkBatches(batches, (at) => {
    const [baseOffset, offsets] = [batchHeader.baseOffset(batches, at), batchHeader.offsetCount(batches, at)]
    found ||= baseOffset > expectedOffset || batchHeader.recordCount(batches, at) < offsets
    expectedOffset = baseOffset + offsets
  })
  return found
}

const RETENTION = "delete.retention.ms"

/**
 * Returns the source's `delete.retention.ms`. Returns 0 if the mirror does not copy that config, because the source's
 * value is then unknown.
 */
const sourceTombstoneRetentionOf = ({ document, log }: OpenMirror, topic: TopicState): number =>
  document.settings?.[RETENTION] === undefined && isIncluded(document.followSettings, RETENTION)
    ? effectiveConfigOf(log.state, topic).compaction.deleteRetentionMs
    : 0

const changeUnverifiedEnd = (
  { log }: MirrorServices,
  { topic, partition }: PartitionState,
  change: (current: number) => number
): Effect.Effect<void, Failure> =>
  updateLinks(log, [topic], ({ unverifiedEnds: before }) => {
    const after = Array.from({ length: Math.max(before.length, partition + 1) }, (_, index) => before[index] ?? 0)
    after[partition] = change(after[partition]!)
    return { unverifiedEnds: after }
  })
