/**
 * The stateful job that holds the key map of one compaction pass, fills it, and cleans runs with it [pure]. Worker
 * threads load this file, so it must not import Effect. key-maps.ts is the main thread's side.
 *
 * Each step calls one method of `PassCleaner`. A method that takes batches processes only a slice of them, so that an
 * agent without threads can serve clients in between.
 */
import { type Aborted, type CleaningRules, KeyMapper, RunCleaner } from "./cleaner/cleaner.ts"
import { KeyMap } from "./cleaner/key-map.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { UnmarkedRecords, type UnmarkedState } from "./cleaner/unmarked-records.ts"
import { isShared } from "#core/model/memory/buffer-pool.ts"
import { bytesOf, copyChunks } from "#core/model/memory/copy-bytes.ts"
import type { StatefulJob } from "#core/model/job.ts"
import { lastOffset, walkBatches } from "#core/records/batch-header.ts"
import { RecordError } from "#core/records/record-error.ts"
import { type BatchSummary, summarizeBatches } from "../batch-summary.ts"

export interface KeyRange {
  readonly fromOffset: number
  readonly endOffset: number
  readonly keysMax: number
}

export interface CleanerSetup extends KeyRange {
  readonly seed: Buffer
}

/** What the key map contains so far. */
export interface MappedKeys extends Readonly<Pick<KeyMapper, "endOffset" | "hasTombstones" | "hasMarkers">> {
  readonly keyCount: number
}

export interface RunRules extends Omit<CleaningRules, "keys" | "markers"> {
  readonly markers: { readonly horizonMs: number; readonly unmarked: UnmarkedState } | undefined
}

export interface KeptBatches {
  readonly summary: BatchSummary
  /** The batches, if they were not written to the start of the target. */
  readonly spilled?: Buffer
}

export class PassCleaner {
  readonly #mapper: KeyMapper
  #mapping: { readonly fromOffset: number; readonly aborted: Aborted } | undefined
  #cleaning: { readonly cleaner: RunCleaner; readonly unmarked: UnmarkedRecords | undefined } | undefined

  constructor(setup: CleanerSetup) {
    this.#mapper = new KeyMapper(new KeyMap(setup), setup.endOffset)
  }

  /** `aborted` must cover the batches of the following calls of `map` that end at or after `fromOffset`. */
  startMapping(mapping: { readonly fromOffset: number; readonly aborted: Aborted }): void {
    this.#mapping = mapping
  }

  map(batches: Buffer): { readonly readBytes: number; readonly mapped: MappedKeys } {
    const { fromOffset, aborted } = this.#mapping!
    // A merge may have created a run that starts below `fromOffset`. The transactions that were aborted there are not
    // known, so those batches must not be added again.
    const isNew = (batch: Buffer): boolean => lastOffset(batch, 0) >= fromOffset
    const readBytes = visitSlice(batches, (batch) => (isNew(batch) ? this.#mapper.add(batch, aborted) : 0))
    const { endOffset, hasTombstones, hasMarkers, keys } = this.#mapper
    return { readBytes, mapped: { endOffset, hasTombstones, hasMarkers, keyCount: keys.keyCount } }
  }

  startRun({ markers: given, ...rules }: RunRules): void {
    const markers = given && { horizonMs: given.horizonMs, unmarked: new UnmarkedRecords(given.unmarked) }
    const cleaner = new RunCleaner({ ...rules, markers, keys: this.#mapper.keys })
    this.#cleaning = { cleaner, unmarked: markers?.unmarked }
  }

  clean({ batches, target }: Readonly<Record<"batches" | "target", Buffer>>): KeptBatches & { readBytes: number } {
    const { cleaner } = this.#cleaning!
    const readBytes = visitSlice(batches, (batch) => cleaner.add(batch))
    return { readBytes, ...writeKept(cleaner.takeKept(), target) }
  }

  finishRun(target: Buffer): KeptBatches & { recordsRemoved: number; unmarked: UnmarkedState | undefined } {
    const { cleaner, unmarked } = this.#cleaning!
    this.#cleaning = undefined
    return { ...writeKept(cleaner.finish(), target), recordsRemoved: cleaner.recordsRemoved, unmarked: unmarked?.state }
  }
}

export interface CleanerCall {
  readonly method: keyof PassCleaner
  readonly argument: unknown
}

/** `problem` describes an invalid batch. */
export type CleanerReply = { readonly result: unknown } | { readonly problem: string }

export const cleanerJob: StatefulJob<CleanerSetup, CleanerCall, CleanerReply> = {
  name: "clean",
  start: (setup) => {
    const cleaner = new PassCleaner(setup)
    return ({ method, argument }) => {
      try {
        return { result: cleaner[method](argument as never) }
      } catch (error) {
        if (error instanceof RecordError) return { problem: error.message }
        throw error
      }
    }
  }
}

/** `visit` returns the number of uncompressed bytes that it has examined. Returns the index at which the slice ends. */
const visitSlice = (batches: Buffer, visit: (batch: Buffer) => number): number => {
  let end = 0
  let seenBytes = 0
  walkBatches(batches, (at, length) => {
    end = at + length
    seenBytes += Math.max(length, visit(batches.subarray(at, end)))
    return seenBytes < compactionLimits.sliceBytes
  })
  return end
}

/** Cleaned batches may be larger than their inputs. A target that is not shared may be a copy of the caller's buffer. */
const writeKept = (kept: ReadonlyArray<Buffer>, target: Buffer): KeptBatches => {
  if (isShared(target) && bytesOf(kept) <= target.length) {
    return { summary: summarizeBatches(copyChunks(kept, (bytes) => target.subarray(0, bytes))) }
  }
  const spilled = copyChunks(kept)
  return { summary: summarizeBatches(spilled), spilled }
}
