/** Goal: a protection ends only if the topology says so. Method: reloads and starts with files that omit it, or state it. */
import { Effect, Layer } from "effect"
import { assert, describe, it } from "vitest"
import * as StatedAclMode from "#core/security/authorization/stated-mode.ts"
import { FollowedLog } from "#core/log/tail/followed-log.ts"
import { judge } from "#regions/topology/change.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { surveyAcls } from "#replication/mirror/sync/mirror-acls.ts"

const BASE = {
  cluster: "c",
  regions: [{ name: "r" }],
  buckets: [{ name: "b", region: "r", url: "file:b" }],
  metadata: { url: "sqlite:metadata.db" }
}

const fileOf = (fields, overrides = []) => {
  const form = JSON.stringify({ ...BASE, ...fields })
  const parsed = parseTopology(form, "/etc/meridian/topology.yaml", new Map(), overrides)
  if (parsed._tag === "Failure") throw parsed.failure
  return { topology: parsed.success, form, changedAtMs: 0 }
}

const reload = (before, after, overrides = []) => {
  const known = { failed: undefined, place: { region: "r" }, hasWorked: true, lackedBy: () => undefined }
  const verdict = judge({ ...known, used: fileOf(before, overrides) }, fileOf(after, overrides))
  return verdict.why ?? verdict.kind
}

const tls = { certificate: "tls.crt", key: "tls.key", ca: "ca.crt" }
const listening = (protocol) => ({ listeners: [{ name: "own", port: 9092, protocol }], security: { tls } })
const peers = (mode) => ({ security: { peers: { mode, secret: "${file:secret}" } } })
const FLAG_OFF = [{ name: "acl.mode", value: "off", source: "flag" }]

describe("a reloaded file", () => {
  it.each([
    ["acl.mode", "enforce"],
    ["ssl.client.auth", "required"],
    ["sasl.enabled.mechanisms", ["SCRAM-SHA-512"]],
    ["sasl.oauthbearer.expected.audience", "kafka"],
    ["connections.max.reauth.ms", 60_000]
  ])("that omits %s is rejected until it has the line that the message gives", (name, value) => {
    const secured = { ...listening("SSL"), settings: { [name]: value } }
    const [, advised] = new RegExp(`add \`${name}: (.*?)\``).exec(reload(secured, listening("SSL")))
    assert.strictEqual(reload(secured, { ...secured, settings: { [name]: JSON.parse(advised) } }), "changed")
    assert.strictEqual(reload(listening("SSL"), secured), "changed")
  })

  it.each(["SSL", "SASL_PLAINTEXT", "SASL_SSL"])("replaces %s with plaintext only by name", (protocol) => {
    for (const omitting of [{}, listening(undefined), { settings: { "allow.remote.anonymous.clients": true } }])
      assert.include(reload(listening(protocol), omitting), "protocol: PLAINTEXT")
    assert.strictEqual(reload(listening(protocol), listening("PLAINTEXT")), "changed")
  })

  it("may omit what protected nothing, or what a flag states", () => {
    assert.strictEqual(reload(listening("PLAINTEXT"), {}), "changed")
    assert.strictEqual(reload(peers("offer"), {}), "changed")
    assert.strictEqual(reload({ settings: { "acl.mode": "enforce" } }, {}, FLAG_OFF), "changed")
  })

  it("ends the HTTP token and the peers' credentials only by name", () => {
    const token = { security: { http: { token: "${file:token}" } } }
    assert.include(reload(token, {}), "allow.anonymous.http: true")
    assert.strictEqual(reload(token, { settings: { "allow.anonymous.http": true } }), "changed")
    assert.include(reload(peers("require"), {}), "mode: offer")
    assert.strictEqual(reload(peers("require"), peers("offer")), "changed")
  })
})

describe("without a stated acl.mode", () => {
  const start = ({ topology }, rows, formatLevel = 6) => {
    const state = { formatLevel, configsOf: () => new Map(), security: { acls: { rows: new Map(rows) } } }
    const log = Layer.succeed(FollowedLog, { tail: { state } })
    const built = Effect.scoped(Layer.build(Layer.provide(StatedAclMode.layer(topology.settings), log)))
    return Effect.runSync(Effect.match(built, { onFailure: ({ message }) => message, onSuccess: () => "started" }))
  }

  it("an agent migrates a cluster of 0.4.0 only if it has no ACLs", () => {
    assert.strictEqual(start(fileOf({}), [["acl", ""]], 7), "started")
    assert.strictEqual(start(fileOf({}), []), "started")
    for (const owner of ["", "mirror"]) assert.include(start(fileOf({}), [["acl", owner]]), "acl.mode: enforce")
    const stated = ["off", "shadow", "enforce"].map((mode) => fileOf({ settings: { "acl.mode": mode } }))
    const unquoted = parseTopology(
      `${Object.entries(BASE)
        .map(([name, value]) => `${name}: ${JSON.stringify(value)}\n`)
        .join("")}settings:\n  acl.mode: off\n`,
      "/topology.yaml"
    )
    for (const file of [...stated, { topology: unquoted.success }, fileOf({}, FLAG_OFF)])
      assert.strictEqual(start(file, [["acl", ""]]), "started")
  })

  it("a client cannot create ACLs through a mirror", () => {
    const mirror = { settings: fileOf({ settings: { "mirror.open.access": "old:write" } }).topology.settings, log: {} }
    assert.include(Effect.runSync(Effect.flip(surveyAcls(mirror))).message, "acl.mode is not set")
  })
})
