/**
 * Encodes the parts that log entries and commands share [pure]: batches, excluded batches and block offsets.
 * These bytes are stored in log entries, so the format must never change. See entry.ts for the
 * notation.
 *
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
 */
import { type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { type EntryReader, type EntryWriter } from "./entry-bytes.ts"
import { BATCH_RESULT_BY_ID, BATCH_RESULTS } from "./batch-result.ts"
import { type ExcludedBatch } from "./run.ts"
import {
  type BatchSummary,
  type CopiedRun,
  type ForwardedBatch,
  type TransactionRole,
  type TransactionStep
} from "#core/segment/run-summary.ts"
import { type Field } from "./field.ts"

export const writeBatches = (
  writer: EntryWriter,
  batches: ReadonlyArray<BatchSummary>,
  /** The creation time of the batches' segment. */
  createdAtMs: number
): void => {
  writer.varint(batches.length)
  for (const batch of batches) {
    writer.varint(batch.offsetCount)
    writer.signed(batch.maxTimestampMs - createdAtMs)
    writer.varint(batch.producerId + 1)
    if (batch.producerId < 0) continue
    const { transaction } = batch
    writeEpochAndOwner(writer, batch.producerEpoch + (transaction === undefined ? 0 : HAS_ROLE), batch.owner)
    if (transaction !== undefined) writeRole(writer, transaction)
    if (transaction?.kind !== "marker") writer.varint(batch.baseSequence)
  }
}

export const readBatches = (reader: EntryReader, createdAtMs: number): ReadonlyArray<BatchSummary> => {
  const count = reader.count("batches", 3)
  // Many runs have one batch, and an array that grows reserves room for 17.
  if (count === 1) return [readBatch(reader, createdAtMs)]
  const batches: Array<BatchSummary> = []
  while (batches.length < count) batches.push(readBatch(reader, createdAtMs))
  return batches
}

const readBatch = (reader: EntryReader, createdAtMs: number): BatchSummary => {
  const offsetCount = reader.varint("batch's offset count")
  const maxTimestampMs = createdAtMs + reader.signed("batch's max timestamp")
  const producerId = reader.varint("batch's producer id") - 1
  if (producerId < 0) return { offsetCount, maxTimestampMs, producerId: -1, producerEpoch: -1, baseSequence: -1 }
  const { epoch, owner } = readEpochAndOwner(reader)
  const transaction = epoch < HAS_ROLE ? undefined : readRole(reader)
  const producerEpoch = transaction === undefined ? epoch : epoch - HAS_ROLE
  const baseSequence = transaction?.kind === "marker" ? -1 : reader.varint("batch's base sequence")
  const batch =
    owner === undefined
      ? { offsetCount, maxTimestampMs, producerId, producerEpoch, baseSequence }
      : { offsetCount, maxTimestampMs, producerId, producerEpoch, baseSequence, owner }
  return transaction === undefined ? batch : { ...batch, transaction }
}

/** A flag that is added to the producer epoch if the batch belongs to a transaction. */
const HAS_ROLE = 0x10000

/** The array index is the stored number, so an index must never be reused. */
const ROLES = ["records", "records that add their partition", "committed", "aborted"] as const

const writeRole = (writer: EntryWriter, role: TransactionRole): void => {
  if (role.kind === "marker") return writer.u8(ROLES.indexOf(role.outcome))
  writer.u8(ROLES.indexOf(role.addsPartition ? "records that add their partition" : "records"))
  writer.varint(role.seenSeq)
}

const readRole = (reader: EntryReader): TransactionRole => {
  const number = reader.u8("batch's role")
  const role = ROLES[number] ?? reader.fail(`a batch's role ${number} is unknown to this release`)
  if (role === "committed" || role === "aborted") return { kind: "marker", outcome: role }
  return { kind: "records", addsPartition: role !== "records", seenSeq: reader.varint("batch's seen seq") }
}

/** A flag that is added to the 15-bit producer epoch if the next field is the producer's owner (its principal). */
const HAS_OWNER = 0x8000

export const writeEpochAndOwner = (writer: EntryWriter, epoch: number, owner: ProducerOwner): void => {
  writer.varint(owner === undefined ? epoch : epoch + HAS_OWNER)
  if (owner !== undefined) writer.varint(owner)
}

export const readEpochAndOwner = (reader: EntryReader): { readonly epoch: number; readonly owner: ProducerOwner } => {
  const epoch = reader.varint("producer's epoch")
  return (epoch & HAS_OWNER) === 0
    ? { epoch, owner: undefined }
    : { epoch: epoch - HAS_OWNER, owner: reader.varint("producer's owner") }
}

export const writeExcluded = (writer: EntryWriter, excludedBatches: ReadonlyArray<ExcludedBatch>): void => {
  writer.varint(excludedBatches.length)
  let indexBefore = -1
  for (const { index, result, baseOffset, appendTimeMs } of excludedBatches) {
    writer.varint(index - indexBefore - 1)
    writer.u8(BATCH_RESULTS[result])
    writer.varint(baseOffset + 1)
    writer.varint(appendTimeMs + 1)
    indexBefore = index
  }
}

export const readExcluded = (reader: EntryReader, batchCount: number): ReadonlyArray<ExcludedBatch> => {
  const excluded: Array<ExcludedBatch> = []
  let indexBefore = -1
  for (let left = reader.count("excluded batches", 4); left > 0; left -= 1) {
    const index = indexBefore + 1 + reader.varint("excluded batch's index")
    if (index >= batchCount) reader.fail(`excluded batch ${index} is not one of ${batchCount}`)
    const result = BATCH_RESULT_BY_ID[reader.u8("excluded batch's result")]
    if (result === undefined || result === "accepted") return reader.fail("excluded batch's result is unknown")
    const baseOffset = reader.varint("excluded batch's base offset") - 1
    const appendTimeMs = reader.varint("excluded batch's append time") - 1
    excluded.push({ index, result, baseOffset, appendTimeMs })
    indexBefore = index
  }
  return excluded
}

/** The array index is the stored number, so an index must never be reused. */
const STEP_KINDS = ["begun", "committed", "aborted"] as const

/** A flag of the run says whether it has forwarded batches. */
export const writeCopied = (writer: EntryWriter, { expectedOffset, transactions, forwarded }: CopiedRun): void => {
  writer.varint(expectedOffset)
  writeTransactions(writer, transactions, expectedOffset)
  if (forwarded !== undefined) writeForwarded(writer, forwarded, expectedOffset)
}

export const writeForwarded = (
  writer: EntryWriter,
  forwarded: ReadonlyArray<ForwardedBatch>,
  runOffset: number
): void => {
  writer.varint(forwarded.length)
  for (const batch of forwarded) {
    writer.varint(batch.producerId)
    writeEpochAndOwner(writer, batch.producerEpoch, batch.owner)
    writer.varint(batch.baseSequence)
    writer.varint(batch.offsetCount)
    writer.signed(batch.baseOffset - runOffset)
    writer.varint(batch.appendTimeMs + 1)
  }
}

export const readCopied = (reader: EntryReader, hasForwarded: boolean): CopiedRun => {
  const expectedOffset = reader.varint("run's expected offset")
  const copied = { expectedOffset, transactions: readTransactions(reader, expectedOffset) }
  return hasForwarded ? { ...copied, forwarded: readForwarded(reader, expectedOffset) } : copied
}

export const readForwarded = (reader: EntryReader, runOffset: number): ReadonlyArray<ForwardedBatch> => {
  const readBatch = (): ForwardedBatch => {
    const producerId = reader.varint("forwarded batch's producer id")
    const { epoch, owner } = readEpochAndOwner(reader)
    return {
      producerId,
      producerEpoch: epoch,
      ...(owner !== undefined && { owner }),
      baseSequence: reader.varint("forwarded batch's sequence"),
      offsetCount: reader.varint("forwarded batch's offset count"),
      baseOffset: runOffset + reader.signed("forwarded batch's offset"),
      appendTimeMs: reader.varint("forwarded batch's append time") - 1
    }
  }
  return reader.list("forwarded batches", 6, readBatch)
}

/** `baseOffset` is the first offset of the run that contains the transactions. */
const writeTransactions = (
  writer: EntryWriter,
  transactions: ReadonlyArray<TransactionStep>,
  baseOffset: number
): void => {
  writer.varint(transactions.length)
  let before = baseOffset
  for (const { kind, producerId, offset } of transactions) {
    writer.u8(STEP_KINDS.indexOf(kind))
    writer.varint(producerId)
    writer.varint(offset - before)
    before = offset
  }
}

const readTransactions = (reader: EntryReader, baseOffset: number): ReadonlyArray<TransactionStep> => {
  let before = baseOffset
  return reader.list("transactions", 3, () => {
    const number = reader.u8("transaction's step")
    const kind = STEP_KINDS[number] ?? reader.fail(`a transaction's step ${number} is unknown to this release`)
    const producerId = reader.varint("transaction's producer id")
    before += reader.varint("distance of a transaction's step")
    return { kind, producerId, offset: before }
  })
}

export const writeBlockOffsets = (writer: EntryWriter, blockOffsets: ReadonlyArray<number>): void => {
  writer.varint(blockOffsets.length)
  let blockBefore = 0
  for (const blockOffset of blockOffsets) {
    writer.varint(blockOffset - blockBefore)
    blockBefore = blockOffset
  }
}

export const readBlockOffsets = (reader: EntryReader): ReadonlyArray<number> => {
  let blockOffset = 0
  return reader.list("block offsets", 1, () => (blockOffset += reader.varint("block offset")))
}

export const blockOffsetsField: Field<ReadonlyArray<number>> = { write: writeBlockOffsets, read: readBlockOffsets }
