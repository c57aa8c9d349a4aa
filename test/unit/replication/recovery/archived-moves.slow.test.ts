/**
 * Goal: with the archive, a topic that has left a region keeps its whole history if that region is lost with the database.
 * Method: the real archiver and rebuild (../archive/archive-world.ts). The base is older than the topic's pin, and the
 * test takes the steps of the move itself.
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { outputIdOf, type RewriteStep } from "#core/log/features/rewrites/format.ts"
import { PLACEMENT_CONFIG, QUORUM_SET } from "#core/model/topic-placement.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { OutputBuilder } from "#replication/rewrite/output-builder.ts"
import { pagesOfRewrite, writeVerifiedPages } from "#replication/rewrite/swap-pages.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { ArchiveWorld, STARTS } from "../archive/archive-world.ts"
import { produced } from "./recovery-world.ts"

const place = (w: ArchiveWorld, placement: string): void => {
  const before = [...w.state.topicById(TOPIC).configs]
  const resource = { type: "topic", name: TOPIC } as const
  w.submit({ kind: "configure", resource, before, after: [[PLACEMENT_CONFIG, placement]] })
  w.pass(2_000)
}

/** Rewrites the first partition into all buckets or into one region, but does not seal the plan. */
const writeMove = Effect.fnUntraced(function* ({ log, state }: ArchiveWorld, region?: string) {
  const bucketSet = region === undefined ? QUORUM_SET : `local=${region}`
  const partition = state.topicById(TOPIC).partitions[0]
  const runs = yield* log.readRuns(partition)
  const batches = Buffer.concat(yield* log.readBatches(partition))
  const range = {
    baseOffset: 0,
    nextOffset: runs.at(-1)!.nextOffset,
    inputBytes: batches.length,
    position: batches.length
  }
  const [planId, segmentId] = [idOf("segment", 1), outputIdOf(idOf("segment", 2))]
  const output = { segmentId, pieces: [{ topicId: TOPIC, partition: 0, generation: 1, ...range }] }
  const plan = { kind: "move", createdAtMs: log.backup.nowMs, bucketSet, parameters: [], outputs: [output] }
  const builder = new OutputBuilder(plan, output)
  builder.add(batches)
  builder.endPiece()
  const { chunks, written } = builder.seal(plan.createdAtMs)
  const take = (step: RewriteStep) => log.submit({ kind: "rewrite", step })
  yield* take({ name: "planned", planId, plan })
  for (const { name, store } of log.buckets.filter((bucket) => region === undefined || bucket.name === region)) {
    yield* store.put(segmentKey({ ...plan, segmentId }), chunks)
    yield* take({ name: "written", planId, bucket: name, outputs: [written] })
  }
  return planId
})

const sealMove = (w: ArchiveWorld, region?: string) =>
  Effect.tap(writeMove(w, region), (planId) => w.log.submit({ kind: "rewrite", step: { name: "sealed", planId } }))

const move = Effect.fnUntraced(function* (w: ArchiveWorld) {
  const planId = yield* sealMove(w)
  yield* writeVerifiedPages(w.log.store, pagesOfRewrite(w.state, w.state.rewrites.open[0]))
  yield* w.log.submit({ kind: "rewrite", step: { name: "swapped", planId } })
})

it("a rebuild leaves a sealed move to the agents, with its records readable", () => {
  const w = new ArchiveWorld()
  w.start()
  w.write("a")
  place(w, "local:b2")
  w.flushIndex()
  w.run(sealMove(w, "b2"))
  w.pass(2 * archiveLimits.trickleIntervalMs)
  w.crash()
  assert.include(w.rebuild(), STARTS)
  assert.deepEqual([w.stateOf().rewrites.open, w.values()], [w.state.rewrites.open, "a"])
  assert.lengthOf(w.state.rewrites.open, 1)
})

it("a rebuild has all moved records without the region that they have left", () => {
  const w = new ArchiveWorld()
  w.start()
  place(w, "local:b2")
  const pinned = ["a", "b"].map((value) =>
    w.run(w.log.write([produced(value)], { bucketSet: "local=b2", holders: ["b2"] }))
  )
  place(w, "quorum")
  w.flushIndex()
  w.run(move(w))
  w.write("c")
  w.crash()
  for (const key of pinned) w.set(key, undefined)
  assert.include(w.rebuild({ without: "b2" }), STARTS)
  assert.deepEqual(w.run(w.log.read()), ["0 a", "1 b", "2 c"])
  assert.equal(w.stateOf().topicById(TOPIC).configs.get(PLACEMENT_CONFIG), "quorum")
})

it("a rebuild drops a plan that the archive has not sealed, whose outputs may have been deleted", () => {
  const w = new ArchiveWorld()
  const agent = w.start()
  w.write("a")
  place(w, "local:b2")
  w.flushIndex()
  w.run(writeMove(w, "b2"))
  w.pass(2 * archiveLimits.trickleIntervalMs)
  agent.process.kill()
  assert.lengthOf(w.state.rewrites.open, 1)
  w.crash()
  assert.include(w.rebuild(), STARTS)
  assert.deepEqual([w.stateOf().rewrites.open, w.values()], [[], "a"])
})
