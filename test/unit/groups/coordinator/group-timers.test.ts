// Goal: groups are woken in the order of their times, each for its newest one. Method: a plain list as the second opinion.
import { assert, describe, it } from "vitest"
import { GroupTimers } from "#core/groups/coordinator/group-timers.ts"
import { seededRandom } from "../../../support/seeded-random.ts"

const drain = (timers: GroupTimers, nowMs: number): Array<string> => {
  const due: Array<string> = []
  for (let next = timers.takeDue(nowMs); next !== undefined; next = timers.takeDue(nowMs)) due.push(next)
  return due
}

describe("timers of groups", () => {
  it("give who is due, the earliest first, and nobody else", () => {
    const timers = new GroupTimers()
    timers.set("b", 20)
    timers.set("c", 30)
    timers.set("a", 10)
    assert.strictEqual(timers.nextMs, 10)
    assert.deepStrictEqual(drain(timers, 9), [])
    assert.deepStrictEqual(drain(timers, 20), ["a", "b"])
    assert.strictEqual(timers.nextMs, 30)
  })

  it("go by a group's newest time, earlier or later", () => {
    const timers = new GroupTimers()
    timers.set("a", 10)
    timers.set("b", 20)
    timers.set("a", 30)
    timers.set("b", 5)
    assert.strictEqual(timers.size, 2)
    assert.deepStrictEqual(drain(timers, 29), ["b"])
    assert.deepStrictEqual(drain(timers, 30), ["a"])
    assert.strictEqual(timers.nextMs, Infinity)
  })

  it("are right for any order of calls", () => {
    for (let seed = 1; seed <= 50; seed += 1) {
      const random = seededRandom(seed)
      const below = (count: number): number => Math.floor(random() * count)
      const timers = new GroupTimers()
      const expected = new Map<string, number>()
      for (let step = 0; step < 300; step += 1) {
        if (below(4) > 0) {
          const [groupId, atMs] = [`g${below(40)}`, below(1_000)]
          timers.set(groupId, atMs)
          expected.set(groupId, atMs)
          continue
        }
        const nowMs = below(1_000)
        const due = drain(timers, nowMs).map((groupId) => expected.get(groupId)!)
        const wanted = [...expected.values()].filter((atMs) => atMs <= nowMs).toSorted((a, b) => a - b)
        assert.deepStrictEqual(due, wanted, `seed ${seed}, step ${step}`)
        for (const [groupId, atMs] of expected) if (atMs <= nowMs) expected.delete(groupId)
      }
    }
  })
})
