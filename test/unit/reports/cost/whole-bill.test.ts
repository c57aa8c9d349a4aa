/**
 * Goal: the whole bill and Kafka's bill have every item once, at the right price.
 * Method: amounts are computed by hand. A month has 730 hours, so 1 MiB/s is 2,566.4 GiB, which cost $51.33 at $0.02.
 */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "vitest"
import { agentsNeeded, deploymentOf } from "#reports/cost/bill/deployment.ts"
import { type Bill } from "#reports/cost/bill/bill.ts"
import { MODULE } from "#reports/cost/bill/fixed-items.ts"
import { kafkaBillOf } from "#reports/cost/bill/kafka-bill.ts"
import { parseServicePrices, SERVICE_PRICES } from "#reports/cost/bill/service-prices.ts"
import { wholeBillOf } from "#reports/cost/bill/whole-bill.ts"
import { measureByPlacement, type PlacedReport } from "#reports/cost/by-placement.ts"
import { LIST_PRICES } from "#reports/cost/prices.ts"
import { repository } from "../../../support/repository.ts"
import {
  DEFAULT_OPTIONS,
  type Options,
  OTHER_CLOUDS,
  planDeployment,
  threeRegionsWith,
  topologyOf
} from "./deployments.ts"

const MIB = 1024 ** 2
const IGNORING_ZONES = { "leader.zone.enable": false, "leader.spread.enable": false, "cache.per.zone": false }
const THREE = topologyOf(threeRegionsWith(3), { settings: IGNORING_ZONES })
const LOAD = { produceMibPerSecond: 30, agents: 9 }

const billOf = (options: Options = {}, topology = THREE) =>
  wholeBillOf(planDeployment(topology, { ...LOAD, ...options }))!
const kafkaOf = (options: Options = {}) => kafkaBillOf(planDeployment(THREE, { ...LOAD, ...options }))

/** Returns a group's amounts by name, in whole cents. */
const amountsOf = ({ items }: Bill, group: string): Record<string, number> =>
  Object.fromEntries(
    items.flatMap((item) =>
      item.group === group ? [[item.name, Math.round(item.dollarsPerMonth * 100 + 1e-6) / 100]] : []
    )
  )

const quantitiesOf = ({ items }: Bill, group: string) =>
  items.flatMap((item) => (item.group === group ? [item.quantity] : []))

describe("the fixed items", () => {
  it("are those of the Terraform module's defaults", () => {
    // A task costs (2 x 0.04048 + 4 x 0.004445) x 730 = 72.08.
    assert.deepEqual(amountsOf(billOf(), "agents"), { "Fargate tasks": 648.72, logs: 4.77, alarms: 1.8, secrets: 7.2 })
    assert.deepEqual(amountsOf(billOf(), "database"), {
      "CockroachDB nodes": 3942,
      disks: 509.4,
      "PrivateLink endpoints": 65.7
    })
    assert.deepEqual(amountsOf(billOf(), "network"), {
      "load balancers": 49.28,
      "interface endpoints": 262.8,
      "DNS zones": 2
    })
  })

  it("follow the size and capacity of the agents", () => {
    const tasksOf = (options: Options) => amountsOf(billOf({ agents: 3, ...options }), "agents")["Fargate tasks"]
    assert.equal(tasksOf({ agentVcpus: 0.5 }), 63.79)
    assert.equal(tasksOf({ agentVcpus: 0.5, agentMemoryGib: 1 }), 54.06)
    const onEc2 = billOf({ capacity: "ec2" })
    // 9 x (0.1134 x 730 + 30 x 0.08), and 7 x 9 x 7.30
    assert.equal(amountsOf(onEc2, "agents")["EC2 instances"], 766.64)
    assert.equal(amountsOf(onEc2, "network")["interface endpoints"], 459.9)
  })

  it("have one vCPU if only the memory is given, as in the module", () => {
    assert.equal(quantitiesOf(billOf({ agentMemoryGib: 2 }), "agents")[0], "9 x 1 vCPU, 2 GiB")
  })

  it("have three PostgreSQL machines, even in one region, or no database", () => {
    const small = { database: "postgres", produceMibPerSecond: 10 } as const
    const expected = { "PostgreSQL machines": 91.1, disks: 18, logs: 1.59, metrics: 1.8, alarms: 0.9, secrets: 1.2 }
    assert.deepEqual(amountsOf(billOf(small), "database"), expected)
    assert.deepEqual(amountsOf(billOf(small, topologyOf([{ name: "east" }])), "database"), expected)
    assert.include(amountsOf(billOf({ ...small, databaseMachine: "t3.small", databaseDiskGib: 20 }), "database"), {
      "PostgreSQL machines": 45.55,
      disks: 4.8
    })
    assert.equal(amountsOf(billOf({ database: "postgres" }), "database")["PostgreSQL machines"], 178.7)
    assert.deepEqual(amountsOf(billOf({ database: "none" }), "database"), {})
    assert.equal(amountsOf(billOf({ database: "none" }), "network")["DNS zones"], 0.5)
  })

  it("have each NAT gateway once, instead of endpoints", () => {
    const others = { "load balancers": 49.28, "public addresses": 32.85, "DNS zones": 2 }
    assert.deepEqual(amountsOf(billOf({ natGateways: true }), "network"), { ...others, "NAT gateways": 295.65 })
    assert.deepEqual(amountsOf(billOf({ betweenRegions: "nat" }), "network"), others)
    // The cost of the buckets has one gateway for a region that lists no zones.
    const unzoned = billOf({ betweenRegions: "nat" }, topologyOf(threeRegionsWith(0)))
    assert.deepEqual(amountsOf(unzoned, "network"), { ...others, "NAT gateways": 197.1 })
  })

  it("have NAT gateways and more secrets for other clouds, but no agents there", () => {
    const clouds = topologyOf([...threeRegionsWith(2), ...OTHER_CLOUDS], { settings: { "merge.delay.ms": 0 } })
    const bill = billOf({}, clouds)
    assert.include(amountsOf(bill, "network"), { "load balancers": 49.28, "NAT gateways": 197.1 })
    assert.equal(amountsOf(bill, "agents")["secrets"], 9.6)
    // 30 x 2,566.4 x 0.045
    assert.equal(amountsOf(bill, "traffic")["NAT to Azure"], 3464.65)
    assert.notProperty(amountsOf(billOf({ betweenRegions: "nat" }, clouds), "traffic"), "NAT to Azure")
  })

  it("have the numbers in the module's source", () => {
    const read = (file: string) => readFileSync(join(repository, "terraform/modules", file), "utf8")
    const countIn = (file: string, part: RegExp, each: RegExp) => part.exec(read(file))![1]!.match(each)!.length
    const defaultOf = (field: string) =>
      Number(new RegExp(`${field} += optional\\(number, (\\d+)\\)`).exec(read("meridian/variables.tf"))![1])
    assert.deepEqual(MODULE, {
      endpointsPerZone: countIn("meridian/main.tf", /interface_services = concat\(\[(.*?)\]/, /"[^"]+"/g),
      ec2EndpointsPerZone: countIn("meridian/main.tf", /interface_services = .*"ec2" \? \[(.*?)\]/, /"[^"]+"/g),
      // Only mTLS needs CLIENT_CA_CERTIFICATE.
      secrets: countIn("meridian/secrets.tf", /secret_markers = \{(.*?)\}/s, /^ +(?!CLIENT_CA)[A-Z_]+ +=/gm),
      alarmsPerRegion: countIn("agents/alarms.tf", /region_alarms = \{(.*?)\nresource/s, /description =/g),
      cockroach: {
        nodesPerRegion: defaultOf("nodes_per_region"),
        vcpus: defaultOf("vcpus"),
        diskGib: defaultOf("storage_gib"),
        endpointsPerRegion: Number(/cockroachdb_regions\), range\((\d)\)/.exec(read("meridian/cockroachdb.tf"))![1])
      },
      postgres: {
        nodes: Number(/postgres\.regions\), length\(var\.regions\)\) == (\d)/.exec(read("meridian/variables.tf"))![1]),
        diskGib: defaultOf("disk_gib"),
        alarmsPerNode: countIn("postgres/alarms.tf", /alarms = \{(.*?)\nresource/s, /description =/g),
        metricsPerNode: countIn("postgres/alarms.tf", /metrics += \{(.*?)\}/, /"[^"]+"/g)
      }
    } as unknown)
    assert.match(read("meridian/agent-size.tf"), /\? 2048 : 1024\)\n.*max\(2048, 2 \* local\.agent_cpu\)/)
  })
})

describe("the traffic", () => {
  const trafficOf = (...plan: Parameters<typeof billOf>) => amountsOf(billOf(...plan), "traffic")

  it("stays in the zones that have an agent by default, unless the blocks are small", () => {
    const defaults = topologyOf(threeRegionsWith(3))
    assert.deepEqual(trafficOf({}, defaults), { "GETs of cache.per.zone": 227.06, "commit log across regions": 52.63 })
    // One zone of three has no agent: 10 MiB/s, and 30 MiB/s.
    assert.include(trafficOf({ agents: 6 }, defaults), {
      "producers across zones": 513.28,
      "consumers across zones": 1539.84
    })
    assert.property(trafficOf({ produceMibPerSecond: 1 }, defaults), "agents across zones")
  })

  it("crosses a zone with two thirds of the bytes if leaders ignore zones", () => {
    assert.deepEqual(trafficOf(), {
      // 20 MiB/s, and 60 MiB/s
      "producers across zones": 1026.56,
      "consumers across zones": 3079.69,
      // Each region reads 20 MiB/s of the others, and two thirds of that are in another zone.
      "agents across zones": 2053.13,
      // 36 segments x 100 runs x 64 bytes are 563.9 GiB, which cross 4.67 borders.
      "commit log across regions": 52.63
    })
  })

  it("follows the number of zones, the share, and the consumers", () => {
    assert.equal(
      trafficOf({}, topologyOf(threeRegionsWith(2), { settings: IGNORING_ZONES }))["producers across zones"],
      769.92
    )
    assert.hasAllKeys(trafficOf({}, topologyOf(threeRegionsWith(1))), ["commit log across regions"])
    assert.equal(trafficOf({}, topologyOf(threeRegionsWith(0)))["producers across zones"], 1026.56)
    assert.equal(trafficOf({ crossZoneShare: 0.1 })["producers across zones"], 153.98)
    assert.notProperty(trafficOf({ crossZoneShare: 0 }), "producers across zones")
    assert.hasAllKeys(trafficOf({ consumersFanout: 0 }), ["producers across zones", "commit log across regions"])
    assert.include(trafficOf({ consumersFanout: 9 }), {
      "consumers across zones": 9239.06,
      "agents across zones": 2053.13
    })
  })

  it("moves from consumers to agents with client.rack, unless the cache is per zone", () => {
    assert.notProperty(trafficOf({ clientRack: true }), "consumers across zones")
    assert.equal(trafficOf({ clientRack: true })["agents across zones"], 3079.69)
    // Two agents leave one zone of three without an agent, and own half of the blocks each.
    assert.include(trafficOf({ clientRack: true, agents: 6 }), {
      "consumers across zones": 1539.84,
      "agents across zones": 2309.77
    })
    const perZone = trafficOf(
      { clientRack: true },
      topologyOf(threeRegionsWith(3), { settings: { "cache.per.zone": true } })
    )
    assert.notProperty(perZone, "agents across zones")
    // Six more zones read 36 blocks a second: 567.6 million GETs.
    assert.equal(perZone["GETs of cache.per.zone"], 227.06)
  })

  it("has nothing between agents for a pinned topic or inline records", () => {
    const pinned = trafficOf({ placement: "local:west" })
    assert.equal(pinned["consumers across zones"], 1026.56)
    assert.notProperty(pinned, "agents across zones")
    assert.notProperty(trafficOf({ inline: true, produceMibPerSecond: 1 }), "agents across zones")
  })

  it("uses the consumed bytes of a measurement, and does not repeat its traffic between agents", () => {
    const load = { buckets: [], producedBytes: 0, segmentBytes: 0, betweenZones: [{ region: "east", bytes: MIB }] }
    const agents = [{ name: "a", region: "east", segments: 0, bytes: 0 }]
    const basis = { options: DEFAULT_OPTIONS, topology: THREE, prices: LIST_PRICES, services: SERVICE_PRICES }
    const report = measureByPlacement({ load, agents, consumedBytes: 3 * MIB, placements: [], unseen: [] }, basis)
    const bill = wholeBillOf(deploymentOf(report as PlacedReport, basis))!
    assert.deepEqual(amountsOf(bill, "traffic"), { "consumers across zones": 102.66 })
    assert.deepEqual(amountsOf(bill, "buckets"), { transfer: 51.33 })
  })
})

describe("the whole bill", () => {
  it("is the cost of the buckets plus the other items", () => {
    const { report } = planDeployment(THREE, LOAD)
    // Agents 662.49, database 4,517.10, network 314.08 and traffic 6,212.01
    assert.closeTo(billOf().dollarsPerMonth - report.cost.totalPerHour * 730, 11_705.68, 0.02)
  })

  it("has only finite amounts without a load, or with fewer agents than regions", () => {
    for (const options of [{ produceMibPerSecond: 0 }, { agents: 1, clientRack: true }]) {
      assert.isFinite(billOf(options).dollarsPerMonth)
      assert.isFinite(kafkaOf(options).dollarsPerMonth)
    }
  })

  it("marks the items whose price was not checked", () => {
    const estimatesOf = ({ items }: Bill) => items.flatMap(({ name, isEstimate }) => (isEstimate ? [name] : []))
    assert.deepEqual(estimatesOf(billOf()), ["CockroachDB nodes", "disks"])
    assert.deepEqual(estimatesOf(billOf({ database: "postgres" })), ["metrics"])
  })

  it("reports a load that one cluster cannot carry", () => {
    assert.include(billOf({ produceMibPerSecond: 2_000 }).notes.join(), "needs several clusters")
    assert.notInclude(billOf({ produceMibPerSecond: 1_900 }).notes.join(), "needs several clusters")
  })

  it("needs as many agents as the table in docs/sizing.md", () => {
    const neededFor = (megabytes: number, agentVcpus: number) =>
      agentsNeeded(
        planDeployment(THREE, { produceMibPerSecond: (3e6 * megabytes) / MIB, consumersFanout: 3, agentVcpus })
      )
    assert.deepEqual([neededFor(1, 2), neededFor(30, 2), neededFor(100, 4)], [6, 9, 15])
    assert.include(billOf({ agents: 3 }).notes.join(), "add --agents 6")
    assert.notInclude(billOf().notes.join(), "--agents")
  })

  it("does not need fewer agents with vCPUs that the main thread cannot keep busy", () => {
    const neededWith = (agentVcpus: number) =>
      agentsNeeded(planDeployment(THREE, { produceMibPerSecond: 500, agentVcpus }))
    assert.equal(neededWith(16), neededWith(4))
  })

  it("reports that it omits the traffic of inline records between zones", () => {
    assert.match(billOf({ inline: true, produceMibPerSecond: 1 }).notes.join(), /inline records.*not included/)
    assert.notInclude(billOf().notes.join(), "inline")
  })
})

describe("Kafka's bill", () => {
  it("has three clusters that replicate and mirror every byte", () => {
    // A cluster writes 90 MiB/s, sends 60 + 20 + 60, and receives 20 from MirrorMaker. Each machine has $0.80 of disk.
    assert.deepEqual(amountsOf(kafkaOf(), "machines"), {
      brokers: 543.31,
      "KRaft controllers": 280.51,
      "MirrorMaker workers": 362.21
    })
    // 20, 180, 60 and 40 MiB/s
    assert.deepEqual(amountsOf(kafkaOf(), "traffic"), {
      "producers across zones": 1026.56,
      "replication across zones": 9239.06,
      "MirrorMaker across regions": 3079.69,
      "MirrorMaker across zones": 2053.13
    })
    assert.include(kafkaOf().notes.join(), "copies asynchronously")
  })

  it("uses tiered storage only if that is cheaper", () => {
    // The clusters receive 316.4 GiB an hour. Buckets: 168 h x 0.023, and 29.6 million PUTs. Disks: 2 h x 3 / 0.8 x 0.08.
    assert.deepEqual(amountsOf(kafkaOf(), "storage"), { "gp3 disks": 189.84, "tiered storage": 1370.42 })
    assert.deepEqual(amountsOf(kafkaOf({ retentionHours: 3 }), "storage"), { "gp3 disks": 284.77 })
  })

  it("has small machines for a small load, and more brokers for more consumers", () => {
    assert.deepEqual(quantitiesOf(kafkaOf({ produceMibPerSecond: 1 }), "machines"), ["9 x t3.medium", "6 x t3.medium"])
    assert.include(kafkaOf({ produceMibPerSecond: 1 }).notes.join(), "each t3.medium writes 5 MiB/s")
    // A cluster sends 60 + 20 + 600 MiB/s, which needs 9.1 brokers.
    assert.equal(quantitiesOf(kafkaOf({ consumersFanout: 30 }), "machines")[0], "36 x m7g.large")
  })

  it("has one cluster and no MirrorMaker for a pinned topic", () => {
    const pinned = kafkaOf({ placement: "local:west" })
    assert.notMatch(JSON.stringify(pinned), /MirrorMaker/)
    assert.equal(amountsOf(pinned, "traffic")["replication across zones"], 3079.69)
  })

  it("does not charge only Kafka for producers that stay in their zone", () => {
    assert.equal(amountsOf(kafkaOf({ crossZoneShare: 0.1 }), "traffic")["producers across zones"], 153.98)
    assert.equal(amountsOf(kafkaOf({ crossZoneShare: 0.1 }), "traffic")["MirrorMaker across zones"], 2053.13)
  })

  it("reports that a stretch cluster is not priced", () => {
    assert.include(kafkaOf().notes.join(), "stretch cluster")
  })

  it("does not depend on the options of Meridian's deployment", () => {
    assert.deepEqual(kafkaOf({ clientRack: true, agents: 30, database: "none" }), kafkaOf())
  })
})

describe("the prices of services", () => {
  it("have a source and a date, unless they are estimates", () => {
    for (const { source, asOf } of Object.values(SERVICE_PRICES).filter(({ isEstimate }) => !isEstimate)) {
      assert.match(source!, /^https:\/\//)
      assert.match(asOf!, /^20\d\d-\d\d$/)
    }
  })

  it("can be overridden, and are then no estimates", () => {
    const { services, problems } = parseServicePrices({ services: { cockroachCpuHour: "0.1" } })
    assert.deepEqual(problems, [])
    assert.include(services.cockroachCpuHour, { dollars: 0.1, isEstimate: false, source: "--prices" })
    assert.equal(services.logGib, SERVICE_PRICES.logGib)
  })

  it("refuse unknown names and invalid values, with the fix", () => {
    const problemsOf = (services: unknown) => JSON.stringify(parseServicePrices({ services }).problems)
    assert.match(problemsOf({ logGb: 1 }), /services\.logGb.*did you mean \\"logGib/)
    assert.match(problemsOf({ logGib: -1 }), /services\.logGib.*write dollars as a non-negative number/)
    assert.match(problemsOf({ constructor: 1 }), /no such price/)
    assert.match(problemsOf(3), /is not an object with prices/)
  })
})
