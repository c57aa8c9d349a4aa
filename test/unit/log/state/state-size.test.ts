/** Goal: topics, partitions and configs cannot outgrow the agents' memory, and a full cluster continues to work. */
import { assert, describe, it } from "@effect/vitest"
import { encodeCheckpoint, restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { decide } from "#core/log/sequencer/decide.ts"
import { createLogState } from "#core/log/state/log-state.ts"
import { NO_LIMITS, stateLimitsOf } from "#core/log/state/state-size.ts"
import { GiB } from "#core/model/byte-units.ts"
import { changeLimits } from "../../../support/limits.ts"
import { onTestFinished } from "vitest"
import { applyEffects, createTopicOf, idOf, NOW_MS, stateWithTopic, TOPIC } from "../log-builders.ts"

/** The cluster has one topic with two partitions. `run` decides one entry, and returns its results. */
const clusterWith = (limits: object) => {
  const state = stateWithTopic()
  const run = (...commands) => {
    const { effects, results } = decide(state, commands, { nowMs: NOW_MS, stateLimits: { ...NO_LIMITS, ...limits } })
    applyEffects(state, effects)
    return results.map(({ result }) => result)
  }
  return { state, run }
}

const growTo = (partitions: number) => ({ kind: "create-partitions", topicId: TOPIC, partitions, mayBeDone: false })
const configure = (type: string, name: string, before, after) => ({
  kind: "configure",
  resource: { type, name },
  before,
  after
})
const DELETE = { kind: "delete-topic", topicId: TOPIC, mayBeDone: false }
const LARGE = [["key", "x".repeat(1_000)]]

describe("the limits on the size of the log state", () => {
  it("follow the smallest agent's memory up to a ceiling", () => {
    const partitions = [1, 2, 64].map((gib) => stateLimitsOf(gib * GiB).partitions)
    assert.deepStrictEqual(partitions, [250_000, 500_000, 1_000_000])
  })

  it("count the earlier commands of the same entry", () => {
    const { run } = clusterWith({ partitions: 7 })
    const results = run(createTopicOf("a", 2, 3), createTopicOf("b", 3, 3), growTo(5), growTo(4), growTo(5))
    assert.deepStrictEqual(results, ["created", "full", "full", "created", "full"])
    assert.deepStrictEqual(clusterWith({ topics: 2 }).run(createTopicOf("a", 2), createTopicOf("b", 3)), [
      "created",
      "full"
    ])
  })

  it("count a deleted topic until it is purged, so that it can always be restored", () => {
    const { run } = clusterWith({ topics: 1, partitions: 2 })
    assert.deepStrictEqual([run(DELETE), run(createTopicOf("a", 2))], [["deleted"], ["full"]])
    assert.deepStrictEqual(run({ kind: "restore-topic", topicId: TOPIC, name: "orders" }), ["restored"])
    run(DELETE)
    assert.deepStrictEqual(run({ kind: "purge-topic", topicId: TOPIC, deletedAtMs: NOW_MS }), ["purged"])
    assert.deepStrictEqual(run(createTopicOf("a", 2)), ["created"])
  })

  it("refuse larger configs of topics, groups and quotas", () => {
    const { run } = clusterWith({ configBytes: 1_500 })
    assert.deepStrictEqual(run(configure("group", "g", [], LARGE)), ["configured"])
    const results = run(
      configure("quota", "q", [], LARGE),
      configure("broker", `replicas/${TOPIC}`, [], LARGE),
      configure("topic", TOPIC, [["cleanup.policy", "delete"]], LARGE),
      { ...createTopicOf("a", 2), configs: LARGE }
    )
    assert.deepStrictEqual(results, ["full", "full", "full", "full"])
    run(configure("group", "g", LARGE, []))
    assert.deepStrictEqual(run(configure("quota", "q", [], LARGE)), ["configured"])
  })

  it("let a cluster that is above them repeat commands, shrink, and keep its own records", () => {
    onTestFinished(changeLimits({ configResourcesMax: 0 }))
    const { run } = clusterWith({ topics: 0, partitions: 0, configBytes: 0 })
    const results = run(
      createTopicOf("orders"),
      createTopicOf("__consumer_offsets", 2),
      configure("topic", TOPIC, [["cleanup.policy", "delete"]], []),
      configure("broker", "evicted-producers", [], [["highest", "1"]]),
      { kind: "configure-topics", changes: [{ topicId: TOPIC, before: [], after: LARGE }] }
    )
    assert.deepStrictEqual(results, ["created", "created", "configured", "configured", "configured"])
  })

  it("do not apply to a recovery", () => {
    onTestFinished(changeLimits({ topicsMax: 0, partitionsMax: 0 }))
    const { results } = decide(clusterWith({}).state, [createTopicOf("a", 2), growTo(9)], { nowMs: NOW_MS })
    assert.deepStrictEqual(
      results.map(({ result }) => result),
      ["created", "created"]
    )
  })

  it("see the same size on an agent that starts from a checkpoint", () => {
    const { state, run } = clusterWith({})
    run(createTopicOf("a", 2, 3), growTo(4), configure("group", "g", [], LARGE))
    run(configure("topic", idOf("topic", 2), [["cleanup.policy", "delete"]], []), DELETE)
    assert.deepStrictEqual(state.size, { topics: 2, partitions: 7, configBytes: 84 + 1_068 })
    const restored = createLogState(0)
    restoreLogState(restored, encodeCheckpoint(state))
    assert.deepStrictEqual(restored.size, state.size)
  })
})
