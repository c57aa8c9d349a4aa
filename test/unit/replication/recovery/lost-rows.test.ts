/**
 * Goal: a database that has lost only the newest rows of its log keeps nothing else that those rows have written, and the
 * features of the remaining rows stay intact. Method: the real command on a cluster without an archive (salvage-world.ts).
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { decodeSegmentList, encodeSegmentList, periodOf } from "#core/log/format/segment-list.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { deleteLists, garbageSetOf, readGarbageIds } from "#replication/garbage-collection/garbage-lists.ts"
import { SUMMARIES } from "#replication/garbage-collection/summaries.ts"
import { requestOf } from "../../log/features/snapshots/snapshot-builders.ts"
import { idOf, TOPIC } from "../../log/log-builders.ts"
import { STARTS } from "../archive/archive-world.ts"
import { produced } from "./recovery-world.ts"
import { lowerLimits, SalvageWorld } from "./salvage-world.ts"

const ALL_LISTS = { shard: 0, bucketSet: "quorum", fromMs: 0, beforeMs: Number.MAX_SAFE_INTEGER, limit: 100 }

const listedIn = (w: SalvageWorld): Array<string> =>
  w
    .run(w.log.store.segmentLists(ALL_LISTS))
    .flatMap(decodeSegmentList)
    .map(({ segmentId }) => segmentId)

/** Recovers with so little memory that all runs but the last ones move to index pages. */
const recoverWithFlushes = (w: SalvageWorld): void => {
  lowerLimits({ residentRunsMax: 1, commandsPerEntry: 1 })
  w.lose("last")
  assert.include(w.recover(), STARTS)
}

it("the incomplete checkpoint of a lost row is deleted", () => {
  const w = new SalvageWorld()
  const place = { shard: 0, seq: 100, chunk: 0 }
  w.run(w.log.store.writeCheckpointChunk({ ...place, chunkCount: 2, body: Buffer.from("lost") }))
  assert.include(w.recover(), STARTS)
  assert.isUndefined(w.run(w.log.store.readCheckpointChunk(place)))
})

it("the index pages of lost rows do not displace those of old or recreated partitions", () => {
  const w = new SalvageWorld()
  w.write("a")
  const page = { topicId: TOPIC, baseOffset: 0, nextOffset: 1, maxTimestampMs: 5, page: Buffer.of(1) }
  w.run(w.log.store.writeIndexPages([0, 2].map((partition) => ({ ...page, partition }))))
  w.lose([produced("b"), produced("new", { partition: 2 })])
  recoverWithFlushes(w)
  assert.deepEqual([w.values(), w.valuesOf("orders", 2)], ["a b last", "new"])
})

it("the segment lists of lost rows do not displace those of restored segments", () => {
  const w = new SalvageWorld()
  const { segmentId, createdAtMs } = parseSegmentKey(w.lose("a"))!
  const place = { shard: 0, bucketSet: "quorum", periodMs: periodOf(createdAtMs) }
  const lost = [{ segmentId: idOf("segment", 1), createdAtMs, segmentBytes: 100 }]
  for (let throughSeq = w.state.seq + 1; throughSeq < 60; throughSeq += 1)
    w.run(w.log.store.writeSegmentLists([encodeSegmentList({ ...place, throughSeq }, lost)]))
  recoverWithFlushes(w)
  assert.include(listedIn(w), segmentId)
})

it("a segment that only lost rows had made garbage is listed again, so that the scrub checks it", () => {
  const w = new SalvageWorld()
  const { store } = w.log
  w.write("a")
  w.flushIndex()
  const [list] = w.run(store.segmentLists(ALL_LISTS)).filter(({ segmentCount }) => segmentCount > 0)
  const [live] = decodeSegmentList(list!)
  const dead = { ...live!, segmentId: idOf("segment", 1) }
  const garbage = { ...list!, bucketSet: garbageSetOf("quorum"), throughSeq: w.state.timeMs + 1_000_000 }
  w.run(
    Effect.andThen(store.writeSegmentLists([encodeSegmentList(garbage, [dead, live!])]), deleteLists(store, [list!]))
  )
  assert.include(w.recover(), STARTS)
  assert.include(listedIn(w), live!.segmentId)
  assert.deepEqual([...w.run(readGarbageIds(store, ALL_LISTS))], [dead.segmentId])
})

it("the summaries of garbage collection are deleted, because they may describe lost rows", () => {
  const w = new SalvageWorld()
  const key = { shard: 0, bucketSet: SUMMARIES, periodMs: 0, throughSeq: 1 }
  w.run(w.log.store.writeSegmentLists([{ ...key, segmentCount: 1, list: Buffer.from("summary") }]))
  assert.include(w.recover(), STARTS)
  assert.isEmpty(w.run(w.log.store.segmentLists({ ...ALL_LISTS, bucketSet: SUMMARIES })))
})

it("a taken snapshot is kept, and a pending one does not include the salvaged records", () => {
  const w = new SalvageWorld()
  w.submit(requestOf("taken"))
  w.write("a")
  w.submit(requestOf("pending"))
  assert.equal(w.state.snapshots.pending.name, "pending")
  w.lose("later")
  assert.include(w.recover(), "restored: 1 record")
  assert.deepEqual(
    w.stateOf().snapshots.taken.map(({ name, topics }) => `${name} ends at ${topics[0].endOffsets[0]}`),
    ["taken ends at 0", "pending ends at 1"]
  )
})

it.each([5, 6, 7])(
  "a `latest` share group that a log of level %i lacks skips no job, until the risk has passed",
  (formatLevel) => {
    const w = new SalvageWorld({ formatLevel })
    w.write("job")
    w.lose("restored job")
    assert.include(w.recover(), STARTS)
    const endOffset = w.stateOf().topicById(TOPIC)!.partitions[0]!.highWatermark
    const expiryMs = shareLogLimits.lostStartsMs + 2 * shareLogLimits.lostStartsMarginMs
    assert.deepEqual([w.findShareStart(), w.findShareStart(expiryMs)], [0, endOffset])
  }
)

it("the same backup gives out other producer ids when it is recovered again", () => {
  const w = new SalvageWorld()
  const restoreBackup = w.log.snapshot()
  const ids = [1, 2].map(() => {
    restoreBackup()
    assert.include(w.recover(), STARTS)
    return w.stateOf().nextProducerId
  })
  assert.isAbove(Math.abs(ids[0]! - ids[1]!), 1_000)
})

it("a backup that is older than the delay of garbage collection gets a warning", () => {
  const w = new SalvageWorld()
  w.write("a")
  const warns = (freeDelayMs: number) =>
    w.recover({ accept: false, freeDelayMs }).includes("garbage collection may have deleted")
  assert.deepEqual([warns(1e9), warns(1_000)], [false, true])
})
