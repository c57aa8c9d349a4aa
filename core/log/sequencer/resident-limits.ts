/**
 * Derives the limits on in-memory runs from the members' memory [pure]. All agents hold the same runs, so the smallest
 * production agent decides. More runs in memory mean larger windows, and therefore fewer rows in the database, because
 * each window has a page for every partition that received records.
 *
 *     memory of the smallest member   flush at    hold back producers above
 *     1 GiB or less                     400,000     800,000
 *     2 GiB, 1,000 partitions         1,445,000   2,890,000
 *     4 GiB or more                   2,000,000   4,000,000
 *
 * The limits affect only when the sequencer acts, so agents need not agree on them.
 */
import { BASE_MEMORY_BYTES, logStateBytesOf } from "#core/config/memory-budgets.ts"
import { logLimits } from "#core/log/limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { smallestMemoryOf } from "#core/model/agent-profile.ts"
import { type OwnerCandidate } from "#core/model/rendezvous.ts"

export interface ResidentLimits {
  /** At this number of in-memory runs, a flush is due immediately. */
  readonly flushAt: number
  /** Above this number, the sequencer holds back segment commits (command-queue.ts). */
  readonly refuseAbove: number
}

/**
 * Returns the current limits. If a smaller agent joins, `refuseAbove` falls from its previous value only as fast as
 * flushes make room, so that producers do not have to wait for those flushes.
 */
export const residentLimitsOf = (
  state: Pick<MutableLogState, "topics" | "residentRuns">,
  members: ReadonlyArray<OwnerCandidate>,
  previous?: ResidentLimits
): ResidentLimits => {
  const spareBytes = logStateBytesOf(smallestMemoryOf(members)) - logStateBytesOf(BASE_MEMORY_BYTES)
  // Count every partition as if it had runs, so that the limits do not move with the traffic.
  const partitionCount = state.topics().reduce((sum, { partitions }) => sum + partitions.length, 0)
  const runBytes = spareBytes * logLimits.residentMemoryShare - partitionCount * logLimits.residentPartitionBytes
  const extraRuns = Math.max(0, Math.floor(runBytes / logLimits.residentRunBytes / 2))
  const flushAt = Math.min(logLimits.residentRunsMax + extraRuns, logLimits.residentRunsCeiling)
  const falling = Math.min(previous?.refuseAbove ?? 0, state.residentRuns + flushAt)
  return { flushAt, refuseAbove: Math.max(2 * flushAt, falling) }
}
