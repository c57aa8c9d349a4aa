// Goal: consumers that do not take their answers, or take them slowly, do not keep others waiting. Method: sockets that stop reading.
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { serverLimits } from "#core/server/limits.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { steppedClock } from "../../support/stepped-clock.ts"
import { startCluster, type TestAgent } from "../cluster.ts"
import { connected } from "../connected-clients.ts"
import { consumeAll, createTopic, fetchOf, produceAll } from "../region-reads.ts"

/** Reads the beginning of an answer, and nothing more; ends with the answer's length. */
const fetchAndStall = (agent: TestAgent): Effect.Effect<number, never, Scope.Scope> =>
  Effect.gen(function* () {
    const client = yield* connected(agent.port)
    const { socket } = client
    socket.removeAllListeners("data")
    const begun = new Promise<Buffer>((resolve) => {
      socket.once("data", (chunk) => {
        socket.pause()
        resolve(chunk)
      })
    })
    client.send(Fetch, 12, fetchOf("t", 0, 50_000_000))
    return (yield* Effect.promise(() => begun)).readInt32BE(0)
  })

describe("consumers that do not take their answers", () => {
  it.effect("leave others theirs, and get smaller ones the more they are", () =>
    Effect.gen(function* () {
      const nowMs = yield* steppedClock
      const { agents } = yield* startCluster()
      yield* Effect.promise(() => createTopic(agents, "t"))
      const value = Buffer.alloc(1_000_000, "x")
      const batches = Array.from({ length: 16 }, () =>
        buildBatch({ records: [{ key: null, value }], timestampMs: Date.now() })
      )
      yield* Effect.promise(() => produceAll(agents[0]!, "t", batches))
      const startedMs = nowMs()
      const answerBytes: Array<number> = []
      for (let index = 0; index < 12; index++) answerBytes.push(yield* fetchAndStall(agents[0]!))
      assert.isAtLeast(answerBytes[0]!, 8_000_000)
      // The kernel's buffers may take a whole response of four batches, which then no longer counts against the budget.
      assert.isAtMost(Math.floor(answerBytes.at(-1)! / value.length), 4)
      const bytes = yield* Effect.promise(() => consumeAll(agents[0]!, "t", batches.length))
      assert.isAtLeast(bytes, batches.length * value.length)
      assert.isBelow(nowMs() - startedMs, serverLimits.socketStalledMs, "no stalled socket had to time out first")
    })
  )
})
