/**
 * Records how the offsets of a promoted partition correspond to those at its mirror's source [pure]. See
 * docs/internals/decisions/0027-mirrors.md. replication/mirror/offsets/translation.ts reads these maps.
 *
 * A map is a list of *jumps*, across all terms. From a jump on, the records of both clusters correspond one to one,
 * until one cluster reaches the next jump. The other cluster's remaining offsets before that jump have no counterpart:
 *
 *     this cluster   0 1 2 m 4 5 . . 6 7       m: a transaction marker, which is not fed
 *     the source     0 1 2 . 3 4 f f 7 8       f: a foreign record
 *     jumps          (0, 0) (4, 3) (6, 7)
 *
 * A partition without a map has identical offsets. The log state holds only the newest jumps, and the older ones are
 * in pages in the database (checkpoint/jump-page.ts).
 *
 * Invariant: a jump is recorded in the same entry as the change that causes it, and never changes afterwards.
 */
import { logLimits } from "#core/log/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type PromotionRecord, shiftOf, termOf, termStartOf } from "../ownership/topic-ownership.ts"
import { type TopicState } from "#core/log/state/topic-state.ts"
import { type FeedAdvanced, type OffsetPair } from "../feeds/feed-progress.ts"
import { type Field, list, number, record, type ValueOf } from "#core/log/format/field.ts"
import { PARTITION_FIELDS, type TopicPartition } from "#core/log/format/partition.ts"
import { type CarryStep } from "#core/segment/run-summary.ts"
import { PartitionMap } from "#core/log/state/partition-map.ts"

/** Pairs of an offset and the corresponding source offset, flattened to save memory. Neither offset ever decreases. */
export type Jumps = ReadonlyArray<number>

/** The database holds the pages of a partition's offset map from `firstPage` up to `nextPage`. */
const PAGED_RANGE_FIELDS = { ...PARTITION_FIELDS, firstPage: number("first page"), nextPage: number("next page") }
export const pagedRangeField = record(PAGED_RANGE_FIELDS)
export type PagedRange = ValueOf<typeof pagedRangeField>

export interface LateRecordsCarried extends TopicPartition {
  readonly kind: "late-records-carried"
  readonly step: CarryStep
  /** The offset after the carried records in this cluster, or 0 if the step had none. */
  readonly endOffset: number
}

/** A count, followed by the distance of each offset from the same offset of the previous jump. */
export const jumpsField: Field<Jumps> = {
  write: (writer, jumps) => {
    writer.varint(jumps.length / 2)
    for (const [index, offset] of jumps.entries()) writer.varint(offset - (jumps[index - 2] ?? 0))
  },
  read: (reader) => {
    const jumps: Array<number> = []
    for (let left = 2 * reader.count("jumps", 2); left > 0; left -= 1) {
      jumps.push((jumps.at(-2) ?? 0) + reader.varint("jump"))
    }
    return jumps
  }
}

/**
 * Late records that were carried over. They start at `sourceOffset` at the source, but follow the records that this
 * cluster had received in the meantime. A group below `offset` in this cluster has not consumed all of them.
 */
const detourField = record({ offset: number("detour's offset"), sourceOffset: number("detour's source offset") })
export type Detour = ValueOf<typeof detourField>

export const offsetMapField = record({
  ...PAGED_RANGE_FIELDS,
  /** The jumps from the start of page `nextPage` on. The list is never empty. */
  jumps: jumpsField,
  /** The source offset at which the last step of a carry-over ended, or 0. */
  carriedOffset: number("carried offset"),
  /** In ascending order. */
  detours: list("detours", 2, detourField)
})
export type OffsetMap = ValueOf<typeof offsetMapField>

/** This number is part of the stored format. */
export const JUMPS_PER_PAGE = 256

const IDENTICAL = { firstPage: 0, nextPage: 0, jumps: [0, 0], carriedOffset: 0, detours: [] }

export const residentJumpsOf = ({ jumps }: OffsetMap): number => jumps.length / 2

/** Returns the number of pages that could be written. A page ends with the first jump of the next page. */
export const fullPagesOf = (map: OffsetMap): number => Math.floor((residentJumpsOf(map) - 1) / JUMPS_PER_PAGE)

export interface OffsetMapsState {
  /** How the offsets of promoted topics correspond to those at their mirrors' sources. */
  readonly offsetMaps: OffsetMaps
}

/** Maps are replaced instead of modified, so a reader can keep one while it waits for a page. */
export class OffsetMaps extends PartitionMap<OffsetMap> {
  get(topicId: Uuid, partition: number): OffsetMap {
    return this.find(topicId, partition) ?? { topicId, partition, ...IDENTICAL }
  }

  noteFed({ updates }: FeedAdvanced): void {
    for (const { topicId, partition, jumps, progress } of updates)
      this.#extend(topicId, partition, [...jumps, progress])
  }

  /** The abort markers of a promotion exist only in this cluster. */
  notePromoted({ topicId, offsets, sourceOffsets }: PromotionRecord): void {
    for (const [partition, offset] of offsets.entries()) {
      this.#extend(topicId, partition, [{ offset, sourceOffset: sourceOffsets[partition]! }])
    }
  }

  /** After a rollback, the map continues with the shift of the new term. */
  noteConfigured(topic: TopicState): void {
    if (termOf(topic) === 0) return
    for (const each of topic.partitions) {
      const offset = termStartOf(each)
      this.#extend(topic.topicId, each.partition, [{ offset, sourceOffset: offset - shiftOf(each) }])
    }
  }

  /** Adds the points that lie ahead of the last jump, and that it does not already imply. */
  #extend(topicId: Uuid, partition: number, points: ReadonlyArray<OffsetPair>): void {
    const map = this.get(topicId, partition)
    const added = map.jumps.slice(-2)
    for (const { offset, sourceOffset } of points) {
      const [here, there] = [offset - added.at(-2)!, sourceOffset - added.at(-1)!]
      if (here >= 0 && there >= 0 && here !== there) added.push(offset, sourceOffset)
    }
    if (added.length > 2) this.set({ ...map, jumps: map.jumps.concat(added.slice(2)) })
  }

  page({ topicId, partition, firstPage, nextPage }: PagedRange): void {
    const map = this.get(topicId, partition)
    const pages = Math.min(nextPage - map.nextPage, fullPagesOf(map))
    if (pages <= 0) return
    this.set({
      ...map,
      firstPage: Math.min(Math.max(firstPage, map.firstPage), map.nextPage + pages),
      nextPage: map.nextPage + pages,
      jumps: map.jumps.slice(2 * pages * JUMPS_PER_PAGE)
    })
  }

  carry({ topicId, partition, step, endOffset }: LateRecordsCarried): void {
    const map = this.get(topicId, partition)
    const detours =
      endOffset === 0 ? map.detours : withDetour(map, { offset: endOffset, sourceOffset: step.fromOffset })
    this.set({ ...map, carriedOffset: step.nextOffset, detours })
  }
}

/**
 * At the limit, the two adjacent detours that span the fewest source offsets are merged. A group between them then
 * consumes more records again, but skips none.
 */
const withDetour = (map: OffsetMap, added: Detour): ReadonlyArray<Detour> => {
  const detours = [...map.detours, added]
  if (detours.length <= logLimits.detoursMax) return detours
  const spans = detours.slice(1).map(({ sourceOffset }, index) => sourceOffset - detours[index]!.sourceOffset)
  const first = spans.indexOf(Math.min(...spans))
  return detours.toSpliced(first, 2, { ...detours[first]!, offset: detours[first + 1]!.offset })
}
