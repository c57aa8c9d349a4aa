/**
 * Selects a partition's input runs for one plan of a compaction or a move, and groups them into pieces that each become
 * one output run [pure].
 */
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"

export interface InputRun {
  readonly baseOffset: number
  readonly nextOffset: number
  readonly byteLength: number
  readonly maxTimestampMs: number
}

interface Piece {
  readonly baseOffset: number
  nextOffset: number
  byteLength: number
  /** The time range of the piece's runs, ignoring runs without timestamps. */
  earliestMs: number
  latestMs: number
}

export class PlanPieces {
  readonly #pieces: Array<Piece> = []
  readonly #spanMsMax: number
  #runCount = 0
  #byteLength = 0

  /** `retentionMs` is undefined if the topic does not delete records by age. */
  constructor(retentionMs: number | undefined) {
    this.#spanMsMax = (retentionMs ?? Infinity) * compactionLimits.runSpanShare
  }

  get ranges(): ReadonlyArray<{ readonly baseOffset: number; readonly nextOffset: number }> {
    return this.#pieces.map(({ baseOffset, nextOffset }) => ({ baseOffset, nextOffset }))
  }

  /** Adds the next run, or returns false if the plan is full. The first run is always accepted. */
  add({ baseOffset, nextOffset, byteLength, maxTimestampMs }: InputRun): boolean {
    const { pieceBytes, planBytes, planPieces, planRuns } = compactionLimits
    let piece = this.#pieces.at(-1)
    if (piece !== undefined && (this.#runCount === planRuns || this.#byteLength + byteLength > planBytes)) return false
    const earliestMs = maxTimestampMs > 0 ? maxTimestampMs : Infinity
    const latestMs = maxTimestampMs > 0 ? maxTimestampMs : -Infinity
    if (
      piece === undefined ||
      piece.byteLength + byteLength > pieceBytes ||
      Math.max(piece.latestMs, latestMs) - Math.min(piece.earliestMs, earliestMs) > this.#spanMsMax
    ) {
      if (this.#pieces.length === planPieces) return false
      piece = { baseOffset, nextOffset, byteLength: 0, earliestMs, latestMs }
      this.#pieces.push(piece)
    }
    piece.nextOffset = nextOffset
    piece.byteLength += byteLength
    piece.earliestMs = Math.min(piece.earliestMs, earliestMs)
    piece.latestMs = Math.max(piece.latestMs, latestMs)
    this.#runCount += 1
    this.#byteLength += byteLength
    return true
  }
}

/** Groups the runs into reads of at most `compactionLimits.pieceBytes`. */
export const inReads = <Run extends InputRun>(runs: ReadonlyArray<Run>): ReadonlyArray<ReadonlyArray<Run>> =>
  groupsWithin(runs, ({ byteLength }) => byteLength, compactionLimits.pieceBytes)
