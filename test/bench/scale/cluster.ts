/** The state that the parts of a simulated cluster share: its agents, its database, its buckets and its counters. */
import { parseSettings, type Settings } from "#core/config/settings.ts"
import { agentsForRole, type Role, ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid, uuidFromRandom } from "#core/model/uuid.ts"
import { type AgentRecord } from "#core/ports/metadata-store.ts"
import { seedOf } from "#core/model/rendezvous.ts"
import { leaderAtTurn } from "#regions/leader-choice.ts"
import { leaderAmong } from "#regions/routing.ts"
import { loggerTo } from "../../support/log-collector.ts"
import { streamOf } from "../../simulation/engine/prng.ts"
import { World } from "../../simulation/engine/world.ts"
import { AGENT_COSTS, type AgentCosts } from "./costs.ts"
import { Database } from "./database.ts"
import { type Region, REGIONS } from "./regions.ts"
import { type Scenario } from "./scenarios.ts"
import { type CpuMeter, type Machine, Thread } from "./thread.ts"

export interface Agent extends AgentRecord {
  readonly region: Region
  readonly thread: Thread
}

/** Partitions are numbered across all topics, in the order of the runs in a segment. */
export const PARTITIONS_PER_TOPIC = 100
export const BUCKET_SET = "quorum"
/** The size of a segment's header, and of its footer. */
export const SEGMENT_FRAME_BYTES = 8

export class Cluster {
  readonly scenario: Scenario
  readonly settings: Settings
  readonly costs: AgentCosts
  readonly world = new World({ seed: 1, trace: "none" })
  readonly machine: Machine
  readonly database = new Database(this.world)
  readonly agents: ReadonlyArray<Agent>
  readonly topicIds: ReadonlyArray<Uuid>
  /** The agents in the database's list of members. */
  members: ReadonlyArray<Agent>
  liveRegions: ReadonlyArray<Region> = REGIONS
  isHomeEvacuated = false
  /** The size of each stored segment by its key. All live buckets have the same segments. */
  readonly objects = new Map<string, number>()
  /** How often each warning and error was logged. */
  readonly warnings = new Map<string, number>()
  readonly counters = {
    segments: 0,
    runs: 0,
    servedBytes: 0,
    peerBytes: 0,
    logPeerBytes: 0,
    mergeGets: 0,
    mergeReadBytes: 0,
    mergedBytes: 0
  }
  private readonly performers = new Map<string, ReadonlyArray<Agent>>()
  private readonly leaders = new Map<string, ReadonlyArray<Agent>>()

  constructor(scenario: Scenario, cpuMs: CpuMeter) {
    const { mergeDelay, check, gcDelay } = scenario.periods
    const settings = {
      "memory.bytes": scenario.memoryBytes,
      "merge.delay.ms": mergeDelay * 1_000,
      "storage.free.interval.ms": check * 1_000,
      "storage.free.delay.ms": gcDelay * 1_000,
      "log.retention.check.interval.ms": check * 1_000
    }
    const parsed = parseSettings(settings, "regional")
    assert(parsed.ok, `the settings of ${scenario.name} must be valid`)
    this.scenario = scenario
    this.settings = parsed.settings
    this.costs = AGENT_COSTS[scenario.costs]
    const logger = loggerTo(({ level, event }) => {
      if (level === "Warn" || level === "Error") this.warnings.set(event, (this.warnings.get(event) ?? 0) + 1)
    })
    this.machine = { world: this.world, random: streamOf(1, "scale"), cpuMs, logger }
    this.agents = Array.from({ length: scenario.agents }, (_, index) => this.createAgent(index))
    this.members = this.agents
    this.topicIds = Array.from({ length: scenario.partitions / PARTITIONS_PER_TOPIC }, this.uuid).sort()
  }

  readonly uuid = (): Uuid => {
    const bytes = Buffer.allocUnsafe(16)
    for (let at = 0; at < bytes.length; at += 4) bytes.writeUInt32BE(this.machine.random.uint32(), at)
    return uuidFromRandom(bytes)
  }

  agentsIn(region: Region): ReadonlyArray<Agent> {
    return this.agents.filter((agent) => agent.region === region)
  }

  /** Returns the agents that perform a role in the region. */
  agentsFor(role: Role, region: Region): ReadonlyArray<Agent> {
    const key = `${role} ${region}`
    if (!this.performers.has(key)) this.performers.set(key, agentsForRole(role, this.agentsIn(region)))
    return this.performers.get(key)!
  }

  /** Returns the region that serves a region's clients. All clients of a lost region move to its nearest neighbour. */
  hostOf(clients: Region): Region {
    return this.liveRegions.includes(clients) ? clients : REGIONS[1]
  }

  /** Returns the leader of each partition in the region, for a client with this turn or else the partition's own. */
  leadersIn(region: Region, turn?: number): ReadonlyArray<Agent> {
    const key = `${region} ${turn}`
    const known = this.leaders.get(key)
    if (known !== undefined) return known
    const brokers = this.agentsFor("serve", region).map((agent) => ({
      ...agent,
      agentId: agent.nodeId,
      rack: agent.zone
    }))
    const leaders = this.topicIds.flatMap((topicId) =>
      Array.from({ length: PARTITIONS_PER_TOPIC }, (_, partition) => {
        const leader =
          turn === undefined
            ? leaderAmong(brokers, topicId, partition)
            : leaderAtTurn(brokers, seedOf(topicId, partition), turn)
        return this.agents[leader.nodeId]!
      })
    )
    this.leaders.set(key, leaders)
    return leaders
  }

  private createAgent(nodeId: number): Agent {
    const region = REGIONS[nodeId % REGIONS.length]!
    const number = Math.floor(nodeId / REGIONS.length)
    const name = `${region}-${number + 1}`
    // The home region and its neighbour each have one agent for the sequencer, if the scenario dedicates agents to it.
    const isDedicated = number === 0 && region !== REGIONS[2]
    const roles = ROLES.filter((role) => !this.scenario.hasSequencerRole || isDedicated === (role === "sequence"))
    const session = sessionWith(this.uuid(), { roles, memoryBytes: this.settings.memoryBytes })
    const address = { host: name, port: 0, peerHost: name, peerPort: 0 }
    return { nodeId, name, session, region, zone: region, ...address, thread: new Thread(this.machine) }
  }
}
