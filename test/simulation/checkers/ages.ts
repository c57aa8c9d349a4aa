/**
 * Checks against the true time that nothing expires early. This covers records under `retention.ms`, and the committed
 * offsets of inactive groups.
 *
 * No single clock excuses an early deletion. An error counts only as far as an agent's clock has had it too, and only if
 * the database's clock has had it for long enough.
 */
import { type LogEffect } from "#core/log/format/effect.ts"
import { logLimits } from "#core/log/limits.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type ClockErrorSince } from "../outside/database.ts"
import { type PartitionTruth } from "./truth.ts"

/** The id prefix of the groups that commit only once (workload/passer.ts). */
export const PASSERS = "passer-"
export const isPasser = (groupId: string): boolean => groupId.startsWith(PASSERS)

/** The uncertainty of an agent's estimate of the database's time, due to the polling interval and the latency. */
const DOUBT_MS = 1_000

export interface AgesOptions {
  /** The retention time of records and offsets. Undefined disables the check, because other actors delete too. */
  readonly keepsMs: number | undefined
  readonly nowMs: () => number
  readonly clockErrors: ReadonlyArray<ClockErrorSince>
}

export class Ages {
  readonly #options: AgesOptions
  readonly #committedAtMs = new Map<string, number>()
  /** The errors of agents' clocks, starting with none. */
  readonly #agentErrorsMs = [0]
  recordsDeleted = 0
  offsetsDeleted = 0

  constructor(options: AgesOptions) {
    this.#options = options
  }

  agentClockIsAhead(aheadMs: number): void {
    this.#agentErrorsMs.push(aheadMs)
  }

  /** Checks the age of all records before the new log start offset. */
  deleting(partition: PartitionTruth, logStartOffset: number): void {
    for (let offset = partition.logStartOffset; offset < logStartOffset; offset++) {
      this.recordsDeleted++
      this.#check(partition.timesMs[offset]!, { partition: partition.name, offset })
    }
  }

  applied(effect: LogEffect, seq: number): void {
    if (effect.kind === "offsets-committed" && isPasser(effect.groupId)) {
      this.#committedAtMs.set(effect.groupId, this.#options.nowMs())
    } else if (effect.kind === "offsets-removed" && isPasser(effect.groupId)) {
      this.offsetsDeleted++
      this.#check(this.#committedAtMs.get(effect.groupId)!, { group: effect.groupId, seq })
    }
  }

  #check(sinceMs: number, what: Readonly<Record<string, unknown>>): void {
    const { keepsMs, nowMs, clockErrors } = this.#options
    if (keepsMs === undefined) return
    const ageMs = nowMs() - sinceMs
    const { mostMs, leastMs } = persistentErrors(clockErrors, nowMs())
    const aheadMs = Math.min(mostMs, Math.max(...this.#agentErrorsMs))
    const behindMs = Math.min(-leastMs, -Math.min(...this.#agentErrorsMs))
    if (ageMs + aheadMs + behindMs >= keepsMs - DOUBT_MS) return
    throw new CheckFailed("kept-long-enough", "something is deleted before its time", { ...what, ageMs, keepsMs })
  }
}

/**
 * Returns the lowest and the highest error of the database's clock that lasted long enough for agents to trust it.
 *
 * An agent may miss the short errors, so the history counts both with and without them.
 */
const persistentErrors = (all: ReadonlyArray<ClockErrorSince>, nowMs: number) => {
  const long = all.filter(({ atMs }, index) => (all[index + 1]?.atMs ?? nowMs) - atMs >= DOUBT_MS)
  let mostMs = 0
  let leastMs = 0
  for (const errors of [all, long]) {
    for (const first of errors.keys()) {
      const trustedAtMs = errors[first]!.atMs + logLimits.clockSteadyMs - DOUBT_MS
      if (trustedAtMs > nowMs) break
      const aheadMs = errors.slice(first).flatMap((error) => (error.atMs < trustedAtMs ? error.aheadMs : []))
      mostMs = Math.max(mostMs, Math.min(...aheadMs))
      leastMs = Math.min(leastMs, Math.max(...aheadMs))
    }
  }
  return { mostMs, leastMs }
}
