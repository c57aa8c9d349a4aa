/**
 * The agent's side of the commands that the `meridian` program sends to a running cluster
 * (api/20000-cluster-command.ts).
 *
 * The agent is started with a table of commands. Each command validates its own arguments and finishes within its
 * timeout. A client that missed the response may retry, so a command must be safe to repeat. The handler audits every
 * command that needs Alter, so a command does not audit itself.
 */
import { type Effect, Schema } from "effect"
import { type Actor, type AuditFields } from "#core/authorization/change-audit.ts"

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

export type CommandArguments = Readonly<Record<string, unknown>>

interface Command {
  /** Runs the command. The result must be serializable as JSON. */
  (args: CommandArguments, caller: Actor): Effect.Effect<unknown, CommandRefused>
  /** Whether the call only reads, so that Describe on the cluster is enough. All other calls need Alter. */
  readonly onlyReads?: (args: CommandArguments) => boolean
  /** Selects the arguments for the audit log, or returns undefined if this call changes nothing. The default is `simpleArguments`. */
  readonly auditedArguments?: (args: CommandArguments) => AuditFields | undefined
  /** Returns the timeout of the call. The default is `agentLimits.clusterCommandMs`. */
  readonly timeoutMs?: (args: CommandArguments) => number
}

export interface ClusterCommands {
  readonly [name: string]: Command
}

/**
 * Marks a command as read-only: it changes nothing and returns no records or secrets. If `actions` is given, only calls
 * whose `action` argument is in that list are read-only.
 */
export const reading = (command: Command, actions?: ReadonlyArray<unknown>): Command =>
  Object.assign((args: CommandArguments, caller: Actor) => command(args, caller), {
    onlyReads: ({ action }: CommandArguments) => actions?.includes(action) ?? true
  })

/**
 * Selects the arguments that are scalars or lists of scalars. Nested objects are left out, because they may contain
 * secrets, such as SCRAM keys or a mirror's credentials.
 */
export const simpleArguments = (args: CommandArguments): AuditFields =>
  Object.fromEntries(
    Object.entries(args).filter(([, value]) => [value].flat().every((item) => typeof item !== "object"))
  )
