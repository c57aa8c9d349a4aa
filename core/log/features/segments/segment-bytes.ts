/**
 * Encodes a segment and its runs, as a command and as an effect [pure]. See format/entry.ts for the notation, and
 * format/batch-bytes.ts for the parts of a run. In an entry, a run with one batch takes about 28 bytes.
 *
 *     command      id (16 bytes), created at ms, bucket set, [acked bucket: string], segment bytes, block offsets, [run]
 *     its run      topic number in order of first occurrence (the first occurrence is followed by the 16-byte id),
 *                  partition, byte offset - end of the previous run (signed), byte length, crc u32,
 *                  flags u8 (1: LogAppendTime, 2: mirrored, 4: has forwarded batches, 8: carried over), [batch],
 *                  with flag 2: expected offset, [transaction], with flag 8: step, with flag 4: [forwarded]
 *     effect       id (16 bytes), created at ms, bucket set, [acked bucket], segment bytes,
 *                  [block offset - previous block offset], append time ms - created at ms (signed), [run]
 *     its run      topic, partition, byte offset - end of the previous run (signed), byte length, crc u32,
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
import { type RunSummary } from "#core/segment/run-summary.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { carryStepField } from "../offset-maps/carry-over.ts"
import { type CommitSegment, type SegmentCommitted } from "./format.ts"

const RUN_BYTES_MIN = 13
const RUN_APPEND_TIME = 1
const RUN_COPIED = 2
const RUN_FORWARDED = 4
const RUN_CARRIED = 8

export const writeCommit = (writer: EntryWriter, command: Omit<CommitSegment, "kind">): void => {
  writer.uuid(command.segmentId)
  writer.varint(command.createdAtMs)
  writer.string(command.bucketSet)
  writer.varint(command.ackedBuckets.length)
  for (const bucket of command.ackedBuckets) writer.string(bucket)
  writer.varint(command.segmentBytes)
  writeBlockOffsets(writer, command.blockOffsets)
  writeRunSummaries(writer, command)
}

export const writeRunSummaries = (writer: EntryWriter, command: Pick<CommitSegment, "runs" | "createdAtMs">): void => {
  writer.varint(command.runs.length)
  const topics = new Map<Uuid, number>()
  let endBefore = 0
  for (const run of command.runs) {
    const known = topics.get(run.topicId)
    writer.varint(known ?? topics.size)
    if (known === undefined) {
      writer.uuid(run.topicId)
      topics.set(run.topicId, topics.size)
    }
    writer.varint(run.partition)
    writer.signed(run.byteOffset - endBefore)
    endBefore = run.byteOffset + run.byteLength
    writer.varint(run.byteLength)
    writer.u32(run.crc)
    const { copied, carried } = run
    writer.u8(
      (run.timestampType === "append" ? RUN_APPEND_TIME : 0) |
        (copied === undefined ? 0 : RUN_COPIED) |
        ((copied?.forwarded ?? carried?.sequences) === undefined ? 0 : RUN_FORWARDED) |
        (carried === undefined ? 0 : RUN_CARRIED)
    )
    writeBatches(writer, run.batches, command.createdAtMs)
    if (copied !== undefined) writeCopied(writer, copied)
    if (carried !== undefined) carryStepField.write(writer, carried, new Map())
    if (carried?.sequences !== undefined) writeForwarded(writer, carried.sequences, 0)
  }
}

export const readCommit = (reader: EntryReader): CommitSegment => {
  const segmentId = reader.uuid("segment id")
  const createdAtMs = reader.varint("creation time")
  const bucketSet = reader.string("bucket set")
  const ackedBuckets = reader.list("acked buckets", 1, () => reader.string("acked bucket"))
  const segmentBytes = reader.varint("segment bytes")
  const blockOffsets = readBlockOffsets(reader)
  const runs = readRunSummaries(reader, createdAtMs)
  return { kind: "commit-segment", segmentId, createdAtMs, bucketSet, ackedBuckets, segmentBytes, blockOffsets, runs }
}

export const readRunSummaries = (reader: EntryReader, createdAtMs: number): ReadonlyArray<RunSummary> => {
  /** The topics that have been read so far. */
  const topicIds: Array<Uuid> = []
  let endBefore = 0
  const readRun = (): RunSummary => {
    const topic = reader.varint("run's topic")
    if (topic > topicIds.length) reader.fail(`run's topic ${topic} is not one of ${topicIds.length}`)
    if (topic === topicIds.length) topicIds.push(reader.uuid("run's topic id"))
    const topicId = topicIds[topic]!
    const partition = reader.varint("run's partition")
    const byteOffset = endBefore + reader.signed("run's byte offset")
    const byteLength = reader.varint("run's byte length")
    endBefore = byteOffset + byteLength
    const crc = reader.u32("run's crc")
    const flags = reader.u8("run's flags")
    if ((flags & ~(RUN_APPEND_TIME | RUN_COPIED | RUN_FORWARDED | RUN_CARRIED)) !== 0)
      reader.fail(`run's flags ${flags} are unknown to this release`)
    const timestampType = (flags & RUN_APPEND_TIME) === 0 ? "create" : "append"
    const batches = readBatches(reader, createdAtMs)
    const run = { topicId, partition, byteOffset, byteLength, crc, timestampType, batches } as const
    if ((flags & (RUN_COPIED | RUN_CARRIED)) === RUN_CARRIED) {
      const step = carryStepField.read(reader, [])
      return {
        ...run,
        carried: (flags & RUN_FORWARDED) === 0 ? step : { ...step, sequences: readForwarded(reader, 0) }
      }
    }
    if ((flags & RUN_COPIED) === 0) return run
    return { ...run, copied: readCopied(reader, (flags & RUN_FORWARDED) !== 0) }
  }
  return reader.list("runs", RUN_BYTES_MIN, readRun)
}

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
    writeCommittedRun(writer, run, createdAtMs)
  }
}

const writeCommittedRun = (writer: EntryWriter, run: CommittedRun, createdAtMs: number): void => {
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
  let endBefore = 0
  const readRun = (): CommittedRun => {
    const topicId = readRef(reader, topicIds, "run's topic")
    const partition = reader.varint("run's partition")
    const byteOffset = endBefore + reader.signed("run's byte offset")
    if (byteOffset < 0) reader.fail("run's byte offset is below zero")
    const byteLength = reader.varint("run's byte length")
    endBefore = byteOffset + byteLength
    const crc = reader.u32("run's crc")
    const flags = reader.u8("run's flags")
    if ((flags & ~FLAGS_KNOWN) !== 0) reader.fail(`run's flags ${flags} are unknown to this release`)
    const timestampType: CommittedRun["timestampType"] = (flags & FLAG_APPEND_TIME) === 0 ? "create" : "append"
    const baseOffset = reader.varint("run's base offset") - 1
    const batches = readBatches(reader, createdAtMs)
    const excluded = (flags & FLAG_EXCLUDED) === 0 ? [] : readExcluded(reader, batches.length)
    const run = { topicId, partition, byteOffset, byteLength, crc, timestampType, batches, baseOffset, excluded }
    if ((flags & (FLAG_COPIED | FLAG_FORWARDED)) === FLAG_FORWARDED)
      return { ...run, carriedSequences: readForwarded(reader, baseOffset) }
    if ((flags & FLAG_COPIED) === 0) return run
    return { ...run, copied: readCopied(reader, (flags & FLAG_FORWARDED) !== 0) }
  }
  return reader.list("runs", 10, readRun)
}
