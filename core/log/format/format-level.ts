/**
 * Format levels control what may be written while agents of different versions share a log [pure].
 *
 * Invariant: every live agent can read everything that is written. An entry raises the level once all agents can read
 * the next level (format-raiser.ts). Until then, entries, checkpoints, index pages and tables keep their old formats.
 *
 * - A kind of effect states its level in its declaration (features/feature.ts). A rule may emit it only from then on.
 * - To add a checkpoint or page version, select it by level.
 * - To add tables, set the migration's `formatLevel`.
 *
 * A released level never changes. Only the replay of old rows and a recovery see levels below `FORMAT_LEVEL_MIN`.
 */

/** The highest level that this version can read. */
export const FORMAT_LEVEL = 8

/** The level of the previous release. Agents run at no lower level, and migrate such a log first (core/log/migrate). */
export const FORMAT_LEVEL_MIN = 7

/** The levels that the replay of old rows depends on, because they allow an effect or change how one is applied. */
export const FEATURE_LEVELS = {
  /** Producers expire by a clock of their own, and by the configured time. */
  producerClock: 2,

  /** Credentials, ACLs and the owners of producers. */
  security: 3,
  /** Mirrored runs, and the batch results that relate to them. */
  mirrors: 3,

  /** Deleted topics can be restored, and segments are garbage collected, merged and compacted. */
  storage: 4,

  /** Transactions and inline runs. */
  transactions: 5,
  /** Segments at risk, and the abandonment of a region's data. */
  risks: 5,
  snapshots: 5,
  /** Topics have placements, and their records can be moved to another bucket set. */
  placements: 5,
  /** All agents understand mirrors that write to their source. */
  sourceWrites: 5,

  /** Producer ids are unique among clusters, and the log follows the producers of a mirror's source. */
  switchedProducers: 6,
  /**
   * `originalAtRisk`, `LogState.pagedRisks`, `EndTransaction.checkedSeq`, and the abandonment of single local segments.
   */
  lostCopies: 6,
  /** A partition waits for the deferred batch of a producer that it has forgotten. */
  awaitedBatches: 6,
  /** A snapshot records which of its topics were mirror topics. */
  snapshotMirrors: 6,
  /** Several rows may be in flight, so the table of the log may have holes and strays near its end. */
  pipeline: 6,
  /** The log is archived in the buckets. */
  archive: 6,

  /** Every new sequencer writes an epoch marker, so a final statement can prove that the archive is complete. */
  epochMarkers: 7,
  /** The log records whether the cluster enforces ACLs. */
  recordedAclMode: 7
} as const

export type FeatureName = keyof typeof FEATURE_LEVELS

/** A row of the table, or a level that a feature declares in its own folder. */
export type Feature = FeatureName | { readonly level: number }

const levelOf = (feature: Feature): number => (typeof feature === "string" ? FEATURE_LEVELS[feature] : feature.level)

export const hasFeature = (state: { readonly formatLevel: number }, feature: Feature): boolean =>
  state.formatLevel >= levelOf(feature)

/** Returns the error message for a request that comes too early. `subject` is singular, such as "a snapshot". */
export const missingFeatureText = (feature: Feature, subject: string): string =>
  `${subject} needs format level ${levelOf(feature)}, which the cluster reaches format.upgrade.delay.ms after its last agent is upgraded`
