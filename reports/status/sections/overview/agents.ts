/** Shows the agents [pure]. The page lists each agent, and the terminal counts them by agent group and by role. */
import { agoText } from "#core/model/text/formatting.ts"
import {
  type AgentGroupStatus,
  type AgentStatus,
  isLive,
  type Overview,
  type RegionStatus,
  type RolesStatus
} from "../../overview/overview.ts"
import { agentGroupText } from "../../overview/words.ts"
import { type Cell, type Column, NONE, READ, WRITTEN } from "../../cell.ts"
import { type Block, facts, inTerminal, nameOf, note, onPage, type SectionView, table } from "../../view.ts"

export const agents: SectionView = {
  title: "Agents",
  position: 70,
  view: (status) => [
    onPage(table(rowsOf(status), { nameOf, columns: COLUMNS })),
    inTerminal(table(status.agentGroups, { nameOf, columns: GROUP_COLUMNS })),
    ...(status.roles.state === "unused" ? [] : [inTerminal(poolsOf(status))]),
    note(undefined, ...roleNotices(status.roles))
  ]
}

interface AgentRow extends AgentStatus {
  readonly work: string
  readonly condition: Cell
}

const COLUMNS: ReadonlyArray<Column<AgentRow>> = [
  { head: "agent", kind: "name", cell: nameOf },
  { head: "zone", isOptional: true, cell: ({ zone }) => zone },
  { head: "roles", isOptional: true, cell: ({ work }) => work },
  { head: "state", cell: ({ condition }) => condition },
  { head: "clients", kind: "number", cell: ({ connections }) => connections?.toString() ?? NONE },
  { head: "version", kind: "number", isOptional: true, cell: ({ version }) => version ?? NONE }
]

const rowsOf = ({ regions, agentGroups, time }: Overview): ReadonlyArray<AgentRow> => {
  const rowOf = (agent: AgentStatus, region: RegionStatus | undefined, work: string): AgentRow => {
    const { tone, text } = agentCondition(agent, region)
    const since = agent.since === null ? "" : ` (${agoText(agent.since, time)})`
    const condition = { tone, text: `${text}${agent.isSequencer ? ", sequencer" : ""}${since}`, hint: agent.why }
    return { ...agent, work, condition }
  }
  const grouped = agentGroups.flatMap(({ name, agents: own }) =>
    own.map((agent) => {
      const region = regions.find((each) => each.name === agent.region)
      return rowOf(agent, region, `agent group ${agentGroupText({ name, isReadOnly: agent.isReadOnly })}`)
    })
  )
  return [
    ...regions.flatMap((region) => region.agents.map((agent) => rowOf(agent, region, rolesText(agent)))),
    ...grouped
  ]
}

const CONDITIONS: Readonly<Record<AgentStatus["state"], Cell>> = {
  ready: { tone: "good", text: "ready" },
  "not-ready": { tone: "warning", text: "not ready" },
  fenced: { tone: "warning", text: "fenced" },
  starting: { tone: "warning", text: "starting" },
  silent: { tone: "bad", text: "not responding" },
  // The database does not record whether an agent ended its membership or let it expire.
  gone: { tone: "unknown", text: "stopped or failed" },
  unknown: { tone: "unknown", text: "unknown" }
}

export const agentCondition = ({ state, why }: AgentStatus, region: RegionStatus | undefined): Cell => {
  if (region?.isDrained === true) {
    return state === "fenced" || state === "ready" ? { tone: "planned", text: "drained" } : CONDITIONS[state]
  }
  const isRegionDown = region !== undefined && !region.isBucketsOnly && !region.agents.some(isLive)
  return state === "gone" && (why !== null || isRegionDown) ? { tone: "bad", text: "down" } : CONDITIONS[state]
}

/** Formats the number of live agents, and the expected number if it differs. An agent that has left is not expected. */
export const agentsText = (all: ReadonlyArray<AgentStatus>): string => {
  const live = all.filter(isLive).length
  const expected = all.filter(({ state }) => state !== "gone").length
  if (live === 0) return "none"
  return live === expected ? String(live) : `${live} of ${expected}`
}

const GROUP_COLUMNS: ReadonlyArray<Column<AgentGroupStatus>> = [
  { head: "agent group", cell: agentGroupText },
  { head: "agents", cell: (group) => agentsText(group.agents) },
  { head: "clients", cell: ({ connections }) => String(connections) },
  WRITTEN,
  READ,
  {
    head: "regions",
    cell: (group) => [...new Set(group.agents.filter(isLive).map(({ region }) => region))].join(", ") || NONE
  }
]

/** Counts the live agents of each region by their roles. */
const poolsOf = ({ regions }: Overview): Block =>
  facts(
    "roles",
    regions.flatMap((region) => {
      const roles = region.agents.filter(isLive).map(rolesText)
      const counts = Array.from(new Set(roles), (text) => `${roles.filter((each) => each === text).length} ${text}`)
      return counts.length === 0 ? [] : [[region.name, counts.join("; ")] as const]
    })
  )

const FALLBACKS = {
  serve: "its clients use the serving agents of another region if they can reach them, and otherwise its other agents",
  sequence: "another agent there is the sequencer",
  background: "its other agents do the background work",
  mirror: "other agents run the mirrors"
} as const

/** Returns a notice for each way in which agents do work outside their roles. */
const roleNotices = ({ missing }: RolesStatus): ReadonlyArray<string> =>
  missing.map(({ role, region }) => `${region ?? "the cluster"} has no agent with the role ${role}: ${FALLBACKS[role]}`)

const rolesText = ({ roles }: Pick<AgentStatus, "roles">): string =>
  roles.length < Object.keys(FALLBACKS).length ? roles.join(",") : "all"
