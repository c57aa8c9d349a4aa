/**
 * Goal: a recovery restores the records of packs that the backup lacks, once each and in order with the segments and the
 * markers around them. Method: the real command on a database and buckets in memory (transaction-world.ts).
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { withLimits } from "../../../support/limits.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { produced, sequenced } from "./recovery-world.ts"
import { makeTransactionWorld } from "./transaction-world.ts"

const ACCEPT = { accept: true }

const test = (title: string, script: (w) => Generator<any, void, any>) =>
  it.live(title, () =>
    Effect.gen(function* () {
      const w = yield* makeTransactionWorld(2)
      yield* w.init
      yield* w.submit(setInlineOf(w.backup.state, "true"))
      const inline = (...values) => Effect.forEach(values, (value) => w.writeInline([produced(value)]))
      const values = Effect.map(w.read(), (records) => records.map((text) => text.split(" ")[1]).join(" "))
      yield* script({ ...w, inline, values })
    })
  )

describe("a recovery of inline records", () => {
  test("restores those after the backup, although nothing else is lost, and repeats none", function* (w) {
    yield* Effect.all([w.inline("packed"), w.pack(), w.inline("unpacked"), w.takeBackup, w.inline("lost", "lost")])
    yield* Effect.all([w.pack({ isLost: true }), w.inline("late"), w.pack(), w.inline("never-packed")])
    assert.match(yield* w.recover({}), /the packs hold 3 inline commits[^]*3 records can come back/)
    assert.include(yield* w.recover(ACCEPT), "3 records are back")
    assert.equal(yield* w.values, "packed unpacked lost lost late")
    assert.equal((yield* w.state).unpacked.byteLength, 0)
    assert.notInclude(yield* w.recover(ACCEPT), "inline commits")
  })

  for (const [age, freeDelayMs] of [
    ["a recent", 1e9],
    ["an old", 0]
  ] as const) {
    test(`writes a pack that was deferred in ${age} backup`, function* (w) {
      yield* Effect.all([w.inline("deferred"), w.pack({ isDeferred: true })])
      yield* Effect.all([w.takeBackup, w.write([produced("later")])])
      yield* w.recover({ ...ACCEPT, acceptGaps: true, freeDelayMs })
      assert.equal(yield* w.values, "deferred later")
      assert.isEmpty((yield* w.state).unpacked.deferred)
    })
  }

  test("keeps them in order with segments, also if their pack is much later", function* (w) {
    yield* withLimits({ recoverySegmentsAtOnce: 2 })
    yield* w.takeBackup
    yield* Effect.all([w.inline("a", "b", "c"), w.write([produced("D")]), w.inline("e"), w.pack()])
    yield* Effect.all([w.inline("f"), w.write([produced("G")]), w.write([produced("H")]), w.write([produced("I")])])
    w.wait(400)
    yield* Effect.all([w.write([produced("J")]), w.inline("k"), w.pack()])
    yield* w.recover(ACCEPT)
    assert.equal(yield* w.values, "a b c D e f G H I J k")
  })

  test("does not restore a batch that the lost log refused", function* (w) {
    yield* w.takeBackup
    yield* w.writeInline([sequenced("first", 0), sequenced("refused", 7), sequenced("second", 1)])
    yield* w.pack()
    assert.notInclude(yield* w.recover(ACCEPT), "out of sequence")
    assert.equal(yield* w.values, "first second")
  })

  test("restores a batch whose header has a negative producer id other than -1", function* (w) {
    const odd = { ...produced("odd"), batch: produced("odd", { producerId: -5 }).batch }
    yield* Effect.all([w.takeBackup, w.writeInline([odd]), w.pack(), w.write([odd])])
    yield* w.recover(ACCEPT)
    assert.equal(yield* w.values, "odd odd")
  })

  test("continues after an interruption at any entry", function* (w) {
    yield* w.takeBackup
    for (const value of ["a", "b", "c"]) {
      yield* Effect.all([w.inline(value), w.pack()])
      w.wait(5)
    }
    // Each invocation first appends ten entries that start epochs.
    for (let runs = 1; (yield* w.recover({ ...ACCEPT, appendsMax: 11 })).includes("FAILED"); runs++)
      assert.isBelow(runs, 9)
    assert.equal(yield* w.values, "a b c")
  })

  test("restores transactions whose records and markers share a pack", function* (w) {
    yield* w.takeBackup
    for (const [n, outcome] of ["committed", "aborted", "committed"].entries()) {
      yield* w.writeInline([w.batch(`a${n}`, 0, 0), w.batch(`b${n}`, 1, 0)])
      yield* Effect.all([w.write([w.batch(`A${n}`, 0, 1)]), w.end(outcome)])
    }
    yield* Effect.all([w.writeInline([w.batch("open", 0, 0)]), w.pack()])
    assert.include(yield* w.recover(ACCEPT), "transactions: 2 restored, 2 aborted")
    assert.deepEqual(yield* w.readCommitted(), ["a0 A0 a2 A2", "b0 b2"])
  })

  test("stops at a pack that cannot be read, unless gaps are accepted", function* (w) {
    yield* Effect.all([w.takeBackup, w.inline("damaged")])
    const key = yield* w.pack()
    for (const { store } of w.buckets) yield* store.replace(key, [Buffer.alloc(200)])
    assert.match(yield* w.recover(ACCEPT), /left out: .* its inline records are lost[^]*FAILED.*--accept-gaps/)
  })
})

it.live("a recovery restores inline records, and recreates their topic", () =>
  Effect.gen(function* () {
    const w = yield* makeTransactionWorld(2)
    yield* Effect.all([w.takeBackup, w.init])
    yield* w.submit(setInlineOf(w.backup.state, "true"))
    const topicId = "7".repeat(32)
    yield* w.submit({
      kind: "create-topic",
      topicId,
      name: "new",
      partitions: 1,
      configs: [["meridian.inline", "true"]]
    })
    yield* Effect.all([w.writeInline([produced("old")]), w.writeInline([produced("new", { topicId })]), w.pack()])
    yield* w.recover({ ...ACCEPT, topicName: [`${topicId}=new`] })
    assert.deepEqual([yield* w.read(), yield* w.read("new")], [["0 old"], ["0 new"]])
  })
)
