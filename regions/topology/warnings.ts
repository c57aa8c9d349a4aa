/**
 * Warns of consequences of a valid topology that its operator may not expect [pure]. One example is a secured cluster
 * that is less protected than it seems. Each warning is one line. Agents report the warnings, and keep serving.
 */
import { listItems, principalItems } from "#core/config/config-definition.ts"
import { isLoopback } from "#core/model/host.ts"
import { principalOf } from "#core/security/rules/principal.ts"
import { countFailureDomains, type Topology, type TopologyBucketSet } from "./topology.ts"

export const topologyWarnings = (topology: Topology): ReadonlyArray<string> => [
  ...[...topology.bucketSets.values()].flatMap((set) => warningOf(set, topology) ?? []),
  ...[...topology.bucketSets.values()].flatMap((set) => movesWarningOf(set, topology) ?? []),
  ...securityWarnings(topology)
]

const securityWarnings = function* ({ listeners, settings, security }: Topology): Generator<string> {
  const { aclMode, superUsers } = settings
  if (settings.sslClientAuth !== "none" && !listeners.some(({ protocol }) => protocol === "SSL"))
    yield "ssl.client.auth: no client is asked for a certificate: the setting applies only to listeners with protocol SSL"
  if (aclMode === "off" && superUsers !== "")
    yield "super.users: has no effect, and every client may do everything: set acl.mode to shadow, then to enforce"
  const firstUser = security.firstUser && principalOf(security.firstUser.name)
  if (firstUser !== undefined && aclMode === "enforce" && !principalItems(superUsers).includes(firstUser))
    yield `security.firstUser: can authenticate, but has no permissions: add ${firstUser} to super.users`
  const lacksAudience = listItems(settings.tokenAudiences).join("") === ""
  if (settings.saslMechanisms.includes("OAUTHBEARER") && lacksAudience && aclMode !== "enforce")
    yield "sasl.oauthbearer.expected.audience: is not set, so any token of the issuer without an aud claim has full access: set it, or set acl.mode to enforce"
  const jwksUrl = URL.parse(settings.jwksUrl)
  if (jwksUrl?.protocol === "http:" && !isLoopback(jwksUrl.hostname))
    yield "sasl.oauthbearer.jwks.endpoint.url: an attacker who can alter its responses in transit can authenticate as any user: use https://"
}

/** Returns the number of regions that these buckets are in. */
export const regionCountOf = ({ buckets }: Pick<Topology, "buckets">, names: ReadonlyArray<string>): number =>
  new Set(buckets.filter(({ name }) => names.includes(name)).map(({ region }) => region)).size

/** Tiering deletes a segment from the set's buckets, so `movesTo` alone decides how durable old records are. */
const movesWarningOf = ({ name, buckets, moves }: TopologyBucketSet, topology: Topology): string | undefined => {
  if (moves === undefined) return undefined
  const [written, kept] = [regionCountOf(topology, buckets), regionCountOf(topology, moves.to)]
  const targets = moves.to.join(", ")
  if (kept < written) {
    return `bucket set ${name}: segments are written to ${written} regions, but stay in only ${kept} after they move to ${targets}: add a bucket of each other region to movesTo`
  }
  return kept === 1 && topology.regions.length > 1
    ? `bucket set ${name}: segments that move to ${targets} are in one of ${topology.regions.length} regions, and are lost with it: add a bucket of another region to movesTo`
    : undefined
}

const warningOf = (set: TopologyBucketSet, { buckets, regions }: Topology): string | undefined => {
  const { name, writes, failureDomain } = set
  const members = buckets.filter((bucket) => set.buckets.includes(bucket.name))
  const domainsBy = (domain: typeof failureDomain): number => countFailureDomains(members, domain)
  const domains = domainsBy(failureDomain)
  if (domains === 1) {
    if (failureDomain === "region" && domainsBy("zone") > 1) {
      return `bucket set ${name}: its buckets are in one region, so one of ${members.length} makes a segment durable: for a majority of the zones write failureDomain: zone`
    }
    return failureDomain === "region" && regions.length > 1
      ? `bucket set ${name}: all records are in one of ${regions.length} regions, and lost with it: add a bucket in each other region`
      : undefined
  }
  if (domains > writes) {
    const isMajority = writes === Math.floor(domains / 2) + 1
    // With an even number of failure domains, a write waits for one more acknowledgement, but survives no additional
    // failure.
    return domains % 2 === 0 && isMajority
      ? `bucket set ${name}: a write waits for ${writes} of ${domains} ${failureDomain}s, and survives the loss of ${domains - writes}, as with ${domains - 1} ${failureDomain}s, where it waits for ${writes - 1}`
      : undefined
  }
  const fix =
    domains === 2
      ? `a bucket in a third ${failureDomain} keeps them going`
      : `write writes: ${Math.floor(domains / 2) + 1}`
  return `bucket set ${name}: the loss of one of its ${domains} ${failureDomain}s stops all writes: ${fix}`
}

/** Warns of stored ACLs that are not enforced. */
export const ignoredAcls = ({ settings }: Pick<Topology, "settings">, storedAclCount: number): ReadonlyArray<string> =>
  settings.aclMode === "off" && storedAclCount > 0
    ? [
        "acl.mode: the cluster has ACLs, but an agent with acl.mode off ignores them and allows every request: " +
          "set acl.mode to enforce, or set it to shadow and delete the ACLs"
      ]
    : []
