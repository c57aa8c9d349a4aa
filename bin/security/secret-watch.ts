/** Keeps shared secrets up to date with their file. Invalid secrets never replace the ones in use. */
import { isDeepStrictEqual } from "node:util"
import { Effect, type Scope } from "effect"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type SecretReference } from "#regions/topology/security.ts"
import { programLimits } from "../limits.ts"
import { type CommandFailed } from "../process/command-failed.ts"
import { readSecrets } from "./shared-secrets.ts"

export interface SecretWatch {
  readonly secrets: () => ReadonlyArray<string>
  /** Returns the problems that need an operator, for `/ready` and the status. */
  readonly warnings: () => ReadonlyArray<string>
  /** Reads the file once. */
  readonly check: Effect.Effect<void>
}

/**
 * The secrets in use for each reference. They survive a restart within the process, because an agent that reverts to
 * its previous topology must start even if the file has become invalid.
 */
const inUse = new WeakMap<SecretReference, ReadonlyArray<string>>()

export const watchSecrets = Effect.fnUntraced(function* (
  reference: SecretReference
): Effect.fn.Return<SecretWatch, CommandFailed, Scope.Scope> {
  if (!inUse.has(reference)) inUse.set(reference, yield* readSecrets(reference))
  let problem: string | undefined
  const check = Effect.matchEffect(readSecrets(reference), {
    onSuccess: (secrets) => {
      problem = undefined
      if (isDeepStrictEqual(secrets, inUse.get(reference))) return Effect.void
      inUse.set(reference, secrets)
      return logEvent("secret.reloaded", { field: reference.field, count: secrets.length })
    },
    onFailure: ({ message }) => {
      if (message === problem) return Effect.void
      problem = message
      return logEvent("secret.reload_failed", { why: message })
    }
  })
  yield* startBackgroundTask({ work: check, pauseMs: programLimits.sharedSecretCheckMs, pausesFirst: true })
  return {
    secrets: () => inUse.get(reference)!,
    warnings: () => (problem === undefined ? [] : [`the earlier secret stays in use: ${problem}`]),
    check
  }
})
