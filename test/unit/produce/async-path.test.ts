/**
 * Goal: only copies in members of the quorum end a segment's risk. Method: the writer learns the members together with
 * its commit, after its copies have finished.
 */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { AsyncPath } from "#core/produce/async-path.ts"
import { batchOf, commitOf, runOf, settle } from "../log/log-builders.ts"
import { stateWithTransactions } from "../log/features/transactions/transaction-driver.ts"

it.effect.each([
  { members: {}, isAtRisk: false },
  { members: { a: "counts", b: "counts", c: "leaving" }, isAtRisk: false },
  { members: { a: "counts", b: "leaving", c: "counts" }, isAtRisk: true },
  { members: { a: "counts", b: "left", c: "counts" }, isAtRisk: true },
  { members: { a: "counts", c: "counts" }, isAtRisk: true },
  { members: { a: "counts", b: "left" }, isAtRisk: true, isLagging: true }
])("with $members, a segment in a and b stays at risk: $isAtRisk", ({ members, isAtRisk, isLagging = false }) =>
  Effect.gen(function* () {
    const state = stateWithTransactions()
    const log = {
      state: isLagging ? stateWithTransactions() : state,
      submit: (command) => Effect.sync(() => settle(state, [command]))
    }
    const metrics = { record: { copyLagMs: () => {} } }
    const path = new AsyncPath({ log, metrics, scope: yield* Effect.scope })
    yield* Effect.forkScoped(path.run)
    const commit = commitOf(1, [runOf([batchOf()])], { atRiskIn: "a", ackedBuckets: ["a"] })
    const { submit } = yield* path.commitAtRisk({
      ackedBuckets: ["a"],
      atRiskIn: "a",
      quorum: Effect.succeed(["a", "b"])
    })

    const after = Object.entries(members).map(([name, stage]) => [`bucket/${name}`, `${stage} 0 ${name}/1 quorum`])
    yield* log.submit({ kind: "configure", resource: REGIONS_RESOURCE, before: [], after })
    yield* submit(commit)
    yield* TestClock.adjust(1)
    assert.equal(state.atRisk.has(commit.segmentId), isAtRisk)
  })
)
