/** How the Kafka APIs treat the topics of snapshots (core/log/features/snapshots/snapshots.ts). */
import { Effect, Latch } from "effect"
import { type LogState, type TopicState } from "#core/log/state/log-state.ts"
import { isHeldBack, waitLeftMs } from "#core/log/features/snapshots/snapshots.ts"
import { awaitState } from "#core/log/commit-log.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { findTopic, type TopicReference } from "#core/server/topic-lookup.ts"
import { type AgentServices } from "../handler.ts"

/**
 * Delays a Produce request whose transaction the pending snapshot holds back.
 *
 * Only the sequencer can enforce the hold, and it does so with a retriable error. The delay spares the client that
 * error and its backoff, and spares the agent a useless segment write. It may therefore end early, and does so when
 * other requests need the memory of this one.
 */
export const delayWhileHeldBack = (
  { log, metrics }: Pick<AgentServices, "log" | "metrics">,
  { onEndLongPolls }: Pick<RequestContext, "onEndLongPolls">,
  producerIds: ReadonlyArray<number>,
  references: ReadonlyArray<TopicReference>
): Effect.Effect<void> => {
  if (producerIds.length === 0) return Effect.void
  const { state } = log
  const { pending } = state.snapshots
  if (pending === undefined) return Effect.void
  const topics = references.flatMap((reference) => findTopic(state, reference) ?? [])
  const mayWrite = (producerId: number): boolean =>
    !topics.some(({ topicId }) => isHeldBack(state, producerId, topicId))
  const isReleased = (): boolean => state.snapshots.pending !== pending || producerIds.every(mayWrite)
  if (isReleased()) return Effect.void
  metrics.counters.snapshotDelayedRequests += 1
  const isMemoryNeeded = Latch.makeUnsafe()
  onEndLongPolls(() => void isMemoryNeeded.openUnsafe())
  const leftMs = Math.max(0, waitLeftMs(pending, log.databaseMs()))
  return Effect.raceFirst(awaitState(log, isReleased, leftMs), isMemoryNeeded.await)
}

/** Explains why the sequencer has refused to delete the topic. */
export const inSnapshotText = ({ snapshots }: LogState, { topicId, name }: TopicState): string => {
  const [first = "NAME", ...others] = snapshots.namesFor(topicId)
  const which = others.length === 0 ? `snapshot ${first}` : `snapshot ${first} and ${others.length} more`
  return `topic ${name} is in ${which}: wait for the expiry, or run \`meridian snapshot delete ${first}\``
}
