/**
 * What one connection has proved about the age of its requests [pure].
 *
 * The arrival of a request does not show when it was sent. After a network outage, a kernel retransmits the requests of
 * a socket that its client has closed long before. Only two events prove that a request was sent after a certain seq:
 *
 *     the connection is accepted at seq 7                  its requests were sent after seq 7
 *     a request is refused at seq 20, and then repeated    its further requests were sent after seq 20
 *
 * An ordinary response proves nothing, because clients send requests without waiting for earlier responses.
 * core/agent/late-requests uses this knowledge.
 *
 * The history also holds the state that the produce path keeps for each connection, so that both end together.
 */
import { type Effect } from "effect"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { serverLimits } from "./limits.ts"
import { type ProducerWindow } from "./producer-window.ts"

/** A time without requests that was long enough for the client to give up on the connection. */
export interface Silence {
  readonly fromMs: number
  readonly untilMs: number
  /** Whether the connection has since stayed open for several turns of the event loop. */
  isOutlived: boolean
}

/** How far a transactional id has advanced through this connection. */
export interface TransactionProgress {
  /** No further request on the connection belongs to a transaction or producer that had ended at this seq. */
  readonly seq: number
  /** Whether the last request left a transaction open. */
  readonly isOpen: boolean
}

/** What an agent has seen of one producer id, on all of its connections (core/produce/producer-spreading.ts). */
export class SpreadProducer {
  readonly producerId: number
  busyUntilMs = Number.NEGATIVE_INFINITY
  /** The connection and the partition of the last batch. */
  peer = ""
  topicId = ""
  partition = 0
  /** The evidence since `countedFromMs` that the producer is busy. At 1 it is sufficient. */
  evidence = 0
  countedFromMs = Number.NEGATIVE_INFINITY
  /** The partitions that it has written to since `countedFromMs`, up to `produceLimits.spreadPartitions`. */
  readonly partitions = new Set<string>()
  fullAtMs = Number.NEGATIVE_INFINITY
  checksFromMs = Number.NEGATIVE_INFINITY
  /** The checks in a row that have found the producer without its aliases, and the time of the last one. */
  unspreadChecks = 0
  unspreadAtMs = Number.NEGATIVE_INFINITY

  constructor(producerId: number) {
    this.producerId = producerId
  }
}

/** What the responses to a connection's transactional batches have been (core/produce/retries/implied-acks.ts). */
export interface TransactionalAcks {
  /** The keys of the batches that would directly follow a failed one. */
  readonly behindFailed: BoundedMap<string, true>
  /** Completes once the responses to all requests so far have been checked. */
  lastScreened: Effect.Effect<void>
}

interface Refusal {
  readonly key: string
  readonly seq: number
  readonly atMs: number
  /** The requests that had already arrived cannot be a reaction to the refusal. */
  readonly requestCount: number
}

export class ConnectionHistory {
  readonly openedAtMs: number
  /** The seq at which an offset commit of a non-member last outlasted the close wait. It dates only such commits. */
  nonMemberSeq = 0
  /** Whether the client has produced or fetched while the agent served only pinned topics (core/agent/topics/replicas.ts). */
  hasUsedPinnedLeader = false
  /** The number of Metadata requests so far. It selects the alternating epoch (core/model/leader-epoch.ts). */
  metadataRequests = 0
  isClosed = false
  /**
   * Whether the client's records stay in order if its leader moves while it has requests in flight. That is true for a
   * consumer and an idempotent producer, and unknown until the connection has fetched or produced.
   */
  keepsOrderInMove: boolean | undefined
  /** Set by the first produce request. */
  producerWindow: ProducerWindow | undefined
  /** The producer of the last idempotent batch, if its library accepts broker aliases. */
  spreadProducer: SpreadProducer | undefined
  /** Set by the first request whose acknowledgements are checked. */
  transactionalAcks: TransactionalAcks | undefined
  #sentAfterSeq: number
  #requestCount = 0
  #lastArrivalMs: number
  #lastSilence: Silence | undefined
  #refusals: ReadonlyArray<Refusal> = []
  #transactions: BoundedMap<string, TransactionProgress> | undefined

  constructor(opened: { readonly seq: number; readonly atMs: number }) {
    this.#sentAfterSeq = opened.seq
    this.openedAtMs = this.#lastArrivalMs = opened.atMs
  }

  /** The log had reached this seq before the client sent the current request. */
  get sentAfterSeq(): number {
    return this.#sentAfterSeq
  }

  get lastArrivalMs(): number {
    return this.#lastArrivalMs
  }

  get lastSilence(): Silence | undefined {
    return this.#lastSilence
  }

  /** Returns the number of the request that has arrived. The first request has the number 0. */
  noteArrival(nowMs: number): number {
    if (nowMs - this.#lastArrivalMs >= serverLimits.silenceMs) {
      this.#lastSilence = { fromMs: this.#lastArrivalMs, untilMs: nowMs, isOutlived: false }
    }
    this.#lastArrivalMs = nowMs
    return this.#requestCount++
  }

  /** Records a retriable error. A client must never have two different requests with the same `key` in flight. */
  noteRefusal(key: string, seq: number): void {
    const atMs = this.#lastArrivalMs
    if (this.#refusals.length >= serverLimits.refusalsRemembered) {
      // A new refusal does not displace a recent one, or a client with many partitions might never get a match.
      if (atMs - this.#refusals[0]!.atMs < serverLimits.refusalKeptMs) return
      this.#refusals = this.#refusals.slice(1)
    }
    this.#refusals = [...this.#refusals, { key, seq, atMs, requestCount: this.#requestCount }]
  }

  /** Advances `sentAfterSeq` if the request repeats a refused one, and returns whether it does. */
  recognizeRetry(key: string, requestNumber: number): boolean {
    const refusal = this.#refusals.findLast((each) => each.key === key && each.requestCount <= requestNumber)
    if (refusal === undefined) return false
    this.#sentAfterSeq = Math.max(this.#sentAfterSeq, refusal.seq)
    this.#refusals = this.#refusals.filter(({ seq }) => seq > refusal.seq)
    return true
  }

  progressOf(transactionalId: string): TransactionProgress {
    const { seq = 0, isOpen = false } = this.#transactions?.get(transactionalId) ?? {}
    return { seq: Math.max(seq, this.#sentAfterSeq), isOpen }
  }

  noteProgress(transactionalId: string, progress: TransactionProgress): void {
    this.#transactions ??= new BoundedMap(serverLimits.transactionalIdsRemembered)
    this.#transactions.set(transactionalId, progress)
  }
}
