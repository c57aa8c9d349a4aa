/** The consumer groups, and their lag in records and in time [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Column, type Content, exactText, NONE, UNKNOWN } from "../../cell.ts"
import { lagCell, type LagFields, lagNotes, offsetText } from "../../lag.ts"
import { type Block, inTerminal, nameOf, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"

export interface GroupsFields {
  /** `shown` has the groups with the most lag. */
  readonly groups: Shortened<GroupStatus>
}

/** The optional fields are absent if `lag` is null, or if an agent of 0.4.0 produced the status. */
export interface GroupStatus extends LagFields {
  /** A name of more than 256 bytes is truncated, as in metrics. */
  readonly name: string
  /** Kafka's name of the state, such as Stable or Empty. Null if no coordinator responds. */
  readonly state: string | null
  readonly members: number | null
  /** How long ago the oldest record that the group has not consumed was committed. */
  readonly lagMs?: number | null
  /** Whether the real lag in time may be longer than `lagMs`. */
  readonly isLagMsLowerBound?: boolean
  /** The partitions that `lag` covers, by descending lag. */
  readonly partitions?: Shortened<PartitionLag>
}

export interface PartitionLag extends LagFields {
  readonly topic: string
  readonly partition: number
  /** -1 if the group has not committed an offset. */
  readonly committedOffset: number
  /** The high watermark. */
  readonly endOffset: number
  readonly lag: number
}

const TERMINAL_ROWS = 5

export const section: SectionView<GroupsFields> = {
  title: "Consumer groups",
  position: 30,
  view: ({ groups }) =>
    groups.total === 0
      ? [onPage(note(undefined, "Consumer groups appear here with their lag after they join or commit offsets."))]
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
  { head: "lag", kind: "number", cell: (group) => lagCell(group) },
  {
    head: "behind by",
    hint: "The age of the oldest record that is not consumed yet",
    kind: "number",
    cell: timeLagCell
  }
]

const detailsOf = (group: GroupStatus): ReadonlyArray<Block> => {
  const { lag, partitions } = group
  const notes = lagNotes(group).map((text) => note(undefined, text))
  if (lag === null) return notes
  if (partitions === undefined) return [note(undefined, "The agent that responded does not report lag by partition.")]
  return [...notes, table(sortedBy(partitions, placeOf), { nameOf: placeOf, columns: PARTITION_COLUMNS })]
}

const placeOf = ({ topic, partition }: PartitionLag): string => `${topic} ${partition}`

const PARTITION_COLUMNS: ReadonlyArray<Column<PartitionLag>> = [
  { head: "topic", kind: "name", cell: ({ topic }) => topic },
  { head: "partition", kind: "number", cell: ({ partition }) => String(partition) },
  { head: "committed", kind: "number", isOptional: true, cell: ({ committedOffset }) => offsetText(committedOffset) },
  { head: "end offset", kind: "number", isOptional: true, cell: ({ endOffset }) => exactText(endOffset) },
  { head: "lag", kind: "number", cell: (row) => lagCell(row, exactText) }
]
