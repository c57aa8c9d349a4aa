/** Formats the summary that a playground prints when it is ready: its addresses, and commands to try [pure]. */
import { shellWord } from "#core/model/text/user-text.ts"
import { EMULATED_GET_MS, EMULATED_PUT_MS } from "#backends/emulation/delayed-bucket.ts"
import { wanOf } from "#backends/emulation/wan.ts"
import { hasSasl, hasTls, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { plural } from "#core/model/text/formatting.ts"
import { agentGroupText } from "#reports/status/overview/words.ts"
import { anonymousListener } from "#regions/topology/exposure.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { shownHost } from "../../process/host-name.ts"
import { type AgentPlan, type PlaygroundAddress } from "./plan.ts"
import { hasOwnToken, PLAYGROUND_TLS, PLAYGROUND_TOKEN_FILE } from "./topology-flags.ts"

interface SummaryOptions {
  readonly agents: ReadonlyArray<AgentPlan>
  readonly address: PlaygroundAddress
  readonly topology: Topology
  readonly dir: string
  readonly readySeconds: number
}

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
  const security = [
    hasOwnToken(topology) ? `  its password (any user)  cat ${dir}/${PLAYGROUND_TOKEN_FILE}\n` : "",
    protocols.some(hasTls) ? `  clients trust            ${dir}/${PLAYGROUND_TLS.ca}\n` : "",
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

${topology.emulation === undefined ? "" : emulationText(topology)}  status page              http://${host}:${regions[0]![1][0]!.httpPort}
${security}  write in one region      echo hello | kcat -P -b ${host}:${first} -t greetings${options}
  read in another          kcat -C -b ${host}:${last} -t greetings -e${options}
  from other machines      ${fromOthers}
  data (kept after a stop) ${dir}
  stop                     Ctrl-C

ready in ${readySeconds.toFixed(1)} s
`
}

const emulationText = ({ regions, home, settings }: Topology): string => {
  const names = regions.map(({ name }) => name)
  const { roundTripsMs, standbyMs } = wanOf(names, home)
  const trips = Object.entries(roundTripsMs).map(([pair, ms]) => `${pair.replace(" ", " to ")} ${ms} ms`)
  return `  emulated round trips     ${trips.join(", ") || "none"}
  emulated buckets         a PUT takes ${EMULATED_PUT_MS} ms, and a GET ${EMULATED_GET_MS} ms; the flush interval is ${settings.flushIntervalMs} ms
  emulated database        in ${home}; a commit waits ${standbyMs} ms for a standby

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
