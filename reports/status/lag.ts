/** How the status shows the lag of a consumer group or a share group [pure]. core/groups/coordinator/group-lag.ts computes it. */
import { countText, firstItemsText, plural } from "#core/model/text/formatting.ts"
import { commandAbout } from "#core/model/text/shell-words.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Condition, isBehind, type Pace, urgencyOf } from "#core/groups/rules/pace.ts"
import { type Cell, exactText, UNKNOWN } from "./cell.ts"
import { ownAddressOf, type Overview } from "./overview/overview.ts"
import { remedy } from "./overview/remedies.ts"
import { type Block, nameOf, note, type Notice, sortedBy } from "./view.ts"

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

const NO_OFFSET_YET: Cell & { readonly hint: string } = {
  text: "no offset yet",
  tone: "unknown",
  hint: "Without an offset, progress is unknown. The consumer may have started at the end, or not finished its first record."
}

/** A group or a partition. */
export interface Lagging extends LagFields {
  readonly condition?: Condition
  readonly pace?: Pace | null
  /** Null if no coordinator responds. */
  readonly state?: string | null
}

export const conditionCell = (item: Lagging): Cell & { readonly hint: string } => {
  const condition = item.condition ?? item.pace ?? "unknown"
  const lacksOffset = condition === "unknown" && item.uncommittedRecords !== undefined && item.state !== null
  return lacksOffset ? NO_OFFSET_YET : CONDITION_CELLS[condition]
}

/** Explains a group's condition and its lag, and says how to find the cause of a problem. */
export const conditionNotes = (group: Lagging & { readonly name: string }, status: Overview): ReadonlyArray<Block> => {
  const explanation = note(undefined, conditionCell(group).hint, ...lagNotes(group))
  if (!isBehind(group.condition)) return [explanation]
  const flags = ["--bootstrap-server", ownAddressOf(status)]
  // A name that the status has truncated would select no group.
  const describe = group.name.endsWith("…") ? undefined : commandAbout("group describe", group.name, flags)
  const text = describe ?? `meridian group list ${flags.join(" ")}`
  return [explanation, note("Next", "this command shows which clients hold the group back.", { text, tone: "command" })]
}

/** The order of groups and partitions in every list: by condition, and then by the records that wait or were missed. */
export const rankOf = ({ lag, missedRecords = 0, pace, condition }: Lagging): number =>
  urgencyOf(condition ?? pace ?? undefined, (lag ?? -1) + missedRecords)

/** Puts the worst first. Rows that keep up are sorted by name, because they would swap places every second. */
export const worstFirst = <Item extends Lagging>(
  items: Shortened<Item>,
  keyOf: (item: Item) => string
): Shortened<Item> => {
  const steadyRankOf = (item: Item): number => ((item.condition ?? item.pace) === "keeping-up" ? 0.5 : rankOf(item))
  const shown = sortedBy(items, keyOf).shown.toSorted((left, right) => steadyRankOf(right) - steadyRankOf(left))
  return { ...items, shown }
}

/** Returns what a search finds a group by, besides its name. */
export const keywordsOf = (
  group: Lagging & {
    readonly clients?: ReadonlyArray<GroupClient>
    readonly partitions?: Shortened<PartitionLagFields & { readonly owner?: GroupClient }>
  }
): ReadonlyArray<string> => {
  const partitions = group.partitions?.shown ?? []
  const clients = [...(group.clients ?? []), ...partitions.flatMap(({ owner }) => owner ?? [])]
  return [conditionCell(group).text, ...partitions.map(({ topic }) => topic), ...clients.map(clientText)]
}

const STALLED_NAMED = 3

/** A stalled group is its application's problem, so it is a notice and leaves the cluster healthy. */
export const stalledNotices = (
  kind: string,
  groups: Shortened<Lagging & { readonly name: string }>
): ReadonlyArray<Notice> => {
  const names = sortedBy(groups, nameOf).shown.flatMap(({ name, condition }) => (condition === "stalled" ? name : []))
  if (names.length === 0) return []
  const bound = names.length === groups.shown.length && groups.total > names.length ? "at least " : ""
  const list = firstItemsText(names.slice(0, STALLED_NAMED), names.length)
  const text = `${bound}${plural(names.length, kind)} ${names.length === 1 ? "is" : "are"} stalled: ${list}`
  return [{ text, ...remedy("lag", "Open a group below to see where it has stopped.") }]
}
