/**
 * Finds the late batches that their producers have also written to this cluster.
 *
 * A partition forgets a producer's sequences when the producer expires or changes its epoch. Its state can therefore
 * prove that a batch was retried, but only its records can prove the opposite.
 */
import { Effect } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { collisionKeyOf, isAmbiguousId, producerIdKindOf } from "#core/log/state/producer-id-ranges.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type Retry } from "#core/records/compare-records.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { findOriginalHere, type Original, OriginalScan } from "../forward/originals.ts"
import { acceptedOffsetOf } from "../forward/write-rules.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { untranslatedIdOf } from "../source/source-producer-ids.ts"
import { type PromotedPartition } from "./late-ranges.ts"
import { type Destination, originOf } from "./late-records.ts"

/** The scans that the next step continues. A step takes its scan out, so no other step can use it or see it fail. */
const scans = new WeakMap<PartitionState, OriginalScan>()

export const forgetScan = (state: PartitionState): void => void scans.delete(state)

/** Returns `Destination.compared`, or undefined if the time for one request is over before the scan is. */
export const compareLateBatches = Effect.fnUntraced(function* (
  services: MirrorServices,
  { promoted, state }: PromotedPartition,
  to: Destination,
  batches: Buffer
): Effect.fn.Return<Destination["compared"], Failure> {
  const [compared, unlocated] = [new Map<number, boolean>(), new Array<Retry>()]
  for (const retry of unprovenIn(to, batches)) {
    const producerId = untranslatedIdOf(to.issuer, batchHeader.producerId(retry.batch, 0))
    const offset =
      acceptedOffsetOf(state.producers?.get(producerId), retry.batch, 0) ??
      acceptedOffsetOf(state.producers?.get(collisionKeyOf(producerId)), retry.batch, 0)
    const isHere =
      offset !== undefined && offset >= 0 && (yield* findOriginalHere(services, state, offset, retry))?.isWhole === true
    if (offset !== undefined) compared.set(batchHeader.baseOffset(retry.batch, 0), isHere)
    if (!isHere) unlocated.push(retry)
  }
  const scan = scans.get(state) ?? new OriginalScan(services, state, promoted.copiedOffsets[state.partition] ?? 0)
  forgetScan(state)
  const originals = yield* scan.find(unlocated, { untilMs: (yield* monotonicMs) + mirrorLimits.mirrorCarryMs })
  scans.set(state, scan)
  if (originals === undefined) return undefined
  for (const [index, retry] of unlocated.entries())
    if (isProof(retry, originals[index])) compared.set(batchHeader.baseOffset(retry.batch, 0), true)
  return compared
})

/** What compaction has left of a batch is enough, unless two producers may have its id. */
const isProof = ({ comparesTimestamps: mayShareId }: Retry, original: Original | undefined): boolean =>
  original !== undefined && (original.isWhole || !mayShareId)

/** Returns the batches of idempotent producers that their headers do not reliably exclude from the carry-over. */
const unprovenIn = (to: Destination, batches: Buffer): ReadonlyArray<Retry> => {
  const [{ issuer }, unproven] = [to, new Array<Retry>()]
  batchHeader.walkBatches(batches, (at, length) => {
    const sourceId = batchHeader.producerId(batches, at)
    if (sourceId < 0 || batchHeader.isTransactional(batches, at)) return
    // Below format level 6, only a direct writer can have the id of another producer.
    const mayShareId =
      producerIdKindOf(issuer, sourceId) === "ambiguous" || isAmbiguousId(issuer, untranslatedIdOf(issuer, sourceId))
    const origin = originOf(to, batches, at)
    if (origin === "late" || (origin === "retried" && mayShareId))
      unproven.push({ batch: batches.subarray(at, at + length), comparesTimestamps: mayShareId })
  })
  return unproven
}
