/**
 * Detects clients that still use the source of topics that are about to be promoted.
 *
 * A promotion takes a snapshot of the source's end offsets and committed offsets, and requires that they are unchanged
 * `mirrorQuietMs` later. The command carries a digest of the first snapshot (the baseline) from one request to the
 * next. Agents therefore keep no state, and a command that has been interrupted or refused cannot promote anything
 * afterwards.
 */
import { hash } from "node:crypto"
import { Effect, Schema } from "effect"
import { type ClusterError } from "#core/client/cluster.ts"
import { findGroupsWithMembers } from "#core/client/admin/groups.ts"
import { listOffsetsAt, type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { type FetchedOnce, fetchOnce } from "#core/client/reading/fetch-once.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type IsSwitched, type SwitchedWrite } from "../forward/switched-producers.ts"
import { findActivePartitions, sampleBatches, withProducers } from "../source/batch-sample.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { isForwardedBatch } from "../source/source-producer-ids.ts"

/** The state of the source at one time. Topics and groups have their source names. */
export interface Snapshot {
  /** The sum of the end offsets of each topic that has ever had a record. */
  readonly topics: ReadonlyArray<readonly [topic: string, offsets: number]>
  /** A digest of each group's committed offsets. */
  readonly groups: ReadonlyArray<readonly [group: string, digest: string]>
  readonly groupsWithMembers: ReadonlyArray<string>
}

/**
 * The digest of a snapshot. A command sends the digest instead of the snapshot, because its arguments are limited to 32
 * KB. `atMs` is a time on the database's clock.
 */
export const Baseline = Schema.Struct({ atMs: Schema.Finite, digest: Schema.String })
export type Baseline = typeof Baseline.Type

export interface RecentWrites {
  readonly topic: string
  readonly records: number
  /** The producers in a sample of the last records. An id of -1 stands for a producer that is not idempotent. */
  readonly producerIds: ReadonlyArray<number>
}

export const takeSnapshot = Effect.fnUntraced(function* (
  { source }: OpenMirror,
  ends: ReadonlyArray<PartitionOffset>,
  { groups }: SourceGroups
): Effect.fn.Return<Snapshot, ClusterError> {
  const nonEmpty = ends.filter(({ offset }) => offset > 0)
  const written = Map.groupBy(nonEmpty, ({ topic }) => topic)
  return {
    topics: [...written.keys()].toSorted().map((topic) => [topic, sumOfOffsets(written.get(topic)!)]),
    groups: groups.flatMap(({ groupId, offsets }) =>
      "_tag" in offsets
        ? []
        : [[groupId, digestOf(offsets.map((each) => `${placeText(each)} ${each.offset}`).toSorted())] as const]
    ),
    groupsWithMembers: [...(yield* findGroupsWithMembers(source, groups))]
  }
})

export const sumOfOffsets = (ends: ReadonlyArray<PartitionOffset>): number =>
  ends.reduce((sum, { offset }) => sum + offset, 0)

export const baselineOf = ({ topics, groups }: Snapshot, atMs: number): Baseline => ({
  atMs,
  digest: digestOf([topics, groups])
})

const digestOf = (value: unknown): string => hash("sha256", JSON.stringify(value), "base64").slice(0, 16)

export const changesBetween = (before: Snapshot, after: Snapshot) => {
  const [ends, digests] = [new Map(before.topics), new Map(before.groups)]
  return {
    topics: after.topics
      .map(([topic, offsets]) => ({ topic, records: offsets - (ends.get(topic) ?? 0) }))
      .filter(({ records }) => records > 0),
    groups: after.groups.filter(([group, digest]) => digests.get(group) !== digest).map(([group]) => group)
  }
}

/**
 * Uses record timestamps to find producers that write too rarely to be noticed within `mirrorQuietMs`. The busiest
 * topics come first.
 */
export const findRecentWrites = Effect.fnUntraced(function* (
  { source, log }: OpenMirror,
  ends: ReadonlyArray<PartitionOffset>
): Effect.fn.Return<ReadonlyArray<RecentWrites>, ClusterError> {
  const sinceMs = Math.floor(log.databaseMs() - mirrorLimits.mirrorRecentWritesMs)
  const recent = yield* findActivePartitions(source, ends, sinceMs, mirrorLimits.mirrorQueryMs)
  return yield* Effect.forEach(
    Map.groupBy(recent, ({ topic }) => topic),
    Effect.fnUntraced(function* ([topic, partitions], index) {
      const busiest = partitions[0]!
      const offset = busiest.offset + Math.max(0, busiest.records - mirrorLimits.mirrorRecentRecordsSampled)
      const batches =
        index < mirrorLimits.mirrorProblemsShown ? yield* sampleBatches(source, { ...busiest, offset }) : []
      const records = partitions.reduce((sum, each) => sum + each.records, 0)
      return { topic, records, producerIds: withProducers([], batches) }
    }),
    { concurrency: mirrorLimits.mirrorCommandsAtOnce }
  )
})

export interface DirectWrites {
  /** The producer ids that were found, by the topic's name at the source. A producer that is not idempotent has -1. */
  readonly producers: ReadonlyMap<string, ReadonlyArray<number>>
  /** False if the source received more records than the search could read in its time. */
  readonly isComplete: boolean
}

/**
 * Finds the producers that write to the source directly, while this cluster forwards the writes of other producers.
 *
 * The source's end offsets grow in both cases, so only the batch headers show who wrote. The search reads what the
 * source receives during the quiet period, and stops reading a topic at its first direct write.
 *
 * Waits for the quiet period, and then reads the records from `starts` on.
 */
export const watchDirectWrites = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  starts: ReadonlyArray<PartitionOffset>,
  querySwitched: Effect.Effect<IsSwitched>
): Effect.fn.Return<DirectWrites, ClusterError> {
  const { mirrorQuietMs, mirrorQueryMs: timeoutMs, mirrorDirectSearchMs, mirrorDirectSearchBytes } = mirrorLimits
  yield* Effect.sleep(mirrorQuietMs)
  const ends = yield* listOffsetsAt(mirror.source, starts, "latest", timeoutMs)
  // The source can show a batch before the forwarding agent has acknowledged it. Most searches never need the reports.
  const readSwitched = yield* Effect.cached(Effect.delay(querySwitched, mirrorLimits.mirrorForwardLeaseMs))
  const endOffsets = offsetsByPlace(ends)
  const producers = new Map<string, ReadonlyArray<number>>()
  const isUnread = (next: PartitionOffset): boolean =>
    next.offset < endOffsets.get(placeText(next))! && !producers.has(next.topic)
  let untilMs = (yield* monotonicMs) + mirrorDirectSearchMs
  let unread = starts.filter(isUnread)
  while (unread.length > 0 && (yield* monotonicMs) < untilMs) {
    const fetched = yield* fetchOnce(mirror.source, unread, { partitionBytes: mirrorDirectSearchBytes, timeoutMs })
    for (const each of fetched) {
      const suspects = suspectsIn(mirror, each, endOffsets.get(placeText(each))!)
      if (suspects.length === 0) continue
      const leftMs = untilMs - (yield* monotonicMs)
      const isSwitched = yield* readSwitched
      untilMs = (yield* monotonicMs) + leftMs
      const direct = suspects.filter((suspect) => !isSwitched(suspect)).map(({ producerId }) => producerId)
      const ids = new Set([...(producers.get(each.topic) ?? []), ...direct])
      if (ids.size > 0) producers.set(each.topic, [...ids].slice(0, mirrorLimits.mirrorLateProducersShown))
    }
    // A response has a size limit. The partitions that it omitted come first in the next request.
    unread = fetched
      .toSorted((left, right) => left.batches.length - right.batches.length)
      .map(({ topic, partition, nextOffset }) => ({ topic, partition, offset: nextOffset }))
      .filter(isUnread)
  }
  return { producers, isComplete: unread.length === 0 }
})

/** Returns the last batch below `endOffset` of each producer whose id does not show that it was forwarded. */
const suspectsIn = (
  { log }: OpenMirror,
  { topic: sourceTopic, partition, batches }: FetchedOnce,
  endOffset: number
): ReadonlyArray<SwitchedWrite> => {
  const lastOffsets = new Map<number, number>()
  batchHeader.walkBatches(batches, (at) => {
    const offset = batchHeader.baseOffset(batches, at)
    if (offset < endOffset && !isForwardedBatch(log.state, batches, at))
      lastOffsets.set(batchHeader.producerId(batches, at), offset)
  })
  return Array.from(lastOffsets, ([producerId, sourceOffset]) => ({ sourceTopic, partition, producerId, sourceOffset }))
}
