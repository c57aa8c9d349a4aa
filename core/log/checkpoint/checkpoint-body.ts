/**
 * Encodes and decodes the body of a checkpoint, which holds a complete log state [pure]. Both directions go through a
 * StateImage, so that a body is fully decoded before the log state changes.
 *
 * Invariant: equal log states produce equal bytes, so every list has a fixed order. Topics are sorted by name, and
 * everything else keeps the order of the log state. Decoding returns a complete, consistent image or throws EntryError.
 *
 *     body        nonce (16 bytes), epoch, time ms,
 *                 version 5+: producer time ms (earlier versions use time ms),
 *                 sequencer: u8 (0: none, 1: followed by name, session (16 bytes), region),
 *                 cluster id: u8 (0: none, 1: followed by 16 bytes),
 *                 next producer id, indexed seq, seq of the entry that recorded the indexed seq,
 *                 [deleted topic: id (16 bytes), seq of the deletion] in seq order, [topic], remembered,
 *                 version 4+: [resource: type u8, name, [config: key, value]], groups,
 *                 version 5+: format level,
 *                 version 6+: credentials and ACLs,
 *                 version 7+: [kept topic], the deletion of each (state/kept-topic.ts), rewrites,
 *                 version 8+: transactional ids, entries with inline runs, tagged sections (checkpoint-sections.ts)
 *     topic       id (16 bytes), name, created at ms, [config: key, value], [partition]
 *     partition   high watermark, flags u8, and then the part for each flag that is set, in this order:
 *       flag 32   version 8+: the number of transaction markers after the last record
 *       flag 16   version 7+: rewritten ranges (state/generations.ts)
 *       flag 4    version 3+: total bytes written, byte position of the log start, log start offset. Without this
 *                 flag all three are 0, except that versions 1 and 2 count the bytes of the in-memory runs.
 *       flag 1    high watermark - base offset of the first in-memory run, [run] (run-codec.ts)
 *       flag 2    [producer]
 *       flag 8    version 6+: [open transaction: producer id, first offset],
 *                 [aborted transaction: producer id, first offset, last offset - first offset],
 *                 version 8+: cleaned offset, paged offset, sealed count, sealed stable offset (transaction-log.ts)
 *     producer    id, epoch (version 6+: with its owner, as in entry.ts), producer time ms - last seen ms,
 *                 [batch: base sequence, last sequence, high watermark - base offset,
 *                 time ms - append time ms + 1 (0: none)],
 *                 version 2+: accepted count (version 1 derives it from the sequences of the batches)
 *     remembered  forgotten ms + 1, [segment: id (16 bytes), seq - previous seq (signed), effect index,
 *                 created at ms - previous created at ms (signed)]
 *
 * `[x]` is a count followed by that many x. Numbers without a size are varints (entry-bytes.ts). An idle partition
 * takes 2 to 9 bytes. Groups, credentials, ACLs, rewrites, transactional ids and the entries with inline runs are fixed
 * sections, which their features encode.
 */
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { collisionKey } from "#core/model/topic-name.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import { type CheckpointVersion, CHUNK_HEADER_BYTES } from "./checkpoint-chunks.ts"
import {
  captureFixed,
  captureSections,
  type FixedImages,
  fixedSectionsOf,
  readSections,
  type SectionImages,
  writeSections
} from "./checkpoint-sections.ts"
import { EntryReader, EntryWriter } from "../format/entry-bytes.ts"
import { type MutableLogState } from "../state/log-state.ts"
import { FORMAT_LEVEL } from "../format/format-level.ts"
import { type PartitionImage } from "../state/partition-log.ts"
import { type Capture } from "../state/captures.ts"
import { type RememberedSegment } from "../state/remembered-segments.ts"
import { keyOfResource, type ResourceConfig } from "../state/resource-configs.ts"
import { RUN_BYTES_MIN, RunReader, RunWriter } from "../format/run-codec.ts"
import { RunTable } from "../state/run-table.ts"
import { type KeptTopic, readDeletion, writeDeletion } from "../state/kept-topic.ts"
import { type TopicLog } from "../state/topic-log.ts"
import { NO_REWRITTEN_RANGES, rewrittenRangesField } from "../state/generations.ts"
import { holderField, type StateScalars } from "../state/base-state.ts"
import { createdField, type NewTopic } from "../state/topic-state.ts"
import { list, number, optional, pair, record, uuid } from "../format/field.ts"
import { configsField, resourceField } from "../format/resource.ts"
import { readProducers, readTransactions, writeProducers, writeTransactions } from "./partition-codec.ts"
import { makeSliceCounter } from "#core/log/slice-counter.ts"

const FLAG_RUNS = 1
const FLAG_PRODUCERS = 2
const FLAG_SIZE = 4
const FLAG_TRANSACTIONS = 8
const FLAG_REWRITTEN_RANGES = 16
const FLAG_TRAILING_MARKERS = 32
const FLAGS_KNOWN =
  FLAG_TRAILING_MARKERS | FLAG_REWRITTEN_RANGES | FLAG_RUNS | FLAG_PRODUCERS | FLAG_SIZE | FLAG_TRANSACTIONS

export interface TopicImage {
  readonly created: NewTopic
  readonly partitions: ReadonlyArray<PartitionImage>
}

/** A log state at one seq, as plain data. */
export interface StateImage<Topic = TopicImage> {
  readonly scalars: StateScalars
  readonly deletedTopicIds: ReadonlyMap<Uuid, number>
  readonly topics: ReadonlyArray<Topic>
  readonly kept: ReadonlyArray<KeptTopic<Topic>>
  readonly forgottenMs: number
  readonly remembered: ReadonlyArray<RememberedSegment>
  readonly configs: ReadonlyArray<ResourceConfig>
  readonly fixed: FixedImages
  readonly sections: SectionImages
}

/** A log state at one seq. The topics are the live objects, and must be read through `parts`. */
interface StateCapture extends StateImage<TopicLog> {
  readonly parts: Capture
}

/**
 * Takes a capture of the log state, without visiting its topics or partitions. The caller must close `parts`, which
 * `encodeBody` does.
 */
export const captureState = (logState: MutableLogState): StateCapture => {
  const { seq, nonce, epoch, timeMs, holder, indexedSeq, indexedAtSeq, residentRuns } = logState
  const { clusterId, nextProducerId, formatLevel, producerTimeMs } = logState
  const marks = { seq, nonce, epoch, timeMs, holder, indexedSeq, indexedAtSeq, residentRuns }
  return {
    scalars: { ...marks, clusterId, nextProducerId, formatLevel, producerTimeMs },
    deletedTopicIds: new Map(logState.deletedTopicIds),
    parts: logState.captures.open(),
    topics: logState.topics(),
    kept: [...logState.keptTopics.values()],
    forgottenMs: logState.segments.forgottenMs,
    remembered: logState.segments.inOrder(),
    configs: [...logState.configs.values()],
    fixed: captureFixed(logState),
    sections: captureSections(logState)
  }
}

/**
 * The number of runs, partitions and remembered segments that are processed between yields. This takes a few
 * milliseconds.
 */
const SLICE_ITEMS = 4_096

export const encodeBody = function* (capture: StateCapture): Generator<void, Buffer> {
  try {
    return yield* writeBody(capture)
  } finally {
    capture.parts.close()
  }
}

const writeBody = function* (image: StateCapture): Generator<void, Buffer> {
  const writer = new EntryWriter()
  writeScalars(writer, image)
  const { timeMs } = image.scalars
  let items = 0
  yield* writeTopics(writer, image.topics, image)
  writer.varint(image.forgottenMs + 1)
  writer.varint(image.remembered.length)
  let before = { seq: 0, createdAtMs: 0 }
  for (const segment of image.remembered) {
    writer.uuid(segment.segmentId)
    writer.signed(segment.seq - before.seq)
    writer.varint(segment.effectIndex)
    writer.signed(segment.createdAtMs - before.createdAtMs)
    before = segment
    if (++items % SLICE_ITEMS === 0) yield
  }
  const resources = image.configs.map(({ resource, configs }) => [resource, [...configs]] as const)
  resourcesField.write(writer, resources, new Map())
  const writeFixed = function* (added: CheckpointVersion): Generator<void, void> {
    for (const section of fixedSectionsOf(added))
      yield* section.write(writer, image.fixed.get(section), { topics: image.topics, timeMs })
  }
  yield* writeFixed(4)
  writer.varint(image.scalars.formatLevel)
  yield* writeFixed(6)
  const keptTopics = image.kept.map(({ topic }) => topic)
  yield* writeTopics(writer, keptTopics, image)
  for (const kept of image.kept) writeDeletion(writer, kept)
  yield* writeFixed(7)
  yield* writeFixed(8)
  writeSections(writer, image.sections)
  return writer.written()
}

const writeTopics = function* (
  writer: EntryWriter,
  topics: ReadonlyArray<TopicLog>,
  { parts, scalars: { timeMs, producerTimeMs } }: StateCapture
): Generator<void, void> {
  const runWriter = new RunWriter(writer)
  const endsSlice = makeSliceCounter(SLICE_ITEMS)
  writer.varint(topics.length)
  for (const topic of topics) {
    const { created, partitions } = parts.take(topic)
    createdField.write(writer, created, new Map())
    for (const live of partitions) {
      const partition = parts.take(live)
      writePartitionHead(writer, partition)
      const runCount = partition.runs?.runCount ?? 0
      for (let index = 0; index < runCount; index += 1) {
        runWriter.run(partition.runs!.run(index))
        if ((index + 1) % SLICE_ITEMS === 0) yield
      }
      if (partition.producers !== undefined) writeProducers(writer, partition, { timeMs, producerTimeMs })
      if (partition.transactions !== undefined) writeTransactions(writer, partition.transactions)
      if (endsSlice(itemsOf(partition))) yield
    }
  }
}

const itemsOf = ({ runs, producers }: PartitionImage): number => 1 + (runs?.runCount ?? 0) + (producers?.size ?? 0)

const marksField = record({
  holder: optional("sequencer", holderField),
  clusterId: optional("cluster id", uuid("cluster id")),
  nextProducerId: number("next producer id"),
  indexedSeq: number("indexed seq"),
  indexedAtSeq: number("seq of the index flush")
})

const deletedField = list("deleted topics", 17, pair(uuid("deleted topic"), number("seq of the deletion")))

const resourcesField = list("configured resources", 5, pair(resourceField, configsField))

const writeScalars = (writer: EntryWriter, { scalars, deletedTopicIds }: StateCapture): void => {
  writer.uuid(scalars.nonce)
  writer.varint(scalars.epoch)
  writer.varint(scalars.timeMs)
  writer.varint(scalars.producerTimeMs)
  marksField.write(writer, scalars, new Map())
  deletedField.write(writer, [...deletedTopicIds], new Map())
}

/** Writes the fields of a partition that precede its runs. */
const writePartitionHead = (writer: EntryWriter, image: PartitionImage): void => {
  const { highWatermark, logStartOffset, logStartPosition, writtenBytes, runs, producers, transactions } = image
  const hasSize = writtenBytes > 0 || logStartOffset > 0
  writer.varint(highWatermark)
  writer.u8(
    (runs === undefined ? 0 : FLAG_RUNS) |
      (producers === undefined ? 0 : FLAG_PRODUCERS) |
      (hasSize ? FLAG_SIZE : 0) |
      (image.trailingMarkers > 0 ? FLAG_TRAILING_MARKERS : 0) |
      (image.rewrittenRanges.length > 0 ? FLAG_REWRITTEN_RANGES : 0) |
      (transactions === undefined ? 0 : FLAG_TRANSACTIONS)
  )
  if (image.trailingMarkers > 0) writer.varint(image.trailingMarkers)
  if (image.rewrittenRanges.length > 0) rewrittenRangesField.write(writer, image.rewrittenRanges, new Map())
  if (hasSize) {
    writer.varint(writtenBytes)
    writer.varint(logStartPosition)
    writer.varint(logStartOffset)
  }
  if (runs === undefined) return
  writer.varint(highWatermark - runs.baseOffset)
  writer.varint(runs.runCount)
}

/**
 * Decodes a body. Throws EntryError unless the bytes are exactly one valid body. To verify a body, pass "discard". Each
 * partition is then checked and dropped, so that the agent does not hold a second copy of its log state.
 */
export const decodeSlices = function* (
  body: Uint8Array,
  seq: number,
  version: CheckpointVersion,
  partitions: "keep" | "discard" = "keep"
): Generator<void, StateImage> {
  const reader = new EntryReader(body, body.length, "checkpoint")
  const nonce = reader.uuid("nonce")
  const epoch = reader.varint("epoch")
  const timeMs = reader.varint("log state's time")
  const producerTimeMs = version < 5 ? timeMs : reader.varint("producers' time")
  const marks = marksField.read(reader, [])
  const { indexedSeq, indexedAtSeq } = marks
  const isOrdered = indexedSeq === 0 ? indexedAtSeq === 0 : indexedSeq < indexedAtSeq
  if (!isOrdered || indexedAtSeq > seq) reader.fail(`indexed seq ${indexedSeq} is out of range`)
  const deletedTopicIds = readDeleted(reader, { seq, indexedSeq })
  const topicIds = new Set(deletedTopicIds.keys())
  const bounds = { version, seq, indexedSeq, timeMs, producerTimeMs, topicIds, partitions }
  const topics = yield* readTopics(reader, bounds, "live")
  const { forgottenMs, remembered } = readRemembered(reader, seq)
  const configs = version < 4 ? [] : readResourceConfigs(reader)
  const fixed: FixedImages = new Map()
  const readFixed = function* (added: CheckpointVersion): Generator<void, void> {
    for (const section of version < added ? [] : fixedSectionsOf(added))
      fixed.set(section, yield* section.read(reader, { topics, timeMs }))
  }
  yield* readFixed(4)
  const formatLevel = version < 5 ? 1 : readFormatLevel(reader)
  yield* readFixed(6)
  const keptTopics = version < 7 ? [] : yield* readTopics(reader, bounds, "kept")
  const kept = keptTopics.map((topic) => ({ topic, ...readDeletion(reader, topic.created) }))
  yield* readFixed(7)
  yield* readFixed(8)
  const sections: SectionImages = version < 8 ? new Map() : readSections(reader)
  reader.finish()
  if (seq > 0 && nonce === UUID_ZERO) reader.fail("the nonce of the last entry is missing")
  const residentRuns = [...topics, ...keptTopics].reduce((sum, topic) => sum + runsOf(topic), 0)
  const scalars = { ...marks, seq, nonce, epoch, timeMs, residentRuns, formatLevel, producerTimeMs }
  return { scalars, deletedTopicIds, topics, kept, forgottenMs, remembered, configs, fixed, sections }
}

const readResourceConfigs = (reader: EntryReader): ReadonlyArray<ResourceConfig> => {
  const all = new Map<string, ResourceConfig>()
  for (const [resource, pairs] of resourcesField.read(reader, [])) {
    const configs = new Map(pairs)
    const key = keyOfResource(resource)
    if (resource.type === "topic" || configs.size === 0 || all.has(key)) reader.fail(`invalid configs for ${key}`)
    all.set(key, { resource, configs })
  }
  return [...all.values()]
}

const readFormatLevel = (reader: EntryReader): number => {
  const formatLevel = reader.varint("format level")
  const isReadable = formatLevel >= 2 && formatLevel <= FORMAT_LEVEL
  return isReadable
    ? formatLevel
    : reader.fail(`format level ${formatLevel}, but this release reads only up to level ${FORMAT_LEVEL}`)
}

/**
 * Returns the nonce of the row at which the checkpoint was taken. The chunk is not verified, so a damaged chunk gives
 * an arbitrary value.
 */
export const nonceOfCheckpoint = (first: Uint8Array): Uuid =>
  Buffer.from(first.subarray(CHUNK_HEADER_BYTES, CHUNK_HEADER_BYTES + 16)).toString("hex")

const runsOf = (topic: TopicImage): number =>
  topic.partitions.reduce((sum, partition) => sum + (partition.runs?.runCount ?? 0), 0)

/**
 * Reads the deleted topic ids, in order of deletion. At most `logLimits.deletedTopicIdsKept` ids are accepted, not
 * counting the topics whose index pages have not been deleted yet.
 */
const readDeleted = (
  reader: EntryReader,
  bounds: Pick<TopicBounds, "seq" | "indexedSeq">
): ReadonlyMap<Uuid, number> => {
  const deleted = new Map<Uuid, number>()
  let seqBefore = 1
  let forgettable = 0
  for (const [topicId, seq] of deletedField.read(reader, [])) {
    const isInOrder = seq >= seqBefore && seq <= bounds.seq
    if (deleted.has(topicId) || !isInOrder) reader.fail(`topic ${topicId} deleted at seq ${seq}, after ${seqBefore}`)
    if (seq <= bounds.indexedSeq) forgettable += 1
    if (forgettable > logLimits.deletedTopicIdsKept)
      reader.fail(`more than ${logLimits.deletedTopicIdsKept} deleted topics`)
    seqBefore = seq
    deleted.set(topicId, seq)
  }
  return deleted
}

interface TopicBounds extends Pick<StateScalars, "seq" | "indexedSeq" | "timeMs" | "producerTimeMs"> {
  readonly version: CheckpointVersion
  /** The ids of the deleted topics and of the topics that have been read so far. */
  readonly topicIds: Set<Uuid>
  readonly partitions: "keep" | "discard"
}

const readTopics = function* (
  reader: EntryReader,
  bounds: TopicBounds,
  which: "live" | "kept"
): Generator<void, ReadonlyArray<TopicImage>> {
  const runReader = new RunReader(reader)
  const topics: Array<TopicImage> = []
  const { topicIds } = bounds
  const collisionKeys = new Set<string>()
  let nameBefore = ""
  const endsSlice = makeSliceCounter(SLICE_ITEMS)
  for (let left = reader.count("topics", 21); left > 0; left -= 1) {
    const created = createdField.read(reader, [])
    const { topicId, name, partitions: count } = created
    if (topicIds.has(topicId)) reader.fail(`topic id ${topicId} occurs twice`)
    if (which === "live" && name <= nameBefore) reader.fail(`topic ${name} comes after ${nameBefore}`)
    if (which === "live" && collisionKeys.has(collisionKey(name))) reader.fail(`topic ${name} collides with another`)
    topicIds.add(topicId)
    collisionKeys.add(collisionKey(name))
    nameBefore = name
    if (count < 1 || count > limits.partitionsPerTopicMax) reader.fail(`invalid partition count ${count}`)
    const partitions: Array<PartitionImage> = []
    for (let index = 0; index < count; index += 1) {
      const partition = yield* readPartition(reader, runReader, bounds)
      if (bounds.partitions === "keep") partitions.push(partition)
      if (endsSlice(itemsOf(partition))) yield
    }
    topics.push({ created, partitions })
  }
  return topics
}

const readPartition = function* (
  reader: EntryReader,
  runReader: RunReader,
  bounds: TopicBounds
): Generator<void, PartitionImage> {
  const highWatermark = reader.varint("high watermark")
  const flags = reader.u8("partition's flags")
  if ((flags & ~FLAGS_KNOWN) !== 0) reader.fail(`partition's flags ${flags} are unknown to this release`)
  const trailingMarkers = (flags & FLAG_TRAILING_MARKERS) === 0 ? 0 : reader.varint("trailing markers")
  if (trailingMarkers > highWatermark) reader.fail(`${trailingMarkers} markers do not fit in ${highWatermark} offsets`)
  const rewrittenRanges =
    (flags & FLAG_REWRITTEN_RANGES) === 0 ? NO_REWRITTEN_RANGES : rewrittenRangesField.read(reader, [])
  const size = (flags & FLAG_SIZE) === 0 ? undefined : readSize(reader, highWatermark)
  const runs = (flags & FLAG_RUNS) === 0 ? undefined : yield* readRuns(reader, runReader, highWatermark, bounds)
  const producers = (flags & FLAG_PRODUCERS) === 0 ? undefined : readProducers(reader, highWatermark, bounds)
  const transactions =
    (flags & FLAG_TRANSACTIONS) === 0 ? undefined : readTransactions(reader, highWatermark, bounds.version)
  const runBytes = runs === undefined ? 0 : runs.byteLengthOf(0, runs.runCount)
  if (size !== undefined && runBytes > size.writtenBytes)
    reader.fail(`the runs have ${runBytes} bytes, but only ${size.writtenBytes} were written`)
  // The versions that did not count bytes have no size. Only their in-memory runs can be counted.
  const bytes = size ?? { logStartOffset: 0, logStartPosition: 0, writtenBytes: runBytes }
  return { highWatermark, ...bytes, runs, producers, transactions, trailingMarkers, rewrittenRanges }
}

type PartitionSize = Pick<PartitionImage, "logStartOffset" | "logStartPosition" | "writtenBytes">

const readSize = (reader: EntryReader, highWatermark: number): PartitionSize => {
  const writtenBytes = reader.varint("bytes written")
  const logStartPosition = reader.varint("log start's byte position")
  const logStartOffset = reader.varint("log start offset")
  if (logStartPosition > writtenBytes) reader.fail(`the log starts at byte ${logStartPosition} of ${writtenBytes}`)
  if (logStartOffset > highWatermark) reader.fail(`the log starts at offset ${logStartOffset} of ${highWatermark}`)
  return { logStartOffset, logStartPosition, writtenBytes }
}

const readRuns = function* (
  reader: EntryReader,
  runReader: RunReader,
  highWatermark: number,
  bounds: TopicBounds
): Generator<void, RunTable> {
  const distance = reader.varint("distance of the first run")
  if (distance > highWatermark) reader.fail("runs begin below offset 0")
  let nextOffset = highWatermark - distance
  let seqBefore = bounds.indexedSeq + 1
  const runCount = reader.count("runs", RUN_BYTES_MIN)
  const runs = new RunTable(runCount)
  for (let left = runCount; left > 0; left -= 1) {
    const run = runReader.run(nextOffset)
    const { seq } = run.segment
    if (seq < seqBefore || seq > bounds.seq) reader.fail(`a run's seq ${seq} is out of order after ${seqBefore}`)
    seqBefore = seq
    runs.add(run)
    nextOffset = run.nextOffset
    if (left % SLICE_ITEMS === 0) yield
  }
  if (runs.runCount === 0 || nextOffset !== highWatermark) {
    reader.fail(`runs end at offset ${nextOffset}, but the high watermark is ${highWatermark}`)
  }
  return runs
}

const readRemembered = (reader: EntryReader, seqMax: number): Pick<StateImage, "forgottenMs" | "remembered"> => {
  const forgottenMs = reader.varint("forgotten time") - 1
  const count = reader.count("remembered segments", 19)
  if (count > logLimits.segmentsRemembered) reader.fail(`too many remembered segments: ${count}`)
  const ids = new Set<Uuid>()
  const remembered: Array<RememberedSegment> = []
  let seq = 0
  let createdAtMs = 0
  for (let left = count; left > 0; left -= 1) {
    const segmentId = reader.uuid("remembered segment")
    seq += reader.signed("remembered segment's seq")
    const effectIndex = reader.varint("effect's index")
    createdAtMs += reader.signed("remembered segment's creation time")
    if (seq < 1 || seq > seqMax || createdAtMs < 0)
      reader.fail(`invalid segment seq ${seq} or creation time ${createdAtMs}`)
    if (ids.has(segmentId)) reader.fail(`segment ${segmentId} occurs twice`)
    ids.add(segmentId)
    remembered.push({ segmentId, seq, effectIndex, createdAtMs })
  }
  return { forgottenMs, remembered }
}
