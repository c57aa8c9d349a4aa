// The placement async needs other regions to copy to.
import { assert, it } from "vitest"
import { placementCheckOf } from "#regions/placement-check.ts"

const asyncProblemOf = (set) => placementCheckOf({ regions: [], buckets: [] }, { get: () => set })({ kind: "async" })

it("async is refused unless the quorum spans regions", () => {
  assert.isUndefined(asyncProblemOf({ failureDomain: "region", writes: 2 }))
  assert.include(asyncProblemOf({ failureDomain: "region", writes: 1 }), "add the buckets of another region")
  assert.include(asyncProblemOf({ failureDomain: "zone", writes: 2 }), "add the buckets of another region")
})
