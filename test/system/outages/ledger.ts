/**
 * The safety checks of the outage test. They compare what a producer was told with what consumers read.
 *
 * A producer writes the numbers 0, 1, 2, … and each number goes to every partition of its topic. A transactional
 * producer writes one number in each transaction, and also commits that number as a consumer offset.
 */

export const PARTITIONS = Array.from({ length: 12 }, (_, partition) => partition)

/**
 * `aborted`: the application never requested a commit. `unknown`: the write or the commit returned an error, or did not
 * return.
 */
export type Outcome = "acknowledged" | "aborted" | "unknown"

export interface Ledger {
  readonly guarantee: "at least once" | "idempotent" | "transactional"
  /** The outcome of each write, indexed by the number that was written. */
  readonly outcomes: Outcome[]
  /** For each finished transaction, whether the group had the transaction's offset afterwards. */
  readonly hasOffset: Map<number, boolean>
}

export interface NumberRecord {
  readonly partition: number
  readonly offset: number
  readonly number: number
}

/** Returns the violations in a topic's committed records, which are in the order of their offsets. */
export function checkTopic({ guarantee, outcomes, hasOffset }: Ledger, records: readonly NumberRecord[]): string[] {
  const problems = outcomes.includes("acknowledged") ? [] : ["nothing was acknowledged"]
  const partitionsOf = outcomes.map(() => new Set<number>())
  const lastAcknowledged = new Map<number, number>()
  for (const { partition, number } of records) {
    const partitions = partitionsOf[number]
    if (partitions === undefined) problems.push(`${number} was never written`)
    else if (guarantee !== "at least once") {
      if (partitions.has(partition)) problems.push(`${number} is duplicated in partition ${partition}`)
      else if (outcomes[number] === "acknowledged") {
        if (number < (lastAcknowledged.get(partition) ?? 0))
          problems.push(`${number} is out of order in partition ${partition}`)
        lastAcknowledged.set(partition, number)
      }
    }
    partitions?.add(partition)
  }
  for (const [number, outcome] of outcomes.entries()) {
    const { size } = partitionsOf[number]!
    const [isVisible, isComplete] = [size > 0, size === PARTITIONS.length]
    const where = `in ${size} of ${PARTITIONS.length} partitions`
    if (outcome === "acknowledged" && !isComplete) problems.push(`${number} was acknowledged, but is ${where}`)
    else if (outcome === "aborted" && isVisible) problems.push(`${number} was aborted, but is ${where}`)
    else if (guarantee === "transactional" && isVisible && !isComplete)
      problems.push(`${number} is torn: it is ${where}`)
    if (hasOffset.get(number) === !isVisible)
      problems.push(`${number} is ${where}, but its offset is ${isVisible ? "missing" : "committed"}`)
  }
  return problems
}

/**
 * Returns the differences between a topic and what a consumer has read. A group may read a record again after a
 * rebalance.
 */
export function checkReads(records: readonly NumberRecord[], reads: readonly NumberRecord[]): string[] {
  const describe = ({ number, partition, offset }: NumberRecord): string =>
    `${number} at offset ${offset} of partition ${partition}`
  const [stored, read] = [new Set(records.map(describe)), new Set(reads.map(describe))]
  return [
    ...[...read].filter((record) => !stored.has(record)).map((record) => `read ${record}, which is not committed`),
    ...[...stored].filter((record) => !read.has(record)).map((record) => `never read ${record}`)
  ]
}
