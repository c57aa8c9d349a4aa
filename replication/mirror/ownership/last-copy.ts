/** Guards the commands that delete topics so that the mirror copies them again. Such a topic may be the last copy. */
import { Effect, type Scope } from "effect"
import { type CommandRefused, unavailable } from "#core/server/cluster-commands.ts"
import { type Failure, failureText } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type Mirror } from "../mirrors-in-log.ts"
import { type Mirrors } from "../mirrors.ts"
import { confirmSource } from "../source/source-identity.ts"

/** Fails unless the source responds and passes `check`. */
export const requireSource = (
  { open }: Pick<Mirrors["Service"], "open">,
  { document }: Mirror,
  check: (mirror: OpenMirror) => Effect.Effect<void, Failure> = () => Effect.void
): Effect.Effect<void, CommandRefused, Scope.Scope> =>
  open(document, "restart").pipe(Effect.tap(confirmSource), Effect.flatMap(check), Effect.mapError(refusalOf))

const refusalOf = (error: Failure): CommandRefused =>
  unavailable(
    `this cluster may have the last copy of the topics (${failureText(error)}): to delete them anyway, add --without-source`
  )
