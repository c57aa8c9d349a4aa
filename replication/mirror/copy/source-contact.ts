/**
 * Tracks when the source last confirmed the end offset of each partition. If that was more than `mirrorLagKnownMs` ago,
 * the partition's lag is reported as unknown.
 *
 * Fetch responses usually confirm the end offset. But the reader does not fetch a partition whose batches are still
 * waiting to be written, for example under a byte limit. The end offsets of such partitions are requested with
 * ListOffsets.
 */
import { Effect } from "effect"
import { listOffsetsAt } from "#core/client/admin/list-offsets.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { mirrorLimits } from "../limits.ts"
import { placeText } from "../mirrored-topic.ts"
import { type Follower, type Following } from "./partition-follower.ts"

/**
 * Updates `follower.contactAtMs` from the reader. Returns the time since that contact, or `Infinity` if there has been
 * none.
 */
export const updateContact = ({ reader, clock }: Following, follower: Follower): number => {
  const { topic, partition } = follower.place
  follower.contactAtMs = Math.max(follower.contactAtMs, reader.confirmedAtMs(topic, partition) ?? -Infinity)
  return monotonicMsOf(clock) - follower.contactAtMs
}

/** Sends one request to each leader, so that a broker that is down affects only its own partitions. */
export const probeEnds = (following: Following, followers: Iterable<Follower>): Effect.Effect<void> => {
  const { source, log, clock } = following
  const { mirrorEndProbeMs } = mirrorLimits
  const silent = [...followers].filter((each) => updateContact(following, each) >= mirrorEndProbeMs && each.isReading)
  const byLeader = Map.groupBy(silent, ({ place }) => source.view()?.topics.get(place.topic)?.leaders[place.partition])
  const probe = Effect.fnUntraced(function* (some: ReadonlyArray<Follower>) {
    const byPlace = new Map(some.map((follower) => [placeText(follower.place), follower]))
    const places = some.map(({ place }) => place)
    for (const end of yield* listOffsetsAt(source, places, "latest", mirrorEndProbeMs)) {
      const follower = byPlace.get(placeText(end))
      if (follower === undefined) continue
      follower.lag.sourceReached(end.offset + follower.shift, log.databaseMs())
      follower.contactAtMs = monotonicMsOf(clock)
    }
  })
  // Errors are ignored, because the reader already reports why a broker cannot be reached.
  return Effect.forEach(byLeader.values(), (some) => Effect.ignore(Effect.timeout(probe(some), mirrorEndProbeMs)), {
    concurrency: mirrorLimits.mirrorCommandsAtOnce,
    discard: true
  })
}
