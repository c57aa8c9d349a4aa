/**
 * ShareFetch (key 78), v1-2. It acknowledges records and acquires further ones, normally in one commit (core/groups/shares).
 *
 * - v2 adds the acquire mode (KIP-1206) and renewals (KIP-1222). With `record_limit`, MaxRecords is strict. With
 *   `batch_optimized`, it is raised to the size of the last response's batches, so that large batches are sent less often.
 * - MinBytes and BatchSize are ignored. The response is sent as soon as there are records.
 *
 * Permissions are checked again after each wait, so a client gets no record written after it lost its permission.
 */
import { Effect } from "effect"
import { offsetCountOf } from "#core/log/features/shares/offset-ranges.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { DONE, errorCodes, type Outcome, refusal, invalidRequest } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { groupResource } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { shareLimits } from "#core/groups/shares/limits.ts"
import { type LockedRead } from "#core/groups/shares/locked-records.ts"
import { SHARE_OUTCOMES } from "#core/groups/shares/share-errors.ts"
import { fetchShares } from "#core/groups/shares/delivery.ts"
import { CLOSING_EPOCH, OPENING_EPOCH } from "#core/groups/shares/share-sessions.ts"
import { startPartitions } from "#core/groups/shares/start-offsets.ts"
import { type AgentServices, defineHandler } from "../handler.ts"
import { agentLimits } from "../limits.ts"
import {
  acknowledge,
  type Acknowledging,
  admitSession,
  byTopic,
  failureOf,
  findReadable,
  NO_LEADER,
  READS_GROUP,
  type RequestedPartition,
  requestedOf,
  unclassified,
  successOf
} from "../shares/session-requests.ts"
import { ServedTopics } from "../topics/replicas.ts"

type Request = RequestOf<typeof ShareFetch>
type PartitionResponse = ResponseInput<typeof ShareFetch>["responses"][number]["partitions"][number]
/** Some fields of a partition's response. */
type Part = TopicPartition & Partial<PartitionResponse>

interface Serving extends Acknowledging {
  readonly request: Request
  readonly context: RequestContext
}

const [BATCH_OPTIMIZED, RECORD_LIMIT] = [0, 1]
const ELSEWHERE = refusal(errorCodes.NOT_LEADER_OR_FOLLOWER, "Another agent serves this partition.")
const UNREADABLE = refusal(errorCodes.KAFKA_STORAGE_ERROR, "The next records cannot be read at the moment.")
const NOT_STARTED = refusal(errorCodes.KAFKA_STORAGE_ERROR, "The start offset cannot be committed at the moment.")

export const shareFetch = defineHandler(ShareFetch, READS_GROUP, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { shareSessionEpoch: epoch, isRenewAck } = request
    const added = requestedOf(request)
    const acknowledged = added.filter(({ batches }) => batches.length > 0)
    const problem = formProblem(request, acknowledged)
    if (problem !== undefined) return failureOf(invalidRequest(problem))
    if (![BATCH_OPTIMIZED, RECORD_LIMIT].includes(request.shareAcquireMode))
      return failureOf(unclassified("ShareAcquireMode must be 0 or 1."))
    const forgotten = request.forgottenTopicsData.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => ({ topicId, partition }))
    )
    if (epoch === OPENING_EPOCH && (yield* hasUnknownTopic(services, added)))
      return yield* Effect.as(pauseAfterError(request), failureOf(unclassified("The request has an unknown topic id.")))
    const session = admitSession(services, request, context, { added, forgotten })
    if ("errorCode" in session) return yield* Effect.as(pauseAfterError(request), failureOf(session))

    const serving = { services, session, access, isRenewAck, request, context }
    const committed = acknowledge(serving, acknowledged)
    if (epoch === CLOSING_EPOCH) services.shares.close(session)
    const fetched = epoch === CLOSING_EPOCH || request.maxRecords <= 0 ? [] : yield* fetchParts(serving, acknowledged)
    const settled = (yield* committed).map(({ errorCode, errorMessage }, at) => ({
      ...acknowledged[at]!,
      acknowledgeErrorCode: errorCode,
      acknowledgeErrorMessage: errorMessage
    }))
    const responses = responsesOf([...(epoch === OPENING_EPOCH ? added : []), ...fetched, ...settled])
    return successOf(services, session, responses)
  })
)

const formProblem = (request: Request, acknowledged: ReadonlyArray<RequestedPartition>): string | undefined => {
  const { maxBytes, minBytes, maxRecords, maxWaitMs } = request
  if (request.isRenewAck && [maxBytes, minBytes, maxRecords, maxWaitMs].some((value) => value !== 0))
    return "With IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0."
  if (request.shareSessionEpoch === OPENING_EPOCH && acknowledged.length > 0)
    return "A request that opens a share session must have no AcknowledgementBatches."
  return undefined
}

/** A barrier confirms the result, because the topic may just have been created through another agent. */
const hasUnknownTopic = ({ log }: AgentServices, places: ReadonlyArray<TopicPartition>): Effect.Effect<boolean> => {
  const isUnknown = ({ topicId }: TopicPartition): boolean => log.state.topicById(topicId) === undefined
  return places.some(isUnknown)
    ? Effect.map(confirmState(log), (certainty) => certainty !== "unconfirmed" && places.some(isUnknown))
    : Effect.succeed(false)
}

/** Consumers retry errors in a tight loop. */
const pauseAfterError = ({ maxWaitMs }: Request): Effect.Effect<void> =>
  Effect.sleep(Math.min(Math.max(0, maxWaitMs), agentLimits.fetchErrorPauseMs))

const fetchParts = Effect.fnUntraced(function* (
  serving: Serving,
  acknowledged: ReadonlyArray<TopicPartition>
): Effect.fn.Return<ReadonlyArray<Part>> {
  const { services, session, access, request, context } = serving
  const notStarted = yield* prepare(serving)
  const reads = yield* fetchShares(services, {
    session,
    partitions: () => (access.allows("Read", groupResource(session.groupId)) ? resolve(serving, "allows").ready : []),
    acknowledged: new Set(
      acknowledged.flatMap(
        ({ topicId, partition }) => services.log.state.topicById(topicId)?.partitions[partition] ?? []
      )
    ),
    recordsMax: Math.max(request.maxRecords, request.shareAcquireMode === RECORD_LIMIT ? 0 : session.batchOffsets),
    bytesMax: Math.min(Math.max(0, request.maxBytes), services.settings.fetchMaxBytes),
    waitMs: Math.min(Math.max(0, request.maxWaitMs), agentLimits.fetchWaitMaxMs),
    hold: context.hold,
    onEndLongPolls: context.onEndLongPolls
  })
  const { ready, unstarted, refused } = resolve(serving, "authorize")
  if (ready.length === 0 && reads.length === 0) yield* pauseAfterError(request)
  // Records that were delivered replace a later error of their partition.
  return [
    ...refused,
    ...unstarted.map((state) => ({ ...placeOf(state), ...notStarted })),
    ...reads.map((read) => deliver(serving, read))
  ]
})

/** Sorts the session's partitions by whether this agent can deliver their records now. */
const resolve = ({ services: { log, cluster }, session, access, context }: Serving, check: "allows" | "authorize") => {
  const served = new ServedTopics(cluster, context.listener)
  const ready: Array<PartitionState> = []
  const unstarted: Array<PartitionState> = []
  const refused: Array<Part> = []
  for (const place of session.partitions.values()) {
    const state = served.isEmpty ? ELSEWHERE : findReadable(log.state, access, place, check)
    if ("errorCode" in state) refused.push({ ...place, ...state })
    else if (!served.has(state.topic)) refused.push({ ...place, ...ELSEWHERE })
    else (log.state.shares.partition({ groupId: session.groupId, ...place }) ? ready : unstarted).push(state)
  }
  return { ready, unstarted, refused }
}

/** Confirms errors with a barrier, and commits missing start offsets. Returns the error for those that are still missing. */
const prepare = Effect.fnUntraced(function* (serving: Serving): Effect.fn.Return<Outcome> {
  const { services, session } = serving
  let { refused, unstarted } = resolve(serving, "allows")
  if (refused.some(({ errorCode }) => errorCode !== ELSEWHERE.errorCode)) {
    yield* confirmState(services.log)
    unstarted = resolve(serving, "allows").unstarted
  }
  if (unstarted.length === 0) return NOT_STARTED
  const verdict = yield* Effect.orElseSucceed(
    Effect.timeout(startPartitions(services, session.groupId, unstarted), shareLimits.shareCommitWaitMs),
    () => undefined
  )
  if (verdict === undefined) return NOT_STARTED
  // Java consumers throw an exception for the error codes of groups, but log this one and retry.
  if (verdict !== "done") return { ...SHARE_OUTCOMES[verdict], errorCode: errorCodes.UNKNOWN_SERVER_ERROR }
  // A rebuild must not lose the start offsets. The request's acknowledgements are committed during the wait.
  services.shares.steps.flush()
  yield* services.archive.forChanges
  return NOT_STARTED
})

const placeOf = ({ topic: { topicId }, partition }: PartitionState): TopicPartition => ({ topicId, partition })

const deliver = (
  { services: { metrics, traffic, clients }, context }: Serving,
  { state, ranges, batches }: LockedRead
): Part => {
  if (ranges.length === 0) return { ...placeOf(state), ...UNREADABLE }
  const records = batches.map(({ bytes }) => bytes)
  const fetched = { bytes: records.reduce((sum, { length }) => sum + length, 0), offsetCount: offsetCountOf(ranges) }
  const topic = traffic.of(state.topic.name)
  topic.fetchBytes += fetched.bytes
  topic.fetchRecords += fetched.offsetCount
  metrics.counters.fetchBytes += fetched.bytes
  clients.rowOf(context)?.noteFetched(state.topic.name, fetched)
  const acquiredRecords = ranges.map(({ baseOffset, nextOffset, deliveryCount }) => ({
    firstOffset: baseOffset,
    lastOffset: nextOffset - 1,
    deliveryCount: deliveryCount + 1
  }))
  return { ...placeOf(state), ...DONE, records, acquiredRecords }
}

const NOTHING = {
  ...DONE,
  acknowledgeErrorCode: errorCodes.NONE,
  currentLeader: NO_LEADER,
  records: [],
  acquiredRecords: []
}

const responsesOf = (parts: ReadonlyArray<Part>) => {
  const merged = new Map<string, TopicPartition & PartitionResponse>()
  for (const part of parts) {
    const key = partitionKeyOf(part)
    merged.set(key, { ...(merged.get(key) ?? NOTHING), ...part, partitionIndex: part.partition })
  }
  return byTopic(merged.values())
}
