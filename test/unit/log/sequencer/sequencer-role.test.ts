/** Tests how the role `sequence` and the regions determine the order of takeovers and the targets of handovers. */
import { assert, describe, it } from "vitest"
import { logLimits } from "#core/log/limits.ts"
import {
  hasBetterNeighbour,
  LostEpochs,
  preferredSuccessor,
  successorOnLeaving,
  suspect
} from "#core/log/sequencer/failover.ts"
import { memberOf } from "../../../samples/profiles.ts"

const PREFERENCE = { homeRegion: "east", secondaryRegion: "west", bucketsOnlyRegions: ["cloud"] }
const SERVER = memberOf(1, "east", ["serve"])
const SEQUENCER = memberOf(2, "east", ["sequence"])
const STANDBY = memberOf(3, "east", ["sequence"])
const FAR_SEQUENCER = memberOf(4, "west", ["sequence"])
const CLOUD_WORKER = memberOf(5, "cloud", ["background"])

const successorsOf = (self, others, isResponsive = (_member) => true) => ({
  self,
  members: [self, ...others],
  isResponsive,
  preference: PREFERENCE,
  lost: new LostEpochs(PREFERENCE)
})

describe("a takeover", () => {
  const delayMs = (rank: number, defers: boolean, chance: number): number =>
    suspect(undefined, { nowMs: 0, epoch: 1, holder: "gone", silentMs: 0, patienceMs: 0, rank, defers }, chance)!
      .takeOverAtMs

  it("is tried first by the region's agents with the role, then its other agents, then the next region", () => {
    assert.isBelow(delayMs(0, false, 0.999), delayMs(0, true, 0))
    assert.isBelow(delayMs(0, true, 0), delayMs(1, false, 0))
  })

  it("is deferred only if the region has another agent with the role", () => {
    assert.isTrue(hasBetterNeighbour(SERVER, [SERVER, SEQUENCER, STANDBY], SEQUENCER))
    assert.isFalse(hasBetterNeighbour(SERVER, [SERVER, SEQUENCER, FAR_SEQUENCER], SEQUENCER))
    assert.isFalse(hasBetterNeighbour(STANDBY, [SERVER, SEQUENCER, STANDBY], SERVER))
  })
})

describe("a stopping sequencer", () => {
  const next = (...given: Parameters<typeof successorsOf>) => successorOnLeaving(successorsOf(...given))?.name

  it("prefers an agent with the role, but a preferred region matters more than the role", () => {
    assert.strictEqual(next(SEQUENCER, [SERVER, STANDBY]), STANDBY.name)
    assert.strictEqual(next(SEQUENCER, [FAR_SEQUENCER, SERVER]), SERVER.name)
  })

  it("prefers any responsive agent to an unresponsive agent with the role", () => {
    const far = memberOf(7, "north", ["serve"])
    assert.strictEqual(
      next(SEQUENCER, [STANDBY, far], (member) => member === far),
      far.name
    )
  })

  it("never hands over to a buckets-only region", () => {
    assert.isUndefined(next(SEQUENCER, [CLOUD_WORKER]))
  })
})

describe("a healthy sequencer", () => {
  const next = (self, others, nowMs = logLimits.sequencerHomeAfterMs) => {
    const presence = new Map(others.map(({ session }) => [session, 0]))
    return preferredSuccessor(successorsOf(self, others), presence, { nowMs, epochSinceMs: 0 })?.name
  }

  it("without the role hands over to an agent of its region that has had the role for some time", () => {
    assert.strictEqual(next(SERVER, [SEQUENCER]), SEQUENCER.name)
    assert.isUndefined(next(SERVER, [SEQUENCER], logLimits.sequencerHomeAfterMs - 1))
    assert.isUndefined(next(SEQUENCER, [SERVER, STANDBY]))
  })

  it("moves towards the database, even to an agent without the role", () => {
    assert.strictEqual(next(FAR_SEQUENCER, [SERVER]), SERVER.name)
    assert.strictEqual(next(FAR_SEQUENCER, [SERVER, SEQUENCER]), SEQUENCER.name)
    assert.isUndefined(next(SERVER, [FAR_SEQUENCER]))
  })

  it("does not count as having lost its epoch if it hands over to an agent with the role", () => {
    const lost = new LostEpochs(PREFERENCE)
    for (const [nowMs, holder] of [SERVER, SEQUENCER, SERVER, SEQUENCER, SERVER].entries())
      lost.epochBegan(holder, nowMs)
    assert.isFalse(lost.hasLostAgain(SERVER.session))
    assert.isTrue(lost.hasLostAgain(SEQUENCER.session))
  })
})
