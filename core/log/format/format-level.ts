/**
 * Format levels control what may be written while agents of different versions share a log [pure].
 *
 * Invariant: every live agent can read everything that is written. An entry raises the level once all agents can read
 * the next level (format-raiser.ts). Until then, entries, checkpoints, index pages and tables keep their old formats.
 * An agent that does not report a level is assumed to read level 1.
 *
 * - To add a kind of effect, give it a number in entry.ts and a level here. `decide` may use it only from that level on
 *   (`LogState.formatLevel`).
 * - To add a checkpoint or page version, select it by level, as `checkpointVersionOf` does.
 * - To add tables, set the migration's `formatLevel`.
 *
 * A released level never changes.
 */
import { type CommittedRun, type LogEffect } from "./effect.ts"

/** The highest level that this version can read. */
export const FORMAT_LEVEL = 6

/** The level from which a cluster has each feature. */
export const FEATURE_LEVELS = {
  /** Producers expire by a clock of their own, and by the configured time. */
  producerClock: 2,
  /** All agents accept Kafka's broker configs and internal topics. */
  kafkaConfigs: 2,

  /** Credentials, ACLs and the owners of producers. */
  security: 3,
  /** Mirrored runs, and the batch results that relate to them. */
  mirrors: 3,
  /** All agents route clients by measured distances. */
  distances: 3,

  /** Deleted topics can be restored, and segments are garbage collected, merged and compacted. */
  storage: 4,

  /** Transactions and inline runs. */
  transactions: 5,
  /** Garbage collection stores summaries of the index. An older recovery would not delete them. */
  indexSummaries: 5,
  /** More rewrite plans, several swaps in one entry, and plans that do not fit into memory. */
  largePlans: 5,
  /** The limits on the size of the log state follow the agents' memory. */
  largeState: 5,
  /** All agents keep the agents of an agent group apart from the production agents. */
  agentGroups: 5,
  /** Segments at risk, and the abandonment of a region's data. */
  risks: 5,
  snapshots: 5,
  /** All agents understand relayed PUTs and early commands. */
  relayedPuts: 5,
  /** Topics have placements, and their records can be moved to another bucket set. */
  placements: 5,
  /** All agents understand mirrors that write to their source. */
  sourceWrites: 5,
  /** All agents know the topic config `meridian.record.validation.enable`. */
  validationConfig: 5,

  /** The sequencer follows PostgreSQL's primary. An older agent would hand it back to the home region. */
  primaryRegion: 6,
  /** All agents accept leader epochs other than 0. */
  leaderEpochs: 6,
  /** Transactional ids are evicted, because every sequencer keeps their producers fenced. */
  idEviction: 6,
  /** Producer ids are unique among clusters, and the log follows the producers of a mirror's source. */
  switchedProducers: 6,
  /** `originalAtRisk`, `LogState.pagedRisks`, `EndTransaction.checkedSeq`, and the abandonment of single local segments. */
  lostCopies: 6,
  /** A snapshot records which of its topics were mirror topics. */
  snapshotMirrors: 6
} as const

export type FeatureName = keyof typeof FEATURE_LEVELS

export const hasFeature = (state: { readonly formatLevel: number }, feature: FeatureName): boolean =>
  state.formatLevel >= FEATURE_LEVELS[feature]

/** Returns the error message for a request that comes too early. `subject` is singular, such as "a snapshot". */
export const missingFeatureText = (feature: FeatureName, subject: string): string =>
  `${subject} needs format level ${FEATURE_LEVELS[feature]}, which the cluster reaches format.upgrade.delay.ms after its last agent is upgraded`

/** The effect kinds that require more than level 1. */
const LEVEL_OF_KIND: Partial<Readonly<Record<LogEffect["kind"], number>>> = {
  "time-passed": 2,
  "rewrite-stepped": FEATURE_LEVELS.storage,
  "topic-kept": FEATURE_LEVELS.storage,
  "topic-restored": FEATURE_LEVELS.storage,
  "topic-purged": FEATURE_LEVELS.storage,
  "security-changed": FEATURE_LEVELS.security,
  "move-ended": FEATURE_LEVELS.placements,
  "shared-ranges-listed": FEATURE_LEVELS.placements,
  "producers-claimed": FEATURE_LEVELS.sourceWrites,
  "feed-advanced": FEATURE_LEVELS.sourceWrites,
  "jumps-paged": FEATURE_LEVELS.sourceWrites,
  "late-records-carried": FEATURE_LEVELS.sourceWrites,
  "runs-inlined": FEATURE_LEVELS.transactions,
  "runs-packed": FEATURE_LEVELS.transactions,
  "pack-deferred": FEATURE_LEVELS.transactions,
  "pack-written": FEATURE_LEVELS.transactions,
  "inline-committed": FEATURE_LEVELS.transactions,
  "inline-declined": FEATURE_LEVELS.transactions,
  "segment-at-risk": FEATURE_LEVELS.risks,
  "copies-confirmed": FEATURE_LEVELS.risks,
  "region-abandoned": FEATURE_LEVELS.risks,
  "snapshot-requested": FEATURE_LEVELS.snapshots,
  "snapshot-taken": FEATURE_LEVELS.snapshots,
  "snapshot-removed": FEATURE_LEVELS.snapshots,
  "producer-initialized": FEATURE_LEVELS.transactions,
  "transaction-extended": FEATURE_LEVELS.transactions,
  "transaction-ended": FEATURE_LEVELS.transactions,
  "transactional-ids-expired": FEATURE_LEVELS.transactions
}

const levelOf = (effect: LogEffect): number =>
  effect.kind === "segment-committed"
    ? effect.runs.reduce((level, run) => Math.max(level, levelOfRun(run)), 1)
    : (LEVEL_OF_KIND[effect.kind] ?? 1)

const levelOfRun = ({ batches, copied, excluded, carriedSequences }: CommittedRun): number => {
  if (carriedSequences !== undefined) return FEATURE_LEVELS.switchedProducers
  if (copied?.forwarded?.some(({ owner }) => owner !== undefined)) return FEATURE_LEVELS.switchedProducers
  if (excluded.some(({ result }) => result === "unverifiable")) return FEATURE_LEVELS.switchedProducers
  if (excluded.some(({ result }) => result === "originalAtRisk")) return FEATURE_LEVELS.lostCopies
  if (copied?.forwarded !== undefined) return FEATURE_LEVELS.sourceWrites
  let level = copied === undefined ? 1 : FEATURE_LEVELS.mirrors
  for (const { owner, transaction } of batches) {
    if (transaction !== undefined) return FEATURE_LEVELS.transactions
    if (owner !== undefined) level = Math.max(level, FEATURE_LEVELS.security)
  }
  for (const { result } of excluded) {
    if (result === "notInTransaction") return FEATURE_LEVELS.transactions
    if (result === "mirrored" || result === "notNext") level = Math.max(level, FEATURE_LEVELS.mirrors)
  }
  return level
}

/**
 * Throws if an effect requires a higher format level. A format-raised effect applies to the later effects in the same
 * entry.
 */
export const checkLevel = (formatLevel: number, effects: ReadonlyArray<LogEffect>): void => {
  let level = formatLevel
  for (const effect of effects) {
    if (effect.kind === "format-raised") level = effect.level
    const needed = levelOf(effect)
    if (needed > level) throw new Error(`${effect.kind} needs format level ${needed}, but the log is at level ${level}`)
  }
}
