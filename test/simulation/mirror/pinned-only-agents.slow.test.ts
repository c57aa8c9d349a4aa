/**
 * Goal: surveys see the forwarded writes and the topology of an agent that serves only pinned topics.
 * Method: a script on simulated agents, one of whose regions is drained.
 */
import { assert, it } from "vitest"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { fetchOtherTopologies } from "#regions/topology/other-topologies.ts"
import { REGIONS } from "../cluster/regions.ts"
import { setUp } from "./two-way-mirror.ts"

const setUpDrained = () => {
  const region = REGIONS[2]
  const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: `local:${region}` } } })
  const { directory } = m.agent.mirrors.services
  m.pass(1_000)
  assert.strictEqual(m.produce("orders").error, "NONE")
  m.request(ClusterCommand, 0, { command: "region", arguments: JSON.stringify({ action: "drain", region }) })
  m.until("the region's agent is no longer a member", () => directory.pinnedOnly().length === 1)
  m.pass(5_000)
  return { m, directory }
}

it("an agent of a drained region reports its topology", () => {
  const { m, directory } = setUpDrained()
  const [member, pinnedOnly] = m.run(fetchOtherTopologies(directory, m.agent.links))
  assert.isString(pinnedOnly?.digest)
  assert.strictEqual(pinnedOnly.digest, member.digest)
})

it("`forward` is not removed if an agent of a drained region reports a recent producer", () => {
  const { m } = setUpDrained()
  const { problems } = m.apply({ reverse: true }, { allowsActiveClients: false }).preview
  assert.match(problems[0]?.message, /on orders.*--allow-active-clients/)
})
