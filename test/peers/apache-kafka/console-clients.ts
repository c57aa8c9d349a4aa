/**
 * Runs Kafka's console producer and console consumer. The consumer reports each record's partition and offset.
 *
 * Both tools work with delimited text. The producer ends a record at a line feed, so this module rejects records that
 * contain one. The consumer uses control characters as separators.
 */
import { type ConsumedRecord, type InputRecord } from "../record-frames.ts"
import { kafkaTool } from "./kafka.ts"

const keySeparator = "\u001f"
const recordSeparator = "\u001e"

export async function consoleProduce(options: {
  readonly bootstrap: string
  readonly topic: string
  readonly records: readonly InputRecord[]
  readonly deadlineMs: number
}): Promise<void> {
  const parts: Buffer[] = []
  for (const { key, value } of options.records) {
    if (key.includes(0x0a) || value.includes(0x0a)) throw new Error("the console producer cannot send a line feed")
    parts.push(key, Buffer.from(keySeparator), value, Buffer.from("\n"))
  }
  const args = ["--bootstrap-server", options.bootstrap, "--topic", options.topic]
  args.push("--reader-property", "parse.key=true", "--reader-property", `key.separator=${keySeparator}`)
  args.push("--command-property", "enable.idempotence=true", "--command-property", "acks=all")
  const input = Buffer.concat(parts)
  const { stderr } = await kafkaTool("console-producer", args, { deadlineMs: options.deadlineMs, input })
  // The tool exits with 0 even if records failed, and reports the failures only on stderr.
  if (stderr.includes("ERROR")) throw new Error(`console-producer: ${stderr.slice(0, 1_000)}`)
}

/** Reads `count` records, either from the start of one partition or from a group's committed offsets. */
export async function consoleConsume(options: {
  readonly bootstrap: string
  readonly topic: string
  readonly from: { readonly partition: number } | { readonly group: string }
  readonly count: number
  readonly isolation?: "read_committed"
  readonly deadlineMs: number
}): Promise<ConsumedRecord[]> {
  const args = ["--bootstrap-server", options.bootstrap, "--topic", options.topic]
  if (options.isolation !== undefined) args.push("--isolation-level", options.isolation)
  const { from } = options
  if ("group" in from) args.push("--group", from.group, "--from-beginning")
  else args.push("--partition", String(from.partition), "--offset", "earliest")
  args.push("--max-messages", String(options.count))
  args.push("--timeout-ms", String(Math.min(options.deadlineMs, 30_000)))
  for (const property of [
    "print.partition=true",
    "print.offset=true",
    "print.key=true",
    `key.separator=${keySeparator}`,
    `line.separator=${recordSeparator}`
  ]) {
    args.push("--formatter-property", property)
  }
  const { stdout } = await kafkaTool("console-consumer", args, { deadlineMs: options.deadlineMs })
  return split(stdout, recordSeparator).map((record) => {
    const [partition, offset, key, value] = split(record, keySeparator)
    if (key === undefined || value === undefined) throw new Error(`console-consumer: ${record.toString()}`)
    return { partition: fieldNumber(partition), offset: fieldNumber(offset), key, value }
  })
}

function fieldNumber(field: Buffer | undefined): number {
  return Number(/^(?:Partition|Offset):(\d+)$/.exec(field?.toString() ?? "")?.[1] ?? Number.NaN)
}

function split(bytes: Buffer, separator: string): Buffer[] {
  const pieces: Buffer[] = []
  let from = 0
  for (let at = bytes.indexOf(separator); at >= 0; at = bytes.indexOf(separator, from)) {
    pieces.push(bytes.subarray(from, at))
    from = at + separator.length
  }
  if (from < bytes.length) pieces.push(bytes.subarray(from))
  return pieces
}
