/** Sends requests at the limits of a Kafka cluster, and describes each answer, so that two clusters can be compared. */
import { Effect } from "effect"
import { topicConfigs } from "#core/client/admin/topic-configs.ts"
import { createTopic, deleteTopic } from "#core/client/admin/topics.ts"
import { type Address } from "#core/client/address-book.ts"
import { type ClientError } from "#core/client/client-error.ts"
import { type Cluster, type ClusterError, makeCluster } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { atLeaders, checkErrorCode, retrying } from "#core/client/leaders.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorName, isRetriable } from "#core/protocol/error-codes.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { clusterAt, run, stepDeadlineMs as timeoutMs } from "../mirror/source-reader.ts"

export interface Answer {
  readonly request: string
  readonly answer: string
  /** The difference that the plan must list if the answers differ. Without one, the mirror must carry the behavior. */
  readonly difference?: string | undefined
}

export const HOUR_MS = 3_600_000
export const THROTTLED_CLIENT = "throttled"

/** The values that a source can have, with Kafka's default among them. The requests are on both sides of each. */
export const LIMITS = {
  "transaction.max.timeout.ms": [60_000, 900_000, HOUR_MS],
  "group.min.session.timeout.ms": [1_000, 6_000, 10_000],
  "group.max.session.timeout.ms": [300_000, 1_800_000, HOUR_MS],
  "offset.metadata.max.bytes": [100, 4_096, 20_000],
  "message.max.bytes": [100_000, 1_048_588, 3_000_000]
} as const

type Answered = Effect.Effect<string, ClusterError>

const around = (limit: keyof typeof LIMITS): ReadonlyArray<number> =>
  LIMITS[limit].flatMap((value) => [value - 1, value, value + 1])

/** A retriable error is no answer. */
const finalAnswer = (errorCode: number): Answered =>
  Effect.as(
    isRetriable(errorCode) ? checkErrorCode(errorCode, "a boundary request") : Effect.void,
    errorName(errorCode)
  )

const askCoordinator = (
  cluster: Cluster,
  [type, key]: readonly ["group" | "transaction", string],
  send: (coordinator: Address) => Effect.Effect<{ readonly errorCode: number }, ClientError>
): Answered =>
  atCoordinator(cluster, { type, key, operation: key, timeoutMs }, (coordinator) =>
    Effect.flatMap(send(coordinator), ({ errorCode }) => finalAnswer(errorCode))
  )

const initProducer = (cluster: Cluster, transactionTimeoutMs: number): Answered => {
  const body = { transactionalId: `job-${transactionTimeoutMs}`, transactionTimeoutMs }
  return askCoordinator(cluster, ["transaction", body.transactionalId], (at) =>
    cluster.request(at, { api: InitProducerId, versionMax: 4, body })
  )
}

/** The member never uses the id that it gets, so the group has no members at the promotion. */
const joinGroup = (cluster: Cluster, sessionTimeoutMs: number): Answered => {
  const protocols = [{ name: "range", metadata: Buffer.alloc(0) }]
  const groupId = `joiners-${sessionTimeoutMs}`
  const body = { groupId, sessionTimeoutMs, rebalanceTimeoutMs: 1_000, memberId: "", protocolType: "probe", protocols }
  return askCoordinator(cluster, ["group", groupId], (at) =>
    cluster.request(at, { api: JoinGroup, versionMax: 7, body })
  )
}

const commit = (cluster: Cluster, name: string, bytes: number): Answered => {
  const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: "m".repeat(bytes) }]
  const request = { api: OffsetCommit, versionMax: 8, body: { groupId: "readers", topics: [{ name, partitions }] } }
  return askCoordinator(cluster, ["group", "readers"], (at) =>
    Effect.map(cluster.request(at, request), ({ topics }) => topics[0]!.partitions[0]!)
  )
}

const produce = (cluster: Cluster, name: string, records: Buffer): Answered =>
  atLeaders(cluster, { places: [{ topic: name, partition: 0 }], name: "Produce", timeoutMs }, (leader) => {
    const body = { acks: -1, timeoutMs, topicData: [{ name, partitionData: [{ index: 0, records }] }] }
    return Effect.flatMap(cluster.request(leader, { api: Produce, versionMax: 9, body }), (response) => {
      const { errorCode, logAppendTimeMs } = response.responses[0]!.partitionResponses[0]!
      const notes = [logAppendTimeMs >= 0 && ", with the broker's time", response.throttleTimeMs > 0 && ", throttled"]
      return Effect.map(finalAnswer(errorCode), (answer) => [answer + notes.filter(Boolean).join("")])
    })
  }).pipe(Effect.map(([answer]) => answer!))

const KEY = Buffer.from("key")

const batchOf = (batch: Partial<NewBatch>): Buffer =>
  buildBatch({ timestampMs: Date.now(), records: [{ key: KEY, value: KEY }], ...batch })

const batchOfSize = (bytes: number): Buffer => {
  const withValue = (length: number) => batchOf({ records: [{ key: KEY, value: Buffer.alloc(length) }] })
  return withValue(2 * bytes - withValue(bytes).length)
}

/** Returns the number of partitions with which a request for a topic's metadata creates it. */
const createAutomatically = (cluster: Cluster, name: string): Answered =>
  retrying(cluster, { operation: "Metadata", timeoutMs }, ({ from }) =>
    cluster.request(from, { api: Metadata, body: { topics: [{ name }], allowAutoTopicCreation: true } })
  ).pipe(
    Effect.map(({ topics }) => topics[0]!.partitions.length),
    Effect.tap(() => Effect.sleep(300)),
    Effect.repeat({ until: (partitions) => partitions > 0, times: 10 }),
    Effect.map((partitions) => (partitions > 0 ? "created" : "not created"))
  )

const outcomeOf = (request: Effect.Effect<unknown, ClusterError>): Answered =>
  Effect.catchIf(
    Effect.as(request, "NONE"),
    ({ reason }) => reason === "Refused",
    ({ cause }) => Effect.succeed(String(cause))
  )

/** `topics` are those that the mirror moves. The names of the topics that the requests create start with `new-`. */
export const sendBoundaryRequests = (
  bootstrap: string,
  topics: ReadonlyArray<string>
): Promise<ReadonlyArray<Answer>> =>
  run(
    Effect.gen(function* () {
      const cluster = yield* clusterAt(bootstrap)
      const answers: Array<Answer> = []
      const ask = (request: string, config: string | false, answered: Answered) =>
        Effect.map(answered, (answer) => answers.push({ request, answer, difference: config || undefined }))
      for (const ms of around("transaction.max.timeout.ms"))
        yield* ask(`a transaction of ${ms} ms`, "broker/transaction.max.timeout.ms", initProducer(cluster, ms))
      for (const limit of ["group.min.session.timeout.ms", "group.max.session.timeout.ms"] as const)
        for (const ms of around(limit)) yield* ask(`a session of ${ms} ms`, `broker/${limit}`, joinGroup(cluster, ms))
      for (const bytes of around("offset.metadata.max.bytes"))
        yield* ask(`a commit of ${bytes} B`, "broker/offset.metadata.max.bytes", commit(cluster, topics[0]!, bytes))
      // An offset whose metadata is too large for Meridian would block the promotion, even if the limit is accepted.
      yield* commit(cluster, topics[0]!, 0)

      yield* createTopic(cluster, { name: "new-topic", partitions: -1 }, timeoutMs)
      for (const topic of [...topics, "new-topic"]) {
        const write = (what: string, config: string, batch: Buffer) =>
          ask(`${what} in ${topic}`, topic === "new-topic" && `broker/${config}`, produce(cluster, topic, batch))
        for (const bytes of around("message.max.bytes"))
          yield* write(`a batch of ${bytes} B`, "message.max.bytes", batchOfSize(bytes))
        for (const hours of [-30, -2, -0.5, 0.5, 2, 30]) {
          const config = `log.message.timestamp.${hours < 0 ? "before" : "after"}.max.ms`
          yield* write(`a timestamp at ${hours} h`, config, batchOf({ timestampMs: Date.now() + hours * HOUR_MS }))
        }
        yield* write("no key", "log.cleanup.policy", batchOf({ records: [{ key: null, value: KEY }] }))
        const retention = Effect.map(topicConfigs(cluster, [topic], timeoutMs, ["retention.ms"]), (found) => {
          const configs = found.get(topic)!
          return "_tag" in configs ? configs.message : String(configs[0]!.value)
        })
        yield* ask(`the retention of ${topic}`, topic === "new-topic" && "broker/log.retention.ms", retention)
      }
      const partitions = String(cluster.view()!.topics.get("new-topic")!.leaders.length)
      yield* ask("the partitions of a new topic", "broker/num.partitions", Effect.succeed(partitions))
      yield* ask("a missing topic", "broker/auto.create.topics.enable", createAutomatically(cluster, "new-missing"))
      yield* ask("a deletion", "broker/delete.topic.enable", outcomeOf(deleteTopic(cluster, "new-topic", timeoutMs)))

      const throttled = yield* makeCluster({ bootstrap: [cluster.view()!.from], clientId: THROTTLED_CLIENT })
      yield* ask("a burst", "quota/producer_byte_rate", produce(throttled, topics[0]!, batchOfSize(90_000)))
      return answers
    })
  )
