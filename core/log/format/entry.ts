/**
 * Encodes and decodes one commit log entry [pure]. An entry is a list of effects with a version and a checksum.
 *
 * Invariant: `decodeEntry(encodeEntry(effects))` equals `effects`. Bytes that are truncated, damaged or from a newer
 * version throw EntryError and never produce a partial list. state-overlay.ts checks whether the effects are consistent
 * with the log state.
 *
 *     entry  version u8 = 1 · [topic id (16 bytes)] · [name: string] · [effect: kind u8, fields]
 *            · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * `[x]` is a count followed by that many x. Effects refer to topic ids, and to the names of bucket sets and buckets, by
 * their index in the first two lists. A kind's number must never be reused.
 *
 *     number  kind                    fields
 *     1       genesis                 cluster id (16 bytes)
 *     2       topic-created           topic, name, partitions, created at ms, [config: key, value]
 *     3       topic-deleted           topic
 *     4       partitions-created      topic, partitions
 *     5       producer-ids-allocated  first, count
 *     6       segment-committed       segment id (16 bytes), created at ms, bucket set, [acked bucket], segment bytes,
 *                                     [block offset - previous block offset], append time ms - created at ms (signed),
 *                                     [run]
 *     7       epoch-begun             the sequencer's name, session (16 bytes) and region
 *     8       indexed                 through seq
 *     9       group-changed           group id, changed at ms, ends u8 (0, 1),
 *                                     [record: key, u8 (0: deleted, 1: followed by the value's length and bytes)]
 *     10      offsets-committed       group id, committed at ms,
 *                                     [topic, partition, offset + 1, leader epoch + 1, metadata, expires at ms + 1]
 *     11      offsets-removed         group id, [topic, partition]
 *     12      configured              resource type u8 (0 topic, 1 broker, 2 group, 3 quota), name, configs
 *     13      format-raised           level
 *     14      time-passed             elapsed ms
 *     15      security-changed        table u8 (0 credentials, 1 ACLs),
 *                                     [row: key, u8 (0: deleted, 1: followed by the value)]
 *     20      log-start-moved         topic, partition, log start offset, byte position
 *     21      topic-kept              topic, deleted at ms, until ms
 *     22      topic-restored          topic, name, restored at ms
 *     23      topic-purged            topic
 *     27      rewrite-stepped         step (rewrite-bytes.ts)
 *     30      runs-inlined            append time ms, length and bytes, [run]
 *     31      runs-packed             pack (inline-bytes.ts)
 *     32-35   producer-initialized, transaction-extended, transaction-ended, transactional-ids-expired
 *                                     (transaction-bytes.ts)
 *     40      inline-committed        id (16 bytes), created at ms, and the fields of runs-inlined
 *     41      inline-declined         id (16 bytes), created at ms
 *     43-45   segment-at-risk, copies-confirmed, region-abandoned (risk-bytes.ts)
 *     47-49   snapshot-requested, snapshot-taken, snapshot-removed (snapshot.ts)
 *     51      move-ended              topic id (16 bytes), seq of the move's last change
 *     52      shared-ranges-listed    [topic id (16 bytes), partition, base and next offset, base and next position]
 *     55, 56  pack-deferred, pack-written (inline-bytes.ts)
 *     60      producers-claimed (producer-claim.ts)
 *     67      feed-advanced (feed.ts)
 *     70, 72  jumps-paged, late-records-carried (offset-map.ts)
 *
 *     run          topic, partition, byte offset - end of the previous run (signed), byte length, crc u32,
 *                  flags u8 (1: LogAppendTime, 2: has excluded batches, 4: mirrored, 8: has forwarded batches),
 *                  base offset + 1, [batch], with flag 2: [excluded], with flag 4: expected offset, [transaction],
 *                  with flag 8: [forwarded], which without flag 4 are the sequences of a carried run
 *     batch        offset count, max timestamp ms - segment's created at ms (signed), producer id + 1,
 *                  if producer id >= 0: epoch (plus 2^15 if the owner follows, plus 2^16 if a role follows), owner,
 *                  role, base sequence (absent for a marker)
 *     role         u8 (0 records, 1 records that add their partition, 2 commit marker, 3 abort marker),
 *                  for records: seen seq
 *     excluded     index - previous index - 1, result u8 (batch-result.ts), base offset + 1, append time ms + 1
 *     transaction  step u8 (0 begun, 1 committed, 2 aborted), producer id,
 *                  offset - previous offset (for the first step: offset - expected offset)
 *     forwarded    producer id, epoch (plus 2^15 if the owner follows), owner, base sequence, offset count,
 *                  base offset - expected offset (signed), append time ms + 1
 *
 * Numbers without a size are varints (entry-bytes.ts). A string is its length in bytes, followed by UTF-8. A run with
 * one batch takes about 28 bytes.
 *
 * An unknown version or kind stops an agent permanently. A new kind is therefore written only once its format level is
 * reached (format-level.ts), and adding a field to a kind requires a new kind.
 */
import { assert } from "#core/model/assert.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  readBatches,
  readBlockOffsets,
  readConfigs,
  readExcluded,
  readResource,
  readCopied,
  readForwarded,
  writeBatches,
  writeBlockOffsets,
  writeConfigs,
  writeExcluded,
  writeResource,
  writeCopied,
  writeForwarded
} from "./batch-bytes.ts"
import { type OffsetToCommit, SECURITY_TABLES } from "./command.ts"
import { type CommittedRun, type LogEffect, type SegmentCommitted } from "./effect.ts"
import { CRC_BYTES, type EntryReader, EntryWriter, openSealed, seal } from "./entry-bytes.ts"
import {
  type Dictionary,
  type Field,
  flag,
  indexIn,
  list,
  number,
  oneOf,
  optionalText,
  pair,
  readRef,
  record,
  text,
  topic,
  uuid
} from "./field.ts"
import { packField, deferredPackField, writtenPackField } from "./inline-bytes.ts"
import { stepField } from "../features/rewrites/rewrite-bytes.ts"
import { RISK_EFFECT_FIELDS } from "./risk-bytes.ts"
import { SNAPSHOT_EFFECT_FIELDS } from "../features/snapshots/format.ts"
import { TRANSACTION_EFFECT_FIELDS } from "./transaction-bytes.ts"
import { moveVersionField, sharedRangesField } from "../features/placement/format.ts"
import { claimsField } from "../features/ownership/feature.ts"
import { feedUpdatesField } from "../features/feeds/format.ts"
import { OFFSET_MAP_EFFECT_FIELDS } from "../features/offset-maps/format.ts"

const ENTRY_VERSION = 1

/** These numbers are stored, and must never be reused. */
const KINDS = {
  genesis: 1,
  "topic-created": 2,
  "topic-deleted": 3,
  "partitions-created": 4,
  "producer-ids-allocated": 5,
  "segment-committed": 6,
  "epoch-begun": 7,
  indexed: 8,
  "group-changed": 9,
  "offsets-committed": 10,
  "offsets-removed": 11,
  configured: 12,
  "format-raised": 13,
  "time-passed": 14,
  "security-changed": 15,
  "log-start-moved": 20,
  "topic-kept": 21,
  "topic-restored": 22,
  "topic-purged": 23,
  "rewrite-stepped": 27,
  "snapshot-requested": 47,
  "snapshot-taken": 48,
  "snapshot-removed": 49,
  "runs-inlined": 30,
  "runs-packed": 31,
  "producer-initialized": 32,
  "transaction-extended": 33,
  "transaction-ended": 34,
  "transactional-ids-expired": 35,
  "inline-committed": 40,
  "inline-declined": 41,
  "segment-at-risk": 43,
  "copies-confirmed": 44,
  "region-abandoned": 45,
  "move-ended": 51,
  "shared-ranges-listed": 52,
  "pack-deferred": 55,
  "pack-written": 56,
  "producers-claimed": 60,
  "feed-advanced": 67,
  "jumps-paged": 70,
  "late-records-carried": 72
} as const

const FLAG_APPEND_TIME = 1
const FLAG_EXCLUDED = 2
const FLAG_COPIED = 4
const FLAG_FORWARDED = 8
const FLAGS_KNOWN = FLAG_APPEND_TIME | FLAG_EXCLUDED | FLAG_COPIED | FLAG_FORWARDED

/** Encodes an entry and asserts that it is at most portLimits.entryBytesMax. The caller owns the buffer. */
export const encodeEntry = (effects: ReadonlyArray<LogEffect>): Buffer => {
  const body = new EntryWriter()
  const topicIds = new Map<string, number>()
  const names = new Map<string, number>()
  body.varint(effects.length)
  for (const effect of effects) writeEffect(body, effect, topicIds, names)
  const head = new EntryWriter()
  head.u8(ENTRY_VERSION)
  head.varint(topicIds.size)
  for (const topicId of topicIds.keys()) head.uuid(topicId)
  head.varint(names.size)
  for (const name of names.keys()) head.string(name)
  const headBytes = head.written()
  const bodyBytes = body.written()
  const entry = Buffer.allocUnsafeSlow(headBytes.length + bodyBytes.length + CRC_BYTES)
  assert(
    entry.length <= portLimits.entryBytesMax,
    `an entry must be at most ${portLimits.entryBytesMax} bytes, got ${entry.length}`
  )
  headBytes.copy(entry, 0)
  bodyBytes.copy(entry, headBytes.length)
  seal(entry)
  return entry
}

/** Throws EntryError unless the bytes are exactly one valid entry. */
export const decodeEntry = (bytes: Uint8Array): ReadonlyArray<LogEffect> => {
  const reader = openSealed(bytes, "log entry", [ENTRY_VERSION])
  const topicIds = reader.list("topic ids", 16, () => reader.uuid("topic id"))
  const names = reader.list("names", 1, () => reader.string("name"))
  const effects = reader.list("effects", 1, () => readEffect(reader, topicIds, names))
  reader.finish()
  return effects
}

type FieldsOf<Kind extends LogEffect["kind"]> = Field<Omit<Extract<LogEffect, { readonly kind: Kind }>, "kind">>

/** This codec uses plain loops for speed, because an entry can hold very many offsets. */
const offsetsCommitted: FieldsOf<"offsets-committed"> = {
  write: (writer, { groupId, committedAtMs, offsets }, topicIds) => {
    writer.string(groupId)
    writer.varint(committedAtMs)
    writer.varint(offsets.length)
    for (const { topicId, partition, offset, leaderEpoch, metadata, expiresAtMs } of offsets) {
      writer.varint(indexIn(topicIds, topicId))
      writer.varint(partition)
      writer.varint(offset + 1)
      writer.varint(leaderEpoch + 1)
      writer.string(metadata)
      writer.varint(expiresAtMs + 1)
    }
  },
  read: (reader, topicIds) => {
    const groupId = reader.string("group id")
    const committedAtMs = reader.varint("commit time")
    const offsets: Array<OffsetToCommit> = []
    for (let left = reader.count("committed offsets", 6); left > 0; left -= 1) {
      const topicId = readRef(reader, topicIds, "committed offset's topic")
      const partition = reader.varint("committed offset's partition")
      const offset = reader.varint("committed offset") - 1
      const leaderEpoch = reader.varint("committed offset's leader epoch") - 1
      const metadata = reader.string("committed offset's metadata")
      const expiresAtMs = reader.varint("committed offset's expiry") - 1
      offsets.push({ topicId, partition, offset, leaderEpoch, metadata, expiresAtMs })
    }
    return { groupId, offsets, committedAtMs }
  }
}

const runsInlined: FieldsOf<"runs-inlined"> = {
  write: (writer, { appendTimeMs, bytes, runs }, topicIds) => {
    writer.varint(appendTimeMs)
    writer.bytesOf(bytes)
    writeRuns(writer, runs, appendTimeMs, topicIds)
  },
  read: (reader, topicIds) => {
    const appendTimeMs = reader.varint("append time")
    return { appendTimeMs, bytes: reader.bytesOf("inline bytes"), runs: readRuns(reader, appendTimeMs, topicIds) }
  }
}

const inlineIdentity = record({ segmentId: uuid("inline commit's id"), createdAtMs: number("creation time") })

const inlineCommitted: FieldsOf<"inline-committed"> = {
  write: (writer, effect, topicIds) => {
    inlineIdentity.write(writer, effect, topicIds)
    runsInlined.write(writer, effect, topicIds)
  },
  read: (reader, topicIds) => ({ ...inlineIdentity.read(reader, topicIds), ...runsInlined.read(reader, topicIds) })
}

const configured = { write: writeConfigs, read: readConfigs }

/** The fields of every effect except segment-committed, whose runs are encoded relative to each other. */
const FIELDS: { readonly [Kind in Exclude<LogEffect["kind"], "segment-committed">]: FieldsOf<Kind> } = {
  ...TRANSACTION_EFFECT_FIELDS,
  ...RISK_EFFECT_FIELDS,
  ...SNAPSHOT_EFFECT_FIELDS,
  "runs-inlined": runsInlined,
  "inline-committed": inlineCommitted,
  "inline-declined": inlineIdentity,
  "runs-packed": record({ pack: packField(topic("packed topic")) }),
  "pack-deferred": deferredPackField,
  "pack-written": writtenPackField,
  genesis: record({ clusterId: uuid("cluster id") }),
  "topic-created": record({
    topicId: topic("created topic"),
    name: text("topic name"),
    partitions: number("partitions"),
    createdAtMs: number("topic's creation time"),
    configs: configured
  }),
  "topic-deleted": record({ topicId: topic("deleted topic") }),
  "topic-kept": record({
    topicId: topic("kept topic"),
    deletedAtMs: number("deletion time"),
    untilMs: number("end of the grace period")
  }),
  "topic-restored": record({
    topicId: topic("restored topic"),
    name: text("topic name"),
    restoredAtMs: number("restore time")
  }),
  "topic-purged": record({ topicId: topic("purged topic") }),
  "partitions-created": record({ topicId: topic("grown topic"), partitions: number("partitions") }),
  "producer-ids-allocated": record({ first: number("first producer id"), count: number("producer id count") }),
  "epoch-begun": record({
    holder: record({
      name: text("sequencer's name"),
      session: uuid("sequencer's session"),
      region: text("sequencer's region")
    })
  }),
  indexed: record({ throughSeq: number("indexed seq") }),
  "group-changed": record({
    groupId: text("group id"),
    changedAtMs: number("time of a group's change"),
    ends: flag("end of a group"),
    records: list("group records", 2, {
      write: (writer, [key, value]) => {
        writer.string(key)
        writer.u8(value === undefined ? 0 : 1)
        if (value !== undefined) writer.bytesOf(value)
      },
      read: (reader) => {
        const key = reader.string("group record's key")
        return [key, reader.isSet("group record") ? reader.bytesOf("group record's value") : undefined]
      }
    })
  }),
  "offsets-committed": offsetsCommitted,
  "offsets-removed": record({
    groupId: text("group id"),
    offsets: list(
      "removed offsets",
      2,
      record({ topicId: topic("removed offset's topic"), partition: number("removed offset's partition") })
    )
  }),
  configured: record({ resource: { write: writeResource, read: readResource }, configs: configured }),
  "security-changed": record({
    table: oneOf("table", SECURITY_TABLES),
    rows: list("rows", 2, pair(text("row's key"), optionalText("row's value")))
  }),
  "rewrite-stepped": record({ step: stepField }),
  "move-ended": moveVersionField,
  "shared-ranges-listed": sharedRangesField,
  "producers-claimed": claimsField,
  "feed-advanced": feedUpdatesField,
  ...OFFSET_MAP_EFFECT_FIELDS,
  "time-passed": record({ elapsedMs: number("elapsed time") }),
  "format-raised": record({ level: number("format level") }),
  "log-start-moved": record({
    topicId: topic("trimmed topic"),
    partition: number("trimmed partition"),
    logStartOffset: number("log start offset"),
    position: number("byte position")
  })
}

const writeEffect = (writer: EntryWriter, effect: LogEffect, topicIds: Dictionary, names: Dictionary): void => {
  writer.u8(KINDS[effect.kind])
  if (effect.kind === "segment-committed") return writeSegment(writer, effect, topicIds, names)
  const fields: Pick<Field<never>, "write"> = FIELDS[effect.kind]
  fields.write(writer, effect as never, topicIds)
}

const writeSegment = (writer: EntryWriter, effect: SegmentCommitted, topicIds: Dictionary, names: Dictionary): void => {
  writer.uuid(effect.segmentId)
  writer.varint(effect.createdAtMs)
  writer.varint(indexIn(names, effect.bucketSet))
  writer.varint(effect.ackedBuckets.length)
  for (const bucket of effect.ackedBuckets) writer.varint(indexIn(names, bucket))
  writer.varint(effect.segmentBytes)
  writeBlockOffsets(writer, effect.blockOffsets)
  writer.signed(effect.appendTimeMs - effect.createdAtMs)
  writeRuns(writer, effect.runs, effect.createdAtMs, topicIds)
}

const writeRuns = (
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

const KIND_BY_NUMBER = new Map<number, LogEffect["kind"]>(
  Object.entries(KINDS).map(([kind, id]) => [id, kind as LogEffect["kind"]])
)

const readEffect = (reader: EntryReader, topicIds: ReadonlyArray<Uuid>, names: ReadonlyArray<string>): LogEffect => {
  const id = reader.u8("effect kind")
  const kind = KIND_BY_NUMBER.get(id) ?? reader.fail(`effect kind ${id} is unknown to this release`)
  if (kind === "segment-committed") return readSegment(reader, topicIds, names)
  return { kind, ...FIELDS[kind].read(reader, topicIds) } as LogEffect
}

const readSegment = (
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
  const runs = readRuns(reader, createdAtMs, topicIds)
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

const readRuns = (reader: EntryReader, createdAtMs: number, topicIds: ReadonlyArray<Uuid>): Array<CommittedRun> => {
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
