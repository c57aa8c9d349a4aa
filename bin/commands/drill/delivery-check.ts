/**
 * Compares the records that were acknowledged to the producers with the records that each consumer read [pure].
 *
 * Each producer numbers its records from 0 in each partition. We call that sequence a *stream*. Every consumer must
 * read every acknowledged record exactly once and in order. An unacknowledged record may be present or absent, but must
 * not appear twice.
 */
import { type Mutable } from "effect/Types"
import { assert } from "#core/model/assert.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"

export interface StreamName {
  readonly producer: string
  readonly partition: number
}

export interface WrongRecord extends StreamName {
  readonly problem: "lost" | "doubled" | "out of order" | "unknown"
  readonly consumer: string
  readonly number: number
}

/** Counts of wrong records. An `unknown` record was read although no producer sent it. */
type WrongCounts = Readonly<Record<"lost" | "doubled" | "outOfOrder" | "unknown", number>>

export interface ConsumerResult extends WrongCounts {
  readonly consumer: string
  readonly read: number
}

/** A record counts once if it is wrong for at least one consumer. Only `unknown` is the sum over all consumers. */
export interface DeliveryResult extends WrongCounts {
  readonly sent: number
  readonly acknowledged: number
  readonly consumers: ReadonlyArray<ConsumerResult>
  /** The first few lost, duplicated, reordered or unknown records. */
  readonly examples: ReadonlyArray<WrongRecord>
}

const SENT = 1
const ACKNOWLEDGED = 2
const LOST = 4
const DOUBLED = 8
const OUT_OF_ORDER = 16

interface Stream {
  readonly name: StreamName
  /** The flags of each record. */
  states: Uint8Array
  sent: number
  acknowledged: number
  /** For each consumer, one byte per record, which is 1 once it has been read, and the highest number read so far. */
  readonly reads: Map<string, { seen: Uint8Array; highest: number }>
}

export class DeliveryCheck {
  readonly #streams = new Map<string, Stream>()
  readonly #consumers = new Map<string, Mutable<ConsumerResult>>()
  readonly #examplesMax: number
  readonly #examples: Array<WrongRecord> = []

  constructor(options: {
    readonly producers: ReadonlyArray<string>
    readonly consumers: ReadonlyArray<string>
    readonly partitions: number
    readonly examplesMax: number
  }) {
    this.#examplesMax = options.examplesMax
    for (const producer of options.producers) {
      for (let partition = 0; partition < options.partitions; partition++) {
        const name = { producer, partition }
        this.#streams.set(keyOf(name), { name, states: NONE, sent: 0, acknowledged: 0, reads: new Map() })
      }
    }
    for (const consumer of options.consumers)
      this.#consumers.set(consumer, { consumer, read: 0, lost: 0, doubled: 0, outOfOrder: 0, unknown: 0 })
  }

  /** Counts the acknowledged records of one producer, or of all producers if none is given. */
  acknowledged(producer?: string): number {
    const streams = [...this.#streams.values()].filter(({ name }) => (producer ?? name.producer) === name.producer)
    return sumOf(streams, ({ acknowledged }) => acknowledged)
  }

  /**
   * Registers `count` new records and returns the number of the first. Call this before sending them, because a
   * consumer may read a record before the producer receives the response.
   */
  sent(name: StreamName, count: number): number {
    const stream = this.#streamOf(name)
    const first = stream.sent
    stream.sent += count
    stream.states = withCapacity(stream.states, stream.sent).fill(SENT, first, stream.sent)
    return first
  }

  acknowledge(name: StreamName, first: number, count: number): void {
    const stream = this.#streamOf(name)
    const { states } = stream
    for (let number = first; number < first + count; number++) {
      assert((states[number]! & (SENT | ACKNOWLEDGED)) === SENT, "a record is acknowledged once, after it was sent")
      states[number]! |= ACKNOWLEDGED
    }
    stream.acknowledged += count
  }

  /** Registers a record that a consumer read. `name` and `number` come from the record itself. */
  read(consumer: string, name: StreamName, number: number): void {
    const counts = this.#consumers.get(consumer)
    assert(counts !== undefined, `no consumer ${consumer}`)
    counts.read += 1
    const stream = this.#streams.get(keyOf(name))
    if (stream === undefined || !(number >= 0 && number < stream.sent)) {
      counts.unknown += 1
      return this.#note({ problem: "unknown", consumer, ...name, number })
    }
    const reads = stream.reads.getOrInsert(consumer, { seen: NONE, highest: -1 })
    reads.seen = withCapacity(reads.seen, number + 1)
    if (number <= reads.highest) {
      const isDoubled = reads.seen[number] === 1
      counts[isDoubled ? "doubled" : "outOfOrder"] += 1
      stream.states[number]! |= isDoubled ? DOUBLED : OUT_OF_ORDER
      this.#note({ problem: isDoubled ? "doubled" : "out of order", consumer, ...name, number })
    }
    reads.seen[number] = 1
    reads.highest = Math.max(reads.highest, number)
  }

  /** Computes the result. Call this after all consumers have read to the end. */
  result(): DeliveryResult {
    const streams = [...this.#streams.values()]
    const consumers = Array.from(this.#consumers, ([name, counts]) => ({ ...counts, lost: this.#findLost(name) }))
    const countOf = (flag: number): number =>
      sumOf(streams, ({ states }) => states.reduce((count, state) => count + Number((state & flag) !== 0), 0))
    return {
      sent: sumOf(streams, ({ sent }) => sent),
      acknowledged: this.acknowledged(),
      lost: countOf(LOST),
      doubled: countOf(DOUBLED),
      outOfOrder: countOf(OUT_OF_ORDER),
      unknown: sumOf(consumers, ({ unknown }) => unknown),
      consumers,
      examples: this.#examples
    }
  }

  #findLost(consumer: string): number {
    let lost = 0
    for (const { name, states, sent, reads } of this.#streams.values()) {
      const seen = reads.get(consumer)?.seen ?? NONE
      for (let number = 0; number < sent; number++) {
        if ((states[number]! & ACKNOWLEDGED) === 0 || seen[number] === 1) continue
        lost += 1
        states[number]! |= LOST
        this.#note({ problem: "lost", consumer, ...name, number })
      }
    }
    return lost
  }

  #note(wrong: WrongRecord): void {
    if (this.#examples.length < this.#examplesMax) this.#examples.push(wrong)
  }

  #streamOf(name: StreamName): Stream {
    const stream = this.#streams.get(keyOf(name))
    assert(stream !== undefined, `no stream ${keyOf(name)}`)
    return stream
  }
}

const NONE = new Uint8Array(0)

const keyOf = ({ producer, partition }: StreamName): string => `${partition} ${producer}`

const FIRST_BYTES = 1_024

/** Returns `bytes` if it has room for `length` bytes, and otherwise a copy of at least twice the size. */
export const withCapacity = (bytes: Uint8Array, length: number): Uint8Array => {
  if (length <= bytes.length) return bytes
  const larger = new Uint8Array(Math.max(FIRST_BYTES, length, bytes.length * 2))
  larger.set(bytes)
  return larger
}
