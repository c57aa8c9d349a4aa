/**
 * Enables proof of membership between agents under load. It is first offered while agents of the last release still
 * run, and then required by an edit of the topology. Finally, the secret and the certificate are rotated. No producer
 * may see an error, and at each step the status must report whether the next step is safe.
 *
 * The HTTP port's token is enabled at the same time, and probes, `meridian cost` and a browser must keep working. Each
 * region has one agent and no guest listeners, so its producer pauses while that agent restarts.
 */
import { strict as assert } from "node:assert"
import { randomBytes } from "node:crypto"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { PeerHello } from "#core/peer/api/10000-peer-hello.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { KafkaClient } from "../../integration/kafka-client.ts"
import { run } from "../../peers/child-process.ts"
import { startChromium } from "../../peers/chromium.ts"
import { CLIENT } from "../../unit/peer/peer-world.ts"
import { until } from "../../support/until.ts"
import { warningsOf } from "../agent-log.ts"
import { bundle } from "../harness.ts"
import { longestPauseMs } from "../workload/numbered-records.ts"
import { decide, flowing, oneInEachRegion, startStreams } from "../workload/numbered-streams.ts"
import { type Context, type SystemTest } from "../system-test.ts"
import { startVersionCluster, type VersionCluster, type VersionedAgent } from "../upgrade/version-cluster.ts"

const enough = 50
const stepDeadlineMs = 180_000
const [oldSecret, newSecret, token] = [0, 1, 2].map(() => randomBytes(32).toString("hex")) as [string, string, string]

const securityOf = (mode: "offer" | "require", secretFile = "secret") => ({
  peers: {
    mode,
    secret: `\${file:../${secretFile}}`,
    tls: { certificate: "../agent.crt", key: "../agent.key", ca: "../ca.crt", names: ["CN=agent-*"] }
  },
  http: { token: "${file:../token}" }
})

export const peerProof: SystemTest = {
  name: "agents prove membership: offered, required and rotated under load",
  needs: ["released-meridian", "kcat", "kafka", "confluent-kafka", "chromium", "meridian"],
  deadlineMs: 600_000,
  run: async (context) => {
    const write = (file: string, text: string): void => writeFileSync(join(context.dir, file), text)
    const issue = (subject: string): void => {
      const { cert, key, ca } = TEST_AUTHORITY.identity(subject)
      for (const [file, text] of Object.entries({ "agent.crt": cert, "agent.key": key, "ca.crt": ca }))
        write(file, text)
    }
    for (const [file, text] of Object.entries({ secret: oldSecret, other: newSecret, token })) write(file, text)
    issue("agent-old")
    const cluster = await startVersionCluster(context, "released")
    const [first, second, third] = cluster.agents as [VersionedAgent, VersionedAgent, VersionedAgent]
    const streams = await startStreams(context, cluster, { plans: oneInEachRegion, recordsPerSecond: 50, enough })
    let stepAtMs = Date.now()
    const statusSays = async (expected: RegExp): Promise<void> => {
      const status = async () => String((await meridian("status", "--bootstrap-server", cluster.bootstrapOfAll)).stdout)
      await until(`the status says ${expected}`, stepDeadlineMs, async () => expected.test(await status()))
      await flowing(streams, enough)
      const pauseMs = Math.max(...streams.map(({ producer }) => longestPauseMs(producer.acknowledged, stepAtMs)))
      context.say(`${expected}: longest pause ${pauseMs} ms`)
      stepAtMs = Date.now()
    }
    const allLog = async (event: string): Promise<void> =>
      await until(`all agents log "${event}"`, stepDeadlineMs, () =>
        cluster.agents.every(({ name }) => new RegExp(`^${name} .*${event}`, "m").test(cluster.log()))
      )

    await second.restart({ version: "present", end: "stopped", security: securityOf("offer") })
    await statusSays(/do not require it yet/)
    await first.restart({ version: "present", end: "stopped", security: securityOf("offer") })
    await flowing(streams, enough)
    await third.restart({ version: "present", end: "stopped", security: securityOf("offer", "other") })
    await statusSays(/eu-west-1-1 and us-east-1-1: the agents have no secret in common/)
    third.edit(securityOf("require", "other"))
    await statusSays(/require would split the cluster/)
    write("other", oldSecret)
    await statusSays(/given by all agents; safe to require/)
    for (const agent of [first, second]) agent.edit(securityOf("require"))
    await statusSays(/: healthy\n.*between agents: required/s)
    await requireStrangersRefused(cluster)

    for (const file of ["secret", "other"]) write(file, `${oldSecret}\n${newSecret}\n`)
    await allLog("secret.reloaded.*count=2")
    issue("shop")
    await allLog("the earlier certificate stays in use.*CN=shop")
    issue("agent-new")
    await allLog("certificate.reloaded")
    write("other", newSecret)
    await third.restart({ version: "present", end: "killed", security: securityOf("require", "other") })
    await statusSays(/: healthy\n.*between agents: required/s)

    await requireTokenNeeded(context, first)
    await decide(context, cluster, streams, [...cluster.bootstrap.keys()])
    for (const secret of [oldSecret, newSecret, token]) assert(!cluster.log().includes(secret), "no secret is logged")
    const errors = warningsOf(cluster.log()).filter(({ level }) => level === "error")
    assert.deepEqual(errors, [])
  }
}

const meridian = (...args: readonly string[]) =>
  run(process.execPath, [bundle, ...args], { deadlineMs: stepDeadlineMs, exitCodes: [0, 1] })

async function requireStrangersRefused({ agents, bootstrap }: VersionCluster): Promise<void> {
  const client = await KafkaClient.connect(Number(bootstrap[0]!.split(":")[1]))
  const told = await client.request(Metadata, 4, { topics: [], allowAutoTopicCreation: false })
  client.close()
  const hello = { ...CLIENT, clusterId: Buffer.from(told.clusterId!, "base64url").toString("hex"), secret: null }
  for (const { peerPort } of agents) {
    for (const [stranger, expected] of [
      [await KafkaClient.connectTls(peerPort, TEST_AUTHORITY.identity("shop")), /is not authenticated/],
      [await KafkaClient.connectTls(peerPort, TEST_AUTHORITY.identity("agent-x")), /has no secret/]
    ] as const) {
      const { errorCode, errorMessage } = await stranger.request(PeerHello, 1, hello)
      stranger.close()
      assert.match(String(errorMessage), expected)
      assert.equal(errorCode, errorCodes.CLUSTER_AUTHORIZATION_FAILED)
    }
  }
}

async function requireTokenNeeded(context: Context, { httpPort, config }: VersionedAgent): Promise<void> {
  const address = `127.0.0.1:${httpPort}`
  assert.equal((await fetch(`http://${address}/metrics`)).status, 401)
  const cost = await meridian("cost", "--config", config, "--from", address, "--for", "1s", "--price-as", "s3")
  assert.equal(cost.code, 0, cost.stderr)
  const browser = await startChromium(context.dir)
  context.onEnd(browser.close)
  const page = await browser.open(`http://anybody:${token}@${address}/`, { width: 800, height: 600, scheme: "light" })
  await until(
    "the page shows the status",
    stepDeadlineMs,
    async () => (await page.evaluate('document.getElementById("pulse")?.textContent')) === "live"
  )
}
