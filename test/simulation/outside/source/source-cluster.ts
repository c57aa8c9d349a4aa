/**
 * The simulated source of a mirror: a Kafka cluster with topics, groups, and brokers that die, freeze and restart.
 *
 * Replicated records are on all brokers. Each partition has one leader, which is replaced if it is unresponsive for a
 * while. This state belongs to the environment. Only the request handlers run in processes (source-broker.ts).
 */
import { type Uuid, uuidFromRandom } from "#core/model/uuid.ts"
import { type Acl } from "#core/security/rules/acl.ts"
import { type Prng, streamOf } from "../../engine/prng.ts"
import { Process } from "../../engine/process.ts"
import { type World } from "../../engine/world.ts"
import { type SimNetwork } from "../../network/network.ts"
import { RandomFaults } from "../random-faults.ts"
import { SourceBroker } from "./source-broker.ts"
import { SourceLog } from "./source-log.ts"
import { SOURCE_PORT, SOURCE_REGION } from "./source-place.ts"
import { type SourceFault } from "./source-faults.ts"

/** An unresponsive broker loses its leaderships after this time. */
const ELECTION_MS = [200, 2_500] as const

export interface SourceTopic {
  readonly name: string
  readonly topicId: Uuid
  /** The configs that are set on the topic itself. */
  readonly configs: Map<string, string>
  readonly partitions: Array<SourceLog>
}

export interface SourcePosition {
  readonly offset: number
  readonly metadata: string
}

export class SourceGroup {
  /** For each partition, all offsets that were ever committed, in order. */
  readonly committed = new Map<SourceLog, Array<SourcePosition>>()
  /** The partitions for which an open transaction has an offset. */
  readonly pending = new Set<SourceLog>()
  type: "classic" | "share" | "streams" = "classic"
  hasMembers = false
  /** A share group's start offsets, each with the number of finished offsets above it. */
  readonly starts = new Map<SourceLog, { readonly offset: number; readonly finished: number }>()
  readonly configs = new Map<string, string>()
  /** The error codes with which the APIs of share groups and of group configs respond, by name. */
  readonly errors = new Map<string, number>()

  commit(log: SourceLog, position: SourcePosition): void {
    this.committed.set(log, [...(this.committed.get(log) ?? []), position])
  }
}

interface Host {
  readonly nodeId: number
  readonly name: string
  generation: number
  holds: number
  broker: SourceBroker | undefined
}

export class SourceCluster {
  readonly world: World
  readonly network: SimNetwork
  readonly topics = new Map<string, SourceTopic>()
  readonly groups = new Map<string, SourceGroup>()
  /** Settings that topics inherit. */
  readonly defaults = new Map([["segment.bytes", "1073741824"]])
  /** The names of the APIs that the brokers do not support. */
  readonly lacking = new Set(["DescribeShareGroupOffsets", "AlterShareGroupOffsets", "IncrementalAlterConfigs"])
  /** The topics for which clients lack the Write permission. */
  readonly unwritable = new Set<string>()
  /** The topics that Metadata responses hide, as if clients lacked the Describe permission. */
  readonly hidden = new Set<string>()
  clusterId = "old-kafka"
  /** Brokers before Kafka 2.8 have no topic ids. */
  hasTopicIds = true
  /** Brokers before Kafka 4.1 accept no topic ids in Produce requests. */
  producesById = true
  /** Brokers before Kafka 3.1 accept no topic ids in Fetch requests. */
  fetchesById = true
  /** Brokers only advertise this API, by which a mirror recognizes Kafka 2.5. */
  initProducerIdVersion = 3
  /** Overrides the advertised versions of APIs, by their keys. */
  versions: Readonly<Record<number, { readonly minVersion: number; readonly maxVersion: number }>> = {}
  /** Undefined if the cluster has no authorizer. */
  acls: ReadonlyArray<Acl> | undefined
  /** Undefined if the client may not describe them. */
  quotas: ReadonlyArray<[entity: Record<string, string | null>, values: Record<string, number>]> | undefined = []
  /** The configs of each broker, by node id. Undefined if the client may not describe them. */
  brokerConfigs: Record<string, Record<string, string>> | undefined = {}
  /** The error for the quotas and the brokers' configs if they are undefined. */
  refusal: "CLUSTER_AUTHORIZATION_FAILED" | "UNKNOWN_SERVER_ERROR" = "CLUSTER_AUTHORIZATION_FAILED"
  readonly features = new Map([["metadata.version", 30]])
  readonly faults = new RandomFaults<SourceFault>()
  /** How often each path has been exercised. */
  readonly counters: Record<string, number> = {}
  /** The time at which the last delayed request or replication completes. */
  delayedUntilMs = 0
  watcher:
    | {
        /** Is called when a high watermark may have moved. */
        readonly changed: () => void
        /** Is called for each offset that an OffsetCommit request stores. */
        readonly committed: (groupId: string, log: SourceLog, offset: number) => void
      }
    | undefined
  readonly #hosts: ReadonlyArray<Host>
  readonly #random: Prng

  constructor(world: World, network: SimNetwork, names: ReadonlyArray<string>, stream = "source") {
    this.world = world
    this.network = network
    this.#random = streamOf(world.seed, stream)
    this.#hosts = names.map((name, index) => ({ nodeId: index + 1, name, generation: 0, holds: 0, broker: undefined }))
  }

  get bootstrap(): ReadonlyArray<string> {
    return this.#hosts.map(({ name }) => `${name}:${SOURCE_PORT}`)
  }

  get logs(): ReadonlyArray<SourceLog> {
    return [...this.topics.values()].flatMap(({ partitions }) => partitions)
  }

  /** The brokers that are running. */
  get brokers(): ReadonlyArray<{ readonly nodeId: number; readonly name: string }> {
    return this.#hosts.filter(isWell)
  }

  start(): void {
    for (const host of this.#hosts) this.#startHost(host)
  }

  createTopic(name: string, configs: ReadonlyArray<readonly [string, string]>): SourceTopic {
    const topicId = uuidFromRandom(Buffer.from(Array.from({ length: 16 }, () => this.#random.below(256))))
    const topic = { name, topicId, configs: new Map(configs), partitions: [] }
    this.topics.set(name, topic)
    return topic
  }

  addPartition({ name: topic, partitions }: SourceTopic, startOffset: number): SourceLog {
    const log = new SourceLog({ topic, partition: partitions.length }, startOffset)
    partitions.push(log)
    this.#elect(log)
    return log
  }

  /** Moves the partition's leadership to another running broker, if there is one. */
  moveLeader(log: SourceLog): void {
    const others = this.#hosts.filter((host) => isWell(host) && host.nodeId !== log.leader)
    if (others.length === 0) return
    this.#changeLeader(log, this.#random.pick(others).nodeId)
  }

  /** Wakes the requests that wait for records or for replication. */
  changed(): void {
    this.watcher?.changed()
    for (const { broker } of this.#hosts) {
      if (broker !== undefined) this.world.task(broker.process, () => broker.news.openUnsafe())
    }
  }

  count(path: string, times = 1): void {
    if (times > 0) this.counters[path] = (this.counters[path] ?? 0) + times
  }

  drawDelay(minMs: number, maxMs: number): number {
    const delayMs = this.#random.magnitude(minMs, maxMs)
    this.delayedUntilMs = Math.max(this.delayedUntilMs, this.world.nowMs + delayMs)
    return delayMs
  }

  /** After the delay, the followers have everything that the leader has now, unless it has been truncated. */
  replicate(log: SourceLog, delayMs: number): void {
    const last = log.batches.at(-1)!
    this.world.after(delayMs, undefined, () => {
      if (!log.batches.includes(last)) return
      log.replicate(last.nextOffset)
      this.changed()
    })
  }

  groupNamed(groupId: string): SourceGroup {
    if (!this.groups.has(groupId)) this.groups.set(groupId, new SourceGroup())
    return this.groups.get(groupId)!
  }

  /** Returns the group's coordinator, or undefined if all brokers are down. */
  coordinatorOf(groupId: string): { readonly nodeId: number; readonly name: string } | undefined {
    const well = this.brokers
    return well[Buffer.from(groupId).reduce((sum, byte) => sum + byte, 0) % Math.max(1, well.length)]
  }

  /** Kills a broker as `kill -9` does, and keeps it down until the returned function is called. */
  kill(name: string, manner: "reset" | "vanish"): () => void {
    const host = this.#hostNamed(name)
    host.holds++
    const { broker } = host
    host.broker = undefined
    if (broker !== undefined) {
      broker.process.kill()
      this.network.died(broker.process, manner)
      this.#loseLater(host)
    }
    let isReleased = false
    return () => {
      if (isReleased) return
      isReleased = true
      host.holds--
      this.#startHost(host)
    }
  }

  freeze(name: string): () => void {
    const host = this.#hostNamed(name)
    const { broker } = host
    broker?.process.freeze()
    this.#loseLater(host)
    return () => {
      broker?.process.thaw()
      this.#electLost()
    }
  }

  #startHost(host: Host): void {
    if (host.broker !== undefined || host.holds > 0) return
    host.generation++
    const { name, nodeId, generation } = host
    const process = new Process(this.world, { name, region: SOURCE_REGION, generation })
    host.broker = new SourceBroker({ source: this, process, nodeId })
    host.broker.start()
    this.world.trace.add(name, () => `starts, generation ${generation}`)
    this.#electLost()
  }

  #loseLater(host: Host): void {
    this.world.after(this.#random.between(...ELECTION_MS), undefined, () => {
      if (isWell(host)) return
      for (const log of this.logs) if (log.leader === host.nodeId) this.#elect(log)
    })
  }

  #electLost(): void {
    for (const log of this.logs) if (log.leader === -1) this.#elect(log)
  }

  #elect(log: SourceLog): void {
    const well = this.#hosts.filter(isWell)
    this.#changeLeader(log, well.length === 0 ? -1 : this.#random.pick(well).nodeId)
  }

  /** The new leader may lack the batches that were not replicated. */
  #changeLeader(log: SourceLog, nodeId: number): void {
    log.leader = nodeId
    log.leaderEpoch++
    if (log.highWatermark === log.nextOffset) return
    if (this.#random.chance(0.5)) {
      this.count("source: unreplicated batches lost")
      log.truncate(log.highWatermark)
    }
    this.changed()
  }

  #hostNamed(name: string): Host {
    const found = this.#hosts.find((host) => host.name === name)
    if (found === undefined) throw new Error(`no broker of the source is called ${name}`)
    return found
  }
}

const isWell = ({ broker }: Host): boolean => broker?.process.state === "running"
