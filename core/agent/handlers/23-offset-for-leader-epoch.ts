/**
 * OffsetForLeaderEpoch (key 23), v0-4 (KIP-101, KIP-320).
 *
 * A consumer sends this request after a change of leader, to learn whether the log was truncated below its position.
 * All records have `LOG_EPOCH`, which ends at the log end offset. A higher epoch comes from another cluster, such as the
 * source of a mirror, and gets the same result, so that the consumer keeps its position.
 *
 * librdkafka 2.4 to 2.7 sends one request for each partition after every refresh of its metadata. A barrier for
 * each request would stall that client, and without a barrier the log end offset could look like a truncation. So the
 * response reports that the epoch has no end. Fetch still refuses a position beyond the log.
 *
 * Every client gets that response if the barrier fails. A consumer that moves to another agent during a database outage
 * can therefore continue to fetch.
 */
import { Effect } from "effect"
import { isRisingEpoch, LOG_EPOCH, NO_EPOCH, needsRisingEpoch } from "#core/model/leader-epoch.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { defineHandler, PER_RESOURCE } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { checkLeaderEpoch, confirmState, findPartitionByName } from "#core/server/topic-lookup.ts"
import { CLUSTER, topicResource } from "#core/security/rules/acl.ts"

const NO_END = Number.MAX_SAFE_INTEGER

export const offsetForLeaderEpoch = defineHandler(OffsetForLeaderEpoch, PER_RESOURCE, ({ log }) =>
  Effect.fnUntraced(function* (request, { client, apiVersion }, access) {
    const needsRising = needsRisingEpoch(client, "OffsetForLeaderEpoch", apiVersion)
    const isRoutine = request.topics.every(({ topic, partitions }) =>
      partitions.every(
        ({ partition, currentLeaderEpoch }) =>
          (isRisingEpoch(currentLeaderEpoch) || (needsRising && currentLeaderEpoch === NO_EPOCH)) &&
          log.state.topicByName(topic)?.partitions[partition] !== undefined
      )
    )
    const certainty = isRoutine ? "confirmed" : yield* confirmState(log)
    const mayReplicate = access.holds("ClusterAction", CLUSTER)
    const response = (topicName: string, requested: (typeof request.topics)[number]["partitions"][number]) => {
      const { partition } = requested
      const found = findPartitionByName(log.state, topicName, partition, certainty)
      const refused = (errorCode: number) => ({ errorCode, partition, leaderEpoch: -1, endOffset: -1 })
      if (!mayReplicate && !access.authorize("Describe", topicResource(topicName))) {
        return refused(errorCodes.TOPIC_AUTHORIZATION_FAILED)
      }
      if (typeof found === "number") return refused(found)
      const epochError = checkLeaderEpoch(requested.currentLeaderEpoch)
      if (epochError !== errorCodes.NONE) return refused(epochError)
      if (requested.leaderEpoch < LOG_EPOCH) return refused(errorCodes.NONE)
      const endOffset = isRoutine || certainty === "unconfirmed" ? NO_END : found.highWatermark
      return { errorCode: errorCodes.NONE, partition, leaderEpoch: LOG_EPOCH, endOffset }
    }
    return {
      topics: request.topics.map((topic) => ({
        topic: topic.topic,
        partitions: topic.partitions.map((requested) => response(topic.topic, requested))
      }))
    }
  })
)
