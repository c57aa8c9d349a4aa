// Goal: memory is reserved before it is held, first come first served, and nobody waits for ever.
import { assert, describe, it } from "vitest"
import { Budget } from "#core/model/budget.ts"

describe("Budget", () => {
  it("grants what fits and makes the rest wait in order", () => {
    const budget = new Budget(100)
    const order: Array<string> = []
    assert.isTrue(budget.tryReserve(60))
    budget.reserve(50, () => order.push("large"))
    budget.reserve(10, () => order.push("small"))
    assert.deepStrictEqual(order, [], "the small one does not overtake the large one")
    assert.isFalse(budget.tryReserve(1), "nor does anyone who comes later")
    budget.release(60)
    assert.deepStrictEqual(order, ["large", "small"])
    assert.strictEqual(budget.held, 60)
  })

  it("counts as fully used while a reservation waits", () => {
    const budget = new Budget(100)
    budget.tryReserve(60)
    assert.strictEqual(budget.usage, 0.6)
    budget.reserve(50, () => {})
    assert.strictEqual(budget.usage, 1)
  })

  it("grants more than the budget where nothing else is held", () => {
    const budget = new Budget(100)
    assert.isTrue(budget.tryReserve(500))
    let granted = false
    budget.reserve(1, () => (granted = true))
    assert.isFalse(granted)
    budget.release(500)
    assert.isTrue(granted)
  })

  it("lets the next one in when a waiter gives up", () => {
    const budget = new Budget(100)
    budget.tryReserve(50)
    const giveUp = budget.reserve(80, () => assert.fail("it gave up"))
    let granted = false
    budget.reserve(50, () => (granted = true))
    giveUp()
    assert.isTrue(granted)
    assert.strictEqual(budget.waiting, 0)
  })

  it("refuses a release of more than is held", () => {
    const budget = new Budget(100)
    budget.tryReserve(10)
    assert.throws(() => budget.release(11), /within the reserved amount, got 11/)
  })
})
