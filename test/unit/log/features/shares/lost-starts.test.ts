/** Tests that the deadlines of promoted topics expire, affect no other topic, and always fit into their resource. */
import { assert, it } from "vitest"
import { sizeProblem } from "#core/log/change-configs.ts"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { mayHaveLostStarts, withPromotedTopics } from "#core/log/features/shares/lost-starts.ts"

const { lostStartsMs, lostStartsTopicsMax } = shareLogLimits

it("a promotion protects only its own topics, until its deadline", () => {
  const note = withPromotedTopics(withPromotedTopics(new Map(), ["a"], 0), ["b"], 10)
  const protectedAt = (ms: number) =>
    ["a", "b", "c", undefined].filter((topicId) => mayHaveLostStarts({ configsOf: () => note }, ms, topicId))
  assert.deepEqual([protectedAt(10), protectedAt(lostStartsMs)], [["a", "b"], ["b"]])
  assert.hasAllKeys(withPromotedTopics(note, ["c"], lostStartsMs), ["b", "c"])
})

it("too many promoted topics get one deadline for all topics", () => {
  const nowMs = Date.UTC(2030, 0)
  const topicIds = Array.from({ length: lostStartsTopicsMax }, (_, at) => String(at).padStart(32, "0"))
  const full = withPromotedTopics(new Map(), topicIds, nowMs)
  assert.deepEqual([full.size, sizeProblem(full)], [lostStartsTopicsMax, undefined])
  assert.isTrue(mayHaveLostStarts({ configsOf: () => withPromotedTopics(full, ["a"], nowMs) }, nowMs))
})
