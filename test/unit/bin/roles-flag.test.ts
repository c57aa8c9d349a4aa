/** Tests how `--roles` and its environment variable are parsed, and what the roles change in an agent's plan. */
import { assert, describe, it } from "vitest"
import { ROLES } from "#core/model/agent-profile.ts"
import { planAgent } from "../../../bin/agent/agent-plan.ts"
import { parseRoles } from "../../../bin/agent/profile-flags.ts"
import { parseTopology } from "#regions/topology/topology.ts"

const FIX = "write one or more of serve, sequence, background, mirror, separated by commas"

describe("--roles", () => {
  it("defaults to the variable, and then to all roles", () => {
    assert.deepStrictEqual(parseRoles("serve", "mirror"), ["serve"])
    assert.deepStrictEqual(parseRoles(undefined, "mirror"), ["mirror"])
    for (const variable of [undefined, "", " "]) assert.deepStrictEqual(parseRoles(undefined, variable), ROLES)
  })

  it("accepts the word all, which the status prints for an agent with every role", () => {
    assert.deepStrictEqual([parseRoles("all", "mirror"), parseRoles(undefined, "all")], [ROLES, ROLES])
  })

  it("accepts any order, spaces and repetitions", () => {
    assert.deepStrictEqual(parseRoles("mirror, serve,mirror"), ["serve", "mirror"])
  })

  it("reports an unknown role with its source and the nearest name", () => {
    assert.strictEqual(
      parseRoles("serve,sequencer"),
      `--roles: "sequencer" is not a role (did you mean "sequence"?): ${FIX}`
    )
    assert.strictEqual(parseRoles(undefined, "serve,"), `MERIDIAN_ROLES: "" is not a role: ${FIX}`)
  })
})

describe("a background agent", () => {
  const text = JSON.stringify({
    cluster: "pools",
    regions: [{ name: "east" }, { name: "west" }, { name: "cloud", agents: false }],
    buckets: ["east", "west", "cloud"].map((name) => ({ name, region: name, url: `file:${name}` })),
    metadata: { url: "sqlite:metadata.db" },
    listeners: [{ name: "guests", port: 9192, guests: "east" }]
  })
  const clientsIn = (region: string) => {
    const flags = { region, roles: ["background"], host: "127.0.0.1", port: 9092, portOffset: 0, guestPorts: new Map() }
    const plan = planAgent(flags, { topology: parseTopology(text, "/topology.yaml").success })
    return plan.listeners.map(({ clientsOf }) => clientsOf)
  }

  it("has guest listeners as a last resort, but not in a region with buckets only", () => {
    assert.deepStrictEqual(clientsIn("west"), ["west", "east"])
    assert.deepStrictEqual(clientsIn("cloud"), ["cloud"])
  })
})
