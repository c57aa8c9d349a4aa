/**
 * Goal: a merge folds packed markers and the records between them into one run, and reads a pack with one request.
 * Method: the real planner, input reader and output builder run over index pages and segments in memory.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { inspectSegment } from "#core/segment/segment-inspect.ts"
import { type InputSource, readInputs } from "#replication/rewrite/input-reader.ts"
import { draftFirstMerge } from "#replication/rewrite/merge/first-merge.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import {
  addMarkers,
  addRecords,
  MARKER_BYTES,
  packNow,
  residentRunsOf,
  stateWithProducer
} from "../../../log/features/inline/inline-builders.ts"
import { idOf, NOW_MS, settle, TOPIC } from "../../../log/log-builders.ts"

const TRANSACTIONS = 10

/** Returns two partitions in which markers and records alternate. All runs have left memory. */
const indexedTransactions = () => {
  const state = stateWithProducer()
  const objects = new Map<string, Buffer>()
  for (let count = 0; count < TRANSACTIONS; count += 1) {
    addMarkers(state)
    const { segmentId, bytes } = addRecords(state)
    objects.set(segmentId, bytes)
  }
  const { pack, bytes } = packNow(state)
  objects.set(pack.segmentId, bytes)
  const runs = state.topicById(TOPIC)!.partitions.map(residentRunsOf)
  settle(state, [{ kind: "indexed", throughSeq: state.seq }])
  const reads: Array<string> = []
  const source = {
    log: { state },
    bucketSets: new Map(),
    directory: { self: { region: "east" } },
    counters: { readBytes: { own: 0, any: 0 } },
    memoryBytes: 1e6,
    rate: new TokenBucket(1e9),
    segments: {
      read: ({ segmentId }, { offset, length }) => {
        reads.push(segmentId)
        return Effect.succeed(Buffer.from(objects.get(segmentId)!.subarray(offset, offset + length)))
      }
    }
  } as InputSource
  return { state, runs, source, packReads: () => reads.filter((segmentId) => segmentId === pack.segmentId).length }
}

const planFirstMerge = Effect.fnUntraced(function* ({ state, runs }: ReturnType<typeof indexedTransactions>) {
  const tools = {
    state,
    nowMs: () => NOW_MS,
    plannedOf: () => undefined,
    isMoving: () => false,
    loadStoredRuns: () => Effect.succeed(runs.map((own) => own.map((run) => ({ run, endPosition: 0 }))))
  } as never
  const group = { partitions: state.topicById(TOPIC)!.partitions, isOverdue: true }
  const sizes = { sliceBytes: 1e6, planBytes: 1e6, planRuns: 1e6 }
  const { slices } = (yield* draftFirstMerge(tools, group, sizes, () => assert.fail("a partition is stuck")))!
  return slices.flat().map(({ partition, baseOffset, nextOffset }) => [partition, baseOffset, nextOffset])
})

describe("a merge of records and packed markers", () => {
  it.effect("makes one valid run for each partition, and reads the pack once", () =>
    Effect.gen(function* () {
      const indexed = indexedTransactions()
      const nextOffset = 2 * TRANSACTIONS
      assert.deepEqual(yield* planFirstMerge(indexed), [
        [0, 0, nextOffset],
        [1, 0, nextOffset]
      ])
      const pieces = [0, 1].map((partition) => ({ topicId: TOPIC, partition, baseOffset: 0, nextOffset }))
      const builder = new OutputBuilder({ createdAtMs: NOW_MS }, { segmentId: idOf("segment", 0), pieces } as never)
      const copies = yield* readInputs(indexed.source, [indexed.runs.flat()])
      for (const runs of indexed.runs) {
        for (const run of runs) builder.add(copies.get(run)!.batches, copies.get(run)!.summary)
        builder.endPiece()
      }
      const report = inspectSegment(Buffer.concat(builder.seal(NOW_MS).chunks), { records: false })
      assert.deepEqual(report.problems, [])
      assert.deepEqual(
        report.runs[1]!.batches.flatMap(({ marker }) => marker?.offset ?? []),
        Array.from({ length: TRANSACTIONS }, (_, index) => 2 * index)
      )
      assert.equal(indexed.packReads(), 1)
    })
  )

  it.effect("reads a few markers of each partition with one request, and does not keep the gaps in memory", () =>
    Effect.gen(function* () {
      const { runs, source, packReads } = indexedTransactions()
      const firstMarkers: ReadonlyArray<RunRef> = runs.map(([first]) => first!)
      const copies = yield* readInputs(source, [firstMarkers])
      const [one, two] = firstMarkers.map((run) => copies.get(run)!.batches)
      assert.equal(packReads(), 1)
      assert.equal(two!.byteOffset - one!.byteOffset, MARKER_BYTES)
    })
  )
})
