/**
 * DescribeLogDirs (key 35), v0-5.
 *
 * An agent has no log directories, so it reports one fictitious directory. The directory contains the partitions that
 * the agent leads in the caller's Metadata, so each partition appears on exactly one broker. Other requested
 * partitions are skipped, as in Kafka. A partition's size is the total size of its batches from the log start on,
 * counted once regardless of the number of buckets.
 *
 * Total and usable bytes (v4+) are -1, because a bucket has no capacity limit. The directory is never cordoned (v5+).
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { DescribeLogDirs } from "#core/protocol/api/35-describe-log-dirs.ts"
import { defineHandler, onCluster } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { confirmState } from "#core/server/topic-lookup.ts"

const LOG_DIR = "/meridian"

export const describeLogDirs = defineHandler(
  DescribeLogDirs,
  onCluster("Describe", ({ errorCode }) => ({ errorCode, results: [] })),
  ({ log, cluster }) =>
    Effect.fnUntraced(function* (request, context) {
      yield* confirmState(log)
      const routes = cluster.routesFor(context)
      const isOurs = (topic: TopicState, partition: number): boolean =>
        routes.replicasOf(topic.topicId, partition).leader === cluster.nodeIdAt(context.listener)
      const wanted =
        request.topics === null
          ? undefined
          : new Map(request.topics.map(({ topic, partitions }) => [topic, new Set(partitions)]))
      const topics = log.state.topics().flatMap((topic) => {
        const some = wanted?.get(topic.name)
        if (wanted !== undefined && some === undefined) return []
        const partitions = topic.partitions
          .filter(({ partition }) => (some === undefined || some.has(partition)) && isOurs(topic, partition))
          .map(({ partition, sizeBytes }) => ({
            partitionIndex: partition,
            partitionSize: sizeBytes,
            offsetLag: 0,
            isFutureKey: false
          }))
        return partitions.length === 0 ? [] : [{ name: topic.name, partitions }]
      })
      const results = [{ errorCode: errorCodes.NONE, logDir: LOG_DIR, topics, totalBytes: -1, usableBytes: -1 }]
      return { errorCode: errorCodes.NONE, results }
    })
)
