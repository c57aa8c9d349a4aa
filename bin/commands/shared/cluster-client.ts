/**
 * Sends a command to a running cluster over the port for Kafka clients (core/server/cluster-commands.ts).
 *
 * The addresses are tried in order until an agent responds. If an address does not respond quickly, for example because
 * its region is down, the command is also sent to the next address. Several agents may thus run a command, so every
 * command must be idempotent.
 */
import { Effect, Schema, type Scope } from "effect"
import * as TcpConnector from "#backends/network/tcp-connector.ts"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { type Command, requestOf, type Send, UNKNOWN_ACTION } from "#core/server/cluster-commands.ts"
import { type Address, addressText } from "#core/client/address-book.ts"
import { type ClientError } from "#core/client/client-error.ts"
import { connect } from "#core/client/connection.ts"
import { type ClientSecurity } from "#core/client/security.ts"
import { firstSuccess } from "#core/client/staggered.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { parseJson } from "#core/model/json.ts"
import { ConnectError, type Connector } from "#core/ports/connector.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { inPropertyNames } from "./command-config/property-names.ts"
import { quietly, type Reported } from "./output.ts"
import { type ClusterFlags, type ClusterTarget, readClusterTarget } from "./cluster-target.ts"

export { type ClusterFlags, readClusterTarget }

/**
 * Returns the function that sends the command's requests to the cluster that the flags name. `timeoutMs` overrides the
 * declared timeouts.
 */
export const connectCommand = <C extends Command>(flags: ClusterFlags, command: C, timeoutMs?: number) =>
  Effect.map(readClusterTarget(flags), (target) => senderTo(target, command, timeoutMs))

/** Defines a command that starts by connecting to the cluster, and does all of its work with the requests of `command`. */
export const clusterCommand =
  <C extends Command, Flags>(
    command: C,
    run: (send: Send<C, CommandFailed>, flags: Flags) => Effect.fn.Return<Reported, CommandFailed, Scope.Scope>
  ) =>
  (flags: ClusterFlags & Flags): Effect.Effect<Reported, CommandFailed> =>
    quietly(Effect.flatMap(connectCommand(flags, command), (send) => Effect.gen(() => run(send, flags))))

export const senderTo =
  <C extends Command>(target: ClusterTarget, command: C, timeoutMs?: number): Send<C, CommandFailed> =>
  (name, args) => {
    const { action, ...request } = requestOf(command, name)
    const sent = { ...request, ...target, arguments: Object.assign({ action }, args) }
    const sending = sendClusterCommand({ ...sent, timeoutMs: timeoutMs ?? request.timeoutMs })
    return Effect.filterOrFail(sending, Schema.is(request.result), () =>
      failed("the agent's response has an unknown form: use the same version of this program as the agents")
    )
  }

interface ClusterRequest extends ClusterTarget {
  readonly command: string
  readonly arguments?: object
  /** The timeout for each address. */
  readonly timeoutMs: number
  readonly reportsOnce?: boolean | undefined
}

/**
 * Returns the command's parsed JSON result, or undefined if it is not JSON. Fails with exit code 2 if the agent rejects
 * the arguments or denies access.
 */
export const sendClusterCommand = Effect.fnUntraced(function* (
  request: ClusterRequest
): Effect.fn.Return<unknown, CommandFailed> {
  const unsuccessful: Attempts = new Map()
  let hasResponse = false
  const attempts = request.addresses.map((address) =>
    sendToAgent(request, address, unsuccessful).pipe(
      Effect.flatMap((response) => {
        const { errorCode, errorMessage } = response
        hasResponse = true
        unsuccessful.delete(address)
        if (FINAL.has(errorCode)) return Effect.succeed(response)
        const why = `reports: ${errorMessage ?? `error ${errorCode}`}`
        const mayHaveRun = errorCode === errorCodes.REQUEST_TIMED_OUT
        return Effect.fail<Failure>({ why, mayHaveRun })
      }),
      Effect.tapError((failure) => Effect.sync(() => unsuccessful.set(address, failure)))
    )
  )
  const failures = () => Array.from(unsuccessful, ([address, failure]) => ({ address, ...failure }))
  const extension = (index: number): Effect.Effect<void> =>
    request.reportsOnce === true && unsuccessful.get(request.addresses[index]!) === RUNNING
      ? Effect.sleep(programLimits.commandSlowAgentMs)
      : Effect.void
  const { errorCode, errorMessage, result } = yield* Effect.mapError(
    firstSuccess(attempts, programLimits.commandNextAgentMs, extension),
    () => failed((hasResponse ? failuresText(failures()) : noResponseText(request, failures())) + (request.note ?? ""))
  )
  if (errorCode === errorCodes.INVALID_REQUEST || errorCode === errorCodes.POLICY_VIOLATION) {
    // The refusal may be the result of an earlier attempt that has succeeded.
    const earlier = failures().filter(({ mayHaveRun }) => mayHaveRun)
    const message = errorMessage ?? "the agent refused the command"
    const refusal = message.startsWith(UNKNOWN_ACTION) ? OLDER_AGENT : message
    return yield* invalid(earlier.length === 0 ? refusal : `${refusal}\nBefore that, ${failuresText(earlier)}`)
  }
  if (errorCode === errorCodes.CLUSTER_AUTHORIZATION_FAILED) {
    return yield* invalid(`${errorMessage ?? "not authorized"} (--command-config sets the user)${request.note ?? ""}`)
  }
  return parseJson(new TextDecoder().decode(result))
})

interface Failure {
  readonly why: string
  /** The command was sent, and its outcome is unknown. */
  readonly mayHaveRun?: boolean
}

type AgentFailure = Failure & { readonly address: Address }

/** The attempts that have failed, and those that have sent the command and are waiting for the response. */
type Attempts = Map<Address, Failure>

const RUNNING: Failure = { why: "has not responded", mayHaveRun: true }

export const NO_AGENT = "no agent responds"

const UNREACHABLE = "cannot be reached"

const OLDER_AGENT = "the agent runs an older version, which does not know this request: upgrade the agents first"

const UNKNOWN_OUTCOME =
  "If the command makes a change, it may have taken effect: check the result or run it again, with a running agent in --bootstrap-server"

/** Lists the failures, and adds a fix if the addresses may be wrong. Failures of TLS or SASL contain their own fix. */
export const noResponseText = ({ isDefault }: ClusterTarget, failures: ReadonlyArray<AgentFailure>): string => {
  const text = `${NO_AGENT}: ${failuresText(failures)}`
  if (failures.some(({ mayHaveRun }) => mayHaveRun)) return text
  if (isDefault === true) {
    return `${text}. These are the default addresses: if your agents listen elsewhere, set MERIDIAN_PROFILE or pass --bootstrap-server HOST:PORT`
  }
  return failures.every(({ why }) => why.startsWith(UNREACHABLE))
    ? `${text}. Check that the agents are running, and that --bootstrap-server has their Kafka addresses`
    : text
}

/** Lists each reason once, because a wrong password or CA fails in the same way at every address. */
const failuresText = (failures: ReadonlyArray<AgentFailure>): string =>
  Array.from(
    Map.groupBy(failures, ({ why }) => why),
    ([why, alike]) => {
      const [first, ...others] = alike.map(({ address }) => addressText(address))
      return `${first} ${why}${others.length === 0 ? "" : `; the same for ${others.join(", ")}`}`
    }
  ).join("; ") + (failures.some(({ mayHaveRun }) => mayHaveRun) ? `. ${UNKNOWN_OUTCOME}` : "")

/** The error codes after which no other agent is tried, because it would return the same response. */
const FINAL: ReadonlySet<number> = new Set([
  errorCodes.NONE,
  errorCodes.INVALID_REQUEST,
  errorCodes.POLICY_VIOLATION,
  errorCodes.CLUSTER_AUTHORIZATION_FAILED
])

const sendToAgent = (request: ClusterRequest, address: Address, attempts: Attempts) =>
  Effect.gen(function* () {
    const { command, arguments: args = {}, security } = request
    const connection = yield* Effect.mapError(connectTo(request, address), (error): Failure => ({
      why: connectText(error, security)
    }))
    attempts.set(address, RUNNING)
    return yield* Effect.catch(
      connection.request(ClusterCommand, 0, { command, arguments: JSON.stringify(args) }),
      (error) => Effect.flatMap(diagnose(request, address, error), Effect.fail)
    )
  }).pipe(
    Effect.scoped,
    Effect.provide(TcpConnector.layer),
    Effect.timeoutOrElse({
      duration: request.timeoutMs,
      orElse: () =>
        Effect.fail<Failure>({
          ...attempts.get(address),
          why: `does not respond within ${request.timeoutMs / 1_000} s`
        })
    })
  )

const EMPTY_COMMAND = { command: "", arguments: "{}" }

const connectTo = ({ security, timeoutMs }: ClusterRequest, address: Address) =>
  connect({ ...address, security, clientId: "meridian", requestTimeoutMs: timeoutMs, requestTimeoutMaxMs: timeoutMs })

/**
 * Explains a failed request. A closed connection is ambiguous: the agent may have failed, or the server may reject the
 * API, which ApiVersions does not list. Only a server that rejects it also closes a new connection at an empty command.
 */
const diagnose = Effect.fnUntraced(function* (
  request: ClusterRequest,
  address: Address,
  { reason, outcome, cause }: ClientError
): Effect.fn.Return<Failure, never, Connector | Scope.Scope> {
  const mayHaveRun = outcome === "indefinite"
  if (reason !== "Closed") return { why: `does not respond: ${causeText(cause)}`, mayHaveRun }
  const isRejected = yield* connectTo({ ...request, timeoutMs: programLimits.statusRequestMs }, address).pipe(
    Effect.flatMap((connection) => Effect.result(connection.request(ClusterCommand, 0, EMPTY_COMMAND))),
    Effect.map((result) => result._tag === "Failure" && result.failure.reason === "Closed"),
    Effect.orElseSucceed(() => false)
  )
  return isRejected
    ? { why: rejectedText(request.security) }
    : { why: "sent no response before the connection was lost", mayHaveRun }
})

const connectText = ({ reason, cause }: ClientError, security: ClientSecurity | undefined): string => {
  const why = cause instanceof ConnectError ? cause.why : causeText(cause)
  if (reason === "Unreachable") return `${UNREACHABLE} (${why})`
  if (reason === "Denied")
    return `cannot be used with the security settings of --command-config (${inPropertyNames(why)})`
  if (reason === "Closed" && security?.tls !== undefined) {
    return "closed the connection: it may require another client certificate (ssl.keystore.location), or have too many connections; see its log"
  }
  const unlike = "does not respond like a Kafka broker"
  if (security?.tls !== undefined) return unlike
  return `${unlike} (a port with TLS needs --command-config with security.protocol=SSL or SASL_SSL)`
}

/** At this point the server has already responded to ApiVersions, which needs no authentication. */
const rejectedText = (security: ClientSecurity | undefined): string => {
  const unknown = "does not know the command: it is not a Meridian agent, or runs an older version"
  return security?.sasl === undefined
    ? `requires authentication (give --command-config with SASL), or ${unknown}`
    : unknown
}
