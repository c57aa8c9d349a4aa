/** Goal: the search for old copies finds all runs of a lost run, however many pages they need. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { encodeIndexPage } from "#core/log/checkpoint/index-page.ts"
import { logLimits } from "#core/log/limits.ts"
import { oldCopyPageKeysOf } from "#core/log/state/generations.ts"
import { writePages } from "#core/log/tail/bulk-pages.ts"
import { readOldRuns } from "#replication/move/old-copy-pages.ts"
import { batchOf, commitOf, runOf, settle, stateWithTopic, TOPIC } from "../../log/log-builders.ts"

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
