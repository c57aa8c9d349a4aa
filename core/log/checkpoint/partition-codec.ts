/** Encodes a partition's producers and transactions in a checkpoint [pure]. The format is in checkpoint-body.ts. */
import { logLimits } from "../limits.ts"
import { readEpochAndOwner, writeEpochAndOwner } from "../format/batch-bytes.ts"
import { type EntryReader, type EntryWriter } from "../format/entry-bytes.ts"
import {
  ACCEPTED_COUNT_MAX,
  countAccepted,
  newProducerState,
  nextSequenceOf,
  NUMBERS_PER_BATCH,
  type ProducerState,
  sequenceCountOf
} from "../state/producer-states.ts"
import { ProducerTable } from "../state/producer-table.ts"
import { type CheckpointVersion } from "./checkpoint-chunks.ts"
import { SEQUENCE_MAX } from "../format/run.ts"
import { type StateScalars } from "../state/base-state.ts"
import { list, number, pair, record } from "../format/field.ts"
import {
  type AbortedTransaction,
  type AbortIndex,
  AbortList,
  NO_ABORT_PAGES,
  TransactionLog
} from "../state/transaction-log.ts"

export const writeProducers = (
  writer: EntryWriter,
  { highWatermark, producers }: { readonly highWatermark: number; readonly producers: ProducerTable | undefined },
  { timeMs, producerTimeMs }: Pick<StateScalars, "timeMs" | "producerTimeMs">
): void => {
  writer.varint(producers!.size)
  for (const [producerId, { epoch, owner, seenMs, batches, acceptedCount, firstSequence }] of producers!.entries()) {
    writer.varint(producerId)
    writeEpochAndOwner(writer, epoch, owner)
    writer.varint(producerTimeMs - seenMs)
    writer.varint(batches.length / NUMBERS_PER_BATCH)
    for (let at = 0; at < batches.length; at += NUMBERS_PER_BATCH) {
      writer.varint(batches[at]!)
      writer.varint(batches[at + 1]!)
      writer.varint(highWatermark - batches[at + 2]!)
      const appendTimeMs = batches[at + 3]!
      writer.varint(appendTimeMs < 0 ? 0 : timeMs - appendTimeMs + 1)
    }
    // Without batches, the count is 0. So is the first sequence below format level 6.
    writer.varint(batches.length === 0 ? firstSequence : acceptedCount)
  }
}

interface ProducerBounds extends Pick<StateScalars, "timeMs" | "producerTimeMs"> {
  readonly version: CheckpointVersion
}

export const readProducers = (reader: EntryReader, highWatermark: number, bounds: ProducerBounds): ProducerTable => {
  const producers = new ProducerTable()
  const count = reader.count("producers", bounds.version === 1 ? 4 : 5)
  if (count < 1 || count > logLimits.producersPerPartition)
    reader.fail(`invalid producer count ${count} for a partition`)
  for (let left = count; left > 0; left -= 1) {
    const producerId = reader.varint("producer id")
    if (producers.get(producerId) !== undefined) reader.fail(`producer ${producerId} occurs twice`)
    producers.insert(producerId, readProducer(reader, highWatermark, bounds))
  }
  return producers
}

const readProducer = (reader: EntryReader, highWatermark: number, bounds: ProducerBounds): ProducerState => {
  const { version, timeMs, producerTimeMs } = bounds
  const { epoch, owner } = readEpochAndOwner(reader)
  const state = newProducerState(epoch, owner)
  state.seenMs = producerTimeMs - reader.varint("producer's idle time")
  const count = reader.count("producer's batches", NUMBERS_PER_BATCH)
  if (count > logLimits.producerBatchesRemembered) reader.fail(`too many batches for one producer: ${count}`)
  let remembered = 0
  let next = -1
  for (let left = count; left > 0; left -= 1) {
    const baseSequence = reader.varint("base sequence")
    const lastSequence = reader.varint("last sequence")
    if (Math.max(baseSequence, lastSequence) > SEQUENCE_MAX) reader.fail("a sequence is above 2^31 - 1")
    if (next >= 0 && baseSequence !== next) reader.fail(`expected sequence ${next}, got ${baseSequence}`)
    next = nextSequenceOf(lastSequence)
    remembered = countAccepted(remembered, sequenceCountOf(baseSequence, lastSequence))
    const baseOffset = highWatermark - reader.varint("batch's distance")
    if (baseOffset < 0) reader.fail("a batch lies below offset 0")
    const age = reader.varint("batch's age")
    state.batches.push(baseSequence, lastSequence, baseOffset, age === 0 ? -1 : timeMs - age + 1)
  }
  // The copy has no spare capacity.
  state.batches = state.batches.slice()
  if (version === 1) state.acceptedCount = remembered
  else if (count > 0) state.acceptedCount = readAcceptedCount(reader, { count, remembered })
  else state.firstSequence = reader.varint("producer's first sequence")
  if (state.firstSequence > SEQUENCE_MAX) reader.fail(`invalid first sequence ${state.firstSequence}`)
  return state
}

/**
 * Reads the number of sequence numbers that were accepted from a producer. This count may be larger than what the
 * producer's stored batches cover only if the list of batches is full, because only then can older batches have been
 * dropped.
 */
const readAcceptedCount = (
  reader: EntryReader,
  batches: { readonly count: number; readonly remembered: number }
): number => {
  const acceptedCount = reader.varint("producer's accepted count")
  const isNoneForgotten = batches.count < logLimits.producerBatchesRemembered
  const max = isNoneForgotten ? batches.remembered : ACCEPTED_COUNT_MAX
  if (acceptedCount >= batches.remembered && acceptedCount <= max) return acceptedCount
  return reader.fail(`${acceptedCount} sequences accepted, ${batches.remembered} of them in ${batches.count} batches`)
}

const openField = list(
  "open transactions",
  2,
  pair(number("transaction's producer id"), number("transaction's first offset"))
)

const placesField = record<Omit<AbortIndex, "resident">>({
  cleanedOffset: number("end of the cleaned aborted transactions"),
  pagedOffset: number("end of the abort pages"),
  sealedCount: number("sealed aborted transactions"),
  sealedStableOffset: number("stable offset of the sealed transactions")
})

export const writeTransactions = (writer: EntryWriter, { open, aborted, aborts }: TransactionLog): void => {
  openField.write(writer, [...open], new Map())
  writer.varint(aborted.length)
  for (const { producerId, firstOffset, lastOffset } of aborted) {
    writer.varint(producerId)
    writer.varint(firstOffset)
    writer.varint(lastOffset - firstOffset)
  }
  placesField.write(writer, aborts, new Map())
}

export const readTransactions = (
  reader: EntryReader,
  highWatermark: number,
  version: CheckpointVersion
): TransactionLog => {
  const open = new Map<number, number>()
  for (const [producerId, firstOffset] of openField.read(reader, [])) {
    if (open.has(producerId) || firstOffset >= highWatermark)
      reader.fail(`invalid open transaction at offset ${firstOffset}`)
    open.set(producerId, firstOffset)
  }
  const aborted: Array<AbortedTransaction> = []
  let before = -1
  for (let left = reader.count("aborted transactions", 3); left > 0; left -= 1) {
    const producerId = reader.varint("transaction's producer id")
    const firstOffset = reader.varint("transaction's first offset")
    const lastOffset = firstOffset + reader.varint("transaction's length")
    // Several transactions can end at the same offset if a mirror skipped their transaction markers.
    if (lastOffset < before || lastOffset >= highWatermark)
      reader.fail(`invalid aborted transaction that ends at ${lastOffset}`)
    before = lastOffset
    aborted.push({ producerId, firstOffset, lastOffset })
  }
  const places = version < 8 ? NO_ABORT_PAGES : placesField.read(reader, [])
  const { sealedCount, pagedOffset, cleanedOffset, sealedStableOffset } = places
  if (sealedCount > aborted.length || Math.max(pagedOffset, cleanedOffset, sealedStableOffset) > highWatermark) {
    reader.fail("the index of aborted transactions extends beyond its partition")
  }
  const transactions = new TransactionLog(open, { ...places, resident: new AbortList(aborted) })
  return transactions.isEmpty
    ? reader.fail("a partition is flagged as having transactions, but has none")
    : transactions
}
