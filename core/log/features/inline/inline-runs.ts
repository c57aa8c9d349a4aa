/** Tracks the inline runs that have not been packed yet, and points them at their pack [pure]. See format.ts. */
import { number, record, type ValueOf } from "#core/log/format/field.ts"
import { assert } from "#core/model/assert.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import { combineCrc32c } from "#core/records/crc32c-combine.ts"
import { DEFERRED_PACK_FIELDS, type DeferredPack, type InlineCommitted, type Pack, type RunsInlined } from "./format.ts"
import { type RunRef, type SegmentRef } from "#core/log/format/run-ref.ts"
import { type PartitionLog } from "#core/log/state/partition-log.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type BaseState } from "#core/log/state/base-state.ts"
import { type PartitionState } from "#core/log/state/topic-state.ts"

export type InlineEffect = RunsInlined | InlineCommitted

/** Returns whether the effect holds a producer's records, so that its row expires (upkeep/log-trimmer.ts). */
export const hasInlineRecords = (effect: { readonly kind: string }): boolean =>
  effect.kind === "inline-committed" && (effect as InlineCommitted).bytes.byteLength > 0

/** An entry whose inline runs have not been packed yet. */
export const inlineEntryField = record({
  seq: number("seq of inline runs"),
  appendTimeMs: number("append time of inline runs"),
  byteLength: number("size of inline runs")
})
export type InlineEntry = ValueOf<typeof inlineEntryField>

/** A deferred pack, with the seq of the entry that deferred it. */
export const heldPackField = record({ seq: number("pack's seq"), ...DEFERRED_PACK_FIELDS })
export type HeldPack = ValueOf<typeof heldPackField>

export class UnpackedEntries {
  /** The total size of the entries' inline runs, which every agent holds in memory. */
  byteLength = 0
  /** The packs that no quorum of buckets has yet, by id, oldest first. */
  readonly deferred = new Map<Uuid, HeldPack>()
  /** No later entry contains a producer's records. It is 0 if no entry ever did. */
  lastRecordsSeq = 0
  private list: Array<InlineEntry> = []
  #appliedBytes = 0

  /** The total size of the inline runs that this process has applied. It is not a part of the replicated state. */
  get appliedBytes(): number {
    return this.#appliedBytes
  }

  /** The entries, oldest first. The array is valid until the next entry is applied. */
  get entries(): ReadonlyArray<InlineEntry> {
    return this.list
  }

  /** The seq of the oldest entry, or Infinity if all runs are packed. */
  get firstSeq(): number {
    return this.list[0]?.seq ?? Infinity
  }

  get deferredBytes(): number {
    return this.deferred.size === 0 ? 0 : this.deferred.values().reduce((sum, { bytes }) => sum + bytes.length, 0)
  }

  /** The time since which the oldest inline run or deferred pack has been waiting for the buckets, if there is one. */
  get waitingSinceMs(): number | undefined {
    return this.deferred.values().next().value?.createdAtMs ?? this.list[0]?.appendTimeMs
  }

  add(seq: number, { kind, appendTimeMs, bytes: { byteLength } }: InlineEffect): void {
    if (byteLength === 0) return
    if (kind === "inline-committed") this.lastRecordsSeq = seq
    const before = this.list.at(-1)?.seq === seq ? this.list.pop()!.byteLength : 0
    this.list.push({ seq, appendTimeMs, byteLength: before + byteLength })
    this.byteLength += byteLength
    this.#appliedBytes += byteLength
  }

  defer(seq: number, { segmentId, createdAtMs, bucketSet, bytes }: DeferredPack): void {
    // The bytes are copied, so that they do not keep the whole entry in memory.
    this.deferred.set(segmentId, { segmentId, createdAtMs, bucketSet, bytes: Buffer.from(bytes), seq })
    if (this.lastRecordsSeq > 0) this.lastRecordsSeq = seq
  }

  replaceWith(entries: ReadonlyArray<InlineEntry>): void {
    this.list = [...entries]
    this.byteLength = entries.reduce((sum, { byteLength }) => sum + byteLength, 0)
  }
}

export interface UnpackedView extends Readonly<Omit<UnpackedEntries, "add" | "defer" | "replaceWith" | "deferred">> {
  readonly deferred: ReadonlyMap<Uuid, HeldPack>
}

export interface InlineState {
  /** The entries whose inline runs have not been packed yet, and the deferred packs. */
  readonly unpacked: UnpackedEntries
}

/** The inline runs as they would be after the entries of an overlay (state/base-overlay.ts). */
export class InlineOverlay {
  /** The seq of the oldest entry whose inline runs have not been packed, or Infinity. */
  firstUnpackedSeq: number
  /** The number of transaction markers in the entry, and the size and the number of the batches of its inline commits. */
  markerCount = 0
  commitBytes = 0
  commitBatches = 0
  readonly #unpacked: UnpackedEntries
  readonly #entry: { readonly seq: number }
  /** The seqs of the overlay's entries that have inline runs. */
  readonly #addedSeqs: Array<number> = []
  #unpackedBytes: number
  /** The size of the deferred packs. It is computed on first use. */
  #deferredBytes: number | undefined = undefined

  constructor(unpacked: UnpackedEntries, entry: { readonly seq: number }) {
    this.#unpacked = unpacked
    this.#entry = entry
    this.#unpackedBytes = unpacked.byteLength
    this.firstUnpackedSeq = unpacked.firstSeq
  }

  /** The size of the inline runs and the deferred packs, which every agent holds in memory. */
  get unwrittenBytes(): number {
    return this.#unpackedBytes + (this.#deferredBytes ??= this.#unpacked.deferredBytes)
  }

  beginNextEntry(): void {
    this.markerCount = this.commitBytes = this.commitBatches = 0
  }

  addBytes(byteLength: number): void {
    if (byteLength === 0) return
    this.#unpackedBytes += byteLength
    const { seq } = this.#entry
    if (this.#addedSeqs.at(-1) !== seq) this.#addedSeqs.push(seq)
    this.firstUnpackedSeq = Math.min(this.firstUnpackedSeq, seq)
  }

  defer({ bytes }: DeferredPack): void {
    this.#deferredBytes = this.unwrittenBytes - this.#unpackedBytes + bytes.length
  }

  pack({ firstSeq, throughSeq }: Pack): void {
    const { entries } = this.#unpacked
    for (const { seq, byteLength } of entries)
      if (seq >= firstSeq && seq <= throughSeq) this.#unpackedBytes -= byteLength
    const next = entries.find(({ seq }) => seq > throughSeq)
    this.firstUnpackedSeq = next?.seq ?? this.#addedSeqs.find((seq) => seq > throughSeq) ?? Infinity
  }
}

/**
 * Returns the stand-in for a segment that the runs of this effect refer to until they are packed. The stand-in of
 * transaction markers has the id zero.
 */
export const inlineSegmentOf = ({ bytes, appendTimeMs, ...effect }: InlineEffect, seq: number): SegmentRef => ({
  segmentId: effect.kind === "inline-committed" ? effect.segmentId : UUID_ZERO,
  seq,
  createdAtMs: appendTimeMs,
  bucketSet: "",
  ackedBuckets: [],
  segmentBytes: bytes.length,
  blockOffsets: [0, bytes.length],
  appendTimeMs,
  inlineBytes: bytes
})

interface StoredTopics<Partition = PartitionLog> {
  readonly storedTopics: () => ReadonlyArray<{ readonly partitions: ReadonlyArray<Partition> }>
}

type SeqRange = Pick<Pack, "firstSeq" | "throughSeq">

export interface InlineRunsOfPartition<Partition = PartitionLog> {
  readonly partition: Partition
  /** The runs in offset order. */
  readonly runs: ReadonlyArray<RunRef>
}

/** Returns the inline runs of a range of entries, in order of topic id and partition. */
export const inlineRunsIn = <Partition extends PartitionState>(
  state: StoredTopics<Partition>,
  range: SeqRange
): ReadonlyArray<InlineRunsOfPartition<Partition>> => {
  const found: Array<InlineRunsOfPartition<Partition>> = []
  for (const topic of state.storedTopics()) {
    for (const partition of topic.partitions) {
      if (partition.lastInlineSeq < range.firstSeq) continue
      const runs: Array<RunRef> = []
      const end = partition.countThrough(range.throughSeq)
      for (let index = partition.countThrough(range.firstSeq - 1); index < end; index += 1) {
        const run = partition.run(index)
        if (run.segment.inlineBytes !== undefined) runs.push(run)
      }
      if (runs.length > 0) found.push({ partition, runs })
    }
  }
  return found
}

/**
 * Returns the start of each partition's runs in the pack. Throws unless the pack has room for exactly those runs. The
 * pack may also contain partitions whose topic has been purged since it was written.
 */
export const placeInPack = (
  state: StoredTopics,
  pack: Pack
): ReadonlyArray<InlineRunsOfPartition & { byteOffset: number }> => {
  const places = new Map(pack.partitions.map((place) => [partitionKeyOf(place), place]))
  return inlineRunsIn(state, pack).map(({ partition, runs }) => {
    const key = partitionKeyOf({ topicId: partition.topic.topicId, partition: partition.partition })
    const byteLength = runs.reduce((sum, run) => sum + run.byteLength, 0)
    const place = places.get(key)
    assert(place?.byteLength === byteLength, `pack ${pack.segmentId} does not hold the inline runs of ${key}`)
    return { partition, runs, byteOffset: place.byteOffset }
  })
}

/**
 * Points the inline runs at the pack. Each produce request has added a run, so consecutive runs of a partition become
 * one run, with the seq and the append time of the last. If the pack has only markers for a partition, they stay apart.
 */
export const applyPack = (state: BaseState & InlineState, pack: Pack): void => {
  const { segmentId, createdAtMs, bucketSet, ackedBuckets, segmentBytes, blockOffsets } = pack
  const segments = new Map<number, SegmentRef>()
  const packedSegment = ({ seq, appendTimeMs }: SegmentRef): SegmentRef =>
    segments.getOrInsertComputed(seq, () => {
      return { segmentId, seq, createdAtMs, bucketSet, ackedBuckets, segmentBytes, blockOffsets, appendTimeMs }
    })
  for (const { partition, runs, byteOffset: start } of placeInPack(state, pack)) {
    const hasRecords = runs.some(({ segment }) => segment.segmentId !== UUID_ZERO)
    const moved: Array<RunRef> = []
    let byteOffset = start
    for (const run of runs) {
      const packed = { ...run, segment: packedSegment(run.segment), byteOffset }
      const isJoined = hasRecords && continues(moved.at(-1), run, partition.logStartOffset)
      moved.push(isJoined ? join(moved.pop()!, packed) : packed)
      byteOffset += run.byteLength
    }
    partition.moveRuns(moved)
    state.residentRuns -= runs.length - moved.length
  }
  state.unpacked.replaceWith(state.unpacked.entries.filter(({ seq }) => seq > pack.throughSeq))
}

/**
 * A run before the log start is not joined with the next, because the log start's byte position is that of a run. A
 * skipped range (features/lost-rows) is never joined, because only its batch already contains its offset.
 */
const continues = (before: RunRef | undefined, run: RunRef, logStartOffset: number): boolean =>
  before?.nextOffset === run.baseOffset &&
  before.isCopied !== true &&
  run.isCopied !== true &&
  (run.baseOffset > logStartOffset || run.nextOffset <= logStartOffset)

const join = (first: RunRef, second: RunRef): RunRef => ({
  ...first,
  segment: second.segment,
  byteLength: first.byteLength + second.byteLength,
  crc: combineCrc32c(first.crc, second.crc, second.byteLength),
  nextOffset: second.nextOffset,
  maxTimestampMs: Math.max(first.maxTimestampMs, second.maxTimestampMs)
})
