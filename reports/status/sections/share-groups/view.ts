/** The share groups, with their members, their lag and their locked records [pure]. */
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Column, countCell, exactText } from "../../cell.ts"
import { lagCell, type LagFields, lagNotes, offsetText } from "../../lag.ts"
import { type Block, inTerminal, nameOf, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"

export interface ShareGroupsFields {
  /** `shown` has the groups with the most lag. */
  readonly shareGroups: Shortened<ShareGroupStatus>
}

/** The lag is the number of offsets that are not finished, including the locked ones. */
export interface ShareGroupStatus extends LagFields {
  /** A name of more than 256 bytes is truncated, as in metrics. */
  readonly name: string
  readonly members: number
  readonly locked: number
  /** The partitions that `lag` covers, by descending lag. */
  readonly partitions: Shortened<SharePartitionStatus>
}

export interface SharePartitionStatus extends LagFields {
  readonly topic: string
  readonly partition: number
  /** The lowest offset that is not finished, or -1 if the group has no start offset. */
  readonly startOffset: number
  /** The high watermark. */
  readonly endOffset: number
  readonly lag: number
  readonly locked: number
}

const TERMINAL_ROWS = 5

export const section: SectionView<ShareGroupsFields> = {
  title: "Share groups",
  position: 35,
  view: ({ shareGroups: groups }) =>
    groups === undefined || groups.total === 0
      ? []
      : [
          onPage(table(sortedBy(groups, nameOf), { nameOf, columns: COLUMNS, details: detailsOf })),
          inTerminal(table({ ...groups, shown: groups.shown.slice(0, TERMINAL_ROWS) }, { nameOf, columns: COLUMNS }))
        ]
}

const COLUMNS: ReadonlyArray<Column<ShareGroupStatus>> = [
  { head: "share group", kind: "name", cell: nameOf },
  { head: "members", kind: "number", cell: ({ members }) => String(members) },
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

const detailsOf = (group: ShareGroupStatus): ReadonlyArray<Block> => [
  ...lagNotes(group).map((text) => note(undefined, text)),
  table(sortedBy(group.partitions, placeOf), { nameOf: placeOf, columns: PARTITION_COLUMNS })
]

const placeOf = ({ topic, partition }: SharePartitionStatus): string => `${topic} ${partition}`

const PARTITION_COLUMNS: ReadonlyArray<Column<SharePartitionStatus>> = [
  { head: "topic", kind: "name", cell: ({ topic }) => topic },
  { head: "partition", kind: "number", cell: ({ partition }) => String(partition) },
  { head: "start offset", kind: "number", isOptional: true, cell: ({ startOffset }) => offsetText(startOffset) },
  { head: "lag", kind: "number", cell: (row) => lagCell(row, exactText) },
  { head: "locked", kind: "number", isOptional: true, cell: ({ locked }) => exactText(locked) }
]
