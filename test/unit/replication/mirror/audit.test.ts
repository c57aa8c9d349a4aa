/** Goal: the audit event of a mirror command shows what the mirror will follow, and never the source's login. Method: arguments as data. */
import { assert, it } from "vitest"
import { auditedMirrorArguments } from "#replication/mirror/commands.ts"

const followed = { name: "trial", topics: { include: ["*"] }, acls: { include: ["*"], cluster: true } }
const sasl = { mechanism: "PLAIN", username: "mirror", password: "${env:MIRROR_PASSWORD}" }
const source = { bootstrap: "kafka:9092", security: { protocol: "SASL_SSL", ...sasl } }

it("logs a valid document without the source's security settings", () => {
  assert.deepStrictEqual(auditedMirrorArguments({ action: "apply", document: { ...followed, source } }), {
    action: "apply",
    document: { ...followed, source: { bootstrap: "kafka:9092" } }
  })
})

it("logs nothing of an invalid document, which may have a secret in any field", () => {
  const document = { ...followed, source, password: "hunter2" }
  assert.deepStrictEqual(auditedMirrorArguments({ action: "apply", document }), { action: "apply" })
})

it("does not audit verify, which sends one command for each offset range", () => {
  for (const action of ["verify", "keys"]) assert.isUndefined(auditedMirrorArguments({ action, name: "trial" }))
})
