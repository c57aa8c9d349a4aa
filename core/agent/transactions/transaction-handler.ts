/**
 * What the handlers of the transaction APIs share.
 *
 * Any agent can serve any transactional id: it turns a request into one command, and the sequencer decides the command
 * (core/log/features/transactions/transaction-rules.ts).
 *
 * Invariants:
 * - A command's `seenSeq` is never later than its request's arrival, however long the request has waited, because only
 *   the client knows whether it still wants the request. late-requests/transactions.ts lowers the seq further.
 */
import { Effect, Schedule } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import {
  isValidIdentity,
  NO_PRODUCER,
  type TransactionResult,
  type EndTransaction,
  isSameIdentity
} from "#core/log/features/transactions/format.ts"
import { errorOfGroupCommand, errorOfTransactionResult } from "#core/log/kafka-error.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { coordinatorPartitionOf } from "#core/model/internal-topics.ts"
import { type Broker } from "#core/ports/cluster-view.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { transactionalIdResource } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type AgentServices, type RequiredPermission } from "../handler.ts"
import { isRetryUnsafe, type ProducerCommand, submitUnlessLate } from "../late-requests/transactions.ts"
import { agentLimits } from "../limits.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"
import { rangesSince } from "#core/log/state/producer-states.ts"
import { soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { probeSoleCopies } from "#core/produce/retries/copy-probe.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"

/** The identity is the one that the producer must use from now on. With an error, it is -1 and -1. */
export interface TransactionReply extends ProducerIdentity {
  readonly errorCode: number
}

export const failedReply = (errorCode: number): TransactionReply => ({ errorCode, ...NO_PRODUCER })

/** Builds the access rule for an API whose requests have a `transactionalId`. */
export const onTransactionalId = <A extends Api>(
  buildDenial: (errorCode: number, request: RequestOf<A>) => ResponseInput<A>
): RequiredPermission<A> => ({
  of: (request) => [
    "Write",
    transactionalIdResource((request as unknown as { readonly transactionalId: string }).transactionalId)
  ],
  denied: (request) => buildDenial(errorCodes.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, request)
})

/** Returns why the transactional id is invalid, or undefined if it is valid. */
export const transactionalIdProblem = (transactionalId: string): string | undefined => {
  const { transactionalIdLengthMax: max } = agentLimits
  return transactionalId.length > 0 && transactionalId.length <= max
    ? undefined
    : `transactional.id has ${transactionalId.length} characters: use 1 to ${max}`
}

/** Returns the agent that FindCoordinator reports for a transactional id. It changes only if agents join or leave. */
export const transactionBrokerOf = ({ cluster }: AgentServices, listener: string, transactionalId: string): Broker =>
  cluster.leaderOf(listener, "transactions", coordinatorPartitionOf(transactionalId, agentLimits.transactionSlots))

/** The first version of each command's API that has PRODUCER_FENCED (KIP-588). */
const PRODUCER_FENCED_VERSION: Readonly<Record<ProducerCommand["kind"], number>> = {
  "init-producer": 4,
  "extend-transaction": 2,
  "end-transaction": 2
}

/**
 * Submits a producer's command. A fenced or leaving agent sends the producer to another agent instead, unless the client
 * would not retry the request.
 */
export const submitTransactionCommand = Effect.fnUntraced(function* (
  services: AgentServices,
  context: RequestContext,
  command: ProducerCommand
): Effect.fn.Return<TransactionReply> {
  const { log, cluster, refusals } = services
  const { kind, transactionalId } = command
  if (transactionalIdProblem(transactionalId) !== undefined) return failedReply(errorCodes.INVALID_REQUEST)
  const isLastAttempt = isRetryUnsafe(context, command)
  if (!isLastAttempt && !cluster.isAdvertised(context.listener)) return failedReply(errorCodes.NOT_COORDINATOR)
  const refusal = refusalBeforeSubmit(log.state, command)
  const submitted =
    refusal === undefined
      ? checkAndSubmit(services, context, command)
      : Effect.succeed({ result: refusal, ...NO_PRODUCER })
  const decided = yield* Effect.result(isLastAttempt ? repeatWhileBusy(submitted) : submitted)
  if (decided._tag === "Failure") return failedReply(errorOfGroupCommand(decided.failure))
  const { result, ...identity } = decided.success
  if (result === "too-many-ids") yield* refusals.tooManyTransactionalIds(context, transactionalId)
  if (result === "too-large") yield* refusals.transactionTooLarge(context, transactionalId)
  return {
    errorCode: errorOfTransactionResult(result, context.apiVersion >= PRODUCER_FENCED_VERSION[kind]),
    ...identity
  }
})

const checkAndSubmit = Effect.fnUntraced(function* (
  services: AgentServices,
  context: RequestContext,
  command: ProducerCommand
): Effect.fn.Return<TransactionResult, CommitLogError> {
  const isCommit = command.kind === "end-transaction" && command.outcome === "committed"
  const checked = isCommit ? yield* checkCommit(services, command) : command
  if (checked === undefined) return { result: "busy", ...NO_PRODUCER }
  return yield* submitUnlessLate(services, context, checked)
})

const repeatWhileBusy = <E>(submitted: Effect.Effect<TransactionResult, E>): Effect.Effect<TransactionResult, E> =>
  Effect.repeat(submitted, {
    while: ({ result }) => result === "busy",
    schedule: Schedule.spaced(agentLimits.busyRetryMs),
    times: agentLimits.busyRetriesMax
  })

/**
 * Refuses a command that cannot be encoded or does not fit into a log entry, with the result that the rules would give.
 */
const refusalBeforeSubmit = (state: LogState, command: ProducerCommand): TransactionResult["result"] | undefined => {
  if (command.kind === "init-producer")
    return command.current && !isValidIdentity(command.current) ? "fenced" : undefined
  if (!isValidIdentity(command)) {
    const isKnown = state.transactions.get(command.transactionalId)?.producerId === command.producerId
    return isKnown ? "fenced" : "unknown-producer"
  }
  const isTooLarge =
    command.kind === "extend-transaction" && command.partitions.length > logLimits.transactionPartitionsMax
  return isTooLarge ? "too-large" : undefined
}

/**
 * Keeps a transaction from committing after the region with the only copy of its records was lost (docs/internals/decisions/0039).
 *
 * Before an agent submits a commit, it probes the records that only one region has (copy-probe.ts). If that fails, the
 * producer retries until the bucket is back, or until a timeout or an abandonment aborts the transaction.
 *
 * Invariant: the check covers all records that were acknowledged before the request. The sequencer refuses the commit
 * if the agent's log state lacked any that matter.
 *
 * Returns the command to submit, or undefined if the commit must wait.
 */
const checkCommit = Effect.fnUntraced(function* (
  services: AgentServices,
  command: EndTransaction
): Effect.fn.Return<EndTransaction | undefined, CommitLogError> {
  const { state } = services.log
  const checked = { ...command, checkedSeq: state.seq }
  const ranges = rangesInOneRegion(state, command)
  return ranges.length === 0 || (yield* Effect.isSuccess(probeSoleCopies(services, ranges))) ? checked : undefined
})

/** Returns the offsets of the open transaction of which only one region may have a copy. */
const rangesInOneRegion = (state: LogState, command: EndTransaction): ReadonlyArray<PartitionRange> => {
  if (state.atRisk.size + state.usedLocalSets.size === 0) return []
  const producer = state.transactions.get(command.transactionalId)
  if (producer?.open === undefined || !isSameIdentity(producer, command)) return []
  return producer.open.partitions().flatMap((place) => {
    const partition = state.topicById(place.topicId)?.partitions[place.partition]
    const firstOffset = partition?.transactions?.open.get(producer.producerId)
    if (firstOffset === undefined) return []
    return rangesSince(partition?.producers?.get(producer.producerId), firstOffset)
      .map((offsets) => ({ ...place, ...offsets }))
      .filter((range) => soleRegionsOf(state, range).length > 0)
  })
}
