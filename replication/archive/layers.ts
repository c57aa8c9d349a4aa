/**
 * A layer is a copy of the index pages of some offset ranges, sorted and divided into parts. Its *index* lists the
 * ranges that it covers, and the first page of each part.
 *
 * Layers are always copied from the database. To merge layers, or to remove their obsolete pages, the writer drops them
 * and copies the ranges that are then missing.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { byteArray, type Field, list, number, record, signed, type ValueOf } from "#core/log/format/field.ts"
import { PARTITION_FIELDS, type PartitionRange } from "#core/log/format/partition.ts"
import { readPageRanges } from "#core/log/tail/bulk-pages.ts"
import { type IndexPage, type MetadataCalls, type MetadataError } from "#core/ports/metadata-store.ts"
import { type ArchiveBuckets, type ArchiveError, type ArchiveUnavailable } from "./archive-buckets.ts"
import { archiveLimits } from "./limits.ts"
import { clip, type RangeSet, toRangeSet } from "./page-ranges.ts"
import { PART, readPart, type Table, TableWriter, type WritePart } from "./parts.ts"
import { decode, encode } from "./sealing.ts"

const PLACE = { ...PARTITION_FIELDS, baseOffset: number("base offset") }
const RANGE = { ...PLACE, nextOffset: number("next offset") }

/** `bytes` is the size of the pages. */
const LAYER = record({ index: PART, bytes: number("layer's size") })
export type Layer = ValueOf<typeof LAYER>
export const LAYERS = list("layers", 3, LAYER)

const INDEX = record({
  ranges: list("ranges", 19, record<PartitionRange>(RANGE)),
  parts: list("layer's parts", 20, record({ ...PLACE, part: PART }))
})
export type LayerIndex = ValueOf<typeof INDEX>

/** A part is decrypted into a buffer of its own, so its pages need no copies. */
const PAGE_BYTES: Field<Uint8Array> = { ...byteArray("page"), read: (reader) => reader.viewOf("page") }

export const PAGES: Table<IndexPage> = {
  rows: list("pages", 21, record<IndexPage>({ ...RANGE, maxTimestampMs: signed("timestamp"), page: PAGE_BYTES })),
  bytesOf: ({ page }) => page.length + 40
}

export const readLayerIndex = (buckets: ArchiveBuckets, { index }: Layer): Effect.Effect<LayerIndex, ArchiveError> =>
  Effect.map(readPart(buckets, index), (content) => decode(INDEX, content))

type PageReader = Pick<MetadataCalls, "readIndexPages">

/** Passes the pages that overlap the ranges to `take`, in order, and a limited number at a time. */
export const forEachPage = Effect.fnUntraced(function* <E>(
  store: PageReader,
  ranges: RangeSet,
  take: (pages: ReadonlyArray<IndexPage>, range: PartitionRange) => Effect.Effect<void, E>
): Effect.fn.Return<void, E | MetadataError> {
  const queryOf = (range: PartitionRange, fromOffset: number, pagesMax: number) => {
    return { topicId: range.topicId, partition: range.partition, fromOffset, toOffset: range.nextOffset, pagesMax }
  }
  const { firstPagesPerRange, laterPagesPerRange } = archiveLimits
  for (const some of chunksOf(ranges, archiveLimits.rangesPerRead)) {
    const queries = some.map((range) => queryOf(range, range.baseOffset, firstPagesPerRange))
    for (const [index, first] of (yield* readPageRanges(store, queries)).entries()) {
      const range = some[index]!
      const overlapping = first.filter(({ nextOffset }) => nextOffset > range.baseOffset)
      yield* take(overlapping, range)
      for (let last = first[firstPagesPerRange - 1]; last !== undefined;) {
        const { baseOffset } = last
        const [pages = []] = yield* readPageRanges(store, [queryOf(range, baseOffset, laterPagesPerRange)])
        const unseen = pages.filter((page) => page.baseOffset > baseOffset)
        yield* take(unseen, range)
        last = pages[laterPagesPerRange - 1]
      }
    }
  }
})

/** Copies the pages that the database has in these ranges, and passes each finished layer to `onLayer`. */
export const writeLayers = Effect.fnUntraced(function* (
  { store, writePart }: { readonly store: PageReader; readonly writePart: WritePart },
  ranges: RangeSet,
  onLayer: (layer: Layer, index: LayerIndex) => void
): Effect.fn.Return<void, MetadataError | ArchiveUnavailable> {
  const begin = () => ({ writer: new TableWriter(PAGES, writePart, "transient"), covered: new Array<PartitionRange>() })
  let open = begin()
  const finish = Effect.gen(function* () {
    const { writer, covered } = open
    open = begin()
    if (writer.bytes === 0) return
    const parts = (yield* writer.finish()).map(({ part, first: { topicId, partition, baseOffset } }) => {
      return { topicId, partition, baseOffset, part }
    })
    const index = { ranges: toRangeSet(covered), parts }
    const stored = yield* writePart(encode(INDEX, index), isTiny(writer) ? "transient" : "lasting")
    onLayer({ index: stored, bytes: writer.bytes }, index)
  })
  yield* forEachPage(store, ranges, (pages, range) => {
    open.covered.push(...toRangeSet(pages.map((page) => clip(page, range))))
    return Effect.flatMap(open.writer.add(pages), () =>
      open.writer.bytes >= archiveLimits.layerBytes ? finish : Effect.void
    )
  })
  yield* finish
})

const isTiny = ({ bytes }: Pick<Layer, "bytes">): boolean => bytes <= archiveLimits.inlinePartBytesMax

/**
 * Returns the number of newest layers that should be copied again as one. A page is therefore copied about once each
 * time that its layer grows fourfold, and there are only a few layers below the full size.
 */
export const countMergeable = (layers: ReadonlyArray<Layer>): number => {
  let [count, laterBytes] = [0, 0]
  for (const [index, layer] of layers.toReversed().entries()) {
    if (laterBytes + layer.bytes > archiveLimits.layerBytes) break
    if (isTiny(layer) || layer.bytes * archiveLimits.layerGrowth <= laterBytes) count = index + 1
    laterBytes += layer.bytes
  }
  return count
}
