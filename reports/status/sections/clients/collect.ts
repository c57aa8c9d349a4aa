/**
 * Merges the busiest applications that each agent reports, and those that need attention. Principals, hosts and topics
 * never enter a report.
 */
import { Clock, Effect, Schema } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { type ClientTable } from "#core/agent/client-table.ts"
import { reportWith } from "#core/server/cluster-commands.ts"
import { monotonicMsOf } from "#core/runtime/monotonic.ts"
import { reportsWith } from "#regions/agent-report.ts"
import {
  type AgentPart,
  applicationOf,
  buildList,
  clientIdPatternOf,
  commonClientIdOf,
  gapsOfPart,
  mergeGroups
} from "#reports/clients/applications.ts"
import { type ClientGroup } from "#reports/clients/client-list.ts"
import { clientListLimits } from "#reports/clients/limits.ts"
import { type Collector, defineSection } from "../../collector.ts"
import { type ClientsFields, section as view } from "./view.ts"

type NamedGroup = ClientGroup & { readonly clientId: string }

const ClientsReport = Schema.Struct({ clients: reportWith<AgentPart<NamedGroup>>("applications", "isComplete") })
type ClientsReport = typeof ClientsReport.Type

export const makeCollector = (
  table: Pick<ClientTable, "read">,
  readClockMs: () => number
): Collector<ClientsFields> => {
  let latest: { readonly atMs: number; readonly report: ClientsReport } | undefined
  return {
    report: (): ClientsReport => {
      const nowMs = readClockMs()
      if (latest === undefined || nowMs - latest.atMs >= clientListLimits.applicationsCacheMs)
        latest = { atMs: nowMs, report: reportOf(table.read(nowMs)) }
      return latest.report
    },
    collect: ({ reports, members }) => {
      const known = reportsWith(reports, ClientsReport)
      const unknown = members.filter((member) => !known.some(({ name }) => name === member))
      const gaps = [
        ...unknown.map((agent) => `agent ${agent} does not respond`),
        ...known.flatMap(({ name, report }) => gapsOfPart(name, report.clients))
      ]
      const rows = mergeByClientId(known.flatMap(({ report }) => report.clients.applications.shown))
      return { clients: buildList(rows, clientListLimits.applicationsInStatusMax, gaps) }
    },
    withoutClientIds: ({ clients }) => {
      const { applications, gaps } = clients!
      const { shown, total } = applications
      const rows = mergeGroups(
        shown,
        () => [],
        () => ({ clientId: null })
      )
      const omitted = total > shown.length ? [`it has only ${shown.length} of ${total} applications`] : []
      return { clients: buildList(rows, rows.length, [...gaps, ...omitted]) }
    }
  }
}

export const section = defineSection(
  view,
  Effect.zipWith(Agent, Clock.Clock, ({ clients }, clock) => makeCollector(clients, () => monotonicMsOf(clock)))
)

const reportOf = ({ connections, isComplete }: ReturnType<ClientTable["read"]>): ClientsReport => {
  const all = mergeByClientId(connections.map(applicationOf))
  const shown = all.slice(0, clientListLimits.applicationsInStatusMax)
  return { clients: { applications: { total: all.length, shown }, isComplete } }
}

const mergeByClientId = (parts: ReadonlyArray<NamedGroup>): ReadonlyArray<NamedGroup> =>
  mergeGroups(
    parts,
    ({ clientId }) => [clientIdPatternOf(clientId)],
    (same) => ({ clientId: commonClientIdOf(same) })
  )
