/**
 * Goal: the archive is never turned off, so a cluster with one bucket needs a secret for its ACLs, and a new bucket ends
 * the hold of writes if a quorum never returns. Method: real playgrounds, whose topology file changes between starts.
 */
import { mkdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it, onTestFinished } from "vitest"
import { WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { aclOf } from "../../samples/acls.ts"
import { until } from "../../support/until.ts"
import { runMeridian, startMeridian } from "../../unit/bin/meridian-process.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { KafkaClient } from "../kafka-client.ts"
import { freeBase, HOST, type Playground, start } from "../started-playground.ts"

const FIX = /set security\.peers\.secret on all agents, or add a bucket/
const HERE = '{ name: a, region: here, url: "file:a?fsync=false" }'
const COMMON = 'cluster: playground\nmetadata: { url: "sqlite:metadata.db?fsync=false" }\n'

const connect = async ({ kafka }: Playground): Promise<KafkaClient> => {
  const client = await KafkaClient.connect(kafka)
  onTestFinished(() => client.close())
  return client
}

const createAcl = async (playground: Playground) => {
  const acl = encodeAcl(aclOf("Allow app Read Topic payments"))
  const creations = [{ ...acl, resourcePatternType: acl.patternType }]
  return (await (await connect(playground)).request(CreateAcls, 3, { creations })).results[0]!
}

it("a cluster with one bucket has ACLs only while it has a peer secret", async () => {
  const dir = temporaryDirectory()
  const [config, secret] = [join(dir, "topology.yaml"), join(dir, "secret")]
  const exposed = `${COMMON}regions: [{ name: here }]\nbuckets: [${HERE}]\nsettings: { acl.mode: shadow }\n`
  writeFileSync(config, exposed)
  const first = await start(dir)
  await until("the archive has begun", () => first.meridian.output().stderr.includes("archive.resumed"))
  const { errorCode, errorMessage } = await createAcl(first)
  assert.equal(errorCode, errorCodes.POLICY_VIOLATION)
  assert.match(errorMessage!, FIX)
  await first.stop()

  writeFileSync(secret, "s".repeat(32))
  writeFileSync(config, `${exposed}security: { peers: { mode: offer, secret: "\${file:${secret}}" } }\n`)
  const second = await start(dir)
  await until("the ACL is stored", async () => (await createAcl(second)).errorCode === errorCodes.NONE)
  await second.stop()

  writeFileSync(config, exposed)
  const port = await freeBase()
  const ports = ["--port", `${port}`, "--http-port", `${port + 25}`, "--peer-port", `${port + 50}`]
  for (const command of [
    ["metadata", "check"],
    ["agent", "--region", "here", "--host", HOST, ...ports]
  ]) {
    const { exitCode, stderr } = await runMeridian(...command, "--config", config)
    assert.equal(exitCode, 2)
    assert.match(stderr, FIX)
  }
})

it("a new, empty bucket in place of a lost one ends the hold of writes after a clean stop", async () => {
  const dir = temporaryDirectory()
  const config = join(dir, "topology.yaml")
  const useBucket = (folder: string): void =>
    writeFileSync(
      config,
      `${COMMON}regions: [{ name: here }, { name: there, agents: false }]\n` +
        `buckets: [${HERE}, { name: b, region: there, url: "file:${folder}?fsync=false" }]\n`
    )
  const produce = async (playground: Playground): Promise<void> => {
    const client = await connect(playground)
    const batch = buildBatch({ records: [{ key: null, value: Buffer.from("order") }], timestampMs: Date.now() })
    await until(
      "a record is accepted",
      async () => (await client.produce("orders", batch)).errorCode === errorCodes.NONE
    )
  }
  useBucket("b")
  const first = await start(dir)
  await runMeridian("topic", "create", "orders", "--bootstrap-server", `${HOST}:${first.kafka}`)
  await produce(first)
  await first.stop()
  assert.include(first.meridian.output().stderr, "archive.closed")

  rmSync(join(dir, "b"), { recursive: true })
  const port = await freeBase()
  const ports = ["--port", `${port}`, "--http-port", `${port + 25}`, "--peer-port", `${port + 50}`]
  const held = startMeridian("agent", "--config", config, "--region", "here", "--host", HOST, ...ports)
  onTestFinished(() => void held.child.kill("SIGKILL"))
  const ready = () => fetch(`http://${HOST}:${port + 25}/ready`).then((response) => response.text(), String)
  await until("writes are held", async () => (await ready()).includes(WRITES_ARE_HELD))
  held.child.kill("SIGTERM")
  await held.ended

  mkdirSync(join(dir, "new"))
  useBucket("new")
  await produce(await start(dir))
  await until(
    "the archive rebuilds the database",
    async () => (await runMeridian("metadata", "check", "--archive", "--config", config)).exitCode === 0
  )
})
