/** Publishes the metrics of moves, and logs when a move starts, has copied all records, and ends. */
import { Effect } from "effect"
import { type LogState } from "#core/log/state/log-state.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { Metrics } from "#core/telemetry/metrics.ts"
import { MOVE_PHASES, type MoveProgress, movesOf } from "./move-progress.ts"

export const observeMoves = Effect.fnUntraced(function* (state: LogState) {
  const metrics = yield* Metrics
  yield* metrics.observe("moveRemainingBytes", () => [
    { value: movesOf(state).reduce((bytes, { remainingBytes }) => bytes + remainingBytes, 0) }
  ])
  yield* metrics.observe("movingTopics", () => {
    const byPhase = Map.groupBy(movesOf(state), ({ phase }) => phase)
    return MOVE_PHASES.map((phase) => ({ value: byPhase.get(phase)?.length ?? 0, attributes: { phase } }))
  })
})

/**
 * Returns an effect that logs the changes since its previous execution. Every agent follows the moves, so that it can
 * continue after a failover, but only the sequencer's agent logs them.
 */
export const makeMoveLogger = (state: LogState, session: string): Effect.Effect<void> => {
  const movesById = () => new Map(movesOf(state).map((move) => [move.topicId, move]))
  let known = movesById()
  return Effect.gen(function* () {
    const before = known
    known = movesById()
    if (state.holder?.session !== session) return
    for (const move of known.values()) yield* logChange(before.get(move.topicId), move)
    for (const { topicId, topic, placement } of before.values()) {
      const hasEnded = !known.has(topicId) && state.storedTopicById(topicId) !== undefined
      if (hasEnded) yield* logEvent("move.completed", { topic, placement })
    }
  })
}

const logChange = Effect.fnUntraced(function* (before: MoveProgress | undefined, move: MoveProgress) {
  const { topic, placement, fromSets, totalBytes: bytes } = move
  const isNew = before?.startedAtMs !== move.startedAtMs || before.placement !== placement
  if (isNew) yield* logEvent("move.started", { topic, placement, fromSets, bytes })
  if (move.phase === "cleaning" && (isNew || before.phase !== "cleaning")) {
    yield* logEvent("move.copied", { topic, placement, bytes })
  }
})
