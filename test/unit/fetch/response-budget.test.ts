// Goal: slow readers leave memory for the next answer. Method: shares taken, cut and given back in any order (seeded).
import { assert, describe, it } from "vitest"
import { FetchResponseBudget, type ResponseShare } from "#core/fetch/response-budget.ts"
import { seededRandom } from "../../support/seeded-random.ts"

describe("AnswerRoom", () => {
  it("gives half of what is free, and less where less is asked for", () => {
    const room = new FetchResponseBudget(1_600)
    assert.deepStrictEqual(
      [10_000, 10_000, 100, 10_000].map((asked) => room.take(asked).bytesMax),
      [800, 400, 100, 150]
    )
    assert.strictEqual(room.heldBytes, 1_450)
  })

  it("gives slow readers equal shares, and leaves one free", () => {
    const room = new FetchResponseBudget(1_100_000)
    const shares = Array.from({ length: 10 }, () => room.take(1_100_000))
    for (let round = 0; round < 1_000; round++) {
      const at = round % shares.length
      shares[at]!.shrinkTo(0)
      shares[at] = room.take(1_100_000)
    }
    for (const { bytesMax } of shares) assert.approximately(bytesMax, 100_000, 100)
    assert.approximately(room.heldBytes, 1_000_000, 100)
  })

  it("is empty when all was released, however often and in whatever order (seed 5)", () => {
    const random = seededRandom(5)
    const room = new FetchResponseBudget(10_000)
    const held: Array<ResponseShare> = []
    for (let step = 0; step < 5_000; step++) {
      if (random() < 0.5) held.push(room.take(Math.floor(random() * 12_000)))
      else held[Math.floor(random() * held.length)]?.shrinkTo(Math.floor(random() * 5_000))
      assert.isTrue(room.heldBytes >= 0 && room.heldBytes <= 10_000)
    }
    for (const share of held) share.shrinkTo(0)
    assert.strictEqual(room.heldBytes, 0)
  })
})
