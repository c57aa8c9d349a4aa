/** Goal: an agent finds its zone and address by `--subnet`, and never guesses. Method: addresses in the test's hand. */
import { Result } from "effect"
import { assert, describe, it } from "vitest"
import { parseTopology } from "#regions/topology/topology.ts"
import { clientSubnetsOf, placeBySubnets } from "../../../bin/agent/subnets.ts"

const TEXT = `cluster: c
regions: [{ name: east, zones: [az1, az2] }]
buckets: [{ name: b, region: east, url: "memory:" }]
metadata: { url: "memory:" }`
const topology = Result.getOrThrow(parseTopology(TEXT, "/topology.yaml"))
const SUBNETS = ["az1=10.201.0.0/20", "az2=10.201.16.0/20"]
const FLAGS = { subnets: SUBNETS, region: "east", zone: undefined, host: "0.0.0.0", advertisedHost: undefined }
const ADDRESSES = ["127.0.0.1", "::1", "172.17.0.2", "fd00:1::7", "10.201.16.0"]

const placed = (flags: Partial<Parameters<typeof placeBySubnets>[0]>, addresses = ADDRESSES) =>
  placeBySubnets({ ...FLAGS, ...flags }, topology, addresses)

describe("--subnet", () => {
  it("gives zone and address, up to a subnet's last one", () => {
    assert.deepStrictEqual(placed({}), { zone: "az2", advertisedHost: "10.201.16.0" })
    assert.deepStrictEqual(placed({}, ["10.201.15.255"]), { zone: "az1", advertisedHost: "10.201.15.255" })
  })

  it("gives way to flags, and changes nothing where it is not given", () => {
    assert.deepStrictEqual(placed({ zone: "az1" }), { zone: "az1", advertisedHost: "10.201.16.0" })
    assert.deepStrictEqual(placed({ advertisedHost: "a" }), { zone: "az2", advertisedHost: "a" })
    assert.deepStrictEqual(placed({ zone: "az1", advertisedHost: "a" }, []), { zone: "az1", advertisedHost: "a" })
    assert.deepStrictEqual(placed({ subnets: [] }), { zone: undefined, advertisedHost: undefined })
  })

  it("looks only at addresses on which the agent listens", () => {
    assert.deepStrictEqual(placed({ host: "10.201.0.9" }), { zone: "az1", advertisedHost: "10.201.0.9" })
    const subnets = ["az1=fd00:1::/64"]
    assert.deepStrictEqual(placed({ subnets, host: "::" }), { zone: "az1", advertisedHost: "fd00:1::7" })
    assert.match(
      placed({ subnets }) as string,
      /^--subnet: no subnet contains .*\(127\.0\.0\.1, 172\.17\.0\.2, 10\.201\.16\.0\)/
    )
  })

  it("needs --zone on a machine with addresses in two zones", () => {
    const both = ["10.201.0.1", "10.201.16.1"]
    assert.match(placed({}, both) as string, /10\.201\.0\.1 is in az1 and 10\.201\.16\.1 in az2: .*--zone$/)
    assert.deepStrictEqual(placed({ zone: "az2" }, both), { zone: "az2", advertisedHost: "10.201.16.1" })
  })

  it.each([
    ["10.0.0.0/8", "write ZONE=CIDR"],
    ["az1=10.0.0.0", "write ZONE=CIDR"],
    ["az1=10.0.0/8", "write ZONE=CIDR"],
    ["az1=10.0.0.0/33", "the prefix is longer than the address: write at most /32"],
    ["az3=10.0.0.0/8", '"az3" is not a zone of east']
  ])("%s is refused, also where the agent is in another one", (written, why) => {
    assert.include(placed({ subnets: [...SUBNETS, written] }) as string, `--subnet ${written}: ${why}`)
  })
})

describe("--client-subnet", () => {
  const parse = (clientSubnets, MERIDIAN_CLIENT_SUBNETS) =>
    clientSubnetsOf({ ...FLAGS, clientSubnets }, topology, { MERIDIAN_CLIENT_SUBNETS })

  it("is not implied by --subnet, because a released deployment may hide the clients' addresses", () => {
    for (const variable of [undefined, ""]) assert.deepStrictEqual(parse([], variable), [])
  })

  it("overrides its variable, and both accept lists", () => {
    assert.deepStrictEqual(parse([SUBNETS.join(), SUBNETS[0]], ""), SUBNETS)
    assert.deepStrictEqual(parse([], SUBNETS.join(", ")), SUBNETS)
    assert.deepStrictEqual(parse(["az2=fd00::/64"], SUBNETS.join()), ["az2=fd00::/64"])
  })

  it("reports the source of an invalid value", () => {
    assert.include(parse(["az3=10.0.0.0/8"], ""), '--client-subnet az3=10.0.0.0/8: "az3" is not a zone of east')
    assert.include(parse([], "az1=10.0.0.0/8,az2"), "MERIDIAN_CLIENT_SUBNETS az2: write ZONE=CIDR")
    assert.include(parse(["az1=10.0.0.0/8", "az2=10.0.0.0/8"], ""), "give the subnet only one zone")
  })
})
