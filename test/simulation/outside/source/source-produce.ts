/**
 * Produce requests at a broker of the simulated source.
 *
 * The leader appends a batch at once, and responds when the batch is replicated. Until then readers do not see the
 * batch, and it can be lost with its leader. A request takes effect even if its client has closed the connection.
 */
import { Effect } from "effect"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { CheckFailed } from "../../engine/check-failed.ts"
import { type Caller, type SourceBroker } from "./source-broker.ts"
import { type SourceFault } from "./source-faults.ts"
import { type SourceLog } from "./source-log.ts"

interface Outcome {
  readonly errorCode: number
  readonly baseOffset: number
}

interface Write {
  readonly broker: SourceBroker
  readonly clientId: string
  readonly fault: SourceFault | undefined
  readonly deadlineMs: number
}

const ACKS_ALL = -1
const REPLICATION_MS = [0.5, 5] as const
const DELAY_MS = [100, 12_000] as const
const ERRORS_AFTER_APPEND = [
  errorCodes.NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  errorCodes.NOT_LEADER_OR_FOLLOWER,
  errorCodes.REQUEST_TIMED_OUT
]

export const produce = Effect.fnUntraced(function* (
  broker: SourceBroker,
  { acks, timeoutMs, topicData }: RequestOf<typeof Produce>,
  { clientId, disconnect }: Caller
): Effect.fn.Return<ResponseInput<typeof Produce>> {
  const { source, process } = broker
  const { world, random } = process
  if (acks !== ACKS_ALL) world.fail("contract", "a write to the source does not wait for its replicas", { clientId })
  const fault = source.faults.draw(random, { caller: clientId, operation: "produce" })
  if (fault !== undefined) source.count(`source: fault ${fault}`)
  if (fault === "late") yield* Effect.sleep(source.drawDelay(...DELAY_MS))
  const write = { broker, clientId, fault, deadlineMs: world.nowMs + timeoutMs }
  const appended = topicData.map(({ name, topicId, partitionData }) => {
    const topic = name || (source.topics.values().find((each) => each.topicId === topicId)?.name ?? "")
    const outcomes = partitionData.map(({ index, records }) =>
      Effect.map(append(write, topic, index, records!), (outcome) => ({ index, ...outcome }))
    )
    return Effect.map(Effect.all(outcomes), (partitionResponses) => ({ name, topicId, partitionResponses }))
  })
  const responses = yield* Effect.all(appended)
  if (fault === "response-lost") disconnect()
  return { responses }
})

const failure = (errorCode: number): Outcome => ({ errorCode, baseOffset: -1 })

/** Appends the batch during the call. The returned effect waits for its replication. */
const append = (write: Write, topic: string, partition: number, batch: Buffer): Effect.Effect<Outcome> => {
  const { broker, clientId, fault } = write
  const { source, process } = broker
  if (source.unwritable.has(topic)) return Effect.succeed(failure(errorCodes.TOPIC_AUTHORIZATION_FAILED))
  const log = broker.leads(topic, partition)
  if (typeof log === "number") return Effect.succeed(failure(log))
  if (fault === "leader-moves") source.moveLeader(log)
  if (log.leader !== broker.nodeId) return Effect.succeed(failure(errorCodes.NOT_LEADER_OR_FOLLOWER))
  if (fault === "refused") return Effect.succeed(failure(errorCodes.NOT_ENOUGH_REPLICAS))
  if (!isValid(batch)) {
    throw new CheckFailed("contract", "Kafka would reject a batch as invalid", { clientId, partition: log.name })
  }
  const verdict = log.producers.check(batch)
  const result = verdict.kind === "rejected" ? errorName(verdict.errorCode) : verdict.kind
  const sequence = batchHeader.baseSequence(batch, 0)
  const isNew = verdict.kind === "next" || verdict.kind === "unknown producer"
  process.world.trace.add(
    process.name,
    () =>
      `${clientId} writes ${batchHeader.recordCount(batch, 0)} records to ${log.name} at ${log.nextOffset}, ` +
      `producer ${batchHeader.producerId(batch, 0)}, sequence ${sequence}: ${result}${fault ? `, ${fault}` : ""}`
  )
  if (!isNew || (verdict.kind === "unknown producer" && sequence > 0)) source.count(`source: ${result}`)
  if (verdict.kind === "rejected") return Effect.succeed(failure(verdict.errorCode))
  if (verdict.kind === "duplicate") return awaitReplication(write, log, verdict.baseOffset)
  const { baseOffset } = log.accept(batch, clientId)
  source.replicate(
    log,
    fault === "slow-replication" ? source.drawDelay(...DELAY_MS) : process.random.between(...REPLICATION_MS)
  )
  return awaitReplication(write, log, baseOffset)
}

const awaitReplication = Effect.fnUntraced(function* (
  { broker, fault, deadlineMs }: Write,
  log: SourceLog,
  baseOffset: number
): Effect.fn.Return<Outcome> {
  const { world, random } = broker.process
  const batch = log.batches.findLast((each) => each.baseOffset === baseOffset)
  if (fault === "failed-after") return failure(random.pick(ERRORS_AFTER_APPEND))
  for (;;) {
    broker.news.closeUnsafe()
    if (log.leader !== broker.nodeId || !log.batches.includes(batch!)) return failure(errorCodes.NOT_LEADER_OR_FOLLOWER)
    if (log.highWatermark > baseOffset) return { errorCode: errorCodes.NONE, baseOffset }
    if (world.nowMs >= deadlineMs) return failure(errorCodes.REQUEST_TIMED_OUT)
    yield* Effect.timeoutOption(broker.news.await, deadlineMs - world.nowMs)
  }
})

/** Kafka accepts one intact batch for each partition, with consecutive offsets from 0 on. */
const isValid = (batch: Buffer): boolean =>
  batchHeader.batchBytes(batch, 0) === batch.length &&
  batchHeader.computeCrc(batch, 0) === batchHeader.crc(batch, 0) &&
  batchHeader.baseOffset(batch, 0) === 0 &&
  batchHeader.recordCount(batch, 0) === batchHeader.lastOffsetDelta(batch, 0) + 1 &&
  !batchHeader.isControl(batch, 0) &&
  !batchHeader.isTransactional(batch, 0)
