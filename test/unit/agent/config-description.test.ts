/** Goal: a tool that copies a topic's writable configs, as MirrorMaker 2 does, sends Kafka no config of Meridian's own. */
import { assert, it } from "vitest"
import { describeTopicConfigs } from "#core/agent/topics/config-description.ts"
import { MERIDIAN_TOPIC_CONFIGS } from "#core/config/topic-config.ts"

it("describes Meridian's own topic configs, and no others, as read-only", () => {
  const own = MERIDIAN_TOPIC_CONFIGS.map(({ name }) => name)
  const configs = new Map([...own.map((name) => [name, "1"] as const), ["cleanup.policy", "compact"]])
  const described = describeTopicConfigs(configs, { broker: new Map(), cluster: new Map() }, null)
  assert.sameMembers(
    described.filter(({ readOnly }) => readOnly).map(({ name }) => name),
    own
  )
})
