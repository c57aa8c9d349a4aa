/** Goal: the log moves home when clients do not notice, and in the end in any case. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { QuietMoment } from "#core/log/sequencer/quiet-moment.ts"
import { withLimits } from "../../../support/limits.ts"
import { createTopicOf } from "../log-builders.ts"
import { agentOf, HOME, inTime, makeWorld, setClock } from "../log-harness.ts"

const { sequencerQuietMs, sequencerMoveWaitMs, sequencerBusyCheckMs } = logLimits

/** When the move is made, which is due from 0 on. */
const moveMs = (isBusy: (nowMs: number) => boolean, waiting: (nowMs: number) => number = () => 0): number => {
  const quiet = new QuietMoment()
  let nowMs = -60_000
  quiet.register(() => isBusy(nowMs))
  for (; ; nowMs += 100) {
    quiet.check(nowMs)
    if (nowMs >= 0 && quiet.hasCome(nowMs, waiting(nowMs))) return nowMs
  }
}

describe("a move that can wait", () => {
  it("is made at once where nobody is busy", () => {
    assert.strictEqual(
      moveMs(() => false),
      0
    )
  })

  it("waits until nobody has been busy for a while, also between two who are", () => {
    const madeMs = moveMs((nowMs) => nowMs < 5_000 || (nowMs > 6_000 && nowMs < 9_000))
    assert.isAtLeast(madeMs, 9_000 + sequencerQuietMs - sequencerBusyCheckMs)
    assert.isAtMost(madeMs, 9_000 + sequencerQuietMs)
  })

  it("is made in the end where somebody always is", () => {
    assert.strictEqual(
      moveMs(() => true),
      sequencerMoveWaitMs
    )
  })

  it("waits for a moment without commands, but not for long", () => {
    const someMs = moveMs(
      () => false,
      (nowMs) => (nowMs < 400 ? 1 : 0)
    )
    assert.strictEqual(someMs, 400)
    const always = moveMs(
      () => false,
      () => 1
    )
    assert.strictEqual(always, 2 * sequencerQuietMs)
  })
})

describe("the log, away from home while a group rebalances", () => {
  it.effect("moves when that is over", () =>
    Effect.gen(function* () {
      yield* setClock
      yield* withLimits({ sequencerHomeAfterMs: 1_000, sequencerQuietMs: 500, sequencerBusyCheckMs: 100 })
      const world = yield* makeWorld
      const away = yield* inTime(agentOf(world, { region: "west" }))
      yield* inTime(away.log.submit(createTopicOf("orders")))
      let isBusy = true
      away.view.postponeMovesWhile(() => isBusy)
      const home = yield* inTime(agentOf(world, { region: HOME }))
      yield* inTime(Effect.sleep(4_000))
      assert.isTrue(away.view.isActing())
      isBusy = false
      yield* inTime(Effect.sleep(1_000))
      assert.isTrue(home.view.isActing())
    })
  )
})
