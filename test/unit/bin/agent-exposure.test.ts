/**
 * Goal: an agent opens no unprotected port unless a setting says so, and every listener has a guest listener for each other region.
 * Method: the plans of agents, for topologies and flags that differ in one field.
 */
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { overridesOf } from "#core/config/setting-sources.ts"
import { guestPortOffset } from "#regions/topology/listeners.ts"
import { parseTopology } from "#regions/topology/topology.ts"
import { planAgent } from "../../../bin/agent/agent-plan.ts"
import { httpHostNames, portClash } from "../../../bin/agent/ports.ts"

const REGIONS = ["us-east-1", "us-west-2", "eu-west-1"]
const FLAGS = { region: "us-east-1", host: "0.0.0.0", port: 9092, httpPort: 8080, portOffset: 0, guestPorts: new Map() }
const LOCAL = { host: "127.0.0.1" }
const TLS = { certificate: "tls.crt", key: "tls.key", ca: "ca.crt" }
const TOKEN = { security: { tls: TLS, http: { token: "${file:token}" } } }
const REMOTE = { "allow.remote.anonymous.clients": true }

const planOf = ({ regions = REGIONS, ...fields } = {}, { settings = [], ...flags } = {}) => {
  const document = {
    cluster: "c",
    regions: regions.map((region) => (typeof region === "string" ? { name: region } : region)),
    buckets: regions
      .map((region) => region.name ?? region)
      .map((name) => ({ name, region: name, url: `file:${name}` })),
    metadata: { url: "sqlite:metadata.db" },
    security: { tls: TLS },
    ...fields
  }
  const parsed = parseTopology(JSON.stringify(document), "/t.yaml", new Map(), overridesOf({}, settings).overrides)
  return planAgent({ ...FLAGS, ...flags }, { topology: Result.getOrThrow(parsed) })
}

const listening = (...protocols) => ({
  listeners: protocols.map((protocol, index) => ({ name: `l${index}`, port: 9092 + 2 * index, protocol }))
})

describe("a Kafka listener without authentication", () => {
  const ANONYMOUS = [
    ["no listeners", {}],
    ["only a guest listener", { listeners: [{ name: "g", port: 1, guests: "us-west-2" }] }],
    ["PLAINTEXT", listening("PLAINTEXT")],
    ["PLAINTEXT beside SASL", listening("SASL_SSL", "PLAINTEXT")],
    ["SSL", listening("SSL")],
    ["SSL with optional certificates", { ...listening("SSL"), settings: { "ssl.client.auth": "requested" } }],
    ["PLAINTEXT beside certificates", { ...listening("SSL", "PLAINTEXT"), settings: { "ssl.client.auth": "required" } }]
  ]

  it.each(ANONYMOUS)("stays on loopback unless a setting allows more: %s", (_, fields) => {
    for (const host of ["0.0.0.0", "::", "10.0.0.1", "kafka.test"]) {
      const refusal = planOf({ ...fields, ...TOKEN }, { host, advertisedHost: "127.0.0.1" })
      assert.match(refusal, /without authentication.*--host 127.0.0.1.*allow.remote.anonymous.clients: true/)
      assert.isObject(planOf({ ...fields, settings: { ...fields.settings, ...REMOTE } }, { host }))
    }
    for (const host of ["127.0.0.1", "::1", "localhost"]) assert.isObject(planOf(fields, { host }))
  })

  it("is allowed by the setting that the refusal names", () => {
    assert.isObject(planOf({}, { settings: [/add `(\S+): (\S+)`/.exec(planOf()).slice(1).join("=")] }))
  })

  it("does not exist with SASL or required certificates", () => {
    const fields = { ...listening("SASL_SSL", "SASL_PLAINTEXT", "SSL"), settings: { "ssl.client.auth": "required" } }
    assert.isObject(planOf({ ...fields, ...TOKEN }))
  })
})

describe("an HTTP port without a token", () => {
  const ENFORCE = { "acl.mode": "enforce" }
  const OPEN = { "allow.anonymous.http": true }

  it("is refused on every address if ACLs are enforced", () => {
    for (const flags of [{}, LOCAL]) {
      assert.match(planOf({ settings: { ...ENFORCE, ...REMOTE } }, flags), /^acl.mode is enforce.*token/)
      assert.isObject(planOf({ settings: { ...ENFORCE, ...REMOTE }, ...TOKEN }, flags))
      assert.isObject(planOf({ settings: { ...ENFORCE, ...REMOTE, ...OPEN } }, flags))
    }
    assert.match(planOf({ settings: ENFORCE }), /without authentication.*Also, acl.mode is enforce/)
  })

  it("stays on loopback unless anonymous Kafka clients can read the same names", () => {
    const sasl = listening("SASL_SSL")
    for (const refusal of [
      planOf(sasl),
      planOf({ ...sasl, settings: REMOTE }),
      planOf({}, { ...LOCAL, httpHost: "::" })
    ])
      assert.match(refusal, /^the HTTP port .*token.*--http-host 127.0.0.1/)
    assert.isObject(planOf(sasl, { httpHost: "127.0.0.1" }))
    assert.isObject(planOf({ ...sasl, settings: OPEN }))
  })

  it("accepts only this machine's names on loopback", () => {
    assert.includeMembers(httpHostNames(planOf({}, { ...LOCAL, advertisedHost: "me" })), ["localhost", "me"])
    assert.isUndefined(httpHostNames(planOf({ settings: REMOTE })))
    assert.isUndefined(httpHostNames(planOf({ settings: OPEN }, LOCAL)))
  })
})

it("a cluster with one bucket needs a peer secret for SASL or enforced ACLs", () => {
  const single = { buckets: [{ name: "b", region: "us-east-1", url: "file:b" }], ...TOKEN }
  const security = { ...TOKEN.security, peers: { mode: "offer", secret: "${file:secret}" } }
  assert.isObject(planOf(single, LOCAL))
  for (const fields of [listening("SASL_SSL"), { settings: { "acl.mode": "enforce" } }]) {
    assert.match(planOf({ ...single, ...fields }, LOCAL), /set security.peers.secret on all agents, or add a bucket/)
    assert.isObject(planOf({ ...single, ...fields, security }, LOCAL))
  }
})

it("archive.enable is accepted only if it is true", () => {
  assert.isObject(planOf({ settings: { "archive.enable": true } }, { ...LOCAL, settings: ["archive.enable=true"] }))
  const { problems } = overridesOf({ MERIDIAN_SETTING_ARCHIVE_ENABLE: "false" }, ["archive.enable=false"])
  assert.deepEqual(
    problems.map(({ message }) => message),
    Array(2).fill("the archive is always on: remove this setting")
  )
  assert.throws(() => planOf({ settings: { "archive.enable": false } }, LOCAL))
})

describe("automatic guest listeners", () => {
  const shown = (fields, flags) =>
    planOf(fields, { ...LOCAL, ...flags }).listeners.map(
      ({ protocol, clientsOf, port, advertised }) =>
        `${protocol} ${clientsOf} ${port} ${advertised.host}:${advertised.port}`
    )
  const portsOf = (fields, flags) => planOf(fields, { ...LOCAL, ...flags }).listeners.map(({ port }) => port)

  it("have ports that never change", () => {
    assert.deepStrictEqual([...REGIONS, "z".repeat(64)].map(guestPortOffset), [450, 270, 530, 790])
    assert.deepStrictEqual(portsOf(), [9092, 9362, 9622])
    assert.deepStrictEqual(portsOf({ regions: ["eu-west-1", "us-east-1"] }), [9092, 9622])
    assert.includeMembers(portsOf({ regions: ["ap-south-1", ...REGIONS] }), [9362, 9622])
  })

  it("mirror the protocol and the host of each listener, and open no plaintext port beside them", () => {
    const listeners = [
      { name: "a", port: 9094, protocol: "SSL", advertised: "outside" },
      { name: "b", port: 9096, protocol: "SASL_SSL" }
    ]
    assert.deepStrictEqual(shown({ regions: REGIONS.slice(0, 2), listeners }, { portOffset: 1 }), [
      "SSL us-east-1 9095 outside:9095",
      "SASL_SSL us-east-1 9097 127.0.0.1:9097",
      "SSL us-west-2 9365 outside:9365",
      "SASL_SSL us-west-2 9367 127.0.0.1:9367"
    ])
  })

  it("fill only the gaps that the topology and the flags leave", () => {
    const listeners = [{ name: "g", port: 1000, guests: "us-west-2" }]
    assert.deepStrictEqual(portsOf({ listeners }), [9092, 1000, 9622])
    assert.deepStrictEqual(portsOf({ listeners }, { guestPorts: new Map([["eu-west-1", 2000]]) }), [9092, 1000, 2000])
    assert.deepStrictEqual(portsOf({ listeners, settings: { "guest.listeners.auto.enable": false } }), [9092, 1000])
    assert.deepStrictEqual(portsOf({ regions: ["us-east-1", { name: "far", agents: false }] }), [9092])
  })

  it("are refused with the fix if their port is taken, too high or unknown", () => {
    const fix = /declare a PLAINTEXT listener with `guests: us-west-2`/
    const mapped = { listeners: [{ name: "a", port: 9092, advertised: ":30092" }] }
    const taken = { listeners: [{ name: "g", port: 9362, guests: "eu-west-1" }] }
    for (const [refusal, why] of [
      [planOf(taken, LOCAL), /port 9362, which is also the PLAINTEXT port for clients of eu-west-1/],
      [planOf({}, { ...LOCAL, port: 65_400 }), /port 65670, which is above/],
      [planOf(mapped, LOCAL), /listener a advertises another port/],
      [portClash(planOf({}, { ...LOCAL, peerPort: 9362 })), /change --peer-port or --port/],
      [portClash(planOf({}, { ...LOCAL, httpPort: 9362 })), /change --http-port or --port/]
    ]) {
      assert.match(refusal, why)
      assert.match(refusal, fix)
    }
  })
})

it("refuses super.users without a stated acl.mode", () => {
  const settings = { "super.users": "User:admin" }
  assert.match(planOf({ settings }, LOCAL), /^acl.mode: is not set, but super.users is: add `acl.mode: enforce`/)
  assert.isObject(planOf({ settings: { ...settings, "acl.mode": "off" } }, LOCAL))
})

it("refuses a token without a certificate beyond loopback, unless plaintext is accepted", () => {
  const fields = { ...listening("SASL_PLAINTEXT"), security: { http: TOKEN.security.http } }
  const refusal = planOf(fields)
  assert.match(refusal, /no certificate.*security.tls.*--http-host 127.0.0.1.*allow.plaintext.http: true/)
  assert.isObject(planOf(fields, { settings: [/--setting (\S+)/.exec(refusal)[1]] }))
  assert.isObject(planOf(fields, { httpHost: "127.0.0.1" }))
  assert.isObject(planOf({ ...fields, ...TOKEN }))
})
