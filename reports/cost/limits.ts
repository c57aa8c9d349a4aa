/** Limits of the cost metrics. */
export const costLimits = {
  /** The window over which dollars per hour are computed, and the interval of its samples. */
  costWindowMs: 60_000,
  costSampleMs: 5_000
} as const
