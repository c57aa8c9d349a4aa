/**
 * Keeps a recovery from repeating the batches that an earlier invocation has restored through stand-ins (stand-ins.ts),
 * when the bucket with their originals has returned.
 *
 * Agents may have merged and deleted a stand-in since. So each stand-in has a *receipt*, an output with the same batches
 * that no log refers to. As an orphan, it stays in the buckets for as long as the originals do. The database
 * has the number of each partition's stand-ins, so the recovery notices if it cannot read all of them.
 */
import { Effect } from "effect"
import { type RunSummary } from "#core/log/format/run.ts"
import { outputIdOf } from "#core/log/features/rewrites/format.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { type Uuid, withVersion } from "#core/model/uuid.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { MovedBatchBudget, MovedBatches } from "./batch-fingerprints.ts"
import { bytesOfRun, type FoundSegment, withReplaced } from "./found-segment.ts"
import { isInGap } from "./gap-notes.ts"
import { readValidCopy, type ReplacedOriginals, type Stores } from "./segment-loader.ts"
import { committableRange, listSegments, type StoredSegment, type TimeRange } from "./unknown-segments.ts"

export const standInIdOf = (digits: Uuid): Uuid => withVersion(digits, "4ddddddddd")

export const receiptIdOf = outputIdOf

export const standInCountNameOf = (partitionKey: string): string => `recovery/stand-ins/${partitionKey}`

const isStandInOrReceipt = (id: Uuid): boolean => receiptIdOf(standInIdOf(id)) === receiptIdOf(id)

/** The batches of the stand-ins in a time range, by `partitionKeyOf`. Their originals are in the same range. */
interface Replaced extends TimeRange {
  readonly batches: Map<string, MovedBatches>
}

interface ReplacedParts extends Omit<Stores, "bucketSets"> {
  readonly heapBytes?: number
}

/** Reads the stand-ins of earlier invocations. It must be called before this invocation writes anything. */
export const readReplaced = Effect.fnUntraced(function* (
  { store, state, buckets, heapBytes }: ReplacedParts,
  earlierGaps: ReadonlyArray<TimeRange>
): Effect.fn.Return<ReplacedOriginals, ObjectStoreError | RecoveryFailed> {
  const all = [...earlierGaps, committableRange(state)].map((range): Replaced => ({ ...range, batches: new Map() }))
  const [counts, written] = [new Map<string, number>(), new Map<string, number>()]
  const budget = new MovedBatchBudget(heapBytes)
  const read = new Set<Uuid>()
  const add = Effect.fnUntraced(function* ({ batches }: Replaced, segments: ReadonlyArray<StoredSegment>) {
    for (const stored of segments) {
      const { segmentId } = stored.address
      if (!isStandInOrReceipt(segmentId) || read.has(receiptIdOf(segmentId))) continue
      const copy = yield* readValidCopy(stored)
      if (typeof copy === "string") continue
      read.add(receiptIdOf(segmentId))
      const run = copy.summary.runs[0]!
      const [bytes, moved] = [bytesOfRun(copy.bytes, run), batches.get(partitionKeyOf(run)) ?? new MovedBatches()]
      batchHeader.walkBatches(bytes, (at) => {
        if (budget.take()) moved.add(bytes, at)
      })
      batches.set(partitionKeyOf(run), moved)
      counts.set(partitionKeyOf(run), (counts.get(partitionKeyOf(run)) ?? 0) + 1)
    }
  })
  for (const replaced of all) yield* listSegments(buckets, replaced, (some) => add(replaced, some))
  if (budget.problem !== undefined) return yield* new RecoveryFailed({ message: budget.problem })
  const passedGaps = earlierGaps.map((gap) => ({ ...gap, untilMs: Math.min(gap.untilMs, state.timeMs) }))
  // The log itself rejects a mirror's repeated copies. A skipped original may have been repaired or replicated since.
  const mayBeReplaced = ({ author, stored: { address, copies } }: FoundSegment): boolean =>
    author !== "mirror" &&
    !isStandInOrReceipt(address.segmentId) &&
    (isInGap(passedGaps, address) || new Set(copies.map(({ bucket }) => bucket.region)).size === 1)
  const lacksStandIn = Effect.fnUntraced(function* (run: RunSummary) {
    const key = partitionKeyOf(run)
    if (!written.has(key)) written.set(key, yield* store.progress(standInCountNameOf(key)))
    return written.get(key)! > (counts.get(key) ?? 0)
  })
  return {
    counts,
    omit: (segment, bytes) => (read.size > 0 && mayBeReplaced(segment) ? omitReplaced(all, segment, bytes) : segment),
    has: (place, bytes, at) => all.some(({ batches }) => batches.get(partitionKeyOf(place))?.has(bytes, at) === true),
    findUncompared: (segment) =>
      Effect.filter(
        isInGap(earlierGaps, segment.stored.address) && mayBeReplaced(segment) ? segment.runs : [],
        lacksStandIn
      )
  }
})

const omitReplaced = (all: ReadonlyArray<Replaced>, segment: FoundSegment, bytes: Buffer): FoundSegment => {
  const { createdAtMs } = segment.stored.address
  const candidates = all.filter(({ fromMs, untilMs }) => fromMs <= createdAtMs && createdAtMs <= untilMs)
  const replaced = segment.runs.flatMap((run, index) => {
    // Carried records are compared by their source offsets (carried-steps.ts).
    if (segment.lateRanges?.[index] !== undefined) return []
    const moved = candidates.flatMap(({ batches }) => batches.get(partitionKeyOf(run)) ?? [])
    let next = run.byteOffset
    return run.batches.filter(() => {
      const at = next
      next += batchHeader.batchBytes(bytes, at)
      return moved.some((each) => each.match(bytes, at) !== undefined)
    })
  })
  return withReplaced(segment, new Set(replaced))
}
