/**
 * Holds the writes of topics while their owner changes, and ends the holds that a failed agent has left behind.
 *
 * Each hold has a new id (core/model/ownership.ts). The change of the owner replaces a state
 * that contains this id, by compare-and-set. An agent that was frozen during its hold therefore changes nothing after
 * another agent has lifted the hold.
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { holdOf } from "#core/log/features/ownership/topic-ownership.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type MirrorServices } from "../mirror-services.ts"
import { isSealed, namesText } from "../mirrored-topic.ts"
import { changeOwnership, type EventOf } from "./topic-changes.ts"

type Services = Pick<MirrorServices, "log" | "entropy">

export interface HoldRequest {
  readonly topics: ReadonlyArray<TopicState>
  readonly durationMs: number
  /** Returns whether the topic still has the owner that the caller expects. */
  readonly isDue: (topic: TopicState) => boolean
}

/** Changes the ownership of the topics in one entry, unless their hold has been lifted. */
export type ChangeHeld = (eventOf: EventOf) => Effect.Effect<void, Failure>

/**
 * Runs `use` while all topics are held, and then lifts the hold, except from the topics that `use` has sealed. The
 * result is `contested` if another command holds or has changed one of the topics, and `expired` if `use` took too long.
 */
export const withHold = Effect.fnUntraced(function* <A>(
  { log, entropy }: Services,
  { topics, durationMs, isDue }: HoldRequest,
  use: (changeHeld: ChangeHeld) => Effect.Effect<A, Failure>
): Effect.fn.Return<A | "contested" | "expired", Failure> {
  const hold = { id: entropy.uuid(), untilMs: Math.ceil(log.databaseMs() + durationMs) }
  const isOwn = (topic: TopicState): boolean => holdOf(topic)?.id === hold.id
  const isFree = (topic: TopicState): boolean => holdOf(topic) === undefined && isDue(topic)
  if (!topics.every(isFree)) return "contested"
  const changeHeld: ChangeHeld = (eventOf) =>
    changeOwnership(log, topics, (topic) => (isOwn(topic) ? eventOf(topic) : undefined))
  const held = Effect.gen(function* () {
    yield* changeOwnership(log, topics, (topic) => (isDue(topic) ? { kind: "hold", hold } : undefined))
    return topics.every(isOwn) ? yield* use(changeHeld) : "contested"
  })
  return yield* held.pipe(
    Effect.timeoutOrElse({ duration: durationMs, orElse: () => Effect.succeed("expired" as const) }),
    // If this fails, the hold is lifted when it expires.
    Effect.ensuring(Effect.ignore(changeHeld(() => ({ kind: "lift" }))))
  )
})

/**
 * Lifts the holds that have expired, or that expire before the next check. Returns the sealed topics whose hold has
 * expired. The caller must release those, because a seal is permanent.
 */
export const liftExpiredHolds = Effect.fnUntraced(function* (
  log: Services["log"]
): Effect.fn.Return<ReadonlyArray<TopicState>, Failure> {
  const leftMsOf = (topic: TopicState): number => {
    const leftMs = (holdOf(topic)?.untilMs ?? Infinity) - log.databaseMs()
    // A clock that was set back must not prolong a hold.
    return leftMs < Infinity && leftMs > 2 * mirrorLimits.mirrorRollbackHoldMs ? 0 : leftMs
  }
  const held = log.state.topics().filter((topic) => holdOf(topic) !== undefined)
  const firstMs = held.reduce((first, topic) => Math.min(first, leftMsOf(topic)), Infinity)
  if (firstMs > mirrorLimits.mirrorWorkCheckMs) return []
  yield* Effect.sleep(Math.max(0, firstMs) + mirrorLimits.mirrorGatherMs)
  const isExpired = (topic: TopicState): boolean => leftMsOf(topic) <= 0
  const expired = held.filter(isExpired)
  if (expired.length > 0) yield* logEvent("mirror.hold_expired", { topics: namesText(expired.map(({ name }) => name)) })
  yield* changeOwnership(log, expired, (topic) => (isExpired(topic) ? { kind: "lift" } : undefined))
  return expired.filter(isSealed)
})

/** Waits until this agent's log state meets the condition. The caller limits the wait. */
export const awaitCondition = Effect.fnUntraced(function* (isMet: () => boolean): Effect.fn.Return<void> {
  while (!isMet()) yield* Effect.sleep(mirrorLimits.mirrorGatherMs)
})

/** Works like `awaitCondition`, but gives up after `timeoutMs`. */
export const awaitConditionFor = (isMet: () => boolean, timeoutMs: number): Effect.Effect<void> =>
  Effect.asVoid(Effect.timeoutOption(awaitCondition(isMet), timeoutMs))
