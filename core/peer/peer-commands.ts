/**
 * Lets a cluster command collect facts that only each agent knows (api/10011-peer-command.ts). The command declares one
 * more request for an agent's own part, and sends it to all agents with `queryAllAgents`.
 *
 * The agent that receives the user's request checks the user's permission. Agents trust each other.
 */
import { Effect, Schema } from "effect"
import {
  type ActionOf,
  type ArgumentsOf,
  type Command,
  CommandRefused,
  type FindHandler,
  invalid,
  requestOf,
  type ResultOf
} from "#core/server/cluster-commands.ts"
import { isObject, parseJson } from "#core/model/json.ts"
import { limits } from "#core/model/limits.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { PeerCommand } from "./api/10011-peer-command.ts"
import { peerLimits } from "./limits.ts"
import { type PeerLinks } from "./peer-links.ts"
import { requestWithin } from "./peer-report.ts"
import { type PeerHandlers } from "./peer-session.ts"

export interface Peers {
  readonly directory: Pick<PeerDirectory["Service"], "self" | "allAgents">
  readonly links: PeerLinks["Service"]
}

/** An agent whose part of a result is missing. */
export interface MissingAgent {
  readonly agent: string
  readonly why: string
}

export interface Survey<Result> {
  readonly responses: ReadonlyArray<{ readonly agent: Pick<AgentRecord, "name" | "region">; readonly result: Result }>
  readonly missing: ReadonlyArray<MissingAgent>
}

/** Sends the request to every other agent that serves clients. `own` is this agent's result. */
export const queryAllAgents = Effect.fnUntraced(function* <C extends Command, Action extends ActionOf<C>>(
  { directory, links }: Peers,
  query: { readonly command: C; readonly action: Action; readonly args: ArgumentsOf<C, Action> },
  own: ResultOf<C, Action>
): Effect.fn.Return<Survey<ResultOf<C, Action>>> {
  const { command, action, result: schema } = requestOf(query.command, query.action)
  const request = { command, arguments: JSON.stringify({ ...query.args, action }) }
  const responses = [{ agent: directory.self, result: own }]
  const missing: Array<MissingAgent> = []
  const queryAgent = Effect.fnUntraced(function* (agent: AgentRecord) {
    const sent = yield* requestWithin(links, agent, { api: PeerCommand, request, waitMs: peerLimits.commandWaitMs })
    const lacks = (why: string): void => void missing.push({ agent: agent.name, why })
    if (sent.kind !== "response") return lacks(sent.why)
    if (sent.response.errorMessage !== null) return lacks(sent.response.errorMessage)
    const result = parseJson(sent.response.result.toString())
    if (Schema.is(schema)(result)) responses.push({ agent, result })
    else lacks("its response has an unknown form")
  })
  const others = directory.allAgents().filter(({ session }) => session !== directory.self.session)
  yield* Effect.forEach(others, queryAgent, { concurrency: "unbounded", discard: true })
  return { responses, missing: missing.toSorted((left, right) => (left.agent < right.agent ? -1 : 1)) }
})

/** A frame beyond the limit would close the connection, which also carries group requests. */
const encodeResult = (result: unknown): Effect.Effect<Buffer, CommandRefused> => {
  const bytes = Buffer.from(JSON.stringify(result) ?? "null")
  return bytes.length <= limits.peerFrameBytesMax / 2 ? Effect.succeed(bytes) : invalid("its response is too large")
}

export const makeCommandHandler =
  (findHandler: FindHandler): PeerHandlers["command"] =>
  ({ command, arguments: text }, from) => {
    const parsed = parseJson(text)
    const args = isObject(parsed) ? parsed : {}
    const handler = findHandler(command, args)
    const run = (): Effect.Effect<unknown, CommandRefused> => {
      if (handler instanceof CommandRefused) return handler
      if (handler.permission !== "Describe" && handler.isBetweenAgents !== true)
        return invalid("an agent may send only requests that change nothing")
      return handler.run(args, { principal: `Agent:${from.peer.name}` })
    }
    return Effect.match(Effect.flatMap(run(), encodeResult), {
      onSuccess: (result) => ({ errorMessage: null, result }),
      onFailure: ({ message }) => ({ errorMessage: message, result: Buffer.alloc(0) })
    })
  }
