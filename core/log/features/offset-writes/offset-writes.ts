/**
 * Lists the offsets that mirrors have sent to their source, and that may have overwritten a newer one there [pure]
 * (docs/internals/decisions/0027-mirrors.md).
 *
 * Kafka has no conditional write for the offsets of consumer groups or share groups, and a stored offset does not show who
 * wrote it. Only this list distinguishes a delayed write of the mirror from an operator's reset.
 *
 *     step       is noted                                       the source
 *     sending    before the request                             may store the offset at any time
 *     stored     after the response                             has stored it, and has replaced the earlier stored ones
 *     ended      after a refusal, or a check of the source      does not need a correction for this write
 */
import { PARTITION_FIELDS, partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { logLimits } from "#core/log/limits.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { list, number, oneOf, optional, record, text, uuid, type ValueOf } from "#core/log/format/field.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

export const OFFSET_WRITES_FORMAT = { level: 6 }

export const WRITE_STEPS = ["sending", "stored", "ended"] as const
export type WriteStep = (typeof WRITE_STEPS)[number]

export interface GroupPartition extends TopicPartition {
  readonly groupId: string
}

export const groupPartitionKeyOf = (place: GroupPartition): string => `${partitionKeyOf(place)}/${place.groupId}`

const WRITE_FIELDS = {
  groupId: text("group id"),
  ...PARTITION_FIELDS,
  /** The writes to different partitions may share an id. */
  writeId: uuid("write id"),
  sourceOffset: number("source offset")
}
const writeField = record(WRITE_FIELDS)
export type OffsetWrite = ValueOf<typeof writeField>

export const listedWriteField = record({
  ...WRITE_FIELDS,
  listedSeq: number("write's first entry"),
  listedAtMs: number("write's time"),
  /** It is undefined while the outcome is unknown. */
  storedSeq: optional("whether the write is stored", number("write's second entry"))
})
export type ListedWrite = ValueOf<typeof listedWriteField>

const STEP_FIELDS = { step: oneOf("step of offset writes", WRITE_STEPS), writes: list("offset writes", 35, writeField) }
export const writesStepField = record(STEP_FIELDS)
export const writesNotedField = record({ ...STEP_FIELDS, atMs: number("time") })
export type OffsetWritesNoted = Tagged<"offset-writes-noted", typeof writesNotedField>

export type OffsetWritesView = Pick<OffsetWrites, "at" | "has" | "copy">

export class OffsetWrites {
  readonly #byPlace = new BoundedMap<string, ReadonlyArray<ListedWrite>>(logLimits.offsetWritePlacesMax)

  /** Returns the writes to one partition of a group, oldest first. */
  at(place: GroupPartition): ReadonlyArray<ListedWrite> {
    return this.#byPlace.get(groupPartitionKeyOf(place)) ?? []
  }

  has(place: GroupPartition, sourceOffset: number): boolean {
    return this.at(place).some((write) => write.sourceOffset === sourceOffset)
  }

  apply({ step, writes, atMs }: Omit<OffsetWritesNoted, "kind">, seq: number): void {
    for (const write of writes) {
      const { groupId, topicId, partition, writeId, sourceOffset } = write
      const before = this.at(write)
      const known = before.find((each) => each.writeId === writeId)
      const others = before.filter((each) => each !== known)
      const added = { groupId, topicId, partition, writeId, sourceOffset, listedSeq: seq, listedAtMs: atMs }
      if (step === "ended") this.#set(write, others)
      else if (step === "sending") this.#set(write, known ? before : [...before, { ...added, storedSeq: undefined }])
      // A frozen sender may have sent the offset after its write had ended, so the write is listed again.
      else
        this.#set(write, [...others.filter((each) => !precedes(each, known)), { ...(known ?? added), storedSeq: seq }])
    }
    // No mirror ends the writes of a group or topic that it no longer syncs.
    for (const [key, listed] of this.#byPlace) {
      if (listed.at(-1)!.listedAtMs + logLimits.offsetWriteKeptMs > atMs) break
      this.#byPlace.delete(key)
    }
  }

  /** Returns a list that later entries do not change. */
  copy(): OffsetWrites {
    const copy = new OffsetWrites()
    for (const [key, writes] of this.#byPlace) copy.#byPlace.set(key, writes)
    return copy
  }

  capture(): ReadonlyArray<ListedWrite> {
    return [...this.#byPlace.values()].flat()
  }

  replaceWith(writes: ReadonlyArray<ListedWrite>): void {
    this.#byPlace.clear()
    for (const [key, some] of Map.groupBy(writes, groupPartitionKeyOf)) this.#byPlace.set(key, some)
  }

  #set(place: GroupPartition, writes: ReadonlyArray<ListedWrite>): void {
    const key = groupPartitionKeyOf(place)
    if (writes.length === 0) this.#byPlace.delete(key)
    else this.#byPlace.set(key, writes.slice(-logLimits.offsetWritesPerPlaceMax))
  }
}

/** Returns whether the source had stored one write before the other was sent. */
const precedes = ({ storedSeq = Infinity }: ListedWrite, later: ListedWrite | undefined): boolean =>
  later !== undefined && storedSeq <= later.listedSeq
