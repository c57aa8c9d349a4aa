// Goal: requests pass one point in their order, whichever is ready first and whichever fails.
import { assert, describe, it } from "vitest"
import { ProduceOrder } from "#core/server/produce-order.ts"

const line = (count: number) => {
  const order: Array<number> = []
  const places: Array<ProduceOrder> = []
  for (let index = 0; index < count; index++) places.push(new ProduceOrder(places.at(-1)))
  const go = (index: number) =>
    places[index]!.whenFirst(() => {
      order.push(index)
      places[index]!.leave()
    })
  return { order, places, go }
}

describe("ProduceOrder", () => {
  it("keeps the order, whichever is ready first", () => {
    const { order, go } = line(4)
    for (const index of [2, 1, 3]) go(index)
    assert.deepStrictEqual(order, [])
    go(0)
    assert.deepStrictEqual(order, [0, 1, 2, 3])
  })

  it("ends the waits behind a request that has failed, without making one of them first", () => {
    const { places } = line(4)
    const found: Array<boolean> = []
    places[1]!.leave()
    places[2]!.whenFirst(() => found.push(places[2]!.isFirst))
    places[0]!.fail()
    places[2]!.fail()
    places[3]!.whenFirst(() => found.push(places[3]!.isFirst))
    assert.deepStrictEqual(found, [false, false])
  })

  it("is there at once where nobody is in front any more", () => {
    const first = new ProduceOrder(undefined)
    assert.isTrue(first.isFirst)
    first.leave()
    assert.isTrue(new ProduceOrder(first).isFirst)
  })

  it("skips a request that ended early, but not the one before it", () => {
    const { order, places, go } = line(4)
    places[1]!.leave()
    places[2]!.leave()
    go(3)
    assert.deepStrictEqual(order, [])
    go(0)
    assert.deepStrictEqual(order, [0, 3])
  })

  it("goes past a request that gave up while it waited", () => {
    const { order, places, go } = line(3)
    places[1]!.whenFirst(() => assert.fail("it has given up"))
    places[1]!.leave()
    go(2)
    go(0)
    assert.deepStrictEqual(order, [0, 2])
  })
})
