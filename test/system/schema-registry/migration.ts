/** Apicurio Registry moves from Apache Kafka to Meridian with a mirror. Its schemas keep their ids, and new ids follow. */
import { stop } from "../../peers/child-process.ts"
import { until } from "../../support/until.ts"
import { startSource } from "../mirror/single-broker.ts"
import { applyMirror, SOON_READY } from "../mirror/mirror-commands.ts"
import { adminOf } from "../mirror/mirror-source.ts"
import { type SystemTest } from "../system-test.ts"
import { Ledger } from "./ledger.ts"
import { bootstrapOf, installRegistry, runCommandsOfSection, stepDeadlineMs } from "./recipe.ts"

const SCHEMAS_PER_STEP = 30

export const registryMigration: SystemTest = {
  name: "schema registry: Apicurio moves from Kafka by mirror and promotion",
  needs: ["kafka", "micromamba", "meridian"],
  deadlineMs: 900_000,
  run: async (context) => {
    const startRegistry = await installRegistry(context)
    const [source, cluster] = await Promise.all([startSource(context), context.startCluster({ settings: SOON_READY })])
    const ledger = new Ledger()

    const before = await startRegistry(
      source.bootstrapOfAll,
      "apicurio.kafkasql.topic.auto-create=true",
      "apicurio.kafkasql.consumer.session.timeout.ms=45000"
    )
    for (let count = 0; count < SCHEMAS_PER_STEP; count++) await ledger.register(before)
    await applyMirror(cluster, source.bootstrapOfAll)
    for (let count = 0; count < SCHEMAS_PER_STEP; count++) await ledger.register(before)
    await stop(before.process)
    const admin = await adminOf(source.bootstrapOfAll, context)
    await until("the registry's sessions have expired at the source", stepDeadlineMs, async () => {
      const ids = (await admin.listGroups()).groups.map(({ groupId }) => groupId)
      return (await admin.describeGroups(ids)).groups.every(({ members }) => members.length === 0)
    })
    await runCommandsOfSection(cluster, "Move a registry from Kafka")

    const after = await startRegistry(bootstrapOf(cluster, 0))
    for (let count = 0; count < SCHEMAS_PER_STEP; count++) await ledger.register(after)
    await ledger.verify([after])
    context.say(`${ledger.acknowledged.length} schemas, of which ${2 * SCHEMAS_PER_STEP} were registered on Kafka`)
  }
}
