/**
 * Reviews the carried records after the replay. It reads them from the log, so a resumed recovery gets the same result.
 *
 * - It stores the source offsets that the progress of the carry-over does not cover (restored-ranges.ts).
 * - It lists the batches of idempotent producers that equal carried records. The lost log accepted only one of the two
 *   if the batch was a retry. Carried records have no producer id, and equal contents are no proof, so both are kept.
 */
import { Effect } from "effect"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type LateRange } from "../mirror/carry-over/late-ranges.ts"
import { readLateRange } from "../mirror/carry-over/late-records.ts"
import { buildRestoredRanges, mergeRanges } from "../mirror/carry-over/restored-ranges.ts"
import { recordFingerprintOf } from "./batch-fingerprints.ts"
import { type CarryParts } from "./carried-steps.ts"
import { offsetsText, reportDoubt } from "./doubts.ts"
import { recoveryLimits } from "./limits.ts"
import { type Checking } from "./sequence-check.ts"
import { promotionNotesOf, type Scan, visitLoggedBatches } from "./source-records.ts"
import { hasFeature } from "#core/log/format/format-level.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"

/** By fingerprint: the offset of a carried record, and whether this recovery has restored it. */
type CarriedRecords = Map<string, { readonly offset: number; readonly isNew: boolean }>

/** Records that were appended before `sinceMs` are too old to have a retry in the recovered segments. */
export const reviewCarried = Effect.fnUntraced(function* (parts: CarryParts, sinceMs: number): Checking<void> {
  const { state, recovery, carriedRanges, backupSeq } = parts
  const notes = promotionNotesOf(state)
  const isRecent = ({ segment }: RunRef): boolean => segment.appendTimeMs >= sinceMs
  for (const partition of state.topics().flatMap((topic) => (isMirrored(topic) ? [] : topic.partitions))) {
    const place = { topicId: partition.topic.topicId, partition: partition.partition }
    const note = notes.get(partition.topic)
    const { carriedOffset } = state.offsetMaps.get(place.topicId, place.partition)
    const mayHaveNew =
      carriedRanges.has(partitionKeyOf(place)) || (recovery.isResumed && (note !== undefined || carriedOffset > 0))
    if (!mayHaveNew && carriedOffset === 0) continue
    const scan = { partition, fromOffset: note?.copiedOffsets[place.partition] ?? 0, isWanted: isRecent }
    const isWanted = (run: RunRef): boolean => isRecent(run) && (mayHaveNew || run.segment.seq <= backupSeq)
    const { ranges, records } = yield* readCarried(parts, { ...scan, isWanted })
    const uncovered = ranges.filter(({ nextOffset }) => nextOffset > carriedOffset)
    if (note !== undefined && uncovered.length > 0) yield* storeRanges(parts, note.mirror, partition, uncovered)
    if (records.size > 0) yield* listRetries(parts, scan, records)
  }
})

const readCarried = Effect.fnUntraced(function* (parts: CarryParts, scan: Scan) {
  const ranges: Array<LateRange> = []
  const records: CarriedRecords = new Map()
  const cursor = new RecordCursor()
  let unreadOffset: number | undefined
  yield* visitLoggedBatches(parts, scan, (bytes, at, { segment }) => {
    const range = readLateRange(bytes, at)
    if (range === undefined) return
    ranges.push(range)
    if (records.size >= recoveryLimits.recoveryCarriedRecordsMax) unreadOffset ??= batchHeader.baseOffset(bytes, at)
    if (unreadOffset !== undefined) return
    for (cursor.open(bytes, at); cursor.next();)
      records.set(recordFingerprintOf(cursor), { offset: cursor.offset, isNew: segment.seq > parts.backupSeq })
  })
  if (unreadOffset !== undefined) {
    const offsets = offsetsText(unreadOffset, scan.partition.highWatermark)
    const text = `${offsets} may repeat retries of producers: they have too many carried-over records to compare`
    yield* reportDoubt(parts, scan.partition, text)
  }
  return { ranges: mergeRanges(ranges), records }
})

const storeRanges = Effect.fnUntraced(function* (
  parts: CarryParts,
  mirror: string,
  partition: PartitionState,
  ranges: ReadonlyArray<LateRange>
): Checking<void> {
  const command = buildRestoredRanges(parts.state, mirror, partition, ranges)
  if (command !== undefined && (yield* parts.recovery.submit(command)).result === "configured") {
    const { name } = partition.topic
    const fix = `run \`meridian mirror carry-over ${mirror} --topic ${name}\` on agents of version 0.4.0 or later`
    yield* parts.report(`${name}/${partition.partition} may lack late records of its source: ${fix}\n`)
    // Agents of version 0.3.0 ignore the ranges.
    return yield* hasFeature(parts.state, "switchedProducers") ? Effect.void : parts.requireConsent
  }
  for (const { fromOffset, nextOffset } of ranges) {
    const text = `source ${offsetsText(fromOffset, nextOffset)} are restored, but a carry-over would repeat them`
    yield* reportDoubt(parts, partition, text)
  }
})

const listRetries = Effect.fnUntraced(function* (
  parts: CarryParts,
  scan: Scan,
  carried: CarriedRecords
): Checking<void> {
  const lines: Array<string> = []
  const cursor = new RecordCursor()
  const unreadable = yield* visitLoggedBatches(parts, scan, (bytes, at, { segment }) => {
    if (batchHeader.producerId(bytes, at) < 0 || batchHeader.isTransactional(bytes, at)) return
    for (cursor.open(bytes, at); cursor.next();) {
      const equal = carried.get(recordFingerprintOf(cursor))
      if (equal === undefined || (!equal.isNew && segment.seq <= parts.backupSeq)) continue
      const offsets = offsetsText(cursor.offset, batchHeader.nextOffset(bytes, at))
      return void lines.push(
        `${offsets} may repeat the carried-over records from offset ${equal.offset}. Both are kept`
      )
    }
  })
  for (const line of [...lines, ...unreadable]) yield* reportDoubt(parts, scan.partition, line)
})
