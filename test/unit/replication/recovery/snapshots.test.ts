/** Goal: a recovery keeps the snapshots of the backup, and does not extend them to the recovered records. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { requestOf } from "../../log/features/snapshots/snapshot-builders.ts"
import { makeRecoveryWorld, produced } from "./recovery-world.ts"

it.live("a recovery keeps a taken snapshot, and takes a pending one before it restores records", () =>
  Effect.gen(function* () {
    const { backup, put, recover, state } = yield* makeRecoveryWorld()
    yield* backup.settle([requestOf("taken")])
    yield* backup.lay()
    yield* backup.settle([requestOf("pending")])
    assert.strictEqual(backup.state.snapshots.pending.name, "pending")
    yield* put(1, [produced("later")])
    assert.include(yield* recover({ accept: true }), "1 records are back")
    const { taken } = (yield* state).snapshots
    assert.deepStrictEqual(
      taken.map(({ name, topics }) => `${name} ends at ${topics[0].endOffsets[0]}`),
      ["taken ends at 0", "pending ends at 1"]
    )
  })
)
