/**
 * One region has three zones, each with an agent, a producer and a consumer. Every consumer reads the topic of the next
 * zone's producer, so every record must get from one zone to another, and only the buckets may carry it. The buckets are
 * directories, because traffic to a regional object store does not count as traffic between zones.
 *
 * 1. At most 2 % of the record bytes cross a zone. The clients have no setting for that, and a consumer starts at another zone's agent.
 * 2. A producer with the hint of another zone does cross, which also shows that the interfaces count records.
 * 3. The sequencer's zone is lost, and then the agent of a second zone. The surviving clients continue.
 *
 * Only bytes and records are judged. A slow machine lowers the rate, which the test prints.
 */
import { strict as assert } from "node:assert"
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { runAndExit, type Running } from "../../peers/child-process.ts"
import { NumberedConsumer, NumberedProducer, type StreamOptions } from "../../peers/kcat-streams.ts"
import { startAgentProcess } from "../../support/agent-process.ts"
import { FIXED_MEMORY } from "../../support/fixed-memory.ts"
import { until } from "../../support/until.ts"
import { agentAt } from "../cluster-agent.ts"
import { bundle, createTopic } from "../harness.ts"
import { addressOf, countCrossZoneBytes, createNetwork, disconnectZone, subnetOf, type Zone, ZONES } from "./network.ts"

const CROSSING_SHARE_MAX = 0.02
const RECORD_BYTES = 10_000
const PARTITIONS = 6
const [MEASURED_SECONDS, STEPS_PER_SECOND] = [20, 10]
const DEADLINE_MS = 180_000
const REGIONS = ["home", "west", "eu"]

const TOPOLOGY = {
  cluster: "zones",
  regions: REGIONS.map((name) => (name === "home" ? { name, zones: ZONES } : { name, agents: false })),
  buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}` })),
  metadata: { url: "sqlite:metadata.db" },
  // This is the default for S3.
  settings: { "flush.interval.ms": 250 }
}

const [dir, bytesPerSecond] = [process.argv[2]!, Number(process.argv[3]) * 1e6]

/** A producer, and the consumer of its topic. */
interface Flow {
  readonly zones: readonly Zone[]
  readonly producer: NumberedProducer
  readonly consumer: NumberedConsumer
}

async function main(): Promise<number> {
  await createNetwork()
  const agents = await startAgents()
  const flows = await Promise.all(ZONES.map((zone, index) => startFlow(zone, zone, ZONES[(index + 1) % ZONES.length]!)))
  await transfer(flows, 1)

  const local = await transfer(flows, MEASURED_SECONDS)
  console.log(`${percent(local.crossingShare)} of ${local.megabytes} MB crossed a zone, at ${local.rate} MB/s`)
  assert(local.crossingShare <= CROSSING_SHARE_MAX, "too many bytes crossed a zone")
  for (const { consumer } of flows) assert.deepEqual(consumer.misplaced, [], "records are repeated or out of order")

  const hinted = await transfer([await startFlow("hinted", "az1", "az1", "app,zone=az2")], 1)
  assert(hinted.crossingShare >= 1, `only ${percent(hinted.crossingShare)} went to the zone of the hint`)
  await transfer([await startFlow("mistyped", "az1", "az1", "app,zone=az9")], 1)
  await until("the status lists the unknown zone", DEADLINE_MS, async () =>
    (await readStatus("az1"))?.clients?.applications.shown.some(({ hasUnknownZone }) => hasUnknownZone)
  )

  const lost = await until("the sequencer is known", async () => (await readStatus("az1"))?.sequencer.agent as Zone)
  const surviving = flows.filter(({ zones }) => !zones.includes(lost))
  await disconnectZone(lost)
  agents.get(lost)!.kill("SIGKILL")
  console.log(`without ${lost}, the other clients continued after ${(await transfer(surviving, 1)).seconds} s`)
  const [second, third] = surviving[0]!.zones as [Zone, Zone]
  const both = [...surviving, await startFlow("reverse", third, second)]
  await transfer(both, 1)
  agents.get(second)!.kill("SIGKILL")
  console.log(`without the agent of ${second}, its clients continued after ${(await transfer(both, 1)).seconds} s`)
  return 0
}

/** Each agent finds its zone and its address from the subnets, as under Terraform. */
async function startAgents(): Promise<ReadonlyMap<Zone, Running>> {
  const config = join(dir, "topology.yaml")
  writeFileSync(config, JSON.stringify(TOPOLOGY))
  for (const name of REGIONS) mkdirSync(join(dir, name))
  const subnets = ZONES.map((zone) => `${zone}=${subnetOf(zone)}`)
  const more = [...FIXED_MEMORY, ...subnets.flatMap((subnet) => [`--subnet=${subnet}`, `--client-subnet=${subnet}`])]
  const agents = new Map<Zone, Running>()
  for (const zone of ZONES) {
    const flags = { config, region: "home", name: zone, host: "0.0.0.0", more }
    agents.set(zone, startAgentProcess(bundle, flags, { logFile: join(dir, `${zone}.log`), network: zone }))
    await until(`${zone} is ready`, DEADLINE_MS, async () => (await get(zone, "/ready")).status === 200)
  }
  return agents
}

const get = (zone: Zone, path: "/ready" | "/status") =>
  agentAt({ name: zone, region: 0, address: addressOf(zone), httpPort: 8080, pid: () => 0 }).http(path)

async function readStatus(zone: Zone): Promise<ClusterStatus | undefined> {
  const { status, text } = await get(zone, "/status")
  return status === 200 ? (JSON.parse(text) as ClusterStatus) : undefined
}

async function startFlow(topic: string, from: Zone, to: Zone, clientId = "app"): Promise<Flow> {
  const bootstrap = `${addressOf(from)}:9092`
  await createTopic(bootstrap, topic, PARTITIONS, 1)
  const optionsIn = (network: Zone, ...settings: string[]): StreamOptions => ({
    bootstrap,
    topic,
    network,
    settings: ["socket.timeout.ms=10000", ...settings],
    logFile: join(dir, `kcat-${topic}.log`)
  })
  return {
    zones: [from, to],
    producer: new NumberedProducer({
      ...optionsIn(from, `client.id=${clientId}`),
      name: topic,
      valueBytes: RECORD_BYTES
    }),
    consumer: new NumberedConsumer(optionsIn(to))
  }
}

/** Sends the load of some seconds through the flows, and returns when the consumers have it. */
async function transfer(flows: readonly Flow[], seconds: number) {
  const recordsPerStep = Math.ceil(bytesPerSecond / RECORD_BYTES / ZONES.length / STEPS_PER_SECOND)
  const steps = seconds * STEPS_PER_SECOND
  const [crossedBefore, startedMs] = [await countCrossZoneBytes(), performance.now()]
  for (let step = 1; step <= steps; step++) {
    await Promise.all(flows.map(({ producer }) => producer.send(recordsPerStep)))
    await sleep(Math.max(0, startedMs + (step * 1_000) / STEPS_PER_SECOND - performance.now()))
  }
  for (const { producer, consumer } of flows) {
    const keys = Array.from({ length: producer.sent }, (_, number) => `${producer.name} ${number}`)
    // A further record makes kcat send the last one.
    await producer.send(1)
    await until(`the records of ${producer.name} have arrived`, DEADLINE_MS, () =>
      keys.every((key) => consumer.keys.has(key))
    )
  }
  const [bytes, tookMs] = [flows.length * steps * recordsPerStep * RECORD_BYTES, performance.now() - startedMs]
  return {
    crossingShare: ((await countCrossZoneBytes()) - crossedBefore) / bytes,
    megabytes: Math.round(bytes / 1e6),
    seconds: (tookMs / 1_000).toFixed(1),
    rate: (bytes / 1_000 / tookMs).toFixed(1)
  }
}

const percent = (share: number): string => `${(100 * share).toFixed(2)} %`

await runAndExit(main)
