/** The topics: their state, placement, traffic, size and retention, and their partitions and consumers [pure]. */
import { bytesText, durationText, firstItemsText } from "#core/model/text/formatting.ts"
import { type Pace } from "#core/groups/rules/pace.ts"
import { isServing, type Overview, type TopicCondition, type Traffic } from "../../overview/overview.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import {
  adviceCell,
  type Cell,
  type Column,
  type Content,
  countCell,
  exactText,
  NONE,
  READ,
  UNKNOWN,
  WRITTEN
} from "../../cell.ts"
import { conditionCell, lagCell, type LagFields } from "../../lag.ts"
import { type Block, facts, nameOf, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"
import { snapshotAdvice } from "../snapshots/view.ts"

export interface TopicsFields {
  /** `shown` has the topics with a problem, and then the busiest topics. */
  readonly topics: Shortened<TopicStatus> & {
    /** Some traffic belongs to topics that an agent does not count separately, so a rate of 0 proves nothing. */
    readonly hasUncountedTraffic?: true
  }
}

export interface TopicStatus extends Traffic {
  readonly name: string
  readonly partitions: number
  /** The end offset minus the start offset, summed over all partitions. A compacted topic has fewer records. */
  readonly records: number
  readonly placement?: string
  readonly isInline?: boolean
  readonly state?: TopicCondition
  /** The size of one copy of the records. */
  readonly sizeBytes?: number
  /** Null if the caller may not see the topic's configs. */
  readonly retention?: Retention | null
  /** The names of the snapshots that keep records of the topic. Absent if there are none. */
  readonly snapshots?: Shortened<string>
  readonly largestPartitions?: ReadonlyArray<PartitionSize>
  /** The groups that consume the topic or have offsets in it: the stalled and slow ones, and then by descending lag. */
  readonly consumers?: Shortened<Consumer>
}

/** A limit of -1 means that retention deletes nothing for that reason, as in Kafka. */
export interface Retention {
  readonly ms: number
  readonly bytesPerPartition: number
  readonly isCompacted: boolean
  /** A mirror topic ignores these limits, because its records are deleted when the source deletes them. */
  readonly followsSource: boolean
}

export interface PartitionSize {
  readonly partition: number
  readonly startOffset: number
  readonly endOffset: number
  readonly sizeBytes: number
}

export interface Consumer extends LagFields {
  readonly group: string
  readonly lag: number
  /** Absent unless the group is stalled or slow in this topic. */
  readonly pace?: Pace
  readonly isShareGroup?: true
}

export const section: SectionView<TopicsFields> = {
  title: "Topics",
  position: 20,
  isWide: true,
  view: ({ topics, regions, problems }) => {
    if (topics.total === 0) return [onPage(firstStep(regions))]
    // The topics that have a problem come first, so that they are on the first page.
    const rows = sortedBy(topics, ({ name, state }) => `${state === "available" ? 1 : 0} ${name}`)
    const rates = topics.hasUncountedTraffic ? [WRITTEN, READ].map(unlessIdle) : [WRITTEN, READ]
    return [
      onPage(
        table(rows, { nameOf, keywordsOf, columns: columnsWith(rates), details: (topic) => detailsOf(topic, problems) })
      )
    ]
  }
}

const firstStep = (regions: Overview["regions"]): Block => {
  const address = regions.flatMap(({ agents }) => agents).find(isServing)?.address ?? "HOST:9092"
  const text = `echo hello | kcat -P -b ${address} -t greetings`
  return note(undefined, "There are no topics yet. Write the first record:", { text, tone: "command" })
}

const unlessIdle = (column: Column<Traffic>): Column<Traffic> => ({
  ...column,
  cell: (row) => (column.cell(row) === NONE ? UNKNOWN : column.cell(row))
})

const TONES: Readonly<Record<TopicCondition, Cell["tone"]>> = {
  available: "good",
  "records-lost": "bad",
  unavailable: "bad",
  "records-unreachable": "bad",
  unknown: "unknown",
  "partly-writable": "warning",
  "at-risk": "warning",
  "not-writable": "bad"
}

const stateCell = ({ state = "unknown" }: TopicStatus): Cell => ({ tone: TONES[state], text: state.replace("-", " ") })

const keywordsOf = (topic: TopicStatus): ReadonlyArray<string> => [stateCell(topic).text, topic.placement ?? ""]

const columnsWith = (rates: ReadonlyArray<Column<Traffic>>): ReadonlyArray<Column<TopicStatus>> => [
  { head: "topic", kind: "name", cell: nameOf },
  { head: "state", cell: stateCell },
  { head: "placement", isOptional: true, cell: placementCell },
  { head: "retention", isOptional: true, cell: retentionCell },
  ...rates,
  { head: "size", kind: "number", cell: ({ sizeBytes }) => (sizeBytes === undefined ? UNKNOWN : bytesText(sizeBytes)) },
  { head: "partitions", kind: "number", isOptional: true, cell: ({ partitions }) => countCell(partitions) },
  {
    head: "groups",
    kind: "number",
    isOptional: true,
    cell: ({ consumers }) => (consumers ? countCell(consumers.total) : UNKNOWN)
  }
]

const placementCell = ({ placement, isInline }: TopicStatus): Content =>
  placement === undefined ? UNKNOWN : `${placement}${isInline ? ", inline" : ""}`

const HIDDEN: Cell = {
  text: "hidden",
  tone: "unknown",
  hint: "With ACLs, the page shows configs only if it has a token."
}

const retentionCell = ({ retention }: TopicStatus): Content => {
  if (!retention) return retention === null ? HIDDEN : UNKNOWN
  const { ms, bytesPerPartition, isCompacted, followsSource } = retention
  if (followsSource) return "as at the source"
  const parts = [
    isCompacted && "compacted",
    ms >= 0 && durationText(ms),
    bytesPerPartition >= 0 && `${bytesText(bytesPerPartition)} per partition`
  ]
  return parts.filter((part) => part !== false).join(", ") || "unlimited"
}

const PACE: Column<Consumer> = { head: "pace", cell: (row) => (row.pace ? conditionCell(row) : NONE) }

const detailsOf = (topic: TopicStatus, problems: Overview["problems"]): ReadonlyArray<Block> => [
  ...problems
    .filter(({ topics }) => topics?.shown.includes(topic.name))
    .map(({ text, advice }) => note("problem", { text, tone: "bad" }, adviceCell(advice))),
  ...(topic.snapshots ? [snapshotsNote(topic.snapshots)] : []),
  facts(undefined, [
    ["offset span", { text: exactText(topic.records), hint: "A compacted topic has fewer records than offsets." }]
  ]),
  table(topic.consumers ?? [], {
    nameOf: ({ group }) => group,
    columns: [
      {
        head: "consumer group",
        kind: "name",
        cell: ({ group, isShareGroup }) => (isShareGroup ? `${group} (share group)` : group)
      },
      { head: "lag", kind: "number", cell: (row) => lagCell(row, exactText) },
      ...(topic.consumers?.shown.some(({ pace }) => pace !== undefined) ? [PACE] : [])
    ]
  }),
  table(sortedBy({ total: topic.partitions, shown: topic.largestPartitions ?? [] }, partitionText), {
    nameOf: partitionText,
    columns: [
      { head: "partition", cell: partitionText },
      { head: "start offset", kind: "number", isOptional: true, cell: ({ startOffset }) => exactText(startOffset) },
      { head: "end offset", kind: "number", cell: ({ endOffset }) => exactText(endOffset) },
      { head: "size", kind: "number", cell: ({ sizeBytes }) => bytesText(sizeBytes) }
    ]
  }),
  ...(topic.partitions > (topic.largestPartitions?.length ?? 0)
    ? [note(undefined, "These are its largest partitions.")]
    : [])
]

const snapshotsNote = ({ shown, total }: Shortened<string>): Block =>
  note("snapshots", firstItemsText(shown, total), snapshotAdvice(total === 1 ? shown[0]! : "NAME"))

const partitionText = ({ partition }: PartitionSize): string => String(partition)
