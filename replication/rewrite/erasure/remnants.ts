/**
 * A remnant is the dead bytes of a segment that also has live runs. They are deleted records, or copies that a rewrite has
 * replaced. A remnant is recorded until garbage collection has deleted its segment.
 *
 * Remnants are rows of `segment_lists` under the name `remnants/SET`, in the period of their segments. They decide only
 * when live records are rewritten, and what is reported. If they are lost or damaged, the next check finds them again.
 *
 *     row      version u8 = 1 · [remnant] · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *     remnant  segment id (16 bytes) · created at ms · since ms · dead bytes · [topic id (16 bytes) · dead bytes]
 *
 * `[x]` is a count followed by that many x. Numbers without a size are varints (entry-bytes.ts).
 */
import { Effect } from "effect"
import { CRC_BYTES, EntryWriter, openSealed, unlessDamaged } from "#core/log/format/entry-bytes.ts"
import { list, number, pair, record, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { periodOf } from "#core/log/format/segment-list.ts"
import { logLimits } from "#core/log/limits.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { type MetadataError, type MetadataStore, type SegmentList } from "#core/ports/metadata-store.ts"
import {
  deleteLists,
  forEachListPage,
  type ListRange,
  writeLists
} from "#replication/garbage-collection/garbage-lists.ts"

const REMNANTS_VERSION = 1

const remnantField = record({
  segmentId: uuid("segment id"),
  createdAtMs: number("creation time"),
  /** When garbage collection first noticed a change in the segment's time range that has left dead bytes. */
  sinceMs: number("time of the finding"),
  bytes: number("dead bytes"),
  /** The dead bytes by topic id. The list is empty while the segment's footer is unreadable. */
  topics: list("topics", 17, pair(uuid("topic id"), number("topic's dead bytes")))
})
export type Remnant = ValueOf<typeof remnantField>

const remnantsField = list("remnants", 20, remnantField)

const remnantSetOf = (bucketSet: string): string => `remnants/${bucketSet}`

/**
 * A run has dead bytes of its own if the log start offset is inside it, or if the log has rejected some of its batches,
 * which may be copies of a deleted record. The index does not have their size, so the result is then an estimate, and
 * is less than the run's size.
 */
export const liveBytesOf = (run: RunRef, logStartOffset: number): number => {
  const { baseOffset, nextOffset, excluded, byteLength } = run
  const liveOffsets = Math.max(0, nextOffset - Math.max(baseOffset, logStartOffset))
  const share = liveOffsets / (nextOffset - baseOffset + excluded.length)
  return share === 1 ? byteLength : Math.min(Math.ceil(byteLength * share), byteLength - 1)
}

/** Calls `take` with each row of the range, and its remnants. */
export const forEachRemnantRow = (
  store: MetadataStore["Service"],
  range: ListRange,
  take: (remnants: ReadonlyArray<Remnant>, row: SegmentList) => void
): Effect.Effect<void, MetadataError> =>
  forEachListPage(store, { ...range, bucketSet: remnantSetOf(range.bucketSet) }, (rows) =>
    Effect.sync(() => rows.forEach((row) => take(unlessDamaged(() => decodeRow(row)) ?? [], row)))
  )

const decodeRow = (row: SegmentList): ReadonlyArray<Remnant> =>
  remnantsField.read(openSealed(row.list, "remnant list", [REMNANTS_VERSION]), [])

/** Replaces the rows by rows with these remnants. A row's key is its checksum, so an unchanged row is left alone. */
export const replaceRemnants = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  { shard, bucketSet }: ListRange,
  before: ReadonlyArray<SegmentList>,
  remnants: Iterable<Remnant>
): Effect.fn.Return<void, MetadataError> {
  const rowOf = (periodMs: number, some: ReadonlyArray<Remnant>): SegmentList => {
    const writer = new EntryWriter()
    writer.u8(REMNANTS_VERSION)
    remnantsField.write(writer, some, new Map())
    const bytes = writer.sealed()
    const throughSeq = 1 + bytes.readUInt32BE(bytes.length - CRC_BYTES)
    return { shard, bucketSet: remnantSetOf(bucketSet), periodMs, throughSeq, segmentCount: some.length, list: bytes }
  }
  const after = [...Map.groupBy(remnants, ({ createdAtMs }) => periodOf(createdAtMs))].flatMap(([periodMs, all]) =>
    groupsWithin(all, bytesMaxOf, logLimits.segmentListBytesPerWrite).map((some) => rowOf(periodMs, some))
  )
  yield* writeLists(store, withoutKeysOf(after, before))
  yield* deleteLists(store, withoutKeysOf(before, after))
})

const bytesMaxOf = ({ topics }: Remnant): number => 48 + 24 * topics.length

const withoutKeysOf = (rows: ReadonlyArray<SegmentList>, others: ReadonlyArray<SegmentList>): Array<SegmentList> => {
  const keyOf = ({ periodMs, throughSeq }: SegmentList): string => `${periodMs}/${throughSeq}`
  const keys = new Set(others.map(keyOf))
  return rows.filter((row) => !keys.has(keyOf(row)))
}
