/** The consumer groups, their condition, their lag in records and in time, and the clients that cause it [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Condition, isBehind } from "#core/groups/rules/pace.ts"
import { type Column, type Content, exactText, NONE, UNKNOWN } from "../../cell.ts"
import {
  clientText,
  conditionCell,
  conditionNotes,
  type GroupClient,
  keywordsOf,
  lagCell,
  type LagFields,
  offsetText,
  type PartitionLagFields,
  stalledNotices,
  worstFirst
} from "../../lag.ts"
import { type Overview } from "../../overview/overview.ts"
import { type Block, facts, inTerminal, nameOf, note, onPage, type SectionView, table } from "../../view.ts"

export interface GroupsFields {
  /** `shown` has the stalled, slow and rebalancing groups, and then those with the most lag. */
  readonly groups: Shortened<GroupStatus>
}

/** The optional fields are absent if `lag` is null. */
export interface GroupStatus extends LagFields {
  /** A name of more than 256 bytes is truncated, as in metrics. */
  readonly name: string
  /** Kafka's name of the state, such as Stable or Empty. Null if no coordinator responds. */
  readonly state: string | null
  readonly members: number | null
  readonly condition?: Condition
  /** How long ago the oldest record that the group has not consumed was committed. */
  readonly lagMs?: number | null
  /** Whether the real lag in time may be longer than `lagMs`. */
  readonly isLagMsLowerBound?: boolean
  /** The partitions that `lag` covers: the stalled ones, then the slow ones, each by descending lag. */
  readonly partitions?: Shortened<PartitionLag>
}

export interface PartitionLag extends PartitionLagFields {
  /** -1 if the group has not committed an offset. */
  readonly committedOffset: number
  /** Absent if no member owns the partition, or if the caller may not see client ids. */
  readonly owner?: GroupClient
}

const TERMINAL_ROWS = 5

export const section: SectionView<GroupsFields> = {
  title: "Consumer groups",
  position: 30,
  isWide: true,
  view: (status) => {
    if (status.groups.total === 0)
      return [onPage(note(undefined, "Consumer groups appear here with their lag after they join or commit offsets."))]
    const groups = worstFirst(status.groups, nameOf)
    return [
      onPage(table(groups, { nameOf, keywordsOf, columns: COLUMNS, details: (group) => detailsOf(group, status) })),
      inTerminal(
        table({ ...groups, shown: groups.shown.slice(0, TERMINAL_ROWS) }, { nameOf, columns: [...COLUMNS, WORST] })
      )
    ]
  },
  notices: ({ groups }) => stalledNotices("consumer group", groups)
}

const timeLagCell = ({ lag, lagMs = null, isLagMsLowerBound }: GroupStatus): Content => {
  if (lag === 0) return NONE
  if (lagMs === null) return UNKNOWN
  if (isLagMsLowerBound) return `at least ${durationText(lagMs)}`
  return lagMs < 1_000 ? "under 1 s" : durationText(lagMs)
}

const COLUMNS: ReadonlyArray<Column<GroupStatus>> = [
  { head: "group", kind: "name", cell: nameOf },
  { head: "condition", cell: conditionCell },
  { head: "members", kind: "number", isOptional: true, cell: ({ members }) => members?.toString() ?? UNKNOWN },
  { head: "lag", kind: "number", cell: (group) => lagCell(group) },
  {
    head: "behind by",
    hint: "The age of the oldest record that is not consumed yet",
    kind: "number",
    isOptional: true,
    cell: timeLagCell
  }
]

/** Names the partition that holds a stalled or slow group back, and its owner. */
const worstText = ({ condition, partitions }: GroupStatus): string | undefined => {
  const worst = partitions?.shown[0]
  if (worst === undefined || !isBehind(condition)) return undefined
  return `${worst.topic}/${worst.partition}${worst.owner ? `, owned by ${clientText(worst.owner)}` : ""}`
}

const WORST: Column<GroupStatus> = { head: "worst partition", cell: (group) => worstText(group) ?? NONE }

const detailsOf = (group: GroupStatus, status: Overview): ReadonlyArray<Block> => {
  const { lag, partitions } = group
  const notes = [
    facts(undefined, [
      ["state", group.state ?? UNKNOWN],
      ["worst partition", WORST.cell(group)]
    ]),
    ...conditionNotes(group, status)
  ]
  if (lag === null) return notes
  if (partitions === undefined) return [note(undefined, "The agent that responded does not report lag by partition.")]
  const columns = partitions.shown.some(({ owner }) => owner) ? [...PARTITION_COLUMNS, OWNER] : PARTITION_COLUMNS
  return [...notes, table(worstFirst(partitions, placeOf), { nameOf: placeOf, columns })]
}

const placeOf = ({ topic, partition }: PartitionLag): string => `${topic} ${partition}`

const PARTITION_COLUMNS: ReadonlyArray<Column<PartitionLag>> = [
  { head: "topic", kind: "name", cell: ({ topic }) => topic },
  { head: "partition", kind: "number", cell: ({ partition }) => String(partition) },
  { head: "committed", kind: "number", isOptional: true, cell: ({ committedOffset }) => offsetText(committedOffset) },
  { head: "end offset", kind: "number", isOptional: true, cell: ({ endOffset }) => exactText(endOffset) },
  { head: "lag", kind: "number", cell: (row) => lagCell(row, exactText) },
  { head: "pace", isOptional: true, cell: (row) => (row.pace ? conditionCell(row) : NONE) }
]

const OWNER: Column<PartitionLag> = {
  head: "client",
  kind: "sentence",
  cell: ({ owner }) => (owner ? clientText(owner) : NONE)
}
