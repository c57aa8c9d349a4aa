/**
 * InitProducerId (key 22), v0-5.
 *
 * Without a transactional id, the handler returns a new producer id with epoch 0, even if the client sends its current
 * id (v3+, KIP-360). An idempotent producer bumps its own epoch, and sends this request again only when the epoch is
 * exhausted.
 *
 * With a transactional id, the handler bumps the id's epoch, which fences the previous producer. An open transaction is
 * aborted in the same log entry, so the client does not have to retry as it does with Kafka.
 */
import { Effect } from "effect"
import { transactionMaxTimeoutMsOf } from "#core/config/transaction-configs.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { ownerOf } from "#core/security/rules/producer-owner.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { type AgentServices, defineHandler, type RequiredPermission } from "../handler.ts"
import { brokerConfigsOf } from "../topics/resource-configs.ts"
import { failedReply, submitTransactionCommand } from "../transactions/transaction-handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { CLUSTER, transactionalIdResource } from "#core/security/rules/acl.ts"
import { CLUSTER_DENIED, TRANSACTIONAL_ID_DENIED } from "#core/security/requests/access-checks.ts"

/** No producer id, or no epoch. */
const NONE = -1

/** Write permission on any topic implies IdempotentWrite. */
const PERMISSION: RequiredPermission<typeof InitProducerId> = {
  of: ({ transactionalId }) =>
    transactionalId === null ? ["IdempotentWrite", CLUSTER] : ["Write", transactionalIdResource(transactionalId)],
  denied: ({ transactionalId }) =>
    failedReply((transactionalId === null ? CLUSTER_DENIED : TRANSACTIONAL_ID_DENIED).errorCode)
}

export const initProducerId = defineHandler(InitProducerId, PERMISSION, (services) => (request, context) => {
  if (request.transactionalId === "") return Effect.succeed(failedReply(errorCodes.INVALID_REQUEST))
  // The client must send both the id and the epoch, or neither.
  if ((request.producerId === NONE) !== (request.producerEpoch === NONE)) {
    return Effect.succeed(failedReply(errorCodes.INVALID_REQUEST))
  }
  if (request.transactionalId !== null) return initTransactional(services, request.transactionalId, request, context)
  return Effect.match(services.producerIds.next, {
    onSuccess: (producerId) => ({ errorCode: errorCodes.NONE, producerId, producerEpoch: 0 }),
    // Kafka returns the same code when it has no producer id available. Java clients give up on most other
    // retriable errors, including REQUEST_TIMED_OUT.
    onFailure: () => failedReply(errorCodes.COORDINATOR_LOAD_IN_PROGRESS)
  })
})

const initTransactional = Effect.fnUntraced(function* (
  services: AgentServices,
  transactionalId: string,
  { transactionTimeoutMs: timeoutMs, producerId, producerEpoch }: RequestOf<typeof InitProducerId>,
  context: RequestContext
) {
  const currentMaxMs = (): number => transactionMaxTimeoutMsOf(brokerConfigsOf(services), services.settings)
  // Another agent may have just raised the maximum, and clients treat the error as fatal.
  if (timeoutMs > currentMaxMs() && (yield* confirmState(services.log)) === "unconfirmed") {
    return failedReply(errorCodes.COORDINATOR_NOT_AVAILABLE)
  }
  const maxMs = currentMaxMs()
  if (timeoutMs > maxMs)
    yield* services.refusals.transactionTimeoutTooLong(context, transactionalId, { timeoutMs, maxMs })
  if (timeoutMs <= 0 || timeoutMs > maxMs) return failedReply(errorCodes.INVALID_TRANSACTION_TIMEOUT)
  return yield* submitTransactionCommand(services, context, {
    kind: "init-producer",
    transactionalId,
    owner: ownerOf(context.principal),
    timeoutMs,
    current: producerId === NONE ? undefined : { producerId, producerEpoch },
    seenSeq: context.seenSeq
  })
})
