/**
 * ListTransactions (key 66), v0-2 (KIP-664).
 *
 * Clients send this request to every broker and concatenate the results. So only the agent that lists the groups also
 * lists the transactional ids, from its own log state after a barrier. v1+ filters by duration, and v2+ by a regular
 * expression, which has the same syntax and limits as a topic pattern.
 */
import { Effect } from "effect"
import { compilePattern } from "#core/groups/rules/consumer/topic-patterns.ts"
import { ListTransactions } from "#core/protocol/api/66-list-transactions.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { transactionalIdResource } from "#core/security/rules/acl.ts"
import { confirmState } from "#core/server/topic-lookup.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { groupBrokerOf } from "../groups/group-handler.ts"
import { agentLimits } from "../limits.ts"
import { TRANSACTION_STATES, transactionStartMsOf, transactionStateOf } from "../transactions/transaction-states.ts"

const refused = (errorCode: number) => ({ errorCode, unknownStateFilters: [], transactionStates: [] })

export const listTransactions = defineHandler(ListTransactions, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, { listener }, access) {
    const { log, cluster } = services
    const { durationFilter, transactionalIdPattern } = request
    const pattern = transactionalIdPattern ? compilePattern(transactionalIdPattern) : undefined
    if (typeof pattern === "string") return refused(errorCodes.INVALID_REGULAR_EXPRESSION)
    const [states, producerIds] = [new Set(request.stateFilters), new Set(request.producerIdFilters)]
    const unknownStateFilters = [...states].filter((state) => !TRANSACTION_STATES.has(state))
    const empty = { ...refused(errorCodes.NONE), unknownStateFilters }
    if (groupBrokerOf(services, listener).nodeId !== cluster.nodeIdAt(listener)) return empty
    // This is the only error that Java's Admin client retries in this API.
    if ((yield* confirmState(log)) === "unconfirmed") return refused(errorCodes.COORDINATOR_LOAD_IN_PROGRESS)
    const nowMs = log.databaseMs()
    const transactionStates = []
    let cost = 0
    for (const producer of Array.from(log.state.transactions.values())) {
      const { transactionalId, producerId } = producer
      const transactionState = transactionStateOf(producer)
      const isListed =
        (states.size === 0 || states.has(transactionState)) &&
        (producerIds.size === 0 || producerIds.has(producerId)) &&
        (durationFilter < 0 || nowMs - transactionStartMsOf(producer) > durationFilter) &&
        access.allows("Describe", transactionalIdResource(transactionalId)) &&
        (pattern?.matches(transactionalId) ?? true)
      if (isListed) transactionStates.push({ transactionalId, producerId, transactionState })
      cost += transactionalId.length * (pattern?.programSize() ?? 1)
      if (cost < agentLimits.transactionListCostPerTurn) continue
      cost = 0
      yield* Effect.yieldNow
    }
    return { ...empty, transactionStates }
  })
)
