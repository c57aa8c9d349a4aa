/**
 * Goal: merge plans read large ranges, write long runs, keep all workers busy, and never block each other for good.
 * Method: the real planners and leaders run on one log state (test/fakes/merging-cluster.ts), and the tests count.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { piecesOf, type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { frontierOf } from "#core/log/state/generations.ts"
import { deletePagesBefore } from "#core/log/tail/bulk-pages.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { mergeBacklogBytes } from "#replication/rewrite/merge/merge-backlog.ts"
import { groupsOf } from "#replication/rewrite/merge/merge-sizes.ts"
import { rangesOf } from "#replication/rewrite/input-reader.ts"
import { slicesOf } from "#replication/rewrite/rewrite-worker.ts"
import { loadCheckedInputs } from "#replication/rewrite/stored-runs.ts"
import { rewritersOf, workerAmong } from "#replication/rewrite/work-division.ts"
import { withLimits } from "../../../../support/limits.ts"
import { MERGE_DELAY_MS, MergingCluster } from "../../../../fakes/merging-cluster.ts"
import { memberOf } from "../../../../samples/profiles.ts"

const bytesOf = (plan: RewritePlan): number => piecesOf(plan).reduce((sum, { inputBytes }) => sum + inputBytes, 0)

const generationOf = (plan: RewritePlan): number => piecesOf(plan)[0]!.generation

const backlogOf = ({ state }: MergingCluster): number => mergeBacklogBytes(state, MERGE_DELAY_MS)

/** Returns the number of GETs of a worker with this much memory, for each of its slices. */
const readsOf = Effect.fnUntraced(function* (cluster: MergingCluster, plan: RewritePlan, memoryBytes: number) {
  const inputs = yield* loadCheckedInputs(cluster.agents[0]!.context.tools, piecesOf(plan))
  return slicesOf(plan.outputs, inputs, memoryBytes).map(
    (slice) => rangesOf(slice.flatMap(({ pieces }) => pieces.flatMap((piece) => inputs.get(piece)!))).length
  )
})

describe("the first merge", () => {
  it.effect("reads each segment once, also across slices and across topics whose names have another order", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [2, 2, 2, 2] })
      yield* cluster.write(256, 128 * KiB)
      yield* cluster.plan()
      const [{ plan }] = cluster.planned
      assert.deepEqual([cluster.planned.length, bytesOf(plan)], [1, 256 * MiB])
      assert.deepEqual(yield* readsOf(cluster, plan, 64 * MiB), [64, 64, 64, 64])
      // A worker with less memory than the planner assumed makes more requests, but stays within its memory.
      assert.lengthOf(yield* readsOf(cluster, plan, 32 * MiB), 8)
    })
  )

  it.effect("keeps a plan within its limit even if one log entry has committed more", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [1], rewriteBytesPerSecond: 8 * MiB })
      yield* cluster.write(48, 4 * MiB, 48)
      yield* cluster.mergeAll()
      assert.deepEqual(
        cluster.planned.map(({ plan }) => bytesOf(plan) / MiB),
        [64, 64, 64]
      )
    })
  )

  it.effect("leaves a small remainder until it is overdue", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [8] })
      yield* cluster.write(70, 128 * KiB)
      yield* cluster.mergeAll()
      assert.equal(backlogOf(cluster), 6 * MiB)
      yield* TestClock.adjust(MERGE_DELAY_MS)
      yield* cluster.mergeAll()
      assert.equal(backlogOf(cluster), 0)
    })
  )

  it.effect("leaves a compacted topic to compaction until it is overdue", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [8], configs: [["cleanup.policy", "compact"]] })
      yield* cluster.write(128, 128 * KiB)
      yield* cluster.mergeAll()
      assert.isEmpty(cluster.planned)
      yield* TestClock.adjust(MERGE_DELAY_MS)
      yield* cluster.mergeAll()
      assert.equal(backlogOf(cluster), 0)
    })
  )

  it.effect("plans and swaps a thousand partitions with a few statements", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [1_000] })
      yield* cluster.write(8, 8 * KiB + 200)
      yield* cluster.plan()
      yield* cluster.finish()
      assert.equal(spansOf(cluster.planned[0]!.plan).size, 1_000)
      assert.isAtMost(cluster.pageReads, 3)
    })
  )

  it.effect("isolates a partition whose plans are always dropped, and merges all others", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start({ topics: [16] })
      yield* cluster.write(4, KiB)
      for (let round = 0; round < 12; round++) {
        yield* cluster.plan()
        for (const { planId, plan } of cluster.state.rewrites.open) {
          if (!piecesOf(plan).some(({ partition }) => partition === 5)) continue
          cluster.submit({ kind: "rewrite", step: { name: "dropped", planId } })
        }
        yield* cluster.finish()
        yield* cluster.plan()
        yield* TestClock.adjust(MERGE_DELAY_MS)
      }
      const unmerged = cluster.partitions.filter((partition) => frontierOf(partition, 1) === 0)
      assert.deepEqual(
        unmerged.map(({ partition }) => partition),
        [5]
      )
    })
  )
})

describe("a partition that cannot be merged", () => {
  const options = { topics: [4], configs: [["retention.ms", "-1"]] as const }
  const frontiersOf = (cluster: MergingCluster, generation: number) =>
    cluster.partitions.map((partition) => frontierOf(partition, generation))

  const writeAndMerge = Effect.fnUntraced(function* (cluster: MergingCluster, waitMs = MERGE_DELAY_MS) {
    yield* cluster.write(1, KiB)
    yield* cluster.mergeAll()
    cluster.nowMs += waitMs
    yield* TestClock.adjust(waitMs)
    yield* cluster.mergeAll()
  })

  it.effect("does not keep its neighbours overdue if its index page is missing", () =>
    Effect.gen(function* () {
      const cluster = yield* MergingCluster.start(options)
      yield* cluster.write(1, KiB)
      const { topicId } = cluster.partitions[0]!.topic
      yield* deletePagesBefore(cluster.store, [{ topicId, partition: 0, offset: 1 }])
      yield* writeAndMerge(cluster)
      assert.deepEqual(frontiersOf(cluster, 1), [0, 2, 2, 2])
      for (let round = 0; round < 3; round++) yield* writeAndMerge(cluster, MERGE_DELAY_MS / 10)
      assert.lengthOf(cluster.planned, 1)
    })
  )
})

describe("the groups of the first merge", () => {
  const sizesOf = (weights: ReadonlyArray<number>, sliceBytes: number): ReadonlyArray<number> => {
    const members = weights.map((weight) => ({ weight, groupMax: 2_048 }))
    // These partitions are one of five ranges, and segments have 8 MiB.
    const readShare = (8 * MiB) / (5 * weights.reduce((sum, weight) => sum + weight))
    const sizes = { sliceBytes, planBytes: 4 * sliceBytes, planRuns: 1 }
    return groupsOf(members, { ...sizes, readShare }).map(({ length }) => length)
  }
  const even = Array.from({ length: 2_048 }, () => 1_000)

  it("are small enough to need no second merge, as long as the reads stay large", () => {
    assert.deepEqual(sizesOf(even, 1_024 * MiB), [512, 512, 512, 512])
    assert.deepEqual(sizesOf(even, 64 * MiB), [512, 512, 512, 512])
  })

  it("keep their boundaries while the load fluctuates", () => {
    const noisy = even.map((weight, index) => weight + ((index * 7_919) % 400))
    assert.deepEqual(sizesOf(noisy, 1_024 * MiB), sizesOf(even, 1_024 * MiB))
  })

  it("do not count idle partitions", () => {
    const sparse = even.map((weight, index) => (index % 16 === 0 ? weight : 0))
    assert.deepEqual(sizesOf(sparse, 1_024 * MiB), [128])
  })
})

describe("the second merge", () => {
  /** Writes, and finishes only the oldest plan of each round, so that the first merge always has an open plan. */
  const keepBusy = Effect.fnUntraced(function* (cluster: MergingCluster, rounds: number) {
    for (let round = 0; round < rounds; round++) {
      yield* cluster.write(4, 64 * KiB)
      yield* cluster.plan()
      yield* cluster.finish(cluster.state.rewrites.open.slice(0, -1))
    }
  })
  const SMALL = { mergePlanBytes: MiB, mergeSliceBytesMax: MiB, mergeSecondBytes: 2 * MiB, mergePeriodDelays: 1e9 }
  const options = { topics: [4], configs: [["retention.ms", "-1"]] as const, agentsPerRegion: 2 }

  it.effect("rewrites small runs while the first merge never rests, long before the period ends", () =>
    Effect.gen(function* () {
      yield* withLimits(SMALL)
      const cluster = yield* MergingCluster.start(options)
      yield* keepBusy(cluster, 40)
      for (const partition of cluster.partitions) {
        assert.isAbove(frontierOf(partition, 2), 60)
        assert.isAbove(frontierOf(partition, 1), 120)
      }
      assert.isTrue(cluster.planned.every(({ plan }) => plan.joined === undefined))
    })
  )

  it.effect("drafts several joins from one read of the index", () =>
    Effect.gen(function* () {
      yield* withLimits({
        ...SMALL,
        mergeSmallRunBytes: KiB,
        indexPageRuns: 8,
        mergeJoinRunsMax: 8,
        mergeSecondBytes: 1
      })
      const cluster = yield* MergingCluster.start({ ...options, agentsPerRegion: 1 })
      yield* cluster.write(32, 64 * KiB)
      while (frontierOf(cluster.partitions[0]!, 1) < 32) yield* Effect.andThen(cluster.plan(), () => cluster.finish())
      yield* cluster.plan()
      // One worker has room for three plans, so only one draft can have produced four.
      assert.lengthOf(cluster.state.rewrites.open, 4)
    })
  )

  it.effect("joins large runs as soon as they fill an index page, and copies nothing", () =>
    Effect.gen(function* () {
      yield* withLimits({ ...SMALL, mergeSmallRunBytes: KiB, indexPageRuns: 8 })
      const cluster = yield* MergingCluster.start(options)
      yield* keepBusy(cluster, 30)
      const second = cluster.planned.filter(({ plan }) => generationOf(plan) === 2)
      assert.isAbove(second.length, 3)
      for (const { plan } of second) assert.isTrue(plan.joined!.every(({ runs }) => runs.length === 8))
    })
  )
})

describe("the leaders of rewrites", () => {
  it.effect("are the agents near the database except the sequencer, and divide the partitions", () =>
    Effect.gen(function* () {
      yield* withLimits({ mergePlanPartitionsMax: 4 })
      const cluster = yield* MergingCluster.start({ topics: [64], agentsPerRegion: 4 })
      yield* cluster.write(1, KiB)
      yield* cluster.plan()
      yield* TestClock.adjust(MERGE_DELAY_MS)
      yield* cluster.mergeAll()
      assert.sameMembers([...new Set(cluster.planned.map(({ by }) => by.nodeId))], [1, 2, 3])
      assert.deepEqual([cluster.planned.length, backlogOf(cluster)], [16, 0])
    })
  )

  it.effect("open two plans for each worker, and give the workers of every region about equal queues", () =>
    Effect.gen(function* () {
      yield* withLimits({ mergePlanBytes: MiB, mergeSliceBytesMax: MiB, mergePlanSlicesMax: 1 })
      const cluster = yield* MergingCluster.start({ topics: [1], agentsPerRegion: 12 })
      yield* cluster.write(40, MiB)
      yield* cluster.plan()
      assert.lengthOf(cluster.planned, 25)
      for (const region of ["east", "west", "north"]) {
        const rewriters = rewritersOf(cluster.agents[0]!.context, region)
        const queues = Map.groupBy(cluster.planned, ({ planId, plan }) => workerAmong(rewriters, planId, plan))
        assert.isAtLeast(queues.size, 11)
        assert.isAtMost(Math.max(...queues.values().map(({ length }) => length)), 3)
      }
    })
  )

  it.effect("prefer the agents that rewrite.agents names to the background role", () =>
    Effect.sync(() => {
      const members = [
        memberOf(1, "east", ["serve"]),
        memberOf(2, "east", ["background"]),
        memberOf(3, "west", ["serve"])
      ]
      const namesOf = (namePrefixes: ReadonlyArray<string>, region: string) =>
        rewritersOf({ directory: { members: () => members } as never, namePrefixes }, region).map(({ name }) => name)
      assert.deepEqual(
        [namesOf([], "east"), namesOf(["a1"], "east"), namesOf(["a1"], "west")],
        [["a2"], ["a1"], ["a3"]]
      )
    })
  )
})
