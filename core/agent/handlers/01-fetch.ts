/**
 * Fetch (key 1), v4-18.
 *
 * Returns whole batches, starting with the one that contains the offset. The first partition that has records gets at
 * least one batch, regardless of the size limits (KIP-74). The request waits up to maxWait for minBytes, and wakes on
 * new entries from any region. It does not wait if it reads old offsets, because the sizes of old batches
 * are not in memory, only in index pages.
 *
 * - v7+ has fetch sessions (KIP-227, fetch-sessions.ts).
 * - v11+ has the preferred read replica (KIP-392). If a consumer's `client.rack` is another zone or region with an
 *   agent that this listener's clients can reach, the consumer is sent to that agent and gets no records.
 * - v11+ ends a compacted partition, or a gap of lost offsets, with a control record (end-marker.ts).
 * - v12+ has lastFetchedEpoch. The epoch is always 0, so logs never diverge.
 * - v13+ uses topic ids. v15+ and v18 add fields for replicas.
 *
 * The handler never returns OFFSET_OUT_OF_RANGE from local state alone. While the database is unavailable, it returns
 * NOT_LEADER_OR_FOLLOWER instead. Replicas (replicaId >= 0) get that error too, as do all clients while this agent is
 * fenced (regions/fencing.ts), and the consumers of a topic that is pinned to another region.
 *
 * Permissions are checked again after the wait, so a client gets no record written after it lost its permission.
 *
 * read_committed stops before the first open transaction and lists the aborted ones (aborted-transactions.ts).
 */
import { Effect } from "effect"
import { type Routes } from "#core/ports/cluster-view.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { withAborted } from "#core/fetch/aborted-transactions.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { omitsOffsetEpochs, withoutEpochs } from "../topics/offset-epochs.ts"
import { agentLimits } from "../limits.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { END_MARKER_SINCE_VERSION } from "#core/model/client-libraries.ts"
import { endsCompacted, withEndMarker } from "#core/fetch/end-marker.ts"
import { hasEnough, planFetch, type WantedPartition, wantedOf } from "#core/fetch/fetch-plan.ts"
import { type FetchRead, readPlan } from "#core/fetch/fetch-read.ts"
import { type FetchedPartition, type FetchSession, SESSION_NONE, waitForBytes } from "#core/fetch/fetch-sessions.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { type Certainty, checkLeaderEpoch, findPartition, findTopic, confirmState } from "#core/server/topic-lookup.ts"
import { type Access } from "#core/security/authorization/access.ts"
import { allowsTopic, authorizeTopic } from "#core/security/requests/access-checks.ts"
import { CLUSTER } from "#core/security/rules/acl.ts"
import { admitFollowingTopics, ServedTopics } from "../topics/replicas.ts"

type Request = RequestOf<typeof Fetch>
type Response = ResponseInput<typeof Fetch>
type TopicResponse = Response["responses"][number]
type PartitionResponse = TopicResponse["partitions"][number]

const READ_COMMITTED = 1
const NO_REPLICA = -1
/** This error makes consumers try another agent. ERROR_UNCONFIRMED would be fatal for a Java consumer. */
const TRY_ELSEWHERE = errorCodes.NOT_LEADER_OR_FOLLOWER

/**
 * The error for a fetch from an internal topic, which holds no records. With an empty response, a tool that reads
 * committed offsets from the topic would wrongly report a healthy cluster. This code is one of the few errors that all
 * clients report. The agent logs the real reason.
 */
const INTERNAL_TOPIC = errorCodes.TOPIC_AUTHORIZATION_FAILED

const failure = (errorCode: number, sessionId = SESSION_NONE): Response => ({ errorCode, sessionId, responses: [] })

/** A partition that this fetch must check, with the range to read or an error code. */
interface Resolved {
  readonly requested: FetchedPartition
  readonly wanted: WantedPartition | number
  /** The node id of the agent that the consumer should read from. NO_REPLICA means this agent. */
  readonly reader: number
}

/** The state of one request. */
interface Fetching {
  readonly services: AgentServices
  readonly request: Request
  readonly context: RequestContext
  readonly access: Access
  readonly session: FetchSession
  /** The session's epoch for this request. */
  readonly epoch: number
  /** See `admitFollowingTopics`. */
  readonly followsPinned: boolean
  hasWaited: boolean
}

const resolve = (
  { services, session, access }: Fetching,
  requested: FetchedPartition,
  served: ServedTopics,
  certainty: Certainty
): WantedPartition | number => {
  const { topic: reference, partition, fetchOffset, bytesMax } = requested
  const topic = findTopic(services.log.state, reference)
  const isAllowed = allowsTopic(services.log.state, access, "Read", reference)
  const state = isAllowed
    ? findPartition(topic, reference, partition, certainty)
    : errorCodes.TOPIC_AUTHORIZATION_FAILED
  if (typeof state === "number") {
    requested.state = undefined
    if (state === ERROR_UNCONFIRMED) return TRY_ELSEWHERE
    // Kafka returns UNKNOWN_TOPIC_OR_PARTITION for an unknown id if the session has seen the topic before.
    return state === errorCodes.UNKNOWN_TOPIC_ID && requested.wasFound ? errorCodes.UNKNOWN_TOPIC_OR_PARTITION : state
  }
  requested.wasFound = true
  requested.state = served.has(state.topic) ? state : undefined
  if (requested.state === undefined) return TRY_ELSEWHERE
  if (state.highWatermark === 0 && isInternalTopic(state.topic.name)) return INTERNAL_TOPIC
  const epochError = checkLeaderEpoch(requested.currentLeaderEpoch)
  if (epochError !== errorCodes.NONE) return epochError
  if (fetchOffset < state.logStartOffset || fetchOffset > state.highWatermark) {
    return certainty === "unconfirmed" ? TRY_ELSEWHERE : errorCodes.OFFSET_OUT_OF_RANGE
  }
  const wanted = wantedOf(state, { offset: fetchOffset, bytesMax, isCommittedOnly: session.isCommittedOnly })
  const { abandoned } = services.log.state
  return abandoned.affects(state) ? { ...wanted, abandoned } : wanted
}

const resolveDue = (fetching: Fetching, certainty: Certainty): ReadonlyArray<Resolved> => {
  const { services, request, context, session, access } = fetching
  const routes = request.rackId === "" ? undefined : services.cluster.routesFor(context)
  const served = new ServedTopics(services.cluster, context.listener, fetching.followsPinned)
  session.noteConditions(access.permissionsKey(), served.isAdvertised)
  return session.dueInOrder().map((requested) => {
    const wanted = resolve(fetching, requested, served, certainty)
    return { requested, wanted, reader: typeof wanted === "number" ? NO_REPLICA : readerOf(routes, request, wanted) }
  })
}

/**
 * Redirects the consumer to another agent for all partitions of the session, including unchanged ones. An incremental
 * fetch normally checks only changed partitions, and an agent that cannot reach the log sees no changes. The consumer
 * would then get no error, and would stay connected to this agent for minutes.
 */
const redirectAll = ({ session }: Fetching): ReadonlyArray<Resolved> => {
  for (const partition of session.partitions.values()) {
    partition.state = undefined
    session.due.add(partition)
  }
  return session.dueInOrder().map((requested) => ({ requested, wanted: TRY_ELSEWHERE, reader: NO_REPLICA }))
}

const readerOf = (routes: Routes | undefined, { rackId }: Request, { state }: WantedPartition): number =>
  routes?.readerNear({ rack: rackId, topicId: state.topic.topicId, partition: state.partition })?.nodeId ?? NO_REPLICA

const isWanted = (each: Resolved): each is Resolved & { readonly wanted: WantedPartition } =>
  typeof each.wanted !== "number"

/**
 * Whether the partition belongs to an internal topic. A denied partition has the same error code, but has no `state`,
 * because it was never looked up.
 */
const isInternal = ({ requested, wanted }: Resolved): boolean =>
  wanted === INTERNAL_TOPIC && requested.state !== undefined

/** Whether to respond without waiting. As in Kafka, an error or a preferred replica is returned at once. */
const isUrgent = ({ wanted, reader }: Resolved): boolean => typeof wanted === "number" || reader !== NO_REPLICA

const refused = (partitionIndex: number, errorCode: number): PartitionResponse => ({
  partitionIndex,
  errorCode,
  highWatermark: -1,
  lastStableOffset: -1,
  logStartOffset: -1,
  abortedTransactions: null,
  preferredReadReplica: NO_REPLICA,
  records: []
})

const buildPartitionResponse = (
  { services, request, context, hasWaited }: Fetching,
  each: Resolved,
  read: FetchRead
): PartitionResponse => {
  const partitionIndex = each.requested.partition
  if (!isWanted(each)) {
    const errorCode = each.wanted as number
    const isMissing = errorCode === errorCodes.UNKNOWN_TOPIC_OR_PARTITION || errorCode === errorCodes.UNKNOWN_TOPIC_ID
    const isDenied = errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED && !isInternal(each)
    // Kafka returns an empty `abortedTransactions` list instead of null in exactly these cases.
    const abortedTransactions = isDenied || (isMissing && !hasWaited) ? [] : null
    return { ...refused(partitionIndex, errorCode), abortedTransactions }
  }
  const { state } = each.wanted
  // The topic was deleted while the request waited. Kafka returns this code even for requests by id.
  if (services.log.state.topicById(state.topic.topicId) === undefined) {
    return refused(partitionIndex, errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
  }
  const partitionRead = read.results.get(each.wanted)
  if (partitionRead?.errorCode === errorCodes.OFFSET_OUT_OF_RANGE)
    return refused(partitionIndex, partitionRead.errorCode)
  const { highWatermark, logStartOffset } = partitionRead ?? state
  const { records = [], nextOffset = -1, aborted = [], endsEmpty = false } = partitionRead ?? {}
  const mayEndInGap =
    records.length > 0 && (each.wanted.abandoned !== undefined || (endsEmpty && !isMirrored(state.topic)))
  const mayNeedEndMarker =
    context.apiVersion >= END_MARKER_SINCE_VERSION &&
    (mayEndInGap || endsCompacted(services.log.state, state, nextOffset))
  const batches = mayNeedEndMarker ? withEndMarker(records) : records
  const omitsEpochs = records.length > 0 && omitsOffsetEpochs(services.log.state, context.client, state.topic)
  return {
    partitionIndex,
    errorCode: partitionRead?.errorCode ?? errorCodes.NONE,
    highWatermark,
    lastStableOffset: Math.min(highWatermark, lastStableOffsetOf(state)),
    logStartOffset,
    abortedTransactions: request.isolationLevel === READ_COMMITTED ? aborted : null,
    preferredReadReplica: each.reader,
    records: (omitsEpochs ? withoutEpochs(batches) : batches) as Array<Buffer>
  }
}

/** Whether the partition has a temporary error, which Java consumers retry in a tight loop. */
const isTemporaryError = (each: Resolved, read: FetchRead): boolean =>
  isWanted(each)
    ? read.results.get(each.wanted)?.errorCode === errorCodes.KAFKA_STORAGE_ERROR
    : each.wanted === TRY_ELSEWHERE

/**
 * Records what the consumer has been sent for a partition. Returns whether the response contains anything new for the
 * consumer.
 */
const updateKnown = (
  { services, session }: Fetching,
  { requested, wanted }: Resolved,
  response: PartitionResponse
): boolean => {
  const { errorCode, highWatermark, logStartOffset, preferredReadReplica } = response
  const hasRecords = response.records!.length > 0
  const isPlain = errorCode === errorCodes.NONE && preferredReadReplica === NO_REPLICA && !hasRecords
  const isKnown = isPlain && requested.highWatermark === highWatermark && requested.logStartOffset === logStartOffset
  requested.highWatermark = errorCode === errorCodes.NONE ? highWatermark : -1
  requested.logStartOffset = logStartOffset!
  // A partition that was served moves to the end of the session's order. This includes a partition whose records could
  // not be read, because it used its share of the response.
  const wasServed = hasRecords || errorCode === errorCodes.KAFKA_STORAGE_ERROR
  if (wasServed && session.id !== SESSION_NONE) requested.place = session.nextPlace()
  if (isPlain && typeof wanted !== "number") {
    const { state } = wanted
    const isAtEnd = requested.fetchOffset === state.highWatermark && highWatermark === state.highWatermark
    if (isAtEnd && logStartOffset === state.logStartOffset) {
      // The consumer has caught up, so the partition need not be checked until it changes.
      requested.watch(services.fetchSessions.watches, state)
      session.due.delete(requested)
    }
  }
  return !isKnown
}

const countTraffic = ({ services: { traffic, clients }, context }: Fetching, { results }: FetchRead): void => {
  const client = clients.rowOf(context)
  for (const [{ state }, fetched] of results) {
    const { bytes, offsetCount } = fetched
    if (bytes === 0) continue
    const topic = traffic.of(state.topic.name)
    topic.fetchBytes += bytes
    topic.fetchRecords += offsetCount
    client?.noteFetched(state.topic.name, fetched)
  }
}

/** Groups neighbouring partitions of the same topic. */
const group = (
  responsesByPartition: ReadonlyArray<readonly [FetchedPartition, PartitionResponse]>
): Array<TopicResponse> => {
  const topics: Array<{ topic: string; topicId: string; partitions: Array<PartitionResponse> }> = []
  let before: FetchedPartition | undefined
  for (const [requested, response] of responsesByPartition) {
    const { name, topicId } = requested.topic
    if (before === undefined || before.topic.topicId !== topicId || before.topic.name !== name) {
      topics.push({ topic: name ?? "", topicId, partitions: [] })
    }
    topics.at(-1)!.partitions.push(response)
    before = requested
  }
  return topics
}

/** Waits for enough bytes, unless a partition needs an immediate response. */
const waited = Effect.fnUntraced(function* (fetching: Fetching, bytesMax: number) {
  const { services, request, context, session } = fetching
  const resolved = yield* confirmed(fetching)
  const waitMs = Math.min(Math.max(0, request.maxWaitMs), agentLimits.fetchWaitMaxMs)
  // Never wait for more bytes than the response can hold.
  const minBytes = Math.min(request.minBytes, bytesMax)
  const isAtOnce = waitMs === 0 || session.partitions.size === 0 || resolved.some(isUrgent)
  if (isAtOnce || hasEnough(session.wanted(), minBytes)) return resolved
  session.watchDue(services.fetchSessions.watches)
  context.onEndLongPolls(() => session.endWait())
  yield* waitForBytes(session, { minBytes, waitMs })
  fetching.hasWaited = true
  return yield* confirmed(fetching)
})

/**
 * Resolves the partitions that must be checked. If any has an error, the function waits for a log barrier and resolves
 * them again, because the log state may be stale. Only a redirect of all partitions needs no barrier.
 */
const confirmed = (fetching: Fetching): Effect.Effect<ReadonlyArray<Resolved>> => {
  const { services, context } = fetching
  if (new ServedTopics(services.cluster, context.listener).isEmpty) return Effect.succeed(redirectAll(fetching))
  const resolved = resolveDue(fetching, "confirmed")
  return resolved.every(isWanted)
    ? Effect.succeed(resolved)
    : Effect.map(confirmState(services.log), (certainty) => resolveDue(fetching, certainty))
}

const serveFetch = Effect.fnUntraced(function* (fetching: Fetching) {
  const { services, request, context, session, epoch } = fetching
  const { counters, record } = services.metrics
  const bytesMax = Math.min(Math.max(0, request.maxBytes), services.settings.fetchMaxBytes)
  const resolved = yield* waited(fetching, bytesMax)
  // Access was already checked, possibly more than once. This call only audits denials.
  for (const { requested } of resolved) authorizeTopic(services.log.state, fetching.access, "Read", requested.topic)
  if (resolved.some(isInternal)) yield* services.refusals.internalTopicReader(context)
  const startedMs = monotonicMsOf(services.clock)
  const wanted = resolved
    .filter((each) => isWanted(each) && each.reader === NO_REPLICA)
    .map((each) => each.wanted as WantedPartition)
  const takeShare = () => {
    const share = services.responseBudget.take(bytesMax)
    context.hold(() => share.shrinkTo(0))
    return share
  }
  const planning = planFetch(services.pages, wanted, takeShare, services.runs.fetchSpanBytes())
  const planned = Effect.isEffect(planning) ? yield* planning : planning
  const batches = yield* readPlan(services, planned, context.hold)
  planned.share.shrinkTo(batches.bytes + planned.pinnedBytes)
  const read = session.isCommittedOnly ? yield* withAborted(services.pages, batches) : batches
  record.fetchLatencyMs(monotonicMsOf(services.clock) - startedMs)
  if (read.bytes === 0 && resolved.some((each) => isTemporaryError(each, read))) {
    yield* Effect.sleep(Math.min(Math.max(0, request.maxWaitMs), agentLimits.fetchErrorPauseMs))
  }
  const isIncremental = session.id !== SESSION_NONE
  if (isIncremental && session.epoch !== epoch) return failure(errorCodes.INVALID_FETCH_SESSION_EPOCH, session.id)
  const responsesByPartition: Array<readonly [FetchedPartition, PartitionResponse]> = []
  for (const each of resolved) {
    const response = buildPartitionResponse(fetching, each, read)
    if (updateKnown(fetching, each, response) || !isIncremental) responsesByPartition.push([each.requested, response])
  }
  if (!isIncremental) services.fetchSessions.keep(session)
  if (read.bytes === 0) counters.fetchEmpty++
  counters.fetchBytes += read.bytes
  countTraffic(fetching, read)
  return { errorCode: errorCodes.NONE, sessionId: session.id, responses: group(responsesByPartition) }
})

const replicaRefusal = ({ topics }: Request, access: Access): Response => {
  if (access.authorize("ClusterAction", CLUSTER)) return failure(errorCodes.NOT_LEADER_OR_FOLLOWER)
  const responses = topics.map(({ topic, topicId, partitions }) => ({
    topic,
    topicId,
    partitions: partitions.map(({ partition }) => ({
      ...refused(partition, errorCodes.TOPIC_AUTHORIZATION_FAILED),
      abortedTransactions: []
    }))
  }))
  return { ...failure(errorCodes.NONE), responses }
}

export const fetch = defineHandler(Fetch, PER_RESOURCE, (services) => (request, context, access) => {
  const replicaId = context.apiVersion >= 15 ? request.replicaState.replicaId : request.replicaId
  if (replicaId >= 0) return Effect.succeed(replicaRefusal(request, access))
  const session = services.fetchSessions.open(request, context)
  if (typeof session === "number") return Effect.succeed(failure(session))
  context.history.keepsOrderInMove ??= true
  session.isCommittedOnly = request.isolationLevel === READ_COMMITTED
  const serving = serveFetch({
    services,
    request,
    context,
    access,
    session,
    epoch: session.epoch,
    followsPinned: admitFollowingTopics(services, context, () => request.topics.map(({ topic }) => topic)),
    hasWaited: false
  })
  // A session that is not cached must remove its watches, even if the client has disconnected.
  const closeUncached = Effect.sync(() => {
    if (session.id === SESSION_NONE) session.close(services.fetchSessions.watches)
  })
  return Effect.ensuring(serving, closeUncached)
})
