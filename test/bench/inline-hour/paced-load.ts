/**
 * Idempotent producers that write incompressible batches on a fixed schedule, and consumers that compare every batch
 * with the one that was sent.
 *
 * A producer has one request in flight. A latency counts from the time at which the batch was due, so a stall also
 * shows in the batches that it has delayed.
 */
import { randomBytes } from "node:crypto"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { delay } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { recordBytes } from "../benchmark.ts"
import { checkProduced, fetched, fetchFrame, produceFrame, RawConnection } from "../raw-connection.ts"

export const PARTITIONS = 12
const PRODUCERS = 48
const BATCH_RECORDS = 32
export const BATCH_BYTES = BATCH_RECORDS * recordBytes
const FETCH = { bytesMax: 8 * 2 ** 20, waitMs: 0 }
const FETCH_PAUSE_MS = 1_000
const RETRY_PAUSE_MS = 100
const ATTEMPTS_MAX = 100
const READ_DEADLINE_MS = 60_000

export interface PacedLoad {
  /** Returns the latencies of the batches that were acknowledged since the last call. */
  readonly takeLatenciesMs: () => number[]
  readonly retries: () => number
  /** Rejects when a record is refused for good, lost, doubled or damaged. */
  readonly failure: Promise<never>
  /** Stops the producers, waits until all records are read, and returns their number. */
  readonly finish: () => Promise<number>
}

export function startPacedLoad(addresses: readonly string[], topic: string, bytesPerSecond: number): PacedLoad {
  const periodMs = (1_000 * PRODUCERS * BATCH_BYTES) / bytesPerSecond
  const unread = Array.from({ length: PRODUCERS }, (): Buffer[] => [])
  const latenciesMs: number[] = []
  const state = { isProducing: true, isComplete: false, retries: 0, records: 0 }

  const connectTo = (index: number) => {
    let connection: RawConnection | undefined
    const request = async <A>(frame: Buffer, parse: (response: Buffer) => A, attempt = 1): Promise<A> => {
      try {
        connection ??= await RawConnection.open(addresses[index % addresses.length]!)
        return parse(await connection.request(frame))
      } catch (error) {
        connection?.close()
        connection = undefined
        if (attempt === ATTEMPTS_MAX) throw error
        state.retries++
        await delay(RETRY_PAUSE_MS)
        return await request(frame, parse, attempt + 1)
      }
    }
    return { request, [Symbol.dispose]: () => connection?.close() }
  }

  const produce = async (producerId: number): Promise<void> => {
    using connection = connectTo(producerId)
    let dueMs = performance.now() + (periodMs * producerId) / PRODUCERS
    for (let baseSequence = 0; state.isProducing; baseSequence += BATCH_RECORDS, dueMs += periodMs) {
      await delay(Math.max(0, dueMs - performance.now()))
      const batch = buildBatch({
        records: randomRecords(),
        timestampMs: Date.now(),
        producerId,
        producerEpoch: 0,
        baseSequence
      })
      unread[producerId]!.push(batch)
      const partition = Math.floor((producerId * PARTITIONS) / PRODUCERS)
      await connection.request(produceFrame(topic, [{ partition, batch }], `producer-${producerId}`), checkProduced)
      latenciesMs.push(performance.now() - dueMs)
    }
  }

  /** The last fetch starts after all batches were read, so it would find a duplicate behind them. */
  const consume = async (partition: number): Promise<void> => {
    using connection = connectTo(partition)
    await delay((FETCH_PAUSE_MS * partition) / PARTITIONS)
    for (let offset = 0, isLast = false; !isLast; await delay(FETCH_PAUSE_MS)) {
      isLast = state.isComplete
      const { next, batches } = await connection.request(
        fetchFrame({ ...FETCH, topic, partition, offset }),
        (response) => {
          const found = fetched(response)
          return { next: found.next, batches: response.subarray(response.length - found.bytes) }
        }
      )
      state.records += BATCH_RECORDS * checkBatches(batches, unread)
      offset = Math.max(offset, next)
    }
  }

  const producing = Promise.all(unread.keys().map(produce))
  const consuming = Promise.all(Array.from({ length: PARTITIONS }, (_, partition) => consume(partition)))
  const failure = Promise.all([producing, consuming]).then(() => new Promise<never>(() => {}))
  return {
    takeLatenciesMs: () => latenciesMs.splice(0),
    retries: () => state.retries,
    failure,
    finish: async () => {
      state.isProducing = false
      await producing
      await until("every acknowledged batch is read", READ_DEADLINE_MS, () => unread.flat().length === 0)
      state.isComplete = true
      await consuming
      return state.records
    }
  }
}

function randomRecords(): Array<{ key: null; value: Buffer }> {
  const bytes = randomBytes(BATCH_BYTES)
  return Array.from({ length: BATCH_RECORDS }, (_, index) => ({
    key: null,
    value: bytes.subarray(index * recordBytes, (index + 1) * recordBytes)
  }))
}

/** Throws unless each batch is the oldest unread one of its producer. Returns the number of batches. */
export function checkBatches(batches: Buffer, unread: ReadonlyArray<Buffer[]>): number {
  let count = 0
  for (let rest = batches; rest.length > 0; count++) {
    const batch = rest.subarray(0, batchHeader.batchBytes(rest, 0))
    const producerId = Number(batch.readBigInt64BE(batchHeader.AT_PRODUCER_ID))
    const sent = unread[producerId]?.shift()
    if (sent?.subarray(batchHeader.AT_CRC).equals(batch.subarray(batchHeader.AT_CRC)) !== true)
      throw new Error(
        `a batch of producer ${producerId} is lost, doubled or damaged at offset ${batch.readBigInt64BE(0)}`
      )
    rest = rest.subarray(batch.length)
  }
  return count
}
