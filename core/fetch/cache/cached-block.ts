/**
 * A block, or a byte range of a block, in memory [pure]. When a run in it is first used, the run is verified and then
 * stamped: its offsets are written into its batch headers, in place.
 *
 * Invariant: `use` returns only committed runs, and stamps each run once.
 *
 * Other agents receive the bytes as they are in the bucket, because they verify the CRC of the stored bytes. The block
 * therefore saves the header bytes that stamping overwrites (16 or 43 per batch), and restores them in every copy.
 */
import { type RunRef } from "#core/log/state/log-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { type ByteRange, type NeededRun } from "./blocks.ts"
import { type CrcIndex, crcOfRange } from "./crc-index.ts"
import { fetchLimits } from "../limits.ts"
import { isRunValid, stampRun, takeHeads, unstampRun } from "../run-bytes.ts"

/** The approximate memory overhead of one Map entry and one Buffer. */
const HEADS_OVERHEAD_BYTES = 200

interface Stamped {
  readonly run: RunRef
  readonly heads: Buffer
}

export class CachedBlock {
  readonly bytes: Buffer
  readonly byteLength: number
  /** The byte offsets of the runs that this agent's readers are about to read. */
  readonly awaited = new Set<number>()
  /** If this is set, `verify` reads only the two ends of a run. */
  crcIndex: CrcIndex | undefined
  /** The start of the block within the segment. */
  readonly #byteOffset: number
  /** The runs that passed verification, and the runs that are stamped, by byte offset in the segment. */
  readonly #verified = new Map<number, NeededRun>()
  readonly #stamped = new Map<number, Stamped>()

  constructor(bytes: Buffer, byteOffset: number) {
    this.byteLength = bufferPool.pinnedBytesOf(bytes)
    this.bytes = bytes
    this.#byteOffset = byteOffset
  }

  /** Returns whether verifying the run is enough work to compute the CRC index on a worker thread first. */
  needsIndexFor(run: NeededRun): boolean {
    const isLarge = run.byteLength >= fetchLimits.indexedRunBytes && this.bytes.length >= fetchLimits.indexedBlockBytes
    return isLarge && this.crcIndex === undefined && !this.#verified.has(run.byteOffset)
  }

  /**
   * Returns whether the block contains the run intact. For a run from the log, this includes its offsets. For a run
   * that another agent requested, only the CRC is known.
   */
  verify(run: NeededRun): boolean {
    const known = this.#verified.get(run.byteOffset)
    if (known !== undefined && (isFromLog(known) || !isFromLog(run))) {
      return known.byteLength === run.byteLength && known.crc === run.crc
    }
    const bytes = this.view(run)
    const crc =
      this.crcIndex === undefined ? crc32c(bytes) : crcOfRange(this.crcIndex, bytes, run.byteOffset - this.#byteOffset)
    const isValid = isFromLog(run) ? isRunValid(bytes, run, crc) : bytes.length === run.byteLength && crc === run.crc
    if (isValid) this.#verified.set(run.byteOffset, run)
    return isValid
  }

  /** Returns a view of the range in its current form, which is the stored form unless `use` has stamped it. */
  view({ byteOffset, byteLength }: ByteRange): Buffer {
    const start = byteOffset - this.#byteOffset
    return this.bytes.subarray(start, start + byteLength)
  }

  /**
   * Returns a view of the verified and stamped run, or undefined if the run is corrupt. Calls `grew` if the block now
   * uses more memory.
   */
  use(run: RunRef, grew: (bytes: number) => void): Buffer | undefined {
    const bytes = this.view(run)
    if (this.#stamped.has(run.byteOffset)) return bytes
    if (!this.verify(run)) return undefined
    const heads = takeHeads(bytes, run)
    stampRun(bytes, run)
    this.#stamped.set(run.byteOffset, { run, heads })
    grew(heads.length + HEADS_OVERHEAD_BYTES)
    return bytes
  }

  /** Copies the stored form of a verified run into `target`, which must have the run's length. */
  copyRunAsStored(run: NeededRun, target: Buffer): void {
    copyInto(target, 0, this.view(run))
    const stamped = this.#stamped.get(run.byteOffset)
    if (stamped !== undefined) unstampRun(target, stamped.run, stamped.heads)
  }
}

export const isFromLog = (run: NeededRun): run is RunRef => "segment" in run
