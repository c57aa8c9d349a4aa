/** Goal: the sequencer returns to the home region when clients will not notice, or at the latest after a deadline. */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { QuietMoment } from "#core/log/sequencer/failover.ts"
import { withLimits } from "../../../support/limits.ts"
import { createTopicOf } from "../log-builders.ts"
import { agentOf, HOME, inTime, makeWorld, setClock } from "../log-harness.ts"

const { sequencerQuietMs, sequencerMoveWaitMs, sequencerBusyCheckMs } = logLimits

/** Returns the time of a handover that becomes due at time 0. */
const moveMs = (isBusy: (nowMs: number) => boolean, waiting: (nowMs: number) => number = () => 0): number => {
  const quiet = new QuietMoment()
  let nowMs = -60_000
  quiet.register(() => isBusy(nowMs))
  for (; ; nowMs += 100) {
    quiet.check(nowMs)
    if (nowMs >= 0 && quiet.hasCome(nowMs, waiting(nowMs))) return nowMs
  }
}

describe("a handover that is not urgent", () => {
  it("happens at once if the agent is idle", () => {
    assert.strictEqual(
      moveMs(() => false),
      0
    )
  })

  it("waits until the agent has been idle for a while, and ignores a short gap between busy periods", () => {
    const madeMs = moveMs((nowMs) => nowMs < 5_000 || (nowMs > 6_000 && nowMs < 9_000))
    assert.isAtLeast(madeMs, 9_000 + sequencerQuietMs - sequencerBusyCheckMs)
    assert.isAtMost(madeMs, 9_000 + sequencerQuietMs)
  })

  it("happens at its deadline if the agent is always busy", () => {
    assert.strictEqual(
      moveMs(() => true),
      sequencerMoveWaitMs
    )
  })

  it("waits a limited time for a moment without queued commands", () => {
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

describe("a sequencer outside the home region", () => {
  it.effect("postpones its handover to the home region until a group has finished rebalancing", () =>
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
