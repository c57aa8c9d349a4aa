/**
 * Produce (key 0), served v3-13, advertised 0-13.
 *
 * A request passes through these steps. The requests of one connection run the first two steps concurrently.
 * 1. If the log state may be too old to refuse the request, the handler waits for a log barrier.
 * 2. Worker threads validate the batches of a heavy request (core/produce/admission/request-validator.ts).
 * 3. In the order of the connection's requests, the batches are admitted (produce-admission.ts) and join the open
 *    segment, without a wait in between. A pending snapshot may first delay a transactional request (snapshot-holds.ts).
 *    The batches of a mirror with `forward` go to its source instead (core/produce/write-forwarding.ts).
 * 4. The handler responds once the segment's log entry is confirmed (produce-response.ts). If the original of a
 *    retry may be lost, the handler first looks for it (retry-review.ts).
 *    Some duplicates are first compared with the stored records (produce-confirmation.ts).
 *
 * Errors are per partition. acks=1 means the same as acks=all, because no weaker guarantee would be cheaper. With
 * acks=0 there is no response, and any error closes the connection, as in Kafka.
 *
 * - v8+ identifies invalid records (KIP-467).
 * - v10+ has CurrentLeader, which is never set. An agent returns NOT_LEADER_OR_FOLLOWER only if it is fenced
 *   (regions/fencing.ts) or leaving (regions/leaving.ts), or if the topic is pinned to another region.
 * - v11+ has TRANSACTION_ABORTABLE.
 * - v12+ selects transaction protocol 2, in which a batch adds its partition to the transaction (KIP-890).
 * - v13 uses topic ids.
 *
 * The request's timeout_ms is ignored, because writing and committing have their own timeouts.
 */
import { Effect, Fiber } from "effect"
import { transactionalIdResource } from "#core/security/acl.ts"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type WorkerLost } from "#core/ports/workers.ts"
import { RequestValidator } from "#core/produce/admission/request-validator.ts"
import { type BatchOutcome } from "#core/produce/lanes.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { confirmState, findTopic } from "#core/server/topic-lookup.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { confirmIfMissingOrDenied } from "../security/access-checks.ts"
import { PER_RESOURCE } from "../security/access-rule.ts"
import { defineHandler } from "../handler.ts"
import { delayIfLate } from "../late-requests/transactions.ts"
import {
  admitBatches,
  batchesToValidate,
  type PendingProduce,
  referenceOf
} from "#core/produce/admission/produce-admission.ts"
import { prepareConfirmation } from "#core/produce/retries/produce-confirmation.ts"
import { allRefused, fillInOutcomes, respond, type TopicResponses } from "#core/produce/produce-response.ts"
import { needsReview, reviewRetry } from "#core/produce/retries/retry-review.ts"
import { delayWhileHeldBack } from "../topics/snapshot-holds.ts"
import { isProducerOf, transactionalProducerIdsOf } from "#core/produce/admission/transactional-batches.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export const produce = defineHandler(Produce, PER_RESOURCE, (services) => (request, context, access) => {
  const { acks, transactionalId } = request
  const { apiVersion } = context
  if (acks !== 0 && acks !== 1 && acks !== -1) {
    return Effect.succeed({ responses: allRefused(request, errorCodes.INVALID_REQUIRED_ACKS), throttleTimeMs: 0 })
  }
  const { log, clock, buffer } = services
  const producerIds = transactionalProducerIdsOf(request)
  const denial = () =>
    Effect.succeed(respond(services, acks, allRefused(request, errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)))
  if (transactionalId === null && producerIds.length > 0) return denial()
  const resource = transactionalId === null ? undefined : transactionalIdResource(transactionalId)
  const isAuthorizedById = resource !== undefined && (transactionalId !== "" || producerIds.length > 0)
  const references = request.topicData.map((data) => ({
    ...referenceOf(data, apiVersion),
    partitions: data.partitionData.map(({ index }) => index)
  }))
  const isRefusedAsMirrored = (topic: TopicState | undefined): boolean =>
    isMirrored(topic) && (producerIds.length > 0 || !buffer.isForwarded(topic))
  // Wait for a log barrier before a refusal that another agent may just have made wrong: it may have promoted the
  // mirror topic, granted the permission, or initialized the producer.
  const isInDoubt =
    references.some((reference) => isRefusedAsMirrored(findTopic(log.state, reference))) ||
    (isAuthorizedById && !access.allows("Write", resource)) ||
    producerIds.some((producerId) => !isProducerOf(log.state, transactionalId, producerId))
  const known = isInDoubt ? confirmState(log) : confirmIfMissingOrDenied(log, access, "Write", references)
  return Effect.flatMap(known, (certainty) => {
    const validator = new RequestValidator(apiVersion, [log.databaseMs(), clock.currentTimeMillisUnsafe()])
    const pending: PendingProduce = { services, request, context, access, certainty, validator }
    return prepare(pending).pipe(
      Effect.flatMap(() => untilFirst(context)),
      Effect.flatMap(() => delayWhileHeldBack(services, context, producerIds, references)),
      Effect.flatMap(() => delayIfLate(services, context, request)),
      Effect.flatMap(() =>
        isAuthorizedById && !access.authorize("Write", resource)
          ? denial()
          : appendAndRespond(pending, producerIds.length > 0)
      ),
      Effect.catch((lost) => Effect.succeed({ hangup: `its batches could not be validated: ${lost.message}` }))
    )
  })
})

/**
 * A request with acks=0 does not wait for a thread. Its client may close the connection right after sending it, and
 * that would cancel the request.
 */
const prepare = (pending: PendingProduce): Effect.Effect<void, WorkerLost> =>
  pending.request.acks === 0
    ? Effect.void
    : pending.validator.prepare(batchesToValidate(pending), pending.context.countWork)

const untilFirst = ({ order }: RequestContext): Effect.Effect<void> =>
  order.isFirst ? Effect.void : Effect.callback((resume) => order.whenFirst(() => resume(Effect.void)))

const appendAndRespond = (pending: PendingProduce, isTransactional: boolean) =>
  Effect.flatMap(append(pending), ({ responses, outcomes }) => {
    const { services, request, context } = pending
    const events: Array<Effect.Effect<void>> = []
    if (responses.some(isOverProducerLimit)) events.push(services.refusals.tooManyProducers(context))
    if (isTransactional) events.push(logTransactionRefusal(pending, outcomes))
    const reply = respond(services, request.acks, responses)
    return events.length === 0 ? Effect.succeed(reply) : Effect.as(Effect.all(events), reply)
  })

interface Appended {
  readonly responses: TopicResponses
  readonly outcomes: ReadonlyArray<BatchOutcome>
}

/** Admits and appends the batches synchronously, and then waits for their outcomes. */
const append = (pending: PendingProduce): Effect.Effect<Appended, { readonly message: string }> =>
  Effect.callback((resume) => {
    const { services, context } = pending
    const { accepted, responses } = admitBatches(pending)
    if (accepted.length === 0) {
      context.order.leave()
      return resume(Effect.succeed({ responses, outcomes: [] }))
    }
    const confirmation = prepareConfirmation(services, context.client, accepted)
    // The batches count against the request budget until their outcome is known, even if the client has disconnected,
    // and for as long as a confirmation retains them.
    const releaseBudget = afterCalls(confirmation === undefined ? 1 : 2, context.takeBudget())
    if (confirmation !== undefined) {
      // Each request has its own fiber, which ends with the reply or is interrupted with the connection.
      Fiber.getCurrent()!.addObserver(() => {
        confirmation.release()
        releaseBudget()
      })
    }
    const finish = (outcomes: ReadonlyArray<BatchOutcome>): Appended => {
      fillInOutcomes(services, accepted, outcomes, context.apiVersion)
      return { responses, outcomes }
    }
    const confirm = confirmation?.confirm
    const { abandoned } = services.log.state
    services.buffer.append(accepted, (outcomes) => {
      releaseBudget()
      if (confirm === undefined && !outcomes.some(needsReview)) return resume(Effect.succeed(finish(outcomes)))
      const reviewed = Effect.forEach(accepted, (batch, at) => reviewRetry(services, batch, outcomes[at]!, abandoned))
      resume(Effect.map(confirm === undefined ? reviewed : Effect.flatMap(reviewed, confirm), finish))
    })
    context.park()
    context.order.leave()
  })

const afterCalls = (count: number, action: () => void): (() => void) => {
  let calls = 0
  return () => {
    if (++calls === count) action()
  }
}

const isOverProducerLimit = ({ partitionResponses }: TopicResponses[number]): boolean =>
  partitionResponses.some(({ errorCode }) => errorCode === errorCodes.THROTTLING_QUOTA_EXCEEDED)

const logTransactionRefusal = (
  { services: { log, refusals }, request, context }: PendingProduce,
  outcomes: ReadonlyArray<BatchOutcome>
): Effect.Effect<void> => {
  const transactionalId = request.transactionalId!
  if (!hasFeature(log.state, "transactions")) return refusals.transactionBeforeFormatLevel(context, transactionalId)
  const isTooLarge = outcomes.some((outcome) => "result" in outcome && outcome.result === "transactionTooLarge")
  return isTooLarge ? refusals.transactionTooLarge(context, transactionalId) : Effect.void
}
