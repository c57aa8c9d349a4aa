/**
 * WriteTxnMarkers (key 27), v0-2.
 *
 * An operator sends this request to abort a transaction, with `kafka-transactions.sh abort` (KIP-664). Kafka writes the
 * marker only to the listed partition, after which the transaction can still commit in its other partitions. Meridian
 * aborts the whole transaction and bumps its producer's epoch.
 *
 * A commit marker gets INVALID_REQUEST, because only a producer knows whether its transaction is complete.
 */
import { Effect } from "effect"
import { changeItems } from "#core/log/commit-log.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { isValidIdentity } from "#core/log/features/transactions/format.ts"
import { errorOfAbortMarker } from "#core/log/kafka-error.ts"
import { WriteTxnMarkers } from "#core/protocol/api/27-write-txn-markers.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import { CLUSTER } from "#core/security/rules/acl.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { type Certainty, confirmState, findPartitionByName } from "#core/server/topic-lookup.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"

type Marker = RequestOf<typeof WriteTxnMarkers>["markers"][number]

export const writeTxnMarkers = defineHandler(WriteTxnMarkers, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const certainty = yield* confirmState(services.log)
    const isAllowed = access.holds("ClusterAction", CLUSTER) || access.authorize("Alter", CLUSTER)
    const writes: Array<Effect.Effect<unknown>> = []
    const markers = request.markers.map((marker) => ({
      producerId: marker.producerId,
      topics: marker.topics.map(({ name, partitionIndexes }) => ({
        name,
        partitions: partitionIndexes.map((partition) => {
          const response = { partitionIndex: partition, errorCode: errorCodes.CLUSTER_AUTHORIZATION_FAILED as number }
          const write = writeMarker(services, context, marker, { name, partition, certainty })
          writes.push(Effect.map(write, (errorCode) => (response.errorCode = errorCode)))
          return response
        })
      }))
    }))
    // The sequencer decides the commands in this order.
    if (isAllowed) yield* changeItems(writes)
    return { markers }
  })
)

/** Returns the error code for one partition. */
const writeMarker = Effect.fnUntraced(function* (
  { log, refusals }: AgentServices,
  context: RequestContext,
  { producerId, producerEpoch, transactionResult: isCommit }: Marker,
  { name, partition, certainty }: { readonly name: string; readonly partition: number; readonly certainty: Certainty }
): Effect.fn.Return<number> {
  if (certainty === "unconfirmed") return errorOfAbortMarker("busy")
  const found = findPartitionByName(log.state, name, partition, certainty)
  if (typeof found === "number") return found
  if (isCommit) return yield* Effect.as(refusals.commitMarker(context), errorCodes.INVALID_REQUEST)
  if (!isValidIdentity({ producerId, producerEpoch })) return errorCodes.INVALID_PRODUCER_EPOCH
  yield* auditChange("audit.abort_transaction", context, { topic: name, partition, producerId, producerEpoch })
  const { topicId } = found.topic
  const { seenSeq } = context
  return yield* Effect.match(
    log.submit({ kind: "write-abort-marker", producerId, producerEpoch, topicId, partition, seenSeq }),
    { onSuccess: ({ result }) => errorOfAbortMarker(result), onFailure: () => errorOfAbortMarker("busy") }
  )
})
