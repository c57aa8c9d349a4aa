/** The world of one seed of `swarm`: Meridian, two Kafka clusters, the users' processes, and the model that watches them. */
import { type Effect, type Fiber } from "effect"
import { anchorOf } from "#backends/metadata/row-anchor.ts"
import { type NewRow } from "#core/ports/metadata-store.ts"
import { type Rebuild } from "../checkers/rebuilt.ts"
import { Written } from "../checkers/written.ts"
import { Cluster } from "../cluster/cluster.ts"
import { hostName } from "../cluster/regions.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { Process } from "../engine/process.ts"
import { type World } from "../engine/world.ts"
import { SourceCluster } from "../outside/source/source-cluster.ts"
import { guarded, type User } from "../workload/actor.ts"
import { SimClient } from "../workload/client.ts"
import { Coverage } from "./coverage.ts"
import { Jobs } from "./jobs.ts"
import { Losses } from "./losses.ts"
import { Model } from "./model.ts"
import { makeObserver } from "./observer.ts"
import { GROUP_AGENT, SOURCE_BROKERS, type SwarmPlan } from "./plan.ts"
import { type Feature } from "./registry.ts"

export interface SwarmUser extends User {
  readonly swarm: Swarm
}

const QUIET_PACE = 6
const STEP_MS_MAX = 240_000

export class Swarm {
  readonly world: World
  readonly plan: SwarmPlan
  readonly random: Prng
  readonly cluster: Cluster
  readonly source: SourceCluster
  /** An unrelated Kafka cluster whose topics and groups have the same names as the source's. */
  readonly staging: SourceCluster
  readonly coverage = new Coverage()
  readonly model = new Model(this)
  readonly losses = new Losses(this)
  readonly jobs = new Jobs(this)
  readonly rebuilds: Array<Rebuild> = []
  /** The names of the topics that applications use. */
  readonly topics: Array<string> = []
  /** The names of the records that each group has consumed. */
  readonly consumed = new Map<string, Set<string>>()
  /** The names of the log events that an operator's mistake or a disaster justifies, although they are errors. */
  readonly expectedErrors = new Set<string>()
  /** How often each claim has been tested, and each fatal error received. */
  readonly counters: Record<string, number> = {}
  /** Kafka counts producer ids from 0. */
  nextSourceProducerId = 0
  recordsRead = 0
  /** The topic configs in the current mirror file. */
  mirrorSettings: Readonly<Record<string, string>>
  /** The number of these mirror commands that have no response yet, and may therefore still take effect. */
  readonly unanswered = { delete: 0, apply: 0 }
  /** If true, operators take no random actions, and applications slow down to save CPU time. */
  isQuiet = false
  /** If true, applications and operators complete their current step and start no other. */
  isOver = false
  #started: Array<{ readonly user: User; readonly fiber: Fiber.Fiber<void> }> = []
  #users = 0
  readonly #observe: ReturnType<typeof makeObserver>

  constructor(world: World, plan: SwarmPlan) {
    this.world = world
    this.plan = plan
    this.mirrorSettings = plan.mirrorSettings
    this.random = streamOf(world.seed, "swarm")
    this.cluster = new Cluster(world, { ...plan.cluster, isExpected: (event) => this.expectedErrors.has(event) })
    this.source = new SourceCluster(world, this.cluster.network, SOURCE_BROKERS)
    this.source.producesById = world.seed % 2 === 0
    this.staging = new SourceCluster(world, this.cluster.network, ["staging-1"], "staging")
    this.staging.clusterId = "staging"
    this.#observe = makeObserver(this)
    this.#watch()
  }

  /** Applications pause this many times as long. */
  get pace(): number {
    return this.isQuiet ? QUIET_PACE : 1
  }

  /** The processes of the started users. */
  get processes(): ReadonlyArray<Process> {
    return this.#started.map(({ user }) => user.client.process)
  }

  has(feature: Feature): boolean {
    return this.plan.features.has(feature)
  }

  count(path: string): void {
    this.counters[`swarm: ${path}`] = (this.counters[`swarm: ${path}`] ?? 0) + 1
  }

  /** Returns a user in a new process. It prefers the production agents of its region, unless it is given other agents. */
  newUser(kind: string, requestTimeoutMs = 30_000, bootstrap?: ReadonlyArray<string>): SwarmUser {
    const { world, cluster, random } = this
    const hosts = random.sample(
      cluster.agents.filter(({ name }) => name !== GROUP_AGENT),
      Infinity
    )
    const { region } = hosts[0]!
    const name = hostName(region, kind, ++this.#users)
    const process = new Process(world, { name, region, generation: 1 })
    const agents = bootstrap ?? hosts.map((host) => host.name)
    const client = new SimClient({ process, network: cluster.network.layerOf(process), agents, requestTimeoutMs })
    return { name, world, client, random: process.random, swarm: this }
  }

  start(user: SwarmUser, run: (user: SwarmUser) => Effect.Effect<void>): void {
    this.#started.push({ user, fiber: user.client.process.fork(guarded(user, run(user))) })
  }

  /** Gives the started users some time to finish, and then kills them. Returns the names of those that had not finished. */
  stopUsers(graceMs: number): ReadonlyArray<string> {
    this.isOver = true
    const findBusy = () => this.#started.filter(({ fiber }) => fiber.pollUnsafe() === undefined)
    this.pass(graceMs, () => findBusy().length === 0)
    const names = findBusy().map(({ user }) => user.name)
    this.killUsers()
    return names
  }

  /** Kills the started users of one kind, or all of them. */
  killUsers(kind = ""): void {
    const killed = this.#started.filter(({ user }) => user.client.process.name.includes(kind))
    this.#started = this.#started.filter((each) => !killed.includes(each))
    for (const { user } of killed) this.#kill(user)
  }

  /** Lets simulated time pass. It throws the failure that has stopped the world, if there is one. */
  pass(ms: number, isDone?: () => boolean): void {
    this.world.runUntil(this.world.nowMs + ms, isDone)
    if (this.world.failure !== undefined) throw this.world.failure
  }

  await(what: string, isDone: () => boolean): void {
    this.pass(STEP_MS_MAX, isDone)
    if (!isDone()) throw new CheckFailed("liveness", `${what} does not complete`)
  }

  awaitAgents(): void {
    this.await("the start of the agents", () => this.cluster.agents.every(({ running }) => running !== undefined))
    this.coverage.used.add("agent")
  }

  /** Runs one step of an operator to its end. */
  complete(what: string, run: (user: SwarmUser) => Effect.Effect<void>): void {
    const user = this.newUser("operator")
    this.world.trace.add(user.name, () => `starts ${what}`)
    const fiber = user.client.process.fork(guarded(user, run(user)))
    this.await(what, () => fiber.pollUnsafe() !== undefined)
    this.#kill(user)
  }

  /** Is called when a row joins the log. */
  appended(row: NewRow): void {
    if (row.seq > anchorOf(row).lastSeq + 1) this.coverage.observe("entries-in-flight")
    this.model.append(row).forEach(this.#observe)
  }

  #kill({ client: { process } }: User): void {
    process.kill()
    this.cluster.network.died(process, "reset")
  }

  #watch(): void {
    const { cluster, model, coverage } = this
    const { database, links, buckets } = cluster
    const written = new Written()
    database.isFirstWindowUnlisted = false
    database.watcher = { ...database.watcher, appended: (row) => this.appended(row) }
    if (this.has("local")) links.onTransfer = (from, to, bytes) => model.transferred(from, to, bytes)
    for (const bucket of buckets) {
      bucket.watcher = {
        ...bucket.watcher,
        put: (put) => {
          if (!put.key.startsWith("segments/")) return
          written.put(put)
          model.bodies.set(put.key, put.body)
        },
        deleting: ({ keys }) => this.losses.deleting(bucket, keys),
        deleted: ({ key }) => {
          if (key.startsWith("segments/")) coverage.observe("garbage-collection")
        }
      }
    }
  }
}
