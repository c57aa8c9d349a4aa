/**
 * Measures what one producer writes, and what its batches reveal about its settings [pure].
 *
 * A producer that keeps up sends small batches, so their usual size says nothing about its limit. The limit shows only
 * when batches end within one record of a power of two, several times, and never beyond it. With records of 1 KB:
 *
 *     largest batches          conclusion
 *     9 KB, 11 KB, 12 KB       the limit is at least 12 KB
 *     15.2 KB, five times      the limit is 16 KiB
 *
 * Rates cover the last minute. The facts about batch sizes cover the meter's whole life, because batches are rarely full.
 */
import { Schema } from "effect"
import { KiB } from "#core/model/byte-units.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { telemetryLimits } from "./limits.ts"
import { type Counting, RecentCounts } from "./recent-counts.ts"

/** Agents exchange this as JSON. */
export const ProduceLoad = Schema.Struct({
  /** The time that the rates cover. */
  seconds: Schema.Finite,
  requestsPerSecond: Schema.Finite,
  batchesPerSecond: Schema.Finite,
  recordsPerSecond: Schema.Finite,
  bytesPerSecond: Schema.Finite,
  /** The rate of the busiest partition. */
  partitionBytesPerSecond: Schema.Finite,
  partitions: Schema.Finite,
  topics: Schema.Array(Schema.String),
  /** The largest batch of several records. A single record may exceed the producer's limit. */
  batchBytesMax: Schema.Finite,
  /** The producer's limit of the batch size, or null if its batches have not revealed one. */
  batchBytesLimit: Schema.NullOr(Schema.Finite),
  /** The fewest and the most records in one request. */
  requestRecordsMin: Schema.Finite,
  requestRecordsMax: Schema.Finite,
  isCompressed: Schema.Boolean,
  isTransactional: Schema.Boolean
})
export type ProduceLoad = typeof ProduceLoad.Type

/** A meter distinguishes partitions by the identity of this object. */
export interface MeteredPartition {
  readonly topic: { readonly name: string }
}

const noCounts = () => ({
  requests: 0,
  batches: 0,
  records: 0,
  bytes: 0,
  /** The first partitions of the period. A partition that gets a large share of the batches is among them. */
  bytesByPartition: new Map<MeteredPartition, number>(),
  topics: new Set<string>()
})

type Counts = ReturnType<typeof noCounts>

/** The default of Java, kafka-python and aiokafka. No library has a smaller one. */
export const SMALL_BATCH_BYTES = 16 * KiB

/** This many full batches prove a limit. */
const FULL_BATCHES_MIN = 5
/** A batch of fewer records often ends near a power of two by chance, so it can prove only the common limit. */
const FULL_BATCH_RECORDS_MIN = 8
/** The record that did not fit may be this much larger than the average record. */
const RECORD_SIZE_SPREAD = 1.25

export class LoadMeter {
  isCompressed = false
  isTransactional = false
  readonly #recent: RecentCounts<Counts>
  #counts: Counts
  #batchBytesMax = 0
  /** The smallest power of two that no batch has exceeded, and the number of batches that have filled it. */
  #ceilingBytes = SMALL_BATCH_BYTES
  #fullBatches = 0
  #requestRecords = 0
  #requestRecordsMin = Infinity
  #requestRecordsMax = 0

  constructor(nowMs: number) {
    this.#recent = new RecentCounts(noCounts, nowMs)
    this.#counts = this.#recent.at(nowMs)
  }

  /** Call `addBatch` for each batch of a request between `beginRequest` and `endRequest`. */
  beginRequest(nowMs: number): void {
    this.#counts = this.#recent.at(nowMs)
    this.#counts.requests++
    this.#requestRecords = 0
  }

  addBatch(partition: MeteredPartition, bytes: number, records: number): void {
    const counts = this.#counts
    counts.batches++
    counts.records += records
    counts.bytes += bytes
    this.#requestRecords += records
    const { bytesByPartition, topics } = counts
    const before = bytesByPartition.get(partition)
    if (before === undefined && topics.size < telemetryLimits.meteredTopicsMax) topics.add(partition.topic.name)
    if (before !== undefined || bytesByPartition.size < telemetryLimits.meteredPartitionsMax)
      bytesByPartition.set(partition, (before ?? 0) + bytes)
    if (records > 1) this.#noteSize(bytes, records)
  }

  endRequest(): void {
    this.#requestRecordsMin = Math.min(this.#requestRecordsMin, this.#requestRecords)
    this.#requestRecordsMax = Math.max(this.#requestRecordsMax, this.#requestRecords)
  }

  /** Returns undefined if the producer has not written recently. See `RecentCounts.read`. */
  read(nowMs: number, counting?: Counting): ProduceLoad | undefined {
    const { periods, seconds, rateOf } = this.#recent.read(nowMs, counting)
    if (periods.every(({ batches }) => batches === 0)) return undefined
    const partitions = [...new Set(periods.flatMap(({ bytesByPartition }) => [...bytesByPartition.keys()]))]
    const rates = partitions.map((partition) => rateOf(({ bytesByPartition }) => bytesByPartition.get(partition) ?? 0))
    // A limit applies to the size before compression, or to an estimate of the size after it.
    const isLimitKnown = this.#fullBatches >= FULL_BATCHES_MIN && !this.isCompressed
    return {
      seconds,
      requestsPerSecond: rateOf(({ requests }) => requests),
      batchesPerSecond: rateOf(({ batches }) => batches),
      recordsPerSecond: rateOf(({ records }) => records),
      bytesPerSecond: rateOf(({ bytes }) => bytes),
      partitionBytesPerSecond: Math.max(...rates),
      partitions: partitions.length,
      topics: [...new Set(periods.flatMap(({ topics }) => [...topics]))],
      batchBytesMax: this.#batchBytesMax,
      batchBytesLimit: isLimitKnown ? this.#ceilingBytes : null,
      requestRecordsMin: this.#requestRecordsMin,
      requestRecordsMax: this.#requestRecordsMax,
      isCompressed: this.isCompressed,
      isTransactional: this.isTransactional
    }
  }

  #noteSize(bytes: number, records: number): void {
    if (bytes > this.#batchBytesMax) this.#batchBytesMax = bytes
    if (bytes > this.#ceilingBytes) {
      this.#ceilingBytes = 2 ** Math.ceil(Math.log2(bytes))
      this.#fullBatches = 0
    }
    const hasRoom = bytes + (RECORD_SIZE_SPREAD * (bytes - BATCH_HEADER_BYTES)) / records <= this.#ceilingBytes
    if (!hasRoom && (records >= FULL_BATCH_RECORDS_MIN || this.#ceilingBytes === SMALL_BATCH_BYTES)) this.#fullBatches++
  }
}

/** Combines the loads that one producer puts on different partitions, as several agents or connections have seen them. */
export const sumOfLoads = (loads: ReadonlyArray<ProduceLoad>): ProduceLoad => {
  const sum = (valueOf: (load: ProduceLoad) => number): number => loads.reduce((all, each) => all + valueOf(each), 0)
  const max = (valueOf: (load: ProduceLoad) => number): number =>
    loads.reduce((most, each) => Math.max(most, valueOf(each)), -Infinity)
  const batchBytesMax = max((each) => each.batchBytesMax)
  const limitBytes = max(({ batchBytesLimit }) => batchBytesLimit ?? -1)
  return {
    seconds: max(({ seconds }) => seconds),
    requestsPerSecond: sum(({ requestsPerSecond }) => requestsPerSecond),
    batchesPerSecond: sum(({ batchesPerSecond }) => batchesPerSecond),
    recordsPerSecond: sum(({ recordsPerSecond }) => recordsPerSecond),
    bytesPerSecond: sum(({ bytesPerSecond }) => bytesPerSecond),
    partitionBytesPerSecond: max(({ partitionBytesPerSecond }) => partitionBytesPerSecond),
    partitions: sum(({ partitions }) => partitions),
    topics: [...new Set(loads.flatMap(({ topics }) => topics))].toSorted(),
    batchBytesMax,
    batchBytesLimit: limitBytes >= batchBytesMax ? limitBytes : null,
    requestRecordsMin: -max(({ requestRecordsMin }) => -requestRecordsMin),
    requestRecordsMax: max(({ requestRecordsMax }) => requestRecordsMax),
    isCompressed: loads.some(({ isCompressed }) => isCompressed),
    isTransactional: loads.some(({ isTransactional }) => isTransactional)
  }
}

export const meanBatchBytesOf = (load: ProduceLoad): number => load.bytesPerSecond / load.batchesPerSecond

/**
 * Returns whether the producer's requests never grow, although they have room. A producer that does not wait sends a
 * larger request whenever a response is late.
 */
export const hasFixedRequests = (load: ProduceLoad): boolean =>
  load.requestRecordsMin === load.requestRecordsMax && load.batchBytesLimit === null
