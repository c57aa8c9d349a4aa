/**
 * Divides the time until the erasure deadline among the steps of an erasure [pure]. With the default settings:
 *
 *     day 0            day 8.6 to 9.7        day 13       day 14
 *     |--- the segment's other records ---|--- rewrite ---|--- garbage ---|
 *          may still expire
 *
 * The wait is longer than Kafka's default retention, so the records of such topics are never rewritten for an erasure.
 */
import { type Settings } from "#core/config/settings.ts"

/** From this level, all agents rewrite deleted topics, and omit deleted records from the outputs of merges and moves. */
export const ERASURE_FORMAT = { level: 8 }

export type ErasureSettings = Pick<Settings, "erasureDeadlineMs" | "freeDelayMs">

export interface ErasureSchedule {
  /** A younger segment is not checked, because merging normally empties it. Due segments are checked again this often. */
  readonly settleMs: number
  /** Returns when the live records must start to leave a segment that has had dead bytes since the given time. */
  readonly dueAtMsOf: (sinceMs: number) => number
  /** The orphans of earlier timelines, and the last ones of an idle cluster, are deleted after this time. */
  readonly orphanWaitMs: number
  /** The longest time between two full scrubs, which find those orphans. */
  readonly scrubIntervalMs: number
}

export const erasureScheduleOf = ({ erasureDeadlineMs, freeDelayMs }: ErasureSettings): ErasureSchedule => {
  const stepMs = Math.ceil((erasureDeadlineMs - freeDelayMs) / 12)
  return {
    settleMs: stepMs / 12,
    // The segments of one step become due together, so that a partition is rewritten into few outputs.
    dueAtMsOf: (sinceMs) => (Math.ceil(sinceMs / stepMs) + 8) * stepMs,
    orphanWaitMs: 3 * stepMs,
    scrubIntervalMs: 8 * stepMs
  }
}
