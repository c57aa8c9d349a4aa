/**
 * DeleteRecords (key 21), v0-2.
 *
 * Advances the log start of partitions. The offset -1 means the high watermark after a log barrier. The response has
 * the new log start, or the old one if that is higher. An offset above the high watermark or below -1 gets
 * OFFSET_OUT_OF_RANGE. A topic whose only cleanup policy is compact gets POLICY_VIOLATION, and so does an offset
 * above the start of a snapshot's range. If a partition is listed twice, its last offset wins, as in Kafka.
 *
 * Clients stop seeing the records at once, and garbage collection deletes the bytes later. There are no replicas to
 * wait for, so the request's timeout is ignored.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { isInternalTopic } from "#core/model/internal-topics.ts"
import { limits } from "#core/model/limits.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { mirrorProblem } from "#core/log/features/ownership/topic-ownership.ts"
import { awaitFed, deletesUnfed } from "../topics/mirrored-topics.ts"
import { readBytePosition } from "#core/fetch/run-lookup.ts"
import { brokerConfigsOf } from "../topics/resource-configs.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED, errorOfCommand } from "#core/log/kafka-error.ts"
import { type Certainty, confirmState, findPartitionByName } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/rules/acl.ts"
import { auditItems } from "#core/security/authorization/change-audit.ts"
import { type DeleteRecordsResult, type LogStart } from "#core/log/features/topics/format.ts"

const HIGH_WATERMARK = -1

interface PartitionResponse {
  readonly partitionIndex: number
  lowWatermark: number
  errorCode: number
}

/** A new log start, and the response to fill in. */
interface LogStartChange {
  readonly start: LogStart
  readonly response: PartitionResponse
}

/** A new log start whose byte position has not been looked up yet. */
interface Found {
  readonly state: PartitionState
  readonly offset: number
  readonly response: PartitionResponse
}

const resolveLogStart = (services: AgentServices, found: Found): Effect.Effect<LogStartChange | undefined> => {
  const { state, offset, response } = found
  const { topic, partition } = state
  if (deletesUnfed(services.log.state, { state, offset })) {
    response.errorCode = errorCodes.POLICY_VIOLATION
    return Effect.undefined
  }
  return Effect.match(readBytePosition(services.pages, state, offset), {
    onFailure: () => {
      response.errorCode = errorCodes.KAFKA_STORAGE_ERROR
      return undefined
    },
    onSuccess: (position) => ({ start: { topicId: topic.topicId, partition, offset, position }, response })
  })
}

const check = (
  services: AgentServices,
  state: PartitionState | number,
  requested: number,
  certainty: Certainty
): number => {
  if (typeof state === "number") return state
  if (isInternalTopic(state.topic.name)) return errorCodes.INVALID_TOPIC_EXCEPTION
  if (mirrorProblem(state.topic) !== undefined) return errorCodes.POLICY_VIOLATION
  if (certainty === "unconfirmed") return ERROR_UNCONFIRMED
  const defaults = brokerConfigsOf(services)
  if (!effectiveTopicConfig(state.topic.configs, defaults).isDeletedFrom) return errorCodes.POLICY_VIOLATION
  const offset = requested === HIGH_WATERMARK ? state.highWatermark : requested
  return offset < 0 || offset > state.highWatermark ? errorCodes.OFFSET_OUT_OF_RANGE : errorCodes.NONE
}

const RESULTS: Readonly<Record<DeleteRecordsResult["starts"][number]["result"], number>> = {
  deleted: errorCodes.NONE,
  unknown: errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
  beyond: errorCodes.OFFSET_OUT_OF_RANGE,
  "in-snapshot": errorCodes.POLICY_VIOLATION
}

const move = (services: AgentServices, some: ReadonlyArray<LogStartChange>): Effect.Effect<void> =>
  Effect.match(services.log.submit({ kind: "delete-records", starts: some.map(({ start }) => start) }), {
    onFailure: (error) => {
      for (const { response } of some) response.errorCode = errorOfCommand(error)
    },
    onSuccess: ({ starts }) => {
      for (const [index, { response }] of some.entries()) {
        const { result, logStartOffset } = starts[index]!
        response.errorCode = RESULTS[result]
        if (result === "deleted") response.lowWatermark = logStartOffset
      }
    }
  })

export const deleteRecords = defineHandler(DeleteRecords, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* (request, context, access) {
    const { state: logState } = services.log
    const certainty = yield* confirmState(services.log)
    const found: Array<Found> = []
    const topics = request.topics.map(({ name, partitions }) => {
      const isAllowed = access.authorize("Delete", topicResource(name))
      const offsets = new Map(partitions.map(({ partitionIndex, offset }) => [partitionIndex, offset]))
      const responses = Array.from(offsets, ([partitionIndex, offset]) => {
        const state = isAllowed
          ? findPartitionByName(logState, name, partitionIndex, certainty)
          : errorCodes.TOPIC_AUTHORIZATION_FAILED
        const response = { partitionIndex, lowWatermark: -1, errorCode: check(services, state, offset, certainty) }
        if (typeof state !== "number" && response.errorCode === errorCodes.NONE)
          found.push({ state, offset: offset === HIGH_WATERMARK ? state.highWatermark : offset, response })
        return response
      })
      return { name, partitions: responses }
    })
    yield* auditItems("audit.delete_records", context, found, (some) => ({
      partitions: some.map(({ state: { topic, partition }, offset }) => ({ topic: topic.name, partition, offset }))
    }))
    yield* awaitFed(services.log, found)
    const starts = yield* Effect.forEach(found, (each) => resolveLogStart(services, each), {
      concurrency: limits.indexPageReadsInFlight
    })
    const requested = starts.filter((start) => start !== undefined)
    for (const some of chunksOf(requested, limits.logStartsPerCommand)) yield* move(services, some)
    return { topics }
  })
)
