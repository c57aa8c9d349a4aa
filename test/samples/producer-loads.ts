/** Builds the load of a producer by passing its batches through a real meter. */
import { LoadMeter, type ProduceLoad } from "#core/telemetry/produce-load.ts"

export interface Writes {
  readonly requestsPerSecond: number
  /** The number of records in consecutive batches. The list repeats. */
  readonly records: ReadonlyArray<number>
  readonly recordBytes?: number
  /** The requests go to these partitions in turn. */
  readonly partitions?: number
  readonly seconds?: number
}

export const loadOf = (
  writes: Writes,
  flags: Partial<Pick<LoadMeter, "isCompressed" | "isTransactional">> = {}
): ProduceLoad => {
  const { requestsPerSecond, records, recordBytes = 1_010, partitions = 1, seconds = 10 } = writes
  const places = Array.from({ length: partitions }, () => ({ topic: { name: "orders" } }))
  const meter = Object.assign(new LoadMeter(0), flags)
  for (let request = 0; request < requestsPerSecond * seconds; request++) {
    const count = records[request % records.length]!
    meter.beginRequest((1_000 * request) / requestsPerSecond)
    meter.addBatch(places[request % partitions]!, 61 + count * recordBytes, count)
    meter.endRequest()
  }
  return meter.read(seconds * 1_000)!
}
