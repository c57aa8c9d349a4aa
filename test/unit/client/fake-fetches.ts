/** The fetch sessions (KIP-227) of the fake cluster. They model only the behavior that a client can observe. */
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"

export interface AskedPartition {
  readonly topic: string
  readonly partition: number
  readonly fetchOffset: number
  readonly partitionMaxBytes: number
  /** The leader epoch of the client's last batch, or -1 if the request has none. */
  readonly lastFetchedEpoch: number
  /** Whether this request lists the partition. Others are in the response only if they have records or an error. */
  readonly isNamed: boolean
}

export interface AskedFetch {
  readonly sessionId: number
  readonly errorCode: number
  readonly maxWaitMs: number
  readonly partitions: ReadonlyArray<AskedPartition>
}

interface Session {
  epoch: number
  readonly partitions: Map<string, AskedPartition>
}

export class FakeFetches {
  isOn = false
  /** The number of partitions that each request listed. */
  readonly named: Array<number> = []
  readonly #sessions = new Map<number, Session>()
  #id = 0

  /** Drops all sessions, as a restart of the brokers does. */
  forget(): void {
    this.#sessions.clear()
  }

  ask({ sessionId, sessionEpoch, topics, forgottenTopicsData, maxWaitMs }: RequestOf<typeof Fetch>): AskedFetch {
    const named = topics.flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, fetchOffset, partitionMaxBytes, lastFetchedEpoch }) => {
        return { topic, partition, fetchOffset, partitionMaxBytes, lastFetchedEpoch, isNamed: true }
      })
    )
    this.named.push(named.length)
    if (!this.isOn) return { sessionId: 0, errorCode: 0, maxWaitMs, partitions: named }
    if (sessionEpoch === 0) {
      this.#sessions.delete(sessionId)
      const partitions = new Map(named.map((asked) => [keyOf(asked), asked]))
      this.#sessions.set(++this.#id, { epoch: 1, partitions })
      return { sessionId: this.#id, errorCode: 0, maxWaitMs, partitions: named }
    }
    const session = this.#sessions.get(sessionId)
    const errorCode =
      session === undefined
        ? errorCodes.FETCH_SESSION_ID_NOT_FOUND
        : session.epoch === sessionEpoch
          ? 0
          : errorCodes.INVALID_FETCH_SESSION_EPOCH
    if (session === undefined || errorCode !== 0) return { sessionId, errorCode, maxWaitMs: 0, partitions: [] }
    session.epoch += 1
    for (const [key, known] of session.partitions) session.partitions.set(key, { ...known, isNamed: false })
    for (const asked of named) session.partitions.set(keyOf(asked), asked)
    for (const { topic, partitions } of forgottenTopicsData) {
      for (const partition of partitions) session.partitions.delete(keyOf({ topic, partition }))
    }
    return { sessionId, errorCode: 0, maxWaitMs, partitions: [...session.partitions.values()] }
  }
}

export const keyOf = ({ topic, partition }: { readonly topic: string; readonly partition: number }): string =>
  `${topic}/${partition}`
