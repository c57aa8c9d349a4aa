/** Goal: a committed transaction survives the loss of a region, even if its batch there was deleted before a move. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { createTopicOf, idOf } from "../../log/log-builders.ts"
import { makeTransactionWorld } from "./transaction-world.ts"

const topicId = idOf("topic", 2)
const WITHOUT_B2 = { accept: true, unavailable: ["b2"] }

/** The backup has `logs` pinned to b2. A transaction has since written to `orders`. */
const makeWorld = Effect.gen(function* () {
  const w = yield* makeTransactionWorld(2)
  const pinned = [[PLACEMENT_CONFIG, "local:b2"]] as const
  yield* Effect.andThen(w.init, w.submit({ kind: "raise-format", level: 6 }))
  yield* Effect.andThen(w.submit({ ...createTopicOf("logs", 2, 1), configs: pinned }), w.takeBackup)
  yield* w.write([w.batch("payment", 0, 0)])
  const unpin = w.submit({ kind: "configure", resource: { type: "topic", name: topicId }, before: pinned, after: [] })
  return { ...w, unpin }
})

it.live("a transaction stays committed if its pinned batch was deleted before the topic left the lost region", () =>
  Effect.gen(function* () {
    const w = yield* makeWorld
    yield* w.write([w.batch("log", 0, 0, { topicId })], { bucketSet: "local=b2", holders: ["b2"] })
    yield* w.submit({ kind: "delete-records", starts: [{ topicId, partition: 0, offset: 1, position: 0 }] })
    yield* Effect.andThen(w.unpin, w.flushLostIndex)
    yield* Effect.andThen(w.end("committed"), w.pack())
    assert.match(yield* w.recover(WITHOUT_B2), /stays committed, but loses records in logs\/0[^]*FAILED.*--accept-gaps/)
    yield* w.recover({ ...WITHOUT_B2, acceptGaps: true })
    assert.deepEqual(yield* w.readCommitted(), ["payment", ""])
  })
)

it.live("a transaction is aborted if its batch from after the topic left the lost region is damaged", () =>
  Effect.gen(function* () {
    const w = yield* makeWorld
    yield* w.unpin
    const key = yield* w.write([w.batch("log", 0, 0, { topicId })])
    for (const { store } of w.buckets) yield* store.replace(key, [Buffer.from("damaged")])
    yield* Effect.andThen(w.end("committed"), w.pack())
    assert.include(yield* w.recover({ ...WITHOUT_B2, acceptGaps: true }), "is aborted: its records in logs/0")
    assert.deepEqual(yield* w.readCommitted(), ["", ""])
  })
)
