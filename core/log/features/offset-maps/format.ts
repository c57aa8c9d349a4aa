/**
 * The commands and effects that maintain the offset maps of mirrors (offset-maps.ts), and their encoding [pure].
 * They require format level 5. See docs/internals/decisions/0045-reverse-feed.md, and entry.ts for the notation.
 *
 *     page-jumps, jumps-paged  [topic id (16 bytes), partition, first page, next page]
 *     mark-fed-offsets         [group id, [topic id (16 bytes), partition, offset, commit time]]
 *     skip-late-records        topic id (16 bytes), partition, step
 *     late-records-carried     topic id (16 bytes), partition, step, end offset
 *     step                     source offset before, first source offset, next source offset
 *     jumps                    [offset - previous offset, source offset - previous source offset]
 */
import { assert, assertCount } from "#core/model/assert.ts"
import { isUuid, type Uuid } from "#core/model/uuid.ts"
import { type Field, list, number, oneOf, record, text, uuid } from "../../format/field.ts"

interface Place {
  readonly topicId: Uuid
  readonly partition: number
}

/** Pairs of an offset and the corresponding source offset, flattened to save memory. Neither offset ever decreases. */
export type Jumps = ReadonlyArray<number>

/** The database holds the pages of a partition's offset map from `firstPage` up to `nextPage`. */
export interface PagedRange extends Place {
  readonly firstPage: number
  readonly nextPage: number
}

/** Drops jumps from the log state, after they were written to pages. Page numbers only move forward. */
export interface PageJumps {
  readonly kind: "page-jumps"
  readonly ranges: ReadonlyArray<PagedRange>
}

/** Identifies one commit of a group's offset. */
export interface FedOffset extends Place {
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

/** One step of a carry-over, which handles a range of the source's offsets. */
export interface CarryStep {
  /** The step is refused unless the previous step ended at this source offset. It is 0 for the first step. */
  readonly afterOffset: number
  readonly fromOffset: number
  readonly nextOffset: number
}

/** A step without records to carry over. A step with records is part of their run (`RunSummary.carried`). */
export interface SkipLateRecords extends Place {
  readonly kind: "skip-late-records"
  readonly step: CarryStep
}

export type OffsetMapCommand = PageJumps | MarkFedOffsets | SkipLateRecords

export interface OffsetMapResults {
  readonly "page-jumps": { readonly result: "done" }
  readonly "mark-fed-offsets": { readonly result: "done" }
  readonly "skip-late-records": { readonly result: "skipped" | "notNext" }
}

export interface JumpsPaged {
  readonly kind: "jumps-paged"
  readonly ranges: ReadonlyArray<PagedRange>
}

export interface LateRecordsCarried extends Place {
  readonly kind: "late-records-carried"
  readonly step: CarryStep
  /** The offset after the carried records in this cluster, or 0 if the step had none. */
  readonly endOffset: number
}

export type OffsetMapEffect = JumpsPaged | LateRecordsCarried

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

const place = { topicId: uuid("topic id"), partition: number("partition") }

export const PAGED_RANGE_FIELDS = { ...place, firstPage: number("first page"), nextPage: number("next page") }

export const carryStepField = record<CarryStep>({
  afterOffset: number("end of the previous step"),
  fromOffset: number("step's first offset"),
  nextOffset: number("step's next offset")
})

const pagedRanges = record({ ranges: list("paged ranges", 19, record<PagedRange>(PAGED_RANGE_FIELDS)) })
const fedOffset = record<FedOffset>({ ...place, offset: number("offset"), committedAtMs: number("commit time") })
const done = record({ result: oneOf("result", ["done"] as const) })

export const OFFSET_MAP_COMMAND_FIELDS = {
  "page-jumps": pagedRanges,
  "mark-fed-offsets": record({
    groups: list("groups", 2, record({ groupId: text("group id"), offsets: list("offsets", 19, fedOffset) }))
  }),
  "skip-late-records": record({ ...place, step: carryStepField })
}

export const OFFSET_MAP_RESULT_FIELDS = {
  "page-jumps": done,
  "mark-fed-offsets": done,
  "skip-late-records": record({ result: oneOf("result", ["skipped", "notNext"] as const) })
}

export const OFFSET_MAP_EFFECT_FIELDS = {
  "jumps-paged": pagedRanges,
  "late-records-carried": record({ ...place, step: carryStepField, endOffset: number("end offset") })
}

/** An upper bound for one encoded item of a command: a topic id and four numbers. */
const ITEM_BYTES_MAX = 48
export const CARRY_STEP_BYTES_MAX = 2 * ITEM_BYTES_MAX

/** The effects of `mark-fed-offsets` repeat the offsets' metadata, so its sender limits the number of offsets. */
export const offsetMapBytesMax = (command: OffsetMapCommand): number => {
  if (command.kind === "skip-late-records") return CARRY_STEP_BYTES_MAX
  if (command.kind === "page-jumps") return ITEM_BYTES_MAX * (1 + command.ranges.length)
  return command.groups.reduce(
    (bytes, { groupId, offsets }) => bytes + 3 * groupId.length + ITEM_BYTES_MAX * (1 + offsets.length),
    ITEM_BYTES_MAX
  )
}

/** Throws AssertionFailed unless the command is well formed. */
export const assertOffsetMapCommand = (command: OffsetMapCommand): void => {
  if (command.kind === "page-jumps") return command.ranges.forEach(assertItem)
  if (command.kind === "mark-fed-offsets") return command.groups.flatMap(({ offsets }) => offsets).forEach(assertItem)
  assertItem({ topicId: command.topicId, partition: command.partition })
  assertCarryStep(command.step)
}

export const assertCarryStep = ({ afterOffset, fromOffset, nextOffset }: CarryStep): void => {
  for (const offset of [afterOffset, fromOffset, nextOffset]) assertCount(offset, "the offset of a carry-over")
  assert(afterOffset <= fromOffset && fromOffset < nextOffset, "a step of a carry-over must move forward")
}

const assertItem = ({ topicId, ...numbers }: Place): void => {
  assert(isUuid(topicId), "topicId must be a UUID")
  for (const [name, value] of Object.entries(numbers)) assertCount(value, name)
}
