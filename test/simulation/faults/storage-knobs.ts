/** Lowered limits with which scrub, rewrites and garbage collection complete within a short simulation [pure]. */
import { type Knobs } from "../knobs.ts"

export const SCRUB_KNOBS: Knobs = {
  // Longer than a statement lives: the log keeps the rows of what is within it.
  orphanHorizonMs: 25_000,
  segmentAheadMaxMs: 3_000,
  commandResolveMs: 12_000,
  clockSkewMs: 3_000,
  orphanGraceMs: 3_000,
  segmentListPeriodMs: 1_000,
  scrubRangeSegments: 20,
  restoreGuardMs: 4_000
}

export const STORAGE_KNOBS: Knobs = {
  formatUpgradeDelayMs: 500,
  formatCheckMs: 200,
  clockSteadyMs: 6_000,
  logClockReadMs: 500,
  rewriteCheckMs: 700,
  rewritePatienceMs: 3_000,
  hiddenPagesKeptMs: 2_000,
  gcMarkBits: 2 ** 15,
  // Few groups keep the rounds cheap. Short extents, units and sweeps give a run of a minute many of each.
  gcGroups: 4,
  gcAdjacentPartitions: 1,
  gcExtentMs: 4_000,
  gcUnitMsMax: 5_000,
  gcUnitMsMin: 5_000,
  gcSweepSegments: 30
}
