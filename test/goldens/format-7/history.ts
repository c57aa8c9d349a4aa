/** What format 7 adds to the history of format 6. */
import { strict as assert } from "node:assert"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { readContents } from "../../integration/cluster-contents.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"
import { createTopic } from "../format-1/history.ts"
import { type GoldenAgent, mirrorCommand } from "../format-4/agent.ts"
import { type Additions, addUser } from "../format-4/writer.ts"
import { type Run } from "../format-5/state.ts"
import { ADDITIONS as FORMAT_6 } from "../format-6/history.ts"
import { credentialsOf, readRestrictedNames, restrictedNameOf, RESTRICTIONS } from "./state.ts"

const CLIENT_LIMITS = {
  first: { name: "group.share.max.size", value: "7" },
  second: { name: "group.consumer.max.size", value: "9" }
}

/** Sets a limit for clients, deletes a restricted topic, and adds a user with two mechanisms. */
async function writeRun(client: KafkaClient, run: Run): Promise<void> {
  const configs = [{ ...CLIENT_LIMITS[run], configOperation: 0 }]
  const resources = [{ resourceType: RESOURCE_TYPES.broker, resourceName: "", configs }]
  const altered = await client.request(IncrementalAlterConfigs, 1, { resources, validateOnly: false })
  const name = restrictedNameOf(run)
  await createTopic(client, name, RESTRICTIONS)
  const deleted = await client.request(DeleteTopics, 6, { topics: [{ name, topicId: UUID_ZERO }], timeoutMs: 30_000 })
  for (const { errorCode, errorMessage } of [...altered.responses, ...deleted.responses]) {
    assert.equal(errorCode, errorCodes.NONE, errorMessage ?? "")
  }
  for (const credential of credentialsOf(run)) await addUser(client, credential)
}

/** Leaves a paused mirror that owns a quota. */
async function mirrorQuota(client: KafkaClient, source: GoldenAgent): Promise<void> {
  const entity = [{ entityType: "user", entityName: "carol" }]
  const ops = [{ key: "consumer_byte_rate", value: 2_000_000, remove: false }]
  await source.client.request(AlterClientQuotas, 1, { entries: [{ entity, ops }], validateOnly: false })
  await createTopic(source.client, "limited")
  const name = "quotas"
  const document = {
    name,
    source: { bootstrap: `127.0.0.1:${source.port}` },
    topics: { include: ["limited"] },
    quotas: { include: ["user=carol"] }
  }
  await mirrorCommand(client, "apply", { name, document })
  await until("the quota and the topic are mirrored", async () => {
    const { quotas, topics } = await readContents(client, (topic) => topic === "limited")
    return JSON.stringify(quotas).includes("carol") && "limited" in topics
  })
  await mirrorCommand(client, "pause", { name })
}

export const ADDITIONS: Additions = {
  ...FORMAT_6,
  env: { MERIDIAN_SETTING_ALLOW_ANONYMOUS_HTTP: "true" },
  mirrorFields: { accept: ["quota/producer_byte_rate", "broker/group.share.max.size"] },
  writeFirst: async (client, source, mirrorFields) => {
    await mirrorQuota(client, source)
    await writeRun(client, "first")
    await FORMAT_6.writeFirst(client, source, mirrorFields)
  },
  writeSecond: async (client) => {
    await writeRun(client, "second")
    return { ...(await FORMAT_6.writeSecond(client)), restrictedNames: await readRestrictedNames(client) }
  }
}
