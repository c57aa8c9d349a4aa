/**
 * Fetch sessions (KIP-227). The agent remembers which partitions a consumer reads, and responds only with the
 * partitions that changed. A fetch also waits for records on its session.
 *
 * Invariants:
 * - A partition that is not "due" has nothing to report: the consumer is at its end and knows its high watermark and
 *   log start. Any change makes the partition due (partition-watches.ts), so a fetch checks only the due partitions.
 * - Partitions are read in order. A partition that returned records, or could not be read, moves to the end of that
 *   order so that it does not starve the other partitions.
 * - There are at most `slots` sessions, with at most fetchLimits.fetchSessionPartitionsMax partitions in total.
 *   Eviction follows Kafka. A session that has been unused for `fetchSessionEvictMs` is evicted first. If there is none,
 *   a session may be evicted if it is older than `fetchSessionEvictMs` and has fewer partitions than the new session.
 * - A session belongs to the principal that created it. Other principals cannot see it, because its responses contain
 *   topics that the request does not name.
 *
 * A request without a session gets a temporary session. Epochs and errors are the same as in Kafka's FetchSession.
 */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { hasEnough, wantedOf, type WantedPartition } from "./fetch-plan.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { fetchLimits } from "./limits.ts"
import { type PartitionWatcher, type PartitionWatches, type Waiter } from "./partition-watches.ts"
import { type TopicReference } from "#core/server/topic-lookup.ts"
import { type RequestContext } from "#core/server/reply.ts"

type Request = RequestOf<typeof Fetch>

export const SESSION_NONE = 0
const EPOCH_FIRST = 0
const EPOCH_FINAL = -1
const EPOCH_MAX = 0x7fffffff
/** The first Fetch version that identifies topics by id instead of by name. */
const BY_ID_SINCE = 13

const epochAfter = (epoch: number): number => (epoch === EPOCH_MAX ? 1 : epoch + 1)

/** A partition that a session reads. */
export class FetchedPartition implements PartitionWatcher {
  readonly topic: TopicReference
  readonly partition: number
  readonly session: FetchSession
  fetchOffset = 0
  bytesMax = 0
  currentLeaderEpoch = -1
  /** The sort key that orders the partitions of the session. */
  place: number
  /**
   * The high watermark and log start offset that the consumer last received. -1 forces the partition into the next
   * response.
   */
  highWatermark = -1
  logStartOffset = -1
  /** The partition's state, or undefined if the last lookup did not find the partition. */
  state: PartitionState | undefined = undefined
  wasFound = false
  #watched: PartitionState | undefined = undefined

  constructor(session: FetchSession, topic: TopicReference, partition: number) {
    this.session = session
    this.topic = topic
    this.partition = partition
    this.place = session.nextPlace()
  }

  notice(what: "changed" | "gone"): Waiter | undefined {
    if (what === "gone") {
      this.#watched = undefined
      this.session.isWaitOver = true
    }
    this.session.due.add(this)
    return this.session.waiter
  }

  watch(watches: PartitionWatches, found: PartitionState | undefined): void {
    // Add no watch if the session is closed, because nothing would remove it. This can happen when a long poll
    // completes after its session was closed.
    const state = this.session.isClosed ? undefined : found
    if (this.#watched === state) return
    if (this.#watched !== undefined) watches.remove(this.#watched, this)
    if (state !== undefined) watches.add(state, this)
    this.#watched = state
  }
}

export class FetchSession {
  id = SESSION_NONE
  /** The epoch that the next request must have. */
  epoch = epochAfter(EPOCH_FIRST)
  readonly principal: string
  readonly usesTopicIds: boolean
  /** True if the client wants to keep using this session. */
  readonly wantsSession: boolean
  readonly partitions = new Map<string, FetchedPartition>()
  /** The "due" partitions: those that may have something to report. */
  readonly due = new Set<FetchedPartition>()
  /** The long poll of the current request. */
  waiter: Waiter | undefined = undefined
  /**
   * True if the long poll must end: a topic was deleted, the session was closed, the next request has arrived, or
   * memory is low.
   */
  isWaitOver = false
  isClosed = false
  /** True if the current request uses read_committed. */
  isCommittedOnly = false
  createdMs = 0
  usedMs = 0
  #places = 0
  #permissionsKey = ""
  #isAdvertised = true

  constructor(options: Pick<FetchSession, "principal" | "usesTopicIds" | "wantsSession">) {
    this.principal = options.principal
    this.usesTopicIds = options.usesTopicIds
    this.wantsSession = options.wantsSession
  }

  nextPlace(): number {
    return ++this.#places
  }

  /**
   * Makes all partitions due if the principal's permissions have changed, or whether this agent is advertised to it. A
   * consumer must learn about a denial or a redirect even for an idle partition.
   */
  noteConditions(permissionsKey: string, isAdvertised: boolean): void {
    if (permissionsKey === this.#permissionsKey && isAdvertised === this.#isAdvertised) return
    this.#isAdvertised = isAdvertised
    this.#permissionsKey = permissionsKey
    for (const partition of this.partitions.values()) this.due.add(partition)
  }

  dueInOrder(): ReadonlyArray<FetchedPartition> {
    const due = [...this.due]
    return due.length < 2 ? due : due.sort((left, right) => left.place - right.place)
  }

  /** Returns what to read from each due partition that exists. */
  wanted(): ReadonlyArray<WantedPartition> {
    const wanted: Array<WantedPartition> = []
    for (const { state, fetchOffset, bytesMax } of this.due) {
      const requested = { offset: fetchOffset, bytesMax, isCommittedOnly: this.isCommittedOnly }
      if (state !== undefined) wanted.push(wantedOf(state, requested))
    }
    return wanted
  }

  /** Starts watching the partitions in `due`. All other partitions are already being watched. */
  watchDue(watches: PartitionWatches): void {
    this.isWaitOver = this.isClosed
    for (const partition of this.due) partition.watch(watches, partition.state)
  }

  /** Completes the long poll with whatever data is available. */
  endWait(): void {
    this.isWaitOver = true
    this.waiter?.check()
  }

  /** Adds, updates and removes partitions as the request specifies. */
  update({ topics, forgottenTopicsData }: Request, watches: PartitionWatches): void {
    for (const { topic, topicId, partitions } of topics) {
      const reference = this.usesTopicIds ? { name: null, topicId } : { name: topic, topicId: UUID_ZERO }
      for (const { partition, fetchOffset, partitionMaxBytes, currentLeaderEpoch } of partitions) {
        const key = keyOf(reference, partition)
        const known = this.partitions.getOrInsertComputed(key, () => new FetchedPartition(this, reference, partition))
        known.fetchOffset = fetchOffset
        known.bytesMax = Math.max(0, partitionMaxBytes)
        known.currentLeaderEpoch = currentLeaderEpoch
        this.due.add(known)
      }
    }
    for (const { topic, topicId, partitions } of forgottenTopicsData) {
      const reference = this.usesTopicIds ? { name: null, topicId } : { name: topic, topicId: UUID_ZERO }
      for (const partition of partitions) {
        const key = keyOf(reference, partition)
        const known = this.partitions.get(key)
        if (known === undefined) continue
        known.watch(watches, undefined)
        this.due.delete(known)
        this.partitions.delete(key)
      }
    }
  }

  /** Ends all watches and the long poll. */
  close(watches: PartitionWatches): void {
    this.isClosed = true
    for (const partition of this.partitions.values()) partition.watch(watches, undefined)
    this.endWait()
  }
}

const keyOf = ({ name, topicId }: TopicReference, partition: number): string =>
  name === null ? `${topicId}${partition}` : `${partition} ${name}`

interface FetchSessionsOptions {
  /** The setting `max.incremental.fetch.session.cache.slots`. */
  readonly slots: number
  readonly watches: PartitionWatches
  readonly nowMs: () => number
  /** Returns an unpredictable number from 1 to 2^31 - 1. */
  readonly randomId: () => number
}

export class FetchSessions {
  readonly watches: PartitionWatches
  readonly #options: FetchSessionsOptions
  /** The sessions by id, least recently used first. */
  readonly #sessions = new Map<number, FetchSession>()
  /** The total number of partitions in all sessions. */
  partitionCount = 0
  evictedCount = 0

  constructor(options: FetchSessionsOptions) {
    this.#options = options
    this.watches = options.watches
  }

  get count(): number {
    return this.#sessions.size
  }

  /** Returns the session for the request, or an error code for the whole request. */
  open(
    request: Request,
    { apiVersion, principal }: Pick<RequestContext, "apiVersion" | "principal">
  ): FetchSession | number {
    const { sessionId, sessionEpoch } = request
    const usesTopicIds = apiVersion >= BY_ID_SINCE
    const named = this.#sessions.get(sessionId)
    const session = named?.principal === principal ? named : undefined
    if (sessionEpoch === EPOCH_FIRST || sessionEpoch === EPOCH_FINAL) {
      // A full fetch request closes the session that it refers to.
      this.#remove(session)
      return this.#begin(request, { principal, usesTopicIds, wantsSession: sessionEpoch === EPOCH_FIRST })
    }
    if (session === undefined) return errorCodes.FETCH_SESSION_ID_NOT_FOUND
    if (session.epoch !== sessionEpoch) return errorCodes.INVALID_FETCH_SESSION_EPOCH
    if (session.usesTopicIds !== usesTopicIds) return errorCodes.FETCH_SESSION_TOPIC_ID_ERROR
    return this.#continue(session, request)
  }

  /** Stores the session and gives it an id, if the client wants a session and there is room. */
  keep(session: FetchSession): void {
    const { slots, nowMs, randomId } = this.#options
    const { size } = session.partitions
    const now = nowMs()
    if (!session.wantsSession || !this.#hasRoomFor(size, now)) return
    if (this.#sessions.size >= slots && !this.#evictFor(size, now)) return
    do session.id = randomId()
    while (this.#sessions.has(session.id) || session.id === SESSION_NONE)
    session.createdMs = now
    session.usedMs = now
    this.#sessions.set(session.id, session)
    this.partitionCount += size
  }

  #begin(request: Request, options: ConstructorParameters<typeof FetchSession>[0]): FetchSession {
    const session = new FetchSession(options)
    session.update({ ...request, forgottenTopicsData: [] }, this.watches)
    return session
  }

  #continue(session: FetchSession, request: Request): FetchSession | number {
    session.epoch = epochAfter(session.epoch)
    // If an earlier request of this session is still waiting, wake it. It then fails, because the session's epoch has
    // advanced.
    session.endWait()
    const { size } = session.partitions
    session.update(request, this.watches)
    this.partitionCount += session.partitions.size - size
    if (session.partitions.size === 0) {
      this.#remove(session)
      // The session has become empty, so this is its last request.
      const { principal, usesTopicIds } = session
      return this.#begin(request, { principal, usesTopicIds, wantsSession: false })
    }
    this.#sessions.delete(session.id)
    this.#sessions.set(session.id, session)
    session.usedMs = this.#options.nowMs()
    if (this.#hasRoomFor(0, session.usedMs)) return session
    // The client will start a new session with a full fetch request.
    this.#remove(session)
    return errorCodes.FETCH_SESSION_ID_NOT_FOUND
  }

  /** Returns whether there is room for more partitions, after evicting unused sessions if necessary. */
  #hasRoomFor(partitions: number, nowMs: number): boolean {
    for (const oldest of this.#sessions.values()) {
      if (this.partitionCount + partitions <= fetchLimits.fetchSessionPartitionsMax) return true
      if (nowMs - oldest.usedMs <= fetchLimits.fetchSessionEvictMs) return false
      this.#remove(oldest)
      this.evictedCount++
    }
    return this.partitionCount + partitions <= fetchLimits.fetchSessionPartitionsMax
  }

  #evictFor(partitions: number, nowMs: number): boolean {
    const [oldest] = this.#sessions.values()
    if (oldest === undefined) return false
    let evicted: FetchSession | undefined
    if (nowMs - oldest.usedMs > fetchLimits.fetchSessionEvictMs) evicted = oldest
    else {
      for (const session of this.#sessions.values()) {
        const isYoung = session.usedMs - session.createdMs <= fetchLimits.fetchSessionEvictMs
        if (isYoung || session.partitions.size >= (evicted?.partitions.size ?? partitions)) continue
        evicted = session
      }
    }
    if (evicted === undefined) return false
    this.#remove(evicted)
    this.evictedCount++
    return true
  }

  #remove(session: FetchSession | undefined): void {
    if (session === undefined || !this.#sessions.delete(session.id)) return
    this.partitionCount -= session.partitions.size
    session.close(this.watches)
  }
}

/**
 * The long poll of a fetch: it sleeps until one of its partitions changes (partition-watches.ts).
 * It waits until at least `minBytes` can be read, one of the session's topics is deleted or moved, or `waitMs` has passed.
 */
export const waitForBytes = (
  session: FetchSession,
  { minBytes, waitMs }: { readonly minBytes: number; readonly waitMs: number }
): Effect.Effect<void> => {
  const woken = Effect.callback<void>((resume) => {
    const waiter: Waiter = {
      check: () => {
        if (!session.isWaitOver && !hasEnough(session.wanted(), minBytes)) return
        stop()
        resume(Effect.void)
      }
    }
    const stop = (): void => {
      if (session.waiter === waiter) session.waiter = undefined
    }
    session.waiter = waiter
    // Entries may have been applied since the request was last checked.
    waiter.check()
    return Effect.sync(stop)
  })
  return Effect.asVoid(Effect.timeoutOption(woken, waitMs))
}
