/**
 * Writes bases (base.ts). Each one reuses as much of the previous base as it can.
 *
 * The log continues while a base is being copied, and a rewrite may delete pages that the checkpoint refers to. The
 * writer then captures a newer checkpoint, and copies only what it still lacks. A failed attempt keeps its layers too.
 *
 * Invariant: a published base has every page that its checkpoint refers to, unless the database lacks that page too.
 */
import { Effect } from "effect"
import { checkpointSlices } from "#core/log/checkpoint/checkpoint.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type Field } from "#core/log/format/field.ts"
import { type LogState, type MutableLogState } from "#core/log/state/log-state.ts"
import { isLossNote, readLosses } from "#core/log/tail/log-history.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { type MetadataError, type MetadataStore, type ProgressNote } from "#core/ports/metadata-store.ts"
import { inSlices } from "#core/runtime/slices.ts"
import { type ArchiveError, ArchiveUnavailable } from "./archive-buckets.ts"
import { AGENTS, type Base, directPartsOf, type Manifest, NOTES, writeManifest } from "./base.ts"
import { countMergeable, type Layer, type LayerIndex, readLayerIndex, writeLayers } from "./layers.ts"
import { type BaseName, baseNameOf } from "./layout.ts"
import { archiveLimits } from "./limits.ts"
import { SLICES, writeSlices } from "./list-slices.ts"
import { placeOf } from "./log-objects.ts"
import { isArchiveNote } from "./notes.ts"
import { fractionNeeded, neededPagesOf, oldCopyPagesOf, type RangeSet, subtract, toRangeSet } from "./page-ranges.ts"
import {
  isStored,
  makePartWriter,
  type Part,
  PARTS,
  type StoredPart,
  type Table,
  TableWriter,
  type WritePart
} from "./parts.ts"
import { encode } from "./sealing.ts"
import { type TimelineAccess } from "./timelines.ts"

export interface BaseWriterParts extends TimelineAccess {
  readonly store: MetadataStore["Service"]
  readonly state: MutableLogState
  /** Completes when the log state has reached the end of the log. */
  readonly barrier: Effect.Effect<void, CommitLogError>
  /** The epoch in which the writer is the sequencer. */
  readonly epoch: number
  /** Returns the names of all bucket sets that may have segments. */
  readonly bucketSets: () => ReadonlyArray<string>
}

export type WriteError = ArchiveError | MetadataError | CommitLogError

export class BaseWriter {
  /** The newest complete base. It belongs to an earlier timeline until this timeline has one. */
  newest: Base | undefined
  readonly #parts: BaseWriterParts
  /** The layers for the next base, and the needed ranges that they cover. */
  #layers: ReadonlyArray<Layer> = []
  #covered: RangeSet = []
  readonly #pageParts = new WeakMap<Layer, ReadonlyArray<Part>>()
  #checks = 0
  #lastNumber = 0

  constructor(parts: BaseWriterParts) {
    this.#parts = parts
  }

  /** Continues from a base of the same history. Returns false if it is damaged, so that nothing of it can be reused. */
  readonly adopt = Effect.fnUntraced(function* (
    this: BaseWriter,
    base: Base
  ): Effect.fn.Return<boolean, ArchiveUnavailable> {
    const needed = neededPagesOf(this.#parts.state)
    let missing = needed
    for (const layer of [...base.layers, ...base.oldCopies]) {
      const index = yield* this.#readIndex(layer)
      if (index === undefined) {
        this.newest = { ...base, ...NO_CONTENT }
        return false
      }
      this.#remember(layer, index)
      missing = subtract(missing, index.ranges)
    }
    this.newest = base
    this.#layers = base.layers
    this.#covered = subtract(needed, missing)
    return true
  })

  /** Makes the next base a full copy, because an object of the newest one is lost. */
  forget(): void {
    this.newest = this.newest && { ...this.newest, ...NO_CONTENT }
    this.#layers = []
    this.#covered = []
  }

  partsOf(base: Manifest): ReadonlyArray<StoredPart> {
    const ofPages = [...base.layers, ...base.oldCopies].flatMap((layer) => this.#pageParts.get(layer)!)
    return [...directPartsOf(base), ...ofPages].filter(isStored)
  }

  /** Returns the parts that a failed attempt may have left for the next base. */
  pendingParts(): ReadonlyArray<StoredPart> {
    return this.partsOf({ ...this.newest!, ...NO_CONTENT, layers: this.#layers })
  }

  /** Returns whether the database has other node ids or addresses than the newest base. */
  readonly lacksAgents: Effect.Effect<boolean, WriteError> = Effect.suspend(() => {
    const archived = this.newest?.agents ?? []
    const current = copyAgents(this.#parts.store, makePartWriter(this.#parts, archived.filter(isStored)))
    return Effect.map(current, (agents) => !isSame(PARTS, archived, agents))
  })

  /** With `rereadsSlices`, the base also shows what garbage collection has changed in old segment lists. */
  readonly write = Effect.fnUntraced(function* (
    this: BaseWriter,
    rereadsSlices: boolean
  ): Effect.fn.Return<Base, WriteError> {
    const { store, state } = this.#parts
    const { newest } = this
    const writePart = makePartWriter(this.#parts, newest === undefined ? [] : this.partsOf(newest))
    // The notes and the closed time are read first, so that they claim nothing that the checkpoint lacks.
    const nowMs = yield* store.now
    const { found: losses } = yield* readLosses(store, state.shard)
    const notes = yield* copyTable(NOTES, writePart, (last) => store.progressNotes(last?.name), isOfThisDatabase)
    const agents = yield* copyAgents(store, writePart)
    const { closedThroughMs } = yield* listResidentSegments(state)
    const { place, indexedSeq, chunks, oldCopyRanges } = yield* this.#captureWithPages(writePart)
    const oldCopies: Array<Layer> = []
    yield* writeLayers({ store, writePart }, oldCopyRanges, (layer, index) => {
      oldCopies.push(this.#remember(layer, index))
    })
    const reused = rereadsSlices || newest === undefined || newest.slices.length === 0 ? undefined : newest
    const sliceParts = { store, shard: state.shard, bucketSets: this.#parts.bucketSets(), writePart }
    const slices = yield* writeSlices(sliceParts, { indexedSeq, closedThroughMs }, reused?.slices ?? [])
    const slicesReadAtMs = reused?.slicesReadAtMs ?? Math.floor(nowMs)
    // An idle cluster writes nothing.
    if (newest?.seq === place.seq && isSame(SLICES, newest.slices, slices) && isSame(PARTS, newest.agents, agents))
      return (this.newest = { ...newest, slicesReadAtMs })
    const checkpoint = yield* Effect.forEach(chunks, (chunk) => writePart(chunk, "transient"), {
      concurrency: archiveLimits.objectsInFlight
    })
    const content = { checkpoint, layers: this.#layers, oldCopies, slices, slicesReadAtMs, losses, notes, agents }
    const writtenAtMs = Math.floor(yield* store.now)
    const base = { ...place, ...content, writtenAtMs, shard: state.shard, name: this.#nextName(place.seq) }
    yield* writeManifest(this.#parts, base)
    return (this.newest = base)
  })

  /** A failed attempt may have left its manifest in some buckets, so its number is not used again. */
  #nextName(seq: number): BaseName {
    const { timeline, epoch, entropy } = this.#parts
    this.#lastNumber = Math.max(this.#lastNumber, this.newest?.name.number ?? 0) + 1
    const id = Number.parseInt(entropy.uuid().slice(-12), 16)
    return baseNameOf(timeline.number, { epoch, number: this.#lastNumber, seq, id })
  }

  readonly #captureWithPages = Effect.fnUntraced(function* (this: BaseWriter, writePart: WritePart) {
    const { store, state, barrier } = this.#parts
    if (this.newest?.seq !== state.seq) yield* this.#dropLayers(neededPagesOf(state))
    for (let round = 1; round <= archiveLimits.baseRoundsMax; round += 1) {
      const captured = yield* inSlices(capture(state))
      yield* writeLayers({ store, writePart }, subtract(captured.needed, this.#covered), (layer, index) => {
        this.#layers = [...this.#layers, this.#remember(layer, index)]
        this.#covered = toRangeSet([...this.#covered, ...index.ranges])
      })
      const missing = subtract(captured.needed, this.#covered)
      this.#covered = subtract(captured.needed, missing)
      // The barrier also shows that the pages came from a database that has the checkpoint's rows.
      yield* barrier
      if (missing.length === 0 || subtract(missing, neededPagesOf(state)).length === 0) return captured
    }
    return yield* new ArchiveUnavailable({ message: "index pages were replaced faster than they could be copied" })
  })

  /** Drops the layers that are small or mostly obsolete, so that their needed pages are copied again. */
  readonly #dropLayers = Effect.fnUntraced(function* (this: BaseWriter, needed: RangeSet) {
    const layers = this.#layers
    const firstMerged = layers.length - countMergeable(layers)
    const firstChecked = Math.min(firstMerged, layers.length - archiveLimits.layersChecked)
    const older = firstChecked > 0 ? this.#checks++ % firstChecked : -1
    for (const [position, layer] of layers.entries()) {
      if (position < firstChecked && position !== older) continue
      const index = yield* this.#readIndex(layer)
      if (index === undefined) return this.forget()
      if (position < firstMerged && fractionNeeded(index.ranges, needed) >= 1 / 2) continue
      this.#layers = this.#layers.filter((other) => other !== layer)
      this.#covered = subtract(this.#covered, index.ranges)
    }
  })

  #readIndex(layer: Layer): Effect.Effect<LayerIndex | undefined, ArchiveUnavailable> {
    return Effect.catchTag(readLayerIndex(this.#parts.buckets, layer), "ArchiveGap", () => Effect.undefined)
  }

  #remember(layer: Layer, index: LayerIndex): Layer {
    const parts = index.parts.map(({ part }) => part)
    this.#pageParts.set(layer, parts)
    return layer
  }
}

/** Returns the names of the sets that may have segment lists, also if their region has left the topology. */
export const setNamesOf = (sets: Iterable<{ readonly name: string }>, state: LogState): ReadonlyArray<string> => [
  ...new Set([...Array.from(sets, ({ name }) => name), ...state.usedLocalSets])
]

const isOfThisDatabase = (note: ProgressNote): boolean => isArchiveNote(note) || isLossNote(note)

const NO_CONTENT = { checkpoint: [], layers: [], oldCopies: [], slices: [], notes: [], agents: [] }

/** Everything is taken from the same log state, before the generator yields for the first time. */
function* capture(state: MutableLogState) {
  const ranges = { needed: neededPagesOf(state), oldCopyRanges: oldCopyPagesOf(state) }
  const position = { place: placeOf(state), indexedSeq: state.indexedSeq }
  return { ...ranges, ...position, chunks: (yield* checkpointSlices(state)).chunks }
}

const isSame = <Value>(field: Field<Value>, left: Value, right: Value): boolean =>
  encode(field, left).equals(encode(field, right))

const copyAgents = (store: BaseWriterParts["store"], writePart: WritePart) =>
  copyTable(AGENTS, writePart, (last) => store.knownAgents(last?.nodeId))

const copyTable = Effect.fnUntraced(function* <Row>(
  table: Table<Row>,
  writePart: WritePart,
  readAfter: (last: Row | undefined) => Effect.Effect<ReadonlyArray<Row>, MetadataError>,
  isOmitted: (row: Row) => boolean = () => false
): Effect.fn.Return<ReadonlyArray<Part>, WriteError> {
  const writer = new TableWriter(table, writePart, "transient")
  for (let rows = yield* readAfter(undefined); rows.length > 0; rows = yield* readAfter(rows.at(-1)))
    yield* writer.add(rows.filter((row) => !isOmitted(row)))
  return (yield* writer.finish()).map(({ part }) => part)
})
