/**
 * EndTxn (key 26), v0-5.
 *
 * The response is sent once the markers and the group offsets are in the log, so the producer's next request never has
 * to wait for the transaction to complete. v5 selects transaction protocol 2, and returns the producer's next epoch.
 */
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { defineHandler } from "../handler.ts"
import { failedReply, onTransactionalId, submitTransactionCommand } from "../transactions/transaction-handler.ts"

const PROTOCOL_2_VERSION = 5

export const endTxn = defineHandler(EndTxn, onTransactionalId(failedReply), (services) => (request, context) => {
  const { committed, ...producer } = request
  return submitTransactionCommand(services, context, {
    kind: "end-transaction",
    ...producer,
    seenSeq: context.seenSeq,
    outcome: committed ? "committed" : "aborted",
    bumpsEpoch: context.apiVersion >= PROTOCOL_2_VERSION
  })
})
