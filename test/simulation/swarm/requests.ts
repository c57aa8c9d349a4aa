/** The requests of the users of `swarm`. Like real clients, they know only a topic's name, and find its leader with Metadata. */
import { Effect, Fiber, Option, Result } from "effect"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { withoutAlias } from "#core/model/broker-aliases.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { type MirrorResponses } from "#replication/mirror/mirror-requests.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { call } from "../migration/call.ts"
import { MIRROR_NAME } from "../migration/operator.ts"
import { READ_COMMITTED, walkFetched } from "../transactions/read-committed.ts"
import { decodeBatch, encodeRecord, type Place, type SentRecord } from "./records.ts"
import { type SwarmUser } from "./swarm.ts"

const NO_LEADER_MS = 700
const CREATION_MS_MAX = 15_000
const PRODUCE_VERSION = 12

/** Returns undefined if the time runs out. The client then closes its connection, as Kafka's clients do. */
export const within = <A>(user: SwarmUser, ms: number, effect: Effect.Effect<A>): Effect.Effect<A | undefined> =>
  Effect.flatMap(Effect.timeoutOption(effect, ms), (done) =>
    Option.isSome(done) ? Effect.succeed(done.value) : Effect.as(user.client.close, undefined)
  )

export const findLeader = Effect.fnUntraced(function* (
  { client, swarm }: SwarmUser,
  { topic, partition }: Place,
  allowAutoTopicCreation: boolean
) {
  const { model } = swarm
  const wasAbsent = model.state.topicByName(topic) === undefined
  const creation = { topic, untilMs: swarm.world.nowMs + CREATION_MS_MAX, wasWithoutMirror: !model.hasMirror }
  if (wasAbsent && allowAutoTopicCreation) model.requested.creations.add(creation)
  const sent = yield* Effect.result(
    client.ask(Metadata, 12, { topics: [{ name: topic, topicId: UUID_ZERO }], allowAutoTopicCreation })
  )
  if (Result.isFailure(sent)) return
  model.requested.creations.delete(creation)
  const { brokers, topics } = sent.success.answer
  // The cluster has either created the topic or protected its name.
  if (wasAbsent && allowAutoTopicCreation && swarm.has("auto-create")) swarm.coverage.observe("auto-create", topic)
  const leaderId = topics[0]!.partitions.find(({ partitionIndex }) => partitionIndex === partition)?.leaderId
  const leader = brokers.find(({ nodeId }) => nodeId === leaderId)
  if (leaderId !== undefined && withoutAlias(leaderId) !== leaderId) {
    const own = brokers.find(({ nodeId }) => nodeId === withoutAlias(leaderId))
    if (leader === undefined || leader.host !== own?.host || leader.port !== own.port)
      throw new CheckFailed("claimed", "an alias lacks the address of its broker", { topic, partition, leaderId })
    swarm.coverage.observe("broker-aliases")
  }
  yield* client.leave(sent.success, leader)
  if (leader === undefined || leader.host === sent.success.agent) yield* Effect.sleep(NO_LEADER_MS)
})

/** A batch has one record. */
export interface Batch {
  readonly record: SentRecord
  readonly producer?: Partial<NewBatch> | undefined
}

const produceRequestOf = ({ name }: SwarmUser, { record, producer }: Batch) => {
  const { topic, partition, timestampMs, transaction } = record
  const records = buildBatch({ records: [encodeRecord(record)], timestampMs, ...producer })
  const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }]
  return { transactionalId: transaction === undefined ? null : name, acks: -1, timeoutMs: 30_000, topicData }
}

const resultOf = ({ responses }: ResponseOf<typeof Produce>) => responses[0]!.partitionResponses[0]!

/** Reports a response to the model, and returns whether it acknowledges the record. */
const receive = (
  { name, world, swarm }: SwarmUser,
  { record, producer = {} }: Batch,
  response: ResponseOf<typeof Produce>,
  sentAtMs: number
): boolean => {
  const [{ errorCode, baseOffset }, { number, topic, partition }] = [resultOf(response), record]
  world.trace.add(
    name,
    () => `record ${number} to ${topic}/${partition} ${JSON.stringify(producer)}: ${errorName(errorCode)} ${baseOffset}`
  )
  const isAcknowledged = errorCode === errorCodes.NONE || errorCode === errorCodes.DUPLICATE_SEQUENCE_NUMBER
  if (isAcknowledged) swarm.model.acknowledged(record, sentAtMs)
  return isAcknowledged
}

/** Retries a batch until it gets a final response. Returns whether the record is acknowledged. */
export const write = Effect.fnUntraced(function* (user: SwarmUser, batch: Batch, version = PRODUCE_VERSION) {
  const [{ record }, startedAtMs] = [batch, user.world.nowMs]
  const { errorCode, response, sentAtMs } = yield* call(
    user,
    { api: Produce, version, body: produceRequestOf(user, batch), errorOf: (each) => resultOf(each).errorCode },
    findLeader(user, record, true)
  )
  if (sentAtMs > startedAtMs) noteRetry(record)
  if (receive(user, batch, response, sentAtMs)) return true
  checkContinues(user, record, errorCode)
  user.swarm.count(`writes that fail with ${errorName(errorCode)}`)
  return false
})

/** The error is fatal for librdkafka. A topic that the source has, or that was given up or recreated, has other causes for it. */
const checkContinues = ({ swarm }: SwarmUser, record: SentRecord, errorCode: number): void => {
  const { model, source, rebuilds } = swarm
  if (errorCode !== errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER || record.producer !== "idempotent") return
  // The manual states that the retry of an abandoned batch gets this error.
  if (record.excuses.has("abandoned")) return
  // An incomplete rebuild may have lost the producer's last batches.
  if (rebuilds.length > 0 && rebuilds.every(({ isComplete }) => isComplete) && !source.topics.has(record.topic))
    model.violateFor(record, "fenced", "an idempotent producer cannot continue after a complete rebuild")
}

const noteRetry = (record: SentRecord): void => {
  record.isUnordered ||= record.producer === "plain"
}

/**
 * A real producer sends nothing to a partition before Metadata has listed it. If the topic were created in the middle of its
 * first round, a later batch would be the first that the partition accepts, as in Kafka.
 */
export const mayPipeline = (batches: ReadonlyArray<Batch>, exists: (topic: string) => boolean): boolean =>
  batches.every(({ record, producer }) => producer?.baseSequence !== 0 || exists(record.topic))

/** Sends the batches on one connection without waiting for responses, and then retries the failed ones in order. */
export const writePipelined = Effect.fnUntraced(function* (
  user: SwarmUser,
  batches: ReadonlyArray<Batch>,
  gapMsMax = 100
) {
  const { client, world, random, swarm } = user
  const session = yield* insist(Effect.orElseSucceed(client.session, () => undefined))
  const attempts: Array<Fiber.Fiber<unknown, unknown>> = []
  const exists = (topic: string) => swarm.model.state.topicByName(topic) !== undefined
  for (const batch of mayPipeline(batches, exists) ? batches : []) {
    const [sentAtMs, overlaps] = [world.nowMs, attempts.some((each) => each.pollUnsafe() === undefined)]
    const attempt = Effect.map(
      client.request(session, Produce, PRODUCE_VERSION, produceRequestOf(user, batch)),
      (response) => {
        if (receive(user, batch, response, sentAtMs) && overlaps)
          swarm.coverage.observe("pipelining", batch.record.topic)
      }
    )
    attempts.push(yield* Effect.forkChild(attempt))
    yield* Effect.sleep(random.magnitude(1, gapMsMax))
  }
  yield* Fiber.awaitAll(attempts)
  for (const batch of batches.filter(({ record }) => record.acknowledgedBy === undefined)) {
    noteRetry(batch.record)
    if (!(yield* write(user, batch))) return false
  }
  return true
})

/** Fetches once as a `read_committed` consumer. Returns undefined after a final error, such as an offset out of range. */
export const read = Effect.fnUntraced(function* (user: SwarmUser, place: Place, fetchOffset: number) {
  const topics = [
    { topic: place.topic, partitions: [{ partition: place.partition, fetchOffset, partitionMaxBytes: 1_000_000 }] }
  ]
  const { errorCode, response } = yield* call(
    user,
    {
      api: Fetch,
      version: 12,
      body: { maxWaitMs: 500, minBytes: 1, isolationLevel: READ_COMMITTED, topics, forgottenTopicsData: [] },
      errorOf: ({ responses }) => responses[0]!.partitions[0]!.errorCode
    },
    findLeader(user, place, false)
  )
  if (errorCode !== errorCodes.NONE) return undefined
  const fetched = response.responses[0]!.partitions[0]!
  const [bytes, contents] = [fetched.records ?? Buffer.alloc(0), new Map<number, string>()]
  walkFetched(fetched, ({ at, isDropped }) => {
    for (const [offset, name] of isDropped ? [] : decodeBatch(bytes, at))
      if (offset >= fetchOffset) contents.set(offset, name)
  })
  let nextOffset = fetchOffset
  batchHeader.walkBatches(bytes, (at) => {
    nextOffset = batchHeader.nextOffset(bytes, at)
  })
  user.swarm.model.fetched(place, contents)
  return { contents, nextOffset }
})

/** Sends one request of a `meridian` command, such as "region drain". Returns undefined if it fails or is refused. */
export const send = Effect.fnUntraced(function* <A>(
  { name, world, client, swarm }: SwarmUser,
  words: string,
  args: object = {},
  onRefusal?: (message: string) => void
): Effect.fn.Return<A | undefined> {
  const [command, action] = words.split(" ")
  const sent = yield* Effect.result(
    client.ask(ClusterCommand, 0, { command: command!, arguments: JSON.stringify({ action, ...args }) })
  )
  const response = Result.isSuccess(sent) ? sent.success.answer : undefined
  const text = response?.errorCode === errorCodes.NONE ? Buffer.from(response.result).toString() : undefined
  world.trace.add(name, () => `${words} ${JSON.stringify(args)}: ${text ?? response?.errorMessage ?? "no response"}`)
  if (typeof response?.errorMessage === "string") onRefusal?.(response.errorMessage)
  if (text === undefined) return yield* Effect.as(client.close, undefined)
  swarm.coverage.used.add(words)
  return JSON.parse(text) as A
})

export const sendMirror = <Action extends keyof MirrorResponses>(
  user: SwarmUser,
  action: Action,
  args: object = {},
  onRefusal?: (message: string) => void
) => send<MirrorResponses[Action]>(user, `mirror ${action}`, { name: MIRROR_NAME, ...args }, onRefusal)

const REPEAT_MS = 1_000

/** Repeats a step until its result is neither undefined nor false. */
export const insist = Effect.fnUntraced(function* <A>(step: Effect.Effect<A | undefined | false>): Effect.fn.Return<A> {
  for (;;) {
    const result = yield* step
    if (result !== undefined && result !== false) return result
    yield* Effect.sleep(REPEAT_MS)
  }
})

export const releaseName = (user: SwarmUser, name: string): Effect.Effect<unknown> => {
  user.swarm.model.requested.releases.add(name)
  return send(user, "topic release", { pattern: name, isDryRun: false })
}

export const deleteTopic = Effect.fnUntraced(function* (
  { name, world, client, swarm: { model } }: SwarmUser,
  topic: string,
  why: "on purpose" | "on advice"
) {
  const topicId = model.state.topicByName(topic)?.topicId
  if (topicId === undefined) return
  if (why === "on purpose") model.requested.deletedTopicIds.add(topicId)
  world.trace.add(name, () => `deletes ${topic} ${why}`)
  yield* Effect.ignore(client.ask(DeleteTopics, 6, { topics: [{ name: null, topicId }], timeoutMs: 30_000 }))
})
