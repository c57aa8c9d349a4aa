/** The applications that use the cluster, and what their owners should change [pure]. */
import { plural } from "#core/model/text/formatting.ts"
import {
  bugText,
  type ClientGroup,
  type ClientList,
  findingsText,
  inlineWritersOf,
  libraryText,
  needsAttention,
  RATES_NOTE,
  REFUSAL_ADVICE,
  refusalsText,
  UNKNOWN_ZONE_ADVICE
} from "#reports/clients/client-list.ts"
import { adviceCell, type Column, NONE, READ, WRITTEN } from "../../cell.ts"
import { type Block, inTerminal, note, onPage, type SectionView, sortedBy, table } from "../../view.ts"

export interface ClientsFields {
  readonly clients: ClientList<ClientStatus>
}

/** The status has no principals, hosts or topics of clients. */
export interface ClientStatus extends ClientGroup {
  /** Null if the caller is not authenticated. The row then has all clients of its library, version and region. */
  readonly clientId: string | null
}

const LABEL = "clients"

export const section: SectionView<ClientsFields> = {
  title: "Clients",
  position: 45,
  isWide: true,
  view: ({ clients }) => {
    const { applications, gaps } = clients
    const hasIds = applications.shown.every(({ clientId }) => clientId !== null)
    const rows = sortedBy(applications, (row) => `${needsAttention(row) ? 0 : 1} ${nameOf(row)}`)
    const columns = hasIds ? [CLIENT_ID, ...COLUMNS] : COLUMNS
    return [
      inTerminal(note(LABEL, ...summaryLines(applications.shown))),
      note("largest inline writers", ...inlineLines(applications.shown)),
      onPage(
        table(rows, {
          nameOf,
          keywordsOf: (row) => [findingsText(row)],
          columns,
          details: (row) => detailsOf(row, clients)
        })
      ),
      onPage(
        note(
          undefined,
          ...(applications.total === 0
            ? ["Clients appear here when they connect."]
            : [`${RATES_NOTE} The other rates on this page cover 5 s.`]),
          ...(hasIds ? [] : [WITHOUT_IDS]),
          ...gaps.map((gap) => ({ text: `The list is incomplete: ${gap}.`, tone: "unknown" as const }))
        )
      )
    ]
  }
}

const WITHOUT_IDS = adviceCell("Client ids are hidden, because this port has no token. `meridian clients` lists them.")

const nameOf = (row: ClientStatus): string => `${row.clientId ?? ""} ${libraryText(row)} ${row.region}`.trimStart()

const INLINE_WRITERS_SHOWN = 3

const inlineLines = (rows: ReadonlyArray<ClientStatus>): ReadonlyArray<string> =>
  inlineWritersOf(rows)
    .slice(0, INLINE_WRITERS_SHOWN)
    .map(({ row, rateText }) => `${nameOf(row)}: ${rateText}${row.limit === null ? "" : `. Fix: ${row.limit.advice}`}`)

const summaryLines = (rows: ReadonlyArray<ClientStatus>): ReadonlyArray<string> => {
  const count = (finding: string, hasFinding: (row: ClientStatus) => boolean): ReadonlyArray<string> =>
    rows.some(hasFinding) ? [`${plural(rows.filter(hasFinding).length, "application")} ${finding}`] : []
  const findings = [
    ...count("with refused requests", ({ refusals }) => refusals.length > 0),
    ...count("limited by own settings", ({ limit }) => limit !== null),
    ...count("with known bugs", (row) => row.defects.length > 0 && row.isLibraryGuessed !== true),
    ...count("with possible bugs", (row) => row.defects.length > 0 && row.isLibraryGuessed === true),
    ...count("with an unknown zone", ({ hasUnknownZone }) => hasUnknownZone === true)
  ]
  return findings.length === 0 ? [] : [`${findings.join(", ")} (see \`meridian clients --needs-attention\`)`]
}

const CLIENT_ID: Column<ClientStatus> = { head: "client id", kind: "name", cell: ({ clientId }) => clientId || NONE }

const COLUMNS: ReadonlyArray<Column<ClientStatus>> = [
  { head: "library", kind: "name", cell: libraryText },
  { head: "region", cell: ({ region }) => region },
  { head: "connections", kind: "number", isOptional: true, cell: ({ connections }) => String(connections) },
  WRITTEN,
  {
    head: "latency",
    hint: "The mean time from reading a Produce request to responding",
    kind: "number",
    isOptional: true,
    cell: ({ produceLatencyMs: ms }) => (ms === null ? NONE : `${Math.round(ms)} ms`)
  },
  READ,
  {
    head: "findings",
    kind: "sentence",
    cell: (row) => (needsAttention(row) ? { text: findingsText(row), tone: "warning" } : NONE)
  }
]

const detailsOf = (row: ClientStatus, { defects }: ClientList<ClientStatus>): ReadonlyArray<Block> => {
  const defectNotes = (label: string, ids: ReadonlyArray<string>): ReadonlyArray<Block> =>
    defects.flatMap(({ id, problem, advice }) =>
      ids.includes(id) ? note(label, adviceCell(`${problem}. ${advice}.`)) : []
    )
  const notes = [
    ...(row.refusals.length > 0
      ? [note("refused", `${refusalsText(row)}.`), note("fix", adviceCell(`${REFUSAL_ADVICE}.`))]
      : []),
    ...(row.limit === null
      ? []
      : [note("limit", `${row.limit.why}.`), note("fix", adviceCell(`${row.limit.advice}.`))]),
    ...(row.hasUnknownZone === true ? [note("unknown zone", `${UNKNOWN_ZONE_ADVICE}.`)] : []),
    ...defectNotes(bugText(row), row.defects),
    ...defectNotes("avoided bug", row.avoidedDefects)
  ]
  return notes.length > 0 ? notes : [note(undefined, "The agents have seen no limit, and know no bug of this client.")]
}
