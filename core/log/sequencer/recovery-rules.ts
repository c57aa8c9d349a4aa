/** Ends the transactions that a recovery has restored [pure]. It is part of decide.ts. */
import { assert } from "#core/model/assert.ts"
import { type EndRecoveredTransaction, type TransactionResult } from "../features/transactions/format.ts"
import { applyTransactionEffect } from "../state/apply-transaction.ts"
import { type DecideContext } from "./decide-context.ts"
import { writeMarkers } from "../features/inline/feature.ts"

export const endRecoveredTransaction = (
  context: DecideContext,
  command: EndRecoveredTransaction
): TransactionResult => {
  const { overlay, effects, databaseMs: atMs } = context
  const { producerId, producerEpoch } = command
  assert(context.isRecovery, "only a recovery may end a transaction without its transactional id")
  writeMarkers(context, command, command.partitions)
  const producer = overlay.transactions.ofProducer(producerId)
  if (producer?.producerId === producerId && producer.open !== undefined) {
    const outcome = command.commitsOffsets ? "committed" : "aborted"
    const effect = { kind: "transaction-ended", producerId, outcome, next: undefined, atMs } as const
    applyTransactionEffect(overlay, effect, overlay.appliedSeq + 1)
    effects.push(effect)
  }
  return { result: "done", producerId, producerEpoch }
}
