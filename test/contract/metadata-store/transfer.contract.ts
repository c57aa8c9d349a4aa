/**
 * The part of the metadata store's contract that copies a database to the archive, and from the archive into another
 * database. metadata-store.contract.ts runs these tests against each adapter.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { portLimits } from "#core/ports/limits.ts"
import { agentOf, assertDies, type Make, nonceOf, readAll, rowOf, seqsOf, writeCheckpoint } from "./rows.ts"

const numbersTo = (count: number): Array<number> => Array.from({ length: count }, (_, index) => index + 1)

export const transfer = (make: Make): void => {
  loading(make)
  listing(make)
  clearing(make)
}

const loading = (make: Make): void => {
  describe("load", () => {
    it.live("inserts rows without an anchor, keeps existing ones, and lets appends continue", () =>
      Effect.gen(function* () {
        const store = yield* make
        const rows = [rowOf(7, { isKept: true, epoch: 2 ** 40 }), rowOf(8, { entry: Buffer.of(0, 0x5c, 0x22, 0xff) })]
        yield* store.load({ rows })
        yield* store.load({ rows: [rowOf(8, { nonce: nonceOf(99) }), rowOf(9)] })
        yield* store.load({})
        assert.equal(yield* store.append(rowOf(10)), "appended")
        const stored = (yield* readAll(store)).map(({ shard, seq, epoch, nonce, prevNonce, isKept, entry }) => {
          return { shard, seq, epoch, nonce, prevNonce, isKept, entry: Buffer.from(entry) }
        })
        assert.deepEqual(stored, [...rows, rowOf(9), rowOf(10)])
      })
    )

    it.live("moves notes only forward", () =>
      Effect.gen(function* () {
        const store = yield* make
        const notesOf = (values: object) => Object.entries(values).map(([name, value]) => ({ name, value }))
        yield* store.load({ notes: notesOf({ ahead: 9, behind: 1 }) })
        yield* store.load({ notes: notesOf({ ahead: 5, behind: 2 ** 50, new: 5 }) })
        assert.deepEqual(yield* store.progressNotes(), notesOf({ ahead: 9, behind: 2 ** 50, new: 5 }))
      })
    )

    it.live("reserves node ids without a membership, unless the name or the id is taken", () =>
      Effect.gen(function* () {
        const store = yield* make
        const [a, b] = [1, 7].map((nodeId) => ({ nodeId, name: `agent-${nodeId}`, host: "east.example", port: 9_092 }))
        yield* store.load({ agents: [a!, b!] })
        yield* store.load({
          agents: [
            { ...a!, nodeId: 3 },
            { ...b!, name: "other" }
          ]
        })
        assert.deepEqual(yield* store.knownAgents(), [a, b])
        assert.isEmpty(yield* store.agents)
        assert.equal(yield* store.register(agentOf("agent-7", 1), 60_000), 7)
        assert.equal(yield* store.register(agentOf("new", 2), 60_000), 8)
      })
    )

    it.live("refuses too many rows or an invalid one as a programmer's error", () =>
      Effect.gen(function* () {
        const store = yield* make
        yield* assertDies(store.load({ rows: numbersTo(portLimits.rowsPerLoad + 1).map((seq) => rowOf(seq)) }))
        yield* assertDies(store.load({ rows: [rowOf(1), rowOf(2, { nonce: "x" })] }))
        assert.isEmpty(yield* seqsOf(store))
      })
    )
  })
}

const listing = (make: Make): void => {
  it.live("lists every note and every known agent once, a limited number at a time", () =>
    Effect.gen(function* () {
      const store = yield* make
      // A database's collation may sort these names differently than JavaScript does.
      const notes = numbersTo(portLimits.rowsPerLoad + 2).map((value) => ({ name: "aB/é-"[value % 5]! + value, value }))
      const agents = notes.map(({ name, value }) => ({ nodeId: value, name, host: name, port: value }))
      yield* store.load({ notes: notes.slice(2), agents: agents.slice(2) })
      yield* store.load({ notes: notes.slice(0, 2), agents: agents.slice(0, 2) })
      const first = yield* store.progressNotes()
      const all = [...first, ...(yield* store.progressNotes(first.at(-1)!.name))]
      assert.lengthOf(first, portLimits.rowsPerLoad)
      assert.deepEqual(
        all.toSorted((left, right) => left.value - right.value),
        notes
      )
      assert.deepEqual(yield* store.knownAgents(), agents.slice(0, -2))
      assert.deepEqual(yield* store.knownAgents(portLimits.rowsPerLoad), agents.slice(-2))
    })
  )
}

const clearing = (make: Make): void => {
  it.live("clear empties every table except that of the progress notes", () =>
    Effect.gen(function* () {
      const store = yield* make
      const [shard, bytes, place] = [0, Buffer.from("bytes"), { topicId: nonceOf(1), partition: 0 }]
      const list = { shard, bucketSet: "quorum", periodMs: 0, throughSeq: 1, segmentCount: 1, list: bytes }
      yield* store.load({ rows: numbersTo(portLimits.rowsPerClear + 1).map((seq) => rowOf(seq)) })
      yield* writeCheckpoint(store, { shard, seq: 1, chunks: [bytes] })
      yield* store.writeIndexPages([{ ...place, baseOffset: 0, nextOffset: 1, maxTimestampMs: 1, page: bytes }])
      yield* store.writeSegmentLists([list])
      yield* store.recordMissingCopies([{ segmentId: nonceOf(1), objectKey: "segments/1", bucket: "east" }])
      yield* store.noteShard({ shard, epoch: 1, holder: "a", holderRegion: "east", homeRegion: "east", trimmedSeq: 0 })
      yield* store.register(agentOf("a", 1), 60_000)
      yield* store.noteProgress({ name: "scrub", value: 5 })
      const tables = Effect.all({
        rows: readAll(store),
        checkpoints: store.checkpoints(shard),
        pages: Effect.map(
          store.readIndexPages([{ ...place, fromOffset: 0, toOffset: 1, pagesMax: 1 }]),
          ([all]) => all!
        ),
        lists: store.segmentLists({ shard, bucketSet: "quorum", fromMs: 0, beforeMs: 1, limit: 1 }),
        copies: store.missingCopies({ limit: 1 }),
        shards: store.shardNotes,
        agents: store.knownAgents()
      })
      for (const [name, rows] of Object.entries(yield* tables)) assert.isNotEmpty(rows, name)
      for (let deleted = 1; deleted > 0;) assert.isAtMost((deleted = yield* store.clear), portLimits.rowsPerClear)
      for (const [name, rows] of Object.entries(yield* tables)) assert.isEmpty(rows, name)
      assert.equal(yield* store.progress("scrub"), 5)
      assert.equal(yield* store.append(rowOf(1)), "appended")
    })
  )

  it.live("clears a table in several calls, including a row that was written between them", () =>
    Effect.gen(function* () {
      const store = yield* make
      yield* store.load({ rows: numbersTo(portLimits.rowsPerLoad).map((seq) => rowOf(seq)) })
      assert.isAbove(yield* store.clear, 0)
      yield* store.load({ rows: [rowOf(1)] })
      yield* Effect.repeat(store.clear, { until: (deleted) => deleted === 0 })
      assert.isEmpty(yield* readAll(store))
    })
  )
}
