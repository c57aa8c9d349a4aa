/**
 * Goal: each batch that the sequencer's rules refuse in a salvage is kept, unchanged, in the buckets of its segment's set.
 * Method: the real command after the loss of the database (salvage-world.ts).
 */
import { Effect } from "effect"
import { assert, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import { MIRROR_CONFIG } from "#core/model/mirror-config.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { type Refusal, REFUSAL_TEXTS, refusedKeyOf } from "#replication/recovery/refused-keys.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { createTopicOf, idOf, TOPIC } from "../../log/log-builders.ts"
import { STARTS } from "../archive/archive-world.ts"
import { produced, sequenced } from "./recovery-world.ts"
import { batchesIn, IN_B3, SalvageWorld } from "./salvage-world.ts"

const OTHER = { topicId: idOf("topic", 2) }

const writeFirstBatch = (w: SalvageWorld) => w.run(w.log.write([sequenced("first", 0, { producerEpoch: 1 })]))

interface Case {
  /** Changes the log before the archive ends. */
  readonly prepare: (w: SalvageWorld) => unknown
  readonly batchOf: (w: SalvageWorld) => ReturnType<typeof produced>
}

it.each<[string, Refusal, Case]>([
  ["an open transaction", "transaction", { prepare: (w) => w.run(w.log.init), batchOf: (w) => w.log.batch("x", 0, 0) }],
  [
    "a transactional producer that only the lost rows knew",
    "transaction",
    { prepare: () => {}, batchOf: (w) => (w.run(w.log.init), w.log.batch("x", 0, 0)) }
  ],
  ["a retry", "duplicate", { prepare: writeFirstBatch, batchOf: () => sequenced("x", 0, { producerEpoch: 1 }) }],
  [
    "a gap in the sequences",
    "sequence",
    { prepare: writeFirstBatch, batchOf: () => sequenced("x", 2, { producerEpoch: 1 }) }
  ],
  ["an earlier epoch", "sequence", { prepare: writeFirstBatch, batchOf: () => sequenced("x", 1) }],
  [
    "a deleted topic",
    "topic",
    {
      prepare: (w) => w.submit({ kind: "delete-topic", topicId: TOPIC, mayBeDone: false }),
      batchOf: () => produced("x")
    }
  ],
  [
    "a mirror topic",
    "mirror",
    { prepare: (w) => w.configure({ [MIRROR_CONFIG]: "old" }), batchOf: () => produced("x") }
  ]
])(
  "the batch of %s is kept with the reason %s, and the rest of its segment is restored",
  (_, reason, { prepare, batchOf }) => {
    const w = new SalvageWorld()
    w.submit(createTopicOf("other", 2))
    prepare(w)
    const refused = batchOf(w.endArchive())
    const key = w.lose([refused, produced("restored", OTHER)])
    assert.include(w.salvage(), `refused: 1 record of orders, because ${REFUSAL_TEXTS[reason]}\nrefused and skipped`)
    assert.deepEqual([w.refused(), w.valuesOf("other")], [[`${reason}: x in b1,b2`], "restored"])
    const [object] = w.objects("b1", refusedKeyOf({ ...parseSegmentKey(key)!, reason })).values()
    assert.deepEqual(batchesIn(object!), [refused.batch])
    assert.notInclude(w.values(), "x")
  }
)

it("a segment has one refused object for each reason", () => {
  const w = new SalvageWorld()
  w.endArchive().lose([sequenced("a", 0), sequenced("b", 0), sequenced("c", 5), sequenced("d", 1), sequenced("e", 6)])
  w.salvage({ without: "b1" })
  assert.deepEqual([w.values(), w.refused()], ["a d", ["duplicate: b in b2,b3", "sequence: c e in b2,b3"]])
})

it.each(["quorum", "local:b2"])(
  "pinned records of a topic with the placement %s are kept in their region",
  (placement) => {
    const w = new SalvageWorld()
    w.submit(createTopicOf("other", 2))
    w.configure({ [PLACEMENT_CONFIG]: placement })
    w.configure({ [PLACEMENT_CONFIG]: "local:b3" }, OTHER.topicId)
    w.endArchive().lose("alone", IN_B3)
    w.lose([produced("shared"), produced("restored", OTHER)], IN_B3)
    w.salvage()
    assert.deepEqual(w.refused(), ["placement: alone in b3", "placement: shared in b3"])
    assert.deepEqual([w.values(), w.valuesOf("other")], ["", "restored"])
    for (const name of ["b1", "b2"]) assert.isEmpty(w.objects(name, "segments/local"))
  }
)

it("a segment from the future is kept, and neither advances the log's time nor stops the others", () => {
  const w = new SalvageWorld().endArchive()
  w.lose("future", { skewMs: 10 * logLimits.segmentAheadMaxMs })
  w.lose("present")
  w.salvage()
  assert.deepEqual([w.values(), w.refused()], ["present", ["time: future in b1,b2"]])
  assert.isAtMost(w.stateOf().timeMs, Math.ceil(w.run(w.log.store.now)))
})

it("the inline records of a transaction are kept, although its pack has the commit marker", () => {
  const w = new SalvageWorld()
  const { init, writeInline, batch, end, pack, readCommitted } = w.log
  w.run(init)
  w.submit(setInlineOf(w.state, "true"))
  w.endArchive()
  w.run(Effect.all([writeInline([batch("a", 0, 0), batch("b", 1, 0)]), end("committed"), pack()]))
  w.salvage()
  assert.deepEqual([w.run(readCommitted()), w.refused()], [["", ""], ["transaction: a b in b1,b2"]])
})

it("no entry refuses a batch that could not be copied", () => {
  const w = new SalvageWorld().endArchive()
  w.lose([sequenced("a", 0), sequenced("b", 5)])
  w.crash()
  const ends = [w.faults.b2, w.faults.b3].map((plan) =>
    plan.add({ keyPrefix: "meridian-refused/", fault: { kind: "storage-full" } })
  )
  assert.include(w.rebuild(), "FAILED")
  for (const end of ends) end()
  assert.include(w.rebuild(), STARTS)
  assert.deepEqual([w.values(), w.refused()], ["a", ["sequence: b in b1,b2"]])
})
