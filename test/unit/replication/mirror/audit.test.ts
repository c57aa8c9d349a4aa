/** Goal: the audit event of a mirror command shows what the mirror will copy, but never the source's credentials. */
import { assert, it } from "vitest"
import { MirrorCommand } from "#replication/mirror/mirror-requests.ts"

const { apply, verify, keys } = MirrorCommand.actions
const followed = { name: "trial", topics: { include: ["*"] }, acls: { include: ["*"], cluster: true } }
const sasl = { mechanism: "PLAIN", username: "mirror", password: "${env:MIRROR_PASSWORD}" }
const source = { bootstrap: "kafka:9092", security: { protocol: "SASL_SSL", ...sasl } }

it("logs a valid document without the source's security settings", () => {
  assert.deepStrictEqual(apply.audit({ action: "apply", document: { ...followed, source } }), {
    action: "apply",
    document: { ...followed, source: { bootstrap: "kafka:9092" } }
  })
})

it("logs nothing of an invalid document, which may have a secret in any field", () => {
  const document = { ...followed, source, password: "hunter2" }
  assert.deepStrictEqual(apply.audit({ action: "apply", document }), { action: "apply" })
})

it("does not audit verify, which sends one command for each offset range", () => {
  for (const { audit } of [verify, keys]) assert.isFalse(audit)
})
