// `region abandon` waits for exactly those rewrite plans that will save lost records.
import { expect, it } from "vitest"
import { findSavingPlans } from "#replication/buckets/saving-plans.ts"

const buckets = ["east", "west", "europe"].map((name) => ({ name, region: name, zone: name }))
const bucketSets = new Map([
  ["quorum", { name: "quorum", buckets: ["east", "west", "europe"], writes: 2, failureDomain: "region" }],
  ["local=west", { name: "local=west", buckets: ["west"], writes: 1, failureDomain: "region" }]
])
const topicId = "1".repeat(32)
const loss = { region: "west", isResponding: false }
const LOST_OFFSETS = 20

/** Returns a plan that moves ten offsets, and whose output is in the `written` buckets. */
const moveOf = (baseOffset, written, { partition = 0, bucketSet = "quorum" } = {}) => {
  const piece = {
    topicId,
    partition,
    generation: 1,
    baseOffset,
    nextOffset: baseOffset + 10,
    inputBytes: 1,
    position: 1
  }
  const planId = `${partition}/${baseOffset}`
  return { planId, plan: { kind: "move", bucketSet, outputs: [{ pieces: [piece] }] }, buckets: written, sealedSeq: 0 }
}
const QUORUM = ["east", "west"]

it.each([
  ["waits for a plan with a quorum", [moveOf(0, QUORUM)], [0]],
  ["waits for consecutive plans with a quorum", [moveOf(0, QUORUM), moveOf(10, QUORUM)], [0, 1]],
  ["waits despite a stuck plan of another partition", [moveOf(0, [], { partition: 1 }), moveOf(0, QUORUM)], [1]],
  ["waits for a plan behind a slow one that needs no lost offsets", [moveOf(20, []), moveOf(0, QUORUM)], [1]],
  ["waits for a sealed plan that no longer has a quorum", [{ ...moveOf(0, ["east"]), sealedSeq: 7 }], [0]],
  ["does not wait for a plan without a quorum", [moveOf(0, ["east"])], []],
  ["does not wait for a plan behind a stuck one", [moveOf(0, []), moveOf(10, QUORUM)], []],
  ["does not wait for a plan of other offsets", [moveOf(20, QUORUM)], []],
  ["does not wait for a plan whose output is lost", [moveOf(0, ["west"], { bucketSet: "local=west" })], []]
])("the command %s", (_name, open, expected) => {
  const readsLost = ({ outputs: [{ pieces }] }) => pieces[0].baseOffset < LOST_OFFSETS
  const hasLostInputs = new Map(open.map(({ planId, plan }) => [planId, readsLost(plan)]))
  const saving = findSavingPlans({ buckets, bucketSets }, open, { ...loss, hasLostInputs })
  expect(saving.map((rewrite) => open.indexOf(rewrite))).toEqual(expected)
})

it("the command waits for a plan with a quorum whose inputs it has not examined", () => {
  const open = [moveOf(20, QUORUM)]
  expect(findSavingPlans({ buckets, bucketSets }, open, { ...loss, hasLostInputs: new Map() })).toEqual(open)
})
