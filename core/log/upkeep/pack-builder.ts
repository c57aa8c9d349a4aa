/**
 * Builds the next pack from the inline runs in the log state [pure]. See features/inline/format.ts.
 *
 * A pack is an ordinary segment. All inline runs of one partition form one run in its footer, so inspection, scrub and
 * repair treat it like any other segment.
 *
 * Invariants:
 * - A pack starts at the oldest entry with inline runs, and holds either all runs of an entry or none.
 * - All runs of a pack move to index pages in the same window (window.ts). A pack is therefore in only one
 *   segment list, like every other segment, and garbage collection and storage reports count it once.
 */
import { assert } from "#core/model/assert.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { REFUSED, SegmentBuilder } from "#core/segment/segment-builder.ts"
import { summarizeBatch } from "#core/segment/segment-summary.ts"
import { logLimits } from "../limits.ts"
import { atOnce } from "#core/model/at-once.ts"
import { type Pack } from "../features/inline/format.ts"
import { type RunRef } from "../format/run-ref.ts"
import { type InlineEntry, inlineRunsIn } from "../features/inline/inline-runs.ts"
import { type LogState } from "../state/log-state.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"

export interface BuiltPack {
  readonly pack: Omit<Pack, "ackedBuckets">
  /** The bytes of the segment. There are none if the topics of all the runs have been purged. */
  readonly chunks: ReadonlyArray<Buffer>
}

interface InlineRun extends TopicPartition {
  readonly run: RunRef
}

/**
 * Builds a pack of the oldest inline runs. The log state must have an entry that is not packed yet. The generator
 * yields regularly, and reads the log state only before its first yield.
 */
export function* packSlices(
  state: LogState,
  address: SegmentAddress,
  bytesMax: number = logLimits.packBytesMax
): Generator<void, BuiltPack> {
  const { firstSeq, entries } = state.unpacked
  // The next window ends at `indexedAtSeq`. The window after that ends at an entry that does not exist yet.
  const windowEndSeq = firstSeq <= state.indexedAtSeq ? state.indexedAtSeq : Infinity
  let throughSeq = Math.min(lastSeqWithin(entries, bytesMax), windowEndSeq)
  const runs = runsInCommitOrder(state, { firstSeq, throughSeq })
  for (;;) {
    const builder = new SegmentBuilder()
    const refusedSeq = yield* addRuns(builder, runs, throughSeq)
    if (refusedSeq === undefined) return seal(builder, { ...address, firstSeq, throughSeq })
    // The segment has reached one of its limits, so the pack ends before the entry that did not fit.
    throughSeq = refusedSeq - 1
    assert(throughSeq >= firstSeq, "the inline runs of one entry must fit into one segment")
  }
}

export const buildPack = (state: LogState, address: SegmentAddress): BuiltPack => atOnce(packSlices(state, address))

/** Adding this many runs takes a few milliseconds. */
const RUNS_PER_SLICE = 2_048

/** Adds the runs up to `throughSeq`. If the builder refuses a run, returns the seq of that run's entry. */
function* addRuns(
  builder: SegmentBuilder,
  runs: ReadonlyArray<InlineRun>,
  throughSeq: number
): Generator<void, number | undefined> {
  for (const [index, inline] of runs.entries()) {
    const { seq } = inline.run.segment
    if (seq > throughSeq) break
    if (!addRun(builder, inline)) return seq
    if ((index + 1) % RUNS_PER_SLICE === 0) yield
  }
  return undefined
}

/** Returns the seq of the entry at which the oldest entries reach this size, or of the last entry. */
const lastSeqWithin = (entries: ReadonlyArray<InlineEntry>, bytesMax: number): number => {
  assert(entries.length > 0, "there must be inline runs to pack")
  let bytes = 0
  return (entries.find(({ byteLength }) => (bytes += byteLength) >= bytesMax) ?? entries.at(-1)!).seq
}

/** The sort is stable, so the runs of each partition stay in offset order. */
const runsInCommitOrder = (state: LogState, range: Pick<Pack, "firstSeq" | "throughSeq">): ReadonlyArray<InlineRun> =>
  inlineRunsIn(state, range)
    .flatMap(({ partition: { topic, partition }, runs }) =>
      runs.map((run) => ({ topicId: topic.topicId, partition, run }))
    )
    .sort((left, right) => left.run.segment.seq - right.run.segment.seq)

/** Adds the run's batches, and returns false if the builder refuses one of them. */
const addRun = (builder: SegmentBuilder, { topicId, partition, run }: InlineRun): boolean => {
  const { timestampType, byteOffset, byteLength } = run
  const inline = run.segment.inlineBytes!
  const bytes = Buffer.from(inline.buffer, inline.byteOffset + byteOffset, byteLength)
  let isAdded = true
  batchHeader.walkBatches(bytes, (at, length) => {
    const batch = bytes.subarray(at, at + length)
    const summary = summarizeBatch(bytes, at, timestampType)
    isAdded &&= builder.add({ topicId, partition, timestampType, batch, summary }) !== REFUSED
  })
  return isAdded
}

const seal = (builder: SegmentBuilder, identity: SegmentAddress & Pick<Pack, "firstSeq" | "throughSeq">): BuiltPack => {
  if (builder.isEmpty) return { pack: { ...identity, segmentBytes: 0, blockOffsets: [], partitions: [] }, chunks: [] }
  const { segmentId, createdAtMs } = identity
  const { chunks, segmentBytes, blockOffsets, runs } = builder.seal({ segmentId, createdAtMs })
  const partitions = runs.map(({ topicId, partition, byteOffset, byteLength }) => {
    return { topicId, partition, byteOffset, byteLength }
  })
  return { pack: { ...identity, segmentBytes, blockOffsets, partitions }, chunks }
}
