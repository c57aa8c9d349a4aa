/**
 * Encodes a committed segment and its runs in an entry [pure]. See format/entry.ts for the notation, and
 * format/batch-bytes.ts for the parts of a run. A run with one batch takes about 28 bytes.
 *
 *     segment      id (16 bytes), created at ms, bucket set, [acked bucket], segment bytes,
 *                  [block offset - previous block offset], append time ms - created at ms (signed), [run]
 *     run          topic, partition, byte offset - end of the previous run (signed), byte length, crc u32,
 *                  flags u8 (1: LogAppendTime, 2: has excluded batches, 4: mirrored, 8: has forwarded batches),
 *                  base offset + 1, [batch], with flag 2: [excluded], with flag 4: expected offset, [transaction],
 *                  with flag 8: [forwarded], which without flag 4 are the sequences of a carried run
 */
import {
  readBatches,
  readBlockOffsets,
  readCopied,
  readExcluded,
  readForwarded,
  writeBatches,
  writeBlockOffsets,
  writeCopied,
  writeExcluded,
  writeForwarded
} from "#core/log/format/batch-bytes.ts"
import { type EntryReader, type EntryWriter } from "#core/log/format/entry-bytes.ts"
import { type Dictionary, indexIn, readRef } from "#core/log/format/field.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentCommitted } from "./format.ts"

const FLAG_APPEND_TIME = 1
const FLAG_EXCLUDED = 2
const FLAG_COPIED = 4
const FLAG_FORWARDED = 8
const FLAGS_KNOWN = FLAG_APPEND_TIME | FLAG_EXCLUDED | FLAG_COPIED | FLAG_FORWARDED

export const writeCommitted = (
  writer: EntryWriter,
  effect: Omit<SegmentCommitted, "kind">,
  topicIds: Dictionary,
  names: Dictionary
): void => {
  writer.uuid(effect.segmentId)
  writer.varint(effect.createdAtMs)
  writer.varint(indexIn(names, effect.bucketSet))
  writer.varint(effect.ackedBuckets.length)
  for (const bucket of effect.ackedBuckets) writer.varint(indexIn(names, bucket))
  writer.varint(effect.segmentBytes)
  writeBlockOffsets(writer, effect.blockOffsets)
  writer.signed(effect.appendTimeMs - effect.createdAtMs)
  writeCommittedRuns(writer, effect.runs, effect.createdAtMs, topicIds)
}

export const writeCommittedRuns = (
  writer: EntryWriter,
  runs: ReadonlyArray<CommittedRun>,
  createdAtMs: number,
  topicIds: Dictionary
): void => {
  writer.varint(runs.length)
  let endBefore = 0
  for (const run of runs) {
    writer.varint(indexIn(topicIds, run.topicId))
    writer.varint(run.partition)
    writer.signed(run.byteOffset - endBefore)
    endBefore = run.byteOffset + run.byteLength
    writeRun(writer, run, createdAtMs)
  }
}

const writeRun = (writer: EntryWriter, run: CommittedRun, createdAtMs: number): void => {
  writer.varint(run.byteLength)
  writer.u32(run.crc)
  const { copied, carriedSequences } = run
  writer.u8(
    (run.timestampType === "append" ? FLAG_APPEND_TIME : 0) |
      (run.excluded.length > 0 ? FLAG_EXCLUDED : 0) |
      (copied === undefined ? 0 : FLAG_COPIED) |
      ((copied?.forwarded ?? carriedSequences) === undefined ? 0 : FLAG_FORWARDED)
  )
  writer.varint(run.baseOffset + 1)
  writeBatches(writer, run.batches, createdAtMs)
  if (run.excluded.length > 0) writeExcluded(writer, run.excluded)
  if (copied !== undefined) writeCopied(writer, copied)
  if (carriedSequences !== undefined) writeForwarded(writer, carriedSequences, run.baseOffset)
}

export const readCommitted = (
  reader: EntryReader,
  topicIds: ReadonlyArray<Uuid>,
  names: ReadonlyArray<string>
): SegmentCommitted => {
  const segmentId = reader.uuid("segment id")
  const createdAtMs = reader.varint("segment's creation time")
  const bucketSet = readRef(reader, names, "bucket set")
  const ackedBuckets = reader.list("acked buckets", 1, () => readRef(reader, names, "acked bucket"))
  const segmentBytes = reader.varint("segment bytes")
  const blockOffsets = readBlockOffsets(reader)
  const appendTimeMs = createdAtMs + reader.signed("append time")
  const runs = readCommittedRuns(reader, createdAtMs, topicIds)
  return {
    kind: "segment-committed",
    segmentId,
    createdAtMs,
    bucketSet,
    ackedBuckets,
    segmentBytes,
    blockOffsets,
    appendTimeMs,
    runs
  }
}

export const readCommittedRuns = (
  reader: EntryReader,
  createdAtMs: number,
  topicIds: ReadonlyArray<Uuid>
): Array<CommittedRun> => {
  const runs: Array<CommittedRun> = []
  let endBefore = 0
  for (let left = reader.count("runs", 10); left > 0; left -= 1) {
    const run = readRun(reader, topicIds, { endBefore, createdAtMs })
    endBefore = run.byteOffset + run.byteLength
    runs.push(run)
  }
  return runs
}

const readRun = (
  reader: EntryReader,
  topicIds: ReadonlyArray<Uuid>,
  before: { readonly endBefore: number; readonly createdAtMs: number }
): CommittedRun => {
  const topicId = readRef(reader, topicIds, "run's topic")
  const partition = reader.varint("run's partition")
  const byteOffset = before.endBefore + reader.signed("run's byte offset")
  if (byteOffset < 0) reader.fail("run's byte offset is below zero")
  const byteLength = reader.varint("run's byte length")
  const crc = reader.u32("run's crc")
  const flags = reader.u8("run's flags")
  if ((flags & ~FLAGS_KNOWN) !== 0) reader.fail(`run's flags ${flags} are unknown to this release`)
  const timestampType = (flags & FLAG_APPEND_TIME) === 0 ? "create" : "append"
  const baseOffset = reader.varint("run's base offset") - 1
  const batches = readBatches(reader, before.createdAtMs)
  const excluded = (flags & FLAG_EXCLUDED) === 0 ? [] : readExcluded(reader, batches.length)
  const run = { topicId, partition, byteOffset, byteLength, crc, timestampType, batches, baseOffset, excluded } as const
  if ((flags & (FLAG_COPIED | FLAG_FORWARDED)) === FLAG_FORWARDED)
    return { ...run, carriedSequences: readForwarded(reader, baseOffset) }
  if ((flags & FLAG_COPIED) === 0) return run
  return { ...run, copied: readCopied(reader, (flags & FLAG_FORWARDED) !== 0) }
}
