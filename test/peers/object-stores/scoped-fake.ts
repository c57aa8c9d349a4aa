/** Runs a fake of a cloud object store until the scope closes. */
import { Effect, type Scope } from "effect"
import { type HttpFake } from "./http-fake.ts"

export const scopedFake = <Fake extends { readonly http: Pick<HttpFake, "close"> }>(
  start: () => Promise<Fake>
): Effect.Effect<Fake, never, Scope.Scope> =>
  Effect.acquireRelease(Effect.promise(start), ({ http }) => Effect.promise(() => http.close()))
