/** How the status shows the lag of a consumer group or a share group [pure]. core/groups/coordinator/group-lag.ts computes it. */
import { countText } from "#core/model/text/formatting.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Condition, isBehind, type Pace, urgencyOf } from "#core/groups/rules/pace.ts"
import { type Cell, type Content, exactText, UNKNOWN } from "./cell.ts"
import { type Block, note, sortedBy } from "./view.ts"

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

export interface PartitionLagFields extends LagFields {
  readonly topic: string
  readonly partition: number
  /** The high watermark. */
  readonly endOffset: number
  readonly lag: number
  /** Absent if the group has no members, or has not been observed. */
  readonly pace?: Pace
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

export interface GroupClient {
  readonly clientId: string
  readonly host: string
}

export const clientText = ({ clientId, host }: GroupClient): string => `${clientId || "no client id"} (${host})`

/** Kafka puts a slash before the address. */
export const hostOf = (clientHost: string): string => clientHost.replace(/^\//, "")

const CONDITION_CELLS: Readonly<Record<Condition | Pace, Cell & { readonly hint: string }>> = {
  stalled: { text: "stalled", tone: "bad", hint: "Records are waiting, but the offset does not advance." },
  slow: { text: "slow", tone: "warning", hint: "The offset advances, but a backlog remains." },
  rebalancing: { text: "rebalancing", tone: "warning", hint: "Partitions are being assigned to the members." },
  "keeping-up": { text: "keeping up", tone: "good", hint: "New records are consumed soon after they are written." },
  "caught-up": { text: "caught up", tone: "good", hint: "No record is waiting." },
  "no-members": {
    text: "no members",
    tone: "unknown",
    hint: "No consumer is running, unless it assigns partitions itself."
  },
  unsubscribed: { text: "unsubscribed", tone: "quiet", hint: "The members no longer consume this topic." },
  unknown: { ...UNKNOWN, hint: "The offsets have not been observed for long enough, or cannot be read." }
}

export const conditionCell = (condition: Condition | Pace = "unknown"): Cell & { readonly hint: string } =>
  CONDITION_CELLS[condition]

/** Explains a group's condition and its lag, and says how to find the cause of a problem. */
export const conditionNotes = (group: Lagging): ReadonlyArray<Block> => [
  note(undefined, conditionCell(group.condition).hint, ...lagNotes(group)),
  note("Next", ...(isBehind(group.condition) ? NEXT_STEP : []))
]

const NEXT_STEP: ReadonlyArray<Content> = [
  "this command names the clients, and shows how to see and skip the record that the group has reached.",
  { text: "meridian group describe GROUP", tone: "command" }
]

interface Lagging extends LagFields {
  readonly condition?: Condition
  readonly pace?: Pace
}

/** Puts the worst lag first. Rows that keep up are sorted by name, because they would swap places every second. */
export const worstFirst = <Item extends Lagging>(
  items: Shortened<Item>,
  keyOf: (item: Item) => string
): Shortened<Item> => {
  const rankOf = ({ lag, missedRecords = 0, pace, condition }: Item): number =>
    (condition ?? pace) === "keeping-up" ? 0.5 : urgencyOf(pace, (lag ?? -1) + missedRecords)
  return { ...items, shown: sortedBy(items, keyOf).shown.toSorted((left, right) => rankOf(right) - rankOf(left)) }
}
