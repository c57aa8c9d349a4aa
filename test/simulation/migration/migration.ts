/** Starts the actors of a migration, and connects its checkers to the two clusters. See ../README.md. */
import { Effect } from "effect"
import { type LogEffect } from "#core/log/format/effect.ts"
import { type MirrorResponses } from "#replication/mirror/mirror-requests.ts"
import { type CopyChange, type PartitionTruth } from "../checkers/truth.ts"
import { REGIONS } from "../cluster/regions.ts"
import { type Fault, type Schedule } from "../faults/fault.ts"
import { type Injector } from "../faults/inject.ts"
import { SourceCluster } from "../outside/source/source-cluster.ts"
import { type Simulation, type Work } from "../simulation.ts"
import { backOff } from "../transactions/requests.ts"
import { type Actor } from "../workload/actor.ts"
import { runApplication, runForgottenJob } from "./applications.ts"
import { compareLogs, readPartition } from "./final-comparison.ts"
import { MovedTopic } from "./moved-topic.ts"
import { MovingGroup } from "./moving-group.ts"
import {
  administer,
  fixProblems,
  hasConflict,
  MIRROR_NAME,
  type Operator,
  send,
  stoppedFeedsOf,
  switchOwners
} from "./operator.ts"
import { COMMANDED, type MigrationPlan, SOURCE_BROKERS } from "./plan.ts"
import { Receipts } from "./receipts.ts"
import { runTransactional } from "./transactional.ts"

const APPLY_MS_MAX = 30_000
const READ_MS_MAX = 120_000
const PRODUCER_EXPIRY_MS = 3_000
const EXPIRY_CHECK_MS = 250

export class Migration {
  readonly source: SourceCluster
  readonly #simulation: Simulation
  readonly #plan: MigrationPlan
  readonly #topics = new Map<string, MovedTopic>()
  readonly #groups = new Map<string, MovingGroup>()
  readonly #receipts: Receipts
  readonly #switchFaults: Array<Schedule>
  #injector: Injector | undefined
  #switchFaultsEndMs = 0
  #lastFaultMs = 0

  constructor(simulation: Simulation, plan: MigrationPlan) {
    this.#simulation = simulation
    this.#plan = plan
    this.source = new SourceCluster(simulation.world, simulation.cluster.network, SOURCE_BROKERS)
    this.source.producesById = simulation.world.seed % 2 === 0
    this.#receipts = new Receipts(simulation, this.#topics)
    this.#switchFaults = [...plan.switchFaults]
    this.source.watcher = {
      changed: () => this.#topics.forEach(({ pairs }) => pairs.forEach((pair) => pair.readSource())),
      committed: (groupId, { partition }, offset) => this.#groups.get(groupId)!.committed("source", partition, offset)
    }
  }

  /** Creates the mirror, and returns the actors whose work must complete. */
  start(injector: Injector): ReadonlyArray<Work> {
    const { topics, movesTogether } = this.#plan
    this.#injector = injector
    this.source.start()
    for (const { name, partitions } of topics) this.#topics.set(name, new MovedTopic(this.source, name, partitions))
    this.#applyMirror()
    if (this.#simulation.world.failure !== undefined) return []
    this.#expireProducers()
    const operators = (movesTogether ? [topics] : topics.map((topic) => [topic])).map((own) => {
      const hasLateWriter = own.some(({ applications }) => applications.some(({ lateMs }) => lateMs > 0))
      return this.#startOperator((operator) => switchOwners(operator, hasLateWriter), own)
    })
    this.#startOperator(fixProblems)
    const isOver = (): boolean => operators.every(({ fiber }) => fiber.pollUnsafe() !== undefined)
    return [...operators, this.#startOperator(administer), ...this.#startClients(isOver)]
  }

  /** Is called for each run and each log start of a moved topic. */
  changed({ topic, partition }: PartitionTruth, change: CopyChange): void {
    this.#topics.get(topic.name)!.changed(partition, change)
    if ("start" in change) topic.partitions[partition]!.logStartOffset = change.start.logStartOffset
  }

  applied(effect: LogEffect): void {
    const topicOf = (topicId: string): MovedTopic => this.#topics.get(this.#simulation.truth.topics.get(topicId)!.name)!
    if (effect.kind === "configured" && effect.resource.type === "topic") {
      const topic = topicOf(effect.resource.name)
      const wasHeld = topic.isHeld
      topic.configured(new Map(effect.configs))
      if (topic.isHeld && !wasHeld) this.#injectSwitchFaults(topic)
    } else if (effect.kind === "partitions-created") {
      topicOf(effect.topicId).growTo(effect.partitions)
    } else if (effect.kind === "feed-advanced") {
      for (const { topicId, partition, progress } of effect.updates) {
        topicOf(topicId).pairs[partition]!.checkProgress(progress)
      }
    } else if (effect.kind === "offsets-committed") {
      const group = this.#groups.get(effect.groupId)!
      for (const { partition, offset } of effect.offsets) group.committed("meridian", partition, offset)
    }
  }

  /** Describes what one cluster has and the other does not have yet. */
  missing(): ReadonlyArray<string> {
    const lacking = [...this.#topics.values()].flatMap(({ pairs }) => pairs.flatMap((pair) => pair.missing()))
    return [...lacking, ...stoppedFeedsOf(this.#simulation.cluster).map((name) => `the feed of ${name} has stopped`)]
  }

  checkAtEnd(): void {
    const { world } = this.#simulation
    const all = [...this.#topics.values()].flatMap((topic) => topic.pairs.map((pair) => ({ topic, pair })))
    const reader = this.#simulation.actor("reader", REGIONS[world.seed % REGIONS.length]!)
    const compare = Effect.sync(() => all.forEach(({ topic, pair }) => compareLogs(topic, pair, this.#receipts)))
    const read = Effect.forEach(all, ({ topic, pair }) => readPartition(reader, topic.name, pair), { discard: true })
    const fiber = this.#simulation.start(reader, Effect.andThen(compare, read))
    world.runUntil(world.nowMs + READ_MS_MAX, () => fiber.pollUnsafe() !== undefined)
    if (fiber.pollUnsafe() === undefined) world.fail("both-logs", "the moved topics cannot be read")
  }

  #applyMirror(): void {
    const { world, truth } = this.#simulation
    const { bootstrap } = this.source
    const document = {
      name: MIRROR_NAME,
      source: { bootstrap },
      topics: { include: ["*"] },
      settings: this.#plan.settings,
      forward: true,
      reverse: true
    }
    this.#startOperator(
      Effect.fnUntraced(function* (operator) {
        const apply = send<MirrorResponses["apply"]>(operator, { action: "apply", document })
        while ((yield* apply)?.applied === undefined) yield* backOff(operator.actor)
      })
    )
    const areCreated = (): boolean => this.#topics.keys().every((name) => truth.topicNamed(name) !== undefined)
    world.runUntil(world.nowMs + APPLY_MS_MAX, areCreated)
    if (!areCreated()) world.fail("liveness", "the mirror does not create its topics")
  }

  #startOperator(run: (operator: Operator) => Effect.Effect<void>, own = this.#plan.topics): Work {
    const actor = this.#simulation.actor("operator", REGIONS[0])
    const topics = own.map(({ name }) => this.#topics.get(name)!)
    return { actor, fiber: this.#simulation.start(actor, run({ actor, cluster: this.#simulation.cluster, topics })) }
  }

  #startClients(isOver: () => boolean): ReadonlyArray<Work> {
    const [simulation, source, receipts] = [this.#simulation, this.source, this.#receipts]
    // A client that gives up before the PUT budget allows its segment would retry forever.
    const { putBudgetPerSecond = 0 } = simulation.plan.settings
    const budgetWaitMs = putBudgetPerSecond === 0 ? 0 : 1_000 / putBudgetPerSecond
    const start = (created: Actor, run: (actor: Actor) => Effect.Effect<void>): Work => {
      const actor = { ...created, isOver }
      return { actor, fiber: simulation.start(actor, run(actor)) }
    }
    return this.#plan.topics.flatMap(({ name, applications, groupRegion, hasForgottenJob }) => {
      const topic = this.#topics.get(name)!
      const group = new MovingGroup(`readers-of-${name}`, topic, {
        source,
        hasHadFaults: () => this.#lastFaultMs > 0 || this.#injector!.hasActiveFaults,
        hasConflict: (groupId) => hasConflict(simulation.cluster, groupId)
      })
      this.#groups.set(group.groupId, group)
      const writers = applications.map((plan) => {
        const run = plan.kind === "transactional" ? runTransactional : runApplication
        const timeoutMs = plan.producer.requestTimeoutMs + budgetWaitMs
        const created = simulation.actor(plan.kind, plan.region, undefined, timeoutMs)
        return start(created, (actor) => run({ actor, plan, topic, source, receipts }))
      })
      const runJob = (actor: Actor) => runForgottenJob({ actor, plan: applications[0]!, topic, source, receipts })
      if (hasForgottenJob) writers.push(start(simulation.actor("job", groupRegion), runJob))
      return [...writers, start(simulation.actor("group", groupRegion, undefined, 5_000), group.run)]
    })
  }

  #injectSwitchFaults({ commandedAgent: agent }: MovedTopic): void {
    const { nowMs } = this.#simulation.world
    if (nowMs < this.#switchFaultsEndMs) return
    const schedule = this.#switchFaults.shift() ?? []
    this.#switchFaultsEndMs = nowMs + Math.max(0, ...schedule.map(({ atMs, durationMs }) => atMs + durationMs))
    const aim = (fault: Fault): Fault => ("agent" in fault && fault.agent === COMMANDED ? { ...fault, agent } : fault)
    this.#injector!.schedule(schedule.map((each) => ({ ...each, fault: aim(each.fault) })))
  }

  /**
   * Kafka forgets a producer after a day, which is longer than a request is delayed or a mirror lags. The simulated
   * source does so within seconds, and therefore only if the producer's batches are copied and there has been no fault
   * since.
   */
  #expireProducers(): void {
    const [{ world }, { source }] = [this.#simulation, this]
    const startMs = world.nowMs
    if (this.#injector!.hasActiveFaults) this.#lastFaultMs = startMs
    for (const { pairs, sourceLogOf } of this.#topics.values()) {
      for (const { partition, settledOffset } of pairs) {
        world.after(PRODUCER_EXPIRY_MS, undefined, () => {
          if (this.#injector!.hasActiveFaults || Math.max(this.#lastFaultMs, source.delayedUntilMs) >= startMs) return
          source.count("source: producers expired", sourceLogOf(partition)?.producers.expire(settledOffset) ?? 0)
        })
      }
    }
    world.after(EXPIRY_CHECK_MS, undefined, () => this.#expireProducers())
  }
}
