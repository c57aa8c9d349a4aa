/**
 * `meridian agent`: runs one agent with the given topology and flags until it is stopped.
 *
 * When the topology file changes, the agent shuts down cleanly and restarts in the same process, under the same name.
 * If it does not become ready with the new topology, it returns to the last topology that worked. The HTTP port stays
 * open throughout.
 *
 * The process exits by itself if another process has taken this agent's name, or if the agent can no longer apply the
 * commit log to its state.
 */
import { hostname, networkInterfaces } from "node:os"
import { Effect, type Scope } from "effect"
import { layer as loggerLayer } from "#core/telemetry/log.ts"
import { Tracing } from "#core/telemetry/tracing.ts"
import { type TopologyFile } from "#regions/topology/change.ts"
import { needsHttpTls } from "#regions/topology/exposure.ts"
import { agentPlace } from "#regions/topology/topology.ts"
import { checkCredentials } from "../security/agent-credentials.ts"
import { loadCertificate } from "../security/certificate-files.ts"
import { type CommandFailed, failed, invalid } from "../process/command-failed.ts"
import { addToErrorLines } from "../process/error-line.ts"
import { openKeySet } from "../security/bearer-tokens.ts"
import { readTopologyFile } from "../process/topology-file.ts"
import { programLimits } from "../limits.ts"
import { type AgentFlags, type AgentPlan, planAgent } from "./agent-plan.ts"
import { type GroupFlags, parseAgentGroup, parseAgentGroupRoles, parseRoles, ROLES_VARIABLE } from "./profile-flags.ts"
import { type AgentProcess, EndDeadline, runAgent } from "./running-agent.ts"
import { HttpState } from "./http-state.ts"
import * as HttpServer from "./http-server.ts"
import { KnownBuckets } from "#replication/buckets/known-buckets.ts"
import { makeLogWriter } from "./log-writer.ts"
import { PeerRollout } from "#regions/topology/peer-rollout.ts"
import {
  httpHostNames,
  httpListenHost,
  listenFailure,
  portFlag,
  requireFreeNewPorts,
  requireFreePorts
} from "./ports.ts"
import { RestartTurns } from "#regions/topology/restart-turns.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { clientSubnetsOf, placeBySubnets } from "./subnets.ts"
import { reportToSupervisor } from "./supervisor-message.ts"
import { TopologyWatch } from "#regions/topology/watch.ts"
import { openExports } from "./telemetry.ts"
import { type OrProblem } from "#core/model/problem.ts"

/** Runs until interrupted. */
export const run = (
  given: Omit<AgentFlags, "roles" | "agentGroup"> & GroupFlags & { readonly roles: string | undefined }
): Effect.Effect<void, CommandFailed> =>
  Effect.gen(function* () {
    const agentGroup = yield* orInvalid(parseAgentGroup(given, process.env))
    const parse = agentGroup === undefined ? parseRoles : parseAgentGroupRoles
    const roles = yield* orInvalid(parse(given.roles, process.env[ROLES_VARIABLE]))
    const written = { ...given, roles, agentGroup }
    const file = yield* readTopologyFile(written.config, written.settings)
    const addresses = written.subnets.length === 0 ? [] : ownAddresses()
    const place = yield* orInvalid(placeBySubnets(written, file.topology, addresses))
    const clientSubnets = yield* orInvalid(clientSubnetsOf(written, file.topology, process.env))
    const flags = { ...written, ...place, clientSubnets }
    const plan = yield* orInvalid(planAgent(flags, file))
    const [unknown] = plan.unknownGuests
    if (unknown !== undefined)
      return yield* invalid(`--guest-port ${unknown}: the topology has no such region with agents`)
    // The default name is computed once, so it stays the same if a later topology changes the listener's port.
    const name = flags.name ?? `${hostname()}-${plan.listeners[0].port}`
    const fields = { region: plan.region, agent: name }
    addToErrorLines(fields)
    const writer = makeLogWriter()
    yield* openExports({ ...fields, zone: plan.zone, version: plan.version }).pipe(
      Effect.flatMap((exports) =>
        Effect.provideService(keepRunning(flags, plan, { name, writer, exports }), Tracing, exports.tracing)
      ),
      Effect.scoped,
      Effect.provide(loggerLayer({ format: flags.logFormat, fields, write: writer.write })),
      Effect.ensuring(Effect.promise(writer.drained))
    )
  }).pipe(
    Effect.tapError(({ message, exitCode }) =>
      given.supervised ? Effect.promise(() => reportToSupervisor({ type: "failed", message, exitCode })) : Effect.void
    )
  )

const ownAddresses = (): ReadonlyArray<string> =>
  Object.values(networkInterfaces()).flatMap((addresses = []) => addresses.map(({ address }) => address))

const orInvalid = <Value extends object | undefined>(value: OrProblem<Value>): Effect.Effect<Value, CommandFailed> =>
  typeof value === "string" ? invalid(value) : Effect.succeed(value)

/** Runs the agent, and restarts it whenever the topology file changes. */
const keepRunning = Effect.fnUntraced(function* (
  flags: AgentFlags,
  first: AgentPlan,
  { name, writer, exports }: Pick<AgentProcess, "name" | "writer" | "exports">
): Effect.fn.Return<void, CommandFailed, Scope.Scope> {
  yield* requireFreePorts(first)
  const http = new HttpState()
  // Reject all tokens until the configured one has been read.
  if (first.topology.security.httpToken !== undefined) http.tokens = () => []
  http.hostNames = httpHostNames(first)
  http.needsTls = needsHttpTls(first.topology)
  const httpPort = yield* HttpServer.listen({
    host: httpListenHost(flags),
    port: flags.httpPort,
    hasStarted: http.hasStarted,
    notReady: http.notReady,
    degraded: http.degraded,
    topology: () => http.topology,
    status: http.status,
    tokens: () => http.tokens(),
    hostNames: () => http.hostNames,
    identity: () => http.identity?.(),
    needsTls: () => http.needsTls,
    serveMetrics: http.serveMetrics
  }).pipe(Effect.mapError((error) => listenFailure(error, portFlag(flags, "--http-port"))))
  const restartTurns = new RestartTurns()
  const knownBuckets = new KnownBuckets()
  const peerRollout = new PeerRollout()
  const end = new EndDeadline(http)
  let run = runAgent
  let plan = first
  /** The last configuration with which the agent was ready. */
  let worked: AgentPlan | undefined
  const watch = new TopologyWatch({
    // A topology from an environment variable cannot change.
    read:
      flags.config === undefined
        ? Effect.succeed(first.file)
        : Effect.suspend(() => readUsable(flags, plan, peerRollout)),
    place: flags,
    turns: restartTurns,
    hasWorked: () => worked !== undefined,
    buckets: knownBuckets
  })
  const changes = { watch, restartTurns, knownBuckets, peerRollout }
  while (true) {
    const present = plan
    const isReady = (): boolean => worked === present
    const onReady = (): void => {
      worked = present
      watch.noteWorked(present.file)
      http.ready()
    }
    const running = run(present, { name, writer, exports, http, httpPort, changes, end, onReady })
    const outcome = yield* Effect.raceFirst(
      worked === undefined || isReady() ? running : Effect.raceFirst(running, notReadyInTime(isReady, http)),
      Effect.tap(watch.changed(present.file), () => announceRestart(http))
    ).pipe(Effect.result)
    if (outcome._tag === "Success") plan = yield* orInvalid(planAgent(flags, outcome.success))
    else {
      if (worked === undefined || isReady()) return yield* Effect.fail(outcome.failure)
      yield* logEvent("topology.rolled_back", { why: outcome.failure.message })
      yield* watch.noteFailed(present.file, outcome.failure)
      plan = worked
    }
    end.clear()
    run = runAgain
  }
})

/**
 * Reads the topology file. It fails if a new port is in use or unprotected, or a certificate is invalid, so that the agent detects
 * these problems before it stops for a restart.
 */
const readUsable = Effect.fnUntraced(function* (
  flags: AgentFlags,
  present: AgentPlan,
  rollout: PeerRollout
): Effect.fn.Return<TopologyFile, CommandFailed> {
  const file = yield* readTopologyFile(flags.config, flags.settings)
  const plan = planAgent(flags, file)
  if (typeof plan !== "string") yield* requireFreeNewPorts(plan, present)
  // The watch has its own explanation for a removed region or zone.
  else if (!("path" in agentPlace(file.topology, flags))) return yield* invalid(plan)
  const { tls } = file.topology.security
  if (file.form !== present.file.form) {
    if (tls !== undefined) yield* loadCertificate(tls)
    yield* Effect.scoped(openKeySet(file.topology.settings))
    yield* checkCredentials(file.topology.security)
  }
  const problem = rollout.problemOf(file.topology.security.peers)
  if (problem !== undefined) return yield* invalid(problem)
  return file
})

/** Logs the restart before the agent stops. The HTTP port reports the restart until the agent is ready again. */
const announceRestart = (http: HttpState): Effect.Effect<void> =>
  Effect.andThen(
    Effect.sync(() => http.restarting()),
    logEvent("topology.changed")
  )

/** Checks the ports first, because the new topology may have changed them. */
const runAgain: typeof runAgent = (plan, process) => Effect.andThen(requireFreePorts(plan), runAgent(plan, process))

/** Fails if the agent does not become ready in time. */
const notReadyInTime = Effect.fnUntraced(function* (isReady: () => boolean, { reasons }: HttpState) {
  yield* Effect.sleep(programLimits.topologyStartMs)
  if (isReady()) return yield* Effect.never
  return yield* failed(`it was not ready within ${programLimits.topologyStartMs / 1_000} s: ${reasons().join("; ")}`)
})
