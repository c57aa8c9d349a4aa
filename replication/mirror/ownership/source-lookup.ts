/**
 * Queries a mirror's source for topics on behalf of clients. Clients retry quickly, so the queries share a client, and a
 * source that has failed is not queried again for some seconds.
 */
import { Effect, RcMap } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { retrying } from "#core/client/leaders.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { mirrorLimits } from "../limits.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { type Failure, MirrorError } from "../mirror-error.ts"
import { openSource, resolveCredentials, SourceSecurity } from "../source/mirror-source.ts"
import { brokersOfSource } from "../source/source-identity.ts"

/** `hidden` means that the mirror's user may not describe a topic, which the source reports whether or not it exists. */
type Presence = "present" | "hidden" | "absent"

/** Returns whether the source has one of the topics. */
export type SourceLookup = (document: MirrorDocument, topics: ReadonlyArray<string>) => Effect.Effect<Presence, Failure>

export const makeSourceLookup = Effect.fnUntraced(function* (settings: Settings) {
  const { mirrorsMax, mirrorNameLookupMs, mirrorSourceCheckMs } = mirrorLimits
  const { state } = yield* CommitLog
  const secrets = { allowed: settings.mirrorSecrets, resolve: yield* SourceSecurity }
  const clients = yield* RcMap.make({
    lookup: (document: MirrorDocument) =>
      Effect.flatMap(resolveCredentials(document, secrets), (login) =>
        openSource(document, login, brokersOfSource(state, document.name), "names")
      ),
    idleTimeToLive: mirrorSourceCheckMs
  })
  const failures = new BoundedMap<string, { readonly error: Failure; readonly untilMs: number }>(mirrorsMax)
  const lookUp: SourceLookup = Effect.fnUntraced(function* (document, topics) {
    const failure = failures.get(document.name)
    if (failure !== undefined && (yield* monotonicMs) < failure.untilMs) return yield* Effect.fail(failure.error)
    const found = yield* RcMap.get(clients, document).pipe(
      Effect.flatMap((source) => queryTopics(source, topics)),
      Effect.scoped,
      Effect.timeoutOrElse({
        duration: mirrorNameLookupMs,
        orElse: () => Effect.fail(new MirrorError({ message: `no response within ${mirrorNameLookupMs} ms` }))
      }),
      Effect.result
    )
    if (found._tag === "Success") return found.success
    failures.set(document.name, { error: found.failure, untilMs: (yield* monotonicMs) + mirrorSourceCheckMs })
    // The next client reads the secrets again.
    yield* RcMap.invalidate(clients, document)
    return yield* Effect.fail(found.failure)
  })
  return lookUp
})

/** A topic that has no leaders yet does exist. */
const ABSENT = new Set<number>([errorCodes.UNKNOWN_TOPIC_OR_PARTITION, errorCodes.INVALID_TOPIC_EXCEPTION])

const presenceOf = (topics: ReadonlyArray<{ readonly errorCode: number }>): Presence => {
  const others = topics.filter(({ errorCode }) => !ABSENT.has(errorCode))
  if (others.length === 0) return "absent"
  return others.every(({ errorCode }) => errorCode === errorCodes.TOPIC_AUTHORIZATION_FAILED) ? "hidden" : "present"
}

const queryTopics = (source: Cluster, names: ReadonlyArray<string>): Effect.Effect<Presence, Failure> => {
  const body = { topics: names.map((name) => ({ name })), allowAutoTopicCreation: false }
  return retrying(source, { operation: "Metadata", timeoutMs: mirrorLimits.mirrorNameLookupMs }, ({ from }) =>
    source.request(from, { api: Metadata, body, items: "all" })
  ).pipe(Effect.map(({ topics }) => presenceOf(topics)))
}
