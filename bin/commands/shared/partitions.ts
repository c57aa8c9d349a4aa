/** Finds the topics and partitions that the user has named, and their offsets. */
import { Effect } from "effect"
import {
  listOffsetsAt,
  offsetsSince,
  type PartitionOffset,
  type PartitionPlace,
  type When
} from "#core/client/admin/list-offsets.ts"
import { listTopics } from "#core/client/admin/topics.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { checkErrorCode } from "#core/client/leaders.ts"
import { didYouMean, showValue } from "#core/config/problem.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { invalid } from "../../process/command-failed.ts"
import { timeoutMs } from "./admin-client.ts"

export const placeText = ({ topic, partition }: PartitionPlace): string => `${topic}/${partition}`

export const placesOf = (topic: string, count: number): ReadonlyArray<PartitionPlace> =>
  Array.from({ length: count }, (_, partition) => ({ topic, partition }))

/** Returns the `chosen` partitions of a topic, or else all. Fails if one does not exist, and never creates the topic. */
export const findPlaces = Effect.fnUntraced(function* (
  cluster: Cluster,
  topic: string,
  chosen: ReadonlyArray<number> = []
) {
  const found = (yield* cluster.viewAfter(0, topic)).topics.get(topic)
  if (found === undefined || MISSING.has(found.errorCode)) {
    const names = (yield* listTopics(cluster, timeoutMs)).map(({ name }) => name)
    return yield* invalid(`there is no topic ${showValue(topic)}${didYouMean(topic, names)}`)
  }
  yield* checkErrorCode(found.errorCode, `Metadata of ${topic}`)
  const all = placesOf(topic, found.leaders.length)
  const unknown = chosen.find((partition) => partition >= all.length)
  if (unknown !== undefined) return yield* invalid(noPartitionText(topic, unknown, all.length))
  return chosen.length === 0 ? all : all.filter(({ partition }) => chosen.includes(partition))
})

const MISSING: ReadonlySet<number> = new Set([
  errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
  errorCodes.INVALID_TOPIC_EXCEPTION
])

export const noPartitionText = (topic: string, partition: number, count: number): string =>
  `topic ${topic} has no partition ${partition}: its last partition is ${count - 1}`

/** Offsets by `placeText`. */
export const byPlace = (offsets: ReadonlyArray<PartitionOffset>): ReadonlyMap<string, number> =>
  new Map(offsets.map((each) => [placeText(each), each.offset]))

/** For a time, the result omits the partitions that have no record with that timestamp or a later one. */
export const readOffsets = (
  cluster: Cluster,
  places: ReadonlyArray<PartitionPlace>,
  when: When | number | undefined,
  waitMs: number = timeoutMs
) => {
  if (when === undefined) return Effect.succeed(byPlace([]))
  const reading =
    typeof when === "number"
      ? offsetsSince(cluster, places, when, waitMs)
      : listOffsetsAt(cluster, places, when, waitMs)
  return Effect.map(reading, byPlace)
}

/** The offsets that a partition has. `end` is exclusive. */
export interface Extent extends PartitionPlace {
  readonly start: number
  readonly end: number
}

export const readExtents = Effect.fnUntraced(function* (
  cluster: Cluster,
  places: ReadonlyArray<PartitionPlace>,
  waitMs: number = timeoutMs
) {
  // The starts are read first, so that none is beyond its end.
  const starts = yield* readOffsets(cluster, places, "earliest", waitMs)
  const ends = yield* readOffsets(cluster, places, "latest", waitMs)
  return places.map((place): Extent => {
    return { ...place, start: starts.get(placeText(place))!, end: ends.get(placeText(place))! }
  })
})

/** An offset outside its partition is refused, because it is probably mistyped. */
export const requireOffsetIn = (extent: Extent, flag: string, offset: number | undefined) =>
  offset === undefined || (offset >= extent.start && offset <= extent.end)
    ? Effect.void
    : invalid(
        `${flag} ${offset}: ${placeText(extent)} starts at offset ${extent.start}, and its next record gets offset ${extent.end}`
      )
