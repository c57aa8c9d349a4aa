/**
 * The unresolved batches of one producer for one partition. A batch waits, is sent once, and gets its outcome.
 *
 * Invariants:
 * - Batches are sent in order, on one connection at a time, and are resolved in order.
 * - A batch is sent only while the lease is valid and the topic has no hold.
 * - A batch is acknowledged only if the mirror has copied it or will copy it (lease.ts).
 * - Until the source has acknowledged a batch of an idempotent producer, that producer has one batch in flight. If that
 *   batch fails, the batches behind it fail too, because the source would accept any of them as the first.
 */
import { type LogState } from "#core/log/state/log-state.ts"
import { isAmbiguousId, mayBeUntracked } from "#core/log/state/producer-id-ranges.ts"
import { isSequenceAfter } from "#core/log/state/producer-states.ts"
import { mirrorNameOf, shiftOf, termOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { type PendingBatch } from "#core/produce/lanes.ts"
import { type BatchOutcome, DECLINED, ForwardError } from "#core/produce/produced-batch.ts"
import { type PassedResult, type WriteForwarding } from "#core/produce/write-forwarding.ts"
import { type WritePolicy, writePolicyOf } from "#core/produce/write-policy.ts"
import { errorCodes, isRetriable } from "#core/protocol/error-codes.ts"
import { setProducer } from "#core/records/stamp-batch.ts"
import { type SegmentBatch } from "#core/segment/segment-builder.ts"
import { sourceNameOf } from "../mirrored-topic.ts"
import { forwardedFieldsOf, IDS_PER_TERM } from "../source/source-producer-ids.ts"
import { Channel, type Outgoing, type Sender, type SourceResponse } from "./channel.ts"
import { fateOf, type Lease } from "./lease.ts"
import { forwardLimits } from "./limits.ts"
import { type UnprovenResult, UNVERIFIABLE } from "./shared-ids.ts"
import { behindFailure, notSent, unconfirmed } from "./source-errors.ts"
import { type Route } from "./source-routes.ts"
import { keepsId } from "./switched-producers.ts"
import { mayOvertakeFirstBatch, resultInLog, sourceOffsetMinOf } from "./write-rules.ts"
import { type BatchCommitResult } from "#core/log/features/segments/format.ts"
import { type BatchSummary } from "#core/segment/run-summary.ts"

/** What all streams of an agent share. */
export interface StreamServices extends Pick<WriteForwarding, "isForwarded"> {
  readonly state: LogState
  readonly nowMs: () => number
  readonly lease: Lease
  /** The lease's time at the source's last acknowledgement, for each producer epoch in each partition and term. */
  readonly acknowledgedAtMs: Map<string, number>
  readonly routeOf: (partition: PartitionState, connection: number) => Route
  readonly onResolved: (stream: Stream, pending: PendingBatch, outcome: BatchOutcome) => void
}

interface Write {
  readonly pending: PendingBatch
  readonly batch: SegmentBatch
  readonly deadlineMs: number
  attempt: Attempt | undefined
  /** Set if an earlier batch of the same producer epoch has failed. */
  isBehindFailure: boolean
}

interface Attempt {
  readonly channel: Channel
  readonly term: number
  readonly shift: number
  /** See `sourceOffsetMinOf`. */
  readonly offsetMin: number
  /** A producer that keeps its id may be retrying a direct write, which can lie below `offsetMin`. */
  readonly isIdKept: boolean
  response: SourceResponse | undefined
  /** The number of the first barrier that starts after a successful response. */
  barrier: number
  /** Set if the batch has to be read back (shared-ids.ts). */
  sentTo?: Omit<UnprovenResult["atSource"], "offset">
}

export class Stream implements Sender {
  readonly key: string
  readonly #first: PartitionState
  readonly #services: StreamServices
  readonly #connection: number
  /** The batches that have been sent come first. */
  readonly #writes: Array<Write> = []
  #sentCount = 0
  /** The number of sent batches whose response is an error. */
  #failedCount = 0

  constructor(services: StreamServices, place: { key: string; state: PartitionState; connection: number }) {
    this.#services = services
    this.key = place.key
    this.#first = place.state
    this.#connection = place.connection
  }

  /** The partition's current state. A deleted topic keeps the state that it had. */
  get state(): PartitionState {
    const { topic, partition } = this.#first
    return this.#services.state.topicById(topic.topicId)?.partitions[partition] ?? this.#first
  }

  get topic(): string {
    return sourceNameOf(this.state.topic)
  }

  get partition(): number {
    return this.state.partition
  }

  get isEmpty(): boolean {
    return this.#writes.length === 0
  }

  /** The caller must call `advance` afterwards. */
  add(pending: PendingBatch): void {
    const deadlineMs = this.#services.nowMs() + forwardLimits.forwardWaitMs
    this.#writes.push({ pending, batch: pending.batch, deadlineMs, attempt: undefined, isBehindFailure: false })
  }

  /** Resolves the batches whose outcome is known, and offers the next batch to its channel. */
  advance(): void {
    for (let head = this.#writes[0]; head !== undefined; head = this.#writes[0]) {
      const outcome = this.#outcomeOf(head)
      if (outcome === undefined) break
      this.#writes.shift()
      if (head.attempt !== undefined) this.#sentCount -= 1
      if (head.attempt?.response instanceof ForwardError) this.#failedCount -= 1
      if (outcome instanceof ForwardError) this.#markFollowers(head.batch.summary)
      this.#services.onResolved(this, head.pending, outcome)
    }
    this.#nextChannel()?.offer(this)
  }

  /** Drops the unresolved batches when the agent stops. Their clients retry on other agents. */
  drop(): void {
    this.#sentCount = 0
    this.#writes.length = 0
  }

  take(channel: Channel): Outgoing | undefined {
    if (this.#nextChannel() !== channel) return undefined
    const { state, lease, acknowledgedAtMs } = this.#services
    const write = this.#writes[this.#sentCount++]!
    const { batch, summary } = write.batch
    const [term, shift] = [termOf(this.state.topic), shiftOf(this.state)]
    const attempt: Attempt = {
      channel,
      term,
      shift,
      offsetMin: sourceOffsetMinOf(this.state),
      isIdKept: keepsId(state, this.state, summary.producerId),
      response: undefined,
      barrier: Infinity
    }
    write.attempt = attempt
    if (isAmbiguousId(state, summary.producerId))
      attempt.sentTo = { mirror: mirrorNameOf(this.state.topic)!, topic: this.topic, partition: this.partition }
    // The client's bytes stay unchanged, because the batch may still be written to this cluster.
    const records = copyChunks([batch])
    if (!attempt.isIdKept) setProducer(records, 0, forwardedFieldsOf({ clusterId: state.clusterId!, term }, summary))
    this.#nextChannel()?.offer(this)
    const onResponse = (response: SourceResponse): void => {
      attempt.response = response
      if (response instanceof ForwardError) this.#failedCount += 1
      else {
        attempt.barrier = lease.requestBarrier()
        if (summary.producerId >= 0) acknowledgedAtMs.set(this.#epochKeyOf(summary, term), lease.nowMs())
      }
      this.advance()
    }
    return { records, onResponse }
  }

  /** Returns the channel on which the first unsent batch may be sent now. */
  #nextChannel(): Channel | undefined {
    const write = this.#writes[this.#sentCount]
    if (write === undefined || this.#failedCount > 0) return undefined
    const previous = this.#writes[this.#sentCount - 1]?.attempt
    if (previous !== undefined && !this.#isKnownAtSource(write.batch.summary)) return undefined
    const step = this.#stepOf(write)
    return step instanceof Channel && step === (previous?.channel ?? step) ? step : undefined
  }

  /** Decides what to do with a batch that has not been sent. */
  #stepOf({ batch: { summary }, isBehindFailure }: Write): Route | BatchOutcome {
    const { state, lease, routeOf } = this.#services
    if (isBehindFailure) return behindFailure()
    const policy = this.#policy()
    if (policy !== "forward") return policy === "hold" ? "wait" : DECLINED
    if (summary.producerId >= IDS_PER_TERM) return foreignProducer(summary)
    const known = resultInLog(this.state, summary)
    if (known !== undefined) return known
    // The source cannot recognize the retry of a direct write under a translated id.
    const isAmbiguous = isAmbiguousId(state, summary.producerId)
    if (isAmbiguous && mayBeUntracked(state, (key) => this.state.producers?.get(key), summary)) return UNVERIFIABLE
    if (mayOvertakeFirstBatch(this.state, summary) && !this.#isKnownAtSource(summary)) return behindFailure()
    const route = routeOf(this.state, this.#connection)
    return route instanceof Channel && !lease.isValid ? "wait" : route
  }

  /** With any policy but `forward` and `hold`, the batch is declined, and the router chooses another lane. */
  #policy(): WritePolicy {
    const { state, isForwarded } = this.#services
    return writePolicyOf(state.topicById(this.#first.topic.topicId), "producer", isForwarded)
  }

  /** Returns the outcome of the oldest batch, or undefined if that batch has to wait. */
  #outcomeOf(write: Write): BatchOutcome | undefined {
    const { attempt } = write
    const isOverdue = this.#services.nowMs() >= write.deadlineMs
    if (attempt === undefined) {
      const step = this.#stepOf(write)
      if (step !== "wait" && !(step instanceof Channel)) return step
      return isOverdue ? notSent(this.#overdueText()) : undefined
    }
    if (attempt.response === undefined) return undefined
    const outcome = this.#outcomeOfResponse(write, attempt, attempt.response)
    return outcome ?? (isOverdue ? unconfirmed(this.#overdueText()) : undefined)
  }

  #outcomeOfResponse(write: Write, attempt: Attempt, response: SourceResponse): BatchOutcome | undefined {
    const { state, lease } = this.#services
    // It is safe to write an idempotent batch to this cluster, because the log knows whether it has copied the batch.
    const isIdempotent = write.batch.summary.producerId >= 0
    if (response instanceof ForwardError) {
      const isGap = response.errorCode === errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER
      if (write.isBehindFailure && isGap) return behindFailure()
      const policy = this.#policy()
      if (!isIdempotent || policy === "forward" || !(isGap || isRetriable(response.errorCode))) return response
      return policy === "hold" ? undefined : DECLINED
    }
    if (response.baseOffset >= 0 && response.baseOffset < attempt.offsetMin && !attempt.isIdKept)
      return unconfirmed(`the source has truncated or recreated ${this.topic}`)
    const hasPassedBarrier = lease.passedBarrier >= attempt.barrier
    const fate = fateOf(state, { ...response, partition: this.state, term: attempt.term, hasPassedBarrier })
    if (fate === "copied") return resultOf(response.baseOffset, response.appendTimeMs, attempt)
    if (fate === "pending") return undefined
    return fate === "late" || isIdempotent ? DECLINED : unconfirmed(`${this.state.topic.name} was promoted meanwhile`)
  }

  #markFollowers(failed: BatchSummary): void {
    for (const write of this.#writes) {
      const { producerEpoch, baseSequence } = write.batch.summary
      write.isBehindFailure ||=
        producerEpoch === failed.producerEpoch && isSequenceAfter(baseSequence, failed.baseSequence)
    }
  }

  /** Returns whether the source checks the sequence of this batch, or there is no sequence to check. */
  #isKnownAtSource(summary: BatchSummary): boolean {
    if (summary.producerId < 0) return true
    const { acknowledgedAtMs, lease } = this.#services
    const atMs = acknowledgedAtMs.get(this.#epochKeyOf(summary, termOf(this.state.topic)))
    return atMs !== undefined && lease.nowMs() - atMs < forwardLimits.forwardProducerKnownMs
  }

  #epochKeyOf({ producerEpoch }: BatchSummary, term: number): string {
    return `${this.key}/${producerEpoch}/${term}`
  }

  #overdueText(): string {
    const { lease } = this.#services
    const { name } = this.state.topic
    if (this.#policy() === "hold") return `writes to ${name} are held for a promotion or a rollback`
    return lease.isValid
      ? `the source of ${name} is too slow`
      : `this agent cannot confirm with the database that the source still owns ${name}`
  }
}

const resultOf = (
  sourceOffset: number,
  appendTimeMs: number,
  { shift, sentTo, offsetMin }: Attempt
): BatchCommitResult | UnprovenResult | PassedResult =>
  sourceOffset < 0
    ? { result: "duplicateWithoutOffset", baseOffset: -1, appendTimeMs }
    : {
        result: "accepted",
        baseOffset: sourceOffset + shift,
        appendTimeMs,
        ...(sourceOffset < offsetMin && { isPassed: true }),
        ...(sentTo && { atSource: { ...sentTo, offset: sourceOffset } })
      }

const foreignProducer = ({ producerId }: BatchSummary): ForwardError =>
  new ForwardError({
    errorCode: errorCodes.INVALID_RECORD,
    message: `producer id ${producerId} was not issued by this cluster or its source, so its writes cannot be forwarded`
  })
