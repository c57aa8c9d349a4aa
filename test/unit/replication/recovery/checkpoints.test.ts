/** Goal: the checkpoints of a recovered log contain no chunk of the lost log. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { makeRecoveryWorld } from "./recovery-world.ts"

it.live("a recovery deletes the incomplete checkpoint of a lost row, and its dry run does not", () =>
  Effect.gen(function* () {
    const { store, recover } = yield* makeRecoveryWorld()
    const place = { shard: 0, seq: 100, chunk: 0 }
    yield* store.writeCheckpointChunk({ ...place, chunkCount: 2, body: Buffer.from("lost") })
    yield* recover({})
    assert.isDefined(yield* store.readCheckpointChunk(place))
    yield* recover({ accept: true })
    assert.isUndefined(yield* store.readCheckpointChunk(place))
  })
)
