/**
 * Goal: a pin or an opt-out from inline writes ends only through a request that names it.
 * Method: a client sends Kafka's requests to simulated agents.
 */
import { assert, it } from "vitest"
import { newTopicConfigsOf, submitCreation } from "#core/agent/topics/new-topic.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { createTopicOf } from "../../unit/log/log-builders.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedMirror } from "../mirror/scripted-mirror.ts"
import { autoCreate, create, release, remove, undelete } from "../mirror/topic-requests.ts"

const RESTRICTED = { "meridian.inline": "false", "meridian.placement": `local:${REGIONS[2]}` }

const submitTopic = (m, number, configs) =>
  m.run(m.agent.log.submit({ ...createTopicOf("patients", number), configs: Object.entries(configs) }))

const start = (configs: object = RESTRICTED) => {
  const m = new ScriptedMirror()
  submitTopic(m, 1, configs)
  return m
}

const configsOf = (m) => {
  m.run(m.agent.log.barrier)
  return Object.fromEntries(m.state.topicByName("patients").configs)
}

const alter = (m, resourceType, resourceName, values) => {
  const configs = Object.entries(values).map(([name, value]) => ({ name, value }))
  const { responses } = m.request(AlterConfigs, 2, {
    resources: [{ resourceType, resourceName, configs }],
    validateOnly: false
  })
  assert.strictEqual(responses[0].errorCode, 0)
  m.run(m.agent.log.barrier)
}

it("AlterConfigs keeps the restrictions that it omits, on a topic and on the cluster", () => {
  const m = start({ ...RESTRICTED, "segment.ms": "60000" })
  alter(m, 2, "patients", { "retention.ms": "1000" })
  assert.deepEqual(configsOf(m), { ...RESTRICTED, "retention.ms": "1000" })
  const defaults = { "meridian.default.placement": `local:${REGIONS[0]}`, "meridian.inline.auto.enable": "false" }
  alter(m, 4, "", defaults)
  alter(m, 4, "", { "log.retention.ms": "1000" })
  assert.deepEqual(Object.fromEntries(m.state.configsOf(ALL_BROKERS)), { ...defaults, "log.retention.ms": "1000" })
})

it("topics report the cluster's opt-out as a default, which a mirror can read and tools do not copy", () => {
  const m = start({})
  const resources = [{ resourceType: 2, resourceName: "patients", configurationKeys: ["meridian.inline"] }]
  const body = { resources, includeSynonyms: false, includeDocumentation: false }
  const describe = () => m.request(DescribeConfigs, 4, body).results[0].configs
  assert.isEmpty(describe())
  alter(m, 4, "", { "meridian.inline.auto.enable": "false" })
  assert.include(describe()[0], { value: "false", configSource: 5 })
})

it("every creation inherits the restrictions whatever the default is, until the name is released", () => {
  const m = start()
  alter(m, 4, "", { "meridian.default.placement": "async" })
  for (const recreate of [autoCreate, create]) {
    assert.deepEqual([remove(m, "patients"), recreate(m, "patients")], ["NONE", "NONE"])
    assert.deepEqual(configsOf(m), RESTRICTED)
  }
  remove(m, "patients")
  const listed = { names: [{ name: "patients", restrictions: RESTRICTED }], matched: 1 }
  assert.deepEqual([release(m, "pat*", true), release(m, "patients", false)], [listed, listed])
  autoCreate(m, "patients")
  assert.deepEqual(configsOf(m), { "meridian.placement": "async" })
})

it("a delayed creation does not replace a pin with the default placement", () => {
  const m = start({})
  alter(m, 4, "", { "meridian.default.placement": "async" })
  remove(m, "patients")
  const chosen = newTopicConfigsOf(m.state, "patients", new Map())
  submitTopic(m, 2, RESTRICTED)
  remove(m, "patients")
  const delayed = { ...createTopicOf("patients", 3), configs: [...chosen.configs] }
  assert.strictEqual(m.run(submitCreation(m.agent.log, delayed, chosen)), "exists")
})

it("a name that is pinned to a removed region gets no topic", () => {
  const m = start({ "meridian.placement": "local:mars" })
  assert.deepEqual([create(m, "other"), remove(m, "other"), remove(m, "patients")], ["NONE", "NONE", "NONE"])
  assert.deepEqual([autoCreate(m, "patients"), create(m, "patients")], ["LEADER_NOT_AVAILABLE", "INVALID_CONFIG"])
  assert.include(undelete(m, "other", "patients"), "keeps meridian.placement=local:mars")
})
