/**
 * Keeps clients from creating an ordinary topic under a name that a mirror's source owns
 * (docs/internals/decisions/0027-mirrors.md).
 *
 * If a mirror would copy a topic to the name, the guard queries the source. If the source has that topic, the guard
 * reserves the name. The sequencer then enforces the reservation, and the mirror's controller creates the topic at once.
 * A reservation that the source no longer justifies is ended by an explicit creation, and never by an automatic one.
 * The same applies to a retired name, and to a name that keeps a pin to a region that this cluster cannot use.
 */
import { Effect, Layer, RcMap } from "effect"
import { type Creation, NameGuard, type NameRefusal } from "#core/agent/topics/name-guard.ts"
import { type Cluster } from "#core/client/cluster.ts"
import { retrying } from "#core/client/leaders.ts"
import { type Settings } from "#core/config/settings.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { submitWhile } from "#core/log/submit-while.ts"
import {
  buildUnreserve,
  buildVacancyChange,
  inheritedPlacementOf,
  reservationOf,
  restrictionsOfName,
  vacancyOf
} from "#core/log/features/ownership/reserved-names.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { type PlacementCheck, placementOf, placementText } from "#core/model/topic-placement.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { type MirrorDocument } from "../document/mirror-document.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure, failureText, MirrorError } from "../mirror-error.ts"
import { openSource, resolveCredentials, SourceSecurity } from "../source/mirror-source.ts"
import { brokersOfSource } from "../source/source-identity.ts"
import { awaitedPinProblem } from "./awaited-pins.ts"
import { claimsOn, isStillClaimed, type NameClaim } from "./name-claims.ts"
import { reservedNamesProblem } from "./retired-names.ts"

interface Guard {
  readonly log: CommitLog["Service"]
  readonly lookUp: SourceLookup
  readonly checkPlacement: PlacementCheck
}

export const layer = (settings: Settings, checkPlacement: PlacementCheck) =>
  Layer.effect(
    NameGuard,
    Effect.gen(function* () {
      const guard = { log: yield* CommitLog, lookUp: yield* makeSourceLookup(settings), checkPlacement }
      const limiter = new LogLimiter({ pauseMs: mirrorLimits.mirrorNameLogMs, keysMax: mirrorLimits.mirrorNamesLogged })
      return Effect.fnUntraced(function* (name: string, creation: Creation) {
        const refusal = yield* Effect.catch(checkName(guard, name, creation), (error) =>
          Effect.succeed<NameRefusal>({ owner: "unknown", message: `${failureText(error)}: try again` })
        )
        // A Metadata response has no field for the reason.
        const isSilent = refusal !== undefined && creation === "automatic"
        if (isSilent && limiter.admit(name, yield* monotonicMs) !== undefined)
          yield* logEvent("mirror.creation_refused", { topic: name, why: refusal.message })
        return refusal
      })
    })
  )

type Checking = Effect.fn.Return<NameRefusal | undefined, Failure>

const checkName = Effect.fnUntraced(function* (guard: Guard, name: string, creation: Creation): Checking {
  const { log } = guard
  const reservation = reservationOf(log.state, name)
  if (reservation !== undefined && creation === "automatic") return reserved(name, reservation.mirror)
  // The command is built before the source is queried, so that it cannot end a later reservation.
  const release = reservation && buildUnreserve(log.state, reservation)
  for (const claim of claimsOn(log.state, name)) {
    const isUnfinished = claim.isUnfinished || reservation !== undefined
    const refusal = yield* checkClaim(guard, { ...claim, isUnfinished }, name, creation)
    if (refusal !== undefined) return refusal
  }
  if (creation === "automatic" && vacancyOf(log.state, name).kind === "retired") {
    const message = `${name} belongs to the source of a deleted mirror: move its clients to that cluster, or create the topic explicitly`
    return { owner: "source", message }
  }
  if (creation === "automatic") return unusablePin(guard, name)
  if (reservation === undefined) return undefined
  // A name that merely collides with the reserved one says nothing about the source's topic.
  if (reservation.name !== name) return reserved(reservation.name, reservation.mirror)
  const pinProblem = awaitedPinProblem(log.state, name)
  if (pinProblem !== undefined) return { owner: "source", message: pinProblem }
  if (creation === "explicit") yield* log.submit(release!)
  return undefined
})

const checkClaim = Effect.fnUntraced(function* (
  { log, lookUp }: Guard,
  claim: NameClaim,
  name: string,
  creation: Creation
): Checking {
  const { document, sourceTopics, isUnfinished, isPaused } = claim
  const mirror = document.name
  const found = yield* Effect.result(lookUp(document, sourceTopics))
  if (found._tag === "Failure") {
    const needsSource = isUnfinished && (creation === "automatic" || !isPaused)
    const message = `${name} matches mirror ${mirror}, whose source may own it and cannot be queried (${failureText(found.failure)}): try again, or, if the source is lost, run \`meridian mirror pause ${mirror}\` and create the topic explicitly`
    return needsSource ? { owner: "unknown", message } : undefined
  }
  // The mirror never copies a hidden topic, but a reservation shows that the source had this one.
  if (found.success === "hidden" && reservationOf(log.state, name) !== undefined) {
    const message = `${name} is reserved for mirror ${mirror}, whose user may not describe that topic at the source: grant the permission, or add the topic to topics.exclude`
    return { owner: "source", message }
  }
  if (found.success !== "present") {
    // Clients use both clusters, so a client of the source may create the same topic there at any moment.
    const isShared = isUnfinished && document.forward === true
    const message = `${name} matches mirror ${mirror}, which forwards writes: create the topic at the source, or create it explicitly in this cluster`
    return isShared && creation === "automatic" ? { owner: "unknown", message } : undefined
  }
  if (
    creation !== "validation" &&
    // Above the limit of reservations, the name stays unreserved. The creation is still refused.
    reservedNamesProblem(log.state, name) === undefined &&
    // A retired pin stays retired. As a reservation, it would count as this mirror's last copy, and override other pins.
    inheritedPlacementOf(log.state, name) === undefined &&
    reservationOf(log.state, name) === undefined &&
    log.state.topicByName(name) === undefined
  ) {
    const isDue = isStillClaimed(name, claim)
    const reservation = { ...vacancyOf(log.state, name), kind: "reserved", name, mirror } as const
    yield* submitWhile(log, isDue, buildVacancyChange(log.state, name, reservation))
  }
  return { owner: "source", message: `the source of mirror ${mirror} owns ${name}, and the mirror creates that topic` }
})

const reserved = (name: string, mirror: string): NameRefusal => ({
  owner: "source",
  message: `${name} is reserved for mirror ${mirror}: if the mirror no longer copies that topic, create it explicitly`
})

const unusablePin = ({ log, checkPlacement }: Guard, name: string): NameRefusal | undefined => {
  const placement = placementOf(restrictionsOfName(log.state, name))
  const problem = checkPlacement(placement)
  if (problem === undefined) return undefined
  const fix = `create the topic with another placement, or run \`meridian topic release ${name}\``
  return { owner: "unknown", message: `${name} keeps the placement ${placementText(placement)} (${problem}): ${fix}` }
}

/** `hidden` means that the mirror's user may not describe a topic, which the source reports whether or not it exists. */
type Presence = "present" | "hidden" | "absent"

/** Returns whether the source has one of the topics. */
export type SourceLookup = (document: MirrorDocument, topics: ReadonlyArray<string>) => Effect.Effect<Presence, Failure>

/**
 * Queries a mirror's source for topics on behalf of clients. Clients retry quickly, so the queries share a client, and
 * a source that has failed is not queried again for some seconds.
 */
const makeSourceLookup = Effect.fnUntraced(function* (settings: Settings) {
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
