/**
 * Changes the log using only access to the database, whether or not agents are running. This is how a new log gets its
 * format level, how the first administrator is created, and how a locked-out administrator regains access.
 *
 * The change is inserted as the next row of the log, in the current epoch, with the same compare-and-set that the
 * sequencer uses. If the sequencer was trying to insert a row at the same seq, it decides its commands again. The
 * change's row is never trimmed, because it may lie between a deposed sequencer's last row and the row that fences that
 * sequencer (sequencer.ts).
 */
import { Effect, Result, Schema } from "effect"
import { type CommitLog, type CommitLogError, failAfter, unavailable } from "#core/log/commit-log.ts"
import { assertCommand, type ResultOf } from "#core/log/format/command.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { needsMigration } from "#core/log/migrate/migration.ts"
import { backoff } from "#core/log/retry.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { checkedEntry } from "#core/log/state/log-state.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { timeEffectOf } from "#core/log/features/control/feature.ts"
import { NEW_CLUSTER_DEFAULTS } from "#core/log/features/configs/initial-defaults.ts"
import { type ChangeSecurity } from "#core/log/features/security/feature.ts"

/** The part of a log that is needed to change credentials and ACLs. */
export interface SecurityLog extends Pick<CommitLog["Service"], "state" | "barrier"> {
  readonly submit: (command: ChangeSecurity) => Effect.Effect<ResultOf<ChangeSecurity>, CommitLogError>
}

export class LogNotMigrated extends Schema.TaggedError<LogNotMigrated>()("LogNotMigrated", {
  formatLevel: Schema.Number
}) {
  override get message(): string {
    return (
      `the commit log has format level ${this.formatLevel}: run this command with the version of the cluster's agents, ` +
      "or stop them and start an agent of this version, which migrates the log"
    )
  }
}

export const directLog: Effect.Effect<SecurityLog, CommitLogError | LogNotMigrated, FollowedLog> = Effect.gen(
  function* () {
    const followed = yield* FollowedLog
    const { state, ownBarrier } = followed.tail
    // The agents of a new log may be of the previous release.
    yield* raiseFormatOfNewLog(FORMAT_LEVEL_MIN)
    if (needsMigration(state)) return yield* new LogNotMigrated({ formatLevel: state.formatLevel })
    return { state, barrier: ownBarrier, submit: (command: ChangeSecurity) => append(followed, command) }
  }
)

/**
 * Gives a new log its format level. An agent runs this before it joins the cluster and opens its ports, so a new cluster
 * has every feature from its first request on. The entry also stores the defaults that only new clusters have.
 *
 * A log is new if it has never had a sequencer. It then has no records, and nothing to roll back to. Any other log is
 * left to the migration and to format-raiser.ts. So is a log that already has members, because they may be older.
 */
export const raiseFormatOfNewLog = Effect.fnUntraced(
  function* (
    level: number,
    defaults: ReadonlyArray<LogEffect> = [NEW_CLUSTER_DEFAULTS]
  ): Effect.fn.Return<void, CommitLogError, FollowedLog> {
    const { store, tail, writer, logClock } = yield* FollowedLog
    const { state } = tail
    const isDue = (): boolean => state.epoch === 0 && state.formatLevel < level
    for (let attempt = 1; isDue(); attempt += 1) {
      // The log is read after the members, so that it includes the entry of any member that has raised the level.
      const members = yield* Effect.result(Effect.tap(store.agents, tail.ownBarrier))
      if (tail.ended !== undefined) return yield* tail.ended
      if (Result.isSuccess(members) && isDue()) {
        if (members.success.length > 0) return
        // The producer clock, which DescribeProducers reports, starts at the time that the log has when it leaves level 1.
        const effects = [timeEffectOf(logClock.nowMs()), { kind: "format-raised", level } as const, ...defaults]
        yield* writer.append(checkedEntry(state, effects, 0), { epoch: 0, isKept: true })
      }
      if (isDue()) yield* backoff(attempt)
    }
  },
  failAfter(logLimits.logStartMs, "could not set up the new log: check that the database accepts writes")
)

const TOO_SLOW = "could not append to the log: run the command closer to the database, or when there are fewer writes"

/**
 * Appends the command, reads the log to its end, and repeats until the log state shows that the command has nothing
 * left to change. A successful insert alone is not enough, because the slot may have been free only because an earlier
 * row was trimmed from it.
 */
const append = Effect.fnUntraced(
  function* ({ tail, writer }: FollowedLog["Service"], command: ChangeSecurity) {
    const { state } = tail
    assertCommand(command)
    for (;;) {
      yield* tail.ownBarrier
      const { results, effects } = decide(state, [command], { nowMs: state.timeMs })
      if (effects.length === 0) return results[0] as ResultOf<ChangeSecurity>
      const entry = checkedEntry(state, effects, state.epoch)
      const { outcome } = yield* writer.append(entry, { epoch: state.epoch, isKept: true })
      if (typeof outcome === "object") return yield* unavailable("definite", outcome)
    }
  },
  failAfter(logLimits.directAppendMs, TOO_SLOW)
)
