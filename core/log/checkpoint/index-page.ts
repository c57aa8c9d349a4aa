/**
 * Encodes and decodes index pages [pure]. After an offset range of a partition has left memory, its index page records
 * which segments hold those records.
 *
 * Invariants: the same runs produce the same pages on every agent. A page that is truncated, damaged, from a newer
 * version, or stored under the wrong partition or offset throws EntryError and returns none of its runs.
 *
 *     page  version u8 = 2 · topic id (16 bytes) · partition · base offset
 *           · byte position (the size of all earlier runs of the partition; absent in version 1)
 *           · run count · runs (run-codec.ts) · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * Numbers without a size are varints (entry-bytes.ts).
 */
import { assert } from "#core/model/assert.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { CRC_BYTES, type EntryReader, EntryWriter, openSealed, seal } from "../format/entry-bytes.ts"
import { type RunRef } from "../state/log-state.ts"
import { RUN_BYTES_MIN, RunReader, RunWriter } from "../format/run-codec.ts"
import { RunTable } from "../state/run-table.ts"
import { type TopicPartition } from "../format/partition.ts"

export const INDEX_PAGE_VERSION = 2

/**
 * The maximum size of a page without its runs: the version, topic id, numeric fields and checksum. The partition, base
 * offset, byte position and run count fit into 3 * 8 bytes, because the partition and the run count are small.
 */
const FRAME_BYTES_MAX = 1 + 16 + 3 * 8 + CRC_BYTES

export interface PageRuns extends TopicPartition {
  readonly runCount: number
  /** Returns the run at an index below `runCount`. Runs are in offset order, without gaps. */
  readonly run: (index: number) => RunRef
  /** The byte position of the page's first run (see `PartitionState.bytePositionOf`). */
  readonly position: number
}

export interface DecodedPage {
  readonly baseOffset: number
  readonly nextOffset: number
  readonly maxTimestampMs: number
  /** The byte position of the first run, or undefined if an older version wrote the page. */
  readonly position: number | undefined
  readonly runs: RunTable
  /** An estimate of the memory that the decoded page uses. */
  readonly memoryBytes: number
}

interface EncodedPage {
  readonly page: IndexPage
  readonly runCount: number
  readonly runBytes: number
}

/** Encodes the page that starts with run `first`. It has at most `pageRuns` runs and limits.indexPageBytesMax bytes. */
export const encodeIndexPage = (
  { topicId, partition, position, runCount: runsThere, run: runAt }: PageRuns,
  first: number,
  pageRuns: number = logLimits.indexPageRuns
): EncodedPage => {
  const runsMax = Math.min(pageRuns, runsThere - first)
  const body = new EntryWriter()
  const writer = new RunWriter(body)
  const { baseOffset } = runAt(first)
  let nextOffset = baseOffset
  let maxTimestampMs = Number.NEGATIVE_INFINITY
  let runCount = 0
  let bodyBytes = 0
  let runBytes = 0
  while (runCount < runsMax) {
    const run = runAt(first + runCount)
    assert(run.baseOffset === nextOffset, "the runs of a page must be contiguous")
    assert(run.segment.inlineBytes === undefined, "an inline run must be packed before it moves to an index page")
    writer.run(run)
    if (FRAME_BYTES_MAX + body.byteLength > limits.indexPageBytesMax) break
    bodyBytes = body.byteLength
    nextOffset = run.nextOffset
    maxTimestampMs = Math.max(maxTimestampMs, run.maxTimestampMs)
    runBytes += run.byteLength
    runCount += 1
  }
  assert(runCount > 0, "at least one run must fit into a page")
  const head = startPage(INDEX_PAGE_VERSION, { topicId, partition, baseOffset })
  head.varint(position)
  head.varint(runCount)
  const bytes = Buffer.allocUnsafeSlow(head.byteLength + bodyBytes + CRC_BYTES)
  head.written().copy(bytes)
  body.written().copy(bytes, head.byteLength, 0, bodyBytes)
  seal(bytes)
  return { page: { topicId, partition, baseOffset, nextOffset, maxTimestampMs, page: bytes }, runCount, runBytes }
}

/** The estimated memory use of a decoded page: about 250 bytes for each segment, and about 50 for each run. */
const SEGMENT_MEMORY_BYTES = 250
const RUN_MEMORY_BYTES = 50
const PAGE_MEMORY_BYTES = 500

/** Decodes a page. Throws EntryError unless the row holds exactly one valid page that matches the row's columns. */
export const decodeIndexPage = (row: IndexPage): DecodedPage => {
  const reader = openPage(row, [1, INDEX_PAGE_VERSION])
  const position = row.page[0] === 1 ? undefined : reader.varint("byte position")
  const runCount = reader.count("runs", RUN_BYTES_MIN)
  const runs = new RunTable(runCount)
  const runReader = new RunReader(reader)
  let nextOffset = row.baseOffset
  let seqBefore = 0
  let maxTimestampMs = Number.NEGATIVE_INFINITY
  for (let left = runCount; left > 0; left -= 1) {
    const run = runReader.run(nextOffset)
    if (run.segment.seq < seqBefore) reader.fail("runs are not in the order of their entries")
    seqBefore = run.segment.seq
    runs.add(run)
    nextOffset = run.nextOffset
    maxTimestampMs = Math.max(maxTimestampMs, run.maxTimestampMs)
  }
  reader.finish()
  if (runs.runCount === 0 || nextOffset !== row.nextOffset) reader.fail(`its records end at offset ${nextOffset}`)
  if (maxTimestampMs !== row.maxTimestampMs) reader.fail(`its largest timestamp is ${maxTimestampMs}`)
  const memoryBytes =
    PAGE_MEMORY_BYTES + runs.runCount * RUN_MEMORY_BYTES + runReader.segmentCount * SEGMENT_MEMORY_BYTES
  return { baseOffset: row.baseOffset, nextOffset, maxTimestampMs, position, runs, memoryBytes }
}

/**
 * Returns the byte position of an offset (see PartitionState.bytePositionOf), or undefined if the page has no byte
 * position.
 */
export const bytePositionInPage = ({ position, runs }: DecodedPage, offset: number): number | undefined =>
  position === undefined ? undefined : position + runs.byteLengthOf(0, runs.runIndexOf(offset))

/** Starts a page of any kind with its version and its key. */
export const startPage = (
  version: number,
  key: Pick<IndexPage, "topicId" | "partition" | "baseOffset">
): EntryWriter => {
  const writer = new EntryWriter()
  writer.u8(version)
  writer.uuid(key.topicId)
  writer.varint(key.partition)
  writer.varint(key.baseOffset)
  return writer
}

/** Checks the version, checksum and key, and returns a reader that is positioned after the key. */
export const openPage = (row: IndexPage, versions: ReadonlyArray<number>): EntryReader => {
  const reader = openSealed(row.page, "index page", versions)
  const topicId = reader.uuid("topic id")
  const partition = reader.varint("partition")
  const baseOffset = reader.varint("base offset")
  if (topicId !== row.topicId || partition !== row.partition || baseOffset !== row.baseOffset) {
    reader.fail(`this is the page of partition ${partition} of topic ${topicId} from offset ${baseOffset}`)
  }
  return reader
}
