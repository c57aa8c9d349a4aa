/**
 * Tests the Prometheus metrics. Every region must report throughput by topic and lag by group. promtool's lint may
 * complain only about the older metric names in milliseconds, which stay for compatibility. A real Prometheus scrapes
 * the cluster, and runs the queries of the dashboards and of docs/reference/metrics.md. The alerts must fire as
 * alert-cases.ts specifies.
 */
import { strict as assert } from "node:assert"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { commitOffset } from "../../integration/commit-offset.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { dashboardQueries, ruleQueries, rulesFile } from "../../support/dashboards.ts"
import { run, stop } from "../../peers/child-process.ts"
import { platformaticConsume, platformaticProduce } from "../../peers/javascript-clients.ts"
import { installPrometheus, type Prometheus, startPrometheus } from "../../peers/prometheus.ts"
import { until } from "../../support/until.ts"
import { alertCaseCount, alertTests } from "./alert-cases.ts"
import { freePorts } from "../harness.ts"
import { type SystemTest } from "../system-test.ts"

const topic = "orders"
const group = 'shipping "1"\\2'
const count = 50
const committed = 30
/** The group has missed the records between its committed offset and the log start offset. */
const logStartOffset = 32
const startOffset = 35
const stepDeadlineMs = 60_000
const regionPortStride = 100

export const prometheus: SystemTest = {
  name: "prometheus: lag and throughput are told, dashboards have data, and alerts fire when they should",
  needs: ["prometheus", "meridian"],
  deadlineMs: 240_000,
  run: async ({ startCluster, dir, say, onEnd }) => {
    const { promtool } = await installPrometheus()
    const cluster = await startCluster()
    const targets = cluster.bootstrap.map((_, region) => `127.0.0.1:${cluster.httpPort + regionPortStride * region}`)
    const server = await startPrometheus({ dir, port: await freePorts(), targets, rulesFile })
    onEnd(() => stop(server.process))
    await cluster.createTopic(topic, 1)
    const records = Array.from({ length: count }, (_, number) => {
      return { key: Buffer.from(String(number)), value: Buffer.from(String(number)) }
    })
    await platformaticProduce({ bootstrap: cluster.bootstrap[0]!, topic, records })
    assert.equal((await platformaticConsume({ bootstrap: cluster.bootstrap[1]!, topic })).length, count)
    await commitOffset(cluster.bootstrap[2]!, { groupId: group, topic, offset: committed })
    await createShareGroup(cluster.bootstrap[0]!)
    assert.equal(await deleteRecords(cluster.bootstrap[0]!, logStartOffset), errorCodes.NONE)
    // The panel of errors needs a failed request.
    assert.equal(await deleteRecords(cluster.bootstrap[0]!, count + 1), errorCodes.OFFSET_OUT_OF_RANGE)
    const { agents } = cluster
    for (const agent of agents) {
      await until(`${agent.name} tells the lag`, stepDeadlineMs, async () => {
        const { text } = await agent.http("/metrics")
        const lag =
          /^meridian_consumer_group_lag\{group="shipping \\"1\\"\\\\2",topic="orders",partition="0",.*\} (\d+)$/m
        return Number(lag.exec(text)?.[1]) === count - logStartOffset
      })
      await until(`${agent.name} reports the lag of the share group`, stepDeadlineMs, async () => {
        return (await agent.metrics())!.sum("meridian_share_group_lag", `topic="${topic}"`) === count - startOffset
      })
    }
    const [writer, reader] = [await agents[0]!.metrics(), await agents[1]!.metrics()]
    assert.equal(writer!.sum("meridian_group_missed_records"), logStartOffset - committed)
    assert.equal(writer!.sum("meridian_topic_produce_records_total", `topic="${topic}"`), count)
    assert.equal(reader!.sum("meridian_topic_fetch_records_total", `topic="${topic}"`), count)

    const { text } = await agents[0]!.http("/metrics")
    const linted = await run(promtool, ["check", "metrics"], {
      input: text,
      deadlineMs: stepDeadlineMs,
      exitCodes: [0, 3]
    })
    const complaints = linted.stderr.trim().split("\n")
    assert.deepEqual(
      complaints.filter((line) => !/^meridian_[a-z_]+_ms /.test(line)),
      []
    )
    say(`promtool: ${complaints.length} complaints, all of names in milliseconds`)

    // promtool expects YAML, and JSON is valid YAML.
    writeFileSync(join(dir, "alerts.json"), JSON.stringify(alertTests()))
    await run(promtool, ["check", "rules", "--lint-fatal", rulesFile], { deadlineMs: stepDeadlineMs })
    await run(promtool, ["test", "rules", join(dir, "alerts.json")], { deadlineMs: stepDeadlineMs })
    say(`alerts fire as they should in ${alertCaseCount} cases`)
    say(await askQueries(server))
  }
}

async function createShareGroup(bootstrap: string): Promise<void> {
  const client = await KafkaClient.connect(Number(bootstrap.split(":").at(-1)))
  const topics = [{ topicName: topic, partitions: [{ partitionIndex: 0, startOffset }] }]
  const { errorCode } = await client.request(AlterShareGroupOffsets, 0, { groupId: "workers", topics })
  client.close()
  assert.equal(errorCode, 0)
}

/** Returns the error code. */
async function deleteRecords(bootstrap: string, offset: number): Promise<number> {
  const client = await KafkaClient.connect(Number(bootstrap.split(":").at(-1)))
  const topics = [{ name: topic, partitions: [{ partitionIndex: 0, offset }] }]
  const response = await client.request(DeleteRecords, 0, { topics, timeoutMs: stepDeadlineMs })
  client.close()
  return response.topics[0]!.partitions[0]!.errorCode
}

/** The panels that have no data in a healthy playground without authentication, mirrors or tiering. */
const emptyPanels =
  /^mirrors|^buckets.json: (Errors|Repairs|Scrub findings|Missing copies|Tiering lag)|^agents.json: (Authentications|ACL denials|Certificates)|^topics.json: Lag in time/

async function askQueries(server: Prometheus): Promise<string> {
  await until("Prometheus is ready", stepDeadlineMs, server.isReady)
  const panels = dashboardQueries().map((query) => ({
    ...query,
    expr: query.expr.replaceAll("$__rate_interval", "5m").replaceAll(/\$[a-z]+/g, ".*")
  }))
  const others = [...ruleQueries().map(({ expr }) => expr), ...documentedQueries()]
  const filled = panels.filter(({ where }) => !emptyPanels.test(where))
  for (const { where, expr, shown } of filled) {
    await until(`${where} has data with the labels of its legend`, stepDeadlineMs, async () =>
      (await server.query(expr)).some((labels) => shown.every((label) => label in labels))
    )
  }
  for (const expr of [...panels.map((panel) => panel.expr), ...others]) await server.query(expr)
  await until("the rules know all regions", stepDeadlineMs, async () => {
    return (await server.query("job_region:meridian_region_drained:last == 0")).length === 3
  })
  assert.deepEqual(await server.query('ALERTS{alertstate="firing"}'), [])
  return `Prometheus answers ${panels.length} queries of dashboards, ${filled.length} with data, and ${others.length} of rules and docs`
}

function documentedQueries(): readonly string[] {
  const page = readFileSync(new URL("../../../docs/reference/metrics.md", import.meta.url), "utf8")
  const blocks = [...page.matchAll(/```promql\n(.*?)```/gs)].map(([, block]) => block!)
  const queries = blocks.flatMap((block) => block.split(/\n\s*\n/)).map((query) => query.replace(/^#.*\n/gm, "").trim())
  assert(queries.length > 0, "docs/reference/metrics.md has queries")
  return queries
}
