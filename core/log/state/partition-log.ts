/**
 * The state of one partition [pure]: the locations of its newest records, and its producers.
 *
 * Invariants: the runs end at the high watermark. The high watermark and the log start never decrease, and the log
 * start is never above the high watermark. Runs before `residentOffset` are in index pages.
 *
 * There may be very many idle partitions, so each must use little memory. The objects for runs and producers exist only
 * while the partition has runs or producers.
 */
import { assert, AssertionFailed } from "#core/model/assert.ts"
import { type ProducerOwner, SOURCE_OWNER } from "#core/security/rules/producer-owner.ts"
import { expectedSequence, mustAwait, type ProducerClaim } from "./producer-states.ts"
import { type Issuer, withinTrackingLimit } from "./producer-id-ranges.ts"
import { ProducerTable, type Totals } from "./producer-table.ts"
import { type Captures } from "./captures.ts"
import { RunTable } from "./run-table.ts"
import { NO_REWRITTEN_RANGES, type RewritePiece, type RewrittenRange, withSpan } from "./generations.ts"
import { TransactionLog } from "./transaction-log.ts"
import { type RunRef, type SegmentRef } from "../format/run-ref.ts"
import { type CommittedRun } from "../format/run.ts"
import { type BatchSummary, type ForwardedBatch, type TransactionStep } from "#core/segment/run-summary.ts"
import { type PartitionState, type TopicState } from "./topic-state.ts"
import { NOTHING_EXCLUDED } from "#core/log/format/run-codec.ts"

/** The state of the whole log that a partition needs to commit a run. */
export interface CommitContext {
  readonly segment: SegmentRef
  readonly formatLevel: number
  readonly producerTimeMs: number
  readonly expirationMs: number
  readonly issuer: Issuer
  readonly totals: Totals
}

/** A partition at one seq, as plain data. */
export interface PartitionImage {
  readonly highWatermark: number
  readonly logStartOffset: number
  readonly logStartPosition: number
  readonly writtenBytes: number
  readonly runs: RunTable | undefined
  readonly producers: ProducerTable | undefined
  readonly transactions: TransactionLog | undefined
  readonly trailingMarkers: number
  readonly rewrittenRanges: ReadonlyArray<RewrittenRange>
}

type Topic = TopicState & { readonly captures: Captures }

/** Only the methods of this class may change its fields, and each must call `beforeChange` first (captures.ts). */
export class PartitionLog implements PartitionState {
  readonly topic: Topic
  readonly partition: number
  rewrittenRanges = NO_REWRITTEN_RANGES
  trailingMarkers = 0
  lastInlineSeq = 0
  highWatermark = 0
  logStartOffset = 0
  logStartPosition = 0
  writtenBytes = 0
  producers: ProducerTable | undefined = undefined
  transactions: TransactionLog | undefined = undefined
  private runs: RunTable | undefined = undefined

  constructor(topic: Topic, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  get sizeBytes(): number {
    return this.writtenBytes - this.logStartPosition
  }

  bytePositionOf(offset: number): number {
    if (offset === this.highWatermark) return this.writtenBytes
    const index = this.runIndexOf(offset)
    return this.writtenBytes - this.runs!.byteLengthOf(index, this.runCount)
  }

  get residentOffset(): number {
    return this.runs === undefined ? this.highWatermark : this.runs.baseOffset
  }

  get runCount(): number {
    return this.runs === undefined ? 0 : this.runs.runCount
  }

  expectedSequence(producerId: number, producerEpoch: number): number | undefined {
    const state = this.producers?.get(producerId)
    return state === undefined ? undefined : expectedSequence(state, producerEpoch)
  }

  get lastSeq(): number {
    return this.runs === undefined ? 0 : this.runs.lastSegment.seq
  }

  run(index: number): RunRef {
    assert(this.runs !== undefined, "the run does not exist: no runs are in memory")
    return this.runs.run(index)
  }

  runIndexOf(offset: number): number {
    if (this.runs === undefined) throw new AssertionFailed(`no run contains offset ${offset}`)
    return this.runs.runIndexOf(offset)
  }

  /** Appends the run, and updates the producer states for its accepted batches. */
  commitRun(run: CommittedRun, at: CommitContext): void {
    assert(run.baseOffset === this.highWatermark, "a run must start where the previous run ends")
    this.beforeChange()
    const { segment, producerTimeMs } = at
    const isAppendTime = run.timestampType === "append"
    const appendTimeMs = isAppendTime ? segment.appendTimeMs : -1
    let nextOffset = run.baseOffset
    let maxTimestampMs = isAppendTime ? appendTimeMs : Number.NEGATIVE_INFINITY
    let excludedAt = 0
    for (let index = 0; index < run.batches.length; index += 1) {
      if (run.excluded[excludedAt]?.index === index) {
        this.noteExcluded(run, excludedAt, at)
        excludedAt += 1
        continue
      }
      const batch = run.batches[index]!
      const { producerId, producerEpoch, baseSequence, offsetCount, owner } = batch
      if (!isAppendTime && batch.maxTimestampMs > maxTimestampMs) maxTimestampMs = batch.maxTimestampMs
      const beginsTransaction = batch.transaction !== undefined && this.transactions?.open.has(producerId) !== true
      if (batch.transaction !== undefined) this.applyTransactions([stepOf(batch, nextOffset)])
      if (batch.transaction?.kind === "marker") this.producers?.acceptMarker(batch, producerTimeMs)
      else if (producerId >= 0) {
        const accepted = {
          owner,
          producerEpoch,
          baseSequence,
          offsetCount,
          baseOffset: nextOffset,
          appendTimeMs,
          beginsTransaction
        }
        this.producersToChange().accept(producerId, accepted, producerTimeMs, at.totals)
      }
      this.trailingMarkers = batch.transaction?.kind === "marker" ? this.trailingMarkers + 1 : 0
      nextOffset += offsetCount
    }
    assert(excludedAt === run.excluded.length, "excluded batches must be in ascending order")
    run.copied?.forwarded?.forEach((batch) => this.acceptForwarded(batch, at))
    run.carriedSequences?.forEach((batch) => this.acceptForwarded(batch, at))
    this.expireProducers(producerTimeMs, at.expirationMs, at.totals)
    this.runs ??= new RunTable()
    // The bytes of an inline run have only the accepted batches, which already carry their append time.
    const isInline = segment.inlineBytes !== undefined
    const added: RunRef = {
      segment,
      byteOffset: run.byteOffset,
      byteLength: run.byteLength,
      crc: run.crc,
      timestampType: isInline ? "create" : run.timestampType,
      baseOffset: run.baseOffset,
      nextOffset,
      maxTimestampMs,
      excluded: excludedAt === 0 || isInline ? NOTHING_EXCLUDED : run.excluded.map((batch) => batch.index)
    }
    this.runs.add(run.copied === undefined ? added : { ...added, isCopied: true })
    if (isInline) this.lastInlineSeq = segment.seq
    if (run.copied !== undefined) this.applyTransactions(run.copied.transactions)
    this.highWatermark = nextOffset
    this.writtenBytes += run.byteLength
  }

  /** Updates the producer states for one of the run's excluded batches. */
  noteExcluded(run: CommittedRun, excludedAt: number, at: CommitContext): void {
    const { index, result } = run.excluded[excludedAt]!
    const batch = run.batches[index]!
    if (!mustAwait(at, batch, result)) return
    this.beforeChange()
    this.producersToChange().expectFirstBatch(batch, at.producerTimeMs, at.totals)
  }

  claimProducer(claim: ProducerClaim, producerTimeMs: number, totals: Totals): void {
    this.beforeChange()
    this.producersToChange().claim(claim, producerTimeMs, totals)
  }

  /** A checkpoint cannot store an append time in the future, which a source with a fast clock would cause. */
  private acceptForwarded(batch: ForwardedBatch, { segment, producerTimeMs, totals, issuer }: CommitContext): void {
    const appendTimeMs = Math.min(batch.appendTimeMs, segment.appendTimeMs)
    const tracked = withinTrackingLimit(issuer, (key) => this.producers?.get(key), totals.of(SOURCE_OWNER), batch)
    this.producersToChange().acceptForwarded({ ...tracked, appendTimeMs }, producerTimeMs, totals)
  }

  retireProducer(producerId: number, totals: Totals): void {
    if (this.producers?.get(producerId) === undefined) return
    this.beforeChange()
    this.producers.retire(producerId, totals)
    if (this.producers.size === 0) this.producers = undefined
  }

  private producersToChange(): ProducerTable {
    return this.producers ?? this.adopt(new ProducerTable())
  }

  private adopt(producers: ProducerTable): ProducerTable {
    producers.partition = this
    return (this.producers = producers)
  }

  /** Gives in-memory runs a new place in storage. See `RunTable.replace`. */
  moveRuns(moved: ReadonlyArray<RunRef>): void {
    assert(this.runs !== undefined, "cannot move runs in a partition that has none")
    this.beforeChange()
    this.runs.replace(moved)
  }

  /**
   * Aborts all open transactions without markers. Below format level 5, this is how the transactions of a mirror topic
   * end when the topic is restored after a deletion.
   */
  abortOpenTransactions(): void {
    this.beforeChange()
    const offset = this.highWatermark - 1
    const open = [...(this.transactions?.open.keys() ?? [])]
    this.applyTransactions(open.map((producerId) => ({ kind: "aborted", producerId, offset })))
  }

  private applyTransactions(steps: ReadonlyArray<TransactionStep>): void {
    if (steps.length === 0) return
    this.transactions ??= new TransactionLog()
    for (const step of steps) this.transactions.apply(step)
    if (this.transactions.isEmpty) this.transactions = undefined
  }

  /** Advances the log start. The byte position is clamped, because an older version may not have counted all bytes. */
  moveLogStart(offset: number, position: number): void {
    assert(
      offset > this.logStartOffset && offset <= this.highWatermark,
      "a log start must move forward, and not beyond the high watermark"
    )
    this.beforeChange()
    this.logStartOffset = offset
    this.logStartPosition =
      offset === this.highWatermark
        ? this.writtenBytes
        : Math.min(Math.max(position, this.logStartPosition), this.writtenBytes)
    this.transactions?.dropBefore(offset)
    if (this.transactions?.isEmpty === true) this.transactions = undefined
  }

  /**
   * Replaces the runs in the span's offset range with the given runs, which are in index pages of the span's
   * generation.
   */
  swap(span: RewritePiece, runs: ReadonlyArray<RunRef>, parameters: ReadonlyArray<number>): void {
    const bytesOf = (some: ReadonlyArray<RunRef>): number => some.reduce((sum, run) => sum + run.byteLength, 0)
    const outputBytes = bytesOf(runs)
    this.beforeChange()
    this.rewrittenRanges = withSpan(this, { ...span, outputBytes, parameters })
    if (this.logStartOffset >= span.nextOffset) return
    const position =
      this.logStartOffset < span.baseOffset
        ? this.logStartPosition + span.inputBytes - outputBytes
        : span.position - bytesOf(runs.filter((run) => run.nextOffset > this.logStartOffset))
    this.logStartPosition = Math.min(Math.max(position, 0), this.writtenBytes)
  }

  /** Records that compaction has removed all aborted records below the offset. */
  noteCleaned(offset: number): void {
    this.beforeChange()
    this.transactions?.noteCleaned(offset)
    if (this.transactions?.isEmpty === true) this.transactions = undefined
  }

  countThrough(seq: number): number {
    return this.runs === undefined ? 0 : this.runs.countThrough(seq)
  }

  /** Drops the runs of entries up to this seq, which are now in index pages. Returns the number of dropped runs. */
  dropThrough(seq: number): number {
    const dropped = this.countThrough(seq)
    if (dropped === 0) return 0
    this.beforeChange()
    if (dropped === this.runCount) this.runs = undefined
    else this.runs!.dropFirst(dropped)
    return dropped
  }

  /** See `TransactionLog.advanceWindow`. */
  advanceAbortWindow(): void {
    if (this.transactions === undefined) return
    this.beforeChange()
    this.transactions.advanceWindow(this.highWatermark)
  }

  expireProducers(logTimeMs: number, expirationMs: number, totals: Totals, owners?: ReadonlySet<ProducerOwner>): void {
    if (this.producers === undefined || !this.producers.hasIdle(logTimeMs, expirationMs)) return
    this.beforeChange()
    this.producers.expire(logTimeMs, expirationMs, totals, owners)
    if (this.producers.size === 0) this.producers = undefined
  }

  image(): PartitionImage {
    return {
      highWatermark: this.highWatermark,
      logStartOffset: this.logStartOffset,
      logStartPosition: this.logStartPosition,
      writtenBytes: this.writtenBytes,
      runs: this.runs?.capture(),
      producers: this.producers?.capture(),
      transactions: this.transactions?.capture(),
      trailingMarkers: this.trailingMarkers,
      rewrittenRanges: this.rewrittenRanges
    }
  }

  private beforeChange(): void {
    this.topic.captures.beforeChange(this)
  }

  /** Replaces the state with a later one from a checkpoint. The image must have every key, even if its value is undefined. */
  replaceWith(state: PartitionImage): void {
    assert(state.logStartOffset >= this.logStartOffset, "a log start must not decrease")
    assert(state.highWatermark >= this.highWatermark, "a high watermark must not decrease")
    assert(state.runs === undefined || state.runs.runCount > 0, "an in-memory run table must not be empty")
    assert(
      state.runs === undefined || state.runs.nextOffset === state.highWatermark,
      "runs must end at the high watermark"
    )
    this.beforeChange()
    Object.assign(this, state)
    this.lastInlineSeq = this.lastSeq
    if (state.producers !== undefined) this.adopt(state.producers)
  }
}

/** Returns the step that an accepted transactional batch takes at this offset. */
const stepOf = ({ producerId, transaction }: BatchSummary, offset: number): TransactionStep => ({
  kind: transaction?.kind === "marker" ? transaction.outcome : "begun",
  producerId,
  offset
})
