/** The share groups, with their members, their lag and their locked records [pure]. */
import { type Shortened } from "#core/model/collections/shortened.ts"
import { firstItemsText } from "#core/model/text/formatting.ts"
import { type Condition } from "#core/groups/rules/pace.ts"
import { type Column, countCell, exactText, NONE } from "../../cell.ts"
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
import { type Block, inTerminal, nameOf, note, onPage, type SectionView, table } from "../../view.ts"

export interface ShareGroupsFields {
  /** `shown` has the stalled and slow groups, and then those with the most lag. */
  readonly shareGroups: Shortened<ShareGroupStatus>
}

/** The lag is the number of offsets that are not finished, including the locked ones. */
export interface ShareGroupStatus extends LagFields {
  /** A name of more than 256 bytes is truncated, as in metrics. */
  readonly name: string
  readonly members: number
  /** The first members. Absent if the caller may not see client ids. */
  readonly clients?: ReadonlyArray<GroupClient>
  readonly condition?: Condition
  readonly locked: number
  /** The partitions that `lag` covers: the stalled ones, then the slow ones, each by descending lag. */
  readonly partitions: Shortened<SharePartitionStatus>
}

export interface SharePartitionStatus extends PartitionLagFields {
  /** The lowest offset that is not finished, or -1 if the group has no start offset. */
  readonly startOffset: number
  readonly locked: number
}

const TERMINAL_ROWS = 5

export const section: SectionView<ShareGroupsFields> = {
  title: "Share groups",
  position: 35,
  view: (status) => {
    if (status.shareGroups.total === 0) return []
    const groups = worstFirst(status.shareGroups, nameOf)
    return [
      onPage(table(groups, { nameOf, keywordsOf, columns: COLUMNS, details: (group) => detailsOf(group, status) })),
      inTerminal(table({ ...groups, shown: groups.shown.slice(0, TERMINAL_ROWS) }, { nameOf, columns: COLUMNS }))
    ]
  },
  notices: ({ shareGroups }) => stalledNotices("share group", shareGroups)
}

const COLUMNS: ReadonlyArray<Column<ShareGroupStatus>> = [
  { head: "share group", kind: "name", cell: nameOf },
  { head: "condition", cell: conditionCell },
  { head: "members", kind: "number", isOptional: true, cell: ({ members }) => String(members) },
  {
    head: "lag",
    hint: "The records that are not accepted, rejected or discarded yet",
    kind: "number",
    cell: (group) => lagCell(group)
  },
  {
    head: "locked",
    hint: "The records that consumers hold now",
    kind: "number",
    cell: ({ locked }) => countCell(locked)
  }
]

const detailsOf = (group: ShareGroupStatus, status: Overview): ReadonlyArray<Block> => [
  note("clients", ...(group.clients?.length ? [firstItemsText(group.clients.map(clientText), group.members)] : [])),
  ...conditionNotes(group, status),
  table(worstFirst(group.partitions, placeOf), { nameOf: placeOf, columns: PARTITION_COLUMNS })
]

const placeOf = ({ topic, partition }: SharePartitionStatus): string => `${topic} ${partition}`

const PARTITION_COLUMNS: ReadonlyArray<Column<SharePartitionStatus>> = [
  { head: "topic", kind: "name", cell: ({ topic }) => topic },
  { head: "partition", kind: "number", cell: ({ partition }) => String(partition) },
  { head: "start offset", kind: "number", isOptional: true, cell: ({ startOffset }) => offsetText(startOffset) },
  { head: "lag", kind: "number", cell: (row) => lagCell(row, exactText) },
  { head: "locked", kind: "number", isOptional: true, cell: ({ locked }) => exactText(locked) },
  { head: "pace", cell: (row) => (row.pace ? conditionCell(row) : NONE) }
]
