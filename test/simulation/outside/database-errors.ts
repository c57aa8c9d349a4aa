/** The errors of the simulated database (database.ts). */
import { Effect, Exit } from "effect"
import { limits } from "#core/model/limits.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"

/** Makes an error indefinite, because earlier statements of the same call have taken effect. */
export const afterOthers = ({ reason, operation, cause }: MetadataError): MetadataError =>
  new MetadataError({ reason, outcome: "indefinite", operation, cause })

/** Applies the timeout of a single statement to a call that consists of several. */
export const inTime = <A>(operation: string, parts: Effect.Effect<A, MetadataError>): Effect.Effect<A, MetadataError> =>
  Effect.timeoutOrElse(parts, {
    duration: limits.metadataTimeoutMs,
    orElse: () =>
      Effect.fail(new MetadataError({ reason: "TimedOut", outcome: "indefinite", operation, cause: "simulated" }))
  })

export const failure = (
  { operation, isRead }: { readonly operation: string; readonly isRead: boolean },
  reason: MetadataError["reason"],
  outcome: MetadataError["outcome"]
): Exit.Exit<never, MetadataError> =>
  Exit.fail(
    new MetadataError({
      reason,
      outcome: isRead ? "definite" : outcome,
      operation,
      cause: "simulated"
    })
  )
