/**
 * Builds one output segment of a rewrite, from batches that already have their offsets [pure]. The builder works with
 * summaries, and neither copies nor checksums the batches.
 *
 * Invariants:
 * - The output's bytes depend only on the plan and the batches.
 * - Each run has the form that readers accept: complete batches in offset order, the last of which ends where the piece
 *   ends.
 */
import { trimmedBatch } from "#replication/rewrite/compaction/cleaner/rewrite-batch.ts"
import { type PlannedOutput, type RewritePlan, type WrittenOutput } from "#core/log/features/rewrites/format.ts"
import { assert } from "#core/model/assert.ts"
import { storedTimestampOf } from "#core/model/stored-timestamp.ts"
import { joinAdjacent } from "#core/model/memory/copy-bytes.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { combineCrc32c } from "#core/records/crc32c-combine.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { blockOffsetsOf } from "#core/segment/segment-builder.ts"
import {
  encodeSegmentHeader,
  encodeSegmentTail,
  SEGMENT_HEADER_BYTES,
  type SegmentRun
} from "#core/segment/segment-format.ts"
import { type BatchSummary, summarizeBatches } from "./batch-summary.ts"

export interface BuiltOutput {
  readonly chunks: ObjectBody
  readonly written: WrittenOutput
}

export class OutputBuilder {
  readonly #createdAtMs: number
  readonly #output: PlannedOutput
  readonly #parts: Array<Buffer> = []
  readonly #runs: Array<SegmentRun> = []
  #byteOffset = SEGMENT_HEADER_BYTES
  #open = emptyRun()
  #isTrimmed = false

  constructor({ createdAtMs }: Pick<RewritePlan, "createdAtMs">, output: PlannedOutput) {
    this.#createdAtMs = createdAtMs
    this.#output = output
  }

  /** True if `add` has trimmed a batch of the current piece. */
  get isTrimmed(): boolean {
    return this.#isTrimmed
  }

  /**
   * Adds complete batches to the current piece. The batches' bytes must not change until the output is written.
   *
   * If a mirror's source starts in the middle of a batch, that batch overlaps the gap before it. Readers accept an
   * overlap only at the start of a run, so the records that the source had deleted are trimmed from the batch.
   */
  add(batches: Buffer, summary: BatchSummary = summarizeBatches(batches)): void {
    if (batches.length === 0) return
    if (summary.misplacedCount === 0 && batchHeader.baseOffset(batches, 0) >= this.#open.nextOffset) {
      return this.#append(batches, summary)
    }
    batchHeader.walkBatches(batches, (at, length) => {
      const batch = batches.subarray(at, at + length)
      const endOffset = this.#open.nextOffset
      const overlaps = batchHeader.baseOffset(batch, 0) < endOffset && endOffset < batchHeader.nextOffset(batch, 0)
      const kept = overlaps ? trimmedBatch(batch, endOffset) : batch
      this.#append(kept, summarizeBatches(kept))
      this.#isTrimmed ||= overlaps
    })
  }

  #append(batches: Buffer, summary: BatchSummary): void {
    const run = this.#open
    const piece = this.#output.pieces[this.#runs.length]!
    // In a mirror topic, the first batch may start below the base offset of its run.
    const isAscending =
      run.batchCount === 0
        ? batchHeader.nextOffset(batches, 0) > piece.baseOffset
        : batchHeader.baseOffset(batches, 0) >= run.nextOffset
    assert(isAscending && summary.misplacedCount === 0, "batches are in the order of their offsets")
    run.nextOffset = summary.nextOffset
    run.maxTimestampMs = Math.max(run.maxTimestampMs, storedTimestampOf(summary.maxTimestampMs))
    run.batchCount += summary.batchCount
    run.crc = combineCrc32c(run.crc, summary.crc, batches.length)
    run.byteLength += batches.length
    this.#parts.push(batches)
  }

  endPiece(): void {
    const { nextOffset, ...run } = this.#open
    const piece = this.#output.pieces[this.#runs.length]!
    assert(nextOffset === piece.nextOffset, "the last batch ends where its piece ends")
    const { topicId, partition } = piece
    const place = { topicId, partition, byteOffset: this.#byteOffset, offsetCount: nextOffset - piece.baseOffset }
    this.#runs.push({ ...run, ...place, timestampType: "create" })
    this.#byteOffset += run.byteLength
    this.#open = emptyRun()
    this.#isTrimmed = false
  }

  /** `appendTimeMs` is the latest append time of the output's inputs. */
  seal(appendTimeMs: number): BuiltOutput {
    const runs = this.#runs
    assert(runs.length === this.#output.pieces.length, "an output has a run for each piece")
    const tail = encodeSegmentTail({ segmentId: this.#output.segmentId, createdAtMs: this.#createdAtMs, runs })
    const header = encodeSegmentHeader()
    const dataCrc = runs.reduce((crc, run) => combineCrc32c(crc, run.crc, run.byteLength), crc32c(header))
    return {
      chunks: Object.assign([header, ...joinAdjacent(this.#parts), tail], { crc32c: crc32c(tail, dataCrc) }),
      written: {
        segmentBytes: this.#byteOffset + tail.length,
        appendTimeMs,
        blockOffsets: blockOffsetsOf(runs),
        runs: runs.map(({ byteLength, crc, maxTimestampMs }) => ({ byteLength, crc, maxTimestampMs }))
      }
    }
  }
}

const emptyRun = () => ({ byteLength: 0, batchCount: 0, crc: 0, maxTimestampMs: -1, nextOffset: -1 })
