/** The seed counts and deadlines of the release test. The deadlines only stop steps that hang. */
const MINUTE_MS = 60_000

export const releaseLimits = {
  /** A release needs this many consecutive seeds to pass. */
  seeds: 2_000,
  seedsMax: 1_000_000,
  /**
   * The first seeds of a process are slower, until its code is optimized. Large batches share that cost, but a kill loses
   * the current batch. A batch is rounded up to a multiple of the number of scenarios.
   */
  batchSeeds: 250,
  checkDeadlineMs: 10 * MINUTE_MS,
  quickTestsDeadlineMs: 40 * MINUTE_MS,
  /** A system test has its own deadline. Its runner gets this much more time to start and to clean up. */
  systemRunnerMs: 10 * MINUTE_MS,
  simulationDeadlineMs: 120 * MINUTE_MS,
  /** The time between SIGTERM and SIGKILL. */
  stopGraceSeconds: 15,
  progressIntervalMs: MINUTE_MS,
  failureLinesShown: 30
} as const
