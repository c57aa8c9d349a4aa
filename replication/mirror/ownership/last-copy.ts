/** Guards the commands that delete topics so that the mirror copies them again. Such a topic may be the last copy. */
import { Effect, type Scope } from "effect"
import { type CommandRefused, unavailable } from "#core/agent/cluster-commands.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type Mirror } from "../mirrors-in-log.ts"
import { type Mirrors } from "../mirrors.ts"
import { confirmSource } from "../source-identity.ts"

/** Fails unless the source responds and passes `check`. A pause is the operator's way to skip this. */
export const requireSource = (
  { open }: Pick<Mirrors["Service"], "open">,
  { document, isPaused }: Mirror,
  check: (mirror: OpenMirror) => Effect.Effect<void, Failure> = () => Effect.void
): Effect.Effect<void, CommandRefused, Scope.Scope> =>
  isPaused
    ? Effect.void
    : open(document, "restart").pipe(Effect.tap(confirmSource), Effect.flatMap(check), Effect.mapError(refusalOf))

const refusalOf = (error: Failure): CommandRefused =>
  unavailable(
    `the topics could not be copied again now (${failureText(error)}): to delete them anyway, pause the mirror first`
  )
