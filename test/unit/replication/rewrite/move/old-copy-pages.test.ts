/** Goal: a move stores its old runs once, and the search finds all of them, however many pages they need. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { logLimits } from "#core/log/limits.ts"
import { oldCopyPageKeysOf } from "#core/log/state/generations.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { readOldRuns, storeRuns } from "#replication/rewrite/move/old-copy-pages.ts"
import { batchOf, commitOf, runOf, settle, stateWithTopic, TOPIC } from "../../../log/log-builders.ts"

it.effect("reads every page within the lost run", () =>
  Effect.gen(function* () {
    const [store, state, runCount] = [yield* MemoryMetadata.make, stateWithTopic(), logLimits.indexPageRuns + 10]
    for (let segment = 1; segment <= runCount; segment++) settle(state, [commitOf(segment, [runOf([batchOf()])])])
    const partition = state.topicById(TOPIC)!.partitions[0]!
    const runs = { ...oldCopyPageKeysOf(TOPIC, 0)[0]!, position: 0, runCount, run: (at: number) => partition.run(at) }
    yield* writePages(
      store,
      Array.from({ length: runCount }, (_, first) => encodeIndexPage(runs, first, 1).page)
    )
    const found = yield* readOldRuns(store, partition, { baseOffset: 0, nextOffset: partition.highWatermark })
    assert.lengthOf(found, runCount)
  })
)

it.effect("a move takes no second key if retention has removed its first run since an earlier attempt", () =>
  Effect.gen(function* () {
    const [store, state] = [yield* MemoryMetadata.make, stateWithTopic()]
    for (const segment of [1, 2, 3]) settle(state, [commitOf(segment, [runOf([batchOf()])])])
    const [partition] = state.topicById(TOPIC).partitions
    const runs = [0, 1, 2].map((index) => partition.run(index))
    const keys = oldCopyPageKeysOf(TOPIC, 0)
    for (const first of [0, 0, 1]) yield* storeRuns(store, [{ keys, runs: runs.slice(first) }])
    const retained = { baseOffset: runs[1].baseOffset, nextOffset: partition.highWatermark }
    assert.deepEqual(yield* readOldRuns(store, partition, retained), runs.slice(1))
  })
)

it.effect("a fifth move of some offsets keeps the only old runs of their neighbors", () =>
  Effect.gen(function* () {
    const [store, state] = [yield* MemoryMetadata.make, stateWithTopic()]
    for (const segment of [1, 2, 3, 4, 5, 6, 7, 8]) settle(state, [commitOf(segment, [runOf([batchOf()])])])
    const [partition] = state.topicById(TOPIC).partitions
    const runs = [0, 1, 2, 3].map((index) => partition.run(index))
    const keys = oldCopyPageKeysOf(TOPIC, 0)
    for (const page of [runs.slice(0, 2), runs.slice(2)]) yield* storeRuns(store, [{ keys, runs: page }])
    const middle = { baseOffset: runs[1].baseOffset, nextOffset: runs[2].nextOffset }
    const later = [4, 5, 6, 7].map((index) => ({ ...partition.run(index), ...middle }))
    for (const run of later) yield* storeRuns(store, [{ keys, runs: [run] }])
    const found = yield* readOldRuns(store, partition, { baseOffset: 0, nextOffset: runs[3].nextOffset })
    assert.sameDeepMembers([...found], [runs[0], ...later, runs[3]])
  })
)
