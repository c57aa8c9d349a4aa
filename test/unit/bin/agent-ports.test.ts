/** Goal: two listeners of an agent on one port are named by the flags or fields that decide it. */
import { assert, describe, it } from "vitest"
import { explainListenError, portClash, portFlag } from "../../../bin/agent/ports.ts"
import { listenersOf } from "#regions/topology/listeners.ts"

const optionsOf = ({ declared = [], ports = {}, port = 9092, peerPort = 7092 }) => {
  const flags = { region: "east", port, guestPorts: new Map(Object.entries(ports)), advertisedHost: "me" }
  return {
    ...flags,
    host: "::",
    peerPort,
    topology: { listeners: declared },
    listeners: listenersOf(declared, flags)
  }
}

const clashOf = (given) => portClash(optionsOf(given))

const FROM_WEST = { name: "from-west", port: 9092, protocol: "PLAINTEXT", advertised: {}, guests: "west" }
const OWN = { name: "own", port: 9000, protocol: "PLAINTEXT", advertised: {} }

describe("two listeners on one port", () => {
  it("are refused with the flags or fields of both", () => {
    assert.isUndefined(clashOf({}))
    assert.match(clashOf({ peerPort: 9092 }), /other agents and for clients of east: change --peer-port or --port$/)
    assert.match(clashOf({ ports: { west: 9092 } }), /change --port or --guest-port west$/)
    assert.match(clashOf({ ports: { west: 1, north: 1 } }), /change --guest-port west or --guest-port north$/)
    assert.match(clashOf({ declared: [FROM_WEST] }), /change --port or the topology's listeners\[0\]\.port$/)
    const own = clashOf({ declared: [FROM_WEST, OWN], ports: { north: 9000 } })
    assert.match(own, /change the topology's listeners\[1\]\.port or --guest-port north$/)
  })

  it("may both be any free port", () => {
    assert.isUndefined(clashOf({ port: 0, peerPort: 0, ports: { west: 0 } }))
  })
})

it("an agent of a playground advises the playground's flags for a port that is in use", () => {
  const options = { ...optionsOf({ ports: { west: 9108 } }), supervised: true }
  for (const port of [9092, 9108, 7092])
    assert.match(explainListenError(options, { reason: "AddressInUse", port }).message, /with --port-base$/)
  assert.strictEqual(portFlag(options, "--http-port"), "--http-port-base")
})
