/** Goal: the limits on in-memory runs depend on the agent with the least memory, and a new one stops no producer. */
import { assert, describe, it } from "@effect/vitest"
import { residentLimitsOf } from "#core/log/sequencer/resident-limits.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { ROLES, sessionWith } from "#core/model/agent-profile.ts"
import { memberOf } from "../../../samples/profiles.ts"

const GiB = 2 ** 30
const OLDER = memberOf(1, "east", "older")

const withMemory = (gib: number) => ({
  ...OLDER,
  session: sessionWith(OLDER.session, { roles: ROLES, memoryBytes: gib * GiB })
})

const stateOf = (partitionCount: number, residentRuns = 0) =>
  ({
    topics: () => [{ partitions: { length: partitionCount } }],
    residentRuns
  }) as unknown as MutableLogState

const flushAtOf = (partitionCount: number, ...members: ReadonlyArray<typeof OLDER>): number =>
  residentLimitsOf(stateOf(partitionCount), members).flushAt

describe("the limits on in-memory runs", () => {
  it("grow with the memory of the smallest agent, up to a maximum", () => {
    assert.equal(flushAtOf(1_000, withMemory(0.5)), 400_000)
    assert.equal(flushAtOf(1_000, withMemory(1), withMemory(8)), 400_000)
    assert.closeTo(flushAtOf(1_000, withMemory(2), withMemory(8)), 1_445_000, 1_000)
    assert.equal(flushAtOf(1_000, withMemory(64)), 2_000_000)
  })

  it("assume that an agent without a profile has 1 GiB", () => {
    assert.equal(flushAtOf(1_000, withMemory(8), OLDER), 400_000)
  })

  it("leave memory for the partitions, but never fall below the limits for 1 GiB", () => {
    assert.isBelow(flushAtOf(50_000, withMemory(2)), flushAtOf(1_000, withMemory(2)))
    assert.equal(flushAtOf(10_000_000, withMemory(2)), 400_000)
  })

  it("fall only as runs leave memory after a small agent has joined, and do not rise again", () => {
    let limits = residentLimitsOf(stateOf(1), [withMemory(8)])
    const refusedAbove = [1_900_000, 2_200_000, 900_000, 100_000, 700_000].map((residentRuns) => {
      limits = residentLimitsOf(stateOf(1, residentRuns), [withMemory(8), withMemory(1)], limits)
      return limits.refuseAbove
    })
    assert.deepEqual(refusedAbove, [2_300_000, 2_300_000, 1_300_000, 800_000, 800_000])
  })
})
