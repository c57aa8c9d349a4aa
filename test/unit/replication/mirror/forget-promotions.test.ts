/** Counts the log entries with which the notes of many promoted topics are deleted, on a log with a slow database. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { buildPromotionNote, forgetPromotions, promotedOf } from "#replication/mirror/promotion/promoted-topics.ts"
import { idOf } from "../../log/log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../../log/log-harness.ts"

it.effect("the notes of 100 topics are deleted in a few entries", () =>
  Effect.gen(function* () {
    yield* setClock
    let delayMs = 0
    const plan = ({ operation }) => (operation === "append" && delayMs > 0 ? { kind: "delay", delayMs } : undefined)
    const { log } = yield* agentOf(yield* makeWorld, { plan, pipelineDepth: 1 })
    const topics = Array.from({ length: 100 }, (_, n) => ({ topicId: idOf("topic", n), sourceTopic: `t${n}` }))
    for (const { topicId, sourceTopic } of topics) {
      const promoted = { topic: sourceTopic, sourceTopic, topicId, copiedOffsets: [1], aborted: [0] }
      yield* inTime(log.submit(buildPromotionNote(log.state, "old", promoted)))
    }
    assert.strictEqual(promotedOf(log.state, "old").size, 100)

    delayMs = 50
    const { seq } = log.state
    const due = topics.map((topic) => ({ ...topic, isDue: () => [] }))
    yield* inTime(forgetPromotions(log, "old", due))
    assert.strictEqual(promotedOf(log.state, "old").size, 0)
    assert.isAtMost(log.state.seq - seq, 20)
  })
)
