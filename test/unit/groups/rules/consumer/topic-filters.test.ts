/** Goal: a regular expression gives each member only topics that it may see, also over changes of rights and of the coordinator. */
import { assert, describe, it } from "vitest"
import { ConsumerScript } from "./consumer-script.ts"

/** Members subscribe to everything. `visible`: the names of topics, a letter each. */
const started = () => {
  const script = new ConsumerScript({}, { filtersTopics: true })
  const beat = (memberId: string, visible: string): void => {
    const topicFilter = { key: visible, allows: (name: string) => visible.includes(name) }
    const epoch = script.state === "none" ? 0 : (script.group.members.get(memberId)?.epoch ?? 0)
    script.pass(100)
    assert.match(script.heartbeat(memberId, epoch, { subscribedTopicRegex: ".*", topicFilter, has: [] }), /^\d/)
  }
  const targets = () =>
    Array.from(script.group.members.values(), ({ target }) =>
      Array.from(target.keys(), (topicId) => script.topics.topicById(topicId)!.name)
        .sort()
        .join("")
    )
  return { script, beat, targets }
}

describe("a regular expression", () => {
  it("matches for each member by its own rights", () => {
    const { beat, targets } = started()
    beat("a", "t")
    beat("b", "u")
    assert.deepStrictEqual(targets(), ["t", "u"])
    beat("a", "tu")
    beat("b", "t")
    assert.deepStrictEqual(targets(), ["tu", "t"])
  })

  it("causes no rebalance by a hidden topic, other ACLs, or a new coordinator", () => {
    const { script, beat } = started()
    beat("a", "t")
    beat("b", "u")
    const { epoch } = script.group
    script.topics.create("v", 1)
    script.changeTopics("v")
    beat("a", "tx")
    script.takeOver()
    beat("a", "t")
    beat("b", "u")
    assert.strictEqual(script.group.epoch, epoch)
  })

  it("gives nothing new to a member that a new coordinator has not heard yet", () => {
    const { script, beat, targets } = started()
    beat("a", "u")
    script.takeOver()
    beat("b", "t")
    assert.deepStrictEqual(targets(), ["u", "t"])
  })

  it.each([
    ["", ""],
    ["tu", "u"]
  ])("follows rights that became %j while the coordinator changed", (visible, gained) => {
    const { script, beat, targets } = started()
    beat("a", "t")
    beat("b", "t")
    script.takeOver()
    beat("a", "t")
    beat("b", visible)
    assert.strictEqual(targets()[0], "t")
    assert.strictEqual(targets()[1]!.slice(-1), gained)
  })
})
