/**
 * `meridian playground`: runs three regions on one machine, with each agent in its own process.
 *
 * The ports, directory, lock and topology file are checked before the first process starts, so that a mistake leaves
 * nothing half started. An agent that dies is restarted, unless `--no-restart` is given. On Ctrl-C all agents stop
 * cleanly, and the data is kept.
 *
 * The summary goes to standard output. The agents' logs and the supervisor's events go to standard error.
 */
import { hostname } from "node:os"
import { dirname, join, resolve } from "node:path"
import { Effect, Scope } from "effect"
import { BASE_MEMORY_BYTES } from "#core/config/memory-budgets.ts"
import { variableOf } from "#core/config/setting-sources.ts"
import { SETTINGS } from "#core/config/settings.ts"
import { emulatedDatabaseOf, type Topology } from "#regions/topology/topology.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { renderJson } from "#core/telemetry/log.ts"
import { hasAgents } from "#regions/topology/agent-regions.ts"
import { automaticGuestRegions } from "#regions/topology/automatic-guests.ts"
import { programLimits } from "../../limits.ts"
import { failed, invalid } from "../../process/command-failed.ts"
import { explainFileError, makeDirectories, shownPath } from "../../process/files.ts"
import { checkPort, NO_ADDRESS } from "../../process/port-check.ts"
import { logLevel } from "../shared/common-flags.ts"
import { type AgentPlan, LOOPBACK, planAgents, playgroundAddress, type PlaygroundAddress } from "./plan.ts"
import { supervise } from "./agent-process.ts"
import { makeCertificates } from "./certificates.ts"
import { conflictProblem, findTopology, flagProblem, makeMissing, restrictDatabase } from "./directory.ts"
import type { PlaygroundFlags } from "./flags.ts"
import * as DirectoryLock from "./directory-lock.ts"
import { makeOutages } from "./outage.ts"
import { PLAYGROUND_TLS, hasOwnToken, PLAYGROUND_TOKEN_FILE } from "./topology-flags.ts"
import { shellWord } from "#core/model/text/shell-words.ts"
import { EMULATED_GET_MS, EMULATED_PUT_MS } from "#backends/emulation/delayed-bucket.ts"
import { wanOf } from "#backends/emulation/wan.ts"
import { hasSasl, hasTls, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { plural } from "#core/model/text/formatting.ts"
import { agentGroupText } from "#reports/status/overview/words.ts"
import { anonymousListener, needsHttps } from "#regions/topology/exposure.ts"
import { shownHost } from "../../process/host-name.ts"

/** Runs until interrupted. */
export const run = Effect.fnUntraced(function* (flags: PlaygroundFlags) {
  const options = { ...flags, logLevel: yield* logLevel }
  const startedAtMs = yield* monotonicMs
  const address = playgroundAddress(options, hostname())
  if (typeof address === "string") return yield* invalid(address)
  const { metadata } = options
  const problem = metadata === undefined ? undefined : flagProblem(metadata)
  if (problem !== undefined) return yield* invalid(problem)
  const dir = resolve(options.dir)
  const found = yield* findTopology(dir, options, address.listen)
  const conflict = metadata === undefined ? undefined : conflictProblem(found.topology, metadata, found.file)
  if (conflict !== undefined) return yield* invalid(conflict)
  const { regions, listeners } = found.topology
  const agents = planAgents(options, regions.filter(hasAgents), listeners, automaticGuestRegions(found.topology))
  if (typeof agents === "string") return yield* invalid(agents)
  yield* Effect.try({
    try: () => makeDirectories(join(dir, "agents")),
    catch: (error) => invalid(`cannot use the directory ${dir}: ${explainFileError(error)}; choose another with --dir`)
  })
  const lock = yield* DirectoryLock.acquire(join(dir, DirectoryLock.LOCK_FILE))
  yield* awaitFreePorts(agents, address.listen, lock.wasStale ? programLimits.playgroundPortsFreeMs : 0)
  const onEvent = (text: string): void => logNotice(options, text)
  const outages = makeOutages({ dir, topology: found.topology, onEvent })
  const hasOwnCertificates = found.topology.security.tls?.certificate === PLAYGROUND_TLS.certificate
  if (hasOwnCertificates || options.listeners.length > 0)
    yield* makeCertificates(join(dir, dirname(PLAYGROUND_TLS.ca)), address)
  yield* makeMissing(found)
  // All agents stop at the same time.
  const agentScope = yield* Scope.fork(yield* Effect.scope, "parallel")
  const start = (agent: AgentPlan) =>
    supervise({
      name: agent.name,
      args: [...agentArgs(options, agent, address, found.file), ...defaultArgs(found.topology)],
      pidFile: join(dir, "agents", `${agent.name}.pid`),
      restart: !options.noRestart,
      isKeptDown: () => outages.isDown(agent.region),
      onLine: (line) => printLine(options, agent.name, line),
      onEvent
    })
  const processes = yield* Scope.provide(Effect.forEach(agents, start), agentScope)
  const ready = Effect.forEach(processes, (process) => process.ready, { concurrency: "unbounded" })
  yield* Effect.timeoutOrElse(ready, {
    duration: programLimits.agentStartMs,
    orElse: () =>
      failed(`the agents were not ready within ${programLimits.agentStartMs / 1000} s; see their logs above`)
  })
  yield* restrictDatabase(found)
  const readySeconds = ((yield* monotonicMs) - startedAtMs) / 1000
  yield* outages.watch(processes.map((process, index) => ({ ...process, region: agents[index]!.region })))
  process.stdout.write(summaryText({ agents, address, topology: found.topology, dir: shownPath(dir), readySeconds }))
  yield* Effect.onInterrupt(
    Effect.forEach(processes, (process) => process.gone, { concurrency: "unbounded", discard: true }),
    () => Effect.sync(() => process.stdout.write("stopping …\n"))
  )
  return yield* failed("all agents have exited")
}, Effect.scoped)

/**
 * Waits until the ports are free. The agents of a killed playground take a moment to exit, and hold their ports until
 * then.
 */
const awaitFreePorts = Effect.fnUntraced(function* (agents: ReadonlyArray<AgentPlan>, listen: string, waitMs: number) {
  const deadlineMs = (yield* monotonicMs) + waitMs
  const flagOf = (protocol: string) => (protocol === "PLAINTEXT" ? "--port-base" : `--listener ${protocol}=PORT`)
  const ports = agents.flatMap(({ listeners, peerPort, httpPort }) => [
    ...listeners.map(({ port, protocol }) => ({ host: listen, port, flag: flagOf(protocol) })),
    { host: LOOPBACK, port: peerPort, flag: "--port-base" },
    { host: listen, port: httpPort, flag: "--http-port-base" }
  ])
  for (const { host, port, flag } of ports) {
    let state = yield* checkPort(host, port)
    while (state === "in use" && (yield* monotonicMs) < deadlineMs) {
      yield* Effect.sleep(100)
      state = yield* checkPort(host, port)
    }
    if (NO_ADDRESS.has(state)) {
      return yield* invalid(
        `--host ${host} is not an address of this machine: listen on 0.0.0.0, and pass the address as --advertised-host`
      )
    }
    if (state !== "free") return yield* invalid(`port ${port} is ${state}: choose others with ${flag}`)
  }
})

/** Returns the settings that apply unless the user has chosen other values. */
const defaultArgs = ({ metadata, settingSources }: Topology): ReadonlyArray<string> => {
  const unlessSet = ({ name }: { readonly name: string }, value: number | boolean) =>
    settingSources.has(name) ? [] : ["--setting", `${name}=${value}`]
  return [
    // The agents share one machine and one cgroup, so each has the smallest size.
    ...unlessSet(SETTINGS.memoryBytes, BASE_MEMORY_BYTES),
    // A playground runs on one machine, so its PostgreSQL needs no standby.
    ...(metadata.kind === "postgres" ? unlessSet(SETTINGS.isStandbyRequired, false) : [])
  ]
}

const agentArgs = (
  options: PlaygroundFlags & { readonly logLevel: string },
  agent: AgentPlan,
  { listen, advertised }: PlaygroundAddress,
  topologyFile: string
): ReadonlyArray<string> =>
  [
    ["--config", topologyFile],
    ["--region", agent.region],
    ["--zone", agent.zone],
    ["--name", agent.name],
    agent.agentGroup === undefined ? [] : ["--group", agent.agentGroup.name],
    agent.agentGroup?.isReadOnly === true ? ["--read-only"] : [],
    ["--host", listen],
    ["--advertised-host", advertised],
    ["--port", String(agent.kafkaPort)],
    ...[...agent.guestPorts].map(([region, port]) => ["--guest-port", `${region}=${port}`]),
    ["--port-offset", String(agent.portOffset)],
    ["--peer-host", LOOPBACK],
    ["--advertised-peer-host", LOOPBACK],
    ["--peer-port", String(agent.peerPort)],
    ["--http-port", String(agent.httpPort)],
    // These settings are already in the topology. They are repeated as flags, because an environment variable would
    // override the topology.
    ...options.settings
      .filter((written) => variableOf(written.split("=")[0]!) in process.env)
      .map((written) => ["--setting", written]),
    ["--log-format", options.logFormat],
    ["--log-level", options.logLevel.toLowerCase()]
  ].flat()

/** An agent's JSON log lines already contain its name. */
const printLine = ({ logFormat }: PlaygroundFlags, name: string, line: string): void => {
  process.stderr.write(logFormat === "json" && line.startsWith("{") ? `${line}\n` : `${name} | ${line}\n`)
}

const logNotice = ({ logFormat }: PlaygroundFlags, text: string): void => {
  const entry = { time: new Date(), level: "Info", eventName: "playground.notice", event: text } as const
  const line = logFormat === "json" ? renderJson({ ...entry, fields: { agent: "playground" } }) : `playground | ${text}`
  process.stderr.write(`${line}\n`)
}

interface SummaryOptions {
  readonly agents: ReadonlyArray<AgentPlan>
  readonly address: PlaygroundAddress
  readonly topology: Topology
  readonly dir: string
  readonly readySeconds: number
}

/** Formats the summary that a playground prints when it is ready: its addresses, and commands to try. */
export const summaryText = ({ agents, address, topology, dir, readySeconds }: SummaryOptions): string => {
  const host = shownHost(address.advertised)
  const production = agents.filter(({ agentGroup }) => agentGroup === undefined)
  const regions = [...Map.groupBy(production, ({ region }) => region)]
  const grouped = agents.flatMap((agent) =>
    agent.agentGroup ? [[`${agent.region}, agent group ${agentGroupText(agent.agentGroup)}`, [agent]] as const] : []
  )
  const nameLength = Math.max(...[...regions, ...grouped].map(([name]) => name.length))
  const protocols = [...new Set(agents[0]!.listeners.map(({ protocol }) => protocol))]
  const rows = [...regions, ...grouped].map(([name, own]) => {
    const kafka = protocols.map((protocol) => {
      const addresses = own.map((agent) => `${host}:${portOf(agent, protocol)}`).join(",")
      return `${protocol === "PLAINTEXT" ? "Kafka" : protocol} ${addresses}`
    })
    return `  ${name.padEnd(nameLength)}   ${kafka.join("   ")}   http://${host}:${own[0]!.httpPort}/ready`
  })
  const [first, last] = [regions.at(0)!, regions.at(-1)!].map(([, own]) => portOf(own[0]!, protocols[0]!))
  const options = kcatOptions(protocols[0]!, dir)
  const scheme = needsHttps(topology, address.advertised) ? "https" : "http"
  const security = [
    hasOwnToken(topology) ? `  its password (any user)  cat ${dir}/${PLAYGROUND_TOKEN_FILE}\n` : "",
    protocols.some(hasTls) || scheme === "https" ? `  clients trust            ${dir}/${PLAYGROUND_TLS.ca}\n` : "",
    protocols.some(hasSasl)
      ? `  create a user            npx meridian users set NAME --config ${shellWord(`${dir}/topology.yaml`)}\n`
      : ""
  ].join("")
  const isOpen = anonymousListener(topology) !== undefined
  const fromOthers = address.isForOthers
    ? `use the same addresses; ${address.advertised} must resolve to this machine${isOpen ? "; anyone can connect, without authentication" : ""}`
    : "start with --host 0.0.0.0 --advertised-host NAME"
  return `
Meridian playground: ${plural(regions.length, "region")} on this machine

${rows.join("\n")}

${topology.emulation === undefined ? "" : emulationText(topology)}  status page              ${scheme}://${host}:${regions[0]![1][0]!.httpPort}
${security}  write in one region      echo hello | kcat -P -b ${host}:${first} -t greetings${options}
  read in another          kcat -C -b ${host}:${last} -t greetings -e${options}
  from other machines      ${fromOthers}
  data (kept after a stop) ${dir}
  stop                     Ctrl-C

ready in ${readySeconds.toFixed(1)} s
`
}

const emulationText = (topology: Topology): string => {
  const { regions, home, settings } = topology
  const names = regions.map(({ name }) => name)
  const { roundTripsMs, standbyMs } = wanOf(names, home)
  const trips = Object.entries(roundTripsMs).map(([pair, ms]) => `${pair.replace(" ", " to ")} ${ms} ms`)
  return `  emulated round trips     ${trips.join(", ") || "none"}
  emulated buckets         a PUT takes ${EMULATED_PUT_MS} ms, and a GET ${EMULATED_GET_MS} ms; the flush interval is ${settings.flushIntervalMs} ms
  emulated database        ${emulatedDatabaseOf(topology)} in ${home}; a commit waits ${standbyMs} ms for a standby

`
}

/** The first match is the listener for the agent's own region, because guest listeners come later. */
const portOf = ({ listeners }: AgentPlan, protocol: SecurityProtocol): number =>
  listeners.find((listener) => listener.protocol === protocol)!.port

const kcatOptions = (protocol: SecurityProtocol, dir: string): string =>
  [
    ...(protocol === "PLAINTEXT" ? [] : [`security.protocol=${protocol}`]),
    ...(hasTls(protocol) ? [`ssl.ca.location=${dir}/${PLAYGROUND_TLS.ca}`] : []),
    ...(hasSasl(protocol) ? ["sasl.mechanism=SCRAM-SHA-512", "sasl.username=NAME", "sasl.password=PASSWORD"] : [])
  ]
    .map((option) => ` -X ${option}`)
    .join("")
