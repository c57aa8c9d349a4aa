/**
 * The bill of the same load on Apache Kafka [pure]: a self-managed cluster on EC2 in each region, and MirrorMaker 2,
 * which copies every topic to every other cluster.
 *
 * Kafka gets its usual savings: consumers fetch from a follower in their zone, tiered storage is used if it is cheaper,
 * and a small load runs on small machines. The capacities are assumptions, and were not measured.
 */
import { GiB, MiB } from "#core/model/byte-units.ts"
import {
  type Bill,
  type BillItem,
  billOf,
  dollarsOf,
  gibText,
  hourly,
  itemOf,
  monthly,
  SECONDS_PER_MONTH,
  trafficItemOf,
  unitPriceOf
} from "./bill.ts"
import { type Deployment, failoverShareOf } from "./deployment.ts"
import { MACHINE_PRICES } from "./service-prices.ts"

/** Each zone has one replica of every partition. */
const ZONES = 3
const REPLICAS = 3
const CONTROLLERS = 3
/** The bytes per second that a broker writes to its disk and sends, and that a MirrorMaker worker copies. */
const SMALL = { type: "t3.medium", written: 5 * MiB, sent: 10 * MiB, copied: 5 * MiB } as const
const LARGE = { type: "m7g.large", written: 50 * MiB, sent: 75 * MiB, copied: 25 * MiB } as const
const DISK_FILL = 0.8
const ROOT_DISK_GIB = 10
/** With tiered storage, brokers keep records for this long, and upload them in parts of this size. */
const LOCAL_HOURS = 2
const UPLOAD_PART_BYTES = 8 * MiB

type Size = typeof SMALL | typeof LARGE

export const kafkaBillOf = (deployment: Deployment): Bill => {
  const { network, serving, report, options } = deployment
  const { producedBytesPerSecond: produced } = report
  const clusters = serving.length
  const cluster = clusterOf(deployment)
  const mirrored = produced * (clusters - 1)
  const toLeader = 1 - 1 / ZONES
  const otherZone = unitPriceOf(network, "otherZone")
  const [local, tiered] = [storageItems(deployment, false), storageItems(deployment, true)]
  const isTiered = dollarsOf(tiered) < dollarsOf(local)
  return billOf(
    [
      ...machineItems(deployment, cluster),
      ...(isTiered ? tiered : local),
      trafficItemOf("producers across zones", produced * (options.crossZoneShare ?? toLeader), otherZone),
      trafficItemOf("replication across zones", produced * clusters * (REPLICAS - 1), otherZone),
      trafficItemOf("MirrorMaker across regions", mirrored, unitPriceOf(network, "otherRegion")),
      trafficItemOf("MirrorMaker across zones", mirrored * toLeader, otherZone)
    ],
    notesOf(clusters, cluster.size, isTiered)
  )
}

/** Returns the size of the machines, and how many of them each cluster needs. */
const clusterOf = (deployment: Deployment) => {
  const { serving, report } = deployment
  const { producedBytesPerSecond: produced, consumedBytesPerSecond: consumed } = report
  const clusters = serving.length
  const copied = (produced * (clusters - 1)) / clusters
  // A cluster sends to its followers, to MirrorMaker, and to its own consumers and those of a failed neighbour.
  const sent = produced * (REPLICAS - 1) + copied + consumed * failoverShareOf(deployment)
  const brokersOf = (size: Size): number =>
    ZONES * Math.max(1, Math.ceil(Math.max((produced * REPLICAS) / size.written, sent / size.sent) / ZONES))
  const size = brokersOf(SMALL) === ZONES ? SMALL : LARGE
  const workers = clusters === 1 ? 0 : Math.max(1, Math.ceil(copied / size.copied)) + 1
  return { size, brokers: brokersOf(size), workers }
}

const machineItems = ({ serving, services }: Deployment, cluster: ReturnType<typeof clusterOf>) => {
  const { size, brokers, workers } = cluster
  const machines = (name: string, perCluster: number, { type }: Size): BillItem => {
    const count = serving.length * perCluster
    const disks = monthly(count * ROOT_DISK_GIB, services.diskGibMonth)
    return itemOf("machines", name, `${count} x ${type}`, hourly(count, services[MACHINE_PRICES[type]]), disks)
  }
  return [
    machines("brokers", brokers, size),
    // Small brokers are also the controllers.
    machines("KRaft controllers", size === SMALL ? 0 : CONTROLLERS, SMALL),
    machines("MirrorMaker workers", workers, size)
  ]
}

const storageItems = (deployment: Deployment, isTiered: boolean): ReadonlyArray<BillItem> => {
  const { serving, report, services, prices, network } = deployment
  const { producedBytesPerSecond: produced, retentionHours } = report
  const gibIn = (hours: number): number => (serving.length * produced * hours * 3_600) / GiB
  const diskGib = (gibIn(isTiered ? Math.min(LOCAL_HOURS, retentionHours) : retentionHours) * REPLICAS) / DISK_FILL
  const disks = itemOf("storage", "gp3 disks", gibText(diskGib), monthly(diskGib, services.diskGibMonth))
  if (!isTiered) return [disks]
  const store = network.cloud === "aws" ? prices.s3 : network
  const thousandPuts = (serving.length * produced * SECONDS_PER_MONTH) / UPLOAD_PART_BYTES / 1_000
  const stored = monthly(gibIn(retentionHours), unitPriceOf(store, "storage"))
  const uploads = monthly(thousandPuts, unitPriceOf(store, "put"))
  return [disks, itemOf("storage", "tiered storage", gibText(gibIn(retentionHours)), stored, uploads)]
}

const notesOf = (clusters: number, size: Size, isTiered: boolean): ReadonlyArray<string> => [
  `each cluster has ${ZONES} zones and replication factor ${REPLICAS}, and consumers fetch from a follower in their zone`,
  `each ${size.type} writes ${size.written / MiB} MiB/s and sends ${size.sent / MiB} MiB/s as a broker, or copies ${size.copied / MiB} MiB/s as a worker (assumed)`,
  `disks are ${DISK_FILL * 100} % full, and keep ${isTiered ? `${LOCAL_HOURS} h of records, because tiered storage is cheaper` : "all records, because tiered storage would cost more"}`,
  "Kafka's bill has no load balancers, endpoints or monitoring, and neither bill has the work of operators",
  ...(clusters === 1
    ? []
    : [
        "MirrorMaker 2 copies asynchronously: losing a region loses the acknowledged records that were not copied yet",
        "each cluster has its own offsets and order, so consumers that fail over may read records twice",
        "one stretch cluster with a replica in each region has less traffic than these clusters, and is not priced"
      ]),
  "Kafka acknowledges a write within its region, so its write latency is lower"
]
