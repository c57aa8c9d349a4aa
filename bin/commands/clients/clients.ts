/**
 * `meridian clients`: lists the applications that use the cluster, and what their owners should change.
 *
 * Clients choose their ids and the names of their libraries, so every cell is escaped before it is measured.
 */
import { Effect, Record } from "effect"
import { firstItemsText } from "#core/model/text/formatting.ts"
import {
  type Application,
  type ClientList,
  findingsText,
  inlineWritersOf,
  libraryText,
  type Names,
  RATES_NOTE,
  REFUSAL_ADVICE,
  refusalsText,
  UNKNOWN_ZONE_ADVICE
} from "#reports/clients/client-list.ts"
import { type ClientFilter, ClientsCommand } from "#reports/clients/client-requests.ts"
import { clientListLimits } from "#reports/clients/limits.ts"
import { type Column, READ, WRITTEN } from "#reports/status/cell.ts"
import { programLimits } from "../../limits.ts"
import { invalid } from "../../process/command-failed.ts"
import { type ClusterFlags, connectCommand } from "../shared/cluster-client.ts"
import { type Lines, linesText, listed, quietly, report, textTable } from "../shared/output.ts"
import { textOf } from "../status/text.ts"

type Detail = { readonly verbose: boolean }

export const run = Effect.fnUntraced(function* (flags: ClusterFlags & ClientFilter & Detail) {
  const { bootstrapServer: _server, commandConfig: _config, verbose, ...filter } = flags
  const bareName = filter.principals.find((principal) => !/[:*]/.test(principal))
  if (bareName !== undefined) return yield* invalid(`--principal: write User:${bareName}`)
  const problem = findPatternProblem(filter)
  if (problem !== undefined) return yield* invalid(problem)
  const send = yield* connectCommand(flags, ClientsCommand)
  return yield* report(yield* send("list", filter), (list) => clientsText(list, { verbose }))
}, quietly)

const FLAGS = {
  clientIds: "client-id",
  principals: "principal",
  libraries: "library",
  regions: "region",
  topics: "topic"
}

/** Agents check the same limits, but their message names the field of the request instead of the flag. */
export const findPatternProblem = (filter: Partial<ClientFilter>): string | undefined => {
  const { filterPatternsMax: countMax, filterPatternLengthMax: lengthMax } = clientListLimits
  for (const [field, flag] of Record.toEntries(FLAGS)) {
    const patterns = filter[field] ?? []
    if (patterns.length > countMax) return `--${flag}: give at most ${countMax} values`
    if (patterns.some(({ length }) => length > lengthMax)) return `--${flag}: use at most ${lengthMax} characters`
  }
  return undefined
}

export const clientsText = (list: ClientList, detail: Detail): string => {
  const { shown, total } = list.applications
  const columns = detail.verbose ? [...COLUMNS, ...VERBOSE_COLUMNS] : COLUMNS
  const table = textTable(
    columns.map(({ head }) => head),
    shown.map((application) => columns.map(({ cell }) => textOf(cell(application))))
  )
  const omitted = total > shown.length ? [`and ${total - shown.length} more (a filter shows them)`] : []
  return linesText(
    total === 0 ? ["no clients were found"] : [...table, ...omitted, RATES_NOTE],
    listed("refused requests", refusalLines(shown)),
    listed("limited by their own settings", shown.flatMap(limitLines)),
    listed(
      "writing inline, which costs more than segments",
      inlineWritersOf(shown).map(({ row, rateText }) => `${nameOf(row)} (${row.region}): ${rateText}`)
    ),
    listed("unknown zone", shown.flatMap(unknownZoneLines)),
    listed("known bugs", defectLines(list, "defects")),
    listed("known bugs that agents work around", detail.verbose ? defectLines(list, "avoidedDefects") : []),
    listed("the list is incomplete", list.gaps)
  )
}

const nameOf = ({ clientId }: Application): string => clientId || "(no client id)"

const namesText = ({ shown, hasMore }: Names): string => [...shown, ...(hasMore ? ["…"] : [])].join(",") || "-"

const COLUMNS: ReadonlyArray<Column<Application>> = [
  { head: "client id", cell: nameOf },
  { head: "principal", cell: ({ principal }) => principal },
  { head: "library", cell: libraryText },
  { head: "region", cell: ({ region }) => region },
  { head: "connections", cell: ({ connections }) => String(connections) },
  WRITTEN,
  { head: "latency", cell: ({ produceLatencyMs: ms }) => (ms === null ? "-" : `${Math.round(ms)} ms`) },
  READ,
  { head: "findings", cell: (application) => findingsText(application) || "-" }
]

const VERBOSE_COLUMNS: ReadonlyArray<Column<Application>> = [
  { head: "hosts", cell: ({ hosts }) => namesText(hosts) },
  { head: "topics", cell: ({ topics }) => namesText(topics) }
]

const refusalLines = (applications: ReadonlyArray<Application>): Lines => {
  const lines = applications
    .filter(({ refusals }) => refusals.length > 0)
    .map((each) => `${nameOf(each)} (${each.region}, ${namesText(each.hosts)}): ${refusalsText(each)}`)
  return lines.length === 0 ? [] : [...lines, `    ${REFUSAL_ADVICE}`]
}

const limitLines = (application: Application): Lines => {
  const { limit, region, hosts } = application
  if (limit === null) return []
  return [`${nameOf(application)} (${region}, ${namesText(hosts)}): ${limit.why}`, `    ${limit.advice}`]
}

const unknownZoneLines = (application: Application): Lines =>
  application.hasUnknownZone === true ? [`${nameOf(application)} (${application.region}): ${UNKNOWN_ZONE_ADVICE}`] : []

const conditionOf = ({ library, isLibraryGuessed }: Application): string =>
  isLibraryGuessed === true ? ` (if it uses ${library})` : ""

const defectLines = ({ applications, defects }: ClientList, field: "defects" | "avoidedDefects"): Lines =>
  defects.flatMap(({ id, problem, advice }) => {
    const listing = applications.shown.filter((each) => each[field].includes(id))
    const names = [...new Set(listing.map((each) => nameOf(each) + conditionOf(each)))]
    if (names.length === 0) return []
    const affected = firstItemsText(names.slice(0, programLimits.clientsNamed), names.length)
    return [`${id}: ${affected}`, `    ${problem}.`, `    ${advice}.`]
  })
