/** The limits that the cluster is nearest to [pure]. */
import { percentText, plural } from "#core/model/text/formatting.ts"
import { type Cell, type Column, type Content, NONE, UNKNOWN } from "../../cell.ts"
import { note, onPage, type SectionView, table } from "../../view.ts"

export interface LimitsFields {
  readonly limits: LimitsStatus
}

export interface LimitsStatus {
  /** The limit with the highest known usage. Null if no usage is known. */
  readonly nearest: LimitStatus | null
  /** All limits by descending usage. Those with an unknown usage come last. */
  readonly all: ReadonlyArray<LimitStatus>
  /** The number of agents that have not reported their usage, because they did not respond. */
  readonly agentsUnknown: number
}

export interface LimitStatus {
  /** The value of the label `limit` in the metric `meridian_limit_usage_ratio`. */
  readonly name: string
  readonly title: string
  /** The used part of the limit, where 1 is the whole limit. */
  readonly usage: number | null
  /** The agent with the highest usage. Null for a limit of the whole cluster. */
  readonly agent: string | null
  readonly fix: string
}

export const section: SectionView<LimitsFields> = {
  title: "Limits",
  position: 130,
  isWide: true,
  view: ({ limits }) => [
    note("nearest limit", ...summaryOf(limits)),
    onPage(table(limits.all, { nameOf: ({ title }) => title, columns: COLUMNS }))
  ]
}

/** The alert MeridianLimitNear has the same threshold. */
const NEAR_USAGE = 0.8
/** Below this usage a limit needs no action (docs/sizing.md#find-the-nearest-limit), so its fix is not shown. */
const ADVISED_USAGE = 0.6

const usageCell = (usage: number, text: string): Cell => ({ text, tone: usage >= NEAR_USAGE ? "warning" : undefined })

/** Describes the nearest limit, then its fix if one is due, and then what is unknown and could therefore be nearer. */
const summaryOf = ({ nearest, all, agentsUnknown }: LimitsStatus): ReadonlyArray<Content> => {
  if (nearest === null || nearest.usage === null) return ["unknown, because no agent has reported its usage"]
  const { title, usage, agent, fix } = nearest
  const unknown = all.filter((limit) => limit.usage === null).map(({ name }) => name)
  if (agentsUnknown > 0) unknown.push(`the limits of ${plural(agentsUnknown, "agent")}`)
  return [
    usageCell(usage, `${title}, ${percentText(usage)} used${agent === null ? "" : ` on ${agent}`}`),
    ...(usage < ADVISED_USAGE ? [] : [`${usage >= NEAR_USAGE ? "fix" : "before it is reached"}: ${fix}`]),
    ...(unknown.length === 0 ? [] : [`unknown: ${unknown.join(", ")}`])
  ]
}

const COLUMNS: ReadonlyArray<Column<LimitStatus>> = [
  { head: "limit", kind: "sentence", cell: ({ title, fix }) => ({ text: title, hint: fix }) },
  { head: "highest on", isOptional: true, cell: ({ agent, usage }) => (usage === 0 ? NONE : (agent ?? NONE)) },
  {
    head: "used",
    kind: "number",
    cell: ({ usage }) => (usage === null ? UNKNOWN : usageCell(usage, percentText(usage)))
  }
]
