/** Compares SortedValues with a map that is sorted after each round of random changes. */
import { assert, it } from "@effect/vitest"
import { SortedValues } from "#core/model/collections/sorted-values.ts"
import { randomOf } from "../log/log-builders.ts"

it("returns the values in key order after any insertions, replacements and deletions", () => {
  const random = randomOf(1)
  const sorted = new SortedValues<number>()
  const expected = new Map<string, number>()
  for (const changes of [1, 1, 2, 30, 10_000, 1, 3, 500]) {
    for (let change = 0; change < changes; change += 1) {
      const key = `topic-${Math.floor(random() * 6_000)}`
      const isDeletion = random() < 0.3
      for (const each of [sorted, expected]) void (isDeletion ? each.delete(key) : each.set(key, change))
    }
    assert.equal(
      sorted.values().join(),
      [...expected.keys()]
        .sort()
        .map((key) => expected.get(key))
        .join()
    )
  }
})

it("returns the same array until the next change, and never modifies that array", () => {
  const sorted = new SortedValues<number>()
  sorted.set("b", 2)
  const before = sorted.values()
  assert.strictEqual(sorted.values(), before)
  sorted.set("b", 2)
  assert.notStrictEqual(sorted.values(), before)
  sorted.set("a", 1)
  assert.deepEqual([before, sorted.values()], [[2], [1, 2]])
})
