// Inline writes are allowed only if the database survives what the buckets survive, and status explains a refusal.
import { assert, it } from "@effect/vitest"
import { inlineCheckOf, inlineWarnings } from "#regions/inline-check.ts"

const REGIONS = { failureDomain: "region", writes: 2 }
const ZONES = { failureDomain: "zone", writes: 2 }

it.each([
  [{ kind: "local" }, "file", REGIONS, undefined],
  [{ kind: "local" }, "s3", ZONES, "on one machine"],
  [{ kind: "postgres", hasStandby: true }, "s3", REGIONS, undefined],
  [{ kind: "postgres", hasStandby: false }, "s3", ZONES, "list it in synchronous_standby_names"],
  [{ kind: "postgres", hasStandby: undefined }, "s3", REGIONS, "could not read"],
  [{ kind: "cockroachdb", goal: "region" }, "s3", REGIONS, undefined],
  [{ kind: "cockroachdb", goal: "zone" }, "s3", REGIONS, "REGION FAILURE"],
  [{ kind: "cockroachdb", goal: undefined }, "s3", REGIONS, "is unknown"],
  [{ kind: "cockroachdb", goal: "none" }, "s3", ZONES, undefined]
])("%o beside %s buckets in %o", (database, kind, set, expected) => {
  const buckets = [{ location: { kind: "memory" } }, { location: { kind } }]
  const problem = inlineCheckOf({ buckets }, { get: () => set }, () => database)()
  if (expected === undefined) assert.isUndefined(problem)
  else assert.include(problem, expected)
})

it("status has a note only if an inline topic is affected", () => {
  const stateOf = (value) => ({ topics: () => [{ configs: new Map([["meridian.inline", value]]) }] })
  assert.deepEqual(
    inlineWarnings(() => "of the database", stateOf("true")),
    ["topics with meridian.inline=true are written to segments, because of the database"]
  )
  assert.isEmpty(inlineWarnings(() => "of the database", stateOf("false")))
  assert.isEmpty(inlineWarnings(() => undefined, stateOf("true")))
})
