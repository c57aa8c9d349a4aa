/**
 * Finds keys that have a value in a mirror topic but are deleted at its source.
 *
 * Compaction removes a record only if a later record has the same key. A record that exists only in the mirror is
 * therefore harmless if its key appears again later, in either cluster. If the key does not appear again, the source
 * dropped the key's tombstone before the mirror copied the tombstone.
 *
 * An agent reads one offset range for each request (`readKeys`) and keeps no state. The command combines the ranges
 * (`findDeletedKeys`).
 */
import { hash } from "node:crypto"
import { Effect } from "effect"
import { constTrue } from "effect/Function"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { abortSearchOf } from "#core/fetch/aborted-transactions.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type OffsetRange } from "./compare-batches.ts"
import { separateStaleWrites } from "../forward/stale-writes.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { tryInSlices } from "#core/runtime/slices.ts"
import { eachCommittedRecord, type IsCommitted, type SourceRead } from "../ownership/translated-ranges.ts"
import { loadCommitted, mirrorStartOf, readMirrorPartition, readSourceOffset, readSourcePartition } from "./verify.ts"

/**
 * The keys of one offset range, as 48-bit hashes. Each key appears in exactly one of the two lists, depending on the
 * key's last record in the range.
 */
export interface RangeKeys {
  /** Keys whose last record is a tombstone, or still exists at the source. */
  readonly settled: ReadonlyArray<number>
  /** Keys whose last record has a value and exists only in the mirror. */
  readonly orphaned: ReadonlyArray<readonly [key: number, offset: number]>
  readonly nextOffset: number
  readonly sourceEnd: number
}

export interface DeletedKeys {
  readonly count: number
  /** The offset of the first record in the mirror that should have been deleted. */
  readonly firstOffset: number | undefined
}

/**
 * Checks the records below `endOffset`. Later records are read only while some key is still orphaned (its last value
 * exists only in the mirror), because that key may appear again.
 *
 * If the orphaned keys do not fit in memory, the hashes are split into two classes, and the partition is read once for
 * each class.
 */
export const findDeletedKeys = Effect.fnUntraced(function* <E>(
  read: (offset: number) => Effect.Effect<RangeKeys, E>,
  endOffset: number,
  { modulus, remainder } = { modulus: 1, remainder: 0 }
): Effect.fn.Return<DeletedKeys, E> {
  const orphans = new Map<number, number>()
  for (let offset = 0; offset < endOffset || orphans.size > 0;) {
    const { settled, orphaned, nextOffset, sourceEnd } = yield* read(offset)
    for (const key of settled) orphans.delete(key)
    for (const [key, at] of orphaned) {
      if (at >= endOffset) orphans.delete(key)
      else if (key % modulus === remainder) orphans.set(key, at)
    }
    if (orphans.size > mirrorLimits.mirrorKeysHeldMax) {
      orphans.clear()
      const even = yield* findDeletedKeys(read, endOffset, { modulus: modulus * 2, remainder })
      const odd = yield* findDeletedKeys(read, endOffset, { modulus: modulus * 2, remainder: remainder + modulus })
      return { count: even.count + odd.count, firstOffset: lowestOf([even.firstOffset, odd.firstOffset]) }
    }
    if (nextOffset >= sourceEnd) break
    offset = nextOffset
  }
  return { count: orphans.size, firstOffset: lowestOf([...orphans.values()]) }
})

const lowestOf = (offsets: ReadonlyArray<number | undefined>): number | undefined => {
  const lowest = offsets.reduce<number>((least, offset = Infinity) => Math.min(least, offset), Infinity)
  return lowest === Infinity ? undefined : lowest
}

/** Reads the next range, starting at `fromOffset`. Beyond the end of the mirror partition, it reads only the source. */
export const readKeys = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  state: PartitionState,
  fromOffset: number
): Effect.fn.Return<RangeKeys, Failure> {
  const bytesMax = mirrorLimits.mirrorVerifyBytes
  const sourceStart = yield* readSourceOffset(mirror, state, "earliest")
  const sourceEnd = yield* readSourceOffset(mirror, state, "latest")
  const offset = Math.max(fromOffset, mirrorStartOf(state), sourceStart)
  if (offset >= sourceEnd) return { settled: [], orphaned: [], nextOffset: offset, sourceEnd }
  const search = abortSearchOf(state, offset)
  const here =
    offset < state.highWatermark
      ? yield* readMirrorPartition(mirror, state, { offset, endOffset: state.highWatermark, bytesMax })
      : undefined
  const there = yield* readSourcePartition(mirror, state, { offset, bytesMax: here?.batches.length ?? bytesMax })
  const batches = (here ?? there).batches
  const range = { offset, endOffset: Math.min(here?.nextOffset ?? Infinity, there.nextOffset, boundedEndOf(batches)) }
  if (range.endOffset <= offset)
    return yield* new MirrorError({ message: `offset ${offset} cannot be read: try again` })
  const isCommitted = yield* loadCommitted(mirror, search, batches)
  const keys = yield* tryInSlices(
    keysOf(batches, there, range, isCommitted),
    (cause) => new MirrorError({ message: `the records starting at offset ${offset} cannot be read: ${String(cause)}` })
  )
  return { ...keys, nextOffset: range.endOffset, sourceEnd }
})

/**
 * Returns the base offset of the first batch that comes after `mirrorKeysPerResponse` records, or `Infinity` if there
 * is no such batch. This offset limits the size of one response.
 */
const boundedEndOf = (batches: Buffer): number => {
  let [records, endOffset] = [0, Infinity]
  batchHeader.walkBatches(batches, (at) => {
    if (records >= mirrorLimits.mirrorKeysPerResponse)
      endOffset = Math.min(endOffset, batchHeader.baseOffset(batches, at))
    records += batchHeader.recordCount(batches, at)
  })
  return endOffset
}

function* keysOf(
  batches: Buffer,
  source: SourceRead,
  range: OffsetRange,
  isCommitted: IsCommitted
): Generator<void, Pick<RangeKeys, "settled" | "orphaned">> {
  const atSource = new Set<number | undefined>()
  yield* eachCommittedRecord(source.batches, constTrue, ({ offset }) => atSource.add(source.localOffsetOf(offset)))
  const [settled, orphaned] = [new Set<number>(), new Map<number, number>()]
  yield* eachCommittedRecord(batches, isCommitted, (record, isCarried) => {
    if (record.offset < range.offset || record.offset >= range.endOffset || record.key() === null) return
    const key = hashOf(record.key()!)
    settled.delete(key)
    orphaned.delete(key)
    if (record.value() === null || isCarried || atSource.has(record.offset)) settled.add(key)
    else orphaned.set(key, record.offset)
  })
  // Compaction at the source removes a key's earlier records in favor of a stale write too.
  yield* eachCommittedRecord(separateStaleWrites(batches, source).stale, constTrue, (record) => {
    const key = record.key() === null ? undefined : hashOf(record.key()!)
    if (key === undefined || (orphaned.get(key) ?? -1) > (source.localOffsetOf(record.offset) ?? -1)) return
    orphaned.delete(key)
    settled.add(key)
  })
  return { settled: [...settled], orphaned: [...orphaned] }
}

const HASH_BYTES = 6

const hashOf = (key: Buffer): number => hash("sha256", key, "buffer").readUIntBE(0, HASH_BYTES)
