/** Goal: a checkpoint that the lost log has left in the database does not make a recovery fail. */
import { assert, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { encodeCheckpoint } from "#core/log/checkpoint/checkpoint.ts"
import { loadNewestCheckpoint } from "#core/log/tail/load-checkpoint.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { makeLogRecovery } from "#core/log/upkeep/log-recovery.ts"
import { writeCheckpoint } from "../../../contract/metadata-store/rows.ts"
import { appendEffects } from "../upkeep/index-flusher-harness.ts"
import { genesisAt, stateWithTopic } from "../log-builders.ts"
import { entropyOf, memoryStore } from "../log-harness.ts"

it.effect("a recovery that ends at the seq of a lost checkpoint writes its own checkpoint at the next seq", () =>
  Effect.gen(function* () {
    const store = yield* memoryStore
    const lost = stateWithTopic()
    yield* writeCheckpoint(store, { shard: 0, seq: lost.seq, chunks: encodeCheckpoint(lost) })
    const tail = new LogTail({ store, shard: 0, pollIntervalMs: 1_000, clock: yield* Clock.Clock })
    yield* appendEffects(store, tail.state, genesisAt())
    yield* appendEffects(store, tail.state, [])
    assert.equal(tail.state.seq, lost.seq)

    const writeSegment = () => Effect.die("there are no inline runs to pack")
    const parts = { store, tail, entropy: entropyOf(1), region: "east", bucketSet: "quorum", isDryRun: false }
    yield* makeLogRecovery({ ...parts, writeSegment }).checkpoint
    assert.equal((yield* loadNewestCheckpoint({ store, shard: 0, after: 0 }))?.seq, lost.seq + 1)
  })
)
