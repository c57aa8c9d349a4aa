/**
 * Goal: a group that keeps reading at the source does not delay a promotion with `forward` and `reverse`.
 * Method: on simulated agents, the source gets a record every 10 ms, and the group commits each one at once.
 */
import { Effect } from "effect"
import { assert, it, onTestFinished } from "vitest"
import { changeLimits } from "../../support/limits.ts"
import { AT_ONCE, setUp } from "./two-way-mirror.ts"

it("promotes a topic although a group at the source is always ahead of the mirror", () => {
  const { m, orders } = setUp()
  // The controller must not copy the offsets at the same time.
  onTestFinished(changeLimits({ mirrorSourceCheckMs: 60_000 }))
  m.pass(2_000)
  const writeAndCommit = Effect.sync(() => {
    m.write(orders, 1)
    m.commit("billing", orders, orders.nextOffset)
  })
  m.run(Effect.forkDetach(Effect.forever(Effect.delay(writeAndCommit, 10))))
  m.pass(1_000)
  // The mirror copies more records while the promotion waits for its offset commit.
  const { log } = m.agent
  Object.assign(log, { ownBarrier: Effect.delay(log.ownBarrier, 500) })
  assert.lengthOf(m.ask("promote", AT_ONCE).promoted, 1)
  assert.isAbove(m.committedOffsetOf("billing", "orders"), 3)
})
