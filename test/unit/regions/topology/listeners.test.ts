/** Goal: an agent listens for clients of every region, each told an address that leads to it; mistakes are named with their fix. */
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { listenersOf } from "#regions/topology/listeners.ts"
import { parseTopology } from "#regions/topology/topology.ts"

const topologyWith = (listeners, references) =>
  parseTopology(
    `cluster: c
regions: [{ name: east }, { name: west }, { name: north }]
buckets: [{ name: b, region: east, url: "memory:" }]
metadata: { url: "memory:" }
listeners: ${JSON.stringify(listeners)}`,
    "topology.yaml",
    references
  )

const declared = (listeners, references) => Result.getOrThrow(topologyWith(listeners, references)).listeners

const problemsOf = (listeners) => {
  const parsed = topologyWith(listeners)
  return Result.isFailure(parsed) ? parsed.failure.problems.map(({ path, message }) => `${path} ${message}`) : []
}

const FLAGS = { region: "east", port: 9092, advertisedHost: "me", guestPorts: new Map() }

const GUESTS = [
  { name: "clients", port: 1000 },
  { name: "e", port: 1001, guests: "east" },
  { name: "w", port: 1002, guests: "west", advertised: "outside:5" },
  { name: "n", port: 1003, guests: "north", advertised: ":7", protocol: "PLAINTEXT" }
]

describe("an agent's listeners", () => {
  it("are one for its own region where nothing is said", () => {
    assert.deepStrictEqual(listenersOf([], FLAGS), [
      { name: "clients", port: 9092, protocol: "PLAINTEXT", advertised: { host: "me", port: 9092 }, clientsOf: "east" }
    ])
  })

  it("are one more for each other region, as the topology says", () => {
    assert.deepStrictEqual(listenersOf(declared(GUESTS), FLAGS), [
      { name: "clients", port: 1000, protocol: "PLAINTEXT", advertised: { host: "me", port: 1000 }, clientsOf: "east" },
      { name: "w", port: 1002, protocol: "PLAINTEXT", advertised: { host: "outside", port: 5 }, clientsOf: "west" },
      { name: "n", port: 1003, protocol: "PLAINTEXT", advertised: { host: "me", port: 7 }, clientsOf: "north" }
    ])
    const [own, ...guests] = listenersOf(declared(GUESTS.slice(1)), { ...FLAGS, region: "west" })
    assert.deepInclude(own, { port: 9092, clientsOf: "west" })
    assert.deepStrictEqual(
      guests.map(({ clientsOf }) => clientsOf),
      ["east", "north"]
    )
  })

  it("follow flags before the topology", () => {
    const listeners = listenersOf(declared(GUESTS), { ...FLAGS, guestPorts: new Map([["west", 88]]) })
    assert.deepStrictEqual(
      listeners.map(({ port }) => port).toSorted((left, right) => left - right),
      [88, 1000, 1003]
    )
  })

  it("are told under a name that each agent has from its environment", () => {
    const [listener] = declared(
      [{ name: "a", port: 1, advertised: "${env:POD}.kafka:5" }],
      new Map([["${env:POD}", { text: "p-1" }]])
    )
    assert.deepStrictEqual(listener.advertised, { host: "p-1.kafka", port: 5 })
  })
})

describe("listeners of several protocols", () => {
  const SASL = [
    { name: "login", port: 2000, protocol: "SASL_PLAINTEXT" },
    { name: "login-w", port: 2001, protocol: "SASL_PLAINTEXT", guests: "west" }
  ]
  const portsOf = (listeners) =>
    listenersOf(declared(listeners), { ...FLAGS, portOffset: 10, guestPorts: new Map([["west", 88]]) }).map(
      ({ port }) => port
    )

  it("begin with the plaintext one, and no flag opens a plaintext port without it", () => {
    assert.deepStrictEqual(portsOf([...SASL, GUESTS[0]]), [1010, 2010, 2011, 88])
    assert.deepStrictEqual(portsOf(SASL), [2010, 2011])
  })
})

describe("a wrong listener", () => {
  const CASES: ReadonlyArray<readonly [what: string, listeners: unknown, problem: RegExp]> = [
    [
      "a name twice",
      [
        { name: "a", port: 1 },
        { name: "a", port: 2, guests: "west" }
      ],
      /^listeners\[1\]\.name "a" is already used/
    ],
    [
      "a port twice",
      [
        { name: "a", port: 1 },
        { name: "b", port: 1, guests: "west" }
      ],
      /^listeners\[1\]\.port 1 is the port of listeners\[0\]\.port too/
    ],
    [
      "a region that is none",
      [{ name: "a", port: 1, guests: "wets" }],
      /^listeners\[0\]\.guests "wets" is not among the regions.*west/
    ],
    [
      "two for the same guests",
      [
        { name: "a", port: 1, guests: "west" },
        { name: "b", port: 2, guests: "west" }
      ],
      /^listeners\[1\]\.guests has a listener already/
    ],
    [
      "two for its own region",
      [
        { name: "a", port: 1 },
        { name: "b", port: 2 }
      ],
      /^listeners\[1\] is for clients of an agent's own region/
    ],
    [
      "an address that is none",
      [{ name: "a", port: 1, advertised: "http://x" }],
      /^listeners\[0\]\.advertised "http:\/\/x" is not an address/
    ],
    [
      "TLS without a certificate",
      [{ name: "a", port: 1, protocol: "SSL" }],
      /^security\.tls is missing, but listener a has SSL/
    ],
    [
      "plaintext that is left for guests alone",
      [
        { name: "a", port: 1, protocol: "SASL_PLAINTEXT" },
        { name: "b", port: 2, guests: "west" }
      ],
      /^listeners\[1\]\.protocol is PLAINTEXT, which its guests do not have in their own region/
    ],
    ["a port that is none", [{ name: "a", port: 70000 }], /^listeners\[0\]\.port .*1 to 65535/],
    ["a protocol that is none", [{ name: "a", port: 1, protocol: "TLS" }], /^listeners\[0\]\.protocol .*PLAINTEXT/]
  ]
  for (const [what, listeners, problem] of CASES) {
    it(`is told: ${what}`, () => {
      assert.match(problemsOf(listeners).join("\n"), problem)
    })
  }
})
