/**
 * Goal: a secured playground on loopback is healthy, and rejects an older topology file that omits its protections. A user
 * who is created through the database appears in the agent's audit log. Method: the real playground and command line.
 */
import { readFileSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { Effect } from "effect"
import { assert, it, vi } from "vitest"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import * as users from "../../../bin/commands/users/users.ts"
import { aclOf } from "../../samples/acls.ts"
import { temporaryDirectory } from "../../unit/bin/temporary-directory.ts"
import { until } from "../../support/until.ts"
import { KafkaClient } from "../kafka-client.ts"
import { HOST, start } from "../started-playground.ts"

const OPEN = `cluster: playground
regions: [{ name: here }, { name: there, agents: false }]
buckets: [{ name: a, region: here, url: "file:a?fsync=false" }, { name: b, region: there, url: "file:b?fsync=false" }]
metadata: { url: "sqlite:metadata.db?fsync=false" }
settings:
  format.upgrade.delay.ms: 1000
`

it("switches ACLs off only explicitly, and audits `users set --config`", async ({ onTestFinished }) => {
  const dir = temporaryDirectory()
  const [config, passwordFile] = [join(dir, "topology.yaml"), join(dir, "password")]
  writeFileSync(config, `${OPEN}  acl.mode: enforce\n  super.users: User:ANONYMOUS\n`)
  const { kafka, http, meridian } = await start(dir, "--listener", "PLAINTEXT", "--listener", "SASL_PLAINTEXT")
  const url = `http://${HOST}:${http}/status`
  const headers = { authorization: `Bearer ${readFileSync(join(dir, "http-token"), "utf8").trim()}` }
  const status = async () => (await fetch(url, { headers })).json()
  assert.strictEqual((await fetch(url)).status, 401)
  const client = await KafkaClient.connect(kafka)
  onTestFinished(() => client.close())
  const acl = encodeAcl(aclOf("Allow app Read Topic payments"))
  const creations = [{ ...acl, resourcePatternType: acl.patternType }]
  const { results } = await client.request(CreateAcls, 3, { creations })
  assert.strictEqual(results[0].errorCode, errorCodes.NONE)
  await until("the secured playground is healthy", async () => (await status()).state === "healthy")
  assert.strictEqual(statSync(join(dir, "metadata.db")).mode & 0o777, 0o600)

  writeFileSync(passwordFile, "secret")
  const output = vi.spyOn(process.stdout, "write").mockImplementation((_text, done) => done?.())
  onTestFinished(() => output.mockRestore())
  await Effect.runPromise(users.set({ name: "app", config, passwordFile, iterations: 4_096 }))
  await until("the agent audits the user", () =>
    /audit.alter_credentials.*principal=Database:.*app/.test(meridian.output().stderr)
  )

  writeFileSync(config, `${OPEN}  acl.mode: enforce\n`)
  await until("the agent rejects ACLs without the token", () =>
    /topology\.rejected.*acl.mode is enforce/.test(meridian.output().stderr)
  )
  assert.strictEqual((await fetch(url)).status, 401)

  writeFileSync(config, OPEN)
  await until("the agent rejects the omissions", () =>
    /topology\.rejected.*omits protections.*acl.mode.*security.http.token/.test(meridian.output().stderr)
  )
  assert.strictEqual((await fetch(url)).status, 401)

  writeFileSync(config, `${OPEN}  acl.mode: off\n  allow.anonymous.http: true\n`)
  await until("the status reports the ACLs", async () =>
    (await status()).problems?.some(({ text }) => text.startsWith("acl.mode: the cluster has ACLs"))
  )
})
