/** Looks up offsets of partitions, with one request to each leader. */
import { Effect } from "effect"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atLeaders, refusalOf, checkErrorCode } from "../leaders.ts"

export interface PartitionPlace {
  readonly topic: string
  readonly partition: number
}

export interface PartitionOffset extends PartitionPlace {
  readonly offset: number
}

/**
 * The special timestamps of ListOffsets. `earliest` is the first remaining record, and `latest` is the offset after the
 * last record.
 */
const TIMESTAMPS = { latest: -1, earliest: -2 } as const
const CONSUMER = -1

export type When = keyof typeof TIMESTAMPS

/** Returns the earliest or latest offsets. It fails unless it gets the offset of every partition within the timeout. */
export const listOffsetsAt = (
  cluster: Cluster,
  places: ReadonlyArray<PartitionPlace>,
  when: When,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<PartitionOffset>, ClusterError> =>
  Effect.map(listed(cluster, places, TIMESTAMPS[when], timeoutMs), (found) =>
    found.map(({ topic, partition, offset }) => ({ topic, partition, offset }))
  )

/** Returns the timestamp of the first remaining record that has one, or undefined if there is none. */
export const fetchFirstTimestamp = (
  cluster: Cluster,
  place: PartitionPlace,
  timeoutMs: number
): Effect.Effect<number | undefined, ClusterError> =>
  Effect.map(listed(cluster, [place], 0, timeoutMs), ([found]) => (found!.timestamp < 0 ? undefined : found!.timestamp))

/** Returns the first offset with this timestamp or a later one, for the partitions that have such a record. */
export const offsetsSince = (
  cluster: Cluster,
  places: ReadonlyArray<PartitionPlace>,
  timestampMs: number,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<PartitionOffset>, ClusterError> =>
  Effect.map(listed(cluster, places, timestampMs, timeoutMs), (found) =>
    found.flatMap(({ topic, partition, offset }) => (offset < 0 ? [] : [{ topic, partition, offset }]))
  )

/** Returns the epoch of the partition's leader, or -1 if the broker does not report it, as before Kafka 2.1. */
export const fetchLeaderEpoch = (
  cluster: Cluster,
  place: PartitionPlace,
  timeoutMs: number
): Effect.Effect<number, ClusterError> =>
  Effect.map(listed(cluster, [place], TIMESTAMPS.latest, timeoutMs), ([found]) => found!.leaderEpoch)

interface Listed extends PartitionOffset {
  readonly timestamp: number
  readonly leaderEpoch: number
}

const listed = (
  cluster: Cluster,
  places: ReadonlyArray<PartitionPlace>,
  timestampMs: number,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<Listed>, ClusterError> =>
  atLeaders(
    cluster,
    { places, name: "ListOffsets", timeoutMs },
    Effect.fnUntraced(function* (leader, some) {
      const requested = byTopic(some, ({ partition }) => ({ partitionIndex: partition, timestamp: timestampMs }))
      const body = { replicaId: CONSUMER, isolationLevel: 0, timeoutMs, topics: requested }
      const { topics } = yield* cluster.request(leader, { api: ListOffsets, versionMin: 1, body, items: some.length })
      const found: Array<Listed> = []
      for (const { name: topic, partitions } of topics) {
        for (const { partitionIndex: partition, errorCode, offset, timestamp, leaderEpoch } of partitions) {
          yield* checkErrorCode(errorCode, `ListOffsets of ${topic}/${partition}`)
          found.push({ topic, partition, offset, timestamp: Number(timestamp), leaderEpoch })
        }
      }
      if (found.length === some.length) return found
      return yield* refusalOf(errorCodes.UNKNOWN_SERVER_ERROR, "ListOffsets")!
    })
  )

/** Groups partitions by topic, in the form that requests use. */
export const byTopic = <Place extends PartitionPlace, Entry>(
  places: ReadonlyArray<Place>,
  entryOf: (place: Place) => Entry
) => {
  const groups = Map.groupBy(places, ({ topic }) => topic)
  return Array.from(groups, ([name, some]) => ({ name, partitions: some.map(entryOf) }))
}
