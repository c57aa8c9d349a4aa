/** The applications of `swarm`. After a fatal error or a delivery timeout, an application restarts its client and continues. */
import { Effect } from "effect"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { call } from "../migration/call.ts"
import { addPartition, initialize } from "../migration/transactional.ts"
import { followTopic } from "./follower.ts"
import { runGroup } from "./group.ts"
import { GROUP_AGENT } from "./plan.ts"
import { encodeRecord, type Place, type SentTransaction } from "./records.ts"
import { within, write, writePipelined } from "./requests.ts"
import { type Swarm, type SwarmUser } from "./swarm.ts"
import { type ProducerIdentity } from "#core/log/format/run.ts"

const REQUEST_TIMEOUT_MS = 3_000
const DELIVERY_TIMEOUTS_MS = [5_000, 120_000, 120_000]
const IN_FLIGHT_MAX = 5
const BURST_GAP_MS_MAX = 2
const LIBRDKAFKA = { clientSoftwareName: "librdkafka", clientSoftwareVersion: "2.15.0" }
export const TRANSACTIONAL_ID = "payments"

/** One lifetime of an idempotent producer. */
class Session {
  readonly identity: ProducerIdentity
  readonly #sequences = new Map<string, number>()

  constructor({ producerId, producerEpoch }: ProducerIdentity) {
    this.identity = { producerId, producerEpoch }
  }

  /** Returns the producer's fields for its next batch, which has one record. */
  next({ topic, partition }: Place): ProducerIdentity & { readonly baseSequence: number } {
    const baseSequence = this.#sequences.get(`${topic}/${partition}`) ?? 0
    this.#sequences.set(`${topic}/${partition}`, baseSequence + 1)
    return { ...this.identity, baseSequence }
  }
}

export const startApplications = (swarm: Swarm): void => {
  for (const topic of swarm.topics) startApplicationsOf(swarm, topic)
  if (swarm.has("broker-aliases")) swarm.start(swarm.newUser("producer", REQUEST_TIMEOUT_MS), produceLikeLibrdkafka)
  if (swarm.has("transactions"))
    swarm.start({ ...swarm.newUser("transactional", REQUEST_TIMEOUT_MS), name: TRANSACTIONAL_ID }, runTransactions)
}

export const startApplicationsOf = (swarm: Swarm, topic: string): void => {
  swarm.start(swarm.newUser("producer", REQUEST_TIMEOUT_MS), (user) => produceInMeridian(user, topic))
  if (swarm.source.topics.has(topic))
    swarm.start(swarm.newUser("producer", REQUEST_TIMEOUT_MS), (user) => produceAtSource(user, topic))
  else if (swarm.has("database-loss") || swarm.has("restore"))
    swarm.start(swarm.newUser("follower", REQUEST_TIMEOUT_MS), (user) => followTopic(user, topic))
  if (!swarm.has("groups")) return
  const usesAgentGroup = swarm.has("agent-groups") && swarm.random.chance(0.7)
  swarm.start(swarm.newUser("consumer", REQUEST_TIMEOUT_MS, usesAgentGroup ? [GROUP_AGENT] : undefined), (user) =>
    runGroup(user, topic, usesAgentGroup)
  )
}

const pickPartition = ({ swarm, random }: SwarmUser, topic: string): Place => ({
  topic,
  partition: random.below(swarm.model.state.topicByName(topic)?.partitions.length ?? 1)
})

/** `switched` is the session of a producer that a load balancer has moved here without a restart. */
const produceInMeridian = Effect.fnUntraced(function* (user: SwarmUser, topic: string, switched?: Session) {
  const { swarm, random } = user
  const isIdempotent = switched !== undefined || random.chance(0.8)
  const [pauseMs, timeoutMs] = [random.magnitude(100, 1_200), random.pick(DELIVERY_TIMEOUTS_MS)]
  // A blocked producer sends its next records as soon as it has its responses. It pauses now and then, to save CPU time.
  const isBlocked = swarm.has("auto-inline") && random.chance(0.6)
  for (let session = switched; !swarm.isOver;) {
    if (isIdempotent) session ??= yield* startSession(user)
    const kind = session === undefined ? "plain" : session === switched ? "switched" : "idempotent"
    const [place, length] = [pickPartition(user, topic), swarm.has("pipelining") ? random.whole(1, IN_FLIGHT_MAX) : 1]
    const batches = Array.from({ length }, () => ({
      record: swarm.model.newRecord(user, place, kind),
      producer: session?.next(place)
    }))
    if (!(yield* within(user, timeoutMs, writePipelined(user, batches)))) session = undefined
    const isAtOnce = isBlocked && swarm.pace === 1 && random.chance(0.85)
    yield* Effect.sleep(isAtOnce ? 1 : random.between(0, pauseMs) * length * swarm.pace)
  }
})

/**
 * An idempotent producer that fills the windows of two connections, so that agents spread it over broker aliases. A
 * partition can change its connection between two rounds, when none of its batches is in flight, as in librdkafka.
 */
const produceLikeLibrdkafka = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm, random } = user
  const senders = [0, 1].map((): SwarmUser => ({ ...user, client: user.client.fork(LIBRDKAFKA) }))
  const timeoutMs = random.pick(DELIVERY_TIMEOUTS_MS)
  for (let session: Session | undefined; !swarm.isOver;) {
    const current = (session ??= yield* startSession(user))
    const round = Map.groupBy(swarm.topics, () => random.pick(senders))
    const writes = Array.from(round, ([sender, topics]) => {
      const batches = Array.from({ length: IN_FLIGHT_MAX }, () => {
        const place = pickPartition(user, random.pick(topics))
        return { record: swarm.model.newRecord(user, place, "idempotent"), producer: current.next(place) }
      })
      return within(sender, timeoutMs, writePipelined(sender, batches, BURST_GAP_MS_MAX))
    })
    if (!(yield* Effect.all(writes, { concurrency: "unbounded" })).every(Boolean)) session = undefined
    yield* Effect.sleep(random.between(0, 1_500) * swarm.pace)
  }
})

const startSession = (user: SwarmUser): Effect.Effect<Session> =>
  Effect.map(
    call(user, {
      api: InitProducerId,
      version: 4,
      body: { transactionalId: null, transactionTimeoutMs: 60_000 },
      errorOf: ({ errorCode }) => errorCode
    }),
    ({ response }) => new Session(response)
  )

/** Writes to the source for a while, and then moves to Meridian. A late writer moves only after the promotion. */
const produceAtSource = Effect.fnUntraced(function* (user: SwarmUser, topic: string) {
  const { swarm, random, world } = user
  const { model, source } = swarm
  const session = new Session({ producerId: swarm.nextSourceProducerId++, producerEpoch: 0 })
  const [movesAtMs, pauseMs] = [world.nowMs + random.between(0, 5_000), random.magnitude(700, 4_000)]
  const isLate = swarm.has("late-writer") && random.chance(0.7)
  for (let isPromoted = false; !swarm.isOver && !isPromoted && (isLate || world.nowMs < movesAtMs);) {
    isPromoted = model.owners.get(topic) === "meridian"
    if (isPromoted && !isLate) break
    if (isPromoted) swarm.coverage.observe("late-writer", topic)
    const log = random.pick(source.topics.get(topic)!.partitions)
    const record = model.newRecord(user, { topic, partition: log.partition }, "idempotent")
    world.trace.add(user.name, () => `record ${record.number} to ${log.name} at the source: ${log.nextOffset}`)
    log.append({ records: [encodeRecord(record)], timestampMs: record.timestampMs, ...session.next(record) })
    record.acknowledgedBy = "source"
    record.isFirstAtSource = true
    source.changed()
    yield* Effect.sleep(random.between(pauseMs / 2, pauseMs) * swarm.pace)
  }
  yield* produceInMeridian(user, topic, swarm.has("switched-producer") ? session : undefined)
})

const runTransactions = Effect.fnUntraced(function* (user: SwarmUser) {
  const { swarm, random } = user
  const [protocol, timeoutMs] = [random.pick([1, 2] as const), random.pick(DELIVERY_TIMEOUTS_MS)]
  for (let session: Session | undefined; !swarm.isOver;) {
    session ??= new Session(yield* initialize(user, timeoutMs))
    session = yield* within(user, timeoutMs, runTransaction(user, session, protocol))
    yield* Effect.sleep(random.between(0, 300) * swarm.pace)
  }
})

/** Returns the session for the next transaction, or undefined after an error. */
const runTransaction = Effect.fnUntraced(function* (
  user: SwarmUser,
  session: Session,
  protocol: 1 | 2
): Effect.fn.Return<Session | undefined> {
  const { swarm, random, name } = user
  const [{ model }, { identity }] = [swarm, session]
  const transaction: SentTransaction = { records: [], outcome: "aborted" }
  model.transactions.set(identity.producerId, transaction)
  // Sometimes the application tries a topic that it should not use yet.
  const usable = swarm.topics.filter((topic) => model.owners.get(topic) !== "source" || random.chance(0.1))
  for (const topic of random.sample(usable, random.whole(2, 3))) {
    const record = model.newRecord(user, pickPartition(user, topic), "transactional", transaction)
    if (protocol === 1 && (yield* addPartition(user, identity, topic, record.partition)) !== errorCodes.NONE)
      return undefined
    const producer = { ...session.next(record), isTransactional: true }
    if (!(yield* write(user, { record, producer }, protocol === 2 ? 12 : 11))) return undefined
  }
  const committed = random.chance(0.8)
  if (committed) transaction.outcome = "unknown"
  const { errorCode, response } = yield* call(user, {
    api: EndTxn,
    version: protocol === 2 ? 5 : 3,
    body: { transactionalId: name, ...identity, committed },
    errorOf: (each) => each.errorCode
  })
  if (errorCode !== errorCodes.NONE) return undefined
  if (committed) transaction.outcome = "committed"
  return protocol === 2 ? new Session(response) : session
})
