/**
 * Goal: index pages, checkpoints and a trimmed log hold on a real server what they hold in memory.
 * Method: the story of test/unit/log/upkeep/index-flusher.slow.test.ts, each on a new database.
 */
import { describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { flushIndexAlong } from "../unit/log/upkeep/index-flusher-harness.ts"
import { serverUrl, storeOn } from "./postgres-store.ts"

describe("a index flusher on PostgreSQL", () => {
  for (const seed of [1, 3]) {
    it.live(`keeps every record findable, and followers and new agents reach the same state, seed ${seed}`, () =>
      Effect.flatMap(
        Effect.suspend(() => storeOn(serverUrl())),
        (store) => flushIndexAlong(store, seed)
      )
    )
  }
})
