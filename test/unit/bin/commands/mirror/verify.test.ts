/** Goal: a topic that cannot be read at the source fails `mirror verify`, and hides no other topic's result. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { type Send } from "../../../../../bin/commands/mirror/mirror.ts"
import { verifyTopics } from "../../../../../bin/commands/mirror/verify.ts"
import { failed } from "../../../../../bin/process/command-failed.ts"

const failureOf = (
  topics: ReadonlyArray<"deleted" | "pinned" | "equal" | "changed">,
  { isSourceDown = false } = {}
) => {
  const ask = (action: string, { topic }: { readonly topic?: string }) => {
    if (action === "topics")
      return Effect.succeed(topics.map((name) => ({ name, partitions: 1, isPinnedElsewhere: name === "pinned" })))
    if (isSourceDown) return failed("the source is down")
    if (action === "uncopied") return Effect.succeed([])
    if (topic === "deleted") return failed("UNKNOWN_TOPIC_OR_PARTITION")
    if (topic === "pinned") return failed("the topic is pinned to another region")
    const differsAt = topic === "changed" ? 0 : undefined
    return Effect.succeed({ records: 1, bytes: 70, goneAtSource: 0, nextOffset: 1, endOffset: 1, differsAt })
  }
  return Effect.map(Effect.flip(verifyTopics(ask as Send, "old", [])), ({ message }) => message)
}

it.live("goes on after a topic that cannot be read, but not after three in a row", () =>
  Effect.gen(function* () {
    assert.match(
      yield* failureOf(["deleted", "deleted", "equal", "deleted", "changed"]),
      /changed\/0 from offset 0 on; 3 topics not compared/
    )
    assert.match(yield* failureOf(["deleted", "deleted", "deleted", "changed"]), /^4 topics not compared/)
  })
)

it.live("continues after any number of topics that are pinned to another region", () =>
  Effect.gen(function* () {
    assert.match(
      yield* failureOf(["pinned", "pinned", "pinned", "changed"]),
      /changed\/0 from offset 0 on; 3 topics not compared: .* through an agent in its region/
    )
  })
)

it.live("stops after three pinned topics if the source is down", () =>
  Effect.gen(function* () {
    const message = yield* failureOf(["pinned", "pinned", "pinned", "changed"], { isSourceDown: true })
    assert.match(message, /^4 topics not compared: .* the source is down$/)
    assert.notInclude(message, "through an agent in its region")
  })
)

it.live.each([1, 6])("compares four partitions at a time, in topics of %i, and reports them in order", (partitions) =>
  Effect.gen(function* () {
    const topics = Array.from({ length: 9 }, (_, index) => ({ name: `t${index}`, partitions }))
    let [running, runningMax] = [0, 0]
    const ask = Effect.fnUntraced(function* (action: string, { topic }: { readonly topic?: string }) {
      if (action !== "verify") return action === "topics" ? topics : []
      runningMax = Math.max(runningMax, ++running)
      for (let turn = 0; turn < (topic === "t0" ? 50 : 10); turn++) yield* Effect.yieldNow
      running--
      return { records: 1, bytes: 70, goneAtSource: 0, nextOffset: 1, endOffset: 1, differsAt: 0 }
    })
    const { message } = yield* Effect.flip(verifyTopics(ask as Send, "old", []))
    assert.deepEqual([runningMax, message.match(/t\d(?=\/0)/g)], [4, topics.map(({ name }) => name)])
  })
)
