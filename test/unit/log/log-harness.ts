/** The commit logs of several agents, with a shared in-memory store, an in-memory network and virtual time. */
import { Context, Effect, Fiber, type Latch, Layer } from "effect"
import { TestClock } from "effect/testing"
import { type FaultPlan, make as makeFaulty } from "../../fakes/faulty-metadata-store.ts"
import { make as makeMemory } from "#backends/metadata/memory.ts"
import { CommitLog } from "#core/log/commit-log.ts"
import { layer as followedLogLayer } from "#core/log/tail/followed-log.ts"
import { type AgentProfile, sessionWith } from "#core/model/agent-profile.ts"
import { type IndexFlusherOptions } from "#core/log/upkeep/index-flusher.ts"
import { SegmentCommits } from "#core/log/segment-commits.ts"
import { LogPeers } from "#core/log/log-peers.ts"
import { LogServer, SequencerView, layer as sequencedLogLayer } from "#core/log/sequenced-log.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type LogRow, MetadataStore } from "#core/ports/metadata-store.ts"
import { uuidFromRandom } from "#core/model/uuid.ts"
import { makeRestorableDatabase } from "../../fakes/restorable-database.ts"
import { genesisAt, NOW_MS, randomOf, rowAfter } from "./log-builders.ts"
import { MemoryPeers } from "./memory-peers.ts"

export type Store = MetadataStore["Service"]

export const entropyOf = (seed: number): Entropy["Service"] => {
  const random = randomOf(seed)
  return Entropy.of({ uuid: () => uuidFromRandom(Buffer.from(Array.from({ length: 16 }, () => random() * 256))) })
}

export const noFaults: FaultPlan = () => undefined

export const memoryStore: Effect.Effect<Store> = makeMemory

export const HOME = "east"

export interface LogWorld {
  readonly store: Store
  /** Takes a snapshot of the database, and returns a function that restores it. */
  readonly snapshot: () => () => void
  readonly peers: MemoryPeers
  agents: number
}

export const makeWorld: Effect.Effect<LogWorld> = Effect.map(makeRestorableDatabase, ({ store, snapshot }) => ({
  store,
  snapshot,
  peers: new MemoryPeers(HOME),
  agents: 0
}))

export interface AgentOptions {
  readonly seed?: number
  readonly plan?: FaultPlan
  readonly region?: string
  readonly name?: string
  readonly indexFlusher?: Partial<IndexFlusherOptions>
  readonly formatUpgradeDelayMs?: number
  readonly pipelineDepth?: number
  /** Without a profile, the agent has all roles. */
  readonly profile?: AgentProfile
  /** Overrides the world's store. */
  readonly store?: Store
}

export interface LogAgent {
  readonly name: string
  readonly log: CommitLog["Service"]
  readonly commits: SegmentCommits["Service"]
  readonly view: SequencerView["Service"]
  readonly server: LogServer["Service"]
}

/** Starts another agent in the world, in the test's scope. */
export const agentOf = Effect.fnUntraced(function* (world: LogWorld, options: AgentOptions = {}) {
  world.agents += 1
  const nodeId = world.agents
  const entropy = entropyOf(options.seed ?? nodeId)
  const name = options.name ?? `agent-${nodeId}`
  const session = options.profile === undefined ? entropy.uuid() : sessionWith(entropy.uuid(), options.profile)
  const entered = world.peers.enter({ name, session, nodeId, region: options.region ?? HOME })
  const store = gated(options.store ?? world.store, entered.backPressure)
  if (nodeId === 1 && (yield* Effect.orDie(world.store.tail(0))).seq === 0) yield* Effect.orDie(startLog(world.store))
  const context = yield* Layer.build(
    sequencedLogLayer({
      ...(options.indexFlusher === undefined ? {} : { indexFlusher: options.indexFlusher }),
      ...(options.pipelineDepth === undefined ? {} : { pipelineDepth: options.pipelineDepth }),
      ...(options.formatUpgradeDelayMs === undefined ? {} : { formatUpgradeDelayMs: options.formatUpgradeDelayMs })
    }).pipe(
      Layer.provide(followedLogLayer({ shard: 0 })),
      Layer.provide(
        Layer.mergeAll(
          Layer.succeed(MetadataStore, makeFaulty(store, options.plan ?? noFaults)),
          Layer.succeed(Entropy, entropy),
          Layer.succeed(LogPeers, entered.peers)
        )
      )
    )
  )
  yield* Effect.addFinalizer(() => Effect.sync(entered.dismiss))
  const server = Context.get(context, LogServer)
  entered.open(server)
  const agent: LogAgent = {
    name,
    log: Context.get(context, CommitLog),
    commits: Context.get(context, SegmentCommits),
    view: Context.get(context, SequencerView),
    server
  }
  return agent
})

/** An agent sets the format level before it starts its sequencer. Here the first row does that. */
const startLog = (store: Store) => store.append(rowAfter(createLogState(0), genesisAt(), { isKept: true }))

/** Blocks the database calls of an agent that was killed or frozen. */
const gated = (store: Store, backPressure: Latch.Latch): Store => ({
  ...store,
  append: (row) => Effect.andThen(backPressure.await, store.append(row)),
  read: (range) => Effect.andThen(backPressure.await, store.read(range)),
  tail: (shard) => Effect.andThen(backPressure.await, store.tail(shard)),
  progress: (name) => Effect.andThen(backPressure.await, store.progress(name)),
  noteProgress: (note) => Effect.andThen(backPressure.await, store.noteProgress(note))
})

/**
 * Runs the effect while virtual time advances in steps of 5 ms. A step is never interrupted, because the clock would
 * then wait forever for the fibers that it woke.
 */
export const inTime = <A, E, R>(effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  Effect.gen(function* () {
    const fiber = yield* Effect.forkChild(effect)
    while (fiber.pollUnsafe() === undefined) {
      yield* TestClock.adjust(5)
      yield* Effect.yieldNow
    }
    return yield* Fiber.join(fiber)
  })

export const nowMs: Effect.Effect<number> = Effect.clockWith((clock) => clock.currentTimeMillis)

export const setClock: Effect.Effect<void> = TestClock.setTime(NOW_MS)

export const allRows = (store: Store): Effect.Effect<ReadonlyArray<LogRow>> =>
  Effect.gen(function* () {
    const rows: Array<LogRow> = []
    for (;;) {
      const more = yield* Effect.orDie(store.read({ shard: 0, after: rows.length, limit: 500 }))
      if (more.length === 0) return rows
      rows.push(...more)
    }
  })
