/** A simulated cluster with one topic, whose faults a test injects step by step. */
import { Effect } from "effect"
import { decodeEntry } from "#core/log/format/entry.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { Memberships } from "../checkers/memberships.ts"
import { REGIONAL } from "../cluster/bucket-plan.ts"
import { Cluster, type ClusterPlan } from "../cluster/cluster.ts"
import { hostName, REGIONS } from "../cluster/regions.ts"
import { Process } from "../engine/process.ts"
import { World } from "../engine/world.ts"
import { type Fault } from "../faults/fault.ts"
import { Injector } from "../faults/inject.ts"
import { SELDOM } from "../plan.ts"
import { SimClient } from "../workload/client.ts"
import { createTopicsRequest } from "../workload/topics.ts"

export const TOPIC = "orders"
export const SESSION_MS = 10_000

/** The database serves reads, but completes no commit. */
export const NO_COMMITS: Fault = {
  kind: "database-fault",
  fault: "lost",
  chance: 1,
  operations: ["append", "renew", "register"]
}

export class ScriptedCluster {
  readonly world: World
  readonly cluster: Cluster
  readonly faults: Injector
  readonly memberships = new Memberships()
  groupChanges = 0
  #clients = 0

  constructor(
    seed: number,
    agentsPerRegion: ReadonlyArray<number> = [2, 2, 2],
    { startSpreadMs, ...plan }: Partial<ClusterPlan> & { readonly startSpreadMs?: number } = {}
  ) {
    this.world = new World({ seed, trace: "lines" })
    this.cluster = new Cluster(this.world, {
      agentsPerRegion,
      settings: { groupConsumerSessionTimeoutMs: SESSION_MS },
      scrub: SELDOM,
      indexFlusher: {},
      buckets: REGIONAL,
      laterBuckets: [],
      isLedAway: false,
      clockOf: () => ({ offsetMs: 0, rate: 1 }),
      isExpected: () => false,
      ...plan
    })
    this.faults = new Injector(this.cluster, { holder: () => undefined, source: undefined })
    const { database } = this.cluster
    database.watcher = { ...database.watcher, appended: ({ entry }) => this.#appended(entry) }
    this.cluster.start(startSpreadMs)
    this.run(10_000)
    const client = this.client(REGIONS[0])
    const topic = { name: TOPIC, partitions: 3, configs: {} }
    this.complete(client.process, client.ask(CreateTopics, 7, createTopicsRequest([topic])))
  }

  run(forMs: number, isDone?: () => boolean): void {
    this.world.runUntil(this.world.nowMs + forMs, isDone)
    if (this.world.failure !== undefined) throw this.world.failure
  }

  complete<A>(process: Process, effect: Effect.Effect<A, unknown>): A {
    const fiber = process.fork(Effect.orDie(effect))
    this.run(30_000, () => fiber.pollUnsafe() !== undefined)
    return Effect.runSync(fiber.pollUnsafe() ?? Effect.die("the effect did not complete"))
  }

  /** The client's bootstrap servers are the agents of its region. */
  client(region: string): SimClient {
    const process = new Process(this.world, {
      name: hostName(region, "member", ++this.#clients),
      region,
      generation: 1
    })
    const agents = this.cluster.agents.filter((agent) => agent.region === region).map(({ name }) => name)
    return new SimClient({
      process,
      network: this.cluster.network.layerOf(process),
      agents,
      requestTimeoutMs: SESSION_MS
    })
  }

  #appended(entry: Uint8Array): void {
    for (const effect of decodeEntry(entry)) {
      if (effect.kind !== "group-changed") continue
      this.groupChanges++
      this.memberships.changed(effect, this.world.nowMs)
    }
  }
}
