/**
 * Formats the status of a cluster for a terminal [pure]: a table of regions, the current problems, and the effect of
 * losing one more region.
 */
import { type AgentStatus, type ClusterStatus, isLive, type RegionStatus } from "#replication/status/cluster-status.ts"
import {
  moveTexts,
  placementStateText,
  topicCountText,
  usesPlacements
} from "#replication/status/sections/overview/placements.ts"
import { agoText, bytesText, countText } from "#core/model/text/formatting.ts"
import {
  agentGroupText,
  lossTone,
  isNear,
  limitTexts,
  peerProofTexts,
  problemText,
  quorumText,
  readsText,
  roleNotices,
  rolesText,
  sequencerText,
  survivalText,
  transactionTexts,
  writesText
} from "#regions/status/words.ts"
import { printable, textTable } from "../shared/output.ts"

export type Paint = (colour: "good" | "warning" | "bad" | "faint", text: string) => string

const PLAIN: Paint = (_colour, text) => text

const CODES = { good: 32, warning: 33, bad: 31, faint: 2 } as const

export const inColour: Paint = (colour, text) => `\u001b[${CODES[colour]}m${text}\u001b[0m`

const COLOURS = { healthy: "good", degraded: "warning", unavailable: "bad" } as const

export const statusText = (status: ClusterStatus, paint: Paint = PLAIN): string => {
  const { problems, ifRegionLost, time } = status
  const out = problems.map((problem) => {
    const before = problem.kind === "copies" ? ", the oldest for" : ", for"
    const since = problem.since === null ? "" : `${before} ${agoText(problem.since, time)}`
    const why = problem.why === null ? "" : paint("faint", `\n    ${printable(problem.why)}`)
    return `  ${printable(problemText(problem))}${since}${why}`
  })
  const losses = ifRegionLost.map((loss) => {
    const texts = [writesText(loss), readsText(loss), sequencerText(loss), quorumText(loss)]
    const text = loss.isLost ? "is already down" : texts.filter((each) => each !== undefined).join("; ")
    return [loss.region, paint(loss.isLost ? "faint" : lossTone(loss), text)]
  })
  return [
    `cluster ${status.cluster}: ${paint(COLOURS[status.state], status.state)}`,
    paint("faint", factsText(status)),
    ...peerProofTexts(status.peerProof).map((text, index) => `${index === 0 ? "" : "  "}${printable(text)}`),
    "",
    ...textTable(COLUMNS, status.regions.map(rowOf(status))),
    "",
    ...placementLines(status),
    ...agentGroupLines(status),
    ...roleLines(status),
    ...transactionLines(status),
    ...limitLines(status, paint),
    problems.length === 0 ? "no problems" : "problems:",
    ...out,
    "",
    "if one more region fails:",
    ...rows(losses).map((line) => `  ${line}`),
    ""
  ].join("\n")
}

const placementLines = (status: ClusterStatus): ReadonlyArray<string> => {
  if (!usesPlacements(status)) return []
  const cells = (status.placements ?? []).map((each) => [
    each.placement,
    topicCountText(each),
    rateText(each.recordsWrittenPerSecond, each.bytesWrittenPerSecond),
    rateText(each.recordsReadPerSecond, each.bytesReadPerSecond),
    placementStateText(each)
  ])
  return [...textTable(["placement", "topics", "written", "read", "state"], cells), ...moveTexts(status), ""]
}

/** A cluster without agent groups gets no lines. */
const agentGroupLines = ({ agentGroups = [] }: ClusterStatus): ReadonlyArray<string> => {
  if (agentGroups.length === 0) return []
  const cells = agentGroups.map((group) => [
    agentGroupText(group),
    agentsText(group.agents),
    String(group.connections),
    rateText(group.recordsWrittenPerSecond, group.bytesWrittenPerSecond),
    rateText(group.recordsReadPerSecond, group.bytesReadPerSecond),
    [...new Set(group.agents.filter(isLive).map(({ region }) => region))].join(", ") || "-"
  ])
  return [...textTable(["agent group", "agents", "clients", "written", "read", "regions"], cells), ""]
}

/** Counts the live agents of each region by their roles. A cluster that does not use roles gets no lines. */
const roleLines = ({ roles, regions }: ClusterStatus): ReadonlyArray<string> => {
  if (roles === undefined || roles.state === "unused") return []
  const pools = regions.flatMap(({ name, agents }) => {
    const counts = [...Map.groupBy(agents.filter(isLive), rolesText)].map(([text, { length }]) => `${length} ${text}`)
    return counts.length === 0 ? [] : [[name, counts.join("; ")]]
  })
  return ["roles:", ...[...rows(pools), ...roleNotices(roles)].map((line) => `  ${line}`), ""]
}

/** A cluster that has no transactional ids and no blocked partitions gets no lines. */
const transactionLines = ({ transactions, time }: ClusterStatus): ReadonlyArray<string> => {
  if (transactions?.isEnabled && transactions.transactionalIds === 0 && transactions.stableOffsetLag === null) return []
  const [first, ...rest] = transactionTexts(transactions, time).map((text) => printable(text))
  return [`transactions: ${first}`, ...rest.map((text) => `  ${text}`), ""]
}

const limitLines = ({ limits }: ClusterStatus, paint: Paint): ReadonlyArray<string> => {
  const [first = "", ...rest] = limitTexts(limits).map((text) => printable(text))
  const nearest = isNear(limits?.nearest?.usage ?? 0) ? paint("warning", first) : first
  return [`nearest limit: ${nearest}`, ...rest.map((text) => paint("faint", `  ${text}`)), ""]
}

const COLUMNS = ["region", "agents", "clients", "written", "read", "buckets", "missing copies"]

const rowOf =
  ({ buckets, sequencer }: ClusterStatus) =>
  (region: RegionStatus): ReadonlyArray<string> => {
    const own = buckets.filter((bucket) => bucket.region === region.name)
    const out = own.filter(({ isInAckPath }) => !isInAckPath).length
    const missing = own.reduce((sum, { missingCopies }) => sum + missingCopies, 0)
    return [
      `${region.name}${region.name === sequencer.region ? " *" : ""}`,
      region.isBucketsOnly === true && !region.agents.some(isLive) ? "-" : agentsText(region.agents),
      region.isBucketsOnly === true ? "-" : String(region.connections),
      rateText(region.recordsWrittenPerSecond, region.bytesWrittenPerSecond),
      rateText(region.recordsReadPerSecond, region.bytesReadPerSecond),
      own.length === 0 ? "-" : out === 0 ? `${own.length} in use` : `${out} of ${own.length} not in use`,
      missing === 0 ? "-" : countText(missing)
    ]
  }

/**
 * Formats the number of live agents, and the expected number if it differs. An agent that has left the cluster is not
 * expected.
 */
const agentsText = (agents: ReadonlyArray<AgentStatus>): string => {
  const live = agents.filter(isLive).length
  const expected = agents.filter(({ state }) => state !== "gone").length
  if (live === 0) return "none"
  return live === expected ? String(live) : `${live} of ${expected}`
}

const rateText = (records: number, bytes: number): string =>
  records === 0 && bytes === 0 ? "-" : `${countText(records)}/s, ${bytesText(bytes)}/s`

const factsText = ({ sequencer, database, time }: ClusterStatus): string => {
  const since = sequencer.since === null ? "" : ` (for ${agoText(sequencer.since, time)})`
  const latency = database.latencyMs === null ? "does not respond" : `responds in ${database.latencyMs} ms`
  const server = database.server === null ? database.kind : `${database.kind} at ${printable(database.server)}`
  const who =
    sequencer.agent === null ? "there is no sequencer" : `* ${printable(sequencer.agent)} is the sequencer${since}`
  const survival = database.survival ? `, ${survivalText(database.survival.goal)}` : ""
  return `${who}; database (${server}) ${latency}${survival}`
}

/** Formats two columns without a header. The second may contain colour codes, so it is not padded. */
const rows = (cells: ReadonlyArray<ReadonlyArray<string>>): ReadonlyArray<string> => {
  const width = Math.max(0, ...cells.map(([first]) => first!.length))
  return cells.map(([first, text]) => `${first!.padEnd(width)}  ${text}`)
}
