/**
 * Brings the log of a stopped cluster from any older format level to `FORMAT_LEVEL_MIN`. An agent runs this before it
 * becomes a member, so the sequencer, the background work and the request handlers never see a lower level.
 *
 * The migration is a single entry that raises the level. The agent has already replayed the old rows, and old checkpoints,
 * index pages and segments keep their decoders, so nothing is rewritten. The format raiser later adds the newest level.
 *
 * Invariants:
 * - The entry is inserted by compare-and-set. After a kill the log has it or does not, and only one of several agents
 *   appends it.
 * - No agent is a member, and the log does not grow, for a whole membership TTL before the entry. A database outage
 *   expires the memberships of running agents, and they need that long to renew them.
 * - An old agent that was frozen or cut off stops at the entry. The row is never trimmed, so that agent cannot fill its slot.
 */
import { Effect, Schema } from "effect"
import { type CommitLogError, failAfter } from "#core/log/commit-log.ts"
import { ENFORCEMENT_RECORDED, mayEnforceAcls } from "#core/log/features/security/recorded-mode.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import { FORMAT_LEVEL_MIN } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { checkedEntry, type LogState } from "#core/log/state/log-state.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { FORMAT_LEVEL_NOTE } from "#core/ports/format-note.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { firstItemsText } from "#core/model/text/formatting.ts"

const NAMES_SHOWN = 5
const namesText = (names: ReadonlyArray<string>): string => firstItemsText(names.slice(0, NAMES_SHOWN), names.length)

export class OldAgentsRunning extends Schema.TaggedError<OldAgentsRunning>()("OldAgentsRunning", {
  formatLevel: Schema.Number,
  agents: Schema.Array(Schema.String)
}) {
  override get message(): string {
    return (
      `the commit log has format level ${this.formatLevel}, and agents of an older version are running (${namesText(this.agents)}). ` +
      "Stop all of them, and start this agent again: it then migrates the log. To upgrade without downtime, " +
      `upgrade one release at a time to 0.5.0, and wait until \`meridian status\` shows format level ${FORMAT_LEVEL_MIN}`
    )
  }
}

export const needsMigration = (state: { readonly formatLevel: number }): boolean => state.formatLevel < FORMAT_LEVEL_MIN

/**
 * Returns the effects that migrate the log. A recovery appends them to an old backup. The next agent may not be the one
 * that has migrated the log, so the entry itself records that the cluster's ACLs may have been enforced.
 */
export const migrationOf = (state: LogState): ReadonlyArray<LogEffect> =>
  needsMigration(state)
    ? [{ kind: "format-raised", level: FORMAT_LEVEL_MIN }, ...(mayEnforceAcls(state) ? [ENFORCEMENT_RECORDED] : [])]
    : []

export const migrateLog = Effect.fnUntraced(function* (
  membershipTtlMs: number
): Effect.fn.Return<void, OldAgentsRunning | CommitLogError, FollowedLog> {
  const followed = yield* FollowedLog
  const { state } = followed.tail
  if (!needsMigration(state)) return
  const { formatLevel: fromLevel } = state
  // A third longer than the TTL, because a killed agent's last renewal may still have been in flight.
  const waitMs = Math.ceil((membershipTtlMs * 4) / 3)
  yield* logEvent("log.migration_started", { fromLevel, toLevel: FORMAT_LEVEL_MIN, waitMs })
  const why = "could not migrate the log: check that the database accepts writes"
  yield* raiseWhenStopped(followed, waitMs).pipe(failAfter(2 * waitMs + logLimits.logStartMs, why))
  yield* logEvent("log.migrated", { fromLevel, formatLevel: state.formatLevel })
})

/** Only the pauses between successful checks count as waiting time, because a check may hang during an outage. */
const raiseWhenStopped = Effect.fnUntraced(function* (followed: FollowedLog["Service"], waitMs: number) {
  const { tail, writer } = followed
  const { state } = tail
  let [quietMs, occupiedMs, quietSeq] = [0, 0, state.seq]
  for (;;) {
    const agents = yield* readAgents(followed)
    if (tail.ended !== undefined) return yield* tail.ended
    if (!needsMigration(state)) return
    if (agents !== undefined && agents.length > 0) {
      if (occupiedMs >= waitMs) return yield* new OldAgentsRunning({ formatLevel: state.formatLevel, agents })
      if (occupiedMs === 0) yield* logEvent("log.migration_waiting", { agents: namesText(agents) })
      occupiedMs += logLimits.migrationCheckMs
    }
    quietMs = agents?.length === 0 && state.seq === quietSeq ? quietMs + logLimits.migrationCheckMs : 0
    quietSeq = state.seq
    if (quietMs > waitMs + logLimits.migrationCheckMs) {
      const entry = checkedEntry(state, migrationOf(state), state.epoch)
      yield* writer.append(entry, { epoch: state.epoch, isKept: true })
    }
    yield* Effect.sleep(logLimits.migrationCheckMs)
  }
})

/**
 * Returns the names of the members, or undefined if the database fails. The write proves that a running agent could
 * renew its membership. The log is read last, so that it has the entry of any member that has migrated it.
 */
const readAgents = ({ store, tail }: FollowedLog["Service"]): Effect.Effect<ReadonlyArray<string> | undefined> =>
  store.noteProgress({ name: FORMAT_LEVEL_NOTE, value: tail.state.formatLevel }).pipe(
    Effect.andThen(store.agents),
    Effect.tap(tail.ownBarrier),
    Effect.map((agents) => agents.map(({ name }) => name)),
    Effect.orElseSucceed(() => undefined)
  )
