/**
 * Reopens a bucket when its secrets change while an agent is running. Only secrets in files can change.
 *
 * The new secrets may not work, for example because the file is half written or they are not valid yet. The old secrets
 * then stay in use, and the new ones are retried. After a switch, the old connections stay open for
 * `limits.putStuckMs`, so that their calls can finish.
 */
import { Effect, Exit, Scope } from "effect"
import { type StoreAccess } from "#backends/object/store-access.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { limits } from "#core/model/limits.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { programLimits } from "../limits.ts"
import { type OpenedStore, openWithSecrets } from "./open-store.ts"
import { resolveStoreAccess } from "./store-access.ts"

/** `opened.scope` owns the open store. Returns at once if the bucket has no secrets in files. */
export const followSecrets = Effect.fnUntraced(function* (
  bucket: TopologyBucket,
  opened: OpenedStore & { readonly scope: Scope.Closeable },
  use: (store: ObjectStore) => void
): Effect.fn.Return<void, never, Scope.Scope> {
  const { access, name } = bucket
  if (access === undefined || !hasFiles([...Object.values(access.credentials), access.proxy ?? ""])) return
  const outer = yield* Effect.scope
  let held = opened
  let logged: string | undefined
  const logOnce = (why: string): Effect.Effect<void> => {
    if (why === logged) return Effect.void
    logged = why
    return logEvent("bucket.secrets_reload_failed", { bucket: name, why })
  }
  const reload = Effect.gen(function* () {
    const found = yield* Effect.result(resolveStoreAccess(access))
    if (found._tag === "Failure") return yield* logOnce(found.failure)
    if (secretsIn(found.success) === secretsIn(held.access)) return
    const scope = yield* Scope.fork(outer)
    const attempt = yield* Effect.result(Scope.provide(openWithSecrets(bucket, "existing"), scope))
    if (attempt._tag === "Failure") {
      yield* Scope.close(scope, Exit.void)
      return yield* logOnce(causeText(attempt.failure.cause))
    }
    use(attempt.success.store)
    logged = undefined
    yield* logEvent("bucket.secrets_reloaded", { bucket: name })
    const old = held.scope
    yield* Effect.forkIn(Effect.andThen(Effect.sleep(limits.putStuckMs), Scope.close(old, Exit.void)), outer)
    held = { ...attempt.success, scope }
  })
  yield* startBackgroundTask({ work: reload, pauseMs: programLimits.secretCheckMs, pausesFirst: true })
})

const hasFiles = (texts: ReadonlyArray<string>): boolean => texts.some((text) => text.includes("${file:"))

const secretsIn = ({ credentials, proxy }: StoreAccess): string =>
  JSON.stringify([credentials, proxy === process.env ? "environment" : proxy])
