/**
 * The cluster of the benchmarks `peer-bytes` and `agent-groups`: real agent processes, with buckets in
 * directories and a SQLite database. One agent may run in a remote region. The measured region grows during a
 * benchmark.
 */
import { mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { freePort } from "../../support/free-ports.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { type Running, stop } from "../../peers/child-process.ts"
import { type Agent, agentAt, allReady } from "../../system/cluster-agent.ts"
import { until } from "../../support/until.ts"
import { startAgentProcess } from "../../support/agent-process.ts"

const HOST = "127.0.0.1"
const REGIONS = ["measured", "remote", "third"] as const

/** The long timeouts keep a busy machine from causing extra GETs. */
const SETTINGS = {
  "cache.bytes": 32 * 1024 * 1024,
  "flush.interval.ms": 0,
  "log.poll.interval.ms": 500,
  "membership.ttl.ms": 30_000,
  "bucket.read.hedge.ms": 4_000
}

export interface ClusterAgent extends Agent {
  readonly address: string
}

/** The totals of the measured region's counters. */
export interface Traffic {
  readonly servedBytes: number
  readonly peerBytes: number
  readonly peerRequests: number
  readonly peerFailures: number
  readonly bucketBytes: number
  readonly gets: number
  readonly cacheHits: number
  readonly cacheMisses: number
}

export class GrowingCluster {
  /** The production agents of the measured region. */
  readonly agents: Array<ClusterAgent> = []
  readonly #dir: string
  readonly #processes: Array<Running> = []

  constructor(dir: string, settings: Readonly<Record<string, unknown>> = {}) {
    this.#dir = dir
    for (const region of REGIONS) mkdirSync(join(dir, region), { recursive: true })
    const topology = {
      cluster: "peer-bytes",
      regions: REGIONS.map((name) => ({ name })),
      buckets: REGIONS.map((name) => ({ name, region: name, url: `file:${name}?fsync=false` })),
      metadata: { url: "sqlite:metadata.db" },
      settings: { ...SETTINGS, ...settings }
    }
    writeFileSync(join(dir, "topology.json"), JSON.stringify(topology))
  }

  /** Starts the agent of the remote region. `program` is the path of a bundle. */
  async startRemote(program: string): Promise<ClusterAgent> {
    return await this.#start(program, 1)
  }

  /** Adds agents to the measured region, and waits until all of `agents` know each other. */
  async grow(
    programs: ReadonlyArray<string>,
    { agents = this.agents, flags = [] as Array<string> } = {}
  ): Promise<void> {
    for (const program of programs) agents.push(await this.#start(program, 0, flags))
    for (const agent of agents) {
      await until(`${agent.name} knows its region`, async () => {
        const { brokers } = await requestMetadata(agent, [])
        const listed = new Set(brokers.map(({ host, port }) => `${host}:${port}`))
        return agents.every(({ address }) => listed.has(address))
      })
    }
  }

  /** Returns the address of each partition's leader for the clients of `agent`. */
  async leadersOf(topic: string, agent = this.agents[0]!): Promise<ReadonlyArray<string>> {
    return await until(`${topic} has leaders`, async () => {
      const { brokers, topics } = await requestMetadata(agent, [topic])
      const partitions = topics[0]!.partitions.toSorted((left, right) => left.partitionIndex - right.partitionIndex)
      const leaders = partitions.map(({ leaderId }) => brokers.find(({ nodeId }) => nodeId === leaderId)!)
      return leaders.length === 0 ? undefined : leaders.map(({ host, port }) => `${host}:${port}`)
    })
  }

  async readTraffic(agents: ReadonlyArray<Agent> = this.agents): Promise<Traffic> {
    const all = await Promise.all(agents.map(({ name, metrics }) => until(`${name} reports its metrics`, metrics)))
    const sum = (name: string, label?: string): number =>
      all.reduce((total, metrics) => total + metrics.sum(`meridian_${name}_total`, label), 0)
    return {
      servedBytes: sum("fetch_bytes"),
      peerBytes: sum("block_bytes_read", 'from="agent'),
      peerRequests: sum("blocks_read", 'from="agent"'),
      peerFailures: sum("blocks_not_given"),
      bucketBytes: sum("block_bytes_read", 'bucket"'),
      gets: sum("blocks_read", 'bucket"'),
      cacheHits: sum("cache_hits"),
      cacheMisses: sum("cache_misses")
    }
  }

  async stop(): Promise<void> {
    for (const running of this.#processes) running.kill("SIGKILL")
    await Promise.all(this.#processes.map((running) => stop(running)))
  }

  async #start(program: string, region: number, extraFlags: ReadonlyArray<string> = []): Promise<ClusterAgent> {
    const name = `agent-${this.#processes.length}`
    const [port, peerPort, httpPort] = [await freePort(), await freePort(), await freePort()]
    const place = { config: join(this.#dir, "topology.json"), region: REGIONS[region]!, name, host: HOST }
    const flags = { ...place, port, peerPort, httpPort, more: extraFlags }
    const running = startAgentProcess(program, flags, { logFile: join(this.#dir, `${name}.log`) })
    this.#processes.push(running)
    const agent = { ...agentAt({ name, region, httpPort, pid: () => running.pid }), address: `${HOST}:${port}` }
    await allReady([agent])
    return agent
  }
}

const requestMetadata = async ({ address }: ClusterAgent, topics: ReadonlyArray<string>) => {
  const client = await KafkaClient.connect(Number(address.split(":")[1]))
  try {
    const named = topics.map((name) => ({ name, topicId: UUID_ZERO }))
    return await client.request(Metadata, 12, { topics: named, allowAutoTopicCreation: false } as never)
  } finally {
    client.close()
  }
}
