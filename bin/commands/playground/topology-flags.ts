/**
 * Writes `--listener`, `--setting` and `--realistic` into the text of a playground's topology file [pure].
 *
 * The first two therefore apply to later starts too, so a playground with TLS or SASL does not restart without them. A
 * start without `--realistic` undoes that flag's changes. The user's other edits in the file are preserved.
 */
import { problemText } from "#core/config/problem.ts"
import { ACCESS_SETTINGS } from "#core/config/security-settings.ts"
import { overrideOfFlag } from "#core/config/setting-sources.ts"
import { PORT_MAX } from "#core/model/host.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { hasTls, SECURITY_PROTOCOLS, type SecurityProtocol } from "#core/model/security-protocol.ts"
import { httpExposure, kafkaExposure } from "#regions/topology/exposure.ts"
import { type Topology } from "#regions/topology/topology.ts"
import type { PlaygroundFlags } from "./flags.ts"
import { guestPortsOf, PORTS_PER_REGION, SHORTCUTS } from "./plan.ts"

/** These paths are relative to the playground's directory. */
export const PLAYGROUND_TLS = { certificate: "tls/agent.crt", key: "tls/agent.key", ca: "tls/ca.crt" } as const

export type TopologyFlags = Pick<
  PlaygroundFlags,
  "listeners" | "settings" | "portBase" | "realistic" | "emulatedDatabase"
>

type Edited = { readonly text: string } | { readonly problem: string }

export const withFlags = (text: string, flags: TopologyFlags, regions: ReadonlyArray<string>): Edited => {
  const ports = portsOf(flags, regions)
  if (typeof ports === "string") return { problem: ports }
  let edited = text.endsWith("\n") ? text : `${text}\n`
  if (flags.emulatedDatabase !== undefined && flags.realistic !== true)
    return { problem: "--emulated-database needs --realistic: add that flag" }
  edited = flags.realistic === true ? withEmulation(edited) : withoutEmulation(edited)
  if (flags.emulatedDatabase !== undefined)
    edited = edited.replace(/^emulation:.*\n/m, emulationField(flags.emulatedDatabase))
  if (ports.size > 0) edited = edited.replace(sectionOf("listeners"), "") + listenersText(ports, regions)
  if ([...ports.keys()].some(hasTls) && !/\btls:/.test(sectionOf("security").exec(edited)?.[0] ?? ""))
    edited = withCertificate(edited)
  for (const written of flags.settings) {
    const parsed = overrideOfFlag(written)
    if ("message" in parsed) return { problem: problemText(parsed) }
    edited = withField(edited, "settings", parsed.name, JSON.stringify(parsed.value))
  }
  return { text: edited }
}

export const withCertificate = (text: string): string => {
  const { certificate, key, ca } = PLAYGROUND_TLS
  return withField(text, "security", "tls", `{ certificate: ${certificate}, key: ${key}, ca: ${ca} }`)
}

/** The file with the token that a playground creates, relative to its directory. */
export const PLAYGROUND_TOKEN_FILE = "http-token"
const TOKEN_REFERENCE = `\${file:${PLAYGROUND_TOKEN_FILE}}`

export const hasOwnToken = ({ security }: Topology): boolean => security.httpToken?.written === TOKEN_REFERENCE

/**
 * Adds what agents need in order to listen on `host`. A playground is on loopback unless its user has passed `--host`, so
 * the topology records that choice. If the HTTP port needs a token, it gets one.
 */
export const withAccess = (text: string, topology: Topology, host: string): string => {
  const { name } = ACCESS_SETTINGS.allowsRemoteAnonymous
  const opens = kafkaExposure(topology, host) !== undefined && !topology.settingSources.has(name)
  const settings = opens ? { ...topology.settings, allowsRemoteAnonymous: true } : topology.settings
  const opened = opens ? withField(text, "settings", name, "true") : text
  return httpExposure({ ...topology, settings }, host) === undefined
    ? opened
    : withField(opened, "security", "http", `{ token: "${TOKEN_REFERENCE}" }`)
}

const emulationField = (database: TopologyFlags["emulatedDatabase"]): string =>
  `emulation: realistic${database === "cockroachdb" ? "-cockroachdb" : ""} # A start without --realistic removes this line.\n`

/** This prefix turns a shortcut into a comment. */
const SUSPENDED = "# without --realistic: "

/** Suspends the shortcuts. A value that the user has chosen stays, and so does every value that is set later. */
const withEmulation = (text: string): string => {
  if (sectionOf("emulation").test(text)) return text
  const shortcuts: ReadonlyArray<string> = Object.values(SHORTCUTS)
  const suspend = (line: string): string =>
    shortcuts.includes(line.trim()) ? line.replace(/^ */, `$&${SUSPENDED}`) : line
  return text.split("\n").map(suspend).join("\n") + emulationField("postgres")
}

/** Restores each shortcut, unless the user has chosen a value for its setting in the meantime. */
const withoutEmulation = (text: string): string =>
  text
    .replace(/^emulation:.*\n/m, "")
    .replaceAll(new RegExp(`^( *)${SUSPENDED}(([^:]+:).*\n)`, "gm"), (_, indent: string, line: string, name: string) =>
      text.includes(`\n${indent}${name}`) ? "" : indent + line
    )

/**
 * Returns the first agent's port for each protocol. PLAINTEXT uses `--port-base`. If another protocol has no explicit
 * port, its ports follow the ports that the previous protocol uses in all regions.
 */
const portsOf = (
  { listeners, portBase }: TopologyFlags,
  regions: ReadonlyArray<string>
): OrProblem<ReadonlyMap<SecurityProtocol, number>> => {
  const span = regions.length * PORTS_PER_REGION
  const ports = new Map<SecurityProtocol, number>()
  const isPlain = (written: string): number => Number(/^PLAINTEXT/i.test(written))
  for (const written of listeners.toSorted((left, right) => isPlain(right) - isPlain(left))) {
    const [, name, digits] = /^(\w+)(?:=([1-9]\d*))?$/.exec(written) ?? []
    const protocol = SECURITY_PROTOCOLS.find((known) => known === name?.toUpperCase())
    const port = Number(digits ?? portBase + ports.size * span)
    const flag = `--listener ${written}`
    if (protocol === undefined) return `${flag}: write one of ${SECURITY_PROTOCOLS.join(", ")}, with or without =PORT`
    if (ports.has(protocol)) return `${flag}: ${protocol} is given twice: give each protocol once`
    if (protocol === "PLAINTEXT" && port !== portBase) return `${flag}: give its port as --port-base`
    if (port + span > PORT_MAX)
      return `${flag} would use ports above ${PORT_MAX}: give at most ${protocol}=${PORT_MAX - span}`
    ports.set(protocol, port)
  }
  return ports
}

/** PLAINTEXT alone needs no `listeners` section. Its guest ports are always passed to the agents as flags. */
const listenersText = (ports: ReadonlyMap<SecurityProtocol, number>, regions: ReadonlyArray<string>): string => {
  if (ports.size === 1 && ports.has("PLAINTEXT")) return ""
  const lines = [...ports].flatMap(([protocol, port]) => {
    const name = protocol.toLowerCase()
    const guests = protocol === "PLAINTEXT" ? [] : [...guestPortsOf(regions, port)]
    const guestLine = ([region, own]: [string, number]): string =>
      `  - { name: ${name}-${region}, port: ${own}, protocol: ${protocol}, guests: ${region} }\n`
    return [`  - { name: ${name}, port: ${port}, protocol: ${protocol} }\n`, ...guests.map(guestLine)]
  })
  return `listeners:\n  # Ports of the first agent. Add ${PORTS_PER_REGION} for each further region, and 1 for each further agent in a region.\n${lines.join("")}`
}

/** Matches a top-level field of a YAML document, with the lines that belong to it. */
const sectionOf = (name: string): RegExp => new RegExp(`^${name}:[^\\n]*\\n(?:(?:[ #\\r-][^\\n]*)?\\n)*`, "m")

const withField = (text: string, section: string, name: string, value: string): string => {
  const ended = text.endsWith("\n") ? text : `${text}\n`
  const whole = sectionOf(section).test(ended) ? ended : `${ended}${section}:\n`
  return whole.replace(sectionOf(section), (old) => {
    const field = `${/^ +(?=[^ #])/m.exec(old)?.[0] ?? "  "}${name}:`
    const others = old.split("\n").filter((line) => !line.startsWith(field))
    return `${others.join("\n")}${field} ${value}\n`
  })
}
