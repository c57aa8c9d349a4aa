/**
 * A binary-safe framing for the records that tests get from external client programs.
 *
 * A consuming peer writes one frame per record to its standard output:
 *
 *   partition SP offset SP key-bytes SP value-bytes LF key value LF      (kcat: -f '%p %o %K %S\n%k%s\n')
 *
 * The lengths come first, so keys and values may contain any byte. A length of -1 (null) is read as an empty buffer.
 */

export interface InputRecord {
  readonly key: Buffer
  readonly value: Buffer
}

export interface ConsumedRecord extends InputRecord {
  readonly partition: number
  readonly offset: number
}

/** The topic on which a client program works. */
export interface TopicTask {
  readonly bootstrap: string
  readonly topic: string
  readonly deadlineMs: number
}

const lineFeed = 0x0a
const headerBytesMax = 100

/** Parses a consuming peer's output. Fails at the first malformed frame, and reports its position. */
export function decodeFrames(bytes: Buffer): ConsumedRecord[] {
  const records: ConsumedRecord[] = []
  let at = 0
  while (at < bytes.length) {
    const headerEnd = bytes.indexOf(lineFeed, at)
    if (headerEnd < 0 || headerEnd - at > headerBytesMax) throw new Error(`no header of a record at byte ${at}`)
    const fields = bytes.subarray(at, headerEnd).toString().split(" ").map(Number)
    const [partition, offset, keyBytes, valueBytes] = fields
    if (partition === undefined || offset === undefined || keyBytes === undefined || valueBytes === undefined) {
      throw new Error(`the header of a record at byte ${at} has ${fields.length} fields, not 4`)
    }
    const keyStart = headerEnd + 1
    const valueStart = keyStart + Math.max(0, keyBytes)
    const valueEnd = valueStart + Math.max(0, valueBytes)
    if (bytes[valueEnd] !== lineFeed) throw new Error(`the record at byte ${at} does not end where its lengths say`)
    records.push({
      partition,
      offset,
      key: bytes.subarray(keyStart, valueStart),
      value: bytes.subarray(valueStart, valueEnd)
    })
    at = valueEnd + 1
  }
  return records
}

/**
 * Compares the keyed records that one producer sent, in order, with the records that a consumer read. Returns a
 * description of the first difference.
 *
 * Returns undefined if each record was read once and unchanged, all records of a key are in one partition, each
 * partition has its records in the order in which they were sent, and its offsets are 0, 1, 2, ….
 */
export function difference(sent: readonly InputRecord[], read: readonly ConsumedRecord[]): string | undefined {
  if (read.length !== sent.length) return `${sent.length} records were sent and ${read.length} were read`
  const partitionOf = new Map<string, number>()
  const queues = new Map<number, ConsumedRecord[]>()
  for (const record of read) {
    const key = record.key.toString("latin1")
    const known = partitionOf.get(key)
    if (known !== undefined && known !== record.partition) {
      return `key ${key} is in partition ${known} and in partition ${record.partition}`
    }
    partitionOf.set(key, record.partition)
    const queue = queues.get(record.partition) ?? []
    if (record.offset !== queue.length) {
      return `partition ${record.partition}: offset ${record.offset} where ${queue.length} was due`
    }
    queue.push(record)
    queues.set(record.partition, queue)
  }
  const next = new Map<number, number>()
  for (const [index, record] of sent.entries()) {
    const partition = partitionOf.get(record.key.toString("latin1"))
    if (partition === undefined) return `record ${index}: nothing was read with key ${record.key.toString("latin1")}`
    const at = next.get(partition) ?? 0
    next.set(partition, at + 1)
    const got = queues.get(partition)?.[at]
    if (got === undefined) return `record ${index} is missing at offset ${at} of partition ${partition}`
    if (!got.key.equals(record.key)) return `record ${index}: another key at offset ${at} of partition ${partition}`
    if (!got.value.equals(record.value))
      return `record ${index}: another value at offset ${at} of partition ${partition}`
  }
  return undefined
}
