/** The limits of `meridian metadata rebuild` and `recover`. */
import { MiB } from "#core/model/byte-units.ts"

export const recoveryLimits = {
  /** The number and the total size of the segments that are read together, or share an entry. A larger segment is alone. */
  segmentsAtOnce: 32,
  bytesAtOnce: 64 * MiB,
  /** The segments of one entry were created within this time. They all get the same append time. */
  entrySpanMs: 10_000,
  /** The size of the inline commits that are read ahead of the segments. */
  inlineBytesAhead: 64 * MiB,
  /** The assumed maximum difference between the agents' clocks. */
  clockSkewMs: 15_000,
  /**
   * Partitions skip this many offsets for each started `skipSpanMs` since the end of the log. That is 10 million a second,
   * which is more than a cluster can write. The span is shorter than the wait for old agents, so the count also covers the
   * offsets that rebuilds in the lost rows have skipped.
   */
  offsetsSkipped: 100_000_000,
  skipSpanMs: 10_000,
  /** The most names in one line of the report. */
  namesListed: 20,
  /** A step reports its progress this often. */
  progressMs: 5_000
} as const
