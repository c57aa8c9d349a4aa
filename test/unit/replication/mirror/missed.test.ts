/** Goal: offsets that the source deleted before they were copied are recorded once, in a bounded number of ranges. */
import { afterEach, assert, describe, it } from "vitest"
import { missedConfigs, missedIn, sumsOf, withMissed } from "#replication/mirror/copy/missed-offsets.ts"
import { changeLimits } from "../../../support/limits.ts"

const [A, B] = ["a".repeat(32), "b".repeat(32)]
const EMPTY = missedIn(new Map())
const range = (fromOffset, nextOffset, more = {}) => ({
  topicId: A,
  partition: 0,
  fromOffset,
  nextOffset,
  kind: "lost",
  ...more
})
const add = (missed, ...found) => withMissed(missed, found, () => true)

describe("offsets that were deleted before they were copied", () => {
  let undo = () => {}
  afterEach(() => undo())

  it("are stored in the log and read back unchanged", () => {
    const missed = add(EMPTY, range(5, 9), range(2, 4, { partition: 1, kind: "expired" }))
    assert.deepStrictEqual(missedIn(missedConfigs(missed)), missed)
    assert.strictEqual(missedConfigs(EMPTY).size, 0)
    assert.deepStrictEqual(sumsOf(missed), { lost: 4, expired: 2 })
  })

  it("are counted once, even if they are reported again", () => {
    const first = add(EMPTY, range(5, 9))
    assert.deepStrictEqual(add(first, range(5, 9)), first)
    assert.deepStrictEqual(add(first, range(5, 12)).ranges, [range(5, 12)])
    assert.deepStrictEqual(add(first, range(5, 12, { kind: "expired" })).ranges, [
      range(5, 9),
      range(9, 12, { kind: "expired" })
    ])
    assert.lengthOf(add(first, range(5, 9, { topicId: B }), range(5, 9, { partition: 1 })).ranges, 3)
    assert.deepStrictEqual(add(first, range(20, 22)).ranges, [range(5, 9), range(20, 22)])
  })

  it("are forgotten with their topic", () => {
    const missed = withMissed(add(EMPTY, range(5, 9)), [range(1, 2, { topicId: B })], (topicId) => topicId === B)
    assert.deepStrictEqual(missed.ranges, [range(1, 2, { topicId: B })])
  })

  it("are reduced to totals if there are too many ranges, starting with the expired ones", () => {
    undo = changeLimits({ mirrorMissedRangesKept: 2 })
    const missed = add(EMPTY, range(1, 2), range(5, 8, { kind: "expired" }), range(10, 14), range(20, 21))
    assert.deepStrictEqual(missed, { ranges: [range(10, 14), range(20, 21)], others: { lost: 1, expired: 3 } })
    assert.deepStrictEqual(sumsOf(missed), { lost: 6, expired: 3 })
  })
})
