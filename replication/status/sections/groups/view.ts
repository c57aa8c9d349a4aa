/** The consumer groups, and their lag in records and in time [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { type Shortened } from "#regions/status/overview.ts"
import { type Column, type Content, countCell, exactText, NONE, UNKNOWN } from "../../cell.ts"
import { type Block, inTerminal, nameOf, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"

export interface GroupsFields {
  /** `shown` has the groups with the most lag. */
  readonly groups: Shortened<GroupStatus>
}

/** The optional fields are absent if the group has no committed offsets, or if an older agent produced the status. */
export interface GroupStatus {
  /** A name of more than 256 bytes is truncated, as in metrics. */
  readonly name: string
  /** Kafka's name of the state, such as Stable or Empty. Null if no coordinator responds. */
  readonly state: string | null
  readonly members: number | null
  /** The total lag of the group's partitions. Null if the group has no committed offsets. */
  readonly lag: number | null
  /** How long ago the oldest record that the group has not consumed was committed. */
  readonly lagMs?: number | null
  /** Whether the real lag in time may be longer than `lagMs`. */
  readonly isLagMsLowerBound?: boolean
  /** The partitions in which the group has a committed offset, by descending lag. */
  readonly partitions?: Shortened<PartitionLag>
}

export interface PartitionLag {
  readonly topic: string
  readonly partition: number
  readonly committedOffset: number
  /** The high watermark. */
  readonly endOffset: number
  /** The distance to the end offset, without the transaction markers that follow the last record. */
  readonly lag: number
}

const TERMINAL_ROWS = 5
const NO_OFFSETS = "This group has no committed offsets."

export const section: SectionView<GroupsFields> = {
  title: "Consumer groups",
  position: 30,
  view: ({ groups }) =>
    groups.total === 0
      ? [onPage(note(undefined, "Consumer groups appear here with their lag after they commit offsets."))]
      : [
          onPage(table(sortedBy(groups, nameOf), { nameOf, columns: COLUMNS, details: detailsOf })),
          inTerminal(table({ ...groups, shown: groups.shown.slice(0, TERMINAL_ROWS) }, { nameOf, columns: COLUMNS }))
        ]
}

const timeLagCell = ({ lag, lagMs = null, isLagMsLowerBound }: GroupStatus): Content => {
  if (lag === 0) return NONE
  if (lagMs === null) return UNKNOWN
  if (isLagMsLowerBound) return `at least ${durationText(lagMs)}`
  return lagMs < 1_000 ? "under 1 s" : durationText(lagMs)
}

const COLUMNS: ReadonlyArray<Column<GroupStatus>> = [
  { head: "group", kind: "name", cell: nameOf },
  { head: "state", cell: ({ state }) => state ?? UNKNOWN },
  { head: "members", kind: "number", isOptional: true, cell: ({ members }) => members?.toString() ?? UNKNOWN },
  {
    head: "lag",
    kind: "number",
    cell: ({ lag }) => (lag === null ? { ...UNKNOWN, hint: NO_OFFSETS } : countCell(lag))
  },
  {
    head: "behind by",
    hint: "The age of the oldest record that is not consumed yet",
    kind: "number",
    cell: timeLagCell
  }
]

const detailsOf = ({ lag, partitions }: GroupStatus): ReadonlyArray<Block> => {
  if (partitions === undefined) {
    return [note(undefined, lag === null ? NO_OFFSETS : "The agent that responded does not report lag by partition.")]
  }
  return [table(sortedBy(partitions, placeOf), { nameOf: placeOf, columns: PARTITION_COLUMNS })]
}

const placeOf = ({ topic, partition }: PartitionLag): string => `${topic} ${partition}`

const PARTITION_COLUMNS: ReadonlyArray<Column<PartitionLag>> = [
  { head: "topic", kind: "name", cell: ({ topic }) => topic },
  { head: "partition", kind: "number", cell: ({ partition }) => String(partition) },
  { head: "committed", kind: "number", isOptional: true, cell: ({ committedOffset }) => exactText(committedOffset) },
  { head: "end offset", kind: "number", isOptional: true, cell: ({ endOffset }) => exactText(endOffset) },
  { head: "lag", kind: "number", cell: ({ lag }) => exactText(lag) }
]
