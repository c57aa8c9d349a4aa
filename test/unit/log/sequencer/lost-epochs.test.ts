/** Goal: an agent that keeps losing the log waits longer to get it back, unless it keeps the log or is restarted. */
import { assert, describe, it } from "@effect/vitest"
import { LostEpochs } from "#core/log/sequencer/failover.ts"
import { logLimits } from "#core/log/limits.ts"

const holderOf = (name: string, region: string) => ({ name, region, session: name.padEnd(32, "0") })
const HOME = holderOf("home", "east")
const AWAY = holderOf("away", "west")
const { sequencerHomeAfterMs, sequencerHomeAfterMaxMs } = logLimits

describe("lost epochs", () => {
  it("double the wait before the agent gets the log back, up to a limit", () => {
    const lost = new LostEpochs({ homeRegion: "east" })
    let nowMs = 0
    const waits = []
    for (let time = 0; time < 12; time += 1) {
      lost.epochBegan(HOME, nowMs)
      nowMs += 4_000
      lost.epochBegan(AWAY, nowMs)
      waits.push(lost.homeAfterMs(HOME.session))
      nowMs += lost.homeAfterMs(HOME.session)
    }
    assert.deepStrictEqual(
      waits.slice(0, 4),
      [2, 4, 8, 16].map((times) => times * sequencerHomeAfterMs)
    )
    assert.strictEqual(waits.at(-1), sequencerHomeAfterMaxMs)
    assert.isTrue(lost.hasLostAgain(HOME.session))
  })

  it("are forgotten once the agent has kept the log for as long as it had to wait", () => {
    const lost = new LostEpochs({ homeRegion: "east" })
    for (const [holder, nowMs] of [
      [HOME, 0],
      [AWAY, 1_000],
      [HOME, 31_000],
      [AWAY, 32_000],
      [HOME, 92_000],
      [AWAY, 156_000]
    ] as const) {
      lost.epochBegan(holder, nowMs)
    }
    assert.strictEqual(lost.homeAfterMs(HOME.session), 2 * sequencerHomeAfterMs)
  })

  it("still count if an epoch lasted long only because the failure took time to detect", () => {
    const lost = new LostEpochs({ homeRegion: "east" })
    lost.epochBegan(HOME, 0)
    lost.epochBegan(AWAY, 1_000)
    lost.epochBegan(HOME, 31_000)
    lost.epochBegan(AWAY, 31_000 + lost.homeAfterMs(HOME.session) + logLimits.sequencerStalledMs)
    assert.strictEqual(lost.homeAfterMs(HOME.session), 4 * sequencerHomeAfterMs)
  })

  it("do not include a handover to the secondary region", () => {
    const lost = new LostEpochs({ homeRegion: "east", secondaryRegion: "south" })
    lost.epochBegan(AWAY, 0)
    lost.epochBegan(holderOf("second", "south"), 15_000)
    assert.strictEqual(lost.takeOverAfterMs(AWAY.session), 0)
  })

  it("do not count against a restarted agent, or one that returned the log to the home region", () => {
    const lost = new LostEpochs({ homeRegion: "east" })
    lost.epochBegan(HOME, 0)
    lost.epochBegan(AWAY, 1_000)
    lost.epochBegan(HOME, 31_000)
    assert.strictEqual(lost.homeAfterMs("another session"), sequencerHomeAfterMs)
    assert.strictEqual(lost.takeOverAfterMs(AWAY.session), 0)
    assert.isAbove(lost.takeOverAfterMs(HOME.session), 0)
  })
})
