/**
 * Goal: a group goes by what is set for it, for all agents, and in the topology, in this order; and clients are told just that.
 * Method: what DescribeConfigs shows of a group against what its coordinator goes by, for each place that a value can be in.
 */
import { assert, describe, it } from "vitest"
import { describeGroupConfigs } from "#core/agent/topics/config-description.ts"
import { parseSettings } from "#core/config/settings.ts"
import { consumerGroupSettingsOf, coordinatorSettingsOf } from "#core/groups/coordinator/coordinator-settings.ts"

const settingsOf = (written: Readonly<Record<string, unknown>>) => {
  const parsed = parseSettings(written)
  assert(parsed.ok)
  return parsed.settings
}

interface Written {
  readonly topology?: Readonly<Record<string, unknown>>
  readonly cluster?: Readonly<Record<string, string>>
  readonly group?: Readonly<Record<string, string>>
}

/** Time between assignments, between heartbeats, and session; once all ways agree. */
const timesOf = ({ topology = {}, cluster = {}, group = {} }: Written) => {
  const settings = settingsOf(topology)
  const [ofAll, own] = [new Map(Object.entries(cluster)), new Map(Object.entries(group))]
  const acting = consumerGroupSettingsOf(settings, { configsOf: ({ type }) => (type === "group" ? own : ofAll) }, "g")
  const times = [acting.assignmentIntervalMs, acting.heartbeatIntervalMs, acting.sessionTimeoutMs]
  // What one agent has for itself does not count: another may coordinate.
  const dynamic = { cluster: ofAll, broker: new Map([["group.consumer.assignment.interval.ms", "77"]]) }
  const names = ["assignment.interval", "heartbeat.interval", "session.timeout"].map((name) => `consumer.${name}.ms`)
  const shown = describeGroupConfigs(own, { dynamic, settings }, names).map(({ value }) => Number(value))
  assert.deepStrictEqual(shown, times)
  return times
}

describe("settings of consumer groups", () => {
  it("are Kafka's where nothing is written", () => {
    assert.deepStrictEqual(timesOf({}), [1_000, 5_000, 45_000])
  })

  it("are the group's own, else those of all agents, else the topology's", () => {
    const topology = {
      "group.consumer.assignment.interval.ms": 1,
      "group.consumer.heartbeat.interval.ms": 2,
      "group.consumer.session.timeout.ms": 3
    }
    const cluster = { "group.consumer.assignment.interval.ms": "10" }
    const group = { "consumer.assignment.interval.ms": "100", "consumer.session.timeout.ms": "50000" }
    assert.deepStrictEqual(timesOf({ topology }), [1, 2, 3])
    assert.deepStrictEqual(timesOf({ topology, cluster }), [10, 2, 3])
    assert.deepStrictEqual(timesOf({ topology, cluster: { "group.consumer.session.timeout.ms": "30" } }), [1, 2, 30])
    assert.deepStrictEqual(timesOf({ topology, cluster, group }), [100, 2, 50_000])
  })

  it("say which assignors there are, and which groups may change their protocol", () => {
    const { consumerGroups } = coordinatorSettingsOf(
      settingsOf({ "group.consumer.assignors": "range", "group.consumer.migration.policy": "Upgrade" }),
      { configsOf: () => new Map() }
    )
    assert.deepStrictEqual(consumerGroups.assignors, ["range"])
    assert.strictEqual(consumerGroups.migrationPolicy, "upgrade")
  })
})
