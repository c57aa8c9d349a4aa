/**
 * Runs the real garbage collector on a year of history (history.ts), in virtual time.
 *
 * The model has 1/64 of the data. All batch sizes are divided by 64, so the collector makes as many calls as it would
 * at full size. Its measured CPU time is multiplied by 64, and blocks its agent's thread in virtual time. A database
 * call takes 65 ms, and a deletion in a bucket takes 500 ms. Costs that do not depend on the amount of data are
 * multiplied too, so the results are somewhat pessimistic.
 */
import assert from "node:assert/strict"
import { Effect, Semaphore } from "effect"
import { POOL_SIZES, callClassOf } from "#backends/metadata/call-classes.ts"
import { type Operation } from "#backends/metadata/store-calls.ts"
import { SETTINGS } from "#core/config/settings.ts"
import { isOwner } from "#core/model/rendezvous.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type IndexPage } from "#core/ports/metadata-store.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { collectOnce, Collector, type RoundParts } from "#replication/garbage-collection/round.ts"
import { garbageSetOf } from "#replication/garbage-collection/garbage-lists.ts"
import { gcLimits } from "#replication/garbage-collection/limits.ts"
import { SUMMARIES } from "#replication/garbage-collection/summaries.ts"
import { TASKS } from "#replication/garbage-collection/tasks.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { changeLimits } from "../../support/limits.ts"
import { Process } from "../../simulation/engine/process.ts"
import { EPOCH_MS, World } from "../../simulation/engine/world.ts"
import { rounded } from "../benchmark.ts"
import {
  BUCKET_SET,
  type History,
  HistoryState,
  HistoryTables,
  placeOfSegment,
  RUNS_PER_DAY,
  SCALE
} from "./history.ts"

const MINUTE_MS = 60_000
const STATEMENT_MS = 65
const DELETE_MS = 500
const INTERVAL_MS = SETTINGS.freeIntervalMs.defaultValue
const DELAY_MS = 120 * MINUTE_MS
/** The CPU time of the PostgreSQL driver (`npm run bench -- index-pages`). */
const driverMsOf = ({ page }: IndexPage): number => 0.005 + (0.1 * page.length) / 13_000

/** A world in which the code of a process takes as long as `SCALE` times its real CPU time. */
class TimedWorld extends World {
  cpuMs = 0
  private readonly busyUntilMs = new Map<Process, number>()

  charge(process: Process, realMs: number): void {
    this.cpuMs += SCALE * realMs
    this.busyUntilMs.set(process, Math.max(this.nowMs, this.busyUntilMs.get(process) ?? 0) + SCALE * realMs)
  }

  override after(delayMs: number, process: Process | undefined, run: () => void) {
    return super.after(delayMs, process, process === undefined ? run : () => this.runOnThread(process, run))
  }

  override task(process: Process, run: () => void): void {
    super.task(process, () => this.runOnThread(process, run))
  }

  private runOnThread(agent: Process, run: () => void): void {
    const freeAtMs = this.busyUntilMs.get(agent) ?? 0
    if (freeAtMs > this.nowMs) return void this.at(freeAtMs, agent, () => this.runOnThread(agent, run))
    const before = process.threadCpuUsage()
    run()
    const { user, system } = process.threadCpuUsage(before)
    this.charge(agent, (user + system) / 1_000)
  }
}

class Cluster {
  readonly world = new TimedWorld({ seed: 1, trace: "none" })
  readonly state: HistoryState
  readonly tables: HistoryTables
  readonly deleted = new Set<string>()
  statements = 0
  pagesRead = 0
  private agents: ReadonlyArray<Process> = []
  private restarts = 0

  constructor(history: History) {
    this.state = new HistoryState(history)
    this.tables = new HistoryTables(history)
  }

  /** Kills all agents, and starts new ones with other sessions, which therefore own other parts of the work. */
  restart(count: number): void {
    for (const agent of this.agents) agent.kill()
    const generation = (this.restarts += 1)
    const members = Array.from({ length: count }, (_, index) => ({ session: `agent-${index}-${generation}` }))
    this.agents = members.map((self) => {
      const agent = new Process(this.world, { name: self.session, region: "home", generation })
      const collector = new Collector(this.partsOf(agent, (name, number) => isOwner(self, members, name, number)))
      const rounds = Effect.forever(Effect.flatMap(collectOnce(collector), Effect.sleep))
      agent.fork(Effect.delay(rounds, INTERVAL_MS)).addObserver((exit) => this.world.fail("simulator", String(exit)))
      return agent
    })
  }

  /** Returns the minutes until the condition is met. */
  minutesUntil(isDone: () => boolean): number {
    const { world } = this
    const sinceMs = world.nowMs
    while (!isDone()) {
      world.runUntil(world.nowMs + 5_000)
      assert.ifError(world.failure)
      assert(world.nowMs - sinceMs < 10 * DELAY_MS, "garbage collection makes no progress")
    }
    return rounded((world.nowMs - sinceMs) / MINUTE_MS, 0)
  }

  private partsOf(agent: Process, owns: RoundParts["owns"]): RoundParts {
    const store = this.storeOf(agent)
    const nowMs = () => Math.floor(EPOCH_MS + this.world.nowMs)
    const deleteMany = (keys: ReadonlyArray<string>) =>
      Effect.map(Effect.sleep(DELETE_MS), () => keys.forEach((key) => this.noteDeleted(key)))
    const bucket = {
      name: "a",
      region: "home",
      zone: "home",
      store: { list: () => Effect.succeed([]), deleteMany } as never
    }
    return {
      store,
      shard: 0,
      owns,
      buckets: [bucket],
      bucketSets: new Map([[BUCKET_SET, { name: BUCKET_SET, buckets: ["a"], writes: 1, failureDomain: "region" }]]),
      isOurs: () => Effect.succeed(true),
      intervalMs: INTERVAL_MS,
      delayMs: DELAY_MS,
      log: {
        state: this.state.asLogState(),
        ownBarrier: Effect.orDie(Effect.asVoid(store.tail(0))),
        databaseMs: nowMs,
        steadyMs: nowMs
      }
    }
  }

  private noteDeleted(key: string): void {
    const { segmentId } = parseSegmentKey(key)!
    const { topic, offset } = placeOfSegment(segmentId)
    const partitions = this.state.topics.get(topic)?.partitions ?? []
    assert(
      partitions.every(({ logStartOffset }) => offset < logStartOffset),
      "a live segment was deleted"
    )
    this.deleted.add(segmentId)
  }

  private storeOf(agent: Process): RoundParts["store"] {
    const pools = new Map(
      Object.entries(POOL_SIZES).map(([callClass, size]) => [callClass, Semaphore.makeUnsafe(size)])
    )
    const call = (operation: Operation, run: (argument: never) => unknown, argument: never) =>
      Effect.callback<unknown>((resume) => {
        this.statements += 1
        this.world.after(STATEMENT_MS, undefined, () => {
          const result = run(argument)
          const pages = operation === "readIndexPages" ? (result as Array<Array<IndexPage>>).flat() : []
          this.pagesRead += SCALE * pages.length
          for (const page of pages) this.world.charge(agent, driverMsOf(page))
          this.world.task(agent, () => resume(Effect.succeed(result)))
        })
      }).pipe(pools.get(callClassOf(operation, [argument]))!.withPermits(1))
    const calls = Object.entries(this.tables.calls) as Array<[Operation, (argument: never) => unknown]>
    return Object.fromEntries(
      calls.map(([name, run]) => [name, (argument: never) => call(name, run, argument)])
    ) as never
  }
}

const scaledLimits = () => {
  const {
    indexPagesPerRead,
    indexPageBytesPerRead,
    indexRangesPerRead,
    segmentListsPerRead,
    segmentListsPerWrite,
    deleteKeysMax
  } = portLimits
  const { gcListsPerRead, gcSweepSegments, gcAdjacentPartitions } = gcLimits
  const ofPort = {
    indexPagesPerRead,
    indexPageBytesPerRead,
    indexRangesPerRead,
    segmentListsPerRead,
    segmentListsPerWrite,
    deleteKeysMax
  }
  const all = Object.entries({ ...ofPort, gcListsPerRead, gcSweepSegments, gcAdjacentPartitions })
  return Object.fromEntries(all.map(([name, value]) => [name, Math.max(1, Math.round(value / SCALE))]))
}

/** The retention of one topic deletes its oldest runs for an hour. Returns the average cost of one interval. */
const measureRetention = (cluster: Cluster) => {
  const { world, state } = cluster
  const before = { statements: cluster.statements, pages: cluster.pagesRead, cpuMs: world.cpuMs }
  const rounds = 12
  for (let round = 0; round < rounds; round += 1) {
    for (const partition of state.topics.get(0)!.partitions) partition.logStartOffset += 4
    state.seq += 1
    world.runUntil(world.nowMs + INTERVAL_MS)
  }
  return {
    roundStatements: rounded((cluster.statements - before.statements) / rounds, 0),
    roundPages: rounded((cluster.pagesRead - before.pages) / rounds, 0),
    roundCpuSeconds: rounded((world.cpuMs - before.cpuMs) / rounds / 1_000, 1)
  }
}

/** Purges a topic with a quarter of all data. All agents are killed when half of its segments have been found. */
const measurePurge = (cluster: Cluster, agents: number, segments: number) => {
  const { world, state, tables } = cluster
  const before = { statements: cluster.statements, pages: cluster.pagesRead, cpuMs: world.cpuMs, atMs: world.nowMs }
  const listedCount = () => sumOf(tables.listsOf(BUCKET_SET), ({ segmentCount }) => segmentCount)
  const listedBefore = listedCount()
  state.topics.delete(1)
  state.seq += 1
  cluster.minutesUntil(() => listedCount() <= listedBefore - segments / 2)
  cluster.restart(agents)
  cluster.minutesUntil(() => cluster.deleted.size >= segments && tables.listsOf(garbageSetOf(BUCKET_SET)).length === 0)
  assert.equal(cluster.deleted.size, segments + state.topics.get(0)!.partitions[0]!.logStartOffset)
  return {
    purgeMinutesAfterDelay: rounded((world.nowMs - before.atMs - DELAY_MS) / MINUTE_MS, 0),
    purgeStatements: cluster.statements - before.statements,
    purgePages: cluster.pagesRead - before.pages,
    purgeCpuMinutes: rounded((world.cpuMs - before.cpuMs) / MINUTE_MS, 0)
  }
}

export const measureYear = (history: History, agents: number) => {
  const restoreLimits = changeLimits(scaledLimits())
  try {
    const cluster = new Cluster(history)
    const summaries = cluster.tables.listsOf(SUMMARIES)
    cluster.restart(agents)
    const summarizedMinutes = cluster.minutesUntil(
      () => summaries.length >= gcLimits.gcGroups && summaries.every(({ segmentCount }) => segmentCount === 1)
    )
    // Only the record of the audit stays in the queue.
    const auditMinutes = cluster.minutesUntil(() => cluster.tables.listsOf(TASKS).length === 1)
    const summaryBytes = summaries.reduce((bytes, { list }) => bytes + list.length, 0)
    return {
      summarizedMinutes,
      auditMinutes,
      summaryMegabytes: rounded((SCALE * summaryBytes) / 1e6, 0),
      ...measureRetention(cluster),
      ...measurePurge(cluster, agents, history.days * RUNS_PER_DAY)
    }
  } finally {
    restoreLimits()
  }
}
