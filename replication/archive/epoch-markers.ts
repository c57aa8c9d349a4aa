/**
 * An *epoch marker* shows that a sequencer may have appended rows. A sequencer that stops may have been deposed without
 * knowing it, so its final statement counts only if no bucket has a later marker (completeness.ts).
 *
 * Invariants:
 * - A sequencer appends nothing after the row that begins its epoch until one member of the quorum has its marker. One
 *   bucket is enough, so that the writes which need no quorum continue after a takeover.
 * - A bucket keeps its newest marker (maintenance.ts).
 */
import { Effect, Layer } from "effect"
import { hasFeature } from "#core/log/format/format-level.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { EpochMarker } from "#core/ports/epoch-marker.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type ArchiveOptions, openAgentAccess } from "./agent-access.ts"
import { type EpochName, markerKeyOf } from "./layout.ts"
import { derive } from "./sealing.ts"
import { timelineIn } from "./timelines.ts"

/** Only the key matters, so a damaged marker counts too. */
const CONTENT = Buffer.of(1)

/** Returns the name of the current epoch, or undefined if its successor might write no marker. */
export const epochNameOf = (state: LogState): EpochName | undefined => {
  const [timeline, { epoch, holder }] = [timelineIn(state), state]
  if (timeline === undefined || holder === undefined || !hasFeature(state, "epochMarkers")) return undefined
  return { timeline: timeline.number, epoch, holderId: derive(timeline.key, "holder", holder.session).readUIntBE(0, 6) }
}

/** Provides `EpochMarker`. The commit log must start after this layer. */
export const layer = (options: ArchiveOptions): Layer.Layer<never, never, FollowedLog | Entropy> =>
  Layer.effect(
    EpochMarker,
    Effect.gen(function* () {
      const { buckets, state, tail } = yield* openAgentAccess(options)
      let failure: string | undefined
      // Rows that begin an epoch are kept, so any other row shows that a sequencer is acting.
      const unsubscribe = tail.onApplied((_, row) => void (row?.isKept === false && (failure = undefined)))
      yield* Effect.addFinalizer(() => Effect.sync(unsubscribe))
      const write = Effect.suspend(() => buckets.putInAny(markerKeyOf(epochNameOf(state)!), CONTENT)).pipe(
        Effect.onInterrupt(() => Effect.sync(() => void (failure ??= "no bucket has responded in time"))),
        Effect.tapError(({ message: why }) => {
          const isNew = failure === undefined
          failure = why
          return isNew ? logEvent("archive.failed", { task: "epoch marker", why }) : Effect.void
        }),
        Effect.tap(() => Effect.sync(() => (failure = undefined))),
        Effect.isSuccess
      )
      return { isRequired: () => epochNameOf(state) !== undefined, write, failure: () => failure }
    })
  )
