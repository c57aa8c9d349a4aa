/** Goal: the sequencer prefers the region of PostgreSQL's primary. Method: a table of ranks. */
import { assert, it } from "@effect/vitest"
import { followPrimary, rankOf } from "#core/log/sequencer/region-preference.ts"

const REGIONS = ["home", "second", "third"]

it.for([
  { name: "the primary's region comes before the home region", primary: "third", ranks: [1, 2, 0] },
  { name: "a primary in a region without agents is ignored", primary: "other", ranks: [0, 1, 2] },
  { name: "a primary at home keeps the topology's order", primary: "home", ranks: [0, 1, 2] },
  { name: "CockroachDB keeps the topology's order", primary: undefined, ranks: [0, 1, 2] }
])("$name", ({ primary, ranks }) => {
  const primaryRegion = followPrimary(() => primary, REGIONS)
  assert.deepEqual(
    REGIONS.map((region) => rankOf({ homeRegion: "home", secondaryRegion: "second", primaryRegion }, region)),
    ranks
  )
})

it("the primary's region is forgotten when the adapter finds that its endpoint is a proxy", () => {
  const reports = ["third", undefined]
  const primaryRegion = followPrimary(() => reports.shift(), REGIONS)
  assert.deepEqual([primaryRegion(), primaryRegion()], ["third", undefined])
})
