/**
 * Compares the committed output of an exactly-once application with its input, record by record.
 *
 * The position of a record in its partition determines the value that it must have. A lost record, a duplicate, an
 * aborted record and a wrong state all make a value differ from the expected one.
 */
import { type Application } from "../../peers/exactly-once/applications.ts"

export const PARTITIONS = 3

export interface OutputRecord {
  readonly partition: number
  readonly offset: number
  readonly value: string
}

export class OutputCheck {
  /** The number of records that have been read from each partition. */
  readonly counts: number[] = Array.from({ length: PARTITIONS }, () => 0)
  /** A description of the first wrong record. */
  problem: string | undefined
  readonly #kind: Application["kind"]

  constructor(kind: Application["kind"]) {
    this.#kind = kind
  }

  add({ partition, offset, value }: OutputRecord): void {
    const index = this.counts[partition]!++
    const number = partition + index * PARTITIONS
    const expected = this.#kind === "counter" ? `${number} ${index + 1}` : String(number)
    if (value === expected) return
    this.problem ??= `partition ${partition} has "${value}" at offset ${offset}, instead of "${expected}"`
  }

  /** Returns whether the output for the first `count` input records is complete. */
  covers(count: number): boolean {
    return this.counts.every((own, partition) => partition + own * PARTITIONS >= count)
  }
}
