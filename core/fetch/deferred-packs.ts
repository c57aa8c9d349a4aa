/**
 * Replaces the segment store with one that reads deferred packs (core/log/features/inline/format.ts) from the log state, because
 * no bucket has to have them yet. Fetches and rewrites therefore need not know whether a pack has been written.
 */
import { Effect, Layer } from "effect"
import { type UnpackedView } from "#core/log/features/inline/inline-runs.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyInto } from "#core/model/memory/copy-bytes.ts"
import { type SegmentCheck, SegmentStore, SegmentUnreadable } from "#core/ports/segment-store.ts"

export const layer: Layer.Layer<SegmentStore, never, SegmentStore | FollowedLog> = Layer.effect(
  SegmentStore,
  Effect.gen(function* () {
    return withDeferredPacks(yield* SegmentStore, (yield* FollowedLog).tail.state.unpacked)
  })
)

export const withDeferredPacks = (
  store: SegmentStore["Service"],
  { deferred }: Pick<UnpackedView, "deferred">
): SegmentStore["Service"] => ({
  write: store.write,
  read: (address, range, isValid) =>
    Effect.suspend(() => {
      const { segmentId } = address
      const bytes = deferred.get(segmentId)?.bytes.subarray(range.offset, range.offset + range.length)
      return bytes === undefined ? store.read(address, range, isValid) : copyIfValid(segmentId, bytes, isValid)
    })
})

const copyIfValid = Effect.fnUntraced(function* (segmentId: string, bytes: Uint8Array, isValid: SegmentCheck) {
  const copy = bufferPool.allocate(bytes.length)
  const release = Effect.sync(() => bufferPool.release(copy))
  copyInto(copy, 0, bytes)
  const verdict = isValid(copy)
  if (typeof verdict === "boolean" ? verdict : yield* Effect.onInterrupt(verdict, () => release)) return copy
  yield* release
  return yield* new SegmentUnreadable({ segmentId, failures: ["the log state has invalid bytes for this pack"] })
})
