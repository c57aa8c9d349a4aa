/**
 * TxnOffsetCommit (key 28), v0-5.
 *
 * Stages offsets, which the group gets when the transaction commits. The group's coordinator handles the request, so
 * that it can fence a member that has lost its partitions (v3+, KIP-447). v5 selects transaction protocol 2, in which
 * the request also adds the group to the transaction.
 *
 * A missing partition or oversized metadata fails only that partition. If a partition is listed twice, its last offset
 * wins.
 */
import { Effect } from "effect"
import { type ActingCoordinator } from "#core/groups/coordinator/acting-coordinator.ts"
import { stageOffsets } from "#core/groups/coordinator/committed-offsets.ts"
import { defineGroupApi, type GroupClient } from "#core/groups/coordinator/group-api.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { groupResource, topicResource } from "#core/security/rules/acl.ts"
import { type Certainty, confirmIfMissingByName, findPartitionByName } from "#core/server/topic-lookup.ts"
import { authorizeEach, confirmIfDenied } from "#core/security/requests/access-checks.ts"
import { stageUnlessLate } from "../late-requests/offsets.ts"
import { onTransactionalId, transactionalIdProblem } from "../transactions/transaction-handler.ts"
import { type OffsetToCommit } from "#core/log/format/partition.ts"
import { groupHandler } from "../groups/group-handler.ts"

type Request = RequestOf<typeof TxnOffsetCommit>
type Response = ResponseInput<typeof TxnOffsetCommit>
type Topic = Request["topics"][number]

/** The first versions that have TRANSACTION_ABORTABLE, and transaction protocol 2. */
const ABORTABLE_VERSION = 4
const PROTOCOL_2_VERSION = 5

const bodyOf = (
  topics: ReadonlyArray<Topic>,
  errorOf: (partition: Topic["partitions"][number]) => number
): Response => ({
  topics: topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map((each) => ({ partitionIndex: each.partitionIndex, errorCode: errorOf(each) }))
  }))
})

const refused = (errorCode: number, { topics }: Pick<Request, "topics">): Response => bodyOf(topics, () => errorCode)

export const txnOffsetCommitApi = defineGroupApi({
  api: TxnOffsetCommit,
  isRepeatable: true,
  handle: (request, coordinator, client) =>
    Effect.flatMap(confirmIfMissingByName(coordinator.log, request.topics), (certainty) =>
      stage(request, coordinator, client, certainty)
    ),
  refusalOf: (request) => (errorCode) => refused(errorCode, request)
})

export const txnOffsetCommit = groupHandler(txnOffsetCommitApi, onTransactionalId(refused), (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { transactionalId, groupId, topics } = request
    yield* confirmIfDenied(services.log, access, "Read", [groupResource(groupId)])
    if (!access.authorize("Read", groupResource(groupId)))
      return refused(errorCodes.GROUP_AUTHORIZATION_FAILED, request)
    if (groupId === "") return refused(errorCodes.INVALID_GROUP_ID, request)
    if (transactionalIdProblem(transactionalId) !== undefined) return refused(errorCodes.INVALID_REQUEST, request)
    const { allowed, denied } = yield* authorizeEach(services, access, "Read", topics, ({ name }) =>
      topicResource(name)
    )
    const response = yield* stageUnlessLate(services, txnOffsetCommitApi, { ...request, topics: allowed }, context)
    if ("hangup" in response) return response
    const isTooLarge = response.topics.some(({ partitions }) =>
      partitions.some(({ errorCode }) => errorCode === errorCodes.INVALID_COMMIT_OFFSET_SIZE)
    )
    if (isTooLarge) yield* services.refusals.transactionTooLarge(context, transactionalId)
    const others = refused(errorCodes.TOPIC_AUTHORIZATION_FAILED, { topics: denied })
    return { ...response, topics: [...others.topics, ...response.topics] }
  })
)

const stage = Effect.fnUntraced(function* (
  request: Request,
  coordinator: ActingCoordinator,
  { apiVersion, seenSeq, origin }: GroupClient,
  certainty: Certainty
): Effect.fn.Return<Response> {
  const { transactionalId, producerId, producerEpoch, groupId, memberId, groupInstanceId, generationId } = request
  const lookups = new Map<Topic["partitions"][number], PartitionState | number>()
  const offsets = new Map<PartitionState, OffsetToCommit>()
  for (const { name, partitions } of request.topics) {
    for (const partition of partitions) {
      const found = findPartitionByName(coordinator.log.state, name, partition.partitionIndex, certainty)
      lookups.set(partition, found === ERROR_UNCONFIRMED ? errorCodes.COORDINATOR_NOT_AVAILABLE : found)
      if (typeof found === "number") continue
      offsets.set(found, {
        topicId: found.topic.topicId,
        partition: found.partition,
        offset: Math.max(partition.committedOffset, -1),
        leaderEpoch: Math.max(partition.committedLeaderEpoch, -1),
        metadata: partition.committedMetadata ?? "",
        expiresAtMs: -1
      })
    }
  }
  const partitions = [...offsets.values()]
  const claim = { groupId, version: apiVersion, memberId, instanceId: groupInstanceId, generationId, partitions }
  const addsGroup = apiVersion >= PROTOCOL_2_VERSION
  const transaction = { transactionalId, producerId, producerEpoch, seenSeq, origin, addsGroup }
  const codes = yield* stageOffsets(coordinator, claim, transaction, partitions)
  const codeOf = new Map(Array.from(offsets.keys(), (found, index) => [found, codes[index]!]))
  return bodyOf(request.topics, (partition) => {
    const found = lookups.get(partition)!
    const errorCode = typeof found === "number" ? found : codeOf.get(found)!
    const isAbortable = errorCode === errorCodes.INVALID_TXN_STATE && apiVersion >= ABORTABLE_VERSION
    return isAbortable ? errorCodes.TRANSACTION_ABORTABLE : errorCode
  })
})
