/** How the status shows the lag of a consumer group or a share group [pure]. core/groups/coordinator/group-lag.ts computes it. */
import { countText } from "#core/model/text/formatting.ts"
import { type Cell, exactText, UNKNOWN } from "./cell.ts"

/** The optional fields are absent if they would be 0 or false. */
export interface LagFields {
  /** The records that the group has not consumed, and can still read. Null if no partition of the group is known. */
  readonly lag: number | null
  /** The records that were deleted before the group had consumed them. */
  readonly missedRecords?: number
  /** The part of `lag` in partitions in which the group has no offset. A consumer that starts at the end skips it. */
  readonly uncommittedRecords?: number
  /** The group may also consume records that `lag` omits. */
  readonly isLagLowerBound?: true
}

/** The offset of a partition in which the group has none, as in Kafka. */
export const offsetText = (offset: number): string => (offset < 0 ? "none" : exactText(offset))

export const lagFieldsOf = (given: {
  readonly lag: number
  readonly missed: number
  readonly uncommitted?: number
  readonly isLowerBound?: boolean
}): LagFields & { readonly lag: number } => ({
  lag: given.lag,
  ...(given.missed > 0 && { missedRecords: given.missed }),
  ...((given.uncommitted ?? 0) > 0 && { uncommittedRecords: given.uncommitted! }),
  ...(given.isLowerBound === true && { isLagLowerBound: true })
})

export const lagCell = (fields: LagFields, textOf: (count: number) => string = countText): Cell => {
  const { lag, missedRecords, uncommittedRecords, isLagLowerBound } = fields
  if (lag === null) return { ...UNKNOWN, hint: NO_PARTITIONS }
  const bound = uncommittedRecords ? (isLagLowerBound ? "about " : "up to ") : isLagLowerBound ? "at least " : ""
  return {
    text: `${bound}${textOf(lag)}`,
    hint: lagNotes(fields).join(" ") || exactText(lag),
    ...(missedRecords !== undefined && { tone: "warning", detail: `missed ${textOf(missedRecords)}` })
  }
}

const NO_PARTITIONS = "This group has no offsets, and is not known to consume an existing topic."

/** Explains the lag's qualifications. */
export const lagNotes = ({
  lag,
  missedRecords,
  uncommittedRecords,
  isLagLowerBound
}: LagFields): ReadonlyArray<string> =>
  [
    lag === null && NO_PARTITIONS,
    uncommittedRecords &&
      `Records in partitions in which the group has no offset: ${exactText(uncommittedRecords)}. A consumer that starts at the end skips them.`,
    missedRecords && `Records that were deleted before the group consumed them: ${exactText(missedRecords)}.`,
    isLagLowerBound && "The group may also consume partitions in which it has no offset, and which are not counted."
  ].filter((text) => typeof text === "string")
