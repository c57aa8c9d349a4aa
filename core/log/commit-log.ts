/**
 * The interface through which the rest of an agent uses the commit log: submit commands, read the log state, and wait
 * for it to catch up.
 */
import { Context, Effect, Latch, Schema } from "effect"
import { type Budget } from "#core/model/budget.ts"
import { withReserved } from "#core/runtime/limiting.ts"
import { type ResultOf, type SubmittableCommand } from "./format/command.ts"
import { logLimits } from "./limits.ts"
import { type LogState, type AppliedEntry } from "./state/log-state.ts"
import { hasRoomFor, NO_LIMITS, type StateLimits, type StateSize } from "./state/state-size.ts"

/** A command failed. If the outcome is `definite`, it did not take effect. If it is `indefinite`, it may have. */
export class CommitLogError extends Schema.TaggedError<CommitLogError>()("CommitLogError", {
  reason: Schema.Literals([
    /** The database did not respond in time. */
    "Unavailable",
    /** Too many commands are waiting. */
    "Overloaded",
    /**
     * The log state has stopped, because an entry cannot be decoded or the database has lost rows. The agent must not
     * continue.
     */
    "LogStopped"
  ]),
  outcome: Schema.Literals(["definite", "indefinite"]),
  cause: Schema.Defect()
}) {
  get isRetryable(): boolean {
    return this.reason !== "LogStopped"
  }
  override get message(): string {
    const why = this.cause instanceof Error ? this.cause.message : String(this.cause)
    return `commit log: ${this.reason} (${this.outcome}): ${why}`
  }
}

export class CommitLog extends Context.Service<
  CommitLog,
  {
    /**
     * Submits a command. Commands are decided in call order. The call returns after the entry with the command's
     * effects has been confirmed and applied on this agent. Committing the same segment again returns the original
     * result. If a segment is refused as a whole, the call does not wait until the entry is applied.
     *
     * `pack-runs` is an exception. It goes only to this agent's own sequencer, and does not wait for earlier commands,
     * because those may be waiting for the memory that the pack releases. Commands of the kind `commit-inline` have a
     * stream of their own, and keep their order only among themselves. A command that pins a topic may be delayed, and
     * overtaken meanwhile (state-lease.ts).
     */
    readonly submit: <C extends SubmittableCommand>(command: C) => Effect.Effect<ResultOf<C>, CommitLogError>
    /** The live, read-only log state. Values that are read from it are consistent until the next await. */
    readonly state: LogState
    /** Returns the limits on the size of the log state. A log that has no agents, and so no limits, omits it. */
    readonly stateLimits?: () => StateLimits
    /**
     * Queries the database for the end of the log, and waits until the log state has reached it. This makes reads
     * linearizable. On CockroachDB, it may wait for a new entry instead (entry-barriers.ts).
     */
    readonly barrier: Effect.Effect<void, CommitLogError>
    /**
     * Like `barrier`, but for the agent's own tasks. The call is accepted even if too many clients are waiting for a
     * barrier.
     */
    readonly ownBarrier: Effect.Effect<void, CommitLogError>
    /** See state-lease.ts. */
    readonly lease: {
      readonly isValid: () => boolean
      /** Like `ownBarrier`, but it needs only the database or the sequencer, and waits for as long as a command. */
      readonly renew: Effect.Effect<void, CommitLogError>
    }
    /**
     * The log's time, which orders segments and never decreases. log-clock.ts compares it with `databaseMs` and
     * `steadyMs`.
     */
    readonly nowMs: () => number
    /** The database's time, which is the time that users see. */
    readonly databaseMs: () => number
    /**
     * The time that is used to measure ages. It is undefined until the database's clock has been observed for long
     * enough (log-clock.ts). Callers pass it to `expiryTimeOf` (clock-doubts.ts).
     */
    readonly steadyMs: () => number | undefined
    /** Calls the listener synchronously after each entry is applied. Returns a function that removes the listener. */
    readonly onApplied: (listener: (applied: AppliedEntry) => void) => () => void
  }
>()("meridian/core/log/CommitLog") {}

export type Submit = CommitLog["Service"]["submit"]

/** Predicts whether the sequencer will refuse this growth, which saves a command that cannot succeed. */
export const lacksRoomFor = (log: CommitLog["Service"], growth: Partial<StateSize>): boolean =>
  !hasRoomFor(log.state, log.stateLimits?.() ?? NO_LIMITS, growth)

export const unavailable = (outcome: "definite" | "indefinite", cause: unknown): CommitLogError =>
  new CommitLogError({ reason: "Unavailable", outcome, cause })

export const overloaded = (why: string): CommitLogError =>
  new CommitLogError({ reason: "Overloaded", outcome: "definite", cause: new Error(why) })

/** Fails with an indefinite error if the effect has not completed in time. */
export const failAfter = (duration: number, why: string) =>
  Effect.timeoutOrElse({ duration, orElse: () => Effect.fail(unavailable("indefinite", why)) })

export const withOutcome = ({ reason, cause }: CommitLogError, outcome: "definite" | "indefinite"): CommitLogError =>
  new CommitLogError({ reason, outcome, cause })

const IsListItem = Context.Reference<boolean>("meridian/core/log/IsListItem", { defaultValue: () => false })

/** Changes the items of a request concurrently, so that their commands share log entries and round trips. */
export const changeItems = <A, E>(changes: ReadonlyArray<Effect.Effect<A, E>>): Effect.Effect<Array<A>, E> =>
  Effect.provideService(Effect.all(changes, { concurrency: logLimits.commandsPerEntry }), IsListItem, true)

/** Makes the commands of `changeItems` wait for the budget, so that they are not refused and leave room for others. */
export const withItemLimit =
  (items: Budget, submit: Submit): Submit =>
  (command) =>
    IsListItem.use((isItem) => (isItem ? withReserved(items, 1, submit(command)) : submit(command)))

/**
 * Waits until the log state meets a condition, which is checked now and after every entry. The wait also ends after
 * `timeoutMs`, so the caller must check the log state again.
 */
export const awaitState = (
  log: Pick<CommitLog["Service"], "onApplied">,
  isMet: () => boolean,
  timeoutMs: number
): Effect.Effect<void> =>
  Effect.suspend(() => {
    if (isMet()) return Effect.void
    const met = Latch.makeUnsafe()
    const stop = log.onApplied(() => void (isMet() && met.openUnsafe()))
    return Effect.ensuring(Effect.asVoid(Effect.timeoutOption(met.await, timeoutMs)), Effect.sync(stop))
  })
