/** Goal: a secured cluster with a gap is reported, and a sound setup is not. Method: topologies that differ in one field. */
import { assert, it } from "vitest"
import { ignoredAcls, removedProtections } from "#regions/topology/warnings.ts"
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
  for (const name of ["allow.remote.anonymous.clients", "allow.anonymous.http"])
    assert.deepStrictEqual(removedProtections(open, topologyWith({ settings: { [name]: true } })), [`${name}: false`])
})
