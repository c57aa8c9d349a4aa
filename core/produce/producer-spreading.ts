/**
 * Decides which producers are spread over several broker ids of each agent [pure] (docs/internals/decisions/0047).
 *
 *     the producer keeps filling its window    the agent refuses one batch with NOT_LEADER_OR_FOLLOWER
 *     it requests metadata                     the response has aliases, because this connection's producer is busy
 *     it connects to the aliases               later responses keep them, for as long as it stays busy
 *
 * Aliases cost threads and connections, make a client list each group once for each alias, and slow its failover if their
 * connections are idle. So only a connection that has delivered the batches of a busy idempotent producer sees them.
 * A transactional producer never does, because all of its connections are idle while it commits. Neither does a producer
 * with few partitions, which gains little and may leave most aliases unused.
 *
 * Agents exchange nothing about this, because each one sees the same behaviour of the producer. If two disagree, the
 * producer loses its aliases, fills its window again, and gets them back. Correctness never depends on this state.
 */
import { type BatchSummary } from "#core/segment/run-summary.ts"
import { pauseAfter } from "#core/model/backoff.ts"
import { brokerIdsFor } from "#core/model/client-libraries.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type ClusterView, type RoutedClient } from "#core/ports/cluster-view.ts"
import { SpreadProducer } from "#core/server/connection-history.ts"
import { type ProducerWindow } from "#core/server/producer-window.ts"
import { produceLimits } from "./limits.ts"

/** librdkafka's window for each broker id. It is known, so a full window needs no guess from the timing of requests. */
const WINDOW = 5

/** The facts about a request that the decisions need. */
export interface SpreadRequest extends RoutedClient {
  readonly principal: string
  readonly history: RoutedClient["history"] & { spreadProducer: SpreadProducer | undefined }
}

export interface SpreadBatch {
  readonly topicId: string
  readonly partition: number
  readonly summary: Pick<BatchSummary, "producerId" | "baseSequence" | "transaction">
}

export interface SpreadingOptions {
  readonly settings: { readonly producerBrokerIds: number }
  readonly cluster: Pick<ClusterView["Service"], "routesFor">
  /** Returns whether the limits on connections leave ample room for this many more of the client. */
  readonly hasRoom: (request: SpreadRequest, connections: number) => boolean
  readonly counters: { producersSpread: number }
  readonly nowMs: () => number
}

export class ProducerSpreading {
  readonly #options: SpreadingOptions
  readonly #producers = new BoundedMap<number, SpreadProducer>(produceLimits.producersRemembered)
  #refusesFromMs = Number.NEGATIVE_INFINITY

  constructor(options: SpreadingOptions) {
    this.#options = options
  }

  /** Returns the number of broker ids for the response to a Metadata request. */
  brokerIdsOf(request: SpreadRequest): number {
    const { settings, hasRoom, nowMs } = this.#options
    const producer = request.history.spreadProducer
    if (producer === undefined || nowMs() >= producer.busyUntilMs) return 1
    const brokerIds = brokerIdsFor(request.client, settings)
    return hasRoom(request, brokerIds) ? brokerIds : 1
  }

  /**
   * Observes a batch that the agent could append, before its request enters the window. A refusal is the only way to make
   * a client request metadata without closing its connection.
   */
  observe(
    request: SpreadRequest,
    window: Pick<ProducerWindow, "requestsInFlight" | "idleMs">,
    batch: SpreadBatch
  ): "append" | "refuse" {
    const { producerId, baseSequence, transaction } = batch.summary
    if (producerId < 0 || transaction !== undefined) return "append"
    if (brokerIdsFor(request.client, this.#options.settings) === 1) return "append"
    const [producer, nowMs] = [this.#producerOf(request, producerId), this.#options.nowMs()]
    const isFull = window.requestsInFlight + 1 >= WINDOW
    const isSameConnection = producer.peer === request.peer
    if (nowMs - producer.countedFromMs > produceLimits.spreadWithinMs) restartCount(producer, nowMs)
    // A producer that pauses between bursts keeps up without aliases, and would leave their connections idle.
    if (isSameConnection && window.idleMs(nowMs) >= produceLimits.spreadIdleMs) producer.evidence = 0
    if (!hasManyPartitions(producer)) producer.partitions.add(`${batch.topicId}/${batch.partition}`)
    if (isFull && hasManyPartitions(producer)) noteFullWindow(producer, nowMs)
    // A spread producer rarely fills a window. It shows its load by changing between its connections.
    if (!isSameConnection) addEvidence(producer, 1 / produceLimits.spreadConnectionChanges, nowMs)
    // A partition accepts any sequence from an unknown producer, so another batch could overtake the first one.
    const isRefused = isFull && isSameConnection && baseSequence > 0 && this.#refuses(request, producer, batch, nowMs)
    producer.peer = request.peer
    producer.topicId = batch.topicId
    producer.partition = batch.partition
    return isRefused ? "refuse" : "append"
  }

  /** The connection keeps its producer, so a producer that the map has evicted loses nothing on that connection. */
  #producerOf({ history }: SpreadRequest, producerId: number): SpreadProducer {
    if (history.spreadProducer?.producerId === producerId) return history.spreadProducer
    const producer = this.#producers.get(producerId) ?? new SpreadProducer(producerId)
    this.#producers.set(producerId, producer)
    return (history.spreadProducer = producer)
  }

  /** A batch is refused only if new metadata would move it and the previous batch to different connections. */
  #refuses(request: SpreadRequest, producer: SpreadProducer, batch: SpreadBatch, nowMs: number): boolean {
    const { spreadPaceMs: paceMs, spreadPauseMs: firstMs, spreadPauseMaxMs: maxMs } = produceLimits
    const isSamePartition = batch.partition === producer.partition && batch.topicId === producer.topicId
    if (isSamePartition || nowMs >= producer.busyUntilMs) return false
    if (nowMs < producer.checksFromMs || nowMs < this.#refusesFromMs) return false
    producer.checksFromMs = nowMs + paceMs
    if (!this.#wouldSeparate(request, producer, batch)) return false
    if (nowMs - producer.unspreadAtMs > 2 * maxMs) producer.unspreadChecks = 0
    producer.unspreadAtMs = nowMs
    producer.checksFromMs = nowMs + pauseAfter(++producer.unspreadChecks, { firstMs, maxMs })
    // Its metadata may come from elsewhere, as behind a load balancer. Its periodic refresh can still get the aliases.
    if (producer.unspreadChecks > produceLimits.spreadRefusalsMax) return false
    this.#refusesFromMs = nowMs + paceMs
    this.#options.counters.producersSpread++
    return true
  }

  #wouldSeparate(request: SpreadRequest, previous: SpreadProducer, batch: SpreadBatch): boolean {
    const brokerIds = this.brokerIdsOf(request)
    if (brokerIds === 1) return false
    const { replicasOf } = this.#options.cluster.routesFor({ ...request, brokerIds })
    return replicasOf(previous.topicId, previous.partition).leader !== replicasOf(batch.topicId, batch.partition).leader
  }
}

const restartCount = (producer: SpreadProducer, nowMs: number): void => {
  producer.evidence = 0
  producer.partitions.clear()
  producer.countedFromMs = nowMs
}

const hasManyPartitions = ({ partitions }: SpreadProducer): boolean => partitions.size >= produceLimits.spreadPartitions

/** One burst of records fills the window many times, so it counts only once in each short interval. */
const noteFullWindow = (producer: SpreadProducer, nowMs: number): void => {
  if (nowMs - producer.fullAtMs < produceLimits.spreadPaceMs) return
  producer.fullAtMs = nowMs
  addEvidence(producer, 1 / produceLimits.spreadFullWindows, nowMs)
}

const addEvidence = (producer: SpreadProducer, evidence: number, nowMs: number): void => {
  producer.evidence += evidence
  if (producer.evidence >= 1) producer.busyUntilMs = nowMs + 2 * produceLimits.spreadWithinMs
}
