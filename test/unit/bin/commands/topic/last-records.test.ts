/**
 * Goal: the search for `--last` finds exactly the last N records, wherever offsets have none.
 * Method: partitions with random gaps, behind a reader that counts its rounds.
 */
import { Effect } from "effect"
import { afterEach, assert, it } from "vitest"
import { narrowToLast } from "../../../../../bin/commands/topic/records/last-records.ts"
import { programLimits } from "../../../../../bin/limits.ts"
import { testSeed } from "../../../../support/random-runs.ts"
import { seededRandom } from "../../../../support/seeded-random.ts"

const { lastOffsetsKept } = programLimits
afterEach(() => void Object.assign(programLimits, { lastOffsetsKept }))

/** Returns the offsets that the command would print for each partition. */
const search = (partitions: number[][], end: number, count: number) => {
  let rounds = 0
  const within = (range) => partitions[range.partition]!.filter((at) => at >= range.offset && at < range.end)
  const read = (ranges, _bytes, { onRecord }) =>
    Effect.sync(() => {
      rounds++
      for (const range of ranges) for (const offset of within(range)) onRecord({ offset }, range.partition)
    })
  const ranges = partitions.map((_, partition) => ({ topic: "t", partition, offset: 0, end }))
  return { found: Effect.runSync(narrowToLast({ read }, ranges, count)).map(within), rounds }
}

it.each([1, 7, 1_000])("finds the last records with memory for %i offsets", (kept) => {
  Object.assign(programLimits, { lastOffsetsKept: kept })
  const random = seededRandom(testSeed())
  for (let count = 0; count <= 110; count++) {
    const partitions = [0, 0.05, 0.5, 1].map((share) => [...Array(100).keys()].filter(() => random() < share))
    const expected = partitions.map((offsets) => (count === 0 ? [] : offsets.slice(-count)))
    assert.deepEqual(search(partitions, 100, count).found, expected, `--last ${count}`)
  }
})

it("crosses a gap of a billion offsets in a few rounds", () => {
  const { found, rounds } = search([[3, 5, 1e9]], 1e9 + 2, 2)
  assert.deepEqual(found, [[5, 1e9]])
  assert.isBelow(rounds, 20)
})
