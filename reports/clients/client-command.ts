/** Handles the cluster command `clients`. Each agent filters its own connections, so a filter finds what a cut list omits. */
import { Effect } from "effect"
import { Agent } from "#core/agent/agent.ts"
import { type ClientConnection, type ClientTable, topicsOf } from "#core/agent/client-table.ts"
import { implement } from "#core/server/cluster-commands.ts"
import { matchesGlob } from "#core/model/text/glob.ts"
import { queryAllAgents, type Survey } from "#core/peer/peer-commands.ts"
import { PeerLinks } from "#core/peer/peer-links.ts"
import { PeerDirectory } from "#core/ports/peer-directory.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type AgentPart, applicationOf, buildList, gapsOfPart, mergeApplications } from "./applications.ts"
import { type Application, type ClientList, libraryText, needsAttention } from "./client-list.ts"
import { type ClientFilter, ClientsCommand } from "./client-requests.ts"
import { clientListLimits } from "./limits.ts"
import { libraryOf } from "#core/agent/producer-settings.ts"

export const clientHandlers = Effect.gen(function* () {
  const { clients } = yield* Agent
  const peers = { directory: yield* PeerDirectory, links: yield* PeerLinks }
  const listOwn = (filter: ClientFilter) => Effect.map(monotonicMs, (nowMs) => ownPartOf(clients.read(nowMs), filter))
  return implement(ClientsCommand, {
    "list-own": listOwn,
    list: Effect.fnUntraced(function* (args) {
      const query = { command: ClientsCommand, action: "list-own", args } as const
      return listOf(yield* queryAllAgents(peers, query, yield* listOwn(args)), args)
    })
  })
})

export const ownPartOf = (
  { connections, isComplete }: ReturnType<ClientTable["read"]>,
  filter: ClientFilter
): AgentPart<Application> => {
  const all = mergeApplications(connections.filter((each) => isMatch(each, filter)).map(applicationOf))
  const shown = all.slice(0, clientListLimits.applicationsListedMax)
  return { applications: { total: all.length, shown }, isComplete }
}

/** An application may need attention on only one agent, so that filter applies after the parts are merged. */
export const listOf = ({ responses, missing }: Survey<AgentPart<Application>>, filter: ClientFilter): ClientList => {
  const all = mergeApplications(responses.flatMap(({ result }) => result.applications.shown))
  return buildList(filter.needsAttention ? all.filter(needsAttention) : all, clientListLimits.applicationsListedMax, [
    ...missing.map(({ agent, why }) => `the clients of agent ${agent} are unknown: ${why}`),
    ...responses.flatMap(({ agent, result }) => gapsOfPart(agent.name, result))
  ])
}

const isMatch = (connection: ClientConnection, filter: ClientFilter): boolean =>
  matchesAny(filter.clientIds, [connection.clientId]) &&
  matchesAny(filter.principals, [connection.principal]) &&
  matchesAny(filter.libraries, libraryNamesOf(connection)) &&
  matchesAny(filter.regions, [connection.region]) &&
  matchesAny(filter.topics, topicsOf(connection))

/** Returns the library's name, with and without its version. */
const libraryNamesOf = (connection: ClientConnection): ReadonlyArray<string> =>
  ["", connection.client.version].map((version) => libraryText({ library: libraryOf(connection).library, version }))

const matchesAny = (patterns: ReadonlyArray<string>, names: ReadonlyArray<string>): boolean =>
  patterns.length === 0 || patterns.some((pattern) => names.some((name) => matchesGlob(pattern, name)))
