/**
 * Compares the two logs of one partition whenever one of them grows, a producer gets a response, or the owner changes.
 *
 * The checker knows neither the product's producer ids nor its offset map. It recognizes records by their values, and
 * the writers at the source by their client ids.
 *
 *     the source   d d f f | f . e e e | d f       d: direct   f: forwarded   e: fed
 *     Meridian     c c c c | o o m o   | c c       c: copied   o: own         m: marker
 *                  promotion           rollback    The third `f` is late: its producer has retried it in Meridian.
 */
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { CheckFailed, type CheckName } from "../engine/check-failed.ts"
import { type SourceBatch, type SourceLog } from "../outside/source/source-log.ts"
import { type Entry, Ledger, type Origin } from "./ledger.ts"
import { type FeedProgress } from "#core/log/features/feeds/feed-progress.ts"

export type Side = "source" | "meridian"

/** What a pair needs to know about its topic. */
export interface PairTopic {
  readonly owner: Side
  readonly promotedAtMs: number
  readonly count: (path: string) => void
  /** Returns undefined for a partition that was added in Meridian, until the feed has added it at the source. */
  readonly sourceLogOf: (partition: number) => SourceLog | undefined
}

export class PartitionPair {
  readonly partition: number
  readonly source: Ledger
  readonly meridian: Ledger
  /** The names of the records whose producers were told that they are stored. */
  readonly acknowledged = new Set<string>()
  readonly #topic: PairTopic
  /** The batches of the source that its ledger has. */
  readonly #sourceBatches = new Map<number, SourceBatch>()
  readonly #offsetsInMeridian = new Map<string, number>()
  /** The next offset of the source that the mirror must copy. */
  #copyOffset = 0
  /** The feed has passed all of Meridian's offsets below this one. */
  #feedOffset = 0
  /** The source's offsets of the records that were acknowledged through Meridian before they were copied. */
  readonly #promisedOffsets = new Set<number>()

  constructor(topic: PairTopic, name: string, partition: number) {
    this.#topic = topic
    this.partition = partition
    this.source = new Ledger(`${name}/${partition} at the source`)
    this.meridian = new Ledger(`${name}/${partition}`)
  }

  /**
   * Whether the source has records that arrived too late, so that the two clusters differ in more than their offsets.
   */
  get hasLateRecords(): boolean {
    return this.source.entries.some((entry) => entry.isStale || this.isLate(entry))
  }

  /** The mirror has nothing left to copy below this offset of the source. */
  get settledOffset(): number {
    return this.#topic.owner === "source" ? this.#copyOffset : this.source.endOffset
  }

  /** Returns whether an entry of the source was written after a promotion, by anyone but the feed. */
  isLate({ origin, isCopied, offset }: Entry): boolean {
    if (origin !== "direct" && origin !== "forwarded") return false
    return !isCopied && (this.#topic.owner === "meridian" || offset < this.#copyOffset)
  }

  /** Returns whether the entry may repeat a record, because its producer has retried it in Meridian. */
  isLeftover(entry: Entry): boolean {
    return entry.isStale || (entry.origin === "forwarded" && this.isLate(entry))
  }

  /** Returns whether the entry is the copy of an aborted record. Meridian may not have its marker yet. */
  isAbortedAtSource({ origin, name }: Entry): boolean {
    return origin === "copied" && this.source.entries.some((each) => each.name === name && !this.source.isVisible(each))
  }

  /** Describes what one cluster has and the other does not have yet. */
  missing(): ReadonlyArray<string> {
    const { meridian, source } = this
    const lacks = {
      "the end of a transaction": meridian.stableOffset < meridian.endOffset,
      "a copy": this.#topic.owner === "source" && this.#copyOffset < source.endOffset,
      "a fed record": this.#firstUnfed() !== undefined,
      "a carry-over": this.#firstUncarried() !== undefined,
      "a replication": source.endOffset < (this.#topic.sourceLogOf(this.partition)?.nextOffset ?? 0)
    }
    return Object.entries(lacks).flatMap(([what, isLacking]) => (isLacking ? `${meridian.name} lacks ${what}` : []))
  }

  // --- The logs grow ---

  /** Reads the batches that the source has replicated since the last call. */
  readSource(): void {
    const log = this.#topic.sourceLogOf(this.partition)
    for (const batch of log?.batches.slice(this.#sourceBatches.size) ?? []) {
      if (batch.nextOffset > log!.highWatermark) return
      this.#sourceBatches.set(batch.baseOffset, batch)
      const origin = originOf(batch)
      this.#topic.count(`batches ${origin}`)
      for (const entry of this.source.add(batch.bytes, origin)) if (origin === "fed") this.#checkFed(entry)
    }
  }

  #checkFed(fed: Entry): void {
    const expected = this.#firstUnfed()
    const facts = { fed, expected }
    if (this.#topic.owner === "source") throw this.#failed("one-writer", "the feed writes to a mirrored topic", facts)
    if (expected?.name !== fed.name || expected.offset >= this.meridian.stableOffset) {
      throw this.#failed("fed", "a fed record is not the next committed record in Meridian", facts)
    }
    if (expected.timestampMs !== fed.timestampMs) throw this.#failed("fed", "a fed record has changed", facts)
    this.#feedOffset = expected.offset + 1
  }

  addCopy(batch: Buffer): void {
    const original = this.#sourceBatches.get(this.#copyOffset)
    const facts = { sourceOffset: this.#copyOffset, offset: this.meridian.endOffset }
    if (this.#topic.owner !== "source") throw this.#failed("one-writer", "the mirror writes to a promoted topic", facts)
    if (original !== undefined && batchHeader.recordCount(batch, 0) === 0) return this.#addOmitted(original)
    if (original?.bytes.subarray(batchHeader.AT_MAGIC).equals(batch.subarray(batchHeader.AT_MAGIC)) !== true) {
      throw this.#failed("copied", "a copied batch is not the next batch of the source", facts)
    }
    for (const entry of this.meridian.add(batch, "copied")) {
      const atSource = this.source.entries[this.#copyOffset++]!
      atSource.isCopied = true
      atSource.isStale = entry.isStale = batchHeader.producerId(batch, 0) < 0 && this.#mayBeStale(atSource)
      if (!entry.isStale) this.#checkOnce(entry)
    }
  }

  #addOmitted({ baseOffset, nextOffset }: SourceBatch): void {
    for (const entry of this.source.entries.slice(baseOffset, nextOffset)) {
      if (!this.#mayBeStale(entry) || this.#promisedOffsets.has(entry.offset)) {
        throw this.#failed("copied", "the mirror omits a record that is not a stale write", { entry })
      }
      entry.isCopied = entry.isStale = true
      this.meridian.omit()
      this.#topic.count("forwarded records that have outlived a promotion and a rollback")
    }
    this.#copyOffset = nextOffset
  }

  #mayBeStale({ origin, timestampMs }: Entry): boolean {
    return origin === "forwarded" && timestampMs < this.#topic.promotedAtMs
  }

  /** Adds a batch that the mirror did not copy. Only carried records have headers. */
  addOwn(batch: Buffer): void {
    const facts = { offset: this.meridian.endOffset }
    if (this.#topic.owner === "source") throw this.#failed("one-writer", "Meridian accepts a mirrored write", facts)
    const cursor = new RecordCursor()
    cursor.open(batch, 0)
    const origin = cursor.next() && cursor.headerCount > 0 ? "carried" : "own"
    this.#topic.count(`batches ${origin}`)
    for (const entry of this.meridian.add(batch, origin)) {
      const isDirect = (each: Entry): boolean => each.name === entry.name && each.origin === "direct"
      const original = origin === "carried" ? this.source.entries.find(isDirect) : undefined
      if (origin === "carried" && !(original && this.isLate(original) && this.source.isVisible(original))) {
        throw this.#failed("fed", "a carried record is not a committed record of a late writer", { entry, original })
      }
      this.#checkOnce(entry)
    }
  }

  #checkOnce(entry: Entry): void {
    if (!this.meridian.isVisible(entry)) return
    const first = this.#offsetsInMeridian.get(entry.name)
    if (first !== undefined) throw this.#failed("doubled", "a record is in Meridian twice", { entry, first })
    this.#offsetsInMeridian.set(entry.name, entry.offset)
  }

  // --- Responses and reports ---

  /** Checks an offset that Meridian has returned to a producer. The record may still be on its way from the source. */
  checkOffset(name: string, offset: number): void {
    const { meridian, source } = this
    const sourceOffset = this.#copyOffset + offset - meridian.endOffset
    const isAhead = offset >= meridian.endOffset && this.#topic.owner === "source"
    const found = isAhead ? source.entries[sourceOffset] : meridian.entries[offset]
    if (found?.name !== name) {
      throw this.#failed("both-logs", "an acknowledged record is not at its offset", { name, offset, found })
    }
    if (isAhead) this.#promisedOffsets.add(sourceOffset)
  }

  hasAccepted(name: string): boolean {
    return this.#offsetsInMeridian.has(name)
  }

  checkLogStart(logStartOffset: number): void {
    const unfed = this.#firstUnfed()
    if (logStartOffset <= (unfed?.offset ?? this.meridian.endOffset)) return
    throw this.#failed("fed", "Meridian deletes a record that the source lacks", { logStartOffset, unfed })
  }

  /** The simulated source neither loses nor refuses anything for good, so only foreign records may stop a feed. */
  checkProgress(progress: FeedProgress): void {
    const { offset, stop, foreign } = progress
    if (offset > (this.#firstUnfed()?.offset ?? Infinity)) {
      throw this.#failed("fed", "the feed's progress includes a record that the source lacks", { progress })
    }
    const offsets = foreign.flatMap(({ sourceOffset, count }) =>
      Array.from({ length: count }, (_, n) => sourceOffset + n)
    )
    const isLateAt = (at: number): boolean => at < this.source.endOffset && this.isLate(this.source.entries[at]!)
    if (offsets.every(isLateAt) && (stop === undefined || (stop.kind === "foreign" && offsets.length > 0))) return
    throw this.#failed("feed-stop", "the feed stops without a cause", { progress })
  }

  // --- The owner changes ---

  promote(): void {
    const lost = this.source.entries.slice(this.#copyOffset).find(({ offset }) => this.#promisedOffsets.has(offset))
    if (lost === undefined) return
    throw this.#failed("both-logs", "a promotion leaves an acknowledged record behind", { lost })
  }

  /** `shift` is the difference between the offsets of the two clusters that the rollback claims. */
  rollBack(shift: number): void {
    const { meridian, source } = this
    const resumedOffset = meridian.endOffset - shift
    const facts = { shift, unfed: this.#firstUnfed(), uncarried: this.#firstUncarried(resumedOffset) }
    if (facts.unfed !== undefined || facts.uncarried !== undefined || meridian.stableOffset < meridian.endOffset) {
      throw this.#failed("both-logs", "a rollback completes while one cluster lacks a record", facts)
    }
    const isInMeridian = ({ origin, isCopied, name }: Entry): boolean =>
      origin === "fed" || isCopied || (origin === "direct" && this.hasAccepted(name))
    if (resumedOffset > source.endOffset || source.entries.slice(resumedOffset).some(isInMeridian)) {
      throw this.#failed("both-logs", "a rollback resumes the mirror at a wrong offset", facts)
    }
    this.#topic.count(shift === 0 ? "partitions rolled back at the same offset" : "partitions rolled back with a shift")
    this.#copyOffset = resumedOffset
  }

  #firstUnfed(): Entry | undefined {
    return this.meridian.visible(this.#feedOffset).find(({ origin }) => origin === "own")
  }

  #firstUncarried(endOffset = this.source.endOffset): Entry | undefined {
    return this.source
      .visible(0, endOffset)
      .find((entry) => entry.origin === "direct" && this.isLate(entry) && !this.hasAccepted(entry.name))
  }

  #failed(check: CheckName, message: string, facts: object): CheckFailed {
    return new CheckFailed(check, message, { partition: this.meridian.name, ...facts })
  }
}

const originOf = ({ clientId }: SourceBatch): Origin => {
  if (clientId === undefined) return "direct"
  return clientId.endsWith("-feed") ? "fed" : "forwarded"
}
