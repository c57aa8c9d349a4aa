/** Runs the background scrub in an agent. The agent's log state determines which segments should exist. */
import { Effect, Layer } from "effect"
import { CommitLog } from "#core/log/commit-log.ts"
import { listResidentSegments } from "#core/log/tail/list-resident-segments.ts"
import { inBackground } from "#core/ports/workers.ts"
import { type BackgroundScrubOptions, BackgroundScrubStatus, make } from "./background-scrub.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

export const layer = (
  options: Omit<BackgroundScrubOptions, "residents" | "nowMs" | "seq" | "epoch"> & { readonly isGcEnabled: boolean }
) =>
  Layer.effect(
    BackgroundScrubStatus,
    Effect.gen(function* () {
      const { state, nowMs } = yield* CommitLog
      const epoch = () => (options.isGcEnabled && hasFeature(state, "storage") ? state.epoch : undefined)
      return yield* make({ ...options, residents: listResidentSegments(state), nowMs, seq: () => state.seq, epoch })
    }).pipe(inBackground)
  )
