/** Finds the reasons for which a layout cannot work, or cannot survive the loss of a region [pure]. */
import { isIP, isIPv4 } from "node:net"
import { didYouMean, showValue } from "#core/config/problem.ts"
import { isLoopback } from "#core/model/host.ts"
import { type StoreLocation } from "#core/ports/store-location.ts"
import { isName, nameRule } from "#regions/topology/schema.ts"
import { hostNameProblem } from "#regions/topology/security.ts"
import { isOfAws, isOfGoogle, isStoreUrl, parseStoreUrl } from "#regions/topology/store-url.ts"
import { agentRegionsOf, DATABASE_NODES, includesMachine, type Layout, type LayoutChanges } from "./layout.ts"

type Problems = Generator<string, void>

/** With fewer regions, the loss of one leaves no majority of the buckets. */
const BUCKET_REGIONS_MIN = 3

export const layoutProblems = (layout: Layout): ReadonlyArray<string> => [
  ...[layout.cluster, ...layout.regions.map(({ name }) => name)]
    .filter((name) => !isName(name))
    .map((name) => `${showValue(name)} is not ${nameRule}`),
  ...regionProblems(layout),
  ...machineProblems(layout),
  ...bucketProblems(layout)
]

/** Finds the changes that the cluster of an earlier run would not survive. */
export function* changeProblems(
  before: Layout,
  after: Layout,
  changes: LayoutChanges,
  deployed: Layout = before
): Problems {
  const movedSince = ({ databaseMachines }: Layout): number =>
    databaseMachines.filter((machine) => !includesMachine(after.databaseMachines, machine)).length
  if ((changes.cluster ?? before.cluster) !== before.cluster) {
    yield `the directory has the cluster ${before.cluster}: give --dir another directory for a new cluster`
  }
  if (before.databaseMachines.length > 0 && after.databaseUrl !== undefined) {
    yield "--database-url: the cluster has its own database, whose records the agents would lose: give --dir another directory for a new cluster"
  } else if (Math.max(movedSince(before), movedSince(deployed)) > 1) {
    yield "two database nodes would move at once, which leaves etcd without a majority: replace one machine, deploy all machines, and then replace the next"
  }
  if (changes.postgresVersion !== undefined && (after.target !== "systemd" || after.databaseUrl !== undefined)) {
    yield "--postgres-version applies only to the database that --target systemd installs"
  }
  // The commit log refers to a bucket by its region's name, so `--remove` does not free that name.
  for (const [name, buckets] of Map.groupBy([...after.removedRegions, ...after.regions], (region) => region.name)) {
    if (new Set(buckets.map(({ bucket }) => bucket)).size > 1)
      yield `region ${name} would have two buckets: to correct its URL, edit topology.yaml; to replace it, add a region with another name, and then evacuate and remove ${name}`
  }
  const known = [...before.regions.map(({ name }) => name), ...before.machines.map(({ address }) => address)]
  for (const name of changes.removed.filter((each) => !known.includes(each))) {
    yield `--remove: the layout has no machine or region ${showValue(name)}${didYouMean(name, known)}`
  }
}

function* regionProblems(layout: Layout): Problems {
  const names = layout.regions.map(({ name }) => name)
  for (const region of new Set(layout.machines.map((machine) => machine.region))) {
    if (!names.includes(region))
      yield `region ${showValue(region)} has a machine, but no bucket${didYouMean(region, names)}: add --bucket ${region}=URL`
  }
  if (new Set(names).size < BUCKET_REGIONS_MIN) {
    yield `a write needs a majority of the buckets, so the loss of a region would stop writes or lose records: give --bucket REGION=URL for at least ${BUCKET_REGIONS_MIN} regions`
  }
  const agentRegionCount = agentRegionsOf(layout).length
  if (layout.databaseUrl === undefined && agentRegionCount < DATABASE_NODES) {
    yield `the database needs a majority of its nodes, so the loss of a region would stop it: give --machine REGION=ADDRESS for at least ${DATABASE_NODES} regions, or give --database-url`
  } else if (agentRegionCount < 2) {
    yield "the loss of a region would leave no agent: give --machine REGION=ADDRESS for at least 2 regions"
  }
}

function* machineProblems({ machines, databaseMachines }: Layout): Problems {
  for (const [address, listed] of Map.groupBy(machines, (machine) => machine.address)) {
    const machine = `machine ${showValue(address)}`
    const isMistypedIp = isIP(address) === 0 && /^[\d.]+$/.test(address)
    if (hostNameProblem(address) !== undefined || isMistypedIp || /^[*-]|%/.test(address)) {
      yield `${machine}: write an IP address or a host name, without a user or a port`
    } else if (isLoopback(address) || ["0.0.0.0", "::"].includes(address)) {
      yield `${machine}: other machines cannot reach this address; for a cluster on one machine, run meridian playground`
    } else if (listed.length > 1) {
      yield `${machine} is listed for ${listed.map(({ region }) => region).join(" and ")}: a machine belongs to one region, and runs one agent`
    } else if (!isIPv4(address) && includesMachine(databaseMachines, listed[0]!)) {
      yield `${machine} runs a database node, which must not depend on DNS: write its IPv4 address`
    }
  }
}

function* bucketProblems({ regions, machines }: Layout): Problems {
  const regionsByPlace = new Map(machines.map(({ region, address }) => [`on the host ${address}`, region]))
  for (const { name, bucket, credentials } of regions) {
    const subject = `the bucket of ${name}`
    const location = isStoreUrl(bucket)
      ? parseStoreUrl(bucket)
      : "is not in an object store, so the agents of other regions cannot reach it: write an s3://, gs:// or az:// URL"
    if (typeof location === "string") {
      yield `${subject} ${location}`
      continue
    }
    if (location.endpoint !== undefined && isLoopback(new URL(location.endpoint).hostname)) {
      yield `${subject} has a loopback endpoint: write an address that the machines of all regions reach`
    } else if (location.kind === "s3" && !isOfAws(location) && credentials === undefined) {
      yield `${subject} is not in AWS, so the machines have no identity for it: add --bucket-credentials ${name}=SOURCE`
    }
    if (location.kind === "s3" && location.region === undefined)
      yield `${subject} has no region, which the agents of other regions cannot guess: add region=NAME to its URL`
    const place = sharedPlaceOf(location)
    if (place === undefined) continue
    const other = regionsByPlace.getOrInsert(place, name)
    if (other !== name)
      yield `${subject} is ${place}, which belongs to ${other}, so one failure would affect both regions`
  }
}

/** Returns what the bucket fails together with, if its URL shows that. */
const sharedPlaceOf = (location: StoreLocation): string | undefined => {
  if (location.kind === "azure") return `in the storage account ${location.account}`
  if (location.kind === "gcs" ? !isOfGoogle(location) : !isOfAws(location))
    return `on the host ${new URL(location.endpoint!).hostname}`
  return location.kind === "gcs" ? undefined : location.region && `in AWS's region ${location.region}`
}
