/**
 * A rolling upgrade under load from the release with format level 4, which has no transactions.
 *
 * An exactly-once application starts while old and new agents run side by side. It gets a retriable error and keeps
 * waiting. Once the format level is raised, the same process works, and processes all of its input exactly once.
 */
import { strict as assert } from "node:assert"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { errorName } from "#core/protocol/error-codes.ts"
import { type ClusterStatus } from "#replication/status/cluster-status.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { javaNewest, outputTopicOf } from "../../peers/exactly-once/applications.ts"
import { FORMAT_4_COMMIT } from "../../peers/released-meridian.ts"
import { upsertionOf } from "../../samples/scram-users.ts"
import { until } from "../../support/until.ts"
import { warningsOf } from "../agent-log.ts"
import { endInput, INPUT, Pipeline, startInput, untilProgress } from "../exactly-once/pipeline.ts"
import { PARTITIONS } from "../exactly-once/output-check.ts"
import { decide, flowing, startStreams } from "../workload/numbered-streams.ts"
import { type SystemTest } from "../system-test.ts"
import { restartAll } from "./upgrade.ts"
import { startVersionCluster, type VersionCluster, type VersionedAgent } from "./version-cluster.ts"

const ACKNOWLEDGEMENTS_PER_STEP = 100
const KEY_TYPE_TRANSACTION = 1
const NEW = { version: "present", settings: { "format.upgrade.delay.ms": 5_000 } } as const

export const upgradeToTransactions: SystemTest = {
  name: "upgrade from format level 4: a transactional client waits, and then works",
  needs: ["released-meridian", "kcat", "kafka", "confluent-kafka", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    // The producer starts before the format level is raised, so it may use either transaction protocol.
    const application = { ...javaNewest, usesVersion2: undefined }
    const launch = await application.install()
    const cluster = await startVersionCluster(context, "released", { releasedCommit: FORMAT_4_COMMIT })
    await untilFormatLevel4(cluster)
    const plans = cluster.bootstrap.map((_, region) => ({ kind: "confluent-kafka", region }) as const)
    const streams = await startStreams(context, cluster, { plans, recordsPerSecond: 100, enough: 1 })
    for (const topic of [INPUT, outputTopicOf(application, INPUT)]) await cluster.createTopic(topic, PARTITIONS)
    const input = await startInput(context, cluster.bootstrapOfAll)

    let pipeline!: Pipeline
    await restartAll(context, cluster, NEW, async () => {
      await flowing(streams, ACKNOWLEDGEMENTS_PER_STEP)
      cluster.requireRunning()
      const upgraded = cluster.bootstrap.filter((_, index) => cluster.agents[index]!.version() === "present")
      if (upgraded.length !== cluster.agents.length - 1) return
      // An old agent rejects transactional clients permanently, so the application runs in an upgraded region.
      pipeline = new Pipeline(context, { ...cluster, bootstrapOfAll: upgraded[0]! }, application, launch)
      await pipeline.start()
      const refusal = new RegExp(`produce.transactions_unsupported.*${application.name}`)
      await until("the application has been told to wait", () => refusal.test(cluster.log()))
      await requireNotEnabled(cluster)
    })

    await until("the format level is raised", () => cluster.log().includes(`formatLevel=${FORMAT_LEVEL}`))
    await untilProgress(input, [pipeline])
    const { code, log } = await cluster.tryAgent("late", "released")
    assert.equal(code, 1, `an old agent is refused:\n${log}`)
    context.say(await pipeline.verify(await endInput(input)))
    await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
    const errors = warningsOf(cluster.log()).filter(({ level }) => level === "error")
    assert.deepEqual(errors, [], "no agent logged an error")
  }
}

const connect = (address: string): Promise<KafkaClient> => KafkaClient.connect(Number(address.split(":")[1]))

/** The old release raises a new log from level 1 directly to level 4, and rejects users until then. */
async function untilFormatLevel4({ bootstrap }: VersionCluster): Promise<void> {
  const client = await connect(bootstrap[0]!)
  const upsertions = [upsertionOf({ user: "ann", password: "ann's password", mechanism: "SCRAM-SHA-256" })]
  await until("the format level is 4", async () => {
    const { results } = await client.request(AlterUserScramCredentials, 0, { deletions: [], upsertions })
    return errorName(results[0]!.errorCode) === "NONE"
  })
  client.close()
}

/** Checks what clients and operators see while old and new agents run side by side. */
async function requireNotEnabled({ agents, bootstrap }: VersionCluster): Promise<void> {
  const check = async (agent: VersionedAgent, index: number): Promise<void> => {
    const text = await until(
      `${agent.name} returns its status`,
      async () => (await agent.http("/status")).text || undefined
    )
    const { transactions } = JSON.parse(text) as ClusterStatus
    assert.equal(transactions?.isEnabled, agent.version() === "present" ? false : undefined)
    if (agent.version() === "released") return
    const client = await connect(bootstrap[index]!)
    const response = await client.request(FindCoordinator, 3, { key: "probe", keyType: KEY_TYPE_TRANSACTION })
    client.close()
    assert.equal(errorName(response.errorCode), "COORDINATOR_NOT_AVAILABLE")
    assert.match(response.errorMessage ?? "", /format level 5/)
  }
  await Promise.all(agents.map(check))
}
