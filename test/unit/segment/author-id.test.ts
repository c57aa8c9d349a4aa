/** Goal: a segment id identifies its author, and the ids of one author are still spread evenly. */
import { assert, it } from "@effect/vitest"
import { authorAmong, authoredIdOf } from "#core/segment/segment-id.ts"

const RANDOM = "0123456789ab4def8123456789abcdef"
const AGENTS = [{ session: "a".repeat(32) }, { session: "b".repeat(32) }]

it("a segment id identifies its author, and keeps its first and last random digits", () => {
  const segmentId = authoredIdOf(RANDOM, AGENTS[1]!.session)
  assert.strictEqual(segmentId, "0123bbbbbbbb4def8123456789abcdef")
  assert.strictEqual(authorAmong(AGENTS, segmentId), AGENTS[1])
  assert.isUndefined(authorAmong(AGENTS, RANDOM))
})
