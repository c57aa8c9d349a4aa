/**
 * ClusterCommand (key 20000), v0. This private API is not advertised (core/agent/api/20000-cluster-command.ts).
 *
 * The request's declaration sets its permission, its audit event and its timeout (core/server/cluster-commands.ts).
 * Invalid arguments get INVALID_REQUEST, a command that cannot run now gets COORDINATOR_NOT_AVAILABLE, and a command
 * that may have been cut short gets REQUEST_TIMED_OUT. Each error has a message for the user.
 *
 * An audited request is a change, so its response waits for the archive.
 */
import { Effect } from "effect"
import { isObject, parseJson } from "#core/model/json.ts"
import { limits } from "#core/model/limits.ts"
import { DONE, errorCodes } from "#core/protocol/error-codes.ts"
import { ClusterCommand } from "../api/20000-cluster-command.ts"
import { CommandRefused, invalid } from "#core/server/cluster-commands.ts"
import { clusterDenial, defineHandler, PER_RESOURCE } from "../handler.ts"
import { CLUSTER } from "#core/security/rules/acl.ts"
import { auditChange } from "#core/security/authorization/change-audit.ts"
import { confirmIfDenied } from "#core/security/requests/access-checks.ts"

export const clusterCommand = defineHandler(ClusterCommand, PER_RESOURCE, ({ findHandler, log, archive }) =>
  Effect.fnUntraced(function* ({ command, arguments: text }, { principal, peer }, access) {
    const parsed = parseJson(text)
    const args = isObject(parsed) ? parsed : {}
    const handler = isObject(parsed)
      ? findHandler(command, args)
      : invalid("arguments: must be a JSON object, such as {}")
    const operation = handler instanceof CommandRefused ? "Describe" : handler.permission
    yield* confirmIfDenied(log, access, operation, [CLUSTER])
    if (!access.authorize(operation, CLUSTER))
      return { ...clusterDenial(principal, operation), result: Buffer.alloc(0) }
    if (handler instanceof CommandRefused) return refusal(handler)
    if (handler.isBetweenAgents === true) return refusal(invalid("only an agent may send this request"))
    const { audit, timeoutMs } = handler
    const isChange = operation === "Alter" && audit !== false
    if (isChange) yield* auditChange("audit.cluster_command", { principal, peer }, { command, arguments: audit(args) })
    return yield* handler.run(args, { principal, peer }).pipe(
      Effect.match({ onSuccess: success, onFailure: refusal }),
      Effect.timeoutOrElse({
        duration: timeoutMs,
        orElse: () =>
          Effect.succeed(failure(errorCodes.REQUEST_TIMED_OUT, `${command} did not finish within ${timeoutMs} ms`))
      }),
      Effect.tap(isChange ? archive.forChanges : Effect.void)
    )
  })
)

const success = (result: unknown) => ({ ...DONE, result: Buffer.from(JSON.stringify(result) ?? "null") })

const refusal = ({ reason, message }: CommandRefused) =>
  failure(reason === "invalid" ? errorCodes.INVALID_REQUEST : errorCodes.COORDINATOR_NOT_AVAILABLE, message)

const failure = (errorCode: number, message: string) => ({
  errorCode,
  errorMessage: message.slice(0, limits.errorMessageLengthMax),
  result: Buffer.alloc(0)
})
