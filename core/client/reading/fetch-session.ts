/**
 * The client's side of a fetch session (KIP-227) [pure]. It tracks what the broker knows about a reader's partitions.
 *
 * In a session the broker remembers the partitions. Later requests list only the partitions that changed, and responses
 * list only the partitions with new data, so idle partitions cost nothing.
 *
 * Brokers fill a response in request order, so the first partitions could starve the rest. Without a session, each
 * request therefore lists all partitions with the most recently served ones last. In a session the broker rotates the
 * order itself.
 *
 * A partition's part of a response is usable only if its offset and topic id have not changed since the request.
 * `requestedPartition` checks this condition.
 */
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { clientLimits } from "../limits.ts"

export interface SessionPartition {
  /** Unique among the partitions of a reader. */
  readonly key: string
  readonly topic: string
  /** UUID_ZERO if the cluster has no topic ids. */
  readonly topicId: Uuid
  readonly partition: number
  /** The next offset to read. */
  readonly offset: number
}

export interface SessionRequest<P extends SessionPartition> {
  readonly sessionId: number
  readonly sessionEpoch: number
  readonly partitions: ReadonlyArray<P>
  readonly forgotten: ReadonlyArray<SessionPartition>
  /** Whether the request may identify topics by id. This never changes within a session. */
  readonly hasTopicIds: boolean
}

const EPOCH_MAX = 0x7fffffff
const SESSION_ERRORS: ReadonlySet<number> = new Set([
  errorCodes.FETCH_SESSION_ID_NOT_FOUND,
  errorCodes.INVALID_FETCH_SESSION_EPOCH,
  errorCodes.FETCH_SESSION_TOPIC_ID_ERROR
])

export class FetchSession<P extends SessionPartition> {
  #id = 0
  /** With epoch 0, the next request lists all partitions and opens a new session. */
  #epoch = 0
  /** The partitions to fetch, least recently served first. */
  readonly #wanted = new Map<string, P>()
  readonly #sent = new Map<string, SessionPartition>()
  /** The names of the topics that this session has requested. */
  readonly #names = new Map<Uuid, string>()
  #hasTopicIds = false
  readonly #changed = new Set<string>()

  get size(): number {
    return this.#wanted.size
  }

  has(key: string): boolean {
    return this.#wanted.has(key)
  }

  /** Fetches the partition from its current offset. Call it again whenever the offset changes. */
  want(partition: P): void {
    this.#wanted.delete(partition.key)
    this.#wanted.set(partition.key, partition)
    this.#changed.add(partition.key)
  }

  /** Stops fetching the partition until `want` is called again. */
  leave(key: string): void {
    if (this.#wanted.delete(key)) this.#changed.add(key)
  }

  /** Builds the next request. Only one request may be in flight. */
  next(): SessionRequest<P> {
    if (this.#changed.values().some((key) => this.#needsNewSession(key))) this.#epoch = 0
    const isFull = this.#epoch === 0
    if (isFull) {
      this.#sent.clear()
      this.#names.clear()
      this.#hasTopicIds = this.#wanted.values().every(({ topicId }) => topicId !== UUID_ZERO)
    }
    const partitions: Array<P> = []
    const forgotten: Array<SessionPartition> = []
    for (const key of isFull ? this.#wanted.keys() : this.#changed) {
      const wanted = this.#wanted.get(key)
      const sent = this.#sent.get(key)
      if (wanted === undefined) {
        if (sent !== undefined) forgotten.push(sent)
        this.#sent.delete(key)
      } else if (sent?.offset !== wanted.offset) {
        // The request is encoded later, when the partition may have changed.
        const copy = { ...wanted }
        partitions.push(copy)
        this.#sent.set(key, copy)
        this.#names.set(copy.topicId, copy.topic)
      }
    }
    this.#changed.clear()
    return { sessionId: this.#id, sessionEpoch: this.#epoch, partitions, forgotten, hasTopicIds: this.#hasTopicIds }
  }

  /** A session cannot change a partition's topic id, or mix ids and names. It also must not collect unused names. */
  #needsNewSession(key: string): boolean {
    const topicId = this.#wanted.get(key)?.topicId
    if (topicId === undefined) return false
    if (this.#names.size > this.#sent.size + clientLimits.readerUnusedNamesMax) return true
    return topicId !== (this.#sent.get(key)?.topicId ?? topicId) || (this.#hasTopicIds && topicId === UUID_ZERO)
  }

  nameOf(topicId: Uuid): string | undefined {
    return this.#names.get(topicId)
  }

  /**
   * Returns the partition that a response refers to, or undefined if it was removed or has changed since the request.
   */
  requestedPartition(key: string): P | undefined {
    const wanted = this.#wanted.get(key)
    const sent = this.#sent.get(key)
    return wanted?.offset === sent?.offset && wanted?.topicId === sent?.topicId ? wanted : undefined
  }

  /**
   * Call this for each response. Returns `renewed` if the response contained nothing but a session error, in which case
   * the fetch must be repeated.
   */
  onResponse(response: { readonly errorCode: number; readonly sessionId: number }): "taken" | "renewed" {
    if (SESSION_ERRORS.has(response.errorCode)) {
      if (response.errorCode === errorCodes.FETCH_SESSION_ID_NOT_FOUND) this.#id = 0
      this.#epoch = 0
      return "renewed"
    }
    // A broker returns the session id 0 if it has no room for a session or does not support sessions.
    this.#epoch = response.sessionId === 0 ? 0 : this.#epoch === EPOCH_MAX ? 1 : this.#epoch + 1
    this.#id = response.sessionId
    return "taken"
  }

  /**
   * Call this if no response arrived, which leaves the broker's session state unknown. The next request makes the
   * broker close the old session.
   */
  lost(): void {
    this.#epoch = 0
  }
}
