/**
 * Sends offset commits to the coordinator together with their origin, and handles those that may be late
 * (core/groups/coordinator/commit-order.ts). The client must prove that it still wants such a commit.
 */
import { Effect } from "effect"
import { ERROR_LATE_COMMIT } from "#core/groups/coordinator/committed-offsets.ts"
import { type GroupApi, type GroupClient } from "#core/groups/coordinator/group-api.ts"
import { type OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { type TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type Hangup } from "#core/server/request.ts"
import { clientOf } from "../groups/group-handler.ts"
import { type AgentServices } from "../handler.ts"
import { waitForClose } from "./close-wait.ts"
import { mayBeOfAbortedTransaction } from "./transactions.ts"

const RECONNECT: Hangup = { hangup: "its offset commit may have been delayed, and could undo later work of the client" }

/**
 * A consumer has several commits in flight, and often sends newer offsets instead of a retry. Only a new connection
 * proves that its commits are current.
 */
export const commitUnlessLate = Effect.fnUntraced(function* (
  services: AgentServices,
  api: GroupApi<typeof OffsetCommit>,
  request: RequestOf<typeof OffsetCommit>,
  context: RequestContext
): Effect.fn.Return<ResponseInput<typeof OffsetCommit> | Hangup> {
  const { history } = context
  const isMember = request.memberId !== ""
  const submit = (park: RequestContext["park"]) =>
    services.coordinator.submit(api, request, withOrigin(services, context, isMember ? 0 : history.nonMemberSeq), park)
  let response = yield* submit(context.park)
  if (!isMember && hasError(response, ERROR_LATE_COMMIT)) {
    // Tools reset offsets through old connections, often with the same client id as the consumer, and do not retry.
    yield* waitForClose()
    history.nonMemberSeq = services.log.state.seq
    response = yield* submit(() => {})
    // Another client with the same id is committing right now. A commit without an origin is never refused.
    if (hasError(response, ERROR_LATE_COMMIT))
      response = yield* services.coordinator.submit(api, request, clientOf(context), () => {})
  }
  return hasError(response, ERROR_LATE_COMMIT) ? RECONNECT : response
})

/** A producer has one TxnOffsetCommit in flight, so its retry is the proof. */
export const stageUnlessLate = Effect.fnUntraced(function* (
  services: AgentServices,
  api: GroupApi<typeof TxnOffsetCommit>,
  request: RequestOf<typeof TxnOffsetCommit>,
  context: RequestContext
): Effect.fn.Return<ResponseInput<typeof TxnOffsetCommit> | Hangup> {
  const { history, client } = context
  const key = `offsets ${request.producerId}`
  const skipsRetries = client.traits.has("skipsTransactionRetries")
  const retriable = skipsRetries ? errorCodes.UNKNOWN_TOPIC_OR_PARTITION : errorCodes.COORDINATOR_LOAD_IN_PROGRESS
  const refuse = () => api.refusalOf(request, context.apiVersion)(retriable)
  const isRetry = history.recognizeRetry(key, context.requestNumber)
  if (mayBeOfAbortedTransaction(services, context, request.transactionalId)) {
    // The client has aborted instead of retrying, so another error would only cause another abort.
    if (isRetry) return RECONNECT
  } else {
    const response = yield* services.coordinator.submit(api, request, withOrigin(services, context), context.park)
    const isStale = hasError(response, ERROR_LATE_COMMIT) || hasError(response, errorCodes.COORDINATOR_LOAD_IN_PROGRESS)
    if (!isStale) return skipsRetries && isWorthRetryHere(services, context, response) ? refuse() : response
  }
  history.noteRefusal(key, services.log.state.seq)
  return refuse()
})

/**
 * Returns whether the request lacked a coordinator, and a retry through this agent may find one. An agent that is not
 * advertised may be cut off, so more attempts to reach an unavailable coordinator would only delay the client's failover.
 */
const isWorthRetryHere = (
  { cluster }: AgentServices,
  { listener }: RequestContext,
  response: ResponseInput<typeof TxnOffsetCommit>
): boolean =>
  hasError(response, errorCodes.NOT_COORDINATOR) ||
  (hasError(response, errorCodes.COORDINATOR_NOT_AVAILABLE) && cluster.isAdvertised(listener))

const withOrigin = ({ cluster }: AgentServices, context: RequestContext, assumedSeq = 0): GroupClient => {
  const { peer, history, requestNumber } = context
  const connectionId = `${cluster.selfNodeId} ${peer} ${history.openedAtMs}`
  const sentAfterSeq = Math.max(history.sentAfterSeq, assumedSeq)
  return { ...clientOf(context), origin: { connectionId, requestNumber, sentAfterSeq } }
}

const hasError = (
  { topics }: ResponseInput<typeof OffsetCommit> | ResponseInput<typeof TxnOffsetCommit>,
  code: number
): boolean => topics.some(({ partitions }) => partitions.some(({ errorCode }) => errorCode === code))
