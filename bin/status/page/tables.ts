/** The tables of topics, consumer groups, the selected group's partitions, open transactions, agents, buckets and limits. */
import {
  type AgentStatus,
  type BucketStatus,
  type ClusterStatus,
  type GroupStatus,
  type LimitStatus,
  isServing,
  type OpenTransactionStatus,
  type PartitionLag,
  type PlacementStatus,
  type TopicStatus,
  type Traffic
} from "#replication/status/cluster-status.ts"
import {
  moveTexts,
  placementStateText,
  topicCountText,
  usesPlacements
} from "#replication/status/sections/overview/placements.ts"
import { agoText, bytesText, countText, durationText, percentText } from "#core/model/text/formatting.ts"
import { agentGroupText, isNear, limitTexts, roleNotices, rolesText, transactionTexts } from "#regions/status/words.ts"
import { agentCondition, bucketCondition, type Condition, topicCondition } from "./conditions.ts"
import { byId, make, setText } from "./dom.ts"
import { inNameOrder, inPartitionOrder, type Listing } from "./paging.ts"
import { type Cell, Table } from "./table.ts"

const NONE: Cell = { text: "–", className: "quiet" }
const UNKNOWN: Cell = { text: "unknown", className: "unknown" }
const NO_OFFSETS = "This group has no committed offsets."
/** Behind a load balancer, an agent of an older version may provide the status. */
const NOT_REPORTED = "The agent that responded does not report lag by partition."

const rateCell = (records: number, bytes: number, className: string): Cell =>
  records === 0 && bytes === 0 ? NONE : { text: `${countText(records)}/s`, className, title: `${bytesText(bytes)}/s` }

const nameCell = (text: string): Cell => ({ text, className: "name", title: text })

const exactText = (count: number): string => count.toLocaleString("en-US")

const countCell = (count: number): Cell => ({ text: countText(count), title: exactText(count) })

const stateCell = ({ tone, text }: Condition, item: Pick<AgentStatus, "since" | "why">, now: string): Cell => ({
  text: item.since === null ? text : `${text} (${agoText(item.since, now)})`,
  className: tone,
  title: item.why
})

const nameOf = ({ name }: { readonly name: string }): string => name

const partitionName = ({ topic, partition }: PartitionLag): string => `${topic}-${partition}`

const listingOf = <Item>(shown: ReadonlyArray<Item>): Listing<Item> => ({ shown, total: shown.length })

const agentGroupRows = ({ agentGroups = [], regions }: ClusterStatus) =>
  agentGroups.flatMap(({ name, agents }) =>
    agents.map((agent) => ({
      ...agent,
      agentGroup: `agent group ${agentGroupText({ name, isReadOnly: agent.isReadOnly })}`,
      condition: agentCondition(agent, regions.find((region) => region.name === agent.region) ?? { isDrained: false })
    }))
  )

const TRAFFIC_COLUMNS = [
  {
    head: "written",
    isNumber: true,
    cell: (row: Traffic) => rateCell(row.recordsWrittenPerSecond, row.bytesWrittenPerSecond, "written")
  },
  {
    head: "read",
    isNumber: true,
    cell: (row: Traffic) => rateCell(row.recordsReadPerSecond, row.bytesReadPerSecond, "read")
  }
]

export class Tables {
  #status: ClusterStatus | undefined
  #selectedGroup: string | undefined

  readonly #topics = new Table<TopicStatus>({
    id: "topics",
    nameOf,
    columns: [
      { head: "topic", cell: ({ name }) => nameCell(name) },
      { head: "placement", isDetail: true, isOptional: true, cell: ({ placement }) => placement ?? UNKNOWN },
      {
        head: "state",
        isDetail: true,
        cell: (topic, now) => stateCell(topicCondition(topic), { since: null, why: null }, now)
      },
      ...TRAFFIC_COLUMNS,
      {
        head: "offset span",
        explanation: "End offset minus start offset, summed over all partitions. A compacted topic has fewer records.",
        isNumber: true,
        cell: ({ records }) => countCell(records)
      },
      { head: "partitions", isNumber: true, isOptional: true, cell: ({ partitions }) => countCell(partitions) }
    ]
  })

  readonly #placements = new Table<PlacementStatus>({
    id: "placements",
    nameOf: ({ placement }) => placement,
    columns: [
      { head: "placement", cell: ({ placement }) => nameCell(placement) },
      {
        head: "state",
        cell: (row) => ({
          text: placementStateText(row),
          className: row.writes.goOn ? (row.blockedByMirrors === undefined ? "good" : "warning") : "bad",
          title: row.writes.why
        })
      },
      { head: "topics", isNumber: true, cell: topicCountText },
      ...TRAFFIC_COLUMNS.map((column) => ({ ...column, isOptional: true }))
    ]
  })

  readonly #groups = new Table<GroupStatus>({
    id: "groups",
    nameOf,
    selection: { selected: () => this.#selectedGroup, toggle: (name) => this.#toggleGroup(name) },
    columns: [
      { head: "group", cell: ({ name }) => nameCell(name) },
      { head: "state", cell: ({ state }) => state ?? UNKNOWN },
      { head: "members", isNumber: true, isOptional: true, cell: ({ members }) => members?.toString() ?? UNKNOWN },
      {
        head: "lag",
        isNumber: true,
        cell: ({ lag }) => (lag === null ? { ...UNKNOWN, title: NO_OFFSETS } : countCell(lag))
      }
    ]
  })

  readonly #partitions = new Table<PartitionLag>({
    id: "partitions",
    nameOf: partitionName,
    columns: [
      { head: "topic", cell: ({ topic }) => nameCell(topic) },
      { head: "partition", isNumber: true, cell: ({ partition }) => String(partition) },
      { head: "committed", isNumber: true, isOptional: true, cell: (row) => exactText(row.committedOffset) },
      { head: "end offset", isNumber: true, isOptional: true, cell: ({ endOffset }) => exactText(endOffset) },
      { head: "lag", isNumber: true, cell: ({ lag }) => exactText(lag) }
    ]
  })

  readonly #transactions = new Table<OpenTransactionStatus>({
    id: "transactions",
    nameOf: ({ transactionalId }) => transactionalId,
    columns: [
      { head: "transactional id", cell: ({ transactionalId }) => nameCell(transactionalId) },
      { head: "open for", isNumber: true, cell: ({ since }, now) => agoText(since, now) },
      { head: "timeout", isNumber: true, isOptional: true, cell: ({ timeoutMs }) => durationText(timeoutMs) },
      { head: "partitions", isNumber: true, isOptional: true, cell: ({ partitions }) => countCell(partitions) }
    ]
  })
  readonly #agents = new Table<AgentStatus & { readonly condition: Condition; readonly agentGroup?: string }>({
    id: "agents",
    nameOf,
    columns: [
      { head: "agent", cell: ({ name }) => nameCell(name) },
      { head: "zone", isOptional: true, cell: ({ zone }) => zone },
      { head: "roles", isOptional: true, cell: (agent) => agent.agentGroup ?? rolesText(agent) },
      { head: "state", cell: (agent, now) => stateCell(agent.condition, agent, now) },
      { head: "clients", isNumber: true, cell: ({ connections }) => connections?.toString() ?? NONE },
      { head: "version", isNumber: true, isOptional: true, cell: ({ version }) => version ?? NONE }
    ]
  })

  readonly #buckets = new Table<BucketStatus>({
    id: "buckets",
    nameOf,
    columns: [
      { head: "bucket", cell: ({ name }) => nameCell(name) },
      { head: "region", isOptional: true, cell: ({ region }) => region },
      { head: "state", cell: (bucket, now) => stateCell(bucketCondition(bucket), bucket, now) },
      {
        head: "missing copies",
        isNumber: true,
        // While a bucket is being filled, the number of copies that it lacks is unknown.
        cell: ({ missingCopies, isFilling }) => (isFilling ? UNKNOWN : countCell(missingCopies))
      }
    ]
  })

  readonly #limits = new Table<LimitStatus>({
    id: "limits",
    nameOf: ({ title }) => title,
    columns: [
      { head: "limit", cell: ({ title, fix }) => ({ text: title, title: fix }) },
      { head: "highest on", isOptional: true, cell: ({ agent, usage }) => (usage === 0 ? NONE : (agent ?? NONE)) },
      {
        head: "used",
        isNumber: true,
        cell: ({ usage }) =>
          usage === null ? UNKNOWN : { text: percentText(usage), className: isNear(usage) ? "warning" : "" }
      }
    ]
  })

  update(status: ClusterStatus): void {
    this.#status = status
    const { topics, groups, regions, buckets, time } = status
    const agents = regions.flatMap((region) =>
      region.agents.map((agent) => ({ ...agent, condition: agentCondition(agent, region) }))
    )
    const hello = make(
      "code",
      "",
      `echo hello | kcat -P -b ${agents.find(isServing)?.address ?? "HOST:9092"} -t greetings`
    )
    const isDetailed = usesPlacements(status) || status.problems.some(({ kind }) => kind === "records")
    byId("topics-and-groups").classList.toggle("detailed", isDetailed)
    this.#topics.update(inNameOrder(topics), time, ["There are no topics yet. Write the first record:", hello])
    this.#groups.update(inNameOrder(groups), time, [
      "Consumer groups appear here with their lag after they commit offsets."
    ])
    this.#updatePartitions(status)
    byId("placements-panel").hidden = !usesPlacements(status)
    byId("moves-summary").hidden = (status.moves?.total ?? 0) === 0
    setText(byId("moves-summary"), moveTexts(status).join("; "))
    this.#placements.update(listingOf(status.placements ?? []), time)
    setText(byId("transactions-summary"), transactionTexts(status.transactions, time).join("; "))
    this.#transactions.update(status.transactions?.open ?? listingOf([]), time)
    const notices = roleNotices(status.roles)
    byId("roles-summary").hidden = notices.length === 0
    setText(byId("roles-summary"), notices.join("; "))
    this.#agents.update(listingOf([...agents, ...agentGroupRows(status)]), time)
    this.#buckets.update(listingOf(buckets), time)
    setText(byId("limits-summary"), `Nearest limit: ${limitTexts(status.limits).join("; ")}`)
    this.#limits.update(listingOf(status.limits?.all ?? []), time)
  }

  #toggleGroup(name: string): void {
    this.#selectedGroup = this.#selectedGroup === name ? undefined : name
    this.#partitions.reset()
    this.update(this.#status!)
    byId("partitions-panel").scrollIntoView({ block: "nearest" })
  }

  #updatePartitions({ groups, time }: ClusterStatus): void {
    const group = groups.shown.find(({ name }) => name === this.#selectedGroup)
    byId("partitions-panel").hidden = group === undefined
    if (group === undefined) return
    setText(byId("partitions-title"), `Lag of ${group.name}`)
    const partitions = inPartitionOrder(group.partitions ?? listingOf<PartitionLag>([]))
    this.#partitions.update(partitions, time, [group.lag === null ? NO_OFFSETS : NOT_REPORTED])
  }
}
