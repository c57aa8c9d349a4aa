/**
 * Keeps a request that was delayed in its client's network out of a later transaction.
 *
 * A request is stale if its transactional id has advanced through another connection since this connection last proved
 * to be in use (core/server/connection-history.ts). It gets a retriable error, and the client's retry is the new proof.
 * A producer that stays on its connections and commits its transactions is never refused.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import {
  type EndTransaction,
  type ExtendTransaction,
  type InitProducer,
  type TransactionResult
} from "#core/log/features/transactions/format.ts"
import { isOfEarlierTransaction } from "#core/log/features/transactions/transaction-rules.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { baseSequence, BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { type ConnectionHistory } from "#core/server/connection-history.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type AgentServices } from "../handler.ts"
import { agentLimits } from "../limits.ts"
import { waitForClose } from "./close-wait.ts"

export type ProducerCommand = InitProducer | ExtendTransaction | EndTransaction

type ProduceRequest = RequestOf<typeof Produce>

/** Submits a command with the `seenSeq` that its connection has proved, so that the sequencer refuses a late one. */
export const submitUnlessLate = Effect.fnUntraced(function* (
  { log }: AgentServices,
  context: RequestContext,
  arrived: ProducerCommand
): Effect.fn.Return<TransactionResult, CommitLogError> {
  const { history } = context
  const key = retryKeyOf(arrived)
  history.recognizeRetry(key, context.requestNumber)
  const progress = history.progressOf(arrived.transactionalId)
  // An epoch bump names the epoch that it ends, so it cannot affect a later one.
  const isBump = arrived.kind === "init-producer" && arrived.current !== undefined
  let command = isBump ? arrived : { ...arrived, seenSeq: Math.min(arrived.seenSeq, progress.seq) }
  let decided = yield* log.submit(command)
  if (decided.result === "stale" && isRetryUnsafe(context, command) && !progress.isOpen) {
    // The error would harm the transaction, and nothing shows that the client has left this connection.
    yield* waitForClose()
    command = arrived
    decided = yield* log.submit(command)
  }
  if (decided.result === "stale") history.noteRefusal(key, log.state.seq)
  if (decided.result === "done") {
    noteProgress(log.state, history, command)
    if (context.client.traits.has("skipsTransactionRetries")) closeIfLeft(log.state, context, command.transactionalId)
  }
  return decided
})

/**
 * Closes the connection if its open transaction ends through another one. A later EndTxn on this connection would be
 * refused, and the client would not retry it.
 */
const closeIfLeft = (state: LogState, context: RequestContext, transactionalId: string): void =>
  context.closeLater(agentLimits.leftConnectionCheckMs, () => {
    const { seq, isOpen } = context.history.progressOf(transactionalId)
    const producer = state.transactions.get(transactionalId)
    if (!isOpen || producer === undefined) return false
    if (isOfEarlierTransaction(producer, { seenSeq: seq })) return true
    if (producer.open !== undefined) closeIfLeft(state, context, transactionalId)
    return false
  })

/** Returns whether a retriable error for this command can make the client fail its transaction. */
export const isRetryUnsafe = (context: RequestContext, command: ProducerCommand): boolean =>
  (command.kind === "end-transaction" || addsGroup(command)) && context.client.traits.has("skipsTransactionRetries")

const addsGroup = (command: ProducerCommand): boolean =>
  command.kind === "extend-transaction" && command.groupIds.length > 0

const retryKeyOf = (command: ProducerCommand): string =>
  `${addsGroup(command) ? "add-group" : command.kind} ${command.transactionalId}`

/** TCP keeps the order of requests, so the requests that follow a successful one belong to no earlier transaction. */
const noteProgress = (state: LogState, history: ConnectionHistory, command: ProducerCommand): void => {
  const { kind, transactionalId } = command
  const producer = state.transactions.get(transactionalId)
  if (producer === undefined) return
  if (kind === "extend-transaction") {
    // The result may have arrived so late that the client has ended the transaction through another connection.
    const seq = isOfEarlierTransaction(producer, command) ? command.seenSeq : state.seq
    return history.noteProgress(transactionalId, { seq, isOpen: true })
  }
  history.noteProgress(transactionalId, { seq: Math.max(producer.initializedSeq, producer.endedSeq), isOpen: false })
}

/**
 * Returns whether a batch or a staged offset may belong to a transaction that was aborted through another connection.
 * A committed transaction is no danger: all of its requests were acknowledged, so a late one is a duplicate.
 */
export const mayBeOfAbortedTransaction = (
  { log, recentAborts }: AgentServices,
  { history }: RequestContext,
  transactionalId: string
): boolean => {
  const producer = log.state.transactions.get(transactionalId)
  if (producer?.isEpochReused !== true) return false
  return recentAborts.lastSeqOf(producer.producerId) > history.progressOf(transactionalId).seq
}

/**
 * Returns whether the request's transactional batches must get a retriable error. The client's retry is then accepted.
 * All batches get the same verdict, because some clients repeat the whole request if one of its batches fails. The
 * connection remembers the request, in order to recognize the retry.
 */
export const refuseIfLate = (services: AgentServices, context: RequestContext, request: ProduceRequest): boolean => {
  const { transactionalId } = request
  if (transactionalId === null || !mayBeOfAbortedTransaction(services, context, transactionalId)) return false
  const { history, client, requestNumber } = context
  const keys = client.traits.has("repartitionsRetries") ? [`records ${transactionalId}`] : batchKeysOf(request)
  for (const key of keys) history.recognizeRetry(key, requestNumber)
  if (!mayBeOfAbortedTransaction(services, context, transactionalId)) return false
  for (const key of keys) history.noteRefusal(key, services.log.state.seq)
  return true
}

/** The batches have not been validated yet. */
const batchKeysOf = ({ topicData }: ProduceRequest): ReadonlyArray<string> =>
  topicData.flatMap(({ name, topicId, partitionData }) =>
    partitionData.flatMap(({ index, records }) =>
      records === null || records.length < BATCH_HEADER_BYTES
        ? []
        : [`batch ${seedOf(name || topicId)} ${index} ${baseSequence(records, 0)}`]
    )
  )
