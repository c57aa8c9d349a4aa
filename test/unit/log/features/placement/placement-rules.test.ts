/**
 * Goal: of an evacuation and a concurrent pin to the same region, the sequencer accepts only the first.
 * Method: both commands are built from the same log state, and are decided in one entry or in two.
 */
import { assert, it } from "@effect/vitest"
import { logLimits } from "#core/log/limits.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { batchOf, commitOf, createTopicOf, NOW_MS, runOf, settle, stateWithTopic, TOPIC } from "../../log-builders.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

const configure = (resource, after, before = []) => ({ kind: "configure", resource, before, after })
const membersWith = (state) => [["bucket/b", `${state} 1 west/west quorum`]]
const EVACUATE = configure(REGIONS_RESOURCE, membersWith("leaving"))

const pinsTo = (region) => {
  const configs = [["meridian.placement", `local:${region}`]]
  return {
    "a new topic": { ...createTopicOf("clicks", 2), configs },
    "an existing topic": configure({ type: "topic", name: TOPIC }, configs, createTopicOf("orders").configs),
    "the default placement": configure(ALL_BROKERS, [["meridian.default.placement", `local:${region}`]])
  }
}

const newState = () => {
  const state = stateWithTopic()
  return state
}

/** Returns whether each command is accepted, and checks that this does not depend on the number of entries. */
const acceptedOf = (...commands) => {
  const state = newState()
  const apart = commands.flatMap((command) => settle(state, [command]))
  assert.deepEqual(settle(newState(), commands), apart)
  return apart.map(({ result }) => result === "created" || result === "configured")
}

it.each(Object.keys(pinsTo("west")))("the pin of %s and the evacuation of its region exclude each other", (name) => {
  const [pin, elsewhere] = [pinsTo("west")[name], pinsTo("east")[name]]
  assert.deepEqual(acceptedOf(pin, EVACUATE), [true, false])
  assert.deepEqual(acceptedOf(EVACUATE, pin), [true, false])
  assert.deepEqual([...acceptedOf(elsewhere, EVACUATE), ...acceptedOf(EVACUATE, elsewhere)], [true, true, true, true])
  const restore = configure(REGIONS_RESOURCE, membersWith("counts"), EVACUATE.after)
  assert.deepEqual(acceptedOf(EVACUATE, restore, pin), [true, true, true])
})

it("a region is not evacuated while records of an unpinned topic are still in its local set", () => {
  const state = newState()
  settle(state, [commitOf(1, [runOf([batchOf()])], { bucketSet: "local=west" })])
  assert.deepEqual(settle(state, [EVACUATE]), [{ result: "changed" }])
})

it("a move starts at the time of the new placement, also if no entry has recently advanced the log's time", () => {
  const state = newState()
  settle(state, [commitOf(1, [runOf([batchOf()])])])
  settle(state, [pinsTo("west")["an existing topic"]], NOW_MS + 30_000)
  assert.equal(state.moves.get(TOPIC).startedAtMs, NOW_MS + 30_000)
})

it.each([
  ["leaving", 1, ["a", "b"], "tooLate"],
  ["left", 1, ["a", "b"], "tooLate"],
  ["leaving", 0, ["a", "b"], "accepted"],
  ["leaving", 1, ["a", "c"], "accepted"],
  ["counts", 1, ["a", "b"], "accepted"]
])(
  "if bucket b is %s, a segment %i ms after the notice period in %j is %s",
  (stage, lateMs, ackedBuckets, expected) => {
    const state = newState()
    const sinceMs = NOW_MS - logLimits.evacuationNoticeMs - lateMs
    settle(state, [configure(REGIONS_RESOURCE, [["bucket/b", `${stage} ${sinceMs} west/west quorum`]])])
    const commit = commitOf(1, [runOf([batchOf()])], { createdAtMs: NOW_MS, ackedBuckets })
    assert.equal(decide(state, [commit], { nowMs: NOW_MS }).results[0].runs[0][0].result, expected)
  }
)
