/**
 * `meridian topic produce`: writes each line of standard input as a record, once and in the order of its partition.
 *
 * The command works in rounds. A round sends the lines that have arrived during the previous round, so a typed line is
 * sent at once, and a file is sent in large batches. All lines before an invalid one are written, and none after it.
 */
import { randomInt } from "node:crypto"
import { type Cause, Effect, Queue, Stream } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { partitionOfKey } from "#core/client/partitioner.ts"
import { makeProducer, type Producer, type ProducerBatch } from "#core/client/producer.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { bytesText, plural } from "#core/model/text/formatting.ts"
import { type NewRecord } from "#core/records/build-batch.ts"
import { CODEC_BY_NAME } from "#core/records/codec-id.ts"
import { programLimits } from "../../../limits.ts"
import { CommandFailed, invalid } from "../../../process/command-failed.ts"
import { explainFileError } from "../../../process/files.ts"
import { adminCommand, explainFailure } from "../../shared/admin-client.ts"
import { printNote, report, showProgress } from "../../shared/output.ts"
import { findPlaces, noPartitionText } from "../../shared/partitions.ts"
import type { ProduceFlags } from "../flags.ts"
import { BYTE_ORDER_MARK, CR, type InputRecord, LF, parseJsonLine, parseTextLine, separatorOf } from "./formats.ts"

const { producedBatchBytes, producedLineBytesMax, producedPartitionsAtOnce, inputChunksQueued } = programLimits

export const produce = adminCommand(function* (cluster, flags: ProduceFlags) {
  const { name: topic, dryRun: isDryRun } = flags
  const partitionCount = (yield* findPlaces(cluster, topic)).length
  const parse = lineParser(flags, partitionCount)
  if (typeof parse === "string") return yield* invalid(parse)
  const codec = CODEC_BY_NAME[flags.compression === "none" ? "uncompressed" : flags.compression]
  const [producer, partitionOf] = [makeProducer(cluster), makePartitioner(partitionCount)]
  const lastOffsets = new Map<number, number>()
  let [records, lineNumber] = [0, 0]
  const summary = (): string => `${isDryRun ? "would write" : "wrote"} ${plural(records, "record")} to ${topic}`
  const sendPartition = Effect.fnUntraced(function* ([partition, own]: [number, ReadonlyArray<NewRecord>]) {
    for (const batch of batchesOf(own)) {
      const sent = { topic, partition, records: batch, timestampMs: Date.now(), codec }
      if (!isDryRun) lastOffsets.set(partition, yield* sendBatch(producer, sent))
      records += batch.length
    }
  })
  const sendLines = Effect.fnUntraced(function* (lines: ReadonlyArray<Buffer>) {
    const firstNumber = lineNumber + 1
    const parsed: Array<InputRecord> = []
    let problem: string | undefined
    for (const line of lines) {
      const record = parse(line, ++lineNumber)
      if (typeof record === "string") problem = `line ${lineNumber}: ${record}`
      else if (record !== undefined) parsed.push(record)
      if (problem !== undefined) break
    }
    const sending = Effect.forEach(Map.groupBy(parsed, partitionOf), sendPartition, {
      concurrency: producedPartitionsAtOnce
    })
    yield* Effect.mapError(sending, (error) => {
      const { message, exitCode } = explainFailure(error)
      const rest = lineNumber === firstNumber ? "" : `, and some up to line ${lineNumber} may be`
      const written = `The lines before line ${firstNumber} are written${rest}`
      return lineNumber === 1 ? error : new CommandFailed({ message: `${message}. ${written}`, exitCode })
    })
    if (problem !== undefined) yield* invalid(`${problem}. The command ${summary()} before that line`)
  })
  if (process.stdin.isTTY) yield* printNote("type one record on each line, and end with Ctrl-D")
  else yield* showProgress(summary)
  yield* forEachRound(process.stdin, sendLines)
  const partitions = Array.from(lastOffsets, ([partition, lastOffset]) => ({ partition, lastOffset }))
  const only = partitions.length === 1 ? partitions[0] : undefined
  const place = only === undefined ? "" : `, up to offset ${only.lastOffset} of partition ${only.partition}`
  return yield* report({ isDryRun, topic, records, partitions }, () => `${summary()}${place}\n`)
})

/** Returns the offset of the last record. A batch that exceeds the topic's `max.message.bytes` is sent in halves. */
const sendBatch = (producer: Producer, batch: ProducerBatch): Effect.Effect<number, ClusterError> => {
  const { records } = batch
  const half = (start: number, end?: number) => sendBatch(producer, { ...batch, records: records.slice(start, end) })
  return producer.produce(batch).pipe(
    Effect.map((offset) => (offset < 0 ? offset : offset + records.length - 1)),
    Effect.catchIf(
      ({ cause }) => records.length > 1 && cause === "MESSAGE_TOO_LARGE",
      () => Effect.andThen(half(0, records.length >> 1), half(records.length >> 1))
    )
  )
}

/** Reads ahead while `send` runs, and passes it all complete lines that have arrived. */
const forEachRound = Effect.fnUntraced(function* <E>(
  input: AsyncIterable<Buffer>,
  send: (lines: ReadonlyArray<Buffer>) => Effect.Effect<void, E>
) {
  const chunks = yield* Queue.bounded<Buffer, CommandFailed | Cause.Done>(inputChunksQueued)
  const stream = Stream.fromAsyncIterable(input, (error) =>
    invalid(`cannot read the input: ${explainFileError(error)}`)
  )
  // The fiber is detached, because interrupting it would wait for the next input.
  yield* Effect.forkDetach(Stream.runIntoQueue(stream, chunks))
  let rest: Buffer = Buffer.alloc(0)
  const sendChunks = Effect.fnUntraced(function* (arrived: ReadonlyArray<Buffer>) {
    const bytes = Buffer.concat([rest, ...arrived])
    const lines: Array<Buffer> = []
    let start = 0
    for (let end; (end = bytes.indexOf(LF, start)) >= 0; start = end + 1) {
      lines.push(bytes.subarray(start, end))
      if (lines.length === programLimits.producedLinesAtOnce) yield* send(lines.splice(0))
    }
    rest = bytes.subarray(start)
    // The parser refuses a line that is too long, so the command need not read the whole line.
    yield* send(rest.length > producedLineBytesMax ? [...lines, rest] : lines)
  })
  yield* Stream.runForEachArray(Stream.fromQueue(chunks), sendChunks)
  yield* send([rest])
})

/** Returns the function that makes a record of a line. It returns undefined for an empty line. */
const lineParser = (flags: ProduceFlags, partitionCount: number) => {
  const separator = separatorOf(flags.keySeparator)
  if (separator !== undefined && (flags.key !== undefined || flags.format === "json"))
    return "--key-separator excludes --key and --format json"
  if ((flags.partition ?? 0) >= partitionCount) return noPartitionText(flags.name, flags.partition!, partitionCount)
  const key = flags.key === undefined ? undefined : Buffer.from(flags.key)
  const headers: Array<{ key: string; value: Buffer }> = []
  for (const written of flags.headers) {
    const at = written.indexOf("=")
    if (at <= 0) return `--header ${written}: write NAME=VALUE`
    headers.push({ key: written.slice(0, at), value: Buffer.from(written.slice(at + 1)) })
  }
  return (whole: Buffer, number: number): OrProblem<InputRecord | undefined> => {
    const mark = number === 1 ? whole.toString("hex", 0, 3) : ""
    if (/^(fffe|feff)/.test(mark)) return "the input is UTF-16: save it as UTF-8"
    const line = whole.subarray(mark === BYTE_ORDER_MARK ? 3 : 0, whole.at(-1) === CR ? -1 : undefined)
    // A CR may end a line, or belong to a value as in HL7, so either guess could write wrong records.
    if (line.includes(CR))
      return "it has a CR without an LF: end lines with LF or CRLF, or write \\r with --format json"
    if (whole.length > producedLineBytesMax) return `it is longer than ${bytesText(producedLineBytesMax)}`
    if (line.length === 0) return undefined
    const record = flags.format === "json" ? parseJsonLine(line) : parseTextLine(line, separator)
    if (typeof record !== "object") return record
    const partition = flags.partition ?? record.partition
    if ((partition ?? 0) >= partitionCount)
      return `${noPartitionText(flags.name, partition!, partitionCount)}: remove the field, or give --partition`
    return { ...record, key: key ?? record.key, headers: [...(record.headers ?? []), ...headers], partition }
  }
}

/** The most bytes that the lengths, the offset and the timestamp of a record or a header take. */
const FRAMING_BYTES = 24

const sizeOf = (record: NewRecord): number =>
  sumOf(
    [record, ...(record.headers ?? [])],
    ({ key, value }) => FRAMING_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  )

/** Records without a key or a partition go to one partition until they fill a batch, and then to the next. */
const makePartitioner = (partitionCount: number): ((record: InputRecord) => number) => {
  let keylessBytes = randomInt(partitionCount) * producedBatchBytes
  return (record) => {
    if (record.partition !== undefined) return record.partition
    if (record.key !== null) return partitionOfKey(record.key, partitionCount)
    keylessBytes += sizeOf(record)
    return Math.floor(keylessBytes / producedBatchBytes) % partitionCount
  }
}

const batchesOf = (records: ReadonlyArray<NewRecord>): ReadonlyArray<ReadonlyArray<NewRecord>> => {
  let bytes = 0
  return [...Map.groupBy(records, (record) => Math.floor((bytes += sizeOf(record)) / producedBatchBytes)).values()]
}
