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

/** Level 3 adds credentials, ACLs and producer owners. */
export const LEVEL_OF_SECURITY = 3

/** Level 4 adds restorable deleted topics, and garbage collection, merging and compaction of segments. */
export const LEVEL_OF_STORAGE = 4

/** Level 5 adds transactions and inline runs. */
export const LEVEL_OF_TRANSACTIONS = 5

/** From this level on, garbage collection stores summaries of the index. An older recovery would not delete them. */
export const LEVEL_OF_INDEX_SUMMARIES = 5

/** Level 5 also allows more rewrite plans, several swaps in one entry, and plans that do not fit into memory. */
export const LEVEL_OF_LARGE_PLANS = 5
/** From this level on, the limits on the size of the log state follow the agents' memory. */
export const LEVEL_OF_LARGE_STATE = 5

/** From this level on, all agents keep the agents of an agent group apart from the production agents. */
export const LEVEL_OF_AGENT_GROUPS = 5

/** Level 5 also adds segments at risk, and the abandonment of a region's data. */
export const LEVEL_OF_RISKS = 5

export const LEVEL_OF_SNAPSHOTS = 5

/** From this level on, all agents understand forwarded PUTs and early commands. */
export const LEVEL_OF_FORWARDED_PUTS = 5

/** From this level on, the records of a topic can be moved to another bucket set. */
export const LEVEL_OF_MOVES = 5

/** From this level on, all agents understand mirrors that write to their source. */
export const LEVEL_OF_SOURCE_WRITES = 5

/** The sequencer follows PostgreSQL's primary from this level on. An older agent would hand it back to the home region. */
export const LEVEL_OF_PRIMARY_REGION = 6

/** From this level on, all agents accept leader epochs other than 0. */
export const LEVEL_OF_LEADER_EPOCHS = 6

/** From this level, transactional ids are evicted, because every sequencer keeps their producers fenced. */
export const LEVEL_OF_ID_EVICTION = 6

/** From this level on, producer ids are unique among clusters, and the log follows the producers of a mirror's source. */
export const LEVEL_OF_SWITCHED_PRODUCERS = 6

/**
 * Level 6 adds the batch result `originalAtRisk`, `LogState.pagedRisks`, `EndTransaction.checkedSeq`, and the
 * abandonment of single local segments.
 */
export const LEVEL_OF_LOST_COPIES = 6

/** From this level on, a snapshot records which of its topics were mirror topics. */
export const LEVEL_OF_SNAPSHOT_MIRRORS = 6

/** The effect kinds that require more than level 1. */
const LEVEL_OF_KIND: Partial<Readonly<Record<LogEffect["kind"], number>>> = {
  "time-passed": 2,
  "rewrite-stepped": LEVEL_OF_STORAGE,
  "topic-kept": LEVEL_OF_STORAGE,
  "topic-restored": LEVEL_OF_STORAGE,
  "topic-purged": LEVEL_OF_STORAGE,
  "security-changed": LEVEL_OF_SECURITY,
  "move-ended": LEVEL_OF_MOVES,
  "shared-ranges-listed": LEVEL_OF_MOVES,
  "producers-claimed": LEVEL_OF_SOURCE_WRITES,
  "feed-advanced": LEVEL_OF_SOURCE_WRITES,
  "jumps-paged": LEVEL_OF_SOURCE_WRITES,
  "late-records-carried": LEVEL_OF_SOURCE_WRITES,
  "runs-inlined": LEVEL_OF_TRANSACTIONS,
  "runs-packed": LEVEL_OF_TRANSACTIONS,
  "pack-deferred": LEVEL_OF_TRANSACTIONS,
  "pack-written": LEVEL_OF_TRANSACTIONS,
  "inline-committed": LEVEL_OF_TRANSACTIONS,
  "inline-declined": LEVEL_OF_TRANSACTIONS,
  "segment-at-risk": LEVEL_OF_RISKS,
  "copies-confirmed": LEVEL_OF_RISKS,
  "region-abandoned": LEVEL_OF_RISKS,
  "snapshot-requested": LEVEL_OF_SNAPSHOTS,
  "snapshot-taken": LEVEL_OF_SNAPSHOTS,
  "snapshot-removed": LEVEL_OF_SNAPSHOTS,
  "producer-initialized": LEVEL_OF_TRANSACTIONS,
  "transaction-extended": LEVEL_OF_TRANSACTIONS,
  "transaction-ended": LEVEL_OF_TRANSACTIONS,
  "transactional-ids-expired": LEVEL_OF_TRANSACTIONS
}

/** Level 3 adds mirrored runs and the batch results that relate to them. */
export const LEVEL_OF_COPIES = 3

/** From level 3 on, all agents route clients by measured distances. */
export const LEVEL_OF_DISTANCES = 3

const levelOf = (effect: LogEffect): number =>
  effect.kind === "segment-committed"
    ? effect.runs.reduce((level, run) => Math.max(level, levelOfRun(run)), 1)
    : (LEVEL_OF_KIND[effect.kind] ?? 1)

const levelOfRun = ({ batches, copied, excluded, carriedSequences }: CommittedRun): number => {
  if (carriedSequences !== undefined) return LEVEL_OF_SWITCHED_PRODUCERS
  if (copied?.forwarded?.some(({ owner }) => owner !== undefined)) return LEVEL_OF_SWITCHED_PRODUCERS
  if (excluded.some(({ result }) => result === "unverifiable")) return LEVEL_OF_SWITCHED_PRODUCERS
  if (excluded.some(({ result }) => result === "originalAtRisk")) return LEVEL_OF_LOST_COPIES
  if (copied?.forwarded !== undefined) return LEVEL_OF_SOURCE_WRITES
  let level = copied === undefined ? 1 : LEVEL_OF_COPIES
  for (const { owner, transaction } of batches) {
    if (transaction !== undefined) return LEVEL_OF_TRANSACTIONS
    if (owner !== undefined) level = Math.max(level, LEVEL_OF_SECURITY)
  }
  for (const { result } of excluded) {
    if (result === "notInTransaction") return LEVEL_OF_TRANSACTIONS
    if (result === "mirrored" || result === "notNext") level = Math.max(level, LEVEL_OF_COPIES)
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
