/**
 * Goal: no order of commands lets an ordinary topic take the name of a deleted topic that the source may own.
 * Method: the sequencer's rules decide the commands on a log state in memory.
 */
import { assert, describe, it, onTestFinished } from "vitest"
import { mirrorResource, reservationOf, retiredNamesOf } from "#core/log/features/ownership/reserved-names.ts"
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

const stateWith = (configs) => {
  const state = stateWithTopic()
  settle(state, [{ kind: "raise-format", level: 5 }, creation(2, configs)])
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
    assert.isEmpty(state.configured("broker"))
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
