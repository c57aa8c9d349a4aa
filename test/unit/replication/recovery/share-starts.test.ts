/** Goal: a share group whose start offset a recovery may have lost skips no job, and `latest` applies again later. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { shareLogLimits } from "#core/log/features/shares/limits.ts"
import { startPartitions } from "#core/groups/shares/start-offsets.ts"
import { makeRecoveryWorld, produced } from "./recovery-world.ts"

it.live.each([5, 6])("a share group that a backup of level %i lacks gets the restored jobs", (level) =>
  Effect.gen(function* () {
    const world = yield* makeRecoveryWorld()
    yield* world.backup.settle([{ kind: "raise-format", level }])
    yield* world.put(1, [produced("job")])
    assert.match(yield* world.recover({ accept: true }), /earliest offset for the next 7 days[^]*1 records are back/)
    const state = yield* world.state
    const nowMs = yield* world.store.now
    state.shares.apply({ kind: "shares-reset", groupId: "workers", offsets: [], removed: [], ends: false })
    const started = []
    const submit = ({ offsets }) => Effect.sync(() => (started.push(offsets[0].offset), { result: "done" }))
    for (const laterMs of [0, shareLogLimits.lostStartsMs + 2 * shareLogLimits.lostStartsMarginMs]) {
      const log = { state, submit, barrier: Effect.void, databaseMs: () => nowMs + laterMs }
      yield* startPartitions({ log, cluster: { region: "b1" } }, "workers", state.topicByName("orders").partitions)
    }
    assert.deepEqual(started, [0, 1])
  })
)
