/**
 * Goal: no order of commands lets an ordinary topic take the name of a deleted topic that the source may own, or end a
 * restriction of a deleted topic without naming it.
 * Method: the sequencer's rules decide the commands on a log state in memory.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { mirrorResource, reservationOf, retiredNamesOf } from "#core/log/features/ownership/reserved-names.ts"
import { sortedConfigs } from "#core/log/state/resource-configs.ts"
import { namesBeforeRenaming } from "#replication/mirror/document/topic-patterns.ts"
import { changeLimits } from "../../../../support/limits.ts"
import { applyEffects, createTopicOf, settle, stateWithTopic } from "../../log-builders.ts"

const MIRRORED = ["meridian.mirror", "old"]
const PINNED = ["meridian.placement", "local:eu"]
const creation = (number: number, configs = [], name = "a.b") => ({ ...createTopicOf(name, number), configs })
const { topicId } = creation(2)
const DELETION = { kind: "delete-topic", topicId, mayBeDone: false }
const resultsOf = (state, ...commands) => settle(state, commands).map(({ result }) => result)
const setMirror = (state, configs) =>
  applyEffects(state, [{ kind: "configured", resource: mirrorResource("old"), configs }])

const stateWith = (configs, level = 5) => {
  const state = stateWithTopic()
  settle(state, [{ kind: "raise-format", level }, creation(2, configs)])
  setMirror(state, [["document", "{}"]])
  return state
}

describe.each([
  ["mirror", MIRRORED],
  ["unconfirmed", ["meridian.mirror.hold", "Infinity recovered/old"]]
])("the name of a deleted %s topic", (_, ownership) => {
  it("is refused to all but its mirror, even in the entry of the deletion", () => {
    const state = stateWith([ownership, PINNED])
    const rivals = [creation(3), creation(4, [], "a_b"), creation(5, [["meridian.mirror", "other"]])]
    assert.deepEqual(resultsOf(state, DELETION, ...rivals), ["deleted", "exists", "exists", "exists"])
    assert.include(reservationOf(state, "a.b"), { mirror: "old", placement: "local:eu" })
    const undeletes = ["a.b", "saved"].map((name) => ({ kind: "restore-topic", topicId, name }))
    assert.deepEqual(resultsOf(state, ...undeletes, creation(6, [MIRRORED])), ["exists", "restored", "created"])
    assert.isUndefined(reservationOf(state, "a.b"))
  })

  it("is retired after an older agent has deleted the mirror and left the reservation", () => {
    const state = stateWith([ownership])
    settle(state, [DELETION])
    setMirror(state, [])
    assert.lengthOf(retiredNamesOf(state), 1)
    assert.deepEqual(resultsOf(state, creation(3)), ["created"])
    assert.strictEqual(state.configs.reservationCount, 0)
  })
})

it("names without a topic leave room for other configs", () => {
  onTestFinished(changeLimits({ configResourcesMax: 3 }))
  const state = stateWith([MIRRORED])
  const [first, second, third] = ["a", "b", "c"].map((name) => {
    return { kind: "configure", resource: { type: "group", name }, before: [], after: [["key", "value"]] }
  })
  assert.deepEqual(resultsOf(state, DELETION, first), ["deleted", "configured"])
  assert.deepEqual(resultsOf(state, second, creation(3, [MIRRORED]), third), ["configured", "created", "full"])
})

describe("the name of a deleted restricted topic", () => {
  const OPTED_OUT = ["meridian.inline", "false"]
  const configsOf = (state, name = "a.b") => sortedConfigs(state.topicByName(name).configs)

  it.each([
    ["in the entry of the deletion", () => []],
    ["after the purge", (state) => [{ kind: "purge-topic", topicId, ...state.keptTopics.get(topicId) }]]
  ])("passes its restrictions to the next topic %s", (_, between) => {
    const state = stateWith([OPTED_OUT, PINNED, ["retention.ms", "1"]], 7)
    if (between.length > 0) assert.deepEqual(resultsOf(state, DELETION), ["deleted"])
    const results = resultsOf(state, ...(between.length > 0 ? between(state) : [DELETION]), creation(3, [], "a_b"))
    assert.deepEqual(results, [between.length > 0 ? "purged" : "deleted", "created"])
    assert.deepEqual(configsOf(state, "a_b"), [OPTED_OUT, PINNED])
    assert.strictEqual(state.configs.reservationCount, 0)
  })

  it("loses only the restriction that the creation names", () => {
    const [state, quorum] = [stateWith([OPTED_OUT, PINNED], 7), ["meridian.placement", "quorum"]]
    settle(state, [DELETION, creation(3, [quorum])])
    assert.deepEqual(configsOf(state), [OPTED_OUT, quorum])
  })

  it("keeps them after its mirror is deleted", () => {
    const state = stateWith([OPTED_OUT, MIRRORED, PINNED], 7)
    settle(state, [DELETION])
    setMirror(state, [])
    settle(state, [creation(3)])
    assert.deepEqual(configsOf(state), [OPTED_OUT, PINNED])
  })

  it("is not given to an undeleted topic that lacks them", () => {
    const [state, other] = [stateWith([PINNED], 7), creation(3, [], "other")]
    settle(state, [other, DELETION, { ...DELETION, topicId: other.topicId }])
    const undeletes = [other.topicId, topicId].map((id) => ({ kind: "restore-topic", topicId: id, name: "a.b" }))
    assert.deepEqual(resultsOf(state, ...undeletes), ["exists", "restored"])
  })

  it("is not forgotten at the limit, which refuses the deletion instead", () => {
    onTestFinished(changeLimits({ reservedNamesMax: 1 }))
    const [state, others] = [stateWith([PINNED], 7), [creation(3, [OPTED_OUT], "b"), creation(4, [], "c")]]
    settle(state, others)
    const deletions = others.map((each) => ({ ...DELETION, topicId: each.topicId }))
    assert.deepEqual(resultsOf(state, DELETION, ...deletions), ["deleted", "full", "deleted"])
    assert.deepEqual(resultsOf(state, creation(5), deletions[0]), ["created", "deleted"])
  })
})

it("frees the name of a deleted ordinary topic", () => {
  assert.deepEqual(resultsOf(stateWith([]), DELETION, creation(3)), ["deleted", "created"])
})

it.each([
  [undefined, "orders", ["orders"]],
  [{ "*": "old.*" }, "old.orders", ["orders"]],
  [{ "*": "old.*" }, "orders", []],
  [{ legacy: "orders", "eu-*-v1": "*" }, "orders", ["orders", "legacy", "eu-orders-v1"]],
  [{ "*": "old.*", orders: "sales" }, "old.orders", []]
])("finds the source topics that the rules %j rename to %s", (rules, name, expected) => {
  assert.deepEqual(namesBeforeRenaming(rules, name), expected)
})
