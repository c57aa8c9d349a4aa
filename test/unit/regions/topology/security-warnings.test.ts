/** Goal: a secured cluster with a gap is reported, and a sound setup is not. Method: topologies that differ in one field. */
import { assert, it } from "vitest"
import { ignoredAcls } from "#regions/topology/warnings.ts"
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

it("reports stored ACLs only with acl.mode off", () => {
  assert.match(ignoredAcls(topologyWith({}), 1).join(), /^acl.mode: the cluster has ACLs/)
  assert.isEmpty(ignoredAcls(topologyWith({}), 0))
  for (const mode of ["shadow", "enforce"])
    assert.isEmpty(ignoredAcls(topologyWith({ settings: { "acl.mode": mode } }), 1))
})
