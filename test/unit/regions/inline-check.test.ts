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

const notesOf = ({ problem, topic = "false", cluster = {}, formatLevel = 6, ...options }: Record<string, any>) => {
  const state = {
    formatLevel,
    topics: () => [{ configs: new Map([["meridian.inline", topic]]) }],
    configsOf: () => new Map(Object.entries(cluster))
  }
  return inlineWarnings({ checkInline: () => problem, ...options } as never, state as never)
}

it("status reports the database's problem only if an inline topic is affected", () => {
  const problem = "of the database"
  assert.deepEqual(notesOf({ problem, topic: "true" }), [
    "topics with meridian.inline=true are written to segments, because of the database"
  ])
  assert.isEmpty(notesOf({ problem }))
})

it("status recommends automatic inline writes only where they would help, and until the operator has chosen", () => {
  assert.include(notesOf({})[0], "--add-config meridian.inline.auto.enable=true")
  const chosen = { cluster: { "meridian.inline.auto.enable": "false" } }
  for (const each of [chosen, { formatLevel: 5 }, { hasInstantSegments: true }, { inlineBytesPerSecond: 0 }]) {
    assert.isEmpty(notesOf(each))
  }
})
