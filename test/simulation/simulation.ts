/**
 * One run of the simulation: a cluster, a workload and a schedule of faults, all derived from one seed and observed by
 * the checkers.
 *
 * 1. The cluster starts and the topics are created, without faults.
 * 2. The workload runs with faults.
 * 3. All faults heal, and every operation in progress must complete within a bounded time.
 * 4. Every record is read again through every agent, and the agents' states are compared.
 */
import { type Effect, type Fiber } from "effect"
import { localSetOf, QUORUM_SET } from "#core/model/topic-placement.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { changeLimits } from "../support/limits.ts"
import { GroupsTruth } from "./checkers/groups.ts"
import { Ages, isPasser } from "./checkers/ages.ts"
import { Available } from "./checkers/available.ts"
import { Acknowledgements } from "./checkers/acknowledgements.ts"
import { checkPaged } from "./checkers/paged.ts"
import { Erased } from "./checkers/erased.ts"
import { Evacuated } from "./checkers/evacuated.ts"
import { Freed } from "./checkers/freed.ts"
import { Healing } from "./checkers/healed.ts"
import { isOfSource } from "./checkers/copied.ts"
import { isDirect, KeptOffsets } from "./checkers/kept-offsets.ts"
import { PooledBuffers } from "./checkers/pooled-buffers.ts"
import { Listed } from "./checkers/listed.ts"
import { Reads } from "./checkers/reads.ts"
import { type PartitionTruth, Truth } from "./checkers/truth.ts"
import { Restore } from "./checkers/restored.ts"
import { Roles } from "./checkers/roles.ts"
import { Rewritten } from "./checkers/rewritten.ts"
import { Scrubbing } from "./checkers/scrubbed.ts"
import { Written } from "./checkers/written.ts"
import { checkBounds } from "./checkers/bounds.ts"
import { checkAtEnd } from "./checkers/at-end.ts"
import { checkLostRows } from "./checkers/lost-rows.ts"
import { checkDeleted, hasMoved, loseMoved } from "./checkers/moved.ts"
import { Cluster } from "./cluster/cluster.ts"
import { hostName, isHostOf, REGIONS } from "./cluster/regions.ts"
import { type CheckFailed } from "./engine/check-failed.ts"
import { Process } from "./engine/process.ts"
import { type Prng, streamOf } from "./engine/prng.ts"
import { EPOCH_MS, World } from "./engine/world.ts"
import { Injector } from "./faults/inject.ts"
import { type ScenarioName } from "./faults/scenarios.ts"
import { Migration } from "./migration/migration.ts"
import { AtRisk } from "./placements/at-risk.ts"
import { startChanges } from "./placements/changer.ts"
import { Independent } from "./placements/independent.ts"
import { Placed } from "./placements/placed.ts"
import { RegionLoss } from "./placements/region-loss.ts"
import { makePlan, type Plan } from "./plan.ts"
import { type SwarmReport } from "./swarm/coverage.ts"
import { runSwarm } from "./swarm/run.ts"
import { type Actor, guarded } from "./workload/actor.ts"
import { SimClient } from "./workload/client.ts"
import { commitDirectly } from "./workload/direct-commits.ts"
import { deleteRecords } from "./workload/deleter.ts"
import { fetch } from "./workload/fetcher.ts"
import { consume } from "./workload/consume.ts"
import { scanKeyed, writeKeyed } from "./workload/keyed.ts"
import { Mirroring } from "./workload/mirror.ts"
import { FOURTH, Operator } from "./workload/operator.ts"
import { passBy } from "./workload/passer.ts"
import { probe } from "./workload/prober.ts"
import { produce } from "./workload/producer.ts"
import { ensureTopics } from "./workload/topics.ts"
import { undeleteTopics } from "./workload/undeleter.ts"
import { TransactionHistory } from "./transactions/history.ts"
import { SnapshotHistory } from "./transactions/snapshots.ts"
import { INPUT_TOPIC } from "./transactions/plan.ts"
import { awaitFormatLevel, startTransactions, transactionCounts } from "./transactions/workload.ts"

export interface RunOptions {
  readonly seed: number
  readonly scenario: ScenarioName
  readonly trace: "lines" | "none"
}

export interface RunResult {
  readonly seed: number
  readonly scenario: ScenarioName
  readonly failure: CheckFailed | undefined
  readonly simulatedMs: number
  readonly lines: ReadonlyArray<string>
  readonly counts: Counts
  /** Only `swarm` has this field. */
  readonly swarm?: SwarmReport
}

export interface Counts {
  readonly events: number
  readonly tasks: number
  readonly faults: number
  /** The number of agents that were killed while they copied for a mirror. `faults` does not include them. */
  readonly workerDeaths: number
  readonly rows: number
  readonly voidRows: number
  readonly acknowledged: number
  /** How many of the acknowledged records were old duplicates, which get no offset. */
  readonly withoutOffset: number
  readonly recordsRead: number
  /** From the end of the faults until all work was done. */
  readonly recoveryMs: number
  /** The number of copies that are missing at the end and that only a scrub would find (see checkers/healed.ts). */
  readonly forScrub: number
  /**
   * The number of deleted copies that the log did not refer to. `damageMended` counts the damaged copies that were
   * replaced.
   */
  readonly orphansDeleted: number
  readonly damageMended: number
  /** How many of the repaired copies had one corrupt byte. */
  readonly wrongBytesMended: number
  /** How often each path of transactions, placements and migrations has been exercised. */
  readonly paths: Readonly<Record<string, number>>
}

/** An actor whose work must complete after the faults have healed. */
export interface Work {
  readonly actor: Actor
  readonly fiber: Fiber.Fiber<void>
}

const BOUNDS_MS = 250
/** Longer than a rebalance. */
const MEMBER_REQUEST_MS = 8_000
/** The agents must start, and the topics must be created, within this time. */
const START_MS_MAX = 20_000
/** The workload continues for this long after all faults have healed. */
const AFTERMATH_MS = 1_500
/**
 * All operations must complete within this time after the faults have healed. A hung PUT holds its resources for a
 * minute.
 */
const RECOVERY_MS_MAX = 90_000

export const run = (options: RunOptions): RunResult => {
  if (options.scenario === "swarm") return runSwarm(options)
  const plan = makePlan(options.seed, options.scenario)
  const turnBack = changeLimits(plan.knobs)
  try {
    const simulation = new Simulation(options, plan)
    simulation.buffers.watch(() => simulation.run())
    return simulation.result(options)
  } finally {
    turnBack()
  }
}

class Simulation {
  readonly world: World
  readonly cluster: Cluster
  readonly truth: Truth
  readonly acknowledgements: Acknowledgements
  readonly reads = new Reads()
  readonly groups = new GroupsTruth((topicId, partition) => this.#partitionOf(topicId, partition))
  readonly history = new TransactionHistory({
    partitionOf: ({ topicId, partition }) => this.#partitionOf(topicId, partition),
    nowMs: () => this.world.nowMs
  })
  readonly snapshots = new SnapshotHistory(this)
  readonly kept = new KeptOffsets()
  readonly freed = new Freed(this)
  readonly erased: Erased | undefined
  readonly rewritten = new Rewritten(this)
  readonly placed = new Placed(this)
  readonly atRisk = new AtRisk(this)
  readonly independent = new Independent(this)
  readonly regionLoss: RegionLoss | undefined
  readonly roles: Roles | undefined
  readonly ages: Ages
  readonly healing: Healing
  readonly scrubbing: Scrubbing
  readonly buffers: PooledBuffers
  readonly listed: Listed
  readonly evacuated: Evacuated
  readonly available: Available
  readonly mirroring: Mirroring | undefined
  readonly migration: Migration | undefined
  readonly plan: Plan
  readonly #random: Prng
  readonly #injector: Injector
  readonly #processes: Array<Process> = []
  #isOver = false
  #clients = 0
  #recoveryMs = 0

  constructor(options: RunOptions, plan: Plan) {
    const { seed } = options
    this.plan = plan
    this.world = new World(options)
    this.buffers = new PooledBuffers(this.world)
    this.#random = streamOf(seed, "clients")
    this.cluster = new Cluster(this.world, {
      agentsPerRegion: plan.agentsPerRegion,
      roles: plan.roles,
      settings: plan.settings,
      scrub: plan.scrub,
      buckets: plan.buckets,
      laterBuckets: plan.hasOperator ? [{ name: FOURTH, region: FOURTH, zone: FOURTH }] : [],
      isLedAway: plan.isLedAway,
      database: plan.database,
      isExpected: (event, facts) =>
        this.scrubbing.isReportOfDamage(event, facts) || this.mirroring?.copied.reported(event, facts) === true,
      clockOf: (host) => plan.clocks.get(host)!
    })
    this.erased = plan.erases ? new Erased(this) : undefined
    this.roles = plan.roles && new Roles(this)
    this.regionLoss = plan.placements?.kind === "loss" ? new RegionLoss(this, plan.placements.region) : undefined
    this.available = new Available(this.world)
    this.acknowledgements = new Acknowledgements(() => this.truth, this.reads)
    const { database } = this.cluster
    // Without complete segment lists, a garbage-collected segment that a slow reader reports is indistinguishable from
    // a lost one.
    database.isFirstWindowUnlisted &&= !plan.frees
    const nowMs = (): number => EPOCH_MS + this.world.nowMs
    this.ages = new Ages({ keepsMs: plan.keepsMs, nowMs, clockErrors: database.clockErrors })
    this.truth = new Truth({
      readObject: (bucket, key) => this.cluster.bucketNamed(bucket).everStored(key),
      hasOutdatedQuorum: (segment, seq) => this.evacuated.mustRefuse(segment, seq),
      quorumsOf: (segment) => {
        const ofPlacement = this.placed.quorumOf(segment)
        return ofPlacement === undefined ? this.evacuated.quorums.validFor(segmentKey(segment)) : [ofPlacement]
      },
      // Each bucket is a failure domain of its own: a region, or a zone.
      regionOf: (bucket) => bucket,
      latestMs: () => database.latestMs,
      nowMs,
      accepted: (record, partition, offset) => {
        this.available.committed()
        this.independent.committed(partition.topic)
        this.acknowledgements.accepted(record, partition, offset)
      },
      acceptedInTransaction: (name, identity, place) => this.history.batchAccepted(name, identity, place),
      offsetsCommitted: (effect) => {
        if (this.migration !== undefined) return
        if (isOfSource(effect.groupId)) this.mirroring!.copied.positionsCommitted(effect, this.#partitionOf)
        else if (!isDirect(effect.groupId) && !isPasser(effect.groupId)) this.groups.committed(effect)
      },
      deleting: (partition, logStartOffset) => this.ages.deleting(partition, logStartOffset),
      copied: (partition, change) => (this.migration ?? this.mirroring!.copied).changed(partition, change),
      applied: (effect, seq) => {
        if (this.migration === undefined) this.history.applied(effect, seq)
        else this.migration.applied(effect)
        if (effect.kind === "group-changed" && !isDirect(effect.groupId))
          this.groups.memberships.changed(effect, this.world.nowMs)
        this.snapshots.applied(effect, seq)
        this.placed.applied(effect, seq)
        this.atRisk.applied(effect)
        this.regionLoss?.applied(effect)
        this.kept.applied(effect, seq)
        this.ages.applied(effect, seq)
        this.evacuated.applied(effect, seq)
        this.rewritten.applied(effect)
        this.erased?.applied(effect)
        this.mirroring?.copied.applied(effect)
      },
      indexed: (through) => {
        const after = this.listed.windows.at(-1) ?? 0
        this.listed.indexed(through, this.truth.livingSegments())
        checkPaged(this, { after, through })
      }
    })
    this.evacuated = new Evacuated(this)
    const bucketSets = [QUORUM_SET, ...(plan.placements === undefined ? [] : REGIONS.map(localSetOf))]
    this.listed = new Listed(bucketSets, (query) => database.readTruth(database.truth.segmentLists(query)))
    this.healing = new Healing(
      (bucket, key) => this.cluster.bucketNamed(bucket).everStored(key),
      (copy) => this.scrubbing.isAwaited(copy) && !this.evacuated.needsNone(copy.bucket, nowMs()),
      (key) => hasMoved(this, key)
    )
    this.scrubbing = new Scrubbing(this, plan)
    this.cluster.database.watcher = {
      appended: (row) => {
        this.truth.append(row)
        this.atRisk.entryApplied()
      },
      missingRecorded: (copies) => {
        this.healing.recorded(copies)
        this.scrubbing.recorded(copies)
      },
      missingForgotten: (copies) => {
        this.healing.forgotten(copies)
        this.scrubbing.forgotten(copies)
        this.evacuated.forgotten(copies, nowMs())
      }
    }
    const written = new Written()
    for (const bucket of this.cluster.buckets) {
      bucket.watcher = {
        putting: (key, writer) => {
          if (!key.startsWith("segments/")) return
          this.healing.putting(key, writer)
          this.evacuated.putting(key, writer)
        },
        put: (put) => {
          // Other objects, such as identities and restore guards, may differ between buckets.
          if (!put.key.startsWith("segments/")) return
          written.put(put)
          this.roles?.put(put)
          this.scrubbing.put(put)
        },
        deleting: (deletion) => {
          checkDeleted(this, deletion)
          this.freed.deleting(deletion)
        },
        deleted: (deleted) => {
          if (!deleted.key.startsWith("segments/")) return
          this.scrubbing.deleted(deleted)
          this.roles?.deleted(deleted)
        }
      }
    }
    this.mirroring = plan.source === undefined ? undefined : new Mirroring(this, plan.source)
    this.migration = plan.migration && new Migration(this, plan.migration)
    this.#injector = new Injector(this.cluster, {
      holder: () => this.truth.holder,
      onClockJump: (aheadMs) => this.ages.agentClockIsAhead(aheadMs),
      source: (this.mirroring ?? this.migration)?.source
    })
  }

  run(): void {
    const { world, cluster } = this
    this.#tellPlan()
    if (this.plan.placements !== undefined) this.placed.watch()
    cluster.start()
    if (this.plan.placements !== undefined) awaitFormatLevel(this)
    this.#makeTopics()
    if ((this.plan.transactions ?? this.migration) !== undefined) awaitFormatLevel(this)
    const areAllRunning = (): boolean => cluster.agents.every(({ running }) => running !== undefined)
    if (this.plan.awaitsAllAgents) world.runUntil(world.nowMs + START_MS_MAX, areAllRunning)
    const work = this.#startWork()
    this.#watchBounds()
    this.roles?.watch()
    this.scrubbing.plant(() => this.#isOver)
    // The guard of a later log stops all deletions.
    if (this.erased === undefined) this.scrubbing.plantRestoreGuard()
    if (this.plan.frees) {
      this.freed.watch()
      undeleteTopics(this, () => this.#isOver)
    }
    loseMoved(this, () => this.#isOver)
    const random = streamOf(world.seed, "direct commits")
    if (this.plan.hasGeneralWorkload)
      commitDirectly({ world, cluster, truth: this.truth, kept: this.kept, random, isOver: () => this.#isOver })
    const operator = this.plan.hasOperator ? new Operator(this) : undefined
    operator?.start(() => this.#isOver)
    if (this.plan.restore === undefined) this.mirroring?.start(() => this.#isOver)
    else this.mirroring?.startQuietly(() => this.#isOver)
    this.#injector.schedule(this.plan.schedule)
    const restore = this.plan.restore && new Restore(this, this.plan.restore)
    restore?.awaitBackup()
    this.regionLoss?.delayCopies()
    const beganAtMs = world.nowMs
    world.runUntil(beganAtMs + this.plan.activeMs)
    if (restore !== undefined) {
      this.#isOver = true
      return restore.run(this.#injector)
    }
    if (this.plan.isOtherwiseWell) this.available.check(this.plan.schedule, beganAtMs)
    if (this.plan.placements?.kind === "outage") this.independent.check(this.plan.schedule, beganAtMs)
    this.#injector.healAll()
    if (world.failure === undefined) this.regionLoss?.run()
    const healedAtMs = world.nowMs
    world.runUntil(world.nowMs + AFTERMATH_MS)
    if (this.plan.standbyBehindMs > 0) return checkLostRows(this)
    this.#isOver = true
    operator?.settle()
    this.mirroring?.settle()
    const missing = (): ReadonlyArray<string> => (this.mirroring ?? this.migration)?.missing() ?? []
    const isDone = (): boolean => work.every(({ fiber }) => fiber.pollUnsafe() !== undefined) && missing().length === 0
    world.runUntil(healedAtMs + RECOVERY_MS_MAX, isDone)
    this.#recoveryMs = world.nowMs - healedAtMs
    if (!isDone()) {
      const unfinished = work.filter(({ fiber }) => fiber.pollUnsafe() === undefined).map(({ actor }) => actor.name)
      world.fail("liveness", `work is not done ${RECOVERY_MS_MAX} ms after everything has healed`, {
        unfinished,
        notCopied: missing()
      })
    }
    if (world.failure === undefined) this.erased?.checkAtEnd(this.#injector)
    if (world.failure === undefined) this.roles?.checkAtEnd()
    if (world.failure === undefined) (this.mirroring ?? this.migration)?.checkAtEnd()
    if (world.failure === undefined) checkAtEnd(this)
  }

  result({ seed, scenario }: RunOptions): RunResult {
    const { world, truth, acknowledgements, reads } = this
    return {
      seed,
      scenario,
      failure: world.failure,
      simulatedMs: world.nowMs,
      lines: world.trace.lines,
      counts: {
        events: world.eventCount,
        tasks: world.taskCount,
        faults: this.#injector.injected,
        workerDeaths: this.mirroring?.workerDeaths ?? 0,
        rows: truth.rows.length,
        voidRows: truth.voidRows,
        acknowledged: acknowledgements.acknowledged.length,
        withoutOffset: acknowledgements.withoutOffset,
        recordsRead: reads.recordsChecked,
        recoveryMs: this.#recoveryMs,
        forScrub: this.healing.forScrub,
        orphansDeleted: this.scrubbing.orphansDeleted,
        damageMended: this.scrubbing.damageMended,
        wrongBytesMended: this.scrubbing.wrongBytesMended,
        paths: {
          ...transactionCounts(this),
          ...this.placed.counters,
          ...this.erased?.counters,
          ...this.migration?.source.counters
        }
      }
    }
  }

  /**
   * Creates an actor in its own process. By default, it prefers the agents of its region, and then tries the others.
   */
  actor(
    kind: string,
    region: string,
    agents: ReadonlyArray<string> = this.#agentsFor(region),
    requestTimeoutMs = 30_000
  ): Actor {
    const { world, truth, acknowledgements, reads } = this
    const name = hostName(region, kind, ++this.#clients)
    const process = new Process(world, { name, region, generation: 1 })
    this.#processes.push(process)
    const network = this.cluster.network.layerOf(process)
    const isForgotten = (agent: string): boolean =>
      this.#isOver && this.cluster.lostRegion !== undefined && isHostOf(this.cluster.lostRegion, agent)
    const client = new SimClient({ process, network, agents, isForgotten, requestTimeoutMs })
    return {
      name,
      world,
      links: this.cluster.links,
      client,
      random: process.random,
      truth,
      acknowledgements,
      reads,
      isOver: () => this.#isOver
    }
  }

  /** Kills all actors, and resets their connections. */
  killClients(): void {
    for (const process of this.#processes) {
      process.kill()
      this.cluster.network.died(process, "reset")
    }
  }

  start(actor: Actor, effect: Effect.Effect<void>): Fiber.Fiber<void> {
    return actor.client.process.fork(guarded(actor, effect))
  }

  readonly #partitionOf = (topicId: string, partition: number): PartitionTruth =>
    this.truth.topics.get(topicId)!.partitions[partition]!

  #agentsFor(region: string): ReadonlyArray<string> {
    const near = this.cluster.agents.filter((agent) => agent.region === region)
    const far = this.cluster.agents.filter((agent) => agent.region !== region)
    const random = this.#random
    return [...random.sample(near, near.length), ...random.sample(far, far.length)].map(({ name }) => name)
  }

  #makeTopics(): void {
    const { world } = this
    const { topics, keyedTopics, transactions } = this.plan
    const admin = this.actor("admin", REGIONS[0])
    const made = this.start(
      admin,
      ensureTopics(admin, [...topics, ...keyedTopics, ...(transactions ? [INPUT_TOPIC] : [])])
    )
    world.runUntil(START_MS_MAX, () => made.pollUnsafe() !== undefined)
    if (made.pollUnsafe() === undefined) world.fail("liveness", `the cluster did not start in ${START_MS_MAX} ms`)
  }

  #watchBounds(): void {
    const { world, cluster } = this
    if (cluster.hasLostRows) return
    for (const { name, running } of cluster.agents) {
      if (running === undefined) continue
      checkBounds(name, running, cluster.settings, this.plan.placements !== undefined)
      this.kept.check(name, running.log.state)
    }
    world.after(BOUNDS_MS, undefined, () => this.#watchBounds())
  }

  /** Starts the actors, and returns those whose work must complete. Fetchers run forever, so they are not returned. */
  #startWork(): ReadonlyArray<Work> {
    const { producers, fetchers, probers, members, deleters, passers, topics } = this.plan
    const work = [...startTransactions(this), ...startChanges(this), ...(this.migration?.start(this.#injector) ?? [])]
    for (const options of producers) {
      const actor = this.actor("producer", options.region, undefined, options.requestTimeoutMs)
      work.push({ actor, fiber: this.start(actor, produce(actor, options)) })
    }
    for (const options of probers) {
      const actor = this.actor("prober", options.region)
      const all = this.cluster.agents.map(({ name }) => name)
      const other = new SimClient({
        process: actor.client.process,
        network: actor.client.network,
        agents: this.#random.sample(all, all.length),
        requestTimeoutMs: 30_000
      })
      work.push({ actor, fiber: this.start(actor, probe(actor, { ...options, other })) })
    }
    for (const options of members) {
      const actor = this.actor("member", options.region, undefined, MEMBER_REQUEST_MS)
      work.push({ actor, fiber: this.start(actor, consume(actor, options, this.groups)) })
    }
    for (const options of deleters) {
      const actor = this.actor("deleter", options.region)
      work.push({ actor, fiber: this.start(actor, deleteRecords(actor, { ...options, topics }, this.snapshots)) })
    }
    for (const { region } of passers) {
      const actor = this.actor("passer", region)
      work.push({ actor, fiber: this.start(actor, passBy(actor, topics)) })
    }
    const { keyedTopics } = this.plan
    const keyedActors = this.plan.hasGeneralWorkload ? [writeKeyed, scanKeyed, scanKeyed] : [writeKeyed]
    for (const [index, act] of (keyedTopics.length === 0 ? [] : keyedActors).entries()) {
      const actor = this.actor("keyed", REGIONS[index]!)
      work.push({ actor, fiber: this.start(actor, act(actor, keyedTopics)) })
    }
    for (const options of fetchers) {
      const actor = this.actor("fetcher", options.region)
      this.start(actor, fetch(actor, options))
    }
    return work
  }

  #tellPlan(): void {
    const { schedule: _schedule, clocks, roles = [], ...rest } = this.plan
    this.world.trace.add("plan", () =>
      JSON.stringify({ ...rest, clocks: Object.fromEntries(clocks), roles: Object.fromEntries(roles) })
    )
  }
}

export type { Simulation }
