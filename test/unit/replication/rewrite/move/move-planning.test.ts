/**
 * Checks that rewrites follow the placement of their topics, and that a move brings every generation to the new bucket
 * set. The real planners and leaders run on one log state (test/fakes/merging-cluster.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { piecesOf, topicIdsOf } from "#core/log/features/rewrites/format.ts"
import { createLogState, type TopicState } from "#core/log/state/log-state.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"
import { bucketSetOfTopic } from "#core/model/topic-placement.ts"
import { movesOf, topicsStoredIn } from "#replication/rewrite/move/move-progress.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"
import { workersOf } from "#replication/rewrite/work-division.ts"
import { withLimits } from "../../../../support/limits.ts"
import { digest } from "../../../../support/log-digest.ts"
import { MERGE_DELAY_MS, MergingCluster, type MergingOptions } from "../../../../fakes/merging-cluster.ts"
import { scaled, testSeed } from "../../../../support/random-runs.ts"
import { streamOf } from "../../../../simulation/engine/prng.ts"

const FOREVER = [["retention.ms", "-1"]] as const
const PERIOD_MS = MERGE_DELAY_MS * rewriteLimits.mergePeriodDelays

const start = Effect.fnUntraced(function* (options: Partial<MergingOptions> = {}) {
  const cluster = yield* MergingCluster.start({ topics: [2, 2], configs: FOREVER, ...options })
  const [topic, other] = cluster.state.storedTopics() as [TopicState, TopicState]
  return { cluster, topic, other, partition: topic.partitions[0]! }
})

const wait = Effect.fnUntraced(function* (cluster: MergingCluster, ms: number) {
  yield* cluster.plan()
  cluster.nowMs += ms
  yield* TestClock.adjust(ms)
})

/** Writes one segment, and waits for its first merge. With `PERIOD_MS`, the earlier runs get their second merge. */
const writeAndMerge = Effect.fnUntraced(function* (cluster: MergingCluster, waitMs = MERGE_DELAY_MS) {
  yield* cluster.write(1, KiB)
  yield* wait(cluster, waitMs)
  yield* cluster.mergeAll()
})

/** Leaves offset 0 of every partition in generation 2, offset 1 in generation 1, and offset 2 in generation 0. */
const writeAllGenerations = Effect.fnUntraced(function* (cluster: MergingCluster) {
  yield* writeAndMerge(cluster)
  yield* writeAndMerge(cluster, PERIOD_MS)
  yield* cluster.write(1, KiB)
})

const setsOf = (cluster: MergingCluster, topic: TopicState) =>
  Effect.map(Effect.forEach(topic.partitions, cluster.runsOf), (runs) => [
    ...new Set(runs.flat().map(({ segment }) => segment.bucketSet))
  ])

const rangesOf = ({ partitions: [first] }: TopicState) =>
  first!.rewrittenRanges.map(({ generation, nextOffset }) => [generation, nextOffset])

const progressOf = ({ state }: MergingCluster) =>
  movesOf(state).map(({ phase, remainingBytes, totalBytes }) => [phase, remainingBytes / KiB, totalBytes / KiB])

describe("a move", () => {
  it.effect("rewrites every generation, and leaves the other topics alone", () =>
    Effect.gen(function* () {
      const { cluster, topic, other } = yield* start()
      yield* writeAllGenerations(cluster)
      assert.deepEqual(rangesOf(topic), [
        [2, 1],
        [1, 2]
      ])
      cluster.place(topic, "local:west")
      assert.deepEqual(progressOf(cluster), [["copying", 6, 6]])
      yield* cluster.plan()
      yield* cluster.finish()
      assert.deepEqual(progressOf(cluster), [["copying", 4, 6]])
      assert.deepEqual(
        rangesOf(topic),
        [
          [2, 1],
          [1, 3]
        ],
        "the newest records go first"
      )
      yield* cluster.mergeAll()
      assert.deepEqual(progressOf(cluster), [["cleaning", 0, 6]])
      assert.deepEqual([yield* setsOf(cluster, topic), yield* setsOf(cluster, other)], [["local=west"], ["quorum"]])
      assert.deepEqual(rangesOf(topic), [
        [3, 1],
        [2, 2],
        [1, 3]
      ])
    })
  )

  it.effect("keeps a partition at three rewritten ranges, however often it is repeated, and merging continues", () =>
    Effect.gen(function* () {
      const { cluster, topic, partition } = yield* start()
      yield* writeAllGenerations(cluster)
      for (const placement of ["local:west", "local:north", "quorum", "local:east", "async", "local:west"]) {
        cluster.place(topic, placement)
        yield* cluster.mergeAll()
        yield* writeAndMerge(cluster)
        assert.deepEqual(yield* setsOf(cluster, topic), [bucketSetOfTopic(topic.configs)])
        assert.isAtMost(partition.rewrittenRanges.length, 3)
        assert.deepEqual(rangesOf(topic).at(-1), [1, partition.highWatermark])
      }
    })
  )

  it.effect.each([
    ["merging is disabled", { mergeDelayMs: 0 }],
    ["the topic's retention is too short for merging", { configs: [["retention.ms", "1000"]] }]
  ] as const)("completes although %s", ([, options]) =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start(options)
      yield* cluster.write(3, KiB)
      cluster.place(topic, "local:west")
      yield* cluster.mergeAll()
      assert.deepEqual(yield* setsOf(cluster, topic), ["local=west"])
    })
  )

  it.effect("keeps both merges away from its partitions, even while it waits for its source", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start({ topics: [1] })
      cluster.place(topic, "local:west")
      yield* writeAllGenerations(cluster)
      const before = rangesOf(topic)
      cluster.down.add("west")
      cluster.place(topic, "quorum")
      for (let period = 0; period < 2; period++) yield* writeAndMerge(cluster, PERIOD_MS)
      assert.deepEqual(rangesOf(topic), before)
    })
  )

  it.effect("that is reversed copies back only what has left", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start()
      yield* writeAllGenerations(cluster)
      cluster.place(topic, "local:west")
      yield* cluster.plan()
      yield* cluster.finish()
      cluster.place(topic, "quorum")
      assert.deepEqual(progressOf(cluster), [["copying", 2, 2]])
      yield* cluster.mergeAll()
      assert.deepEqual(yield* setsOf(cluster, topic), ["quorum"])
      assert.deepEqual(rangesOf(topic), [[2, 3]])
      assert.deepEqual(movesOf(cluster.state)[0]!.fromSets, ["local=west"])
    })
  )

  it.effect("also takes a segment that an agent commits to the old set after the move", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start({ topics: [2], mergeDelayMs: 0 })
      cluster.place(topic, "local:west")
      assert.isEmpty(progressOf(cluster), "an empty topic has nothing to move")
      cluster.bucketSet = "quorum"
      yield* cluster.write(1, KiB)
      assert.deepEqual([progressOf(cluster), topicsStoredIn(cluster.state, "quorum")], [[["copying", 2, 2]], [topic]])
      yield* cluster.mergeAll()
      assert.deepEqual([yield* setsOf(cluster, topic), topicsStoredIn(cluster.state, "quorum")], [["local=west"], []])
    })
  )

  it.effect("waits for an unavailable source, without keeping other moves from their plans", () =>
    Effect.gen(function* () {
      yield* withLimits({ movePlanBytes: MiB })
      const { cluster, topic, other } = yield* start({ mergeDelayMs: 0 })
      cluster.place(topic, "local:west")
      cluster.place(other, "local:north")
      yield* cluster.write(8, MiB)
      cluster.place(topic, "quorum")
      yield* cluster.plan()
      const stalled = cluster.state.rewrites.open
      assert.lengthOf(stalled, 3, "the plans fill the workers' queues")
      cluster.down.add("west")
      cluster.place(other, "quorum")
      for (yield* cluster.plan(); cluster.state.rewrites.open.length > 3; yield* cluster.plan()) {
        yield* cluster.finish(cluster.state.rewrites.open.slice(3))
      }
      assert.deepEqual([yield* setsOf(cluster, other), cluster.state.rewrites.open], [["quorum"], stalled])
      cluster.down.clear()
      yield* cluster.mergeAll()
      assert.deepEqual(yield* setsOf(cluster, topic), ["quorum"])
    })
  )

  it.effect("pauses while its topic is deleted, and is forgotten when the topic is purged", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start({ topics: [1] })
      const { topicId } = topic
      yield* cluster.write(1, KiB)
      cluster.place(topic, "local:west")
      cluster.submit({ kind: "delete-topic", topicId, mayBeDone: false })
      yield* cluster.mergeAll()
      assert.deepEqual([progressOf(cluster), topicsStoredIn(cluster.state, "quorum")], [[["paused", 1, 1]], [topic]])
      cluster.submit({ kind: "purge-topic", topicId, deletedAtMs: cluster.state.keptTopics.get(topicId)!.deletedAtMs })
      assert.isEmpty(progressOf(cluster))
    })
  )

  it.effect.each([
    [3, [[3, 4]]],
    [4, []]
  ] as const)("omits the offsets below %d if they are deleted while its plan is drafted", ([offset, planned]) =>
    Effect.gen(function* () {
      yield* withLimits({ pieceBytes: 2 * KiB })
      const { cluster, topic } = yield* start({ topics: [1] })
      yield* cluster.write(4, KiB)
      cluster.place(topic, "local:west")
      const starts = [{ topicId: topic.topicId, partition: 0, offset, position: offset * KiB }]
      for (const { tools } of cluster.agents.map(({ context }) => context)) {
        const load = tools.loadStoredRuns
        tools.loadStoredRuns = (wanted) =>
          Effect.tap(load(wanted), (loaded) =>
            Effect.sync(() => loaded.length > 0 && cluster.submit({ kind: "delete-records", starts }))
          )
      }
      yield* cluster.mergeAll()
      const pieces = cluster.planned.flatMap(({ plan }) => piecesOf(plan))
      assert.deepEqual(
        pieces.map(({ baseOffset, nextOffset }) => [baseOffset, nextOffset]),
        planned
      )
    })
  )

  it.effect("cannot be ended while records are misplaced, or on the basis of an outdated check", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start({ topics: [1] })
      const { topicId } = topic
      const changedSeqOf = () => cluster.state.moves.get(topicId)!.changedSeq
      const end = (changedSeq: number) => cluster.submit({ kind: "end-move", topicId, changedSeq })
      yield* cluster.write(1, KiB)
      cluster.place(topic, "local:west")
      const early = changedSeqOf()
      assert.deepEqual(end(early), { result: "outdated" })
      yield* cluster.mergeAll()
      assert.deepEqual([end(early), end(changedSeqOf())], [{ result: "outdated" }, { result: "ended" }])
      assert.isEmpty(progressOf(cluster))
    })
  )
})

describe("a plan whose topic changes its placement", () => {
  const planned = Effect.gen(function* () {
    const started = yield* start({ topics: [1] })
    yield* started.cluster.write(1, KiB)
    yield* wait(started.cluster, MERGE_DELAY_MS)
    yield* started.cluster.plan()
    const [rewrite] = started.cluster.state.rewrites.open
    started.cluster.report(rewrite!)
    const seal = () => started.cluster.submit({ kind: "rewrite", step: { name: "sealed", planId: rewrite!.planId } })
    return { ...started, seal, plan: rewrite!.plan }
  })

  it.effect("can neither be sealed nor be opened again", () =>
    Effect.gen(function* () {
      const { cluster, topic, seal, plan } = yield* planned
      cluster.place(topic, "local:west")
      assert.deepEqual(seal(), { result: "refused" })
      yield* cluster.finish()
      assert.deepEqual([cluster.state.rewrites.open, rangesOf(topic)], [[], []])
      const step = { name: "planned", planId: "1".repeat(32), plan } as const
      assert.deepEqual(cluster.submit({ kind: "rewrite", step }), { result: "refused" })
    })
  )

  it.effect("is swapped if it was already sealed, and its outputs are then moved", () =>
    Effect.gen(function* () {
      const { cluster, topic } = yield* start({ topics: [1], mergeDelayMs: 0 })
      yield* cluster.write(1, KiB)
      cluster.place(topic, "local:west")
      yield* cluster.plan()
      const [rewrite] = cluster.state.rewrites.open
      cluster.report(rewrite!)
      cluster.submit({ kind: "rewrite", step: { name: "sealed", planId: rewrite!.planId } })
      cluster.place(topic, "quorum")
      yield* cluster.finish()
      assert.deepEqual([yield* setsOf(cluster, topic), progressOf(cluster)], [["local=west"], [["copying", 1, 1]]])
      yield* cluster.mergeAll()
      assert.deepEqual(yield* setsOf(cluster, topic), ["quorum"])
    })
  )
})

describe("a topic that is pinned to a region", () => {
  it.effect("is merged twice by agents of that region, in plans of its own", () =>
    Effect.gen(function* () {
      const { cluster, topic, other } = yield* start()
      cluster.place(topic, "local:west")
      yield* writeAllGenerations(cluster)
      assert.deepEqual(rangesOf(topic), [
        [2, 1],
        [1, 2]
      ])
      assert.sameMembers(
        [...new Set(cluster.planned.map(({ plan, by }) => [by.region, plan.bucketSet, topicIdsOf(plan)].join()))],
        [`west,local=west,${topic.topicId}`, `east,quorum,${other.topicId}`]
      )
    })
  )

  it.effect("gets no plan while its bucket is unavailable, and the other topics are merged", () =>
    Effect.gen(function* () {
      const { cluster, topic, other } = yield* start()
      cluster.place(topic, "local:east")
      cluster.down.add("east")
      yield* writeAndMerge(cluster)
      assert.deepEqual([rangesOf(topic), rangesOf(other)], [[], [[1, 1]]])
    })
  )

  it.effect("does not use up the open plans of other topics", () =>
    Effect.gen(function* () {
      yield* withLimits({ mergePlanBytes: MiB, mergeSliceBytesMax: MiB, mergePlanSlicesMax: 1 })
      const { cluster, topic } = yield* start({ topics: [1, 1] })
      cluster.place(topic, "local:east")
      yield* cluster.write(8, MiB)
      yield* cluster.plan()
      const bySet = Map.groupBy(cluster.state.rewrites.open, ({ plan }) => plan.bucketSet)
      assert.deepEqual([bySet.get("local=east")?.length, bySet.get("quorum")?.length], [3, 3])
    })
  )

  it.effect("has no workers while its region has no agents", () =>
    Effect.gen(function* () {
      const { cluster } = yield* start()
      const members = () => cluster.members.filter(({ region }) => region !== "west")
      const context = { directory: { members }, namePrefixes: [] } as never
      assert.deepEqual(
        [workersOf(context, "local=west", "west").length, workersOf(context, "quorum", "west").length],
        [0, 2]
      )
    })
  )
})

it.effect("tracks every misplaced run through random changes, also across a checkpoint, and finally moves it", () =>
  Effect.gen(function* () {
    yield* withLimits({ movePlanBytes: 3 * KiB, misplacedRangesMax: 3 })
    const PLACEMENTS = ["quorum", "local:west", "local:north"]
    const SETS = ["quorum", "local=west", "local=north"]
    for (let history = 0; history < scaled(4); history++) {
      const random = streamOf(testSeed, `moves ${history}`)
      const { cluster, topic, partition } = yield* start({ topics: [1] })
      const { state } = cluster
      for (let step = 0; step < 40; step++) {
        const choice = random.whole(0, 9)
        if (choice < 2) cluster.place(topic, PLACEMENTS[random.whole(0, 2)]!)
        else if (choice < 5) {
          cluster.bucketSet = SETS[random.whole(0, 5)]
          yield* cluster.write(1, KiB)
        } else if (choice < 7) yield* wait(cluster, random.whole(0, 1) * MERGE_DELAY_MS)
        else if (choice < 9) yield* cluster.finish(state.rewrites.open.slice(0, 1))
        else {
          const offset = random.whole(0, partition.highWatermark >> 1)
          cluster.submit({
            kind: "delete-records",
            starts: [{ ...topic, partition: 0, offset, position: offset * KiB }]
          })
        }
        for (const { segment, nextOffset } of yield* cluster.runsOf(partition)) {
          const range = state.moves.misplacedOf(partition).find((each) => each.nextOffset >= nextOffset)
          const known =
            range !== undefined && range.baseOffset < nextOffset ? range.bucketSets : [bucketSetOfTopic(topic.configs)]
          assert.include(known, segment.bucketSet, `history ${history}, step ${step}`)
        }
      }
      const restored = createLogState(0)
      restoreLogState(restored, encodeCheckpoint(state))
      assert.deepEqual([digest(restored), movesOf(restored)], [digest(state), movesOf(state)])
      for (let round = 0; round < 3; round++) {
        yield* cluster.mergeAll()
        yield* wait(cluster, rewriteLimits.rewritePatienceMs)
      }
      assert.deepEqual(yield* setsOf(cluster, topic), [bucketSetOfTopic(topic.configs)], `history ${history}`)
      assert.isEmpty(state.moves.misplacedOf(partition))
    }
  })
)
