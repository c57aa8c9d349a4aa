/**
 * A cluster command is a set of requests that the `meridian` program can send to any agent
 * (api/20000-cluster-command.ts). Its feature declares each request once:
 *
 *     const SnapshotCommand = declareCommand("snapshot", {
 *       delete: { arguments: Schema.Struct({ name }), result: Schema.Struct({ existed }), permission: "Alter" }
 *     })
 *
 * The agent's handlers (`implement`) and the program's calls (`Send`) take their types and their checks from that
 * declaration.
 *
 * Agents and programs of different versions work together. Both sides therefore ignore unknown fields, and a field that
 * is added after a release must be optional. An older agent also ignores a new argument, so a request that it must not
 * mistake for an existing one, such as a dry run, needs an action of its own.
 *
 * The program may send a request to several agents, so every request must be safe to repeat.
 */
import { Effect, Schema, SchemaIssue, SchemaParser } from "effect"
import { type Actor, type AuditFields } from "#core/security/authorization/change-audit.ts"
import { isObject } from "#core/model/json.ts"
import { limits } from "#core/model/limits.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { serverLimits } from "./limits.ts"

/** The arguments as they were sent, before they are decoded. */
export type CommandArguments = Readonly<Record<string, unknown>>

interface Declaration {
  readonly arguments: Schema.ConstraintDecoder<object>
  /** The program only checks the result, so that `--json` also shows the fields of newer agents. */
  readonly result: Schema.ConstraintDecoder<unknown>
  /** The operation on the cluster. Describe suits only a request that changes nothing, and returns no records or secrets. */
  readonly permission: "Describe" | "Alter"
  /**
   * A request that needs Alter logs the event `audit.cluster_command`. This function selects the event's arguments, and
   * `false` omits the event and the wait for the archive, for a request that changes nothing. The default is
   * `simpleArguments`.
   */
  readonly audit?: ((args: CommandArguments) => AuditFields) | false
  /** The timeout of both the agent and the program. The default is `serverLimits.clusterCommandMs`. */
  readonly timeoutMs?: number
  /**
   * True if a repetition may not report all that the first request has done. The program then waits longer for an agent
   * that has the request, before it tries the next one.
   */
  readonly reportsOnce?: boolean
  /** True for a request with Alter that one agent sends to the others (core/peer/peer-commands.ts). Clients cannot send it. */
  readonly isBetweenAgents?: true
  /** Some released requests are sent under a command name of their own, without an action. */
  readonly releasedAs?: string
}

export interface Command {
  readonly name: string
  readonly actions: Readonly<Record<string, Declaration>>
}

export const declareCommand = <const Actions extends Command["actions"]>(name: string, actions: Actions) => ({
  name,
  actions
})

export type ActionOf<C extends Command> = keyof C["actions"] & string
export type ArgumentsOf<C extends Command, Action extends ActionOf<C>> = C["actions"][Action]["arguments"]["Type"]
export type ResultOf<C extends Command, Action extends ActionOf<C>> = C["actions"][Action]["result"]["Type"]

/** Sends one request of a command. The caller may omit the arguments that have a default. */
export type Send<C extends Command, E> = <Action extends ActionOf<C>>(
  action: Action,
  args: C["actions"][Action]["arguments"]["Encoded"]
) => Effect.Effect<ResultOf<C, Action>, E>

export const NO_ARGUMENTS = Schema.Struct({})

/** Gives an argument the value that applies if a program omits it. */
export const withDefault = <S extends Schema.Constraint>(schema: S, value: S["Encoded"]) =>
  Schema.withDecodingDefault<S>(Effect.succeed(value))(schema)

/**
 * The schema of a large result whose type is defined by the code that builds it. It checks only that the result has the
 * given fields, which every release must send.
 */
export const reportWith = <Report>(...fields: ReadonlyArray<keyof Report & string>) =>
  Schema.declare((value): value is Report => isObject(value) && fields.every((field) => field in value))

/**
 * Selects the arguments that are scalars or lists of scalars. Nested objects are left out, because they may contain
 * secrets, such as SCRAM keys or a mirror's credentials.
 */
export const simpleArguments = (args: CommandArguments): AuditFields =>
  Object.fromEntries(
    Object.entries(args).filter(([, value]) => [value].flat().every((item) => typeof item !== "object"))
  )

/** The reason why a command was not run. The message is for the user, and names the field and the fix. */
export class CommandRefused extends Schema.TaggedError<CommandRefused>()("CommandRefused", {
  /** `invalid` means that the arguments are wrong. `unavailable` means that the agent cannot run the command now. */
  reason: Schema.Literals(["invalid", "unavailable"]),
  message: Schema.String
}) {}

export const invalid = (message: string): CommandRefused => new CommandRefused({ reason: "invalid", message })

/** `cause` is the message, or an error that has one. */
export const unavailable = (cause: string | { readonly message: string }): CommandRefused =>
  new CommandRefused({ reason: "unavailable", message: typeof cause === "string" ? cause : cause.message })

/** Returns a request's declaration with its defaults, and the names under which the request is sent. */
export const requestOf = ({ name, actions }: Command, action: string) => {
  const declared = actions[action]!
  const { audit = simpleArguments, timeoutMs = serverLimits.clusterCommandMs, releasedAs } = declared
  return { ...declared, audit, timeoutMs, command: releasedAs ?? name, action: releasedAs ? undefined : action }
}

/** One row of an agent's table of requests. */
export interface Handler extends Readonly<ReturnType<typeof requestOf>> {
  readonly run: (args: CommandArguments, caller: Actor) => Effect.Effect<unknown, CommandRefused>
}

type Implementation<C extends Command> = {
  readonly [Action in ActionOf<C>]: (
    args: ArgumentsOf<C, Action>,
    caller: Actor
  ) => Effect.Effect<ResultOf<C, Action>, CommandRefused>
}

/** Returns the handlers of a command. Each one decodes the arguments before it calls the implementation. */
export const implement = <C extends Command>(command: C, implementation: Implementation<C>): ReadonlyArray<Handler> =>
  Object.keys(command.actions).map((action: ActionOf<C>) => {
    const request = requestOf(command, action)
    const decode = SchemaParser.decodeUnknownEffect(request.arguments)
    const run: Handler["run"] = (args, caller) =>
      Effect.flatMap(Effect.mapError(decode(args), explainIssue), (decoded) => implementation[action](decoded, caller))
    return { ...request, run }
  })

const listIssues = SchemaIssue.makeFormatterStandardSchemaV1({
  leafHook: (issue) => (issue._tag === "MissingKey" ? "is missing: add it" : SchemaIssue.defaultLeafHook(issue))
})

/** The parser does not report the wrong value, which may be a secret. */
const explainIssue = (issue: SchemaIssue.Issue): CommandRefused => {
  const { path = [], message } = listIssues(issue).issues[0]!
  return invalid(`${path.map(String).join(".")}: ${message.replace(/^Expected /, "must be ")}`)
}

export type FindHandler = (command: string, args: CommandArguments) => Handler | CommandRefused

/** The refusal of an unknown action starts with these words in every release. */
export const UNKNOWN_ACTION = "action: must be"

/** Returns the lookup in an agent's table. While the rest of the table is not running, `added` returns the reason. */
export const makeHandlerLookup =
  (own: ReadonlyArray<Handler>, added: () => OrProblem<ReadonlyArray<Handler>> = () => []): FindHandler =>
  (command, args) => {
    const running = added()
    const all = typeof running === "string" ? own : [...running, ...own]
    const named = all.filter((each) => each.command === command)
    const handler = named.find(({ action }) => action === undefined || action === args["action"])
    if (handler !== undefined) return handler
    if (named.length > 0) return invalid(`${UNKNOWN_ACTION} one of ${named.map(({ action }) => action).join(", ")}`)
    if (typeof running === "string") return unavailable(running)
    const known = [...new Set(all.map((each) => each.command))].join(", ")
    const requested = JSON.stringify(command.slice(0, limits.agentNameLengthMax))
    return invalid(`this agent has no command ${requested}: it has ${known}`)
  }
