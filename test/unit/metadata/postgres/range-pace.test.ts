/** Checks how many ranges a bulk statement covers, with statements that only report a duration. */
import { assert, describe, it } from "@effect/vitest"
import { metadataStoreLimits } from "#backends/metadata/limits.ts"
import { refusal } from "#backends/metadata/postgres/failure.ts"
import { RangePace } from "#backends/metadata/postgres/bulk-pages.ts"

const { postgresRangesMin } = metadataStoreLimits

/** Sends statements of up to `ranges` ranges, and returns how many ranges each of them covered. */
const send = async (pace: RangePace, statements: number, durationOf: (count: number) => number, ranges = 1_000) => {
  const counts: Array<number> = []
  while (counts.length < statements) {
    const { covered } = await pace.send(Array.from({ length: ranges }), ({ length }) =>
      Promise.resolve({ durationMs: durationOf(length) })
    )
    counts.push(covered.length)
  }
  return counts
}

describe("the number of ranges in a bulk statement", () => {
  it("grows to all ranges on a distant server that looks them up quickly", async () => {
    assert.deepEqual(await send(new RangePace(), 3, (count) => 65 + count / 100), [postgresRangesMin, 128, 1_000])
  })

  it("stays low if each range costs a round trip between regions", async () => {
    assert.deepEqual(await send(new RangePace(), 3, (count) => 40 * count), [postgresRangesMin, 25, 25])
  })

  it("falls after a slow statement, but not after a small one", async () => {
    const pace = new RangePace()
    await send(pace, 3, () => 1)
    await send(pace, 1, () => 500, 1)
    assert.deepEqual(await send(pace, 2, (count) => 4 * count), [1_000, 250])
  })

  it("starts again from the minimum after a timeout", async () => {
    const pace = new RangePace()
    await send(pace, 3, () => 1)
    const timeout = refusal("TimedOut", "the statement took too long")
    assert.strictEqual(await pace.send([0], () => Promise.reject(timeout)).catch((error: unknown) => error), timeout)
    assert.deepEqual(await send(pace, 1, () => 1), [postgresRangesMin])
  })
})
