/** The part of the metadata store contract on which several log entries in flight rely. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { portLimits } from "#core/ports/limits.ts"
import { assertDies, fill, type Make, nonceOf, readAll, rowOf, seqsOf, spanOf } from "./rows.ts"

const AHEAD = portLimits.logRowsAhead

const idOf = (seq: number) => ({ seq, nonce: nonceOf(seq) })

export const rowsInFlight = (make: Make): void => {
  describe("a row ahead of its anchor", () => {
    it.live("is stored without its predecessor, and is read like any other row", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* fill(store, 2)
        assert.equal(yield* store.append(rowOf(5, { anchor: spanOf(2) })), "appended")
        assert.equal(yield* store.append(rowOf(5, { anchor: spanOf(2) })), "taken")
        assert.deepEqual([yield* seqsOf(store), yield* store.tail(0)], [[1, 2, 5], idOf(5)])
        assert.notProperty((yield* readAll(store)).at(-1), "anchor")
        assert.equal(yield* store.append(rowOf(3, { anchor: spanOf(1, 2) })), "appended")
        assert.deepEqual(yield* seqsOf(store), [1, 2, 3, 5])
      })
    )

    it.live("is refused if any row of the anchor is missing, or is another row", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* fill(store, 2)
        yield* store.append(rowOf(4, { anchor: spanOf(2) }))
        const others = [{ lastSeq: 2, nonces: [nonceOf(99), nonceOf(2)] }, spanOf(2, 4), spanOf(3)]
        for (const anchor of others) assert.equal(yield* store.append(rowOf(5, { anchor })), "taken")
        assert.equal(yield* store.append(rowOf(5, { shard: 1, anchor: spanOf(2) })), "taken")
        assert.deepEqual(yield* seqsOf(store), [1, 2, 4])
      })
    )

    it.live("is inserted concurrently with all other rows of the window, in any order", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* fill(store, AHEAD)
        const rows = Array.from({ length: AHEAD }, (_, index) => rowOf(2 * AHEAD - index, { anchor: spanOf(1, AHEAD) }))
        const outcomes = yield* Effect.forEach(rows, store.append, { concurrency: "unbounded" })
        assert.deepEqual(new Set(outcomes), new Set(["appended"]))
        assert.lengthOf(yield* seqsOf(store), 2 * AHEAD)
        yield* store.confirm(spanOf(AHEAD + 1, 2 * AHEAD))
        yield* assertDies(store.append(rowOf(3 * AHEAD + 1, { anchor: spanOf(2 * AHEAD) })))
      })
    )
  })

  describe("discard", () => {
    it.live("deletes only the listed rows, and only while all rows of the anchor exist", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* fill(store, 5)
        yield* fill(store, 5, 1)
        const rows = [idOf(3), { seq: 4, nonce: nonceOf(99) }, idOf(5), idOf(6)]
        yield* store.discard({ shard: 0, anchor: { lastSeq: 2, nonces: [nonceOf(99), nonceOf(2)] }, rows })
        assert.deepEqual(yield* seqsOf(store), [1, 2, 3, 4, 5])
        for (const _attempt of [1, 2]) yield* store.discard({ shard: 0, anchor: spanOf(1, 2), rows })
        assert.deepEqual([yield* seqsOf(store), yield* store.tail(1)], [[1, 2, 4], idOf(5)])
        assert.equal(yield* store.append(rowOf(3, { nonce: nonceOf(33) })), "appended")
      })
    )
  })
}
