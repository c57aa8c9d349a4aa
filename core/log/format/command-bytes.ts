/**
 * Encodes the commands and results that agents send to each other [pure].
 *
 * Invariant: a decoded command passes `assertCommand`, and a decoded result matches its command. Bytes that are
 * truncated, damaged, invalid or from a newer version throw EntryError and never produce a partial value.
 *
 * These bytes are not stored, but agents of different versions communicate during an upgrade, so the number of a
 * command kind must never be reused. Group commands have no encoding, because the coordinator runs on the sequencer's
 * agent.
 *
 *     command  version u8 = 1 · kind u8 · fields · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *     result   version u8 = 1 · kind u8 of the command · fields (result-bytes.ts) · crc u32
 *
 *     number  kind                   fields of the command
 *     1       commit-segment         segment id (16 bytes), created at ms, bucket set, [acked bucket: string],
 *                                    segment bytes, block offsets, [run]
 *     2       create-topic           topic id, name, partitions, configs
 *     3       delete-topic           topic id, flags u8 (1: mayBeDone)
 *     4       create-partitions      topic id, partitions, flags u8 (1: mayBeDone)
 *     5       allocate-producer-ids
 *     6       indexed                through seq
 *     7       configure              resource (type u8, name), configs before, configs after
 *     8       change-security        table u8, [change: key, value before, value after (encoded as in entries)]
 *     20      delete-records         [start: topic id (16 bytes), partition, offset, byte position]
 *     21      configure-topics       [change: topic id (16 bytes), configs before, configs after]
 *     22      conditional            [condition: resource, digest], kind u8 and fields of the inner command
 *     23      restore-topic          topic id, name
 *     24      purge-topic            topic id, deleted at ms
 *     29      rewrite                step (rewrite-bytes.ts)
 *     31-36   the commands of transactions (transaction-bytes.ts)
 *     37      end-transaction        the fields of number 33, and the checked seq
 *     40      commit-inline          id (16 bytes), created at ms, u8 (1: followed by the previous commit's id),
 *                                    length and bytes, [run]
 *     43      commit-segment         the fields of number 1, and the region in which the segment is at risk
 *     44-45   confirm-copies, abandon-region (risk-bytes.ts)
 *     46      abandon-region         the fields of number 45, and the number of local segment ids
 *     47-49   the commands of snapshots (snapshot.ts)
 *     51      end-move               topic id, seq of the move's last change
 *     52      list-shared-ranges     the fields of its effect (entry.ts)
 *     60      claim-producers (producer-claim.ts)
 *     67      advance-feed (feed.ts)
 *     70-72   page-jumps, mark-fed-offsets, skip-late-records (offset-map.ts)
 *
 *     run  topic number in order of first occurrence (the first occurrence is followed by the 16-byte id), partition,
 *          byte offset - end of the previous run (signed), byte length, crc u32,
 *          flags u8 (1: LogAppendTime, 2: mirrored, 8: carried over), batches, with flag 2: expected offset,
 *          transactions, with flag 8: step (offset-map.ts)
 *
 * `[x]` is a count followed by that many x. Batches, block offsets and configs are encoded as in entries (entry.ts,
 * batch-bytes.ts).
 */
import { AssertionFailed, assert } from "#core/model/assert.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { readResult, writeResult } from "./result-bytes.ts"
import {
  readBatches,
  readBlockOffsets,
  readConfigs,
  readResource,
  readCopied,
  readForwarded,
  writeBatches,
  writeBlockOffsets,
  writeConfigs,
  writeResource,
  writeCopied,
  writeForwarded
} from "./batch-bytes.ts"
import { assertCommand } from "./command-check.ts"
import {
  type ResultOf,
  type CommitSegment,
  type PlainChange,
  type RunSummary,
  SECURITY_TABLES,
  type SentCommand
} from "./command.ts"
import { type ByteSubject, EntryError, type EntryReader, EntryWriter, openSealed, seal } from "./entry-bytes.ts"
import { type Field, list, number, oneOf, optionalText, record, text, uuid } from "./field.ts"
import { stepField } from "../features/rewrites/rewrite-bytes.ts"
import { RISK_COMMAND_FIELDS } from "./risk-bytes.ts"
import { SNAPSHOT_COMMAND_FIELDS } from "../features/snapshots/format.ts"
import { TRANSACTION_COMMAND_FIELDS } from "./transaction-bytes.ts"
import { moveVersionField, sharedRangesField } from "../features/placement/format.ts"
import { claimsField } from "../features/ownership/feature.ts"
import { feedUpdatesField } from "../features/feeds/format.ts"
import { carryStepField, OFFSET_MAP_COMMAND_FIELDS } from "../features/offset-maps/format.ts"

const VERSION = 1

/** The number that identifies each command kind. A number must never be reused. */
const KINDS: Readonly<Record<SentCommand["kind"], number>> = {
  "commit-segment": 1,
  "create-topic": 2,
  "delete-topic": 3,
  "create-partitions": 4,
  "allocate-producer-ids": 5,
  indexed: 6,
  configure: 7,
  "change-security": 8,
  "delete-records": 20,
  "configure-topics": 21,
  conditional: 22,
  "restore-topic": 23,
  "purge-topic": 24,
  rewrite: 29,
  "request-snapshot": 47,
  "settle-snapshot": 48,
  "delete-snapshot": 49,
  "end-move": 51,
  "list-shared-ranges": 52,
  "claim-producers": 60,
  "advance-feed": 67,
  "page-jumps": 70,
  "mark-fed-offsets": 71,
  "skip-late-records": 72,
  "init-producer": 31,
  "extend-transaction": 32,
  "end-transaction": 33,
  "abort-transaction": 34,
  "write-abort-marker": 35,
  "expire-transactional-ids": 36,
  "commit-inline": 40,
  "confirm-copies": 44,
  "abandon-region": 45
}
/** The number of a commit with `atRiskIn`. Its result has the number of an ordinary commit. */
const COMMIT_AT_RISK = 43
/** The number of an abandonment with `localIdCount`. Its result has the number of an ordinary abandonment. */
const ABANDON_LOCAL_IDS = 46
/** The number of a transaction's end with `checkedSeq`. Its result has the number of an ordinary end. */
const END_CHECKED = 37

const KIND_BY_NUMBER = new Map(Object.entries(KINDS).map(([kind, id]) => [id, kind as SentCommand["kind"]]))

/**
 * Asserts that the command is valid, and encodes it into at most portLimits.entryBytesMax bytes. The caller owns the
 * buffer.
 */
export const encodeCommand = (command: SentCommand): Buffer => {
  assertCommand(command)
  const [id, added] = variantOf(command)
  const writer = startMessage(id)
  writeCommand(writer, command)
  if (typeof added === "string") writer.string(added)
  if (typeof added === "number") writer.varint(added)
  return finishMessage(writer)
}

/** Returns the command's number, and the optional field that this number adds to the fields of its kind. */
const variantOf = (command: SentCommand): readonly [id: number, added?: string | number] => {
  const { kind } = command
  if (kind === "commit-segment" && command.atRiskIn !== undefined) return [COMMIT_AT_RISK, command.atRiskIn]
  if (kind === "abandon-region" && command.localIdCount !== undefined) return [ABANDON_LOCAL_IDS, command.localIdCount]
  if (kind === "end-transaction" && command.checkedSeq !== undefined) return [END_CHECKED, command.checkedSeq]
  return [KINDS[kind]]
}

/** Throws EntryError unless the bytes are exactly one valid command. */
export const decodeCommand = (bytes: Uint8Array): SentCommand => {
  const reader = openMessage(bytes, "command")
  const command = readCommand(reader, reader.u8("kind"))
  reader.finish()
  try {
    assertCommand(command)
  } catch (error) {
    if (error instanceof AssertionFailed) reader.fail(error.message)
    throw error
  }
  return command
}

/**
 * Throws EntryError if the result does not match the command, for example because two different commands used the same
 * segment id.
 */
export const encodeResult = (command: SentCommand, result: ResultOf<SentCommand>): Buffer => {
  const writer = startMessage(KINDS[command.kind])
  writeResult(writer, command, result)
  return finishMessage(writer)
}

/** Throws EntryError unless the bytes are exactly one result that matches the command. */
export const decodeResult = <C extends SentCommand>(command: C, bytes: Uint8Array): ResultOf<C> => {
  const reader = openMessage(bytes, "command result")
  const kind = reader.u8("kind")
  if (kind !== KINDS[command.kind]) reader.fail(`kind ${kind} is not the result of ${command.kind}`)
  const result = readResult(reader, command)
  reader.finish()
  return result
}

const startMessage = (id: number): EntryWriter => {
  const writer = new EntryWriter()
  writer.u8(VERSION)
  writer.u8(id)
  return writer
}

const finishMessage = (writer: EntryWriter): Buffer => {
  writer.u32(0)
  const bytes = Buffer.from(writer.written())
  seal(bytes)
  assert(bytes.length <= portLimits.entryBytesMax, `at most ${portLimits.entryBytesMax} bytes, got ${bytes.length}`)
  return bytes
}

const openMessage = (bytes: Uint8Array, subject: ByteSubject): EntryReader => {
  if (bytes.length > portLimits.entryBytesMax) throw new EntryError(`${bytes.length} bytes are too many`, 0, subject)
  return openSealed(bytes, subject, [VERSION])
}

type FieldsOf<Kind extends SentCommand["kind"]> = Field<Omit<Extract<SentCommand, { readonly kind: Kind }>, "kind">>

const configs = { write: writeConfigs, read: readConfigs }
const mayBeDone: Field<boolean> = {
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => readFlag(reader)
}

const resource = { write: writeResource, read: readResource }

const PLAIN_CHANGES: ReadonlyArray<PlainChange["kind"]> = [
  "create-topic",
  "delete-topic",
  "create-partitions",
  "configure",
  "change-security",
  "delete-records"
]

const plainChange: Field<PlainChange> = {
  write: (writer, command) => {
    writer.u8(KINDS[command.kind])
    writeCommand(writer, command)
  },
  read: (reader) => {
    const id = reader.u8("kind")
    if (!PLAIN_CHANGES.some((kind) => KINDS[kind] === id)) reader.fail(`kind ${id} cannot be conditional`)
    return readCommand(reader, id) as PlainChange
  }
}

const commitInline: FieldsOf<"commit-inline"> = {
  write: (writer, command) => {
    writer.uuid(command.segmentId)
    writer.varint(command.createdAtMs)
    writer.u8(command.previousId === undefined ? 0 : 1)
    if (command.previousId !== undefined) writer.uuid(command.previousId)
    writer.bytesOf(command.bytes)
    writeRuns(writer, command)
  },
  read: (reader) => {
    const segmentId = reader.uuid("inline commit's id")
    const createdAtMs = reader.varint("creation time")
    const previousId = reader.isSet("previous commit") ? reader.uuid("previous commit's id") : undefined
    const bytes = Buffer.from(reader.bytesOf("inline bytes").buffer)
    return { segmentId, createdAtMs, previousId, bytes, runs: readRuns(reader, createdAtMs) }
  }
}

/** The fields of every command except commit-segment, whose runs are encoded relative to each other. */
const FIELDS: { readonly [Kind in Exclude<SentCommand["kind"], "commit-segment">]: FieldsOf<Kind> } = {
  ...TRANSACTION_COMMAND_FIELDS,
  ...RISK_COMMAND_FIELDS,
  ...SNAPSHOT_COMMAND_FIELDS,
  "commit-inline": commitInline,
  "create-topic": record({
    topicId: uuid("topic id"),
    name: text("topic name"),
    partitions: number("partitions"),
    configs
  }),
  "delete-topic": record({ topicId: uuid("topic id"), mayBeDone }),
  "restore-topic": record({ topicId: uuid("topic id"), name: text("topic name") }),
  "purge-topic": record({ topicId: uuid("topic id"), deletedAtMs: number("deletion time") }),
  "create-partitions": record({
    topicId: uuid("topic id"),
    partitions: number("partitions"),
    mayBeDone
  }),
  "allocate-producer-ids": record({}),
  rewrite: record({ step: stepField }),
  "end-move": moveVersionField,
  "list-shared-ranges": sharedRangesField,
  "claim-producers": claimsField,
  "advance-feed": feedUpdatesField,
  ...OFFSET_MAP_COMMAND_FIELDS,
  indexed: record({ throughSeq: number("seq") }),
  "configure-topics": record({
    changes: list("changes", 18, record({ topicId: uuid("topic id"), before: configs, after: configs }))
  }),
  configure: record({ resource, before: configs, after: configs }),
  conditional: record({
    conditions: list("conditions", 3, record({ resource, digest: text("digest") })),
    command: plainChange
  }),
  "change-security": record({
    table: oneOf("table", SECURITY_TABLES),
    changes: list(
      "changes",
      3,
      record({ key: text("row's key"), before: optionalText("value before"), after: optionalText("value after") })
    )
  }),
  "delete-records": record({
    starts: list(
      "starts",
      19,
      record({
        topicId: uuid("topic id"),
        partition: number("partition"),
        offset: number("offset"),
        position: number("byte position")
      })
    )
  })
}

const writeCommand = (writer: EntryWriter, command: SentCommand): void => {
  if (command.kind === "commit-segment") return writeCommit(writer, command)
  const fields: Pick<Field<never>, "write"> = FIELDS[command.kind]
  fields.write(writer, command as never, new Map())
}

const writeCommit = (writer: EntryWriter, command: CommitSegment): void => {
  writer.uuid(command.segmentId)
  writer.varint(command.createdAtMs)
  writer.string(command.bucketSet)
  writer.varint(command.ackedBuckets.length)
  for (const bucket of command.ackedBuckets) writer.string(bucket)
  writer.varint(command.segmentBytes)
  writeBlockOffsets(writer, command.blockOffsets)
  writeRuns(writer, command)
}

const writeRuns = (writer: EntryWriter, command: Pick<CommitSegment, "runs" | "createdAtMs">): void => {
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

const readCommand = (reader: EntryReader, id: number): SentCommand => {
  if (id === COMMIT_AT_RISK) return { ...readCommit(reader), atRiskIn: reader.string("segment's region") }
  if (id === ABANDON_LOCAL_IDS) {
    const fields = FIELDS["abandon-region"].read(reader, [])
    return { kind: "abandon-region", ...fields, localIdCount: reader.varint("number of local segment ids") }
  }
  if (id === END_CHECKED) {
    const fields = FIELDS["end-transaction"].read(reader, [])
    return { kind: "end-transaction", ...fields, checkedSeq: reader.varint("checked seq") }
  }
  const kind = KIND_BY_NUMBER.get(id) ?? reader.fail(`kind ${id} is unknown to this release`)
  if (kind === "commit-segment") return readCommit(reader)
  return { kind, ...FIELDS[kind].read(reader, []) } as SentCommand
}

/** Reads a flags byte in which only the lowest bit is defined. */
const readFlag = (reader: EntryReader): boolean => {
  const flags = reader.u8("flags")
  return flags <= 1 ? flags === 1 : reader.fail(`flags ${flags} are unknown to this release`)
}

const RUN_BYTES_MIN = 13
const RUN_APPEND_TIME = 1
const RUN_COPIED = 2
const RUN_CARRIED = 8
const RUN_FORWARDED = 4

const readCommit = (reader: EntryReader): CommitSegment => {
  const segmentId = reader.uuid("segment id")
  const createdAtMs = reader.varint("creation time")
  const bucketSet = reader.string("bucket set")
  const ackedBuckets = reader.list("acked buckets", 1, () => reader.string("acked bucket"))
  const segmentBytes = reader.varint("segment bytes")
  const blockOffsets = readBlockOffsets(reader)
  const runs = readRuns(reader, createdAtMs)
  return {
    kind: "commit-segment",
    segmentId,
    createdAtMs,
    bucketSet,
    ackedBuckets,
    segmentBytes,
    blockOffsets,
    runs
  }
}

const readRuns = (reader: EntryReader, createdAtMs: number): ReadonlyArray<RunSummary> => {
  const runs: Array<RunSummary> = []
  const topicIds: Array<Uuid> = []
  let endBefore = 0
  for (let left = reader.count("runs", RUN_BYTES_MIN); left > 0; left -= 1) {
    const run = readRun(reader, topicIds, { endBefore, createdAtMs })
    endBefore = run.byteOffset + run.byteLength
    runs.push(run)
  }
  return runs
}

const readRun = (
  reader: EntryReader,
  /** The topics that have been read so far. A new topic is appended. */
  topicIds: Array<Uuid>,
  before: { readonly endBefore: number; readonly createdAtMs: number }
): RunSummary => {
  const topic = reader.varint("run's topic")
  if (topic > topicIds.length) reader.fail(`run's topic ${topic} is not one of ${topicIds.length}`)
  if (topic === topicIds.length) topicIds.push(reader.uuid("run's topic id"))
  const topicId = topicIds[topic]!
  const partition = reader.varint("run's partition")
  const byteOffset = before.endBefore + reader.signed("run's byte offset")
  const byteLength = reader.varint("run's byte length")
  const crc = reader.u32("run's crc")
  const flags = reader.u8("run's flags")
  if ((flags & ~(RUN_APPEND_TIME | RUN_COPIED | RUN_FORWARDED | RUN_CARRIED)) !== 0)
    reader.fail(`run's flags ${flags} are unknown to this release`)
  const timestampType = (flags & RUN_APPEND_TIME) === 0 ? "create" : "append"
  const batches = readBatches(reader, before.createdAtMs)
  const run = { topicId, partition, byteOffset, byteLength, crc, timestampType, batches } as const
  if ((flags & (RUN_COPIED | RUN_CARRIED)) === RUN_CARRIED) {
    const step = carryStepField.read(reader, [])
    return { ...run, carried: (flags & RUN_FORWARDED) === 0 ? step : { ...step, sequences: readForwarded(reader, 0) } }
  }
  if ((flags & RUN_COPIED) === 0) return run
  return { ...run, copied: readCopied(reader, (flags & RUN_FORWARDED) !== 0) }
}
