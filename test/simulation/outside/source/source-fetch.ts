/**
 * Fetch requests at a broker of the simulated source, with incremental fetch sessions (KIP-227). A client sends only
 * the partitions that have changed, and the response has only the partitions with updates.
 */
import { Effect } from "effect"
import { type Uuid } from "#core/model/uuid.ts"
import { type Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type Caller, type SourceBroker } from "./source-broker.ts"

type Request = RequestOf<typeof Fetch>
type Response = ResponseInput<typeof Fetch>
type PartitionAnswer = Response["responses"][number]["partitions"][number]

interface Asked {
  /** Empty if the request identifies the topic by id. */
  readonly topic: string
  readonly topicId: Uuid
  readonly partition: number
  readonly fetchOffset: number
  readonly partitionMaxBytes: number
  /** The state that was last sent to the client. If it is undefined, the next response includes the partition. */
  told: string | undefined
}

interface Session {
  readonly id: number
  epoch: number
  readonly partitions: Map<string, Asked>
}

const NO_SESSION = 0
const FINAL_EPOCH = -1
export const READ_COMMITTED = 1
/** The limit is low, so that some clients get no session. */
const SESSIONS_MAX = 3
/** The delay exceeds the lease of forwarded writes. */
const SLOW_FETCH_MS = [1_200, 2_400] as const

export class SourceSessions {
  readonly #sessions = new Map<number, Session>()
  #lastId = 0

  /** Returns the request's session, or an error code if the client must start a new one. */
  open({ sessionId, sessionEpoch, topics, forgottenTopicsData }: Request): Session | number {
    const asked = topics.flatMap(({ topic, topicId, partitions }) =>
      partitions.map((each): [string, Asked] => [
        `${topic || topicId}/${each.partition}`,
        { ...each, topic, topicId, told: undefined }
      ])
    )
    if (sessionEpoch <= 0) {
      this.#sessions.delete(sessionId)
      const hasRoom = sessionEpoch !== FINAL_EPOCH && this.#sessions.size < SESSIONS_MAX
      const session = { id: hasRoom ? ++this.#lastId : NO_SESSION, epoch: 1, partitions: new Map(asked) }
      if (hasRoom) this.#sessions.set(session.id, session)
      return session
    }
    const session = this.#sessions.get(sessionId)
    if (session === undefined) return errorCodes.FETCH_SESSION_ID_NOT_FOUND
    if (session.epoch !== sessionEpoch) return errorCodes.INVALID_FETCH_SESSION_EPOCH
    session.epoch++
    for (const [key, each] of asked) session.partitions.set(key, each)
    for (const { topic, topicId, partitions } of forgottenTopicsData) {
      for (const partition of partitions) session.partitions.delete(`${topic || topicId}/${partition}`)
    }
    return session
  }
}

/** Handles a fetch, and waits up to `maxWaitMs` for records. */
export const fetch = Effect.fnUntraced(function* (
  broker: SourceBroker,
  request: Request,
  { clientId }: Caller
): Effect.fn.Return<Response> {
  const session = broker.sessions.open(request)
  if (typeof session === "number") return { errorCode: session, sessionId: request.sessionId, responses: [] }
  const [{ source }, { world, random }] = [broker, broker.process]
  const untilMs = world.nowMs + request.maxWaitMs
  while (true) {
    broker.news.closeUnsafe()
    const answers = answersOf(broker, request, session)
    const isUrgent = answers.some(([, { errorCode, records }]) => errorCode !== errorCodes.NONE || records!.length > 0)
    const waitMs = untilMs - world.nowMs
    if (isUrgent || waitMs <= 0) {
      const response = responseOf(session, answers)
      if (source.faults.draw(random, { caller: clientId, operation: "fetch" }) === undefined) return response
      source.count("source: fault slow-fetch")
      return yield* Effect.as(Effect.sleep(source.drawDelay(...SLOW_FETCH_MS)), response)
    }
    yield* Effect.timeoutOption(broker.news.await, waitMs)
  }
})

const answersOf = (
  broker: SourceBroker,
  { maxBytes, isolationLevel }: Request,
  { partitions }: Session
): ReadonlyArray<readonly [Asked, PartitionAnswer]> => {
  const names = new Map(Array.from(broker.source.topics, ([name, { topicId }]) => [topicId, name]))
  let left = maxBytes
  return Array.from(partitions.values(), (asked) => {
    const { partition: partitionIndex, fetchOffset, partitionMaxBytes } = asked
    const name = asked.topic || names.get(asked.topicId)
    const log = name === undefined ? errorCodes.UNKNOWN_TOPIC_ID : broker.leads(name, partitionIndex)
    const refused = { partitionIndex, highWatermark: -1, abortedTransactions: null, records: null }
    if (typeof log === "number") return [asked, { ...refused, errorCode: log }]
    const { startOffset: logStartOffset, highWatermark, lastStableOffset } = log
    if (fetchOffset < logStartOffset || fetchOffset > log.nextOffset) {
      return [asked, { ...refused, errorCode: errorCodes.OFFSET_OUT_OF_RANGE }]
    }
    const endOffset = isolationLevel === READ_COMMITTED ? lastStableOffset : highWatermark
    const records = left > 0 ? log.read(fetchOffset, Math.min(left, partitionMaxBytes), endOffset) : []
    for (const { length } of records) left -= length
    const abortedTransactions = isolationLevel === READ_COMMITTED ? log.abortedFrom(fetchOffset) : null
    const ends = { highWatermark, lastStableOffset, logStartOffset }
    const errorCode = errorCodes.NONE
    return [asked, { partitionIndex, errorCode, ...ends, abortedTransactions, records: Buffer.concat(records) }]
  })
}

const responseOf = (
  { id: sessionId, partitions }: Session,
  answers: ReadonlyArray<readonly [Asked, PartitionAnswer]>
): Response => {
  const news = answers.filter(([asked, { errorCode, records, highWatermark, logStartOffset }]) => {
    const told = `${errorCode} ${highWatermark} ${logStartOffset}`
    const isNews = asked.told !== told || errorCode !== errorCodes.NONE || records!.length > 0
    asked.told = told
    return isNews
  })
  // Move the partitions that returned records to the end, so that the next fetch serves the others first.
  for (const [asked, { records }] of news) {
    const key = `${asked.topic || asked.topicId}/${asked.partition}`
    if ((records?.length ?? 0) > 0 && partitions.delete(key)) partitions.set(key, asked)
  }
  const responses = news.map(([{ topic, topicId }, answer]) => ({ topic, topicId, partitions: [answer] }))
  return { errorCode: errorCodes.NONE, sessionId, responses }
}
