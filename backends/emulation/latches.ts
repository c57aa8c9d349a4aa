/**
 * A model of CockroachDB's latches, for the two tables that all agents scan while they are written [pure].
 *
 * A range grants latches in the order of arrival, and a write holds its latch until it is replicated. A scan therefore
 * waits for all earlier writes. Its own latch extends to the end of its uncertainty interval, so later writes wait for
 * the scan. Writes of different rows do not wait for each other, and neither do scans:
 *
 *     append   |=========|
 *     append      |=========|
 *     scan           |......|
 *     append            |...|=========|
 *
 * The sources are `spanlatch/manager.go`, `batcheval/declare.go` and `replica_write.go` in CockroachDB's
 * `pkg/kv/kvserver`. A scan that stops at its limit conflicts only with the rows that it has read (`replica_send.go`).
 * The model assumes that for a read of one row, and that every other read of the log reaches its end. It omits row
 * locks, transaction retries, and the round trips of a statement with several steps.
 */
import { limits } from "#core/model/limits.ts"

/** The times at which the last write and the last scan of each table end. All clients of a database share them. */
export interface LatchTimes {
  readonly get: (index: number) => number | undefined
  readonly set: (index: number, endMs: number) => void
}

export interface LatchedCall {
  readonly operation: string
  readonly args: ReadonlyArray<unknown>
  /** The time for which the call holds its latch. */
  readonly heldMs: number
}

const [LOG_WRITES, LOG_SCANS, AGENT_WRITES, AGENT_SCANS] = [0, 1, 2, 3]

/** The kind of latch that each operation takes, and the kind for which it waits. */
const LATCHES: Readonly<Record<string, readonly [taken: number, awaited: number]>> = {
  append: [LOG_WRITES, LOG_SCANS],
  read: [LOG_SCANS, LOG_WRITES],
  tail: [LOG_SCANS, LOG_WRITES],
  register: [AGENT_WRITES, AGENT_SCANS],
  renew: [AGENT_WRITES, AGENT_SCANS],
  deregister: [AGENT_WRITES, AGENT_SCANS],
  agents: [AGENT_SCANS, AGENT_WRITES]
}

/** Queues a call that arrives at `nowMs`, and returns how long it waits for its latch. */
export const queueForLatch = (times: LatchTimes, { operation, args, heldMs }: LatchedCall, nowMs: number): number => {
  const latches = LATCHES[operation]
  if (latches === undefined || (operation === "read" && (args[0] as { limit: number }).limit === 1)) return 0
  const [taken, awaited] = latches
  // No call waits beyond its timeout, so a later time was written before the clock was set back.
  const endOf = (index: number): number => {
    const endMs = times.get(index) ?? nowMs
    return endMs > nowMs + limits.metadataTimeoutMs ? nowMs : Math.max(nowMs, endMs)
  }
  const startMs = endOf(awaited)
  times.set(taken, Math.max(endOf(taken), startMs + heldMs))
  return startMs - nowMs
}
