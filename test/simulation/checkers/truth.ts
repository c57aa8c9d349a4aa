/**
 * An independent model of the log, with which the other checkers compare. It consists of plain arrays, and is updated
 * whenever a row appears in the database. It restates Kafka's rules, and reads the records from the buckets.
 *
 * The model shares only the codecs for entries and batches with the product. It uses neither the code that applies
 * entries nor the code that decides commands.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { type InlineCommitted, type RunsInlined } from "#core/log/features/inline/format.ts"
import { decodeEntry } from "#core/log/format/entry.ts"
import { limits } from "#core/model/limits.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { markerOf } from "#core/records/transaction-marker.ts"
import { PlacementHistory } from "../placements/history.ts"
import { type TransactionHistory } from "../transactions/history.ts"
import { Spans } from "../transactions/spans.ts"
import { contentAt } from "./timeline.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { decodePayload, nameText, type RecordName } from "../workload/payload.ts"
import { type CommittedSegment, References, segmentOfPack } from "./references.ts"
import { type AcceptedBatch, expectedResult } from "./batch-results.ts"
import { isKeyed, KeyedLog } from "./compacted.ts"
import { type CommitEffect, type SegmentCommitted } from "#core/log/features/segments/format.ts"
import { type LogStartMoved, type TopicCreated } from "#core/log/features/topics/format.ts"
import { type CommittedRun } from "#core/log/format/run.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { type OffsetsCommitted } from "#core/log/features/groups/group-log.ts"

type Facts = Readonly<Record<string, unknown>>

export class PartitionTruth {
  readonly topic: TopicTruth
  readonly partition: number
  logStartOffset = 0
  /** Indexed by offset. */
  readonly records: Array<RecordName> = []
  /** The timestamp of each record, by offset. With `LogAppendTime`, this is the true time of the append. */
  readonly timesMs: Array<number> = []
  /** The append time of each `LogAppendTime` batch, by its base offset. */
  readonly appendTimes = new Map<number, number>()
  /** The records of a compacted topic. If this is set, `records` has only placeholders. */
  keyed: KeyedLog | undefined = undefined
  readonly spans = new Spans()
  /** The offsets that an operator has given up after the loss of a region. */
  readonly lostOffsets = new Set<number>()
  /** The accepted batches of each producer id. */
  readonly producers = new Map<number, Array<AcceptedBatch>>()

  constructor(topic: TopicTruth, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  /**
   * Checks an empty batch, which lets a reader skip the offsets from `offset` to its own. Returns the offset after it.
   */
  checkGap(bytes: Buffer, at: number, offset: number): number {
    const nextOffset = batchHeader.nextOffset(bytes, at)
    for (let skipped = offset; skipped < nextOffset; skipped++) {
      if (this.lostOffsets.has(skipped) || skipped < this.logStartOffset) continue
      throw new CheckFailed("given-up", "a reader skips an offset that is not given up", {
        partition: this.name,
        skipped
      })
    }
    return nextOffset
  }

  get name(): string {
    return `${this.topic.name}/${this.partition}`
  }
}

export class TopicTruth {
  readonly topicId: Uuid
  /** The name at creation. An undelete can change `name`. */
  readonly originalName: string
  name: string
  isDeleted = false
  /** Set while the topic is deleted but not yet purged. */
  keptUntilMs: number | undefined = undefined
  keptForMs = 0
  /** Whether a mirror writes to the topic. copied.ts checks the content of such topics. */
  readonly isMirrored: boolean
  readonly placements: PlacementHistory
  readonly partitions: Array<PartitionTruth> = []

  constructor({ topicId, name, partitions, configs }: TopicCreated) {
    this.topicId = topicId
    this.originalName = this.name = name
    this.isMirrored = configs.some(([config]) => config === MIRROR_CONFIG)
    this.placements = new PlacementHistory(configs)
    this.growTo(partitions)
  }

  growTo(count: number): void {
    while (this.partitions.length < count) this.partitions.push(new PartitionTruth(this, this.partitions.length))
  }
}

/**
 * How far an entry's time may be ahead of the database's clock. An agent's estimate of that clock drifts between two
 * readings, but must not follow its own wall clock, which may be hours off.
 */
const AHEAD_MS_MAX = 30_000

export interface QuorumTruth {
  /** The required number of copies, each in a different region. */
  readonly writes: number
  /** Whether the bucket is a member of the quorum. */
  readonly counts: (bucket: string) => boolean
}

export interface TruthOptions {
  /** Returns the bytes that a bucket stores under the key. */
  readonly readObject: (bucket: string, key: string) => Buffer | undefined
  /** Returns the valid quorums. One of them must hold the segment before the log refers to it. */
  readonly quorumsOf: (segment: SegmentCommitted) => ReadonlyArray<QuorumTruth>
  readonly hasOutdatedQuorum?: (segment: SegmentCommitted, seq: number) => boolean
  readonly regionOf: (bucket: string) => string
  /** Returns the highest time that the database's clock has reached. */
  readonly latestMs: () => number
  /** Returns the true time, in milliseconds since 1970. */
  readonly nowMs: () => number
  /** Is called for each non-transactional record that gets an offset, except in compacted topics and mirror topics. */
  readonly accepted: (record: RecordName, partition: PartitionTruth, offset: number) => void
  /** Is called for each transactional batch that the log accepts. The name is that of the batch's first record. */
  readonly acceptedInTransaction: TransactionHistory["batchAccepted"]
  /** Is called for each commit of a group's offsets. */
  readonly offsetsCommitted: (effect: OffsetsCommitted) => void
  /** Is called before a log start offset advances. */
  readonly deleting: (partition: PartitionTruth, logStartOffset: number) => void
  /** Is called for each run of a mirror topic, with its bytes, and for each change of its log start offset. */
  readonly copied: (partition: PartitionTruth, change: CopyChange) => void
  /** Is called for each effect of each entry that is not void. */
  readonly applied: (effect: LogEffect, seq: number) => void
  /** Is called for each entry that marks the log up to this seq as stored in index pages and segment lists. */
  readonly indexed: (throughSeq: number) => void
}

export type CopyChange = { readonly run: CommittedRun; readonly bytes: Buffer } | { readonly start: LogStartMoved }

export class Truth {
  /** True once an operator has run `region abandon` to its end. */
  isAbandoned = false
  readonly rows: Array<LogRow> = []
  /** The highest epoch that has started. `holder` is its sequencer. */
  epoch = 0
  holder: string | undefined = undefined
  readonly topics = new Map<Uuid, TopicTruth>()
  readonly #byName = new Map<string, TopicTruth>()
  /** The committed segments, in log order. */
  readonly segments: Array<SegmentCommitted> = []
  readonly references = new References()
  readonly #options: TruthOptions
  readonly #cursor = new RecordCursor()
  readonly #inlineIds = new Set<Uuid>()
  #nextProducerId = 0
  /** The log's time, which is the highest timestamp of any entry. It determines whether a segment is too late. */
  #timeMs = 0
  voidRows = 0

  constructor(options: TruthOptions) {
    this.#options = options
  }

  topicNamed(name: string): TopicTruth | undefined {
    return this.#byName.get(name)
  }

  partition(topic: string, partition: number): PartitionTruth | undefined {
    return this.#byName.get(topic)?.partitions[partition]
  }

  isCommitted(segmentId: Uuid): boolean {
    return this.references.segments.has(segmentId)
  }

  /** Returns the segments that contain live records, including those of deleted topics that are not purged yet. */
  livingSegments(): ReadonlyArray<CommittedSegment> {
    return this.references.living()
  }

  /** Applies a row that has just appeared in the database. Throws `CheckFailed` if the row is invalid. */
  append(row: LogRow): void {
    const last = this.rows.at(-1)
    const facts = { seq: row.seq, epoch: row.epoch, highestEpoch: this.epoch }
    if (row.seq <= (last?.seq ?? 0)) return this.#appendAgain(row)
    if (row.seq !== (last?.seq ?? 0) + 1) throw new CheckFailed("chain", "a row does not follow on the last one", facts)
    if (row.prevNonce !== (last?.nonce ?? UUID_ZERO))
      throw new CheckFailed("chain", "a row names another predecessor", facts)
    this.rows.push(row)
    const effects = decodeEntry(row.entry)
    const begins = effects[0]?.kind === "epoch-begun"
    if (row.isKept !== (begins || row.epoch === 0)) {
      throw new CheckFailed("chain", "of a row that begins something it is not said that it is kept", facts)
    }
    if (row.epoch < this.epoch || (begins && row.epoch === this.epoch)) {
      this.voidRows++
      return
    }
    if (row.epoch > this.epoch && !begins) throw new CheckFailed("chain", "an epoch was not begun", facts)
    this.epoch = row.epoch
    for (const effect of effects) {
      this.#apply(row, effect)
      this.references.applied(effect, row.seq)
      this.#options.applied(effect, row.seq)
    }
  }

  /**
   * A delayed duplicate of a trimmed row may fill its slot again, because no agent reads it. Any other row is an error.
   */
  #appendAgain(row: LogRow): void {
    const first = this.rows[row.seq - 1]!
    const facts = { seq: row.seq, nonce: row.nonce, first: first.nonce, firstIsKept: first.isKept }
    if (row.nonce === first.nonce && !first.isKept) return
    throw new CheckFailed("chain", "a slot that was taken before is taken by another row", facts)
  }

  #apply(row: LogRow, effect: LogEffect): void {
    switch (effect.kind) {
      case "genesis":
        return
      case "offsets-committed":
        this.#timeMs = Math.max(this.#timeMs, effect.committedAtMs)
        return this.#options.offsetsCommitted(effect)
      case "group-changed":
        this.#timeMs = Math.max(this.#timeMs, effect.changedAtMs)
        return
      case "offsets-removed":
      case "configured":
      case "security-changed":
        return
      case "indexed":
        if (this.references.firstInlineSeq <= effect.throughSeq) {
          throw new CheckFailed("packed", "an inline run moves to an index page", { seq: row.seq, ...effect })
        }
        return this.#options.indexed(effect.throughSeq)
      case "runs-inlined":
        return effect.runs.forEach((run) => this.#addMarker(row, effect, run))
      case "runs-packed":
        // No object is written if the topics of all the runs have been purged.
        if (effect.pack.partitions.length === 0) return
        // A pack without acknowledgements is deferred, and must be durable only when it is reported as written.
        return effect.pack.ackedBuckets.length === 0 ? undefined : this.#addPack(row, segmentOfPack(effect.pack))
      case "pack-written": {
        const { effect: pack } = this.references.segments.get(effect.segmentId)!
        return this.#addPack(row, { ...pack, ackedBuckets: effect.ackedBuckets })
      }
      case "epoch-begun":
        this.holder = effect.holder.name
        return
      case "topic-created": {
        const facts = { seq: row.seq, topic: effect.name, topicId: effect.topicId }
        if (this.topics.has(effect.topicId)) throw new CheckFailed("results", "a topic id is used again", facts)
        if (this.#byName.has(effect.name)) throw new CheckFailed("results", "a topic is created that exists", facts)
        const topic = new TopicTruth(effect)
        for (const partition of isKeyed(topic.name) ? topic.partitions : []) {
          partition.keyed = new KeyedLog(new Map(effect.configs), partition.spans, this.#options.nowMs)
        }
        this.topics.set(effect.topicId, topic)
        this.#byName.set(effect.name, topic)
        return
      }
      case "topic-deleted": {
        const topic = this.#liveTopic(row, effect.topicId)
        topic.isDeleted = true
        this.#byName.delete(topic.name)
        return
      }
      case "topic-kept":
      case "topic-restored":
      case "topic-purged":
        return this.#changeKept(row, effect)
      case "partitions-created": {
        const topic = this.#liveTopic(row, effect.topicId)
        if (effect.partitions <= topic.partitions.length) {
          throw new CheckFailed("results", "partitions become fewer", { seq: row.seq, topic: topic.name })
        }
        topic.growTo(effect.partitions)
        return
      }
      case "producer-ids-allocated":
        if (effect.first < this.#nextProducerId) {
          throw new CheckFailed("producer-ids", "producer ids are given again", { seq: row.seq, first: effect.first })
        }
        this.#nextProducerId = effect.first + effect.count
        return
      case "segment-committed":
        return this.#commit(row, effect)
      case "inline-committed":
        return this.#commitInline(row, effect)
      case "log-start-moved":
        return this.#moveLogStart(row, effect)
    }
  }

  #addPack(row: LogRow, pack: SegmentCommitted): void {
    this.segments.push(pack)
    this.durableBody(row, pack)
  }

  #addMarker({ seq }: LogRow, { bytes, appendTimeMs }: RunsInlined, run: CommittedRun): void {
    const partition = this.topics.get(run.topicId)!.partitions[run.partition]!
    const facts = { seq, partition: partition.name, offset: run.baseOffset }
    const marker = Buffer.from(bytes.subarray(run.byteOffset, run.byteOffset + run.byteLength))
    checkSummary(marker, 0, run.batches[0]!, facts)
    partition.spans.addMarker(batchHeader.producerId(marker, 0), run.baseOffset, markerOf(marker, 0)!)
    if (partition.topic.isMirrored) return this.#options.copied(partition, { run, bytes: marker })
    if (run.baseOffset !== partition.records.length) {
      throw new CheckFailed("offsets", "a marker is not at the end of its partition", facts)
    }
    partition.keyed?.addMarker()
    partition.records.push({ producer: -1, number: run.baseOffset, attempt: 0 })
    partition.timesMs.push(appendTimeMs)
  }

  #moveLogStart(row: LogRow, effect: LogStartMoved): void {
    const topic = this.#liveTopic(row, effect.topicId)
    const partition = topic.partitions[effect.partition]
    if (topic.isMirrored && partition !== undefined) return this.#options.copied(partition, { start: effect })
    const { logStartOffset } = effect
    const facts = { seq: row.seq, partition: partition?.name, before: partition?.logStartOffset, logStartOffset }
    if (partition === undefined || logStartOffset > partition.records.length) {
      throw new CheckFailed("log-start", "a log starts behind its end", facts)
    }
    if (logStartOffset <= partition.logStartOffset) throw new CheckFailed("log-start", "a log start goes back", facts)
    this.#options.deleting(partition, logStartOffset)
    partition.logStartOffset = logStartOffset
  }

  #changeKept(
    row: LogRow,
    effect: Extract<LogEffect, { kind: "topic-kept" | "topic-restored" | "topic-purged" }>
  ): void {
    const topic = this.topics.get(effect.topicId)!
    if (effect.kind === "topic-kept") {
      topic.keptUntilMs = effect.untilMs
      topic.keptForMs = effect.untilMs - effect.deletedAtMs
      return
    }
    const facts = { seq: row.seq, topic: topic.name, untilMs: topic.keptUntilMs }
    if (topic.keptUntilMs === undefined)
      throw new CheckFailed("results", `${effect.kind} of a topic that is not kept`, facts)
    if (effect.kind === "topic-restored") {
      topic.name = effect.name
      topic.isDeleted = false
      this.#byName.set(topic.name, topic)
    } else if (this.#options.latestMs() + 100 < topic.keptUntilMs) {
      throw new CheckFailed("kept-long-enough", "a deleted topic is purged within its grace", facts)
    }
    topic.keptUntilMs = undefined
  }

  #liveTopic(row: LogRow, topicId: Uuid): TopicTruth {
    const topic = this.topics.get(topicId)
    if (topic === undefined || topic.isDeleted) {
      throw new CheckFailed("results", "a change of a topic that is not there", { seq: row.seq, topicId })
    }
    return topic
  }

  #commit(row: LogRow, effect: SegmentCommitted): void {
    const { segmentId } = effect
    if (this.isCommitted(segmentId)) {
      throw new CheckFailed("doubled", "a segment is committed a second time", { seq: row.seq, segmentId })
    }
    this.segments.push(effect)
    this.#timeMs = Math.max(this.#timeMs, effect.appendTimeMs)
    // Such an entry only records the refusal. The segment is an orphan, and may have been deleted already (invariant
    // 8).
    if (this.#isRefusedAsTooLate(effect)) return
    const body = this.durableBody(row, effect)
    for (const run of effect.runs)
      this.#commitRun(row, effect, run, body.subarray(run.byteOffset, run.byteOffset + run.byteLength))
  }

  /** The entry has only the bytes of the accepted batches. */
  #commitInline(row: LogRow, effect: InlineCommitted): void {
    const { segmentId, appendTimeMs, runs } = effect
    if (this.#inlineIds.has(segmentId)) {
      throw new CheckFailed("doubled", "an inline commit is in the log twice", { seq: row.seq, segmentId })
    }
    this.#inlineIds.add(segmentId)
    this.#timeMs = Math.max(this.#timeMs, appendTimeMs)
    const body = Buffer.from(effect.bytes)
    for (const run of runs)
      this.#commitRun(row, effect, run, body.subarray(run.byteOffset, run.byteOffset + run.byteLength))
  }

  #isRefusedAsTooLate({ createdAtMs, runs }: SegmentCommitted): boolean {
    const isRefused = ({ batches, excluded }: CommittedRun): boolean =>
      excluded.filter(({ result }) => result === "tooLate").length === batches.length
    return createdAtMs + limits.orphanHorizonMs < this.#timeMs && runs.every(isRefused)
  }

  /** Returns the segment's bytes. Throws unless a quorum holds the segment when its entry appears (invariant 2). */
  durableBody(row: Pick<LogRow, "seq">, effect: SegmentCommitted): Buffer {
    const key = segmentKey(effect)
    const { quorumsOf, regionOf } = this.#options
    const holding: Array<string> = []
    let body: Buffer | undefined
    for (const bucket of effect.ackedBuckets) {
      const found = this.#options.readObject(bucket, key)
      if (found?.length !== effect.segmentBytes) continue
      holding.push(bucket)
      body ??= found
    }
    const isMet = ({ writes, counts }: QuorumTruth): boolean =>
      new Set(holding.filter(counts).map(regionOf)).size >= writes
    if (body === undefined || !quorumsOf(effect).some(isMet)) {
      throw new CheckFailed("durable-before-log", "an entry refers to a segment that too few buckets hold", {
        seq: row.seq,
        key,
        acked: effect.ackedBuckets,
        holding
      })
    }
    return body
  }

  #commitRun(row: LogRow, effect: CommitEffect, run: CommittedRun, bytes: Buffer): void {
    const topic = this.topics.get(run.topicId)
    const partition = topic?.isDeleted === false ? topic.partitions[run.partition] : undefined
    const where = {
      seq: row.seq,
      segmentId: effect.segmentId,
      partition: partition?.name ?? `${run.topicId}/${run.partition}`
    }
    if (topic?.isMirrored === true && partition !== undefined) {
      // An inline commit stores no bytes for its excluded batches.
      const stored = effect.kind === "inline-committed" ? { ...run, excluded: [] } : run
      return this.#options.copied(partition, { run: stored, bytes })
    }
    if (effect.appendTimeMs > this.#options.latestMs() + AHEAD_MS_MAX) {
      throw new CheckFailed("results", "an entry is of a time that the database's clock has not reached", where)
    }
    const isOutdated = effect.kind === "segment-committed" && this.#options.hasOutdatedQuorum?.(effect, row.seq)
    const isTooLate = isOutdated === true || effect.createdAtMs + limits.orphanHorizonMs < this.#timeMs
    let at = 0
    let expected = -1
    for (let index = 0; index < run.batches.length; index++) {
      const batch = run.batches[index]!
      const found = run.excluded.find((each) => each.index === index)?.result ?? "accepted"
      const isStored = found === "accepted" || effect.kind === "segment-committed"
      const length = isStored ? batchHeader.checkedBatchBytes(bytes, at) : 0
      if (isStored) checkSummary(bytes, at, batch, where)
      // The transaction history judges the transactional batches that a partition accepts or refuses.
      const isTransactional = batch.transaction !== undefined && partition !== undefined
      const result = isTooLate ? "tooLate" : isTransactional ? found : expectedResult(topic, partition, batch, found)
      if (found !== result) {
        throw new CheckFailed("results", `a batch is ${found} that should be ${result}`, {
          ...where,
          index,
          ...batch
        })
      }
      if (found === "accepted" && partition !== undefined) {
        if (expected < 0) expected = partition.records.length
        if (run.timestampType === "append") partition.appendTimes.set(partition.records.length, effect.appendTimeMs)
        const timeMs = run.timestampType === "append" ? this.#options.nowMs() : batch.maxTimestampMs
        this.#accept(partition, bytes, at, batch, { ...where, timeMs, databaseMs: effect.appendTimeMs })
      }
      at += length
    }
    if (at !== bytes.length) throw new CheckFailed("content", "a run has bytes that belong to no batch", where)
    if (run.baseOffset !== expected) {
      throw new CheckFailed("offsets", `a run begins at offset ${run.baseOffset}, expected ${expected}`, where)
    }
  }

  #accept(
    partition: PartitionTruth,
    bytes: Buffer,
    at: number,
    batch: BatchSummary,
    where: Facts & { readonly timeMs: number; readonly databaseMs: number }
  ): void {
    const baseOffset = partition.records.length
    if (batch.producerId >= 0) {
      const known = partition.producers.get(batch.producerId) ?? []
      partition.producers.set(batch.producerId, known)
      const { producerEpoch: epoch, baseSequence, offsetCount } = batch
      known.push({ epoch, baseSequence, offsetCount, baseOffset })
    }
    const cursor = this.#cursor
    const isTransactional = batchHeader.isTransactional(bytes, at)
    if (isTransactional) {
      cursor.open(bytes, at)
      cursor.next()
      const name = contentAt(cursor, partition.keyed !== undefined).value!
      partition.spans.addRecords(batch.producerId, baseOffset, batch.offsetCount)
      this.#options.acceptedInTransaction(name, batch, { baseOffset, atMs: where.databaseMs })
    }
    cursor.open(bytes, at)
    while (cursor.next()) {
      if (partition.keyed !== undefined) {
        partition.keyed.add(cursor, partition.appendTimes.get(baseOffset))
        partition.records.push({ producer: -1, number: partition.records.length, attempt: 0 })
        partition.timesMs.push(where.timeMs)
        continue
      }
      const record = cursor.valueStart < 0 ? undefined : decodePayload(cursor.bytes, cursor.valueStart, cursor.valueEnd)
      if (record === undefined) throw new CheckFailed("content", "a record in the log is not what was sent", where)
      partition.records.push(record)
      partition.timesMs.push(where.timeMs)
      if (!isTransactional) this.#options.accepted(record, partition, partition.records.length - 1)
    }
    if (partition.records.length !== baseOffset + batch.offsetCount) {
      throw new CheckFailed("offsets", "a batch has more or fewer records than offsets", where)
    }
  }

  /** Describes the record at an offset, for failure messages. */
  textAt(partition: PartitionTruth, offset: number): string {
    const record = partition.records[offset]
    return record === undefined ? "nothing" : nameText(record)
  }
}

const checkSummary = (bytes: Buffer, at: number, batch: BatchSummary, where: Facts): void => {
  const isRight =
    batchHeader.lastOffsetDelta(bytes, at) + 1 === batch.offsetCount &&
    batchHeader.producerId(bytes, at) === batch.producerId &&
    batchHeader.producerEpoch(bytes, at) === batch.producerEpoch &&
    batchHeader.baseSequence(bytes, at) === batch.baseSequence &&
    batchHeader.computeCrc(bytes, at) === batchHeader.crc(bytes, at)
  if (!isRight)
    throw new CheckFailed("content", "an entry says other things of a batch than its header", { ...where, ...batch })
}
