/**
 * ListOffsets (key 2), v0-11.
 *
 * The timestamp selects what is returned:
 * - -1 (latest): the high watermark after a log barrier, which includes records acknowledged in any region. With
 *   read_committed it is the last stable offset.
 * - -2 (earliest) and -4 (earliest local, v8+): the log start.
 * - -3 (v7+): the offset and timestamp of the record with the largest timestamp.
 * - -5 (v9+) and -6 (v11+): (-1, -1), because there is no tiered storage.
 * - 0 or more: the first record with at least this timestamp, or (-1, -1) without an error if there is none.
 *
 * v0 lists the boundaries of log segments up to the timestamp, newest first. A partition has no such segments, so the
 * list has the offset that v1 returns, or the high watermark if there is none, and then the log start.
 *
 * With read_committed, a search by timestamp returns (-1, -1) if its record is not below the last stable offset.
 * A search reads records, so it gets NOT_LEADER_OR_FOLLOWER if the topic is pinned to another region.
 *
 * While the database is unavailable, the log state may be stale. The handler then returns only the results that later
 * records cannot change: the log start, and a record that a search by timestamp has found.
 *
 * A special timestamp that the request's version does not define gets UNSUPPORTED_VERSION. A partition that is listed
 * twice gets a single INVALID_REQUEST, as in Kafka.
 */
import { Effect } from "effect"
import { type Client } from "#core/model/client-libraries.ts"
import { LOG_EPOCH, NO_EPOCH } from "#core/model/leader-epoch.ts"
import { omitsOffsetEpochs } from "../topics/offset-epochs.ts"
import { isForeignTopic } from "#core/model/topic-placement.ts"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { lastStableOffsetOf } from "#core/log/state/transaction-log.ts"
import { type Int64 } from "#core/model/int64.ts"
import { limits } from "#core/model/limits.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type AgentServices, defineHandler, PER_RESOURCE } from "../handler.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"
import { firstAtOrAfter, NOT_FOUND, withLargestTimestamp, withRunPermits } from "#core/fetch/timestamp-search.ts"
import { type Certainty, checkLeaderEpoch, confirmState, findPartitionByName } from "#core/server/topic-lookup.ts"
import { topicResource } from "#core/security/rules/acl.ts"

type PartitionRequest = RequestOf<typeof ListOffsets>["topics"][number]["partitions"][number]
type PartitionResponse = ResponseInput<typeof ListOffsets>["topics"][number]["partitions"][number]

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4
const LATEST_TIERED = -5
const EARLIEST_PENDING_UPLOAD = -6

/** The first version that supports each special timestamp. */
const SINCE: ReadonlyMap<Int64, number> = new Map([
  [LATEST, 0],
  [EARLIEST, 0],
  [MAX_TIMESTAMP, 7],
  [EARLIEST_LOCAL, 8],
  [LATEST_TIERED, 9],
  [EARLIEST_PENDING_UPLOAD, 11]
])

const isOffered = (timestamp: Int64, apiVersion: number): boolean =>
  timestamp >= 0 || apiVersion >= (SINCE.get(timestamp) ?? Number.POSITIVE_INFINITY)

const dependsOnEnd = (timestamp: Int64): boolean =>
  timestamp < 0 && timestamp !== EARLIEST && timestamp !== EARLIEST_LOCAL

const READ_COMMITTED = 1

const find = (services: AgentServices, state: PartitionState, timestamp: Int64, isolationLevel: number) => {
  const endOffset = (): number => (isolationLevel === READ_COMMITTED ? lastStableOffsetOf(state) : state.highWatermark)
  const ifReadable = (found: typeof NOT_FOUND) => (found.offset < endOffset() ? found : NOT_FOUND)
  switch (timestamp) {
    case LATEST:
      return Effect.succeed({ offset: endOffset(), timestampMs: -1 })
    case EARLIEST:
    case EARLIEST_LOCAL:
      return Effect.succeed({ offset: state.logStartOffset, timestampMs: -1 })
    case LATEST_TIERED:
    case EARLIEST_PENDING_UPLOAD:
      return Effect.succeed(NOT_FOUND)
    case MAX_TIMESTAMP:
      return Effect.map(withLargestTimestamp(services, state), ifReadable)
    default:
      return Effect.map(firstAtOrAfter(services, state, timestamp), ifReadable)
  }
}

const refused = (partitionIndex: number, errorCode: number): PartitionResponse => ({
  partitionIndex,
  errorCode,
  timestamp: -1,
  offset: -1,
  leaderEpoch: -1
})

const buildPartitionResponse = (
  services: AgentServices,
  name: string,
  requested: PartitionRequest,
  options: {
    readonly apiVersion: number
    readonly client: Client
    readonly certainty: Certainty
    readonly isolationLevel: number
  }
): Effect.Effect<PartitionResponse> => {
  const { partitionIndex, timestamp } = requested
  const refuse = (errorCode: number) => Effect.succeed(refused(partitionIndex, errorCode))
  const state = findPartitionByName(services.log.state, name, partitionIndex, options.certainty)
  if (typeof state === "number") return refuse(state)
  if (!isOffered(timestamp, options.apiVersion)) return refuse(errorCodes.UNSUPPORTED_VERSION)
  const readsRecords = timestamp >= 0 || timestamp === MAX_TIMESTAMP
  if (readsRecords && isForeignTopic(state.topic, services.cluster.region))
    return refuse(errorCodes.NOT_LEADER_OR_FOLLOWER)
  const epochError = checkLeaderEpoch(requested.currentLeaderEpoch)
  if (epochError !== errorCodes.NONE) return refuse(epochError)
  const mayBeStale = options.certainty === "unconfirmed"
  if (mayBeStale && dependsOnEnd(timestamp)) return refuse(ERROR_UNCONFIRMED)
  return Effect.match(find(services, state, timestamp, options.isolationLevel), {
    onFailure: () => refused(partitionIndex, errorCodes.KAFKA_STORAGE_ERROR),
    onSuccess: ({ offset, timestampMs }) => {
      if (mayBeStale && offset < 0) return refused(partitionIndex, ERROR_UNCONFIRMED)
      if (options.apiVersion === 0) {
        const boundaries = new Set([offset < 0 ? state.highWatermark : offset, state.logStartOffset])
        const oldStyleOffsets = [...boundaries].slice(0, Math.max(requested.maxNumOffsets, 0))
        return { partitionIndex, errorCode: errorCodes.NONE, oldStyleOffsets }
      }
      // Older versions have no leader epoch.
      const hasEpoch = options.apiVersion >= 4 && !omitsOffsetEpochs(services.log.state, options.client, state.topic)
      const leaderEpoch = hasEpoch && offset >= 0 ? LOG_EPOCH : NO_EPOCH
      return { partitionIndex, errorCode: errorCodes.NONE, timestamp: timestampMs, offset, leaderEpoch }
    }
  })
}

export const listOffsets = defineHandler(ListOffsets, PER_RESOURCE, (services) =>
  Effect.fnUntraced(function* ({ topics, isolationLevel }, { apiVersion, client }, access) {
    const certainty = yield* confirmState(services.log)
    const searching = withRunPermits(services)
    const options = { apiVersion, client, certainty, isolationLevel }
    const lookups = topics.map(({ name, partitions }): ReadonlyArray<Effect.Effect<PartitionResponse>> => {
      if (!access.authorize("Describe", topicResource(name)))
        return partitions.map((each) =>
          Effect.succeed(refused(each.partitionIndex, errorCodes.TOPIC_AUTHORIZATION_FAILED))
        )
      const listed = Map.groupBy(partitions, ({ partitionIndex }) => partitionIndex)
      return Array.from(listed, ([partitionIndex, same]) =>
        same.length > 1
          ? Effect.succeed(refused(partitionIndex, errorCodes.INVALID_REQUEST))
          : Effect.suspend(() => buildPartitionResponse(searching, name, same[0]!, options))
      )
    })
    const found = (yield* Effect.all(lookups.flat(), { concurrency: limits.indexPageReadsInFlight })).values()
    return { topics: topics.map(({ name }, at) => ({ name, partitions: lookups[at]!.map(() => found.next().value!) })) }
  })
)
