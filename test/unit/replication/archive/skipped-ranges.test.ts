/**
 * Goal: the ranges that a salvage has skipped stay protected in the databases that later rebuilds fill.
 * Method: the real command (archive-world.ts).
 */
import { assert, it } from "vitest"
import { acceptLoss, openLoss } from "#core/log/tail/log-history.ts"
import { noteReleased, noteSkipped, readSkippedRanges } from "#replication/recovery/skipped-ranges.ts"
import { ArchiveWorld, STARTS } from "./archive-world.ts"

it("keeps the protected ranges through two rebuilds, and does not revive a released one", () => {
  const w = new ArchiveWorld({ seed: 1 })
  const { store } = w.log
  for (const fromMs of [10, 30]) {
    const losses = w.run(openLoss(store, 0))
    w.run(noteSkipped(store, 0, { fromMs, untilMs: fromMs + 5 }))
    w.run(acceptLoss(store, 0, losses))
  }
  const [released, kept] = w.run(readSkippedRanges(store, 0))
  w.run(noteReleased(store, released!))
  for (const value of ["a", "b"]) {
    const agent = w.start()
    w.write(value)
    agent.stop()
    w.crash()
    assert.include(w.rebuild(), STARTS)
    assert.deepEqual(w.run(readSkippedRanges(w.log.store, 0)), [{ name: kept!.name, fromMs: 30, untilMs: 35 }])
  }
})
