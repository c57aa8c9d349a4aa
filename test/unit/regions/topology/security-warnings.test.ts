/** Goal: a secured cluster with a gap is reported, and a sound setup is not. Method: topologies that differ in one field. */
import { assert, it } from "vitest"
import { ignoredAcls, openHttpPort, removedProtections, topologyWarnings } from "#regions/topology/warnings.ts"
import { parseTopology } from "#regions/topology/topology.ts"

const topologyWith = (fields: object) => {
  const base = {
    cluster: "c",
    regions: [{ name: "r" }],
    buckets: [{ name: "b", region: "r", url: "file:b" }],
    metadata: { url: "sqlite:metadata.db" }
  }
  const parsed = parseTopology(JSON.stringify({ ...base, ...fields }), "/etc/meridian/topology.yaml")
  if (parsed._tag === "Failure") throw parsed.failure
  return parsed.success
}

const SASL = { listeners: [{ name: "users", port: 9092, protocol: "SASL_PLAINTEXT" }] }
const TOKEN = { security: { http: { token: "${file:token}" } } }
const ENFORCE = { settings: { "acl.mode": "enforce" } }

it("reports an HTTP port without a token where clients authenticate, unless it listens on loopback", () => {
  for (const host of ["0.0.0.0", "::", "10.0.0.1"]) {
    assert.match(openHttpPort(topologyWith(SASL), host).join(), /add security.http.token/)
    assert.isEmpty(openHttpPort(topologyWith({ ...SASL, ...TOKEN }), host))
    assert.isEmpty(openHttpPort(topologyWith({}), host))
  }
  for (const host of ["127.0.0.1", "::1", "localhost"]) assert.isEmpty(openHttpPort(topologyWith(SASL), host))
  assert.include(topologyWarnings(topologyWith(SASL)).join(), "security.http")
  assert.notInclude(topologyWarnings(topologyWith(SASL), "127.0.0.1").join(), "security.http")
})

it("reports stored ACLs only with acl.mode off", () => {
  assert.match(ignoredAcls(topologyWith({}), 1).join(), /^acl.mode: the cluster has ACLs/)
  assert.isEmpty(ignoredAcls(topologyWith({}), 0))
  for (const mode of ["shadow", "enforce"])
    assert.isEmpty(ignoredAcls(topologyWith({ settings: { "acl.mode": mode } }), 1))
})

it("lists the protections that a changed topology removes, and none that it adds", () => {
  const [secured, open] = [topologyWith({ ...SASL, ...TOKEN, ...ENFORCE }), topologyWith({})]
  assert.deepStrictEqual(removedProtections(secured, open), [
    "client authentication",
    "acl.mode: enforce",
    "security.http.token"
  ])
  assert.isEmpty(removedProtections(open, secured))
})
