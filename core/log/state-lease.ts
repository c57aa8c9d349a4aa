/**
 * Limits how stale the log state of a writing agent can be (docs/internals/decisions/0039-placement.md).
 *
 * Invariant: while the lease is valid, the log state has every entry that was committed more than `stateLeaseMs` ago.
 * The agent's own barriers extend the lease, and log-check.ts takes one every second. pin-delay.ts relies on the lease.
 */
import { type Clock, Effect } from "effect"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { makeLeaseClock } from "#core/runtime/lease-clock.ts"
import { type CommitLog, type CommitLogError } from "./commit-log.ts"
import { logLimits } from "./limits.ts"
import { effectOf, type Submitter } from "./sequencer/submitter.ts"
import { type LogTail } from "./tail/log-tail.ts"
import { type Configure } from "./features/configs/format.ts"

type Barrier = Effect.Effect<void, CommitLogError>

interface Parts {
  readonly tail: Pick<LogTail, "ownBarrier">
  readonly submitter: Pick<Submitter, "submit">
  readonly clock: Clock.Clock
}

export const makeStateLease = ({
  tail,
  submitter,
  clock
}: Parts): Pick<CommitLog["Service"], "ownBarrier" | "lease"> => {
  const nowMs = makeLeaseClock(clock)
  let endMs = Number.NEGATIVE_INFINITY
  const extending = (barrier: Barrier): Barrier =>
    Effect.suspend(() => {
      const untilMs = nowMs() + logLimits.stateLeaseMs
      return Effect.map(barrier, () => void (endMs = Math.max(endMs, untilMs)))
    })
  const ownBarrier = extending(tail.ownBarrier)
  const fallback = Effect.delay(extending(awaitNewEntry(submitter)), logLimits.stateLeaseFallbackMs)
  return { ownBarrier, lease: { isValid: () => nowMs() < endMs, renew: Effect.race(ownBarrier, fallback) } }
}

/** A command that changes nothing. Sequencers of all versions still append an entry before they respond. */
const NO_CHANGE: Configure = { kind: "configure", resource: { type: "topic", name: UUID_ZERO }, before: [], after: [] }

/** A barrier that needs only the sequencer. */
const awaitNewEntry = (submitter: Parts["submitter"]): Barrier =>
  Effect.callback((resume) => {
    const withdraw = submitter.submit(NO_CHANGE, (outcome) => resume(Effect.asVoid(effectOf(outcome))))
    return Effect.sync(withdraw)
  })
