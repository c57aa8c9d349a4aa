/** Reads the contents of a base. It keeps a limited number of parts in memory. */
import { Effect } from "effect"
import { restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"
import { type ArchiveBuckets, type ArchiveError } from "./archive-buckets.ts"
import { type Base, directPartsOf } from "./base.ts"
import { type Layer, type LayerIndex, PAGES, readLayerIndex } from "./layers.ts"
import { archiveLimits } from "./limits.ts"
import { LISTS, type Slice } from "./list-slices.ts"
import { compareKeys, comparePlaces, lastIndexUpTo, overlapsOf } from "./page-ranges.ts"
import { type Part, readPart, readRows } from "./parts.ts"

const AT_ONCE = { concurrency: archiveLimits.objectsInFlight } as const

/** Returns a function that remembers its most recent results. Failures are not remembered. */
const cached = <Key, Value>(sizeMax: number, read: (key: Key) => Effect.Effect<Value, ArchiveError>) => {
  const values = new BoundedMap<Key, Value>(sizeMax)
  return (key: Key): Effect.Effect<Value, ArchiveError> =>
    Effect.suspend(() => (values.has(key) ? Effect.succeed(values.get(key)!) : read(key))).pipe(
      Effect.tap((value) => Effect.sync(() => values.set(key, value)))
    )
}

export class BaseReader {
  readonly base: Base
  readonly buckets: ArchiveBuckets
  readonly readIndex = cached(archiveLimits.layerIndexesCached, (layer: Layer) => readLayerIndex(this.buckets, layer))
  readonly #readPages = cached(archiveLimits.partsCached, (part: Part) => readRows(this.buckets, PAGES, part))
  readonly readSlice = cached(2, ({ parts }: Slice) => {
    const reads = Effect.forEach(parts, (part) => readRows(this.buckets, LISTS, part), AT_ONCE)
    return Effect.map(reads, (lists) => lists.flat())
  })

  constructor({ buckets, base }: { readonly buckets: ArchiveBuckets; readonly base: Base }) {
    this.base = base
    this.buckets = buckets
  }

  readChunks(): Effect.Effect<ReadonlyArray<Uint8Array>, ArchiveError> {
    return Effect.forEach(this.base.checkpoint, (part) => readPart(this.buckets, part), AT_ONCE)
  }

  readState(): Effect.Effect<MutableLogState, ArchiveError> {
    return Effect.map(this.readChunks(), (chunks) => {
      const state = createLogState(this.base.shard)
      restoreLogState(state, chunks)
      return state
    })
  }

  readPagePartsOf(layers: ReadonlyArray<Layer>): Effect.Effect<ReadonlyArray<Part>, ArchiveError> {
    return Effect.map(Effect.forEach(layers, this.readIndex), (indexes) =>
      indexes.flatMap(({ parts }) => parts.map(({ part }) => part))
    )
  }

  readAllParts(): Effect.Effect<ReadonlyArray<Part>, ArchiveError> {
    const { base } = this
    return Effect.map(this.readPagePartsOf([...base.layers, ...base.oldCopies]), (ofPages) => [
      ...directPartsOf(base),
      ...ofPages
    ])
  }

  /** Passes the pages that overlap the range to `take`, in order, until it returns false. */
  readonly scanPages = Effect.fnUntraced(function* (
    this: BaseReader,
    range: PartitionRange,
    take: (page: IndexPage) => boolean
  ): Effect.fn.Return<void, ArchiveError> {
    const covered: Array<PartitionRange & Pick<LayerIndex, "parts">> = []
    for (const layer of [...this.base.layers, ...this.base.oldCopies]) {
      const { ranges, parts } = yield* this.readIndex(layer)
      covered.push(...overlapsOf(ranges, range).map((each) => ({ ...each, parts })))
    }
    let lastOffset = -1
    for (const { parts, ...within } of covered.sort(comparePlaces)) {
      const end = { ...within, baseOffset: within.nextOffset }
      for (let at = Math.max(0, lastIndexUpTo(parts, within)); at < parts.length; at += 1) {
        if (comparePlaces(parts[at]!, end) >= 0) break
        for (const page of yield* this.#readPages(parts[at]!.part)) {
          if (compareKeys(page, within) !== 0 || page.baseOffset <= lastOffset) continue
          if (page.nextOffset <= within.baseOffset || page.baseOffset >= within.nextOffset) continue
          // The caller may keep the page, which must not keep the whole part in memory.
          if (!take({ ...page, page: page.page.slice() })) return
          lastOffset = page.baseOffset
        }
      }
    }
  })
}
