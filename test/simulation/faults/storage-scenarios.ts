/** The scenario in which records are merged and deleted, and its variants [pure]. */
import { portLimits } from "#core/ports/limits.ts"
import { EVERYTHING, type Scenario } from "./scenario.ts"
import { SCRUB_KNOBS, STORAGE_KNOBS } from "./storage-knobs.ts"

export const STORAGE = {
  doc: "records and topics are merged, deleted, brought back and freed, beside scrub and repair, while everything fails",
  mix: { ...EVERYTHING, kill: 5, freeze: 4 },
  faults: [3, 12],
  activeMs: [20_000, 45_000],
  clocks: "slightly-wrong",
  pace: 4,
  deletes: true,
  frees: true,
  compacts: true,
  scrub: { intervalMs: 12_000, lookMs: 1_500 },
  plantMs: 3_000,
  knobs: {
    ...SCRUB_KNOBS,
    ...STORAGE_KNOBS
  }
} as const satisfies Scenario

/** The overrides with which `STORAGE` runs on zonal buckets. */
export const ON_ZONES = {
  buckets: "zones",
  scrub: undefined,
  plantMs: 0,
  // Each deletion first queries all buckets, so deleting one segment at a time cannot keep up with the writes.
  knobs: { ...STORAGE_KNOBS, deleteKeysMax: portLimits.deleteKeysMax }
} as const

export const ERASURE: Scenario = {
  ...STORAGE,
  doc: "deleted records leave all buckets within the deadline, although faults hit their deletion and their erasure",
  erases: true,
  activeMs: [10_000, 25_000],
  scrub: { intervalMs: 100_000, lookMs: 5_000, isByDefault: true }
}
