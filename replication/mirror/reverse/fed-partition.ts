/**
 * The state of one partition's feed on one agent [pure].
 *
 *     stored in the log  <=  acknowledged by the source  <=  sent  <=  queued
 *
 * The partition sends batches only while it is *in sync*, which means that the source's end offset was found equal to
 * the acknowledged position (source-check.ts). No batch is ever sent again. After any failure or surprise, the partition
 * drops its queue and reads from the source what has arrived there, as it does when it starts.
 */
import { type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { logLimits } from "#core/log/limits.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type PromotionRecord } from "#core/log/features/ownership/topic-ownership.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type Address } from "#core/client/address-book.ts"
import { mirrorLimits } from "../limits.ts"
import { hasNewId } from "../mirrored-topic.ts"
import { feedLimits } from "./limits.ts"
import { type Outgoing } from "./outgoing-batches.ts"
import { PositionWalk, type Step } from "./position-walk.ts"
import { isRecreatedStop } from "./stop-text.ts"
import {
  type FeedPosition,
  type FeedProgress,
  type FeedStop,
  type FeedUpdate,
  type ForeignRange,
  type OffsetPair
} from "#core/log/features/feeds/feed-progress.ts"
import { type CommittedRead } from "./committed-reads.ts"
import * as batchHeader from "#core/records/batch-header.ts"

/** The broker and topic in which the source's end offset was checked. */
export interface Route {
  readonly leader: Address
  readonly topicId: Uuid
}

export class FedPartition {
  readonly state: PartitionState
  readonly promotion: PromotionRecord
  readonly producerId: number
  readonly place: PartitionPlace
  readonly gate: MarkerGate
  /** The progress in the log that this feed continues. */
  stored!: FeedProgress
  /** The position that the source has confirmed. The object is replaced, never modified. */
  position!: FeedPosition
  stop: FeedStop | undefined
  foreign: ReadonlyArray<ForeignRange> = []
  /** Undefined unless the partition is in sync. */
  route: Route | undefined
  /** It is lowered when the source rejects a batch as too large. */
  batchBytesMax = Infinity
  queuedBytes = 0
  /** The number of batches in flight. */
  sent = 0
  /** The monotonic time of the next comparison with the source's end offset. */
  checkAtMs = 0
  /** When the oldest committed record that is not fed was written, by the database's clock. Undefined if there is none. */
  waitingSinceMs: number | undefined
  isChecking = false
  isReading = false
  /** The first element always has bytes. */
  #queue: Array<Outgoing> = []
  #window = 1
  /** When the last confirming request was sent. Its response may have waited in the socket of a frozen agent. */
  #confirmedAtMs = -Infinity
  #unstoredJumps: Array<OffsetPair> = []
  #unstoredBytes = 0
  #failure: { readonly why: string; readonly count: number; readonly sinceMs: number } | undefined
  #doubtSinceMs = Infinity

  constructor(state: PartitionState, promotion: PromotionRecord, producerId: number, stored: FeedProgress) {
    this.state = state
    this.promotion = promotion
    this.producerId = producerId
    this.place = { topic: promotion.sourceTopic, partition: state.partition }
    this.gate = new MarkerGate(state)
    this.reset(stored)
  }

  /** Starts again from the progress in the log, because another agent or a command has changed it. */
  reset(stored: FeedProgress): void {
    this.stored = this.position = stored
    this.stop = stored.stop
    this.foreign = stored.foreign
    this.#unstoredJumps = []
    this.#unstoredBytes = 0
    this.checkAtMs = 0
    this.loseSync()
  }

  loseSync(): void {
    this.route = undefined
    this.#queue = []
    this.queuedBytes = this.sent = 0
  }

  // --- Reading and sending ---

  /** The position after the last queued batch. */
  get queuedPosition(): FeedPosition {
    return this.#queue.at(-1)?.to ?? this.position
  }

  get hasRoomForJumps(): boolean {
    const jumps = this.#queue.reduce((sum, each) => sum + each.jumps.length, this.#unstoredJumps.length)
    return jumps < feedLimits.unstoredJumpsMax
  }

  /** A short queue leaves a backlog in the log, where the next read finds many small batches and joins them. */
  get wantsRead(): boolean {
    if (this.route === undefined || this.isReading || !this.hasRoomForJumps) return false
    const hasRoom = this.#queue.length - this.sent < feedLimits.batchesInFlight
    if (!hasRoom || this.queuedBytes >= feedLimits.partitionQueuedBytesMax) return false
    const { offset } = this.queuedPosition
    return offset < lastStableOffsetOf(this.state) && !this.gate.isClosedAt(offset)
  }

  enqueue(outgoing: ReadonlyArray<Outgoing>): void {
    for (const each of outgoing) {
      const last = this.#queue.at(-1)
      this.queuedBytes += each.bytes?.length ?? 0
      if (each.bytes !== undefined) this.#queue.push(each)
      else if (last === undefined) this.advance(each)
      else this.#queue[this.#queue.length - 1] = { ...last, to: each.to, jumps: [...last.jumps, ...each.jumps] }
    }
  }

  /**
   * Returns the batch to send now, if any. A source that does not know the producer accepts any sequence number. The
   * first batch after a check is therefore sent alone, and an agent that was frozen sends nothing before a new check.
   */
  nextBatch(nowMs: number): Buffer | undefined {
    const maySend = this.sent < this.#window && nowMs - this.#confirmedAtMs < feedLimits.confirmedMs
    return maySend ? this.#queue[this.sent]?.bytes : undefined
  }

  /** Returns false if the batch was dropped after it was sent. Its response must then be ignored. */
  awaits(batch: Buffer): boolean {
    return this.#queue.some(({ bytes }) => bytes === batch)
  }

  /** Returns false unless the batch is the oldest one in flight, and has the expected offset. */
  acknowledge(batch: Buffer, baseOffset: number, sentAtMs: number): boolean {
    if (this.#queue[0]?.bytes !== batch || baseOffset !== this.position.sourceOffset) return false
    this.advance(this.#queue.shift()!)
    this.sent -= 1
    this.queuedBytes -= batch.length
    this.#unstoredBytes += batch.length
    this.#window = feedLimits.batchesInFlight
    this.#confirmedAtMs = sentAtMs
    this.#recover()
    return true
  }

  // --- Findings at the source ---

  advance({ to, jumps }: Step): void {
    this.position = to
    for (const jump of jumps) this.#unstoredJumps.push(jump)
  }

  /** Passes foreign offsets, and stops the feed. Returns false if the log has no room for another range. */
  passForeign(count: number, detail: string): boolean {
    const { offset, sourceOffset } = this.position
    const last = this.foreign.at(-1)
    if (last !== undefined && last.sourceOffset + last.count === sourceOffset) {
      this.foreign = this.foreign.with(-1, { ...last, count: last.count + count })
    } else if (this.foreign.length === logLimits.feedForeignRangesMax) return false
    else this.foreign = [...this.foreign, { offset, sourceOffset, count }]
    const walk = new PositionWalk(this.position)
    walk.passForeign(count)
    this.advance(walk.takeStep())
    this.halt({ kind: "foreign", detail })
    return true
  }

  /** Notes that the source ends at the position. A partition without foreign ranges is then in sync. */
  confirm(route: Route, requestedAtMs: number): void {
    this.#confirmedAtMs = requestedAtMs
    this.#doubtSinceMs = Infinity
    this.#window = 1
    if (this.foreign.length === 0) this.route = route
    if (this.foreign.length > 0 || this.position.offset >= lastStableOffsetOf(this.state)) this.#recover()
  }

  /**
   * Whether no check can end the stop. A truncated partition can grow back to the position with other records, but
   * another topic never gets the promoted topic's id.
   */
  get isStoppedPermanently(): boolean {
    return this.stop?.kind === "diverged" && !isRecreatedStop(this.stop)
  }

  /** Returns whether the source's topic is the promoted one. If so, a stop that another topic has caused ends. */
  recognize(topicId: Uuid): boolean {
    if (!isRecreatedStop(this.stop)) return !hasNewId(this.promotion.sourceTopicId, topicId)
    if (topicId !== this.promotion.sourceTopicId) return false
    this.stop = this.foreign.length === 0 ? undefined : { kind: "foreign", detail: "" }
    this.#doubtSinceMs = Infinity
    return true
  }

  // --- Failures ---

  /** Drops the queue, and checks the source after a pause. */
  fail(why: string, nowMs: number): void {
    this.#failure = { why, count: (this.#failure?.count ?? 0) + 1, sinceMs: this.#failure?.sinceMs ?? nowMs }
    this.checkAtMs = nowMs + pauseAfter(this.#failure.count, feedLimits.backoff)
    this.loseSync()
  }

  get isFailing(): boolean {
    return this.#failure !== undefined
  }

  /** Fails, and stops the feed if the source keeps reporting a problem for `doubtMs`. */
  doubt(stop: FeedStop, nowMs: number): void {
    this.fail(stop.detail, nowMs)
    this.#doubtSinceMs = Math.min(this.#doubtSinceMs, nowMs)
    if (nowMs - this.#doubtSinceMs >= feedLimits.doubtMs) this.halt(stop)
  }

  /** A refusal does not replace another stop, because a refusal ends by itself. */
  halt({ kind, detail }: FeedStop): void {
    this.loseSync()
    if (kind === "refused" && (this.stop?.kind ?? kind) !== kind) return
    this.stop = { kind, detail: detail.slice(0, logLimits.feedStopLengthMax) }
  }

  /** Returns the reason for failures that last longer than a change of the leader. */
  lastingFailure(nowMs: number): string | undefined {
    return nowMs - (this.#failure?.sinceMs ?? nowMs) >= mirrorLimits.mirrorRequestMs ? this.#failure!.why : undefined
  }

  #recover(): void {
    this.#failure = undefined
    if (this.stop?.kind === "refused") this.stop = undefined
  }

  // --- Storing ---

  /** Returns the progress that the log lacks, if any. */
  update(): FeedUpdate | undefined {
    const { stored, stop, foreign, state } = this
    const { offset, sourceOffset, records } = this.position
    const isSameStop = stop?.kind === stored.stop?.kind && stop?.detail === stored.stop?.detail
    if (offset === stored.offset && sourceOffset === stored.sourceOffset && isSameStop) return undefined
    return {
      topicId: state.topic.topicId,
      partition: state.partition,
      progress: { term: stored.term, revision: stored.revision + 1, offset, sourceOffset, records, stop, foreign },
      jumps: [...this.#unstoredJumps],
      bytes: this.#unstoredBytes
    }
  }

  noteStored({ progress, jumps, bytes }: FeedUpdate): void {
    this.stored = progress
    this.#unstoredJumps.splice(0, jumps.length)
    this.#unstoredBytes -= bytes
  }
}

/**
 * Holds back a partition's transactional batches until their commit markers are archived. An incomplete rebuild aborts
 * every other transaction, so the source must not have any of its records.
 *
 * The gate samples the last stable offset together with the seq of the log's last entry. When the markers up to
 * that entry are archived, all transactions below the offset are safe. Later ones never postpone the oldest sample.
 */
export class MarkerGate {
  readonly #state: PartitionState
  readonly #samples: Array<{ readonly offset: number; readonly seq: number }> = []
  /** The archive has the markers of all transactional batches below this offset. */
  #safeOffset = 0
  /** The offset of the last batch that was held back. */
  #heldOffset = -1

  constructor(state: PartitionState) {
    this.#state = state
  }

  /** Takes a sample, and releases the samples whose markers are archived. */
  update(seq: number, settledSeq: number): void {
    const samples = this.#samples
    const offset = lastStableOffsetOf(this.#state)
    if (offset > (samples.at(-1)?.offset ?? this.#safeOffset)) {
      if (samples.length === feedLimits.markerSamplesMax) samples.pop()
      samples.push({ offset, seq })
    }
    while (samples.length > 0 && samples[0]!.seq <= settledSeq) this.#safeOffset = samples.shift()!.offset
  }

  /** Whether a batch is held back. */
  get isHolding(): boolean {
    return this.#safeOffset <= this.#heldOffset
  }

  /** Returns the part of the read before the first batch that has to wait. */
  admit(read: CommittedRead): CommittedRead {
    const index = read.batches.findIndex(
      (batch) => batchHeader.isTransactional(batch, 0) && batchHeader.baseOffset(batch, 0) >= this.#safeOffset
    )
    if (index < 0) return read
    this.#heldOffset = batchHeader.baseOffset(read.batches[index]!, 0)
    return { ...read, batches: read.batches.slice(0, index), nextOffset: this.#heldOffset }
  }

  /** Returns whether the offset has reached a batch that is still held back, so that a read would be useless. */
  isClosedAt(offset: number): boolean {
    return this.isHolding && this.#heldOffset <= offset
  }
}
