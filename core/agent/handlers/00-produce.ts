/**
 * Produce (key 0), served v3-13, advertised 0-13.
 *
 * `write` has the steps of a request, and core/produce/write-policy.ts decides how each batch is written.
 * core/produce/outcome-rules.ts has the response to each outcome, and core/produce/README.md follows the whole path.
 *
 * Errors are per partition. acks=1 means the same as acks=all, because no weaker guarantee would be cheaper. With
 * acks=0 there is no response, and any error closes the connection, as in Kafka.
 *
 * - v8+ identifies invalid records (KIP-467).
 * - v10+ has CurrentLeader, which is never set. An agent returns NOT_LEADER_OR_FOLLOWER only if it is fenced
 *   (regions/fencing.ts) or leaving (regions/leaving.ts), if the topic is pinned to another region, or to spread the
 *   producer over further broker ids (core/produce/producer-spreading.ts).
 * - v11+ has TRANSACTION_ABORTABLE.
 * - v12+ selects transaction protocol 2, in which a batch adds its partition to the transaction (KIP-890).
 * - v13 uses topic ids.
 *
 * The request's timeout_ms is ignored, because writing and committing have their own timeouts.
 */
import { Deferred, Effect, Fiber } from "effect"
import { type Access } from "#core/security/authorization/access.ts"
import { transactionalIdResource } from "#core/security/rules/acl.ts"
import { mayBeHeavy, RequestValidator } from "#core/produce/admission/request-validator.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type Reply, type RequestContext } from "#core/server/reply.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { confirmIfMissingOrDenied } from "#core/security/requests/access-checks.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import {
  admitBatches,
  batchesToValidate,
  mayBeWronglyRefused,
  type PendingProduce,
  PROTOCOL_2_SINCE,
  referencesOf,
  transactionalProducerIdsOf
} from "../produce-admission.ts"
import { prepareConfirmation } from "#core/produce/retries/produce-confirmation.ts"
import {
  type Accepted,
  allRefused,
  respond,
  toPartitionResponse,
  type TopicResponses
} from "#core/produce/produce-response.ts"
import { OUTCOME_RULES, ruleOf } from "#core/produce/outcome-rules.ts"
import { type BatchOutcome } from "#core/produce/produced-batch.ts"
import { type WindowRequest } from "#core/server/producer-window.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { needsReview, reviewRetry } from "#core/produce/retries/retry-review.ts"
import { enterTransactional, type Screen } from "#core/produce/retries/implied-acks.ts"
import { delayWhileHeldBack } from "../topics/snapshot-holds.ts"

export const produce = defineHandler(Produce, PER_RESOURCE, (services) => (request, context, access) => {
  const serve = isUnacknowledged(request) ? writeUnacknowledged : write
  return Effect.catch(serve(services, request, context, access), hangUp)
})

type Request = RequestOf<typeof Produce>
type Failure = { readonly message: string }

const write = Effect.fnUntraced(function* (
  services: AgentServices,
  request: Request,
  context: RequestContext,
  access: Access
): Effect.fn.Return<Reply<ResponseInput<typeof Produce>>, Failure> {
  const { log, clock, refusals } = services
  const { acks, transactionalId } = request
  const { apiVersion, order } = context
  if (acks !== 0 && acks !== 1 && acks !== -1) {
    return { responses: allRefused(request, errorCodes.INVALID_REQUIRED_ACKS) }
  }
  const producerIds = transactionalProducerIdsOf(request)
  const isTransactional = producerIds.length > 0
  if (transactionalId === null && isTransactional) return denyTransactionalId(services, request)
  const needsPermission = transactionalId !== null && (transactionalId !== "" || isTransactional)
  const resource = needsPermission ? transactionalIdResource(transactionalId) : undefined

  // 1. Wait for a log barrier if the log state may be too old to refuse the request.
  const references = referencesOf(request, apiVersion)
  const lacksId = references.some(({ name, topicId }) => name === null && topicId === UUID_ZERO)
  if (lacksId && context.client.traits.has("sendsZeroTopicId")) return { hangup: "the producer has no topic id yet" }
  const isInDoubt =
    mayBeWronglyRefused(services, references, transactionalId, producerIds) ||
    (resource !== undefined && !access.allows("Write", resource))
  const confirmed = isInDoubt ? confirmState(log) : confirmIfMissingOrDenied(log, access, "Write", references)
  const certainty = yield* acks === 0 ? Effect.interruptible(confirmed) : confirmed

  // 2. Validate a heavy request now, while earlier requests are still waiting for their worker threads.
  const validator = new RequestValidator(apiVersion, [log.databaseMs(), clock.currentTimeMillisUnsafe()])
  const window = (context.history.producerWindow ??= services.producerWindows.open(context))
  const pending: PendingProduce = { services, request, context, access, certainty, validator, window }
  const prepare = () => validator.prepare(batchesToValidate(pending), context.countWork)
  if (mayBeHeavy(request)) yield* prepare() ?? Effect.void

  // 3. The remaining steps start in the order of the connection's requests.
  if (!order.isFirst) {
    const isFirst = yield* Effect.callback<boolean>((resume) =>
      order.whenFirst(() => resume(Effect.succeed(order.isFirst)))
    )
    if (!isFirst) return { hangup: "an earlier request has failed" }
  }
  if (transactionalId !== null) {
    yield* delayWhileHeldBack(services, context, producerIds, references)
    if (resource !== undefined && !access.authorize("Write", resource)) return denyTransactionalId(services, request)
  }

  // 4. Validate the remaining batches, admit all and append them, without a wait in between.
  for (let work = prepare(); work !== undefined; work = prepare()) yield* work
  const screen = isTransactional ? screenOf(pending) : undefined
  const { accepted, responses } = admitBatches(pending)
  const appended = accepted.length > 0 ? append(pending, accepted) : NO_OUTCOMES
  order.leave()

  // 5. Respond once the batches are committed, or have failed.
  const outcomes = yield* acks === 0 ? Effect.interruptible(appended) : appended
  if (responses.some(isOverProducerLimit)) yield* refusals.tooManyProducers(context)
  if (isTransactional) yield* logTransactionRefusal(pending, outcomes)
  return respond(services.metrics, acks, screen === undefined ? responses : yield* screen(responses))
})

/** A transactional request relies on being cancelled with its connection (late-requests/transactions.ts). */
const isUnacknowledged = ({ acks, transactionalId }: Request): boolean => acks === 0 && transactionalId === null

/**
 * A client with acks=0 may close its connection right after a request. The request must still be appended, and must
 * count against the request budget until then. Only its waits for the log can be interrupted.
 */
const writeUnacknowledged: typeof write = (services, request, context, access) =>
  Effect.uninterruptible(
    Effect.suspend(() => {
      let release = context.takeBudget()
      const takeBudget = (): (() => void) => {
        const taken = release
        release = () => {}
        return taken
      }
      const written = write(services, request, { ...context, takeBudget }, access)
      return Effect.ensuring(
        written,
        Effect.sync(() => release())
      )
    })
  )

/**
 * In transaction protocol 2, an abort changes the epoch, so no sequence is reused. A client that repartitions its retries
 * sends one request at a time, and a needless retry could duplicate its records.
 */
const screenOf = ({ request, context: { apiVersion, client, history } }: PendingProduce): Screen | undefined =>
  request.acks === 0 || apiVersion >= PROTOCOL_2_SINCE || client.traits.has("repartitionsRetries")
    ? undefined
    : enterTransactional(history, request)

const hangUp = ({ message }: Failure) => Effect.succeed({ hangup: `its batches could not be validated: ${message}` })

const denyTransactionalId = (services: AgentServices, request: Request) =>
  respond(services.metrics, request.acks, allRefused(request, errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED))

type Outcomes = ReadonlyArray<BatchOutcome>

const NO_OUTCOMES = Effect.succeed<Outcomes>([])

/**
 * Appends the batches at once. The result waits for their outcomes, which are then in the response too. Before a retry
 * is acknowledged, the agent may have to look for its original (retry-review.ts), or compare it with the stored records
 * (produce-confirmation.ts).
 */
const append = (pending: PendingProduce, accepted: ReadonlyArray<Accepted>): Effect.Effect<Outcomes, Failure> => {
  const { services, context } = pending
  services.clients.rowOf(context)?.noteBatches(accepted, pending.request.acks)
  if (context.history.keepsOrderInMove !== false) context.history.keepsOrderInMove = accepted.every(isIdempotent)
  const leaveWindow = enterWindow(pending, accepted)
  const confirmation = prepareConfirmation(services, context.client, accepted)
  // The batches count against the request budget until their outcome is known, even if the client has disconnected,
  // and for as long as a confirmation retains them.
  const release = context.takeBudget()
  let holders = confirmation === undefined ? 1 : 2
  const releaseBudget = (): void => {
    if (--holders === 0) release()
  }
  if (confirmation !== undefined) {
    // Each request has its own fiber, which ends with the reply or is interrupted with the connection.
    Fiber.getCurrent()!.addObserver(() => {
      confirmation.release()
      releaseBudget()
    })
  }
  const finish = (outcomes: Outcomes): Outcomes => {
    for (let at = 0; at < accepted.length; at++) {
      const batch = accepted[at]!
      countOutcome(services, batch, outcomes[at]!)
      batch.partitionResponses[batch.slot] = toPartitionResponse(batch, outcomes[at]!, context.apiVersion)
    }
    return outcomes
  }
  const { abandoned } = services.log.state
  const review = (outcomes: Outcomes): Effect.Effect<Outcomes, Failure> => {
    if (confirmation === undefined && !outcomes.some(needsReview)) return Effect.succeed(finish(outcomes))
    const reviewed = Effect.forEach(accepted, (batch, at) => reviewRetry(services, batch, outcomes[at]!, abandoned))
    return Effect.map(confirmation === undefined ? reviewed : Effect.flatMap(reviewed, confirmation.confirm), finish)
  }
  const resolved = Deferred.makeUnsafe<Outcomes, Failure>()
  services.buffer.append(accepted, (outcomes) => {
    releaseBudget()
    leaveWindow?.()
    Deferred.doneUnsafe(resolved, review(outcomes))
  })
  context.park()
  return Deferred.await(resolved)
}

const countOutcome = (
  { metrics: { counters }, traffic }: AgentServices,
  { state, summary, batch }: Accepted,
  outcome: BatchOutcome
): void => {
  const { kind } = ruleOf(outcome)
  if (kind === "duplicate") counters.produceDuplicates++
  if (kind !== "appended") return
  counters.produceBatches++
  counters.produceRecords += summary.offsetCount
  counters.produceBytes += batch.length
  const topic = traffic.of(state.topic.name)
  topic.produceRecords += summary.offsetCount
  topic.produceBytes += batch.length
}

/** Reports the request to its producer's window. Returns the function that reports the response, if there will be one. */
const enterWindow = (
  { services: { clock }, request, window }: PendingProduce,
  accepted: ReadonlyArray<Accepted>
): (() => void) | undefined => {
  if (request.acks === 0) return undefined
  const entered: WindowRequest = {
    arrivedAtMs: monotonicMsOf(clock),
    bytes: accepted.reduce((sum, { batch }) => sum + batch.length, 0),
    isTransactional: accepted[0]!.summary.transaction !== undefined
  }
  window.requestArrived(entered)
  return () => window.responseLeft(entered, monotonicMsOf(clock))
}

const isIdempotent = ({ summary }: Accepted): boolean => summary.producerId >= 0

const isOverProducerLimit = ({ partitionResponses }: TopicResponses[number]): boolean =>
  partitionResponses.some(({ errorCode }) => errorCode === errorCodes.THROTTLING_QUOTA_EXCEEDED)

const logTransactionRefusal = (
  { services: { refusals }, request, context }: PendingProduce,
  outcomes: Outcomes
): Effect.Effect<void> => {
  const transactionalId = request.transactionalId!
  const isTooLarge = outcomes.some((outcome) => ruleOf(outcome) === OUTCOME_RULES.transactionTooLarge)
  return isTooLarge ? refusals.transactionTooLarge(context, transactionalId) : Effect.void
}
