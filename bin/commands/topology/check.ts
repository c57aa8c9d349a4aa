/** `meridian topology check`: validates a topology, and the secrets and certificates that it refers to. */
import { Clock, Effect } from "effect"
import { plural } from "#core/model/text/formatting.ts"
import { type Topology } from "#regions/topology/topology.ts"
import { topologyWarnings } from "#regions/topology/warnings.ts"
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

export const check = Effect.fnUntraced(function* (source: TopologySource) {
  const topology = yield* readTopologyStrictly(source)
  yield* checkCredentials(topology.security)
  if (topology.security.firstUser !== undefined) yield* readFirstPassword(topology.security.firstUser)
  const certificates = yield* describeCertificate(topology)
  yield* Effect.scoped(openKeySet(topology.settings))
  const result = {
    cluster: topology.cluster,
    regions: topology.regions.map(({ name }) => name),
    buckets: topology.buckets.map(({ name }) => name),
    bucketSets: Array.from(topology.bucketSets.values(), ({ name, writes, buckets }) => ({ name, writes, buckets })),
    certificates,
    warnings: topologyWarnings(topology)
  }
  return yield* report(result, ({ cluster, regions, buckets, bucketSets, warnings }) => {
    const counts = `${plural(regions.length, "region")}, ${plural(buckets.length, "bucket")}`
    const sets = bucketSets.map((set) => `${set.name} writes ${set.writes} of ${set.buckets.length}`)
    const summary = `${sourceName(source)} is valid: cluster ${cluster}, ${counts}; ${sets.join("; ")}`
    return [summary, ...certificates, ...warnings, ""].join("\n")
  })
})
