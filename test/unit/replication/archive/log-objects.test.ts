/**
 * Goal: the archive gets every applied row at the documented pace, and a reader finds one history in whatever several
 * sequencers have written. Method: the real archiver (archive-world.ts), and log objects that the test writes itself.
 */
import { Effect } from "effect"
import { assert, describe, it } from "vitest"
import { KiB } from "#core/model/byte-units.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { readLog, writeLogObject } from "#replication/archive/log-objects.ts"
import { resumeArchive } from "#replication/archive/log-writer.ts"
import { timelineIn } from "#replication/archive/timelines.ts"
import { nonceOf, rowOf } from "../../../contract/metadata-store/rows.ts"
import { make as makeFaulty } from "../../../fakes/faulty-metadata-store.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { createTopicOf } from "../../log/log-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, BASE_MS, JUNK } from "./archive-world.ts"

describe("a reader of log objects", () => {
  /** In "3-5@7", rows 3 to 5 have epoch 7. With "/4", the rows from 4 on belong to another history. */
  const start = (objects: string) => {
    const w = new ArchiveWorld()
    const access = { ...w.access(), timeline: { number: 1, key: JUNK } }
    for (const object of objects.split(" ")) {
      const [first, last, epoch, forkSeq = Infinity] = object.split(/\D/).map(Number)
      const nonceAt = (seq: number) => nonceOf(seq < forkSeq ? seq : 100 + seq)
      const seqs = Array.from({ length: last + 1 - first }, (_, index) => first + index)
      const rows = seqs.map((seq) => rowOf(seq, { epoch, nonce: nonceAt(seq), prevNonce: nonceAt(seq - 1) }))
      w.run(writeLogObject(access, { seq: first - 1, nonce: rows[0].prevNonce, epoch }, rows))
    }
    /** Returns the nonces of the rows as numbers. */
    const read = (untilSeq?: number) => {
      const rows: Array<number> = []
      const take = (some) => Effect.sync(() => rows.push(...some.map(({ nonce }) => Number.parseInt(nonce, 16))))
      const { gap } = w.run(readLog(access, { from: { seq: 0, nonce: nonceOf(0), epoch: 0 }, untilSeq }, take))
      return [rows.join(" "), ...(gap === undefined ? [] : [gap])].join(": ")
    }
    return { w, read }
  }

  it.each([
    ["takes overlapping rows once", "1-2@1 1-3@1 2-5@1 4-4@1", /^1 2 3 4 5$/],
    ["continues with the successor after a deposed sequencer's object", "1-4@1 3-3@2 4-6@2", /^1 2 3 4 5 6$/],
    ["ignores a deposed sequencer's longer fork", "1-2@1 3-6@1/3 3-4@2", /^1 2 3 4$/],
    ["leaves another agent's fork in the middle of its object", "1-2@1 1-6@1/4 3-4@2 5-7@2", /^1 2 3 4 5 6 7$/],
    ["names a fork that it cannot avoid", "1-3@1 4-5@2/3", /^1 2 3: .*rows 4 to 5 .* do not follow row 3/],
    ["names missing rows", "1-2@1 5-6@1", /^1 2: .*rows 3 to 4/]
  ])("%s", (_, objects, expected) => assert.match(start(objects).read(), expected))

  it("stops at the requested row, and reports no gap behind it", () => {
    assert.equal(start("1-3@1 5-6@1").read(2), "1 2")
  })

  it("uses any valid copy, then an overlapping object, and otherwise names the object", () => {
    const { w, read } = start("1-2@1 1-3@1 4-4@1")
    const [, longer, last] = w.keys()
    w.set(longer, JUNK, ["b1"])
    w.set(longer, undefined, ["b2"])
    assert.equal(read(), "1 2 3 4")
    w.set(last, JUNK)
    assert.include(read(), `1 2 3: no available bucket has a valid copy of ${last}`)
    w.set(longer, JUNK)
    assert.include(read(), `1 2: no available bucket has a valid copy of ${longer}`)
  })

  it("fails instead of reporting the end if only one bucket responds", () => {
    const { w, read } = start("1-2@1")
    w.cut("b2", "b3")
    assert.throws(read, /quorum/)
  })
})

describe("the archiver", () => {
  it.each([
    ["changes of topics", 200, 100, (w) => w.log.submit(createTopicOf(`t${w.state.seq}`, w.state.seq))],
    ["segments", 2_000, 1_000, (w) => w.log.write([produced("a")])],
    ["large inline writes", 2_000, 1_000, (w) => w.log.writeInline([produced("a".repeat(100 * KiB))])],
    ["a trickle", 10_000, 9_000, (w) => w.log.writeInline([produced("a")])]
  ])("is behind %s by at most %i ms, with at least %i ms between two objects", (_, lagMs, gapMs, append) => {
    const [w, stepMs, steps] = [new ArchiveWorld(), lagMs / 8, 24]
    w.submit(setInlineOf(w.state, "true"))
    const { progress } = w.start().status
    const seqs = Array.from({ length: steps }, () => {
      w.run(append(w))
      w.pass(stepMs)
      return { applied: w.state.seq, archived: progress.archivedSeq }
    })
    for (let step = 7; step < steps; step++) assert.isAtLeast(seqs[step].archived, seqs[step - 7].applied)
    assert.isAtMost(w.keys("/log/").length, 1 + (steps * stepMs) / gapMs)
  })

  it("reports no row as archived while only one bucket works, and catches up without the database", () => {
    const w = new ArchiveWorld()
    let fault: { kind: "hang-before" } | undefined
    const { status } = w.start({ store: makeFaulty(w.log.store, () => fault) })
    const [end, { seq }] = [w.cut("b2", "b3"), w.state]
    w.write("a", "b", "c")
    assert.equal(status.progress.archivedSeq, seq)
    fault = { kind: "hang-before" }
    w.pass(archiveLimits.callMs)
    end()
    w.pass(archiveLimits.retryMaxMs)
    w.crash()
    assert.include(w.rebuild({ without: "b1" }), `ends at row ${seq + 3} `)
  })

  it("copies a predecessor's object to a quorum before it continues from it", () => {
    const w = new ArchiveWorld()
    const { process } = w.start()
    const end = w.cut("b2", "b3")
    w.write("a")
    process.kill()
    end()
    const tail = { store: w.log.store, state: w.state, ownBarrier: Effect.void }
    const { log } = w.run(resumeArchive({ ...w.access(), timeline: timelineIn(w.state), tail }))
    assert.deepEqual([log.archivedSeq, w.keys("/log/", "b2")], [w.state.seq, w.keys("/log/")])
  })

  it("continues from a new base if the database has trimmed the rows that a predecessor left", () => {
    const w = new ArchiveWorld()
    w.start().process.kill()
    w.write(...Array.from({ length: 20 }, () => "a"))
    const { seq, epoch } = w.state
    w.checkpoint()
    w.run(
      w.log.store.noteShard({
        shard: 0,
        epoch,
        holder: "a",
        holderRegion: "b1",
        homeRegion: "b1",
        trimmedSeq: seq - 18
      })
    )
    w.run(w.log.store.trim({ shard: 0, through: seq - 18 }))
    w.start()
    w.write("b")
    assert.deepEqual([w.check().seq, w.keys("/bases/").length, w.keys("/log/").length], [seq + 2, 2, 1])
  })

  it("does no harm when it resumes as a deposed sequencer", () => {
    const w = new ArchiveWorld()
    const { process } = w.start()
    w.write("a")
    w.run(w.log.write([produced("b")]))
    w.pass(0)
    process.freeze()
    w.start()
    w.write("c")
    w.pass(2 * BASE_MS)
    const objects = w.objects("b1")
    process.thaw()
    w.world.runUntil(w.world.nowMs + 2 * BASE_MS)
    assert.includeMembers(w.keys(), [...objects.keys()])
    assert.isEmpty(w.check().differences)
  })
})
