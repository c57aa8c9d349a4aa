/**
 * Enforces a mirror's `limits.bytesPerSecond`, which applies to all agents together. The records that are copied and
 * those that are fed back each have their own limit.
 *
 * The agents do not need to agree on shares. Each agent has a token bucket with the full rate. It charges that bucket
 * for its own writes, and for the other agents' writes that it sees in the log. One agent can therefore use the whole
 * limit while the others are idle. The length of a wait is fixed when the bytes are charged, so no agent and no
 * partition can starve another.
 */
import { Effect, type Scope } from "effect"
import { type LogEffect } from "#core/log/format/effect.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { paced } from "#core/runtime/limiting.ts"
import { mirrorLimits } from "../limits.ts"
import { type OpenMirror } from "../mirror-services.ts"

export interface ByteLimit {
  /** The number of bytes that a partition may write before the next partition may write. */
  readonly turnBytes: number
  readonly waitFor: (bytes: number) => Effect.Effect<void>
}

/** `othersBytesIn` returns the bytes that other agents have written, according to an effect in the log. */
export const makeByteLimit = Effect.fnUntraced(function* (
  { document, log, clock }: OpenMirror,
  othersBytesIn: (effect: LogEffect) => number
): Effect.fn.Return<ByteLimit, never, Scope.Scope> {
  const bytesPerSecond = document.limits?.bytesPerSecond
  if (bytesPerSecond === undefined) return { turnBytes: Number.POSITIVE_INFINITY, waitFor: () => Effect.void }
  const rate = new TokenBucket(bytesPerSecond)
  const stop = log.onApplied(({ effects }) => {
    for (const effect of effects) {
      const bytes = othersBytesIn(effect)
      if (bytes > 0) rate.take(bytes, monotonicMsOf(clock))
    }
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
  return { turnBytes: (bytesPerSecond * mirrorLimits.mirrorTurnMs) / 1_000, waitFor: (bytes) => paced(rate, bytes) }
})
