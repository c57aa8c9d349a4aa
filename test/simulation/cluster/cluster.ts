/**
 * A simulated Meridian cluster: three regions with their agents and buckets, a database, and the network between them.
 */
import { type IndexFlusherOptions } from "#core/log/upkeep/index-flusher.ts"
import { defaultSettings, type Settings } from "#core/config/settings.ts"
import { preferring, type Role, ROLES } from "#core/model/agent-profile.ts"
import { type AgentGroup } from "#core/model/agent-group.ts"
import { limits } from "#core/model/limits.ts"
import { localSetOf, regionOfLocalSet } from "#core/model/topic-placement.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { activeBucketSets, bucketMembersOf } from "#regions/bucket-members.ts"
import { type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type ClockError } from "../engine/process.ts"
import { type World } from "../engine/world.ts"
import { Links } from "../network/links.ts"
import { SimNetwork } from "../network/network.ts"
import { SimBucket } from "../outside/bucket.ts"
import { SimDatabase } from "../outside/database.ts"
import { type ScrubPace } from "./agent.ts"
import { type AgentHostOptions, AgentHost } from "./agent-host.ts"
import { type BucketPlan, localSetIn, topologyOf } from "./bucket-plan.ts"
import { hostName, REGIONS } from "./regions.ts"

/** The properties of a cluster that the seed determines. */
export interface ClusterPlan {
  /** The number of agents in each region, in the order of REGIONS. */
  readonly agentsPerRegion: ReadonlyArray<number>
  /** The roles of each agent, by host name. An agent that is not listed has all roles. */
  readonly roles?: ReadonlyMap<string, ReadonlyArray<Role>> | undefined
  /** The agent group of each agent that is in one, by host name. */
  readonly agentGroups?: ReadonlyMap<string, AgentGroup> | undefined
  readonly settings: Partial<Settings>
  readonly scrub: ScrubPace
  /** Overrides the simulation's small flush windows. Omitted options get the product's defaults. */
  readonly indexFlusher?: Partial<IndexFlusherOptions> | undefined
  readonly buckets: BucketPlan
  /** The buckets that are added to the topology during the run. */
  readonly laterBuckets: BucketPlan["buckets"]
  /** The default is PostgreSQL. */
  readonly database?: SimDatabase["kind"] | undefined
  /** Whether agents have their real number of database connections. By default, the number is unlimited. */
  readonly hasPools?: boolean | undefined
  /** The schema registries that the agents can reach. */
  readonly registries?: AgentHostOptions["registries"]
  readonly isLedAway: boolean
  readonly clockOf: (host: string) => ClockError
  /** See AgentHostOptions. */
  readonly isExpected: (event: string, facts: unknown) => boolean
}

/** By default, the sequencer polls its own log every 25 ms, which causes a third of an idle cluster's events. */
export const RARE_POLLS: Partial<Settings> = { logPollIntervalMs: 250 }

export class Cluster {
  readonly world: World
  readonly links: Links
  readonly network: SimNetwork
  readonly database: SimDatabase
  readonly buckets: ReadonlyArray<SimBucket>
  /** All agents except those of a lost region. */
  agents: ReadonlyArray<AgentHost>
  lostRegion: string | undefined = undefined
  readonly settings: Settings
  readonly regions: ReadonlyArray<string> = REGIONS
  /** Whether the database has lost rows. The agents must then log an error and exit. */
  hasLostRows = false

  constructor(world: World, plan: ClusterPlan) {
    this.world = world
    this.links = new Links(world)
    this.network = new SimNetwork(world, this.links)
    this.database = new SimDatabase(world, this.links, REGIONS)
    this.database.kind = plan.database ?? "postgres"
    this.buckets = [...plan.buckets.buckets, ...plan.laterBuckets].map(
      (bucket) => new SimBucket(world, this.links, bucket)
    )
    // Read the limit again, because the run's knobs may have lowered it since the defaults were computed.
    this.settings = { ...defaultSettings, lateCopyBytes: limits.lateCopyBytes, ...plan.settings }
    this.agents = REGIONS.flatMap((region, index) =>
      Array.from({ length: plan.agentsPerRegion[index]! }, (_, number) => {
        const name = hostName(region, "agent", number + 1)
        const { network, database, buckets, settings } = this
        const clock = plan.clockOf(name)
        return new AgentHost({
          world,
          name,
          region,
          network,
          database,
          buckets,
          plan: plan.buckets,
          settings,
          roles: plan.roles?.get(name) ?? ROLES,
          agentGroup: plan.agentGroups?.get(name),
          scrub: plan.scrub,
          indexFlusher: plan.indexFlusher,
          clock,
          mustEnd: () => this.hasLostRows,
          isExpected: plan.isExpected,
          hasPools: plan.hasPools,
          registries: plan.registries,
          mustLeadAway: plan.isLedAway
        })
      })
    )
  }

  /** The main bucket set with its current quorum members, as the first running agent sees it. */
  get bucketSet(): TopologyBucketSet {
    const agent = this.agents.find(({ running }) => running !== undefined) ?? this.agents[0]!
    const members = agent.running === undefined ? new Map() : bucketMembersOf(agent.running.log.state)
    return activeBucketSets(topologyOf(agent.plan), members).get(agent.plan.set.name)!
  }

  bucketSetNamed(name: string): TopologyBucketSet {
    const region = regionOfLocalSet(name)
    return region === undefined ? this.bucketSet : localSetIn(this.agents[0]!.plan, region)
  }

  /** The bucket set whose segments move from zones to regional buckets. A cluster has at most one. */
  get tieredSet(): TopologyBucketSet | undefined {
    const sets = [this.bucketSet, this.bucketSetNamed(localSetOf(REGIONS[0]))]
    return sets.find(({ moves }) => moves !== undefined)
  }

  /** Returns where the segment with this key moves to, or undefined if it stays in the buckets of its set. */
  movesOf(key: string): TopologyBucketSet["moves"] {
    const segment = parseSegmentKey(key)
    return segment && this.bucketSetNamed(segment.bucketSet).moves
  }

  /** The agents that serve the clients of their regions while all agents are running. */
  get servingAgents(): ReadonlyArray<AgentHost> {
    return preferring(this.agents, ({ roles }) => roles.includes("serve"))
  }

  /** With `spreadMs`, the agents start one after the other, so that their periodic work does not coincide. */
  start(spreadMs = 0): void {
    for (const [index, agent] of this.agents.entries()) {
      if (spreadMs === 0) agent.start()
      else this.world.after((spreadMs * index) / this.agents.length, undefined, () => agent.start())
    }
  }

  /** Removes the region's agents, bucket and database replica. Returns a function that brings them back. */
  loseRegion(region: string, manner: "refuse" | "hang"): () => void {
    const { agents, buckets, database, world } = this
    world.trace.add("fault", () => `${region} is lost`)
    const ends = [database.darken(region)]
    for (const bucket of buckets) if (bucket.region === region) ends.push(bucket.away(manner))
    for (const agent of agents)
      if (agent.region === region) ends.push(agent.kill(manner === "hang" ? "vanish" : "reset"))
    this.agents = agents.filter((agent) => agent.region !== region)
    this.lostRegion = region
    return () => {
      this.agents = agents
      this.lostRegion = undefined
      for (const end of ends) end()
    }
  }

  agentNamed(name: string): AgentHost {
    const found = this.agents.find((agent) => agent.name === name)
    if (found === undefined) throw new Error(`no agent is called ${name}`)
    return found
  }

  bucketNamed(name: string): SimBucket {
    const found = this.buckets.find((bucket) => bucket.truth.bucket === name)
    if (found === undefined) throw new Error(`no bucket is called ${name}`)
    return found
  }
}
