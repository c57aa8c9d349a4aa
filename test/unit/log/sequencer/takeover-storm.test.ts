/**
 * Goal: sequencers that keep falling silent are replaced ever more slowly, and one that has exited is replaced at once.
 * Method: agents of three regions share a memory store, in virtual time. A stall makes the current sequencer silent.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { RecentTakeovers } from "#core/log/sequencer/failover.ts"
import { memberOf } from "../../../samples/profiles.ts"
import { advanceUntil } from "../../../support/until.ts"
import { inTime, nowMs } from "../log-harness.ts"
import { sequencerOf, threeRegions } from "../three-regions.ts"

describe("sequencers that stall for six seconds at a time", () => {
  it.effect("are replaced only twice, and still within a second once one exits during a stall", () =>
    Effect.gen(function* () {
      const { world, agents } = yield* threeRegions()
      const epochs: Array<number> = []
      for (let stalls = 0; stalls < 3; stalls++) {
        const { name } = sequencerOf(agents)!
        world.peers.set(name, "silent")
        yield* inTime(Effect.sleep(6_000))
        world.peers.set(name, "up")
        yield* inTime(Effect.sleep(1_200))
        epochs.push(agents[1]!.log.state.epoch)
      }
      assert.deepStrictEqual(epochs, [2, 3, 3])

      const last = sequencerOf(agents)!
      world.peers.set(last.name, "silent")
      world.peers.setListed(last.name, false)
      yield* inTime(Effect.sleep(1_500))
      world.peers.set(last.name, "gone")
      const exitedMs = yield* nowMs
      yield* advanceUntil("a takeover", () => sequencerOf(agents.filter((each) => each !== last)) !== undefined)
      assert.isBelow((yield* nowMs) - exitedMs, 1_000)
    })
  )
})

describe("the additional silence that agents tolerate", () => {
  const [home, west, south] = [memberOf(1, "east", "home"), memberOf(2, "west", "west"), memberOf(3, "south", "south")]
  const all = [home, west, south]
  const after = (...epochs) => {
    const takeovers = new RecentTakeovers({ homeRegion: "east" })
    for (const [holder, atMs, exited] of epochs) takeovers.epochBegan(holder, atMs, exited?.session)
    return takeovers
  }

  it("grows with each recent takeover up to a maximum, and ends after a calm period", () => {
    const storm = (count: number) => after(...Array.from({ length: count + 1 }, (_, index) => [all[index % 3], index]))
    assert.deepStrictEqual(
      [0, 1, 2, 3, 4, 9].map((count) => storm(count).patienceMs(all, 10)),
      [0, 3_000, 15_000, 29_000, 29_000, 29_000]
    )
    assert.strictEqual(storm(9).patienceMs(all, 10 + logLimits.takeoversRememberedMs), 0)
  })

  it("outlasts a short lapse of the former sequencer's membership", () =>
    assert.strictEqual(after([home, 0], [west, 1]).patienceMs([west, south], 5_000), 3_000))

  it("ignores the earlier failures of a sequencer that is known to be failing again", () =>
    assert.strictEqual(after([home, 0], [west, 1], [home, 30_001]).patienceMs(all, 30_002, home.session), 0))

  it("does not grow when a sequencer exits, stops, or hands the log back home", () => {
    assert.strictEqual(after([home, 0], [west, 1, home]).patienceMs(all, 2), 0)
    assert.strictEqual(after([home, 0], [west, 1]).patienceMs([west, south], 1 + logLimits.deposedUnlistedMs), 0)
    assert.strictEqual(after([home, 0], [west, 1]).patienceMs([{ ...home, session: "restarted" }, west], 2), 0)
    assert.strictEqual(after([west, 0], [home, 15_000]).patienceMs(all, 15_001), 0)
  })
})
