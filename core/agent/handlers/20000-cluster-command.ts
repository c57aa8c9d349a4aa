/**
 * ClusterCommand (key 20000), v0. This private API is not advertised (core/agent/api/20000-cluster-command.ts).
 *
 * Invalid arguments get INVALID_REQUEST, and a command that cannot run now gets COORDINATOR_NOT_AVAILABLE. Both errors
 * have a message for the user. A command needs Alter on the cluster and is audited. If it only reads, Describe is
 * enough.
 */
import { Effect } from "effect"
import { isObject, parseJson } from "#core/model/json.ts"
import { limits } from "#core/model/limits.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { ClusterCommand } from "../api/20000-cluster-command.ts"
import {
  type ClusterCommands,
  type CommandArguments,
  type CommandRefused,
  simpleArguments
} from "../cluster-commands.ts"
import { defineHandler } from "../handler.ts"
import { agentLimits } from "../limits.ts"
import { CLUSTER } from "#core/security/acl.ts"
import { auditChange } from "#core/authorization/change-audit.ts"
import { confirmIfDenied } from "../security/access-checks.ts"
import { clusterDenial, PER_RESOURCE } from "../security/access-rule.ts"

export const clusterCommand = defineHandler(ClusterCommand, PER_RESOURCE, ({ commands, log }) =>
  Effect.fnUntraced(function* (request, { principal, peer }, access) {
    const command = Object.hasOwn(commands, request.command) ? commands[request.command] : undefined
    const args = parseArguments(request.arguments)
    const operation = command === undefined || args === undefined || command.onlyReads?.(args) ? "Describe" : "Alter"
    yield* confirmIfDenied(log, access, operation, [CLUSTER])
    if (!access.authorize(operation, CLUSTER))
      return { ...clusterDenial(principal, operation), result: Buffer.alloc(0) }
    if (command === undefined) return refusal("invalid", unknownText(request.command, commands))
    if (args === undefined) return refusal("invalid", "arguments: must be a JSON object, such as {}")
    const audited = operation === "Alter" ? (command.auditedArguments ?? simpleArguments)(args) : undefined
    if (audited !== undefined) {
      yield* auditChange("audit.cluster_command", { principal, peer }, { command: request.command, arguments: audited })
    }
    const timeoutMs = command.timeoutMs?.(args) ?? agentLimits.clusterCommandMs
    return yield* command(args, { principal, peer }).pipe(
      Effect.map((result) => ({
        errorCode: errorCodes.NONE,
        errorMessage: null,
        result: Buffer.from(JSON.stringify(result) ?? "null")
      })),
      Effect.catch(({ reason, message }) => Effect.succeed(refusal(reason, message))),
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () => Effect.succeed(refusal("unavailable", `${request.command} did not finish within ${timeoutMs} ms`))
      })
    )
  })
)

const CODES = { invalid: errorCodes.INVALID_REQUEST, unavailable: errorCodes.COORDINATOR_NOT_AVAILABLE } as const

const refusal = (reason: CommandRefused["reason"], message: string) => ({
  errorCode: CODES[reason],
  errorMessage: message.slice(0, limits.errorMessageLengthMax),
  result: Buffer.alloc(0)
})

const unknownText = (requested: string, commands: ClusterCommands): string => {
  const known = Object.keys(commands).join(", ")
  const has = known === "" ? "it has none" : `it has ${known}`
  return `this agent has no command ${JSON.stringify(requested.slice(0, limits.agentNameLengthMax))}: ${has}`
}

const parseArguments = (text: string): CommandArguments | undefined => {
  const value = parseJson(text)
  return isObject(value) ? value : undefined
}
