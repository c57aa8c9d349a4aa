/** Converts the timestamp of a batch to the range of log entries and index pages [pure]. */
import { limits } from "./limits.ts"

/** Every negative timestamp means "none", and is stored as -1. */
export const storedTimestampOf = (timestampMs: number): number =>
  Math.max(-1, Math.min(timestampMs, limits.timestampMsMax))
