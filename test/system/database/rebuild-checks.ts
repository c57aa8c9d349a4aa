/** Compares a rebuilt log with what its clients were told [pure]. Each check returns the violations. */
import { PARTITIONS } from "../exactly-once/output-check.ts"
import { type NumberRecord } from "../outages/ledger.ts"
import { type Acknowledgement } from "../workload/numbered-records.ts"

/** `aborted`: the application never requested a commit. `unknown`: the commit returned an error. */
export type TransactionOutcome =
  | { readonly outcome: "aborted" | "unknown" }
  | { readonly outcome: "acknowledged"; readonly atMs: number }

/**
 * What has become of an acknowledged record:
 *
 * - `kept`: it has its acknowledged offset.
 * - `restored`: the salvage has given it a later offset.
 * - `refused`: only the export of `meridian metadata refused` has it.
 * - `abandoned`: `meridian region abandon` has listed its offset.
 */
export const FATES = ["kept", "restored", "refused", "abandoned", "lost"] as const
export type Fate = (typeof FATES)[number]

export interface RebuiltTopic {
  /** The committed records. Those of one partition are in the order of their offsets. */
  readonly records: readonly NumberRecord[]
  readonly refused: ReadonlySet<number>
  readonly isAbandoned: (record: NumberRecord) => boolean
}

const describe = ({ number, partition, offset }: NumberRecord): string => `${number} at ${partition}/${offset}`

/** Returns the fate of each acknowledged record. After a lost response, a client may report no offset. */
export function findFates(topic: RebuiltTopic, acknowledged: readonly Acknowledgement[]): Fate[] {
  const offsets = new Map(topic.records.map(({ number, offset }) => [number, offset]))
  return acknowledged.map((record): Fate => {
    const offset = offsets.get(record.number)
    if (offset !== undefined) return record.offset >= 0 && offset !== record.offset ? "restored" : "kept"
    if (topic.refused.has(record.number)) return "refused"
    return topic.isAbandoned(record) ? "abandoned" : "lost"
  })
}

/** A producer writes increasing numbers, so this finds a duplicate as well as a reordered record. */
export function checkOrder({ records }: RebuiltTopic): string[] {
  const last = new Map<number, number>()
  return records.flatMap((record) => {
    const before = last.get(record.partition) ?? -1
    last.set(record.partition, record.number)
    return record.number > before ? [] : [`${describe(record)} follows ${before}`]
  })
}

/** A transaction that was acknowledged at a time that `mayBeLost` can be missing, but only as a whole. */
export function checkTransactions(
  { records }: RebuiltTopic,
  transactions: readonly TransactionOutcome[],
  mayBeLost: (atMs: number) => boolean
): string[] {
  const parts = Map.groupBy(records, ({ number }) => number)
  return transactions.flatMap((transaction, number) => {
    const count = parts.get(number)?.length ?? 0
    const isRequired = transaction.outcome === "acknowledged" && !mayBeLost(transaction.atMs)
    const isValid = count === 0 ? !isRequired : count === PARTITIONS && transaction.outcome !== "aborted"
    return isValid
      ? []
      : [`the ${transaction.outcome} transaction ${number} is in ${count} of ${PARTITIONS} partitions`]
  })
}

/**
 * A consumer must have read every record of the log. It may have read others only if `mayLoseReads`, and only at offsets
 * that the log has not used again.
 */
export function checkReads(topic: RebuiltTopic, reads: readonly NumberRecord[], mayLoseReads: boolean): string[] {
  const [stored, read] = [new Set(topic.records.map(describe)), new Set(reads.map(describe))]
  const used = new Set(topic.records.map(({ partition, offset }) => `${partition}/${offset}`))
  const missing = reads.filter((record) => !stored.has(describe(record)) && !topic.isAbandoned(record))
  return [
    ...[...stored.difference(read)].map((record) => `never read ${record}`),
    ...missing
      .filter(({ partition, offset }) => !mayLoseReads || used.has(`${partition}/${offset}`))
      .map((record) => `read ${describe(record)}, which the log lacks`)
  ]
}
