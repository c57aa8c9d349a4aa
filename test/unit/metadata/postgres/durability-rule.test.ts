// A database survives a region only if no commit can complete without a standby that is known to be in another one.
import { assert, it } from "vitest"
import { goalDurability, refusalOf, standbyDurability } from "#backends/metadata/postgres/durability-rule.ts"

const POLICY = { regions: ["us-east-1", "us-west-2", "eu-west-1"], isRequired: true, areStandbysRemote: false }

const judge = (waitsFor: string, { connected = [], region = "us-east-1", ...policy }: Record<string, any> = {}) =>
  refusalOf(standbyDurability({ waitsFor, connected, region: region ?? undefined }, { ...POLICY, ...policy }), {
    ...POLICY,
    ...policy
  })

it.each([
  // Patroni: with both standbys, just after a promotion, after the loss of a region, and without any standby.
  ['ANY 1 ("eu-west-1","us-west-2")', { connected: ["eu-west-1", "us-west-2"] }],
  ['ANY 1 ("eu-west-1","us-east-1")', { region: "us-west-2" }],
  ['ANY 1 ("eu-west-1")', {}],
  ["ANY 1 (*)", {}],
  ["*", { connected: ["pg_basebackup", "us-west-2"] }],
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
  ['"us-west-2"', { region: null }, "set meridian.region"]
])("refuses %s with %o", (waitsFor, facts, fix) => assert.include(judge(waitsFor, facts), fix))

it("accepts CockroachDB only with the goal `region`", () => {
  assert.isUndefined(refusalOf(goalDurability("region", undefined), POLICY))
  for (const goal of ["zone", "none", undefined] as const) {
    assert.include(refusalOf(goalDurability(goal, undefined), POLICY), "survival goal")
  }
})
