/** `meridian topology check`: validates a topology, and the secrets and certificates that it refers to. */
import { Clock, Effect } from "effect"
import { DEFAULT_KAFKA_PORT } from "#core/model/host.ts"
import { plural } from "#core/model/text/formatting.ts"
import { agentRegions } from "#regions/topology/agent-regions.ts"
import { exposureProblem } from "#regions/topology/exposure.ts"
import { automaticGuestProblem, automaticGuestRegions } from "#regions/topology/automatic-guests.ts"
import { listenersOf } from "#regions/topology/listeners.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
import { protectionProblem } from "#replication/archive/protection.ts"
import { invalid } from "../../process/command-failed.ts"
import { readTopologyStrictly } from "../../process/topology-file.ts"
import { sourceName, type TopologySource } from "../../process/topology-source.ts"
import { checkCredentials } from "../../security/agent-credentials.ts"
import { expiryWarnings, nameOf } from "../../security/certificate-check.ts"
import { loadCertificate } from "../../security/certificate-files.ts"
import { openKeySet } from "../../security/bearer-tokens.ts"
import { readFirstPassword } from "../../security/user-password.ts"
import { report } from "../shared/output.ts"

/** Describes the listeners' certificate. Fails if an agent on this machine could not start with it. */
const describeCertificate = Effect.fnUntraced(function* ({ security: { tls } }: Topology) {
  if (tls === undefined) return []
  const checked = yield* loadCertificate(tls)
  const { leaf, issuer, expiring } = checked
  const what =
    issuer === undefined
      ? `${nameOf(leaf)} for ${leaf.subjectAltName ?? "no other name"}`
      : `each agent issues ${nameOf(leaf)} for ${["its advertised hosts", ...issuer.hosts].join(", ")}, signed by ${nameOf(issuer.path[0])}`
  const { validToDate } = issuer === undefined ? leaf : expiring[0]!.certificate
  return [
    `${tls.field}: ${what}, valid until ${validToDate.toISOString()}`,
    ...expiryWarnings(checked, yield* Clock.currentTimeMillis)
  ]
})

/**
 * Lists the ports that the clients of each region need in `bootstrap.servers`, and the reasons why an agent would not
 * start. Both assume the agents' default flags.
 */
const describeListeners = (topology: Topology) => {
  const regions = agentRegions(topology.regions)
  const flags = {
    port: DEFAULT_KAFKA_PORT,
    advertisedHost: "",
    guestPorts: new Map(),
    guestRegions: automaticGuestRegions(topology)
  }
  const agents = regions.map((region) => listenersOf(topology.listeners, { ...flags, region }))
  const clientPorts = regions.flatMap((region, index) => {
    const elsewhere = agents.toSpliced(index, 1).flat()
    return agents[index]!.filter(({ clientsOf }) => clientsOf === region).map(({ protocol, advertised }) => {
      const guest = elsewhere.find((each) => each.clientsOf === region && each.protocol === protocol)
      return { region, protocol, port: advertised.port, guestPort: guest?.advertised.port ?? null }
    })
  })
  const refusals = new Set([exposureProblem(topology, "0.0.0.0", "0.0.0.0"), ...agents.map(automaticGuestProblem)])
  const reasons = [...refusals].filter((why) => why !== undefined)
  return { clientPorts, refusals: reasons.map((why) => `an agent with default flags does not start: ${why}`) }
}

export const check = Effect.fnUntraced(function* (source: TopologySource) {
  const topology = yield* readTopologyStrictly(source)
  // No flag for an address fixes a problem that loopback has too.
  const exposure = exposureProblem(topology, "127.0.0.1", "127.0.0.1") ?? protectionProblem(topology)
  if (exposure !== undefined) return yield* invalid(`${sourceName(source)}: ${exposure}`)
  yield* checkCredentials(topology.security)
  if (topology.security.firstUser !== undefined) yield* readFirstPassword(topology.security.firstUser)
  const certificates = yield* describeCertificate(topology)
  yield* Effect.scoped(openKeySet(topology.settings))
  const { clientPorts, refusals } = describeListeners(topology)
  const result = {
    cluster: topology.cluster,
    regions: topology.regions.map(({ name }) => name),
    buckets: topology.buckets.map(({ name }) => name),
    bucketSets: Array.from(topology.bucketSets.values(), ({ name, writes, buckets }) => ({ name, writes, buckets })),
    certificates,
    clientPorts,
    warnings: [...refusals, ...topologyWarnings(topology)]
  }
  return yield* report(result, ({ cluster, regions, buckets, bucketSets, warnings }) => {
    const counts = `${plural(regions.length, "region")}, ${plural(buckets.length, "bucket")}`
    const sets = bucketSets.map((set) => `${set.name} writes ${set.writes} of ${set.buckets.length}`)
    const summary = `${sourceName(source)} is valid: cluster ${cluster}, ${counts}; ${sets.join("; ")}`
    const ports = clientPorts.map(({ region, protocol, port, guestPort }) => {
      const guest = guestPort === null ? "no guest port" : `guest port ${guestPort} in the other regions`
      return `${protocol} clients of ${region}: port ${port} in ${region}, and ${guest}`
    })
    const hasGuests = agentRegions(topology.regions).length > 1
    return [summary, ...(hasGuests ? ports : []), ...certificates, ...warnings, ""].join("\n")
  })
})
