/**
 * What an agent sees of the application in a drill [pure].
 *
 * A client is identified by its client id and host, because each agent sees other connections of it. The agents of the
 * drilled region record what the client was doing, and the others record when it continued. Times count from the start of
 * the drill.
 */
import { type Library } from "#core/model/client-libraries.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ClientConnection } from "../client-table.ts"
import { libraryOf } from "../producer-settings.ts"
import { applicationDrillLimits } from "./limits.ts"

/** Every client has the activity `connect`, even one that gets no further. */
export type Activity = "connect" | "produce" | "fetch" | "group" | "transaction"

export const ACTIVITIES: ReadonlyMap<string, Activity> = new Map([
  ["Metadata", "connect"],
  ["Produce", "produce"],
  ["Fetch", "fetch"],
  ["ShareFetch", "fetch"],
  ["Heartbeat", "group"],
  ["ConsumerGroupHeartbeat", "group"],
  ["ShareGroupHeartbeat", "group"],
  ["OffsetCommit", "group"],
  ["EndTxn", "transaction"]
])

export interface Observation extends Library {
  readonly clientId: string
  readonly host: string
  readonly activity: Activity
  readonly region: string
  /** Set if the activity used the region in the minute before the drill. A steady one is never silent by its own choice. */
  before?: "steady" | "occasional"
  /** The arrival of the first request that got no response. */
  heldAtMs?: number
  /** The longest time for which the client waited for a response before it closed its connection. */
  waitedMs?: number
  /** The arrivals of the first and the last request that succeeded. */
  firstServedAtMs?: number
  lastServedAtMs?: number
}

export type ObservedClient = Pick<ClientConnection, "clientId" | "host" | "client">

export class Observations {
  /** False if the table had no room for an observation. */
  isComplete = true
  readonly #rows = new Map<string, Observation>()
  readonly #region: string

  constructor(region: string) {
    this.#region = region
  }

  read(): ReadonlyArray<Observation> {
    return [...this.#rows.values()]
  }

  noteBefore(connection: ClientConnection): void {
    const { isOpen, producer, consumer } = connection
    const note = (activity: Activity, isSteady: boolean): void => {
      const row = this.#rowOf(connection, activity)
      if (row.before !== "steady") row.before = isOpen && isSteady ? "steady" : "occasional"
    }
    if (producer) note("produce", producer.load.requestsPerSecond >= applicationDrillLimits.steadyRequestsPerSecond)
    if (consumer) note("fetch", true)
  }

  noteHeld(client: ObservedClient, activity: Activity, atMs: number): void {
    for (const each of ["connect", activity] as const) this.#rowOf(client, each).heldAtMs ??= atMs
  }

  noteClosed(client: ObservedClient, waitedMs: number): void {
    const row = this.#rowOf(client, "connect")
    row.waitedMs = Math.max(row.waitedMs ?? 0, waitedMs)
  }

  noteServed(client: ObservedClient, activity: Activity, atMs: number): void {
    for (const each of ["connect", activity] as const) {
      const row = this.#rowOf(client, each)
      row.firstServedAtMs ??= atMs
      row.lastServedAtMs = atMs
    }
  }

  /** If the table is full, the result is a row that is not kept. */
  #rowOf(client: ObservedClient, activity: Activity): Observation {
    const { clientId, host } = client
    const key = `${activity} ${host} ${clientId}`
    const row = this.#rows.get(key) ?? { clientId, host, activity, region: this.#region, library: "" }
    if (row.library === "") Object.assign(row, libraryOf(client))
    if (this.#rows.has(key) || this.#rows.size < applicationDrillLimits.observationsMax) this.#rows.set(key, row)
    else this.isComplete = false
    return row
  }
}

interface Outcome {
  readonly errorCode?: number
  readonly hangup?: string
}

type TopicOutcome = Partial<Record<"partitions" | "partitionResponses", ReadonlyArray<Outcome>>>

/** Returns whether a reply of an API in `ACTIVITIES` has no error of its own, and not only partitions with errors. */
export const isSuccess = (reply: unknown): boolean => {
  const outcome = reply as Outcome & Partial<Record<"responses" | "topics", ReadonlyArray<TopicOutcome>>>
  const hasNoError = ({ errorCode = errorCodes.NONE, hangup }: Outcome) => errorCode === errorCodes.NONE && !hangup
  const topics = outcome.responses ?? outcome.topics ?? []
  const partitions = topics.flatMap((topic) => topic.partitions ?? topic.partitionResponses ?? [])
  return hasNoError(outcome) && (partitions.length === 0 || partitions.some(hasNoError))
}
