/**
 * Limits how stale the log state of a writing agent can be (docs/internals/decisions/0039-placement.md).
 *
 * Invariant: while the lease is valid, the log state has every entry that was committed more than `stateLeaseMs` ago.
 * The agent's own barriers extend the lease, and log-check.ts takes one every second. `withPinDelay` relies on the lease.
 */
import { type Clock, Effect } from "effect"
import { makeLeaseClock } from "#core/runtime/lease-clock.ts"
import { pinnedRegionOf } from "#core/model/topic-placement.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type CommitLog, type Submit } from "./commit-log.ts"
import { awaitNewEntry, type Barrier, type Barriers } from "./entry-barriers.ts"
import { logLimits } from "./limits.ts"
import { type Submitter } from "./sequencer/submitter.ts"
import { type LogTail } from "./tail/log-tail.ts"
import { type SubmittableCommand } from "./format/command.ts"
import { type LogState } from "./state/log-state.ts"
import { type Configs } from "./format/resource.ts"

interface Parts {
  readonly barriers: Pick<Barriers, "ownBarrier">
  readonly submitter: Pick<Submitter, "submit">
  readonly clock: Clock.Clock
}

export const makeStateLease = (parts: Parts): Pick<CommitLog["Service"], "ownBarrier" | "lease"> => {
  const { barriers, submitter, clock } = parts
  const nowMs = makeLeaseClock(clock)
  let endMs = Number.NEGATIVE_INFINITY
  const extending = (barrier: Barrier): Barrier =>
    Effect.suspend(() => {
      const untilMs = nowMs() + logLimits.stateLeaseMs
      return Effect.map(barrier, () => void (endMs = Math.max(endMs, untilMs)))
    })
  const ownBarrier = extending(barriers.ownBarrier)
  const fallback = Effect.delay(extending(awaitNewEntry(submitter)), logLimits.stateLeaseFallbackMs)
  return { ownBarrier, lease: { isValid: () => nowMs() < endMs, renew: Effect.race(ownBarrier, fallback) } }
}

/**
 * Delays a command that pins a topic until no agent can mistake that topic for a deleted one of the same name
 * (docs/internals/decisions/0039-placement.md).
 *
 * An agent that has not applied a deletion loses its lease at most `stateLeaseMs` after it. The delay counts from the
 * moment at which this agent learned of the last deletion, which is never earlier. It ignores the names,
 * because the log state does not always keep the name of a deleted topic.
 */
export const withPinDelay = (
  tail: Pick<LogTail, "state" | "onApplied">,
  clock: Clock.Clock,
  submit: Submit
): Submit => {
  const { state } = tail
  const hasDeletions = (): boolean => state.keptTopics.size + state.deletedTopicIds.size > 0
  let deletedAtMs = hasDeletions() ? monotonicMsOf(clock) : Number.NEGATIVE_INFINITY
  tail.onApplied(({ effects, isFromCheckpoint = false }) => {
    if ((isFromCheckpoint && hasDeletions()) || effects.some(({ kind }) => kind === "topic-deleted"))
      deletedAtMs = monotonicMsOf(clock)
  })
  const awaitLeases = Effect.suspend(() => {
    const leftMs = deletedAtMs + logLimits.stateLeaseMs * logLimits.stateLeaseMargin - monotonicMsOf(clock)
    return leftMs > 0 ? Effect.sleep(leftMs) : Effect.void
  })
  // The second wait covers a deletion that was committed while the command was on its way.
  return (command) =>
    pinsTopic(state, command) ? Effect.tap(Effect.andThen(awaitLeases, submit(command)), awaitLeases) : submit(command)
}

const pinsTopic = (state: LogState, command: SubmittableCommand): boolean => {
  if (command.kind === "conditional") return pinsTopic(state, command.command)
  if (command.kind === "create-topic") return addsPin([], command.configs)
  if (command.kind === "configure") return command.resource.type === "topic" && addsPin(command.before, command.after)
  return command.kind === "restore-topic" && addsPin([], [...(state.storedTopicById(command.topicId)?.configs ?? [])])
}

const addsPin = (before: Configs, after: Configs): boolean => {
  const region = pinnedRegionOf(new Map(after))
  return region !== undefined && region !== pinnedRegionOf(new Map(before))
}
