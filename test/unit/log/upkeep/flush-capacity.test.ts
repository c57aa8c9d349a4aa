/**
 * Goal: over a database whose writes take 65 ms, agents with 1 GiB flush 30,000 partitions that get a batch every second
 * in each of three regions, or 100,000 that get one every 5 s. No commit takes a second, even through a failover.
 * Method: real commit logs in test time. The partitions and all limits that count runs or pages are divided by `SCALE`,
 * so the number of statements and their timing are those of the full size.
 */
import { assert, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { withLimits } from "../../../support/limits.ts"
import { DEFAULT_PROFILE } from "../../../samples/profiles.ts"
import { advanceUntil } from "../../../support/until.ts"
import { batchOf, commitOf, createTopicOf, runOf } from "../log-builders.ts"
import { agentOf, inTime, type LogAgent, makeWorld, nowMs, setClock, type Store } from "../log-harness.ts"

const SCALE = 500
const WRITE_MS = 65
const SEGMENT_MS = 250
const LOAD_MS = 14_000

const withScaledLimits = withLimits({
  residentRunsMax: logLimits.residentRunsMax / SCALE,
  indexShareRuns: logLimits.indexShareRuns / SCALE,
  delegatedRunsMin: logLimits.delegatedRunsMin / SCALE,
  indexPagesPerWrite: portLimits.indexPagesPerWrite / SCALE
})

/** Starts one agent in each of the given regions. The first agent is the sequencer. */
const startCluster = Effect.fnUntraced(function* (regions: ReadonlyArray<string>) {
  yield* Effect.andThen(setClock, withScaledLimits)
  const world = yield* makeWorld
  const { store } = world
  const stopped = new Set<number>()
  let writeMs = WRITE_MS
  const pageWrites = regions.map(() => 0)
  const agents: Array<LogAgent> = []
  for (const [index, region] of regions.entries()) {
    const slow = <A, E>(write: Effect.Effect<A, E>) =>
      writeMs === 0 ? write : Effect.andThen(Effect.sleep(writeMs), () => (stopped.has(index) ? Effect.never : write))
    const own: Store = {
      ...store,
      append: (row) => slow(store.append(row)),
      writeIndexPages: (pages) => slow(Effect.map(store.writeIndexPages(pages), () => void pageWrites[index]!++)),
      writeSegmentLists: (lists) => slow(store.writeSegmentLists(lists))
    }
    agents.push(yield* inTime(agentOf(world, { region, store: own, profile: DEFAULT_PROFILE })))
    yield* advanceUntil("the first agent is the sequencer", () => agents[0]!.view.isActing(), { stepMs: 100 })
  }
  // The sequencer hands over when it stops, and test time no longer advances then.
  yield* Effect.addFinalizer(() =>
    Effect.andThen(
      Effect.sync(() => (writeMs = 0)),
      TestClock.adjust(2 * WRITE_MS)
    )
  )
  const stop = (index: number, how: "gone" | "silent"): void => {
    stopped.add(index)
    world.peers.set(agents[index]!.name, how)
  }
  return { agents, pageWrites, stop }
})

type Cluster = Effect.Success<ReturnType<typeof startCluster>>

/** The last three agents commit segments. `fault` is called once, while a later window is being flushed. */
const runLoad = Effect.fnUntraced(function* (cluster: Cluster, target: (typeof TARGETS)[number], fault: () => void) {
  const partitions = target.partitions / SCALE
  const runsPerSegment = (partitions * SEGMENT_MS) / target.batchEveryMs
  const writers = cluster.agents.slice(-3)
  const { log, view } = writers[0]!
  yield* inTime(log.submit(createTopicOf("orders", 1, partitions)))
  const worst = { commitMs: 0, memoryShare: 0 }
  const commits: Array<Fiber.Fiber<void, unknown>> = []
  const commit = Effect.fnUntraced(function* (writer: LogAgent, id: number, first: number) {
    const createdAtMs = yield* nowMs
    const runs = Array.from({ length: runsPerSegment }, (_, n) => runOf([batchOf()], { partition: first + n }))
    yield* writer.log.submit(commitOf(id, runs, { createdAtMs }))
    worst.commitMs = Math.max(worst.commitMs, (yield* nowMs) - createdAtMs)
    worst.memoryShare = Math.max(worst.memoryShare, view.residentRuns().used / view.residentRuns().max)
  })
  let writesBefore = Infinity
  for (let step = 0; step < LOAD_MS / SEGMENT_MS; step += 1) {
    for (const [index, writer] of writers.entries()) {
      const first = (step * runsPerSegment + (index * partitions) / 4) % partitions
      commits.push(yield* Effect.forkChild(commit(writer, commits.length, first - (first % runsPerSegment))))
    }
    yield* TestClock.adjust(SEGMENT_MS)
    const writes = cluster.pageWrites.reduce((sum, count) => sum + count)
    if (step === LOAD_MS / SEGMENT_MS / 2) writesBefore = writes
    if (writes <= writesBefore) continue
    writesBefore = Infinity
    fault()
  }
  yield* inTime(Fiber.joinAll(commits))
  assert.isBelow(worst.commitMs, 1_000)
  assert.isBelow(worst.memoryShare, 0.8)
})

const TARGETS = [
  { partitions: 30_000, batchEveryMs: 1_000 },
  { partitions: 100_000, batchEveryMs: 5_000 }
]

it.effect.each(TARGETS)("a sequencer and its successor flush $partitions partitions without delegates", (target) =>
  Effect.gen(function* () {
    const cluster = yield* startCluster(["east", "west", "north", "south"])
    yield* runLoad(cluster, target, () => cluster.stop(0, "gone"))
    assert.isTrue(cluster.agents.slice(1).some(({ view }) => view.isActing()))
  })
)

it.effect("delegates flush 100,000 partitions, although one of them freezes", () =>
  Effect.gen(function* () {
    const cluster = yield* startCluster(["east", "east", "east", "west", "north"])
    let sequencerWrites: number | undefined
    yield* runLoad(cluster, TARGETS[1]!, () => {
      sequencerWrites = cluster.pageWrites[0]
      cluster.stop(1, "silent")
    })
    assert.equal(sequencerWrites, 0, "the sequencer writes no pages while all delegates work")
    assert.isAbove(cluster.pageWrites[0]!, 0, "the sequencer writes the shares of the frozen agent")
    assert.isAbove(cluster.pageWrites[2]!, 3 * cluster.pageWrites[0]!)
  })
)
