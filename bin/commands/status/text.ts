/**
 * Formats the status of a cluster for a terminal [pure]: its state, the views of the sections
 * (reports/status/view.ts), the current problems, and the effect of losing a region.
 */
import { agoText } from "#core/model/text/formatting.ts"
import { forecastOf, forecastTitle } from "#reports/status/overview/forecast-words.ts"
import { allAgents, type StatusProblem } from "#reports/status/overview/overview.ts"
import { problemText, survivalText } from "#reports/status/overview/words.ts"
import { type ClusterStatus, noticesOf, SECTIONS } from "#reports/status/cluster-status.ts"
import { type Cell, cellOf, type Content } from "#reports/status/cell.ts"
import { type Block, blocksFor, facts } from "#reports/status/view.ts"
import { type Lines, printable, textTable } from "../shared/output.ts"

export type Paint = (tone: Cell["tone"], text: string) => string

const PLAIN: Paint = (_tone, text) => text

const CODES: Readonly<Record<string, number>> = { good: 32, warning: 33, bad: 31, quiet: 2 }

export const inColour: Paint = (tone, text) => (tone && tone in CODES ? `\u001b[${CODES[tone]}m${text}\u001b[0m` : text)

const TONES = { healthy: "good", degraded: "warning", unavailable: "bad" } as const

export const statusText = (status: ClusterStatus, paint: Paint = PLAIN): string => {
  const { cluster, state, problems, ifRegionLost } = status
  const paragraphs: Array<Lines> = [
    [`cluster ${cluster}: ${paint(TONES[state], state)}`, paint("quiet", factsText(status))]
  ]
  let followsNotes = false
  for (const { view } of SECTIONS) {
    const blocks = blocksFor("terminal", view(status)).filter(({ kind }) => kind !== "figure")
    if (blocks.length === 0) continue
    // Consecutive sections that have only a few lines of text share a paragraph.
    const hasOnlyNotes = blocks.every(({ kind }) => kind === "note")
    const before = hasOnlyNotes && followsNotes ? paragraphs.pop()! : []
    paragraphs.push([...before, ...blocks.flatMap((block) => linesOf(block, paint))])
    followsNotes = hasOnlyNotes
  }
  const losses = ifRegionLost.map((loss) => {
    const { tone, clauses } = forecastOf(loss)
    return [loss.region, { tone, text: clauses.join("; ") }] as const
  })
  const notices = noticesOf(status).map(({ text }) => paint("warning", printable(text)))
  const none = notices.length === 0 ? "no problems" : "the cluster itself has no problems"
  const listed = ["problems:", ...problems.flatMap((each) => problemLines(each, status, paint))]
  paragraphs.push(
    problems.length === 0 ? [...notices, none] : [...notices, ...listed],
    linesOf(facts(forecastTitle(ifRegionLost), losses), paint)
  )
  return paragraphs.map((lines) => `${lines.join("\n")}\n`).join("\n")
}

const linesOf = (block: Block, paint: Paint): Lines => {
  const painted = (content: Content): string => paint(cellOf(content).tone, textOf(content))
  switch (block.kind) {
    case "note": {
      const lines = block.lines.map(painted)
      return block.label === undefined
        ? lines
        : lines.map((line, index) => (index === 0 ? `${block.label}: ${line}` : `  ${line}`))
    }
    case "facts": {
      const width = Math.max(0, ...block.entries.map(([term]) => term.length))
      const lines = block.entries.map(([term, value]) => `  ${printable(term).padEnd(width)}  ${painted(value)}`)
      return block.label === undefined ? lines : [`${block.label}:`, ...lines]
    }
    case "table": {
      const { shown, total } = block.rows
      // The cells have no colours, because their codes would count as part of a column's width.
      const lines = textTable(
        block.columns.map(({ head }) => head),
        shown.map(({ cells }) => cells().map(textOf))
      )
      return total > shown.length ? [...lines, `and ${total - shown.length} more`] : lines
    }
    case "progress":
      return [printable(block.text)]
    case "figure":
      return []
  }
}

/** Returns the text of a cell, escaped for the terminal. */
export const textOf = (content: Content): string => {
  const { text, detail } = cellOf(content)
  return printable(detail === undefined ? text : `${text}, ${detail}`)
}

/** The runbook is a link to the agent that has responded, or else a path in the package. */
const problemLines = (problem: StatusProblem, status: ClusterStatus, paint: Paint): Lines => {
  const { kind, since, why, advice, runbook } = problem
  const duration =
    since === null ? "" : `, ${kind === "copies" ? "the oldest for" : "for"} ${agoText(since, status.time)}`
  const { httpAddress, needsHttps } = allAgents(status).find(({ name }) => name === status.answeredBy) ?? {}
  const link = httpAddress === undefined ? runbook : `${needsHttps ? "https" : "http"}://${httpAddress}/${runbook}`
  return [
    `  ${printable(problemText(problem))}${duration}`,
    ...(why === null ? [] : [paint("quiet", `    ${printable(why)}`)]),
    `    what to do: ${printable(advice)}`,
    paint("quiet", `    runbook: ${printable(link)}`)
  ]
}

const factsText = ({ sequencer, database, time }: ClusterStatus): string => {
  const since = sequencer.since === null ? "" : ` (for ${agoText(sequencer.since, time)})`
  const latency = database.latencyMs === null ? "does not respond" : `responds in ${database.latencyMs} ms`
  const server = database.server === null ? database.kind : `${database.kind} at ${printable(database.server)}`
  const who =
    sequencer.agent === null ? "there is no sequencer" : `* ${printable(sequencer.agent)} is the sequencer${since}`
  const survival = database.survival ? `, ${survivalText(database.survival.goal)}` : ""
  return `${who}; database (${server}) ${latency}${survival}`
}
