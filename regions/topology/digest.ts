/**
 * A short digest of the parts of the topology on which all agents of a cluster must agree [pure].
 *
 * It excludes URLs, credentials, listeners, the database and settings, which may differ between regions on purpose.
 * Settings that should be equal are compared individually (reports/status/overview/topology-problems.ts). The order of items in
 * the file does not matter.
 */
import { hash } from "node:crypto"
import { type Topology } from "./topology.ts"

type Agreed = Pick<Topology, "cluster" | "regions" | "buckets" | "bucketSets">

/**
 * The fields are listed explicitly, so that a field that a later version adds does not change the digest of an old
 * file.
 */
export const topologyDigest = ({ cluster, regions, buckets, bucketSets }: Agreed): string => {
  const agreed = [
    cluster,
    sorted(regions.map(({ name, zones }) => [name, zones.toSorted()])),
    sorted(buckets.map(({ name, region, zone }) => [name, region, zone])),
    sorted(
      Array.from(bucketSets.values(), ({ name, buckets: members, writes, failureDomain, moves }) => [
        name,
        members.toSorted(),
        writes,
        failureDomain,
        moves === undefined ? null : [moves.to.toSorted(), moves.holdMs]
      ])
    )
  ]
  return hash("sha256", JSON.stringify(agreed)).slice(0, DIGEST_CHARACTERS)
}

const DIGEST_CHARACTERS = 12

const sorted = (items: ReadonlyArray<unknown>): ReadonlyArray<string> =>
  items.map((item) => JSON.stringify(item)).toSorted()
