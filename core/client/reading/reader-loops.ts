/**
 * The background loops of a reader. One loop looks up leaders, and one loop per broker fetches the partitions that the
 * broker leads.
 *
 * Failures are retried, so a reader survives a time during which all brokers of the cluster are down.
 */
import { Effect } from "effect"
import { type Uuid, UUID_ZERO } from "#core/model/uuid.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { errorCodes, isRetriable } from "#core/protocol/error-codes.ts"
import { type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { type BrokerRequest, type ClusterError, type View } from "../cluster.ts"
import { type SessionRequest } from "./fetch-session.ts"
import { toClusterError, noLeader, refusalOf, retryPause, unavailable, checkErrorCode } from "../leaders.ts"
import { clientLimits } from "../limits.ts"
import { type Broker, type ReadPartition, type ReaderState } from "./reader-state.ts"
import { runRecordJob } from "#core/runtime/record-jobs.ts"
import { hasOldMessages, takeValidBatches, type ValidBatches, validBatchesJob } from "./valid-batches.ts"
import { readTopicIds } from "../topic-ids.ts"
import { offsetAt } from "../admin/topics.ts"

type FetchedPartition = ResponseOf<typeof Fetch>["responses"][number]["partitions"][number]

/** Versions from 13 on identify topics by id. */
export const FETCH_BY_NAME = 12
const FETCH_BY_ID = 13
/** From this version on, the broker compares the epoch of the last fetched batch with its own log (KIP-595). */
const FETCH_WITH_EPOCH = 12

/** Finds leaders for the partitions that have none. It runs until it is interrupted. */
export const findLeaders = Effect.fnUntraced(function* (state: ReaderState): Effect.fn.Return<never> {
  const { cluster, nowMs } = state.options
  while (true) {
    state.lost.closeUnsafe()
    const known = cluster.view()
    if (known !== undefined) placeAll(state, known)
    const soonestMs = state.soonestMs()
    const waitMs = Math.min(soonestMs - nowMs(), clientLimits.consumerCheckMs)
    if (waitMs > 0) {
      yield* Effect.timeoutOption(state.lost.await, waitMs)
      continue
    }
    const due = [...state.unassigned].filter(({ placeAtMs }) => placeAtMs <= nowMs())
    cluster.follow(due.map(({ topic }) => topic))
    const newest = due.reduce((number, { viewNumber }) => Math.max(number, viewNumber), 0)
    const found = yield* Effect.result(cluster.viewAfter(newest))
    if (found._tag === "Success") continue
    state.onRetry(found.failure)
    for (const unassigned of due) if (state.unassigned.has(unassigned)) state.lose(unassigned, unassigned.viewNumber)
  }
})

/**
 * Assigns partitions to their leaders. The first failures are not reported, because brokers need some time to learn of
 * a new topic.
 */
const placeAll = (state: ReaderState, view: View): void => {
  state.place(view)
  for (const unassigned of state.unassigned) {
    const { topic, partition, failures, viewNumber } = unassigned
    if (viewNumber !== view.number || failures < clientLimits.readerFailuresQuiet) continue
    const known = view.topics.get(topic)
    const error = noLeader(view, topic, `Fetch from ${topic}/${partition}`)
    const isUnknown =
      known?.errorCode === errorCodes.UNKNOWN_TOPIC_OR_PARTITION ||
      (known?.errorCode === errorCodes.NONE && partition >= known.leaders.length)
    if (isUnknown) state.reportProblem(unassigned, { reason: "UnknownTopic", isRetried: true, error })
    else if (!error.isRetryable) state.reportProblem(unassigned, { reason: "Refused", isRetried: false, error })
  }
}

/** Fetches the partitions that this broker leads, until none are left. */
export const readFrom = Effect.fnUntraced(function* (state: ReaderState, broker: Broker) {
  const { cluster } = state.options
  let failures = 0
  // Yield until the caller has assigned all partitions to their brokers, so that the first request lists all of this
  // broker's partitions.
  yield* Effect.yieldNow
  while (!state.isOver(broker)) {
    broker.changed.closeUnsafe()
    const bytes = broker.session.size === 0 ? 0 : state.reserve()
    if (bytes === 0) {
      yield* Effect.timeoutOption(broker.changed.await, clientLimits.consumerCheckMs)
      continue
    }
    const viewNumber = cluster.view()?.number ?? 0
    const result = yield* Effect.result(fetchOnce(state, broker, bytes))
    state.release(bytes)
    if (result._tag === "Success") {
      failures = 0
      broker.partitionBytes = Math.min(broker.partitionBytes * 2, clientLimits.consumerPartitionBytesMax)
      if (result.success < clientLimits.readerResponseBytesSmall) yield* Effect.sleep(clientLimits.readerGatherMs)
      continue
    }
    failures += 1
    broker.session.lost()
    state.interrupt(broker)
    broker.partitionBytes = Math.max(Math.floor(broker.partitionBytes / 4), clientLimits.consumerPartitionBytesMin)
    const { failure } = result
    state.onRetry(failure._tag === "ClientError" ? toClusterError("Fetch", failure) : failure)
    const found = yield* Effect.result(cluster.viewAfter(viewNumber))
    if (found._tag === "Success") state.place(found.success)
    yield* Effect.sleep(retryPause(failures))
  }
})

/** Sends one fetch request. Returns the number of record bytes received. */
const fetchOnce = Effect.fnUntraced(function* (state: ReaderState, broker: Broker, maxBytes: number) {
  const { cluster } = state.options
  const requested = broker.session.next()
  const partitionMaxBytes = Math.min(broker.partitionBytes, maxBytes)
  const request = buildFetchRequest(requested, { maxWaitMs: waitMsOf(broker), maxBytes, partitionMaxBytes })
  const response = yield* cluster.request(broker.address, request)
  if (broker.session.onResponse(response) === "renewed") return 0
  yield* checkErrorCode(response.errorCode, "Fetch")
  // Kafka 2.8 and 3.0 have topic ids, but fetch by name. A response that identifies topics by id has no names.
  const unchecked = response.responses.filter(({ topic, partitions }) =>
    partitions.some(({ partitionIndex }) => hasTopicId(broker.session.requestedPartition(`${topic}/${partitionIndex}`)))
  )
  const names = new Set(unchecked.map(({ topic }) => topic))
  const ids = yield* readTopicIds(cluster, broker.address, names)
  const converted = yield* convertMessages(broker, response.responses)
  // A throttled response omits partitions even if they have changed, so it does not confirm that their offsets are
  // current.
  if (response.throttleTimeMs === 0) state.responded(broker)
  let bytes = 0
  for (const { topic, topicId, partitions } of response.responses) {
    const name = topic === "" ? broker.session.nameOf(topicId) : topic
    for (const fetched of partitions) {
      const found = broker.session.requestedPartition(`${name}/${fetched.partitionIndex}`)
      if (found === undefined) continue
      bytes += fetched.records?.length ?? 0
      const isConfirmed = topic === "" || !hasTopicId(found) || ids.get(topic) === found.topicId
      const checked = isConfirmed ? fetched : { ...fetched, errorCode: errorCodes.UNKNOWN_TOPIC_ID }
      take(state, found, checked, converted.get(fetched))
    }
  }
  return bytes
})

/** Converts the old messages of a response in advance, so that the response can then be taken without a wait. */
const convertMessages = Effect.fnUntraced(function* (
  { session }: Broker,
  responses: ResponseOf<typeof Fetch>["responses"]
): Effect.fn.Return<ReadonlyMap<FetchedPartition, ValidBatches>, ClusterError> {
  const converted = new Map<FetchedPartition, ValidBatches>()
  for (const { topic, topicId, partitions } of responses) {
    for (const fetched of partitions) {
      if (fetched.records === null || !hasOldMessages(fetched.records)) continue
      const found = session.requestedPartition(`${topic || session.nameOf(topicId)}/${fetched.partitionIndex}`)
      if (found !== undefined) converted.set(fetched, yield* readValidBatches(fetched.records, found.offset))
    }
  }
  return converted
})

/** Works like `takeValidBatches`, but converts large old messages on a worker thread. */
export const readValidBatches = (records: Buffer, fromOffset: number): Effect.Effect<ValidBatches, ClusterError> =>
  hasOldMessages(records)
    ? Effect.mapError(runRecordJob(validBatchesJob, { records, fromOffset }, records.length), ({ message }) =>
        unavailable("Fetch", message)
      )
    : Effect.sync(() => takeValidBatches(records, fromOffset))

const hasTopicId = (found: ReadPartition | undefined): boolean => found !== undefined && found.topicId !== UUID_ZERO

/**
 * Returns the `maxWaitMs` of the next fetch. The wait is short while a partition is paused because the `onFetched`
 * callback is slow. A paused partition can be added back only in the next request, so a long wait would delay it.
 */
const waitMsOf = (broker: Broker): number => {
  if (broker.partitions.size === broker.session.size) return clientLimits.consumerWaitMs
  const waitMs = broker.waitMs
  broker.waitMs = Math.min(waitMs * 2, clientLimits.consumerWaitMs)
  return waitMs
}

const buildFetchRequest = (
  { partitions, forgotten, sessionId, sessionEpoch, hasTopicIds }: SessionRequest<ReadPartition>,
  bounds: { readonly maxWaitMs: number; readonly maxBytes: number; readonly partitionMaxBytes: number }
): BrokerRequest<typeof Fetch> => {
  const { maxWaitMs, maxBytes, partitionMaxBytes } = bounds
  const body = (version: number): RequestInput<typeof Fetch> => ({
    maxWaitMs,
    minBytes: 1,
    maxBytes,
    sessionId,
    sessionEpoch,
    topics: byTopic(partitions, ({ partition, offset, leaderEpoch }) => {
      const lastFetchedEpoch = version >= FETCH_WITH_EPOCH ? leaderEpoch : -1
      return { partition, fetchOffset: offset, lastFetchedEpoch, partitionMaxBytes }
    }),
    forgottenTopicsData: byTopic(forgotten, ({ partition }) => partition)
  })
  const versionMax = hasTopicIds ? FETCH_BY_ID : FETCH_BY_NAME
  return { api: Fetch, versionMax, body, isHeld: true, items: partitions.length }
}

/**
 * Groups adjacent partitions of the same topic. It keeps their order, because brokers fill a response in that order.
 */
export const byTopic = <P extends { readonly topic: string; readonly topicId?: Uuid }, A>(
  partitions: ReadonlyArray<P>,
  of: (partition: P) => A
) => {
  const topics: Array<{ readonly topic: string; readonly topicId: Uuid; readonly partitions: Array<A> }> = []
  for (const partition of partitions) {
    const { topic, topicId = UUID_ZERO } = partition
    const last = topics.at(-1)
    if (last?.topic !== topic || last.topicId !== topicId) topics.push({ topic, topicId, partitions: [] })
    topics.at(-1)!.partitions.push(of(partition))
  }
  return topics
}

const take = (state: ReaderState, found: ReadPartition, fetched: FetchedPartition, converted?: ValidBatches): void => {
  const { topic, topicId, partition, offset: fromOffset } = found
  const { errorCode, records, highWatermark, logStartOffset, lastStableOffset, divergingEpoch } = fetched
  const operation = `Fetch from ${topic}/${partition}`
  if (errorCode !== errorCodes.NONE) return refused(state, found, errorCode, operation)
  if (divergingEpoch.endOffset >= 0) {
    const { endOffset } = divergingEpoch
    const error = unavailable(operation, `the source was truncated to offset ${endOffset}, ${fromOffset} was read`)
    return state.reportProblem(found, { reason: "Truncated", isRetried: false, endOffset, error })
  }
  const ends = { topic, topicId, partition, highWatermark, logStartOffset, lastStableOffset }
  state.ended(found, ends)
  const { batches, nextOffset, leaderEpoch, problem } = converted ?? takeValidBatches(records ?? NOTHING, fromOffset)
  if (batches.length > 0) state.received(found, { ...ends, fromOffset, nextOffset, batches }, leaderEpoch)
  if (problem === undefined) return state.worked(found)
  const error = unavailable(operation, problem)
  state.onRetry(error)
  state.reportProblem(found, { reason: "Damaged", isRetried: true, error })
  state.lose(found, state.options.cluster.view()?.number ?? 0)
}

const NOTHING = Buffer.alloc(0)

const refused = (state: ReaderState, found: ReadPartition, errorCode: number, operation: string): void => {
  const error = refusalOf(errorCode, operation)!
  if (errorCode === errorCodes.OFFSET_OUT_OF_RANGE) return state.options.start(outOfRange(state, found, error))
  if (!isRetriable(errorCode)) return state.reportProblem(found, { reason: "Refused", isRetried: false, error })
  state.onRetry(error)
  state.lose(found, state.options.cluster.view()?.number ?? 0)
}

/** Handles OFFSET_OUT_OF_RANGE. It looks up the partition's offset range, which the error response does not contain. */
const outOfRange = Effect.fnUntraced(function* (state: ReaderState, found: ReadPartition, error: ClusterError) {
  const { cluster } = state.options
  const { offset } = found
  state.pause(found)
  const endAt = (when: "earliest" | "latest") => offsetAt(cluster, found, when, cluster.requestTimeoutMs)
  const response = yield* Effect.result(Effect.all([endAt("earliest"), endAt("latest")]))
  // The partition was stopped or moved to another offset meanwhile.
  if (!found.isRead || found.placeAtMs !== Number.POSITIVE_INFINITY) return
  if (response._tag === "Success") {
    const [logStartOffset, highWatermark] = response.success
    const ends = { logStartOffset, highWatermark }
    if (offset < logStartOffset || offset > highWatermark) {
      return state.reportProblem(found, { reason: "OffsetOutOfRange", isRetried: false, ends, error })
    }
    // The offset is in range, so the broker must have rejected the leader epoch.
    found.leaderEpoch = -1
  } else state.onRetry(response.failure)
  state.lose(found, 0)
})
