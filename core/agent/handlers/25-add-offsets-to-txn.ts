/**
 * AddOffsetsToTxn (key 25), v0-4.
 *
 * Adds a group to the producer's transaction, which transaction protocol 1 requires before TxnOffsetCommit. The group's
 * coordinator is not involved.
 */
import { Effect } from "effect"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { groupResource } from "#core/security/rules/acl.ts"
import { confirmIfDenied } from "#core/security/requests/access-checks.ts"
import { defineHandler } from "../handler.ts"
import { expectOffsets } from "../transactions/stalled-offsets.ts"
import { onTransactionalId, submitTransactionCommand } from "../transactions/transaction-handler.ts"

const bodyOf = (errorCode: number) => ({ errorCode })

export const addOffsetsToTxn = defineHandler(AddOffsetsToTxn, onTransactionalId(bodyOf), (services) =>
  Effect.fnUntraced(function* ({ groupId, ...producer }, context, access) {
    yield* confirmIfDenied(services.log, access, "Read", [groupResource(groupId)])
    if (!access.authorize("Read", groupResource(groupId))) return bodyOf(errorCodes.GROUP_AUTHORIZATION_FAILED)
    const { errorCode } = yield* submitTransactionCommand(services, context, {
      kind: "extend-transaction",
      ...producer,
      seenSeq: context.seenSeq,
      partitions: [],
      groupIds: [groupId]
    })
    if (errorCode === errorCodes.NONE) expectOffsets(services.log.state, context, producer.transactionalId, groupId)
    return bodyOf(errorCode)
  })
)
