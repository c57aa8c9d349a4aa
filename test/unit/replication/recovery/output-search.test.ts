/**
 * Goal: a recovery reads of merged and compacted segments only what it needs.
 * Method: outputs with a large run for each of two partitions, in a bucket that counts the bytes that it gives.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { make as makeMemoryBucket } from "#backends/object/memory.ts"
import { type PlannedOutput } from "#core/log/features/rewrites/format.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { AT_BASE_OFFSET, writeInt64 } from "#core/records/batch-header.ts"
import { SEGMENT_TAIL_BYTES } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import {
  type LocatedRun,
  type OutputSearch,
  readCoveringRuns,
  readEndOffset,
  searchOutputs
} from "#replication/recovery/later-outputs.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"

const OUTPUTS = 10
const RUN_BYTES = 200_000
const KEY = partitionKeyOf({ topicId: TOPIC, partition: 0 })

/** Output n has the offsets from 10 n on, of which compaction has left the last. */
const searched = Effect.gen(function* () {
  const bucket = makeMemoryBucket({ bucket: "b1" })
  const outputs = Array.from({ length: OUTPUTS }, (_, n) => ({
    segmentId: idOf("segment", n),
    createdAtMs: n,
    bucketSet: "quorum"
  }))
  for (const [n, address] of outputs.entries()) {
    const pieces = [0, 1].map((partition) => ({
      topicId: TOPIC,
      partition,
      baseOffset: 10 * n,
      nextOffset: 10 * n + 10
    }))
    const builder = new OutputBuilder(address, { segmentId: address.segmentId, pieces } as never as PlannedOutput)
    for (const { nextOffset } of pieces) {
      const batch = buildBatch({ records: [{ key: null, value: Buffer.alloc(RUN_BYTES) }], timestampMs: 5 })
      writeInt64(batch, nextOffset - 1, AT_BASE_OFFSET)
      builder.add(batch)
      builder.endPiece()
    }
    yield* bucket.put(segmentKey(address), builder.seal(0).chunks)
  }
  let given = 0
  const get: ObjectStore["get"] = (key, range) =>
    Effect.tap(bucket.get(key, range), ({ bytes }) => Effect.sync(() => void (given += bytes.length)))
  const buckets = [{ name: "b1", region: "r1", zone: "z", store: { ...bucket, get } }]
  const search: OutputSearch = { buckets, report: () => Effect.void, read: new Map() }
  const located: Array<LocatedRun> = []
  yield* searchOutputs(search, outputs.toReversed(), {
    isWanted: (key) => key === KEY,
    take: (runs) =>
      Effect.as(
        Effect.sync(() => located.push(...runs.get(KEY)!)),
        "more"
      )
  })
  return { search, located, runsRead: () => Math.floor((given - OUTPUTS * SEGMENT_TAIL_BYTES) / RUN_BYTES) }
})

describe("the search of outputs", () => {
  it.effect("reads the run that holds an offset, and at most a neighbour", () =>
    Effect.gen(function* () {
      const { search, located, runsRead } = yield* searched
      assert.strictEqual(runsRead(), 0)
      const runs = yield* readCoveringRuns(search, located, [{ baseOffset: 42, nextOffset: 43 }])
      assert.lengthOf(runs, 1)
      assert.deepInclude(runs[0], { baseOffset: 40, nextOffset: 50, isCompacted: true })
      assert.isAtMost(runsRead(), 2)
    })
  )

  it.effect("finds the end of a partition by its last run", () =>
    Effect.gen(function* () {
      const { search, located, runsRead } = yield* searched
      assert.strictEqual(yield* readEndOffset(search, located, 5), 10 * OUTPUTS)
      assert.strictEqual(runsRead(), 1)
    })
  )
})
