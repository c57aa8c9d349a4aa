/**
 * Raises the log's format level once all live agents can read the next level (format-level.ts). It runs on the
 * sequencer.
 *
 * The sequencer queries each agent process once for the highest level that it can read. The log's level stays unchanged
 * until all agents have responded. It is raised only after no older agent has been seen for `delayMs`. During this
 * delay, any agent can still be rolled back. After the level is raised, an older agent exits at startup and reports
 * that it cannot read the log.
 *
 * A new log has the newest level before its first sequencer starts (direct-log.ts).
 */
import { type Clock, Effect, Result } from "effect"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { FORMAT_LEVEL_NOTE } from "#core/ports/format-note.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { type CommitLogError } from "../commit-log.ts"
import { type MutableLogState } from "../state/log-state.ts"
import { FORMAT_LEVEL } from "../format/format-level.ts"
import { type LogPeers } from "../log-peers.ts"
import { untilSuccess } from "../retry.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type RaiseFormat, type RaiseFormatResult } from "#core/log/features/control/feature.ts"

interface FormatRaiserParts {
  readonly state: () => Pick<MutableLogState, "formatLevel" | "shard">
  readonly peers: Pick<LogPeers["Service"], "self" | "allAgents" | "ping">
  readonly store: Pick<MetadataStore["Service"], "noteProgress">
  readonly submit: (command: RaiseFormat) => Effect.Effect<RaiseFormatResult, CommitLogError>
  readonly clock: Clock.Clock
  /** The time that must pass, without any older agent being seen, before the level is raised. */
  readonly delayMs: number
}

/** Returns once the log has the newest level that this version knows, and that level is recorded in the database. */
export const raiseFormat = Effect.fnUntraced(function* (parts: FormatRaiserParts) {
  const { state, clock, delayMs } = parts
  const known = new Map<Uuid, number>()
  let newerSinceMs = monotonicMsOf(clock)
  while (state().formatLevel < FORMAT_LEVEL) {
    const level = yield* findCommonLevel(parts, known)
    const nowMs = monotonicMsOf(clock)
    if (level !== undefined && level <= state().formatLevel) newerSinceMs = nowMs
    else if (level !== undefined && nowMs - newerSinceMs >= delayMs) {
      const raised = yield* Effect.result(parts.submit({ kind: "raise-format", level }))
      if (Result.isSuccess(raised)) {
        yield* logEvent("log.format_raised", { shard: state().shard, formatLevel: level })
        continue
      }
    }
    yield* Effect.sleep(Math.min(logLimits.formatCheckMs, delayMs))
  }
  const note = { name: FORMAT_LEVEL_NOTE, value: state().formatLevel }
  yield* untilSuccess(parts.store.noteProgress(note))
})

/** Returns the highest level that all live agents can read, or undefined while one of them has not responded. */
const findCommonLevel = Effect.fnUntraced(function* ({ peers, state }: FormatRaiserParts, known: Map<Uuid, number>) {
  const members = peers.allAgents().filter(({ session }) => session !== peers.self.session)
  const sessions = new Set(members.map(({ session }) => session))
  for (const session of known.keys()) if (!sessions.has(session)) known.delete(session)
  const ping = (member: (typeof members)[number]) =>
    Effect.map(
      Effect.option(Effect.timeout(peers.ping(member), limits.sequencerPingTimeoutMs)),
      (pong) => void (pong._tag === "Some" && known.set(member.session, pong.value.formatLevel))
    )
  const unknown = members.filter(({ session }) => !known.has(session))
  yield* Effect.forEach(unknown, ping, { concurrency: logLimits.formatPingsAtOnce, discard: true })
  const levels = [...known.values()]
  const lowest = Math.min(FORMAT_LEVEL, ...levels)
  // One agent can rule out a raise. Only all agents together can allow it, because a silent one may be older still.
  return known.size === sessions.size || lowest <= state().formatLevel ? lowest : undefined
})
