/**
 * Goal: no segment overtakes one that the sequencer refuses as a whole, and other agents and commands are not affected.
 * Method: two agents with real commit logs share a database in memory, in virtual time. Each append takes 65 ms.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { FORMAT_LEVEL } from "#core/log/format/format-level.ts"
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"
import { withLimits } from "../../../support/limits.ts"
import { commitOf, createTopicOf, idempotent, runOf } from "../log-builders.ts"
import { agentOf, inTime, makeWorld, setClock } from "../log-harness.ts"

const start = Effect.gen(function* () {
  const world = yield* makeWorld
  const append = (row) => Effect.delay(world.store.append(row), 65)
  const { log: local } = yield* agentOf(world, { formatUpgradeDelayMs: 10, store: { ...world.store, append } })
  yield* local.submit(createTopicOf("orders"))
  yield* Effect.repeat(Effect.sleep(10), { until: () => local.state.formatLevel === FORMAT_LEVEL })
  const { log: remote } = yield* agentOf(world)
  yield* remote.submit({ kind: "allocate-producer-ids" })
  let count = 0
  const commit = (log, batch, ageMs = 0) =>
    Effect.match(log.submit(commitOf((count += 1), [runOf([batch])], { createdAtMs: log.nowMs() - ageMs })), {
      onSuccess: ({ runs }) => (runs[0][0].result === "accepted" ? runs[0][0].baseOffset : runs[0][0].result),
      onFailure: () => "failed"
    })
  return { local, remote, commit }
})

describe.each([
  { sender: "local", other: "remote", result: "tooLate", ageMs: 2 * limits.orphanHorizonMs },
  { sender: "remote", other: "local", result: "tooLate", ageMs: 2 * limits.orphanHorizonMs },
  { sender: "remote", other: "local", result: "clockAhead", ageMs: -2 * logLimits.segmentAheadMaxMs }
])("after a $sender segment is refused as $result", ({ sender, other, result, ageMs }) => {
  it.effect.each([
    { place: "is in the same entry", commandsPerEntry: 10, delayMs: 0 },
    { place: "is queued", commandsPerEntry: 1, delayMs: 0 },
    { place: "arrives during the INSERT", commandsPerEntry: 10, delayMs: 30 }
  ])("the next one fails if it $place", ({ commandsPerEntry, delayMs }) =>
    Effect.gen(function* () {
      yield* withLimits({ commandsPerEntry })
      const { commit, ...logs } = yield* start
      const [first, second] = [idempotent(7, 0, 0), idempotent(7, 0, 1)]
      const follower = commit(logs[sender], second)
      const commits = [
        commit(logs[sender], first, ageMs),
        delayMs > 0 ? Effect.delay(follower, delayMs) : follower,
        commit(logs[other], idempotent(8, 0, 0)),
        Effect.map(logs[sender].submit({ kind: "allocate-producer-ids" }), ({ count }) => count)
      ]
      assert.deepEqual(yield* Effect.all(commits, { concurrency: "unbounded" }), [
        result,
        "failed",
        0,
        limits.producerIdBlock
      ])
      assert.deepEqual(yield* Effect.forEach([first, second], (batch) => commit(logs[sender], batch)), [1, 2])
    }).pipe(Effect.scoped, inTime, (test) => Effect.andThen(setClock, test))
  )
})
