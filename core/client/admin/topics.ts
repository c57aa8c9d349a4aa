/** Lists, creates and deletes a cluster's topics, and looks up their offsets. */
import { Effect } from "effect"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type ResponseOf } from "#core/protocol/schema.ts"
import { type BrokerRequest, changedError, type Cluster, type ClusterError } from "../cluster.ts"
import { checkErrorCode, type ItemOutcome, refusalIn, retrying, unavailable, atAnyBroker } from "../leaders.ts"
import { listOffsetsAt, type PartitionPlace, type When } from "./list-offsets.ts"

/** From v6 on, topics may be identified by id instead of by name. */
const DELETE_BY_NAME = 5

/** Returns the topics that the user may describe, except the internal ones. */
export const listTopics = (cluster: Cluster, timeoutMs: number) => {
  const request = { api: Metadata, body: { topics: null, allowAutoTopicCreation: false }, items: "all" } as const
  return Effect.map(atAnyBroker(cluster, request, timeoutMs), ({ topics }) =>
    topics.flatMap(({ name, isInternal, partitions }) =>
      isInternal ? [] : { name: name!, partitions: partitions.length }
    )
  )
}

/**
 * Creates a topic. If the topic already exists, the call succeeds with `existed`, because an earlier attempt may have
 * created the topic and lost the response.
 */
export const createTopic = (
  cluster: Cluster,
  topic: {
    readonly name: string
    readonly partitions: number
    readonly configs?: Readonly<Record<string, string>>
    /** The replication factor. If it is omitted, the broker's default applies, which requires Kafka 2.4 or later. */
    readonly replicas?: number
  },
  timeoutMs: number
): Effect.Effect<"created" | "existed", ClusterError> => {
  const operation = `CreateTopics ${topic.name}`
  const configs = Object.entries(topic.configs ?? {}).map(([name, value]) => ({ name, value }))
  const { name, partitions: numPartitions, replicas: replicationFactor = -1 } = topic
  const topics = [{ name, numPartitions, replicationFactor, assignments: [], configs }]
  const request = { api: CreateTopics, body: { topics, timeoutMs } }
  return atController(cluster, { operation, timeoutMs }, request, ({ topics: [result] }) => {
    if (result?.errorCode === errorCodes.TOPIC_ALREADY_EXISTS) return Effect.succeed("existed" as const)
    const refusal = refusalIn(result, operation)
    if (refusal === undefined) return Effect.succeed("created" as const)
    const { cause, detail } = refusal
    return detail === undefined
      ? refusal
      : changedError(refusal, { cause: `${String(cause)}: ${detail}`, detail: undefined })
  })
}

/**
 * Increases the number of a topic's partitions. The call also succeeds if the topic already has that many, because an
 * earlier attempt may have added them.
 */
export const createPartitions = (
  cluster: Cluster,
  topic: PartitionCount,
  timeoutMs: number
): Effect.Effect<void, ClusterError> =>
  Effect.flatMap(requestPartitions(cluster, [topic], { timeoutMs, validateOnly: false }), ([result]) => {
    const code = result?.errorCode ?? errorCodes.UNKNOWN_SERVER_ERROR
    return code === errorCodes.INVALID_PARTITIONS ? Effect.void : checkErrorCode(code, "CreatePartitions")
  })

interface PartitionCount {
  readonly name: string
  readonly count: number
}

/** Sends CreatePartitions to the controller, and returns the error code of each topic. */
export const requestPartitions = (
  cluster: Cluster,
  counts: ReadonlyArray<PartitionCount>,
  { timeoutMs, validateOnly }: { readonly timeoutMs: number; readonly validateOnly: boolean }
): Effect.Effect<ReadonlyArray<ItemOutcome & { readonly name: string }>, ClusterError> => {
  const operation = "CreatePartitions"
  const body = { topics: counts.map((topic) => ({ ...topic, assignments: null })), timeoutMs, validateOnly }
  const request = { api: CreatePartitions, body, items: counts.length }
  return atController(cluster, { operation, timeoutMs }, request, ({ results }) => {
    const isMoved = results.some(({ errorCode }) => errorCode === errorCodes.NOT_CONTROLLER)
    return isMoved ? unavailable(operation, "the controller has changed") : Effect.succeed(results)
  })
}

/** Deletes topics, and returns the refusals by name. A missing topic counts as deleted. */
export const deleteTopics = (
  cluster: Cluster,
  topicNames: ReadonlyArray<string>,
  timeoutMs: number
): Effect.Effect<ReadonlyMap<string, ClusterError>, ClusterError> => {
  const body = { topicNames, timeoutMs }
  const call = { api: DeleteTopics, versionMax: DELETE_BY_NAME, body, items: topicNames.length }
  return atController(cluster, { operation: DeleteTopics.name, timeoutMs }, call, ({ responses }) => {
    const refusals = new Map<string, ClusterError>()
    for (const name of topicNames) {
      const result = responses.find((each) => each.name === name)
      const refusal = refusalIn(result, `DeleteTopics ${name}`)
      if (refusal !== undefined && result?.errorCode !== errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
        refusals.set(name, refusal)
    }
    return refusals.values().find(({ isRetryable }) => isRetryable) ?? Effect.succeed(refusals)
  })
}

export const deleteTopic = (cluster: Cluster, name: string, timeoutMs: number): Effect.Effect<void, ClusterError> =>
  Effect.flatMap(deleteTopics(cluster, [name], timeoutMs), (refusals) => refusals.get(name) ?? Effect.void)

/** Returns the partition's earliest or latest offset. */
export const offsetAt = (
  cluster: Cluster,
  at: PartitionPlace,
  when: When,
  timeoutMs: number
): Effect.Effect<number, ClusterError> =>
  Effect.map(listOffsetsAt(cluster, [at], when, timeoutMs), ([found]) => found!.offset)

/** Sends a request to the controller, and repeats it while it or `check` fails with a retriable error. */
const atController = <A extends Api, Result>(
  cluster: Cluster,
  options: { readonly operation: string; readonly timeoutMs: number },
  request: BrokerRequest<A>,
  check: (response: ResponseOf<A>) => Effect.Effect<Result, ClusterError>
): Effect.Effect<Result, ClusterError> =>
  retrying(cluster, options, ({ controller }) =>
    controller === undefined
      ? unavailable(options.operation, "there is no controller")
      : Effect.flatMap(cluster.request(controller, request), check)
  )
