/**
 * The state of a reader's partitions: the next offset of each partition, the broker that it is read from, and the data
 * that the receiver (the `onFetched` callback) has not consumed yet.
 *
 * A partition is either assigned to one broker or unassigned, in which case reader-loops.ts looks for its leader. One
 * fiber at a time delivers a partition's batches and problems to the receiver, in order of arrival.
 */
import { Effect, Latch } from "effect"
import { assert } from "#core/model/assert.ts"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { type Address, addressText } from "../address-book.ts"
import { type Cluster, type ClusterError, type View } from "../cluster.ts"
import {
  type Fetched,
  type PartitionEnds,
  type PartitionProblem,
  type ReaderOptions,
  type ReadStart
} from "./fetched.ts"
import { FetchSession, type SessionPartition } from "./fetch-session.ts"
import { leaderIn, retryPause } from "../leaders.ts"
import { clientLimits } from "../limits.ts"

export class ReadPartition implements SessionPartition {
  readonly key: string
  readonly topic: string
  readonly partition: number
  topicId = UUID_ZERO
  offset = 0
  /** The leader epoch of the last batch, or -1 if it is unknown. */
  leaderEpoch = -1
  /**
   * Whether the partition is being read. It is false if the partition was stopped, or has a problem that the caller
   * must resolve.
   */
  isRead = false
  /** Undefined while the partition is unassigned. */
  broker: Broker | undefined
  ends: PartitionEnds | undefined
  /** The number of consecutive failures since the last successful read. */
  failures = 0
  /** The partition is not assigned to a broker before this time, and only based on a `View` newer than `viewNumber`. */
  placeAtMs = 0
  viewNumber = 0
  /** The fetched batches that have not been delivered yet. */
  pieces: Array<Fetched> = []
  problem: PartitionProblem | undefined
  /** The last problem that was reported. */
  reportedReason: PartitionProblem["reason"] | undefined
  /** The size of `pieces` plus the batches that the receiver is processing now. */
  heldBytes = 0
  isTaking = false
  /** Whether the next batches that arrive are marked `isAfterInterruption`. */
  isInterrupted = true
  /** The monotonic time since which the partition is not fetched because `heldBytes` is at its limit. */
  fullSinceMs: number | undefined

  constructor(key: string, topic: string, partition: number) {
    this.key = key
    this.topic = topic
    this.partition = partition
  }
}

export class Broker {
  readonly address: Address
  readonly partitions = new Set<ReadPartition>()
  /** The partitions that may currently be fetched. */
  readonly session = new FetchSession<ReadPartition>()
  /** A latch that opens when the set of partitions to fetch changes. */
  readonly changed = Latch.makeUnsafe()
  /**
   * The `maxWaitMs` of the next fetch while one of the broker's partitions is paused because the `onFetched` callback
   * is slow.
   */
  waitMs: number = clientLimits.readerWaitMsMin
  /** The number of bytes to request for each partition. */
  partitionBytes: number = clientLimits.consumerPartitionBytesMax
  /** The monotonic time of the broker's last fetch response that was not throttled. */
  respondedAtMs: number | undefined

  constructor(address: Address) {
    this.address = address
  }
}

interface StateOptions extends ReaderOptions {
  readonly cluster: Cluster
  readonly bytesHeldMax: number
  /** Returns monotonic time. */
  readonly nowMs: () => number
  /** Runs the effect in the background until the reader ends. */
  readonly start: (work: Effect.Effect<void>) => void
  readonly onBroker: (broker: Broker) => void
}

export class ReaderState {
  readonly options: StateOptions
  readonly partitions = new Map<string, ReadPartition>()
  readonly unassigned = new Set<ReadPartition>()
  /** A latch that opens when a partition becomes unassigned. */
  readonly lost = Latch.makeUnsafe()
  readonly #brokers = new Map<string, Broker>()
  readonly #partitionsOf = new Map<string, number>()
  #placedView = 0
  #heldBytes = 0
  #requestedBytes = 0
  #isFull = false

  constructor(options: StateOptions) {
    this.options = options
  }

  read({ topic, partition, fromOffset }: ReadStart): void {
    const key = `${topic}/${partition}`
    let found = this.partitions.get(key)
    if (found === undefined) {
      found = new ReadPartition(key, topic, partition)
      this.partitions.set(key, found)
      const siblings = this.#partitionsOf.get(topic) ?? 0
      if (siblings === 0) this.options.cluster.follow([topic])
      this.#partitionsOf.set(topic, siblings + 1)
    }
    this.#drop(found)
    const view = this.options.cluster.view()
    found.viewNumber = view === undefined || view.topics.has(topic) ? 0 : view.number
    Object.assign(found, { offset: fromOffset, leaderEpoch: -1, isRead: true, failures: 0, placeAtMs: 0 })
    this.unassigned.add(found)
    this.lost.openUnsafe()
  }

  stop(topic: string, partition: number): void {
    const found = this.partitions.get(`${topic}/${partition}`)
    if (found === undefined) return
    this.#drop(found)
    if (!found.isTaking) this.#forget(found)
  }

  /**
   * Returns when the leader last confirmed the partition's start and end offsets. In a fetch session, the broker omits
   * a partition only if nothing has changed, so a response also confirms the offsets of the partitions that it omits.
   */
  confirmedAtMs(topic: string, partition: number): number | undefined {
    const found = this.partitions.get(`${topic}/${partition}`)
    if (found?.broker === undefined || found.ends === undefined || found.failures > 0) return undefined
    return found.broker.session.has(found.key) ? found.broker.respondedAtMs : undefined
  }

  /**
   * Assigns each partition to its leader in `view`. A partition that has failed is assigned again only if `view` is
   * newer than the view at the time of the failure.
   */
  place(view: View): void {
    const isNew = view.number > this.#placedView
    this.#placedView = Math.max(view.number, this.#placedView)
    const nowMs = this.options.nowMs()
    for (const found of isNew ? this.partitions.values() : [...this.unassigned]) {
      if (!found.isRead) continue
      if (found.broker === undefined && (found.placeAtMs > nowMs || found.viewNumber >= view.number)) continue
      const leader = leaderIn(view, found.topic, found.partition)
      if (leader === undefined) this.lose(found, view.number)
      else this.#giveTo(leader, found, view.topics.get(found.topic)!.topicId)
    }
  }

  /** Returns the earliest time at which an unassigned partition may be assigned, or infinity if there is none. */
  soonestMs(): number {
    let soonestMs = Number.POSITIVE_INFINITY
    for (const { placeAtMs } of this.unassigned) soonestMs = Math.min(soonestMs, placeAtMs)
    return soonestMs
  }

  /** Unassigns a partition because its broker no longer leads it, or because it has no leader. */
  lose(found: ReadPartition, viewNumber: number): void {
    this.#leave(found)
    found.failures += 1
    found.placeAtMs = this.options.nowMs() + retryPause(found.failures)
    found.viewNumber = viewNumber
    this.unassigned.add(found)
    this.lost.openUnsafe()
  }

  /** Stops fetching the partition until `lose` is called. */
  pause(found: ReadPartition): void {
    this.#leave(found)
    found.placeAtMs = Number.POSITIVE_INFINITY
  }

  /** Reports a problem to the receiver, after the batches that were read before it. */
  reportProblem(found: ReadPartition, problem: Omit<PartitionProblem, "topic" | "partition" | "offset">): void {
    if (!problem.isRetried) {
      this.#leave(found)
      found.isRead = false
    }
    if (found.reportedReason === problem.reason) return
    found.reportedReason = problem.reason
    const { topic, partition, offset } = found
    found.problem = { topic, partition, offset, ...problem }
    this.#deliver(found)
  }

  /** Records a successful read, so that the next problem is reported again. */
  worked(found: ReadPartition): void {
    found.failures = 0
    found.reportedReason = undefined
  }

  /** Records a fetch response that covers all partitions of the broker's session. */
  responded(broker: Broker): void {
    if (this.#isLongAgo(broker.respondedAtMs)) this.interrupt(broker)
    broker.respondedAtMs = this.options.nowMs()
  }

  /** Records that the reader may have missed changes to any of the broker's partitions. */
  interrupt(broker: Broker): void {
    for (const found of broker.partitions) found.isInterrupted = true
  }

  ended(found: ReadPartition, ends: PartitionEnds): void {
    const last = found.ends
    const isSame =
      last?.topicId === ends.topicId &&
      last.highWatermark === ends.highWatermark &&
      last.logStartOffset === ends.logStartOffset &&
      last.lastStableOffset === ends.lastStableOffset
    if (isSame) return
    found.ends = ends
    this.options.onEnds?.(ends)
  }

  received(found: ReadPartition, fetched: Omit<Fetched, "isAfterInterruption">, leaderEpoch: number): void {
    // Copy the batches if they are a small part of the response, because a view would keep the whole response in
    // memory.
    const isSmallPart = fetched.batches.length * 2 < fetched.batches.buffer.byteLength
    const batches = isSmallPart ? Buffer.from(fetched.batches) : fetched.batches
    found.pieces.push({ ...fetched, batches, isAfterInterruption: found.isInterrupted })
    found.isInterrupted = false
    found.offset = fetched.nextOffset
    found.leaderEpoch = leaderEpoch
    found.heldBytes += batches.length
    this.#heldBytes += batches.length
    this.#fetchOrWait(found)
    this.#deliver(found)
  }

  /** Reserves bytes for the next fetch and returns their number. It returns 0 if too much memory is in use. */
  reserve(): number {
    const { bytesHeldMax } = this.options
    const { consumerPartitionBytesMin, consumerBytesMax } = clientLimits
    const fair = Math.floor(bytesHeldMax / 2 / Math.max(1, this.#brokers.size))
    const bytes = Math.min(consumerBytesMax, Math.max(consumerPartitionBytesMin, fair))
    const used = this.#heldBytes + this.#requestedBytes
    this.#isFull = used > 0 && used + bytes > bytesHeldMax
    if (this.#isFull) return 0
    this.#requestedBytes += bytes
    return bytes
  }

  release(bytes: number): void {
    this.#requestedBytes -= bytes
    this.#notifyOfRoom()
  }

  /** If the broker has no partitions left, removes it and returns true, so that its fetch loop ends. */
  isOver(broker: Broker): boolean {
    if (broker.partitions.size > 0) return false
    this.#brokers.delete(addressText(broker.address))
    return true
  }

  onRetry(error: ClusterError): void {
    this.options.onRetry?.(error)
  }

  #giveTo(leader: Address, found: ReadPartition, topicId: Uuid): void {
    const key = addressText(leader)
    if (found.broker !== undefined && addressText(found.broker.address) === key && found.topicId === topicId) return
    this.#leave(found)
    found.topicId = topicId
    const isNew = !this.#brokers.has(key)
    const broker = this.#brokers.getOrInsertComputed(key, () => new Broker(leader))
    found.broker = broker
    broker.partitions.add(found)
    this.#fetchOrWait(found)
    if (isNew) this.options.onBroker(broker)
  }

  #leave(found: ReadPartition): void {
    this.unassigned.delete(found)
    const { broker } = found
    found.broker = undefined
    found.isInterrupted = true
    if (broker === undefined) return
    broker.partitions.delete(found)
    broker.session.leave(found.key)
    broker.changed.openUnsafe()
  }

  /** Continues to fetch the partition, unless too many of its bytes are waiting for the receiver. */
  #fetchOrWait(found: ReadPartition): void {
    const { broker } = found
    if (broker === undefined) return
    if (found.heldBytes >= clientLimits.consumerPartitionBytesMax) {
      found.fullSinceMs ??= this.options.nowMs()
      return broker.session.leave(found.key)
    }
    if (this.#isLongAgo(found.fullSinceMs)) found.isInterrupted = true
    found.fullSinceMs = undefined
    broker.session.want(found)
    broker.changed.openUnsafe()
  }

  #isLongAgo(atMs: number | undefined): boolean {
    return atMs !== undefined && this.options.nowMs() - atMs >= clientLimits.readerInterruptionMs
  }

  #drop(found: ReadPartition): void {
    this.#leave(found)
    const waiting = bytesOf(found.pieces)
    Object.assign(found, { isRead: false, pieces: [], problem: undefined, reportedReason: undefined, ends: undefined })
    this.#free(found, waiting)
  }

  #forget(found: ReadPartition): void {
    this.partitions.delete(found.key)
    const siblings = this.#partitionsOf.get(found.topic)! - 1
    if (siblings > 0) return void this.#partitionsOf.set(found.topic, siblings)
    this.#partitionsOf.delete(found.topic)
    this.options.cluster.forget(found.topic)
  }

  #free(found: ReadPartition, bytes: number): void {
    found.heldBytes -= bytes
    this.#heldBytes -= bytes
    assert(found.heldBytes >= 0 && this.#heldBytes >= 0, "only held bytes are released")
    this.#notifyOfRoom()
  }

  #notifyOfRoom(): void {
    if (!this.#isFull) return
    this.#isFull = false
    for (const { changed } of this.#brokers.values()) changed.openUnsafe()
  }

  #deliver(found: ReadPartition): void {
    if (found.isTaking) return
    found.isTaking = true
    this.options.start(this.#handOver(found))
  }

  readonly #handOver = Effect.fnUntraced({ self: this }, function* (this: ReaderState, found: ReadPartition) {
    while (true) {
      const { problem } = found
      const pieces = takeUninterrupted(found.pieces)
      if (pieces.length > 0) {
        yield* this.options.onFetched(joined(pieces))
        this.#free(found, bytesOf(pieces))
        const { broker } = found
        if (broker === undefined || broker.session.has(found.key)) continue
        broker.waitMs = clientLimits.readerWaitMsMin
        this.#fetchOrWait(found)
      } else if (problem !== undefined) {
        found.problem = undefined
        yield* this.options.onProblem(problem)
      } else break
    }
    found.isTaking = false
    // A partition with a problem is kept, because the caller may resume it. A stopped partition is removed.
    if (!found.isRead && found.reportedReason === undefined) this.#forget(found)
  })
}

const bytesOf = (pieces: ReadonlyArray<Fetched>): number => pieces.reduce((sum, { batches }) => sum + batches.length, 0)

/** Removes and returns the pieces up to the next interruption. */
const takeUninterrupted = (pieces: Array<Fetched>): ReadonlyArray<Fetched> => {
  const end = pieces.findIndex(({ isAfterInterruption }, index) => index > 0 && isAfterInterruption)
  return pieces.splice(0, end === -1 ? pieces.length : end)
}

const joined = (pieces: ReadonlyArray<Fetched>): Fetched => {
  const last = pieces.at(-1)!
  if (pieces.length === 1) return last
  const { fromOffset, isAfterInterruption } = pieces[0]!
  return { ...last, fromOffset, isAfterInterruption, batches: Buffer.concat(pieces.map(({ batches }) => batches)) }
}
