/**
 * A small model of Kafka's Java producer.
 *
 * An idempotent producer has at most five requests in flight on one connection. A batch keeps its sequence across
 * retries. A retry precedes all later batches of its partition, and is sent only when all earlier ones are
 * acknowledged. OUT_OF_ORDER_SEQUENCE_NUMBER is fatal only for the first unacknowledged batch. A fatal error fails the
 * simulation, because a client that follows the protocol must never get one. DUPLICATE_SEQUENCE_NUMBER acknowledges the
 * records without an offset.
 *
 * The producer sometimes sends batches that a correct client would not, which must do no harm (old-batches.ts).
 *
 * A plain producer works the same way without a producer id. Its retries may duplicate records, but each attempt is in
 * the log at most once.
 */
import { Effect } from "effect"
import { BASE_MIN } from "#core/log/state/producer-id-ranges.ts"
import { clientOfRequest } from "#core/model/client-libraries.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { RequestOrder } from "../checkers/request-order.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { recordKeyOf } from "../placements/residency.ts"
import { type Actor, guarded, RETRY_MS_MAX, RETRY_MS_MIN } from "./actor.ts"
import { type Session } from "./client.ts"
import { followLeader } from "./leaders.ts"
import { type OldBatch, OldBatches } from "./old-batches.ts"
import { encodePayload, nameText, type RecordName } from "./payload.ts"

export interface ProducerOptions {
  /** Identifies the producer in payloads. */
  readonly index: number
  readonly isIdempotent: boolean
  /**
   * Behaves like librdkafka up to 2.0. A batch with an unknown outcome counts as appended, so an out-of-order error for
   * the next batch is fatal. A failed batch is retried only when its partition has no request in flight.
   */
  readonly countsUnknown: boolean
  /**
   * Every attempt of a batch has the same records, as with real clients. Otherwise the records show the number of the
   * attempt.
   */
  readonly repeatsRecords?: boolean
  /**
   * A mirror's source may have issued the same producer id. Only a batch with the same timestamps then counts as a
   * retry.
   */
  readonly mayShareId?: boolean
  /** The topic's writes may be forwarded to Kafka, which recognizes only the last five batches of a producer. */
  readonly mayBeForwarded?: true
  /** The probability that an idle producer gets a new producer id before its next batch. */
  readonly restartChance?: number
  /** The probability that an idempotent producer retries its last batch as if the acknowledgement had been lost. */
  readonly resendChance?: number
  readonly topic: string
  readonly partitions: number
  readonly codec: number
  readonly payloadBytesMax: number
  /** The average pause between batches. */
  readonly pauseMs: number
  readonly requestTimeoutMs: number
  readonly acks: -1 | 0 | 1
  /** The version of Produce. From version 13 on, requests identify topics by id. */
  readonly version: number
}

/** Kafka's limit for idempotent producers. */
const IN_FLIGHT_MAX = 5
const BATCHES_WAITING_MAX = 12
const ANSWER_READ_LATE_MS = 100
/**
 * The probability that an idle producer gets a new id. The first batches of an id are the most likely to expose bugs.
 */
const BEGIN_ANEW_CHANCE = 0.15
/** The probability that a new producer id starts at a sequence other than 0, which a partition must accept. */
const BEGIN_ELSEWHERE_CHANCE = 0.3
const SEQUENCES = 2 ** 31
/** The probability that an old batch is sent along with a new one. */
const OLD_BATCH_CHANCE = 0.08
/** The placeholder for the response to a request with acks=0. */
const NO_ANSWER = { responses: [] } as never as ResponseOf<typeof Produce>

export interface Batch {
  readonly producerId: number
  readonly partition: number
  readonly baseSequence: number
  readonly numbers: ReadonlyArray<number>
  readonly payloadBytes: number
  readonly createdAtMs: number
  attempts: number
  state: "waiting" | "sent"
  /** Whether the last attempt may have been appended. */
  isUnknown: boolean
  notBeforeMs: number
}

interface State {
  readonly actor: Actor
  readonly options: ProducerOptions
  producerId: number
  nextNumber: number
  /** The unacknowledged batches of each partition, in order. */
  readonly queues: Array<Array<Batch>>
  readonly nextSequence: Array<number>
  readonly old: OldBatches
  inFlight: number
  /** The session that the last request was sent on. */
  session: Session | undefined
  readonly requestOrder: RequestOrder
}

export const produce = Effect.fnUntraced(function* (actor: Actor, planned: ProducerOptions) {
  // Agents compare such retries with their originals, so the records must not show the attempt.
  const isCompared =
    planned.mayShareId === true || clientOfRequest("Produce", planned.version).traits.has("reusesSequences")
  const options = planned.isIdempotent && isCompared ? { ...planned, repeatsRecords: true } : planned
  actor.acknowledgements.register(options)
  const state: State = {
    actor,
    options,
    producerId: -1,
    nextNumber: 0,
    queues: Array.from({ length: options.partitions }, () => []),
    nextSequence: Array.from({ length: options.partitions }, () => 0),
    old: new OldBatches(),
    inFlight: 0,
    session: undefined,
    requestOrder: new RequestOrder()
  }
  if (options.isIdempotent) state.producerId = yield* initProducerId(actor)
  let nextBatchMs = 0
  while (true) {
    const { world } = actor
    const waiting = state.queues.reduce((sum, queue) => sum + queue.length, 0)
    if (actor.isOver() && waiting === 0) return
    if (!actor.isOver() && world.nowMs >= nextBatchMs && waiting < BATCHES_WAITING_MAX) {
      if (options.isIdempotent && waiting === 0 && actor.random.chance(options.restartChance ?? BEGIN_ANEW_CHANCE))
        yield* beginAnew(state)
      makeBatch(state)
      if (options.isIdempotent && actor.random.chance(OLD_BATCH_CHANCE)) yield* sendOld(state)
      // Without a pause, batches come in bursts.
      if (actor.random.chance(0.6)) nextBatchMs = world.nowMs + actor.random.between(0, 2 * options.pauseMs)
      continue
    }
    if (actor.isOver() && hasLostOffsets(state) && actor.random.chance(OLD_BATCH_CHANCE)) yield* sendOld(state)
    yield* sendWhatMay(state)
    yield* Effect.sleep(5)
  }
})

const hasLostOffsets = ({ actor, options }: State): boolean =>
  actor.truth.topicNamed(options.topic)?.partitions.some(({ lostOffsets }) => lostOffsets.size > 0) === true

const initProducerId = Effect.fnUntraced(function* (actor: Actor) {
  while (true) {
    const asked = yield* Effect.result(
      actor.client.ask(InitProducerId, 4, { transactionalId: null, transactionTimeoutMs: 60_000 })
    )
    if (asked._tag === "Success" && asked.success.answer.errorCode === errorCodes.NONE) {
      const { producerId } = asked.success.answer
      actor.acknowledgements.producerId(producerId, actor.name)
      return producerId
    }
    yield* Effect.sleep(actor.random.between(RETRY_MS_MIN, RETRY_MS_MAX))
  }
})

/** Gets a new producer id, as a restarted client does. */
const beginAnew = Effect.fnUntraced(function* (state: State) {
  state.producerId = yield* initProducerId(state.actor)
  state.old.beginAnew()
  const { random } = state.actor
  for (const partition of state.nextSequence.keys()) {
    const first = random.chance(0.5) ? random.whole(1, 40) : SEQUENCES - random.whole(1, 40)
    state.nextSequence[partition] = random.chance(BEGIN_ELSEWHERE_CHANCE) ? first : 0
  }
})

const makeBatch = (state: State): void => {
  const { actor, options } = state
  const partition = actor.random.below(options.partitions)
  const count = Math.floor(actor.random.magnitude(1, 8))
  const baseSequence = state.nextSequence[partition]!
  state.nextSequence[partition] = (baseSequence + count) % SEQUENCES
  const batch = newBatch(state, partition, baseSequence, count)
  state.queues[partition]!.push(batch)
  state.old.made(batch)
}

const newBatch = (state: State, partition: number, baseSequence: number, count: number): Batch => {
  const { actor, options, producerId } = state
  const numbers = Array.from({ length: count }, () => state.nextNumber++)
  const payloadBytes = Math.floor(actor.random.magnitude(8, options.payloadBytesMax))
  return {
    producerId,
    partition,
    baseSequence,
    numbers,
    payloadBytes,
    createdAtMs: actor.client.process.clock.currentTimeMillisUnsafe(),
    attempts: 0,
    state: "waiting",
    isUnknown: false,
    notBeforeMs: 0
  }
}

/**
 * A retry may be sent only at the head of its queue. A first attempt may be sent once all earlier batches are in
 * flight.
 */
const maySend = (state: State, queue: ReadonlyArray<Batch>, index: number): boolean => {
  const batch = queue[index]!
  if (batch.state === "sent" || batch.notBeforeMs > state.actor.world.nowMs) return false
  if (batch.attempts > 0) return index === 0 && !(state.options.countsUnknown && queue.some(isUnderWay))
  for (let before = 0; before < index; before++) if (queue[before]!.state !== "sent") return false
  return true
}

const isUnderWay = (batch: Batch): boolean => batch.state === "sent"

/** A batch and the partition's batches that are not acknowledged. */
interface Sendable {
  readonly queue: Array<Batch>
  readonly batch: Batch
}

/** Picks the batches of the next request, at most one for each partition. Half of the requests get only one batch. */
const nextRequest = (state: State): ReadonlyArray<Sendable> => {
  const sendable: Array<Sendable> = []
  for (const queue of state.queues) {
    const index = queue.findIndex((_, at) => maySend(state, queue, at))
    if (index >= 0) sendable.push({ queue, batch: queue[index]! })
  }
  return state.actor.random.chance(0.5) ? sendable : sendable.slice(0, 1)
}

/**
 * Returns whether the producer may send on this session. With `countsUnknown`, it waits for its requests in flight before
 * it moves to another agent. Old batches must wait too, or they could keep a request in flight forever.
 */
const tryMoveTo = (state: State, session: Session): boolean => {
  if (state.options.countsUnknown && state.inFlight > 0 && session !== state.session) return false
  state.session = session
  return true
}

const sendWhatMay = Effect.fnUntraced(function* (state: State) {
  const { client, random } = state.actor
  while (state.inFlight < IN_FLIGHT_MAX) {
    if (nextRequest(state).length === 0) return
    const opened = yield* Effect.result(client.session)
    if (opened._tag === "Failure") {
      yield* Effect.sleep(random.between(RETRY_MS_MIN, RETRY_MS_MAX))
      return
    }
    if (!tryMoveTo(state, opened.success)) return
    // The sendable batches may have changed while the connection was being opened.
    const request = nextRequest(state)
    if (request.length === 0) return
    for (const { batch } of request) {
      batch.state = "sent"
      batch.attempts++
    }
    state.inFlight++
    yield* Effect.forkChild(guarded(state.actor, send(state, request, opened.success)), { startImmediately: true })
  }
})

const recordsOf = ({ options }: State, batch: Batch): ReadonlyArray<RecordName> => {
  const attempt = options.repeatsRecords === true ? 0 : batch.attempts
  return batch.numbers.map((number) => ({ producer: options.index, number, attempt }))
}

const bytesOf = (state: State, batch: Batch, records: ReadonlyArray<RecordName>): Buffer => {
  const { actor, options } = state
  const { producerId } = batch
  const key = recordKeyOf(actor.truth.topicNamed(options.topic)!)
  return buildBatch({
    records: records.map((record) => ({ key, value: encodePayload(record, batch.payloadBytes) })),
    timestampMs: options.mayShareId === true ? batch.createdAtMs : actor.client.process.clock.currentTimeMillisUnsafe(),
    codec: options.codec,
    ...(options.isIdempotent ? { producerId, producerEpoch: 0, baseSequence: batch.baseSequence } : {})
  })
}

interface Sent {
  readonly batch: Batch
  readonly records: ReadonlyArray<RecordName>
}

const ask = (state: State, sent: ReadonlyArray<Sent>, session: Session) => {
  const { actor, options } = state
  const { topic, acks, version } = options
  const body = {
    transactionalId: null,
    acks,
    timeoutMs: 30_000,
    topicData: [
      {
        name: topic,
        topicId: actor.truth.topicNamed(topic)!.topicId,
        partitionData: sent.map(({ batch, records }) => ({
          index: batch.partition,
          records: bytesOf(state, batch, records)
        }))
      }
    ]
  }
  return acks === 0
    ? Effect.as(actor.client.send(session, Produce, version, body), NO_ANSWER)
    : actor.client.request(session, Produce, version, body)
}

const send = Effect.fnUntraced(function* (state: State, request: ReadonlyArray<Sendable>, session: Session) {
  const { actor } = state
  const sent = request.map((each) => ({ ...each, records: recordsOf(state, each.batch) }))
  const acknowledged = state.requestOrder.sending(session.connection)
  const outcome = yield* Effect.result(ask(state, sent, session))
  // The client reads the response late, and keeps sending in the meantime.
  if (state.options.countsUnknown) yield* Effect.sleep(ANSWER_READ_LATE_MS)
  state.inFlight--
  for (const { batch } of request) batch.state = "waiting"
  if (outcome._tag === "Failure") {
    for (const { batch } of request) {
      batch.isUnknown = true
      again(state, batch)
    }
    return
  }
  if (outcome.success === NO_ANSWER) {
    // With acks=0, a batch is never retried.
    for (const { queue, batch } of request) queue.splice(queue.indexOf(batch), 1)
    return
  }
  const answers = outcome.success.responses[0]!.partitionResponses
  let isAnyRefused = false
  for (const each of sent) {
    const answer = answers.find(({ index }) => index === each.batch.partition)!
    // The retry of an idempotent batch gets the offset of its first attempt.
    if (answer.errorCode === errorCodes.NONE && !state.options.isIdempotent)
      acknowledged(answer.index, answer.baseOffset)
    if (!take(state, each, { agent: session.agent, ...answer })) isAnyRefused = true
  }
  // A real client would refresh its metadata now, and might then move to another agent.
  const sentAway = answers.find(({ errorCode }) => errorCode === errorCodes.NOT_LEADER_OR_FOLLOWER)
  if (sentAway !== undefined)
    yield* followLeader(actor, session, actor.truth.partition(state.options.topic, sentAway.index)!)
  else if (isAnyRefused && actor.random.chance(0.3)) yield* actor.client.leave(session)
})

/** Sends an old batch or one before the first sequence, outside of the order that the protocol requires. */
const sendOld = Effect.fnUntraced(function* (state: State) {
  const { actor, old } = state
  const picked = old.pick(actor.random)
  if (picked === undefined || state.inFlight >= IN_FLIGHT_MAX) return
  const opened = yield* Effect.result(actor.client.session)
  if (opened._tag === "Failure" || !tryMoveTo(state, opened.success)) return
  const batch =
    picked.kind === "again"
      ? picked.batch
      : newBatch(state, picked.partition, (picked.firstSequence + SEQUENCES - picked.before) % SEQUENCES, picked.count)
  if (picked.kind === "before") actor.acknowledgements.noteStray(recordsOf(state, batch))
  batch.attempts++
  state.inFlight++
  const sending = takeOld(state, picked.kind, { batch, records: recordsOf(state, batch) }, opened.success)
  yield* Effect.forkChild(guarded(actor, sending), { startImmediately: true })
})

/** Sends an old batch, and checks the response. The batch was either appended once already, or must never be. */
const takeOld = Effect.fnUntraced(function* (state: State, kind: OldBatch["kind"], sent: Sent, session: Session) {
  const { batch, records } = sent
  const outcome = yield* Effect.result(ask(state, [sent], session))
  // The client reads the response late, and keeps sending in the meantime.
  if (state.options.countsUnknown) yield* Effect.sleep(ANSWER_READ_LATE_MS)
  state.inFlight--
  if (outcome._tag === "Failure" || outcome.success === NO_ANSWER) return
  const answer = { agent: session.agent, ...outcome.success.responses[0]!.partitionResponses[0]! }
  if (isAcknowledged(state, sent, answer)) return
  const { errorCode } = answer
  if (SURELY_REFUSED.has(errorCode)) state.actor.acknowledgements.refuse(records)
  const isForgotten = state.options.mayBeForwarded === true && errorCode === errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER
  if (reportsLoss(state, batch, errorCode)) return
  if (kind === "again" && !RETRIABLE.has(errorCode) && !isForgotten) throw fenced(state, batch, answer)
})

interface Answered {
  readonly agent: string
  readonly errorCode: number
  readonly baseOffset: number
}

/** Returns whether the response acknowledges the batch, and if so reports that to the checkers. */
const isAcknowledged = (state: State, { batch, records }: Sent, { agent, errorCode, baseOffset }: Answered) => {
  const { actor, options } = state
  const { topic, isIdempotent } = options
  const { partition } = batch
  actor.world.trace.add(
    actor.name,
    () =>
      `${agent} answers ${topic}/${partition} ${nameText(records[0]!)} and ${records.length - 1} more: ` +
      `${errorName(errorCode)} ${baseOffset}`
  )
  if (errorCode === errorCodes.NONE) {
    actor.acknowledgements.acknowledge({ topic, partition, baseOffset }, records)
    return true
  }
  if (errorCode !== errorCodes.DUPLICATE_SEQUENCE_NUMBER || !isIdempotent) return false
  actor.acknowledgements.acknowledgeWithoutOffset({ topic, partition }, records)
  return true
}

/** Handles the response for a batch, and returns whether the batch was acknowledged. */
const take = (state: State, sent: Sendable & Sent, answer: Answered): boolean => {
  const { queue, batch, records } = sent
  const { errorCode } = answer
  if (isAcknowledged(state, sent, answer)) {
    const { resendChance = 0 } = state.options
    if (resendChance > 0 && queue.length === 1 && state.actor.random.chance(resendChance)) return true
    queue.splice(queue.indexOf(batch), 1)
    if (state.options.isIdempotent) state.old.add(batch)
    return true
  }
  if (SURELY_REFUSED.has(errorCode)) state.actor.acknowledgements.refuse(records)
  if (batch === queue[0] && batch.attempts > 1 && reportsLoss(state, batch, errorCode)) {
    queue.shift()
    return false
  }
  if (isFatal(state, { queue, batch }, errorCode)) throw fenced(state, batch, answer)
  batch.isUnknown = !SURELY_REFUSED.has(errorCode)
  again(state, batch)
  return false
}

/**
 * Returns whether the manual allows this refusal of a retry. Either its original was abandoned, which
 * checkers/batch-results.ts verifies, or the agent must compare it with an original that has been deleted.
 */
const reportsLoss = ({ actor, options }: State, batch: Batch, errorCode: number): boolean => {
  const partition = actor.truth.partition(options.topic, batch.partition)
  const original = partition?.producers.get(batch.producerId)?.find((each) => each.baseSequence === batch.baseSequence)
  if (partition === undefined || original === undefined) return false
  if (errorCode === errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER) return partition.lostOffsets.size > 0
  const isCompared = options.mayShareId === true && batch.producerId < BASE_MIN
  return errorCode === errorCodes.POLICY_VIOLATION && isCompared && original.baseOffset < partition.logStartOffset
}

const fenced = ({ options }: State, batch: Batch, { agent, errorCode }: Answered): CheckFailed =>
  new CheckFailed("fenced", `an idempotent producer is told ${errorName(errorCode)}`, {
    producer: options.index,
    partition: `${options.topic}/${batch.partition}`,
    baseSequence: batch.baseSequence,
    agent
  })

const again = (state: State, batch: Batch): void => {
  const { world, random } = state.actor
  batch.notBeforeMs = world.nowMs + random.between(RETRY_MS_MIN, RETRY_MS_MAX)
}

/** The errors which guarantee that this attempt was not appended, and never will be. */
const SURELY_REFUSED: ReadonlySet<number> = new Set([
  errorCodes.NOT_ENOUGH_REPLICAS,
  errorCodes.LEADER_NOT_AVAILABLE,
  errorCodes.NOT_LEADER_OR_FOLLOWER,
  errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
  errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER
])

const RETRIABLE: ReadonlySet<number> = new Set([
  errorCodes.NOT_ENOUGH_REPLICAS,
  errorCodes.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  errorCodes.LEADER_NOT_AVAILABLE,
  errorCodes.NOT_LEADER_OR_FOLLOWER,
  errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
  errorCodes.REQUEST_TIMED_OUT,
  errorCodes.KAFKA_STORAGE_ERROR
])

/** As in the Java client, an out-of-order error is not fatal while an earlier batch is unacknowledged. */
const isFatal = ({ options }: State, { queue, batch }: Sendable, errorCode: number): boolean => {
  if (errorCode !== errorCodes.OUT_OF_ORDER_SEQUENCE_NUMBER) return !RETRIABLE.has(errorCode)
  const isBehind = (before: Batch): boolean =>
    !(options.countsUnknown && before.isUnknown && before.state === "waiting")
  return !queue.slice(0, queue.indexOf(batch)).some(isBehind)
}
