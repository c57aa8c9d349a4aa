/**
 * Goal: the archive gets every row that a surviving agent has applied, without the database and without a second history.
 * Method: the real archiver and command (archive-world.ts). The sequencer is killed before it archives the rows.
 */
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { archiveLimits } from "#replication/archive/limits.ts"
import { writeLogObject } from "#replication/archive/log-objects.ts"
import { RecentRows } from "#replication/archive/recent-rows.ts"
import { timelineIn } from "#replication/archive/timelines.ts"
import { nonceOf, rowOf } from "../../../contract/metadata-store/rows.ts"
import { type Fault, make as makeFaulty } from "../../../fakes/faulty-metadata-store.ts"
import { changeLimits } from "../../../support/limits.ts"
import { setInlineOf } from "../../log/features/inline/inline-builders.ts"
import { produced } from "../recovery/recovery-world.ts"
import { ArchiveWorld, STARTS } from "./archive-world.ts"

const HANGS: Fault = { kind: "hang-before" }
const REFUSES: Fault = { kind: "fail-before", reason: "Unavailable" }

const start = (w = new ArchiveWorld()) => {
  w.submit(setInlineOf(w.state, "true"))
  w.start().process.kill()
  let fault: Fault | undefined
  return {
    w,
    follow: () => w.start({ isSequencer: false, store: makeFaulty(w.log.store, () => fault) }),
    loseDatabase: (how: Fault) => void (fault = how),
    write: (...values: ReadonlyArray<string>) => {
      for (const value of values) w.run(w.log.writeInline([produced(value)]))
      w.pass(100)
    },
    rebuild: () => {
      w.crash()
      assert.include(w.rebuild(), STARTS)
      return w.values()
    }
  }
}

it.each([HANGS, REFUSES])("an agent archives its rows once when the database fails ($kind)", (fault) => {
  const { w, follow, write, loseDatabase, rebuild } = start()
  follow()
  const before = w.keys("/log/").length
  write("a", "b")
  w.pass(5_000)
  assert.lengthOf(w.keys("/log/"), before, "only the sequencer writes while the database works")
  loseDatabase(fault)
  w.pass(archiveLimits.progressPollMs + archiveLimits.rescueAfterMs + 100)
  assert.lengthOf(w.keys("/log/"), before + 1)
  assert.equal(rebuild(), "a b")
})

it("an agent that has started after the rows were written archives them when it stops", () => {
  const { follow, write, loseDatabase, rebuild } = start()
  write("a", "b")
  const agent = follow()
  write("c")
  loseDatabase(HANGS)
  agent.stop()
  assert.equal(rebuild(), "a b c")
})

it("an agent repeats the rescue until a quorum of buckets is back", () => {
  const { w, follow, write, loseDatabase, rebuild } = start()
  follow()
  write("a")
  const end = w.cut("b2", "b3")
  loseDatabase(REFUSES)
  w.pass(10_000)
  end()
  w.pass(5_000)
  assert.equal(rebuild(), "a")
})

it("an agent that exits because the database has lost rows archives them", () => {
  const { w, follow, write } = start()
  const agent = follow()
  const failOver = w.log.snapshot()
  write("a", "b")
  failOver()
  w.pass(100)
  assert.equal(agent.tail.ended?.reason, "LogStopped")
  agent.stop()
  assert.include(w.recover(), STARTS)
  assert.equal(w.values(), "a b")
})

it("an agent that is not the sequencer notices a rebuild, and archives its rows in time for it", () => {
  const { w, follow, write } = start()
  const agent = follow()
  write("a")
  const { seq, nonce } = w.state
  const existing = w.newDatabase()
  const rebuilding = w.spawn().fork(w.command({ command: "rebuild", existing }))
  w.world.runUntil(w.world.nowMs + archiveLimits.claimWaitMs, () => agent.tail.ended !== undefined)
  assert.include(agent.tail.ended?.message, "the buckets belong to a later database")
  agent.stop()
  w.pass(archiveLimits.claimWaitMs)
  assert.include(Effect.runSync(rebuilding.pollUnsafe()!), STARTS)
  const [row] = w.run(existing.read({ shard: 0, after: seq - 1, limit: 1 }))
  assert.deepInclude(row, { seq, nonce })
})

it("an agent adds nothing to an archive that has continued with other rows", () => {
  const { w, follow, write, loseDatabase } = start()
  const agent = follow()
  const { seq, nonce, epoch } = w.state
  write("a", "b")
  const other = rowOf(seq + 1, { epoch, nonce: nonceOf(999), prevNonce: nonce })
  w.run(writeLogObject({ ...w.access(), timeline: timelineIn(w.state) }, { seq, nonce, epoch }, [other]))
  const keys = w.keys()
  loseDatabase(REFUSES)
  agent.stop()
  assert.deepEqual(w.keys(), keys)
})

it("an agent writes no rows to a timeline that has no base", () => {
  const { w, follow, write, loseDatabase } = start()
  const agent = follow()
  write("a")
  for (const key of [...w.keys("/bases/"), ...w.keys("/log/")]) w.set(key, undefined)
  loseDatabase(REFUSES)
  agent.stop()
  assert.isEmpty(w.keys("/log/"))
})

it("an exposed key never encrypts a user that version 0.4.0 has added and removed again", () => {
  const { w, follow, write, loseDatabase } = start(new ArchiveWorld({ members: ["b1"] }))
  write("a")
  const { seq } = w.state
  for (const value of ["verifier", undefined])
    w.appendAsOldVersion({ kind: "security-changed", table: "credentials", rows: [["user ann", value]] })
  const agent = follow()
  loseDatabase(REFUSES)
  agent.stop()
  w.crash()
  assert.include(w.rebuild({ accept: false }), `ends at row ${seq} `)
})

it("an agent keeps only the newest rows that fit into its limit", () => {
  onTestFinished(changeLimits({ recentRowBytesMax: 10 * archiveLimits.recentRowOverheadBytes }))
  const recent = new RecentRows()
  for (let seq = 1; seq <= 100; seq++) {
    recent.add(rowOf(seq))
    assert.isBelow(recent.after(0).length, 10)
    assert.lengthOf(recent.after(seq - 5), Math.min(seq, 5))
  }
})
