/**
 * Goal: after a clean stop, agents hold their writes for as long as a rebuild could treat the archive as complete.
 * Method: the real archiver and command, with faults in some of the archive's folders (archive-world.ts).
 */
import { assert, it } from "@effect/vitest"
import { claimKeyOf, closedKeyOf, parseNumberedKey, prefixOf } from "#replication/archive/layout.ts"
import { ArchiveWorld } from "./archive-world.ts"

const CLEAN = "stopped cleanly"
const FULL = { kind: "storage-full" } as const

const stopCleanly = (options = {}) => {
  const w = new ArchiveWorld(options)
  w.start().stop()
  const failAll = (rule) => Object.values(w.faults).forEach((plan) => plan.add(rule))
  return { w, failAll }
}

it("writes are held while the buckets can be read but not written", () => {
  const { w, failAll } = stopCleanly()
  failAll({ fault: FULL })
  const { hold } = w.start()
  w.pass(20_000)
  assert.isTrue(hold.isActive())
  w.crash()
  assert.include(w.rebuild({ accept: false }), CLEAN)
})

it("an agent that holds its writes adds no row to the archive", () => {
  const { w, failAll } = stopCleanly()
  failAll({ keyPrefix: prefixOf(1, "closed"), fault: FULL })
  w.start()
  w.crash()
  assert.include(w.rebuild({ accept: false }), CLEAN)
})

it.each(["b1", "b2", "b3"])("a rebuild without %s knows of agents that have archived no row", (without) => {
  const { w, failAll } = stopCleanly()
  for (const folder of ["log", "bases"] as const) failAll({ keyPrefix: prefixOf(1, folder), fault: FULL })
  w.faults.b1.add({ keyPrefix: prefixOf(1, "closed"), fault: FULL })
  assert.isFalse(w.start().hold.isActive())
  w.crash()
  const report = w.rebuild({ without })
  assert.notInclude(report, "FAILED")
  assert.notInclude(report, CLEAN)
})

it.each([
  ["damaged", Buffer.alloc(64)],
  ["deleted", undefined]
])("a mark that missed its revocation does not count beside a %s copy", (_, copy) => {
  const { w, failAll } = stopCleanly()
  for (const folder of ["log", "bases"] as const) failAll({ keyPrefix: prefixOf(1, folder), fault: FULL })
  w.faults.b1.add({ keyPrefix: prefixOf(1, "closed"), fault: FULL })
  assert.isFalse(w.start().hold.isActive())
  w.crash()
  w.set(w.keys(prefixOf(1, "closed"))[0]!, copy, ["b2"])
  const report = w.rebuild({ without: "b3" })
  assert.notInclude(report, "FAILED")
  assert.notInclude(report, CLEAN)
})

it("a stray object with the name of a later mark does not keep the real mark from being revoked", () => {
  const { w, failAll } = stopCleanly()
  const seq = parseNumberedKey(w.keys(prefixOf(1, "closed"))[0]!)!
  w.set(closedKeyOf(1, seq + 1), Buffer.alloc(64), ["b1"])
  w.grant("acls", "a row after the close")
  for (const folder of ["log", "bases"] as const) failAll({ keyPrefix: prefixOf(1, folder), fault: FULL })
  assert.isFalse(w.start().hold.isActive())
  w.crash()
  const report = w.rebuild()
  assert.notInclude(report, "FAILED")
  assert.notInclude(report, CLEAN)
})

it("two valid marks prove a clean stop, although the third is damaged", () => {
  const { w } = stopCleanly()
  w.crash()
  w.set(w.keys(prefixOf(1, "closed"))[0]!, Buffer.alloc(64), ["b1"])
  assert.include(w.rebuild({ accept: false }), CLEAN)
})

it("the archive does not count as closed if the unavailable bucket may complete a later claim", () => {
  const { w } = stopCleanly()
  w.crash()
  assert.include(w.rebuild({ accept: false, without: "b3" }), CLEAN)
  w.set(claimKeyOf(2), Buffer.alloc(32), ["b1", "b3"])
  assert.notInclude(w.rebuild({ accept: false, without: "b3" }), CLEAN)
  const report = w.rebuild({ without: "b3" })
  assert.notInclude(report, "FAILED")
  assert.notInclude(report, CLEAN)
})

it("a claim that arrives before the mark is revoked stops the agent", () => {
  const { w, failAll } = stopCleanly()
  failAll({ keyPrefix: prefixOf(1, "closed"), fault: { kind: "delay", ms: 4_000 } })
  const { hold, tail } = w.start()
  w.run(w.access().buckets.put(claimKeyOf(2), Buffer.alloc(32)))
  w.pass(20_000)
  assert.isTrue(hold.isActive())
  assert.isDefined(tail.ended)
})

it("a closed timeline is not left without its bucket", () => {
  const { w } = stopCleanly({ members: ["b1"] })
  w.cluster = w.clusterOf(["b1"], ["a peer secret, which needs a new timeline"])
  const restoreBucket = w.faults.b1.add({ fault: { kind: "bucket-vanished" } })
  const { hold } = w.start()
  w.pass(20_000)
  assert.isTrue(hold.isActive())
  assert.equal(w.state.archive.timeline, 1)
  restoreBucket()
  w.pass(20_000)
  assert.isFalse(hold.isActive())
})
