/** Passes the responses that the producers of a migration get to the checkers of both logs. */
import { Acknowledgements } from "../checkers/acknowledgements.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Simulation } from "../simulation.ts"
import { nameText, type RecordName } from "../workload/payload.ts"
import { type Entry, type Ledger } from "./ledger.ts"
import { type MovedTopic } from "./moved-topic.ts"

interface Place {
  readonly topic: string
  readonly partition: number
}

export class Receipts extends Acknowledgements {
  readonly #topics: ReadonlyMap<string, MovedTopic>
  /** For each producer index, the application whose records must stay in order. A plain producer's retries need not. */
  readonly #applications: Array<string | undefined> = []

  constructor(simulation: Simulation, topics: ReadonlyMap<string, MovedTopic>) {
    super(() => simulation.truth, simulation.reads)
    this.#topics = topics
  }

  /** Returns the index for the records of a new producer. An application starts one whenever it moves. */
  newProducer(orderedAs: string | undefined): number {
    return this.#applications.push(orderedAs) - 1
  }

  override acknowledge(at: Place & { readonly baseOffset: number }, records: ReadonlyArray<RecordName>): void {
    const pair = this.#topics.get(at.topic)!.pairs[at.partition]!
    for (const [index, record] of records.entries()) pair.checkOffset(nameText(record), at.baseOffset + index)
    this.acknowledgeWithoutOffset(at, records)
  }

  override acknowledgeWithoutOffset({ topic, partition }: Place, records: ReadonlyArray<RecordName>): void {
    for (const record of records) this.#topics.get(topic)!.pairs[partition]!.acknowledged.add(nameText(record))
  }

  /**
   * Kafka's errors make no promise about an attempt, and a refused attempt may still be a late record at the source.
   */
  override refuse(): void {}

  /** An application's later producers have higher indexes, and each producer numbers its records. */
  checkOrder(ledger: Ledger, entries: ReadonlyArray<Entry>): void {
    const latest = new Map<string, { readonly entry: Entry; readonly rank: number }>()
    for (const entry of entries) {
      const [producer, number] = entry.name.split(/[:#]/).map(Number) as [number, number]
      const application = this.#applications[producer]
      if (application === undefined || this.strays.has(`${producer}:${number}`)) continue
      const [before, rank] = [latest.get(application), producer * 2 ** 32 + number]
      if (before !== undefined && rank <= before.rank) {
        const facts = { partition: ledger.name, entry, before: before.entry }
        throw new CheckFailed("order", "an application's records have changed their order", facts)
      }
      latest.set(application, { entry, rank })
    }
  }
}
