/** Checks when the merge planner scans the partitions, by counting how often it lists the topics. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { defaultSettings } from "#core/config/settings.ts"
import { makeMergeKind } from "#replication/rewrite/merge/merge-kind.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"

it.effect("scans again only after an index flush, after the outcome of its own plan, or at the next check", () =>
  Effect.gen(function* () {
    let scans = 0
    const state = {
      indexedSeq: 0,
      formatLevel: 5,
      configsOf: () => new Map(),
      storedTopics: () => (scans++, []),
      topics: () => []
    }
    const tools = { state, nowMs: () => 0 } as never
    const kind = makeMergeKind(tools, defaultSettings)
    const scansOfTwoProposals = Effect.gen(function* () {
      scans = 0
      for (let call = 0; call < 2; call++)
        yield* kind.propose({ bucketSet: "quorum", plansMax: 1, isOwn: () => true } as never)
      return scans
    })
    assert.strictEqual(yield* scansOfTwoProposals, 1)
    assert.strictEqual(yield* scansOfTwoProposals, 0)
    state.indexedSeq++
    assert.strictEqual(yield* scansOfTwoProposals, 1)
    kind.decided!({ bucketSet: "quorum", outputs: [] } as never, "swapped")
    assert.strictEqual(yield* scansOfTwoProposals, 1)
    yield* TestClock.adjust(rewriteLimits.rewriteCheckMs)
    assert.strictEqual(yield* scansOfTwoProposals, 1)
  })
)
