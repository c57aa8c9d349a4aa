/**
 * EndTxn (key 26), v0-5.
 *
 * The response is sent once the markers and the group offsets are in the log, so the producer's next request never has
 * to wait for the transaction to complete. v5 selects transaction protocol 2, and returns the producer's next epoch.
 */
import { Effect } from "effect"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { defineHandler } from "../handler.ts"
import { failedReply, onTransactionalId, submitTransactionCommand } from "../transactions/transaction-handler.ts"

const PROTOCOL_2_VERSION = 5

const PERMISSION = onTransactionalId<typeof EndTxn>((errorCode) => ({ throttleTimeMs: 0, ...failedReply(errorCode) }))

export const endTxn = defineHandler(EndTxn, PERMISSION, (services) =>
  Effect.fnUntraced(function* ({ transactionalId, producerId, producerEpoch, committed }, context) {
    const reply = yield* submitTransactionCommand(services, context, {
      kind: "end-transaction",
      transactionalId,
      producerId,
      producerEpoch,
      seenSeq: context.seenSeq,
      outcome: committed ? "committed" : "aborted",
      bumpsEpoch: context.apiVersion >= PROTOCOL_2_VERSION
    })
    return { throttleTimeMs: 0, ...reply }
  })
)
