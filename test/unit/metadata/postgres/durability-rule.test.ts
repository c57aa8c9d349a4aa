// A database survives a region only if no commit can complete without a standby that is known to be in another one.
import { assert, it } from "vitest"
import { goalDurability, refusalOf, standbyDurability } from "#backends/metadata/postgres/durability-rule.ts"

const POLICY = { regions: ["us-east-1", "us-west-2", "eu-west-1"], isRequired: true, areStandbysRemote: false }

const PLACEHOLDER = "__patroni_strict_sync_replica_placeholder__"

const judge = (waitsFor: string, { region = "us-east-1", ...facts }: Record<string, any> = {}) => {
  const all = { ...POLICY, connected: [], hasPatroni: false, isStandby: false, ...facts }
  return refusalOf(standbyDurability({ ...all, waitsFor, region: region ?? undefined }, all), all)
}

it.each([
  // Patroni: with both standbys, just after a promotion, after the loss of a region, and without any standby.
  ['ANY 1 ("eu-west-1","us-west-2")', { connected: ["eu-west-1", "us-west-2"] }],
  ['ANY 1 ("eu-west-1","us-east-1")', { region: "us-west-2" }],
  ['ANY 1 ("eu-west-1")', {}],
  ["ANY 1 (*)", {}],
  [`ANY 1 (${PLACEHOLDER})`, { connected: ["pg_basebackup", "us-east-1-reports"] }],
  [`"${PLACEHOLDER}"`, { region: null }],
  ["*", { connected: ["us-west-2"] }],
  ['"us-west-2"', { connected: ["pg_basebackup", "us-west-2"] }],
  ["ANY 2 (*)", { connected: ["pg_basebackup", "us-west-2"] }],
  ["DB_US_WEST_2", { connected: ["us-east-1-reports"] }],
  ['first 2("us-east-1-b", "us-west-2")', {}],
  ['"east-2"', { region: "east", regions: ["east", "east-2"] }],
  ["ANY 1 (node2, node3)", { region: null, areStandbysRemote: true }],
  ["", { isRequired: false }]
])("accepts %s with %o", (waitsFor, facts) => assert.isUndefined(judge(waitsFor, facts)))

it.each([
  ["", {}, "has no synchronous standby"],
  ["", { areStandbysRemote: true }, "has no synchronous standby"],
  ['ANY 1 ("us-west-2", "us-east-1-b")', {}, '"us-east-1-b" is in the primary\'s region'],
  ['"us-west-2", "us-east-1-b"', { areStandbysRemote: true }, "is in the primary's region"],
  ['"us-west-2-copy-in-us-east-1"', {}, "is in the primary's region"],
  ['2 ("us-east-1-b", "us-west-2")', { connected: ["us-east-1-b", "US-EAST-1-B"] }, "is in the primary's region"],
  ['FIRST 2 ("us-west-2", a, b)', {}, '"a" is unknown'],
  ['ANY 1 ("database-2","database-3")', {}, "metadata.standby.remote: true"],
  ['"us-west-22"', {}, "is unknown"],
  ['"a,""(b"', {}, String.raw`"a,\"(b" is unknown`],
  ["ANY 1 (*)", { connected: ["us-west-2", "walreceiver"] }, '"walreceiver" is unknown'],
  [PLACEHOLDER, { connected: [PLACEHOLDER] }, "is unknown"],
  ["*", { connected: ["pg_basebackup", "walreceiver"] }, "metadata.standby.required: false"],
  ['"us-west-2"', { region: null }, "set meridian.region"]
])("refuses %s with %o", (waitsFor, facts, fix) => assert.include(judge(waitsFor, facts), fix))

it.each([
  ["ANY 1 (*)", { connected: ["pg_basebackup"] }, "pg_basebackup can confirm commits"],
  ["*", { connected: ["pg_basebackup", "us-west-2"], areStandbysRemote: true }, "pg_basebackup can confirm commits"],
  ["", { hasPatroni: true }, "wait until Patroni has listed one"],
  ["", { isStandby: true }, "wait for the failover"]
])("refuses %s with %o, but suggests no weaker setting for a state that passes", (waitsFor, facts, fix) => {
  assert.include(judge(waitsFor, facts), fix)
  assert.notInclude(judge(waitsFor, facts), "metadata.standby")
})

it("suggests no weaker setting while the configuration is unknown", () => {
  assert.notInclude(refusalOf(goalDurability(undefined, "the query has timed out"), POLICY), "metadata.standby")
})

it("accepts CockroachDB only with the goal `region`", () => {
  assert.isUndefined(refusalOf(goalDurability("region", undefined), POLICY))
  for (const goal of ["zone", "none", undefined] as const) {
    assert.include(refusalOf(goalDurability(goal, undefined), POLICY), "survival goal")
  }
})
