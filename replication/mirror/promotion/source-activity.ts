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
import { offsetsSince, type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { sampleBatches, withProducers } from "../source/batch-sample.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { offsetsByPlace, placeText } from "../mirrored-topic.ts"
import { type SourceGroups } from "../source/source-groups.ts"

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
  const written = Map.groupBy(
    ends.filter(({ offset }) => offset > 0),
    ({ topic }) => topic
  )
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

/** Returns what has changed between two snapshots. */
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
  const endOffsets = offsetsByPlace(ends)
  const recent = (yield* offsetsSince(source, ends, sinceMs, mirrorLimits.mirrorQueryMs))
    .map((first) => ({ ...first, records: (endOffsets.get(placeText(first)) ?? 0) - first.offset }))
    .filter(({ records }) => records > 0)
    .toSorted((left, right) => right.records - left.records)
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
