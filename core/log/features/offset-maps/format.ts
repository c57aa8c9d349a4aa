/**
 * The commands and effects that maintain the offset maps of mirrors (offset-maps.ts) [pure]. See
 * docs/internals/decisions/0045-reverse-feed.md.
 */
import { assert, assertCount } from "#core/model/assert.ts"
import { type Field, number, record } from "../../format/field.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type CarryStep } from "#core/log/format/run.ts"

/** Pairs of an offset and the corresponding source offset, flattened to save memory. Neither offset ever decreases. */
export type Jumps = ReadonlyArray<number>

/** The database holds the pages of a partition's offset map from `firstPage` up to `nextPage`. */
export interface PagedRange extends TopicPartition {
  readonly firstPage: number
  readonly nextPage: number
}

/** Drops jumps from the log state, after they were written to pages. Page numbers only move forward. */
export interface PageJumps {
  readonly kind: "page-jumps"
  readonly ranges: ReadonlyArray<PagedRange>
}

/** Identifies one commit of a group's offset. */
export interface FedOffset extends TopicPartition {
  readonly offset: number
  readonly committedAtMs: number
}

/**
 * Marks committed offsets as copied (core/model/copied-offset.ts), because the source has received them. The sequencer
 * skips an offset that a client has committed again since.
 */
export interface MarkFedOffsets {
  readonly kind: "mark-fed-offsets"
  readonly groups: ReadonlyArray<{ readonly groupId: string; readonly offsets: ReadonlyArray<FedOffset> }>
}

/** A step without records to carry over. A step with records is part of their run (`RunSummary.carried`). */
export interface SkipLateRecords extends TopicPartition {
  readonly kind: "skip-late-records"
  readonly step: CarryStep
}

export interface JumpsPaged {
  readonly kind: "jumps-paged"
  readonly ranges: ReadonlyArray<PagedRange>
}

export interface LateRecordsCarried extends TopicPartition {
  readonly kind: "late-records-carried"
  readonly step: CarryStep
  /** The offset after the carried records in this cluster, or 0 if the step had none. */
  readonly endOffset: number
}

/** A count, followed by the distance of each offset from the same offset of the previous jump. */
export const jumpsField: Field<Jumps> = {
  write: (writer, jumps) => {
    writer.varint(jumps.length / 2)
    for (const [index, offset] of jumps.entries()) writer.varint(offset - (jumps[index - 2] ?? 0))
  },
  read: (reader) => {
    const jumps: Array<number> = []
    for (let left = 2 * reader.count("jumps", 2); left > 0; left -= 1) {
      jumps.push((jumps.at(-2) ?? 0) + reader.varint("jump"))
    }
    return jumps
  }
}

export const carryStepField = record<CarryStep>({
  afterOffset: number("end of the previous step"),
  fromOffset: number("step's first offset"),
  nextOffset: number("step's next offset")
})

/** An upper bound for one encoded item of a command: a topic id and four numbers. */
export const ITEM_BYTES_MAX = 48
export const CARRY_STEP_BYTES_MAX = 2 * ITEM_BYTES_MAX

export const assertCarryStep = ({ afterOffset, fromOffset, nextOffset }: CarryStep): void => {
  for (const offset of [afterOffset, fromOffset, nextOffset]) assertCount(offset, "the offset of a carry-over")
  assert(afterOffset <= fromOffset && fromOffset < nextOffset, "a step of a carry-over must move forward")
}
