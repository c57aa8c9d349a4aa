/**
 * Goal: a mirror's commands see the forwarded writes of an agent that serves only pinned topics.
 * Method: a script on simulated agents, one of whose regions is drained.
 */
import { assert, it } from "vitest"
import { ClusterCommand } from "#core/agent/api/20000-cluster-command.ts"
import { PLACEMENT_CONFIG } from "#core/model/topic-placement.ts"
import { REGIONS } from "../cluster/regions.ts"
import { setUp } from "./two-way-mirror.ts"

it("`forward` is not removed if an agent of a drained region reports a recent producer", () => {
  const region = REGIONS[2]
  const { m } = setUp({ fields: { settings: { [PLACEMENT_CONFIG]: `local:${region}` } } })
  const { directory } = m.agent.mirrors.services
  m.pass(1_000)
  assert.strictEqual(m.produce("orders").error, "NONE")
  m.request(ClusterCommand, 0, { command: "region", arguments: JSON.stringify({ action: "drain", region }) })
  m.until("the region's agent is no longer a member", () => directory.pinnedOnly().length === 1)
  m.pass(5_000)
  const { problems } = m.apply({ reverse: true }, { allowsActiveClients: false }).preview
  assert.match(problems[0]?.message, /on orders.*--allow-active-clients/)
})
