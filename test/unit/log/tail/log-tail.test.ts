// Goal: a tail that cannot follow the log backs off, logs the problem, and resumes when it can.
// Method: a log tail reads from a store whose rows the test controls, on the test clock.
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect } from "effect"
import { TestClock } from "effect/testing"
import { createLogState } from "#core/log/state/log-state.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { logLimits } from "#core/log/limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { LogCollector } from "../../../support/log-collector.ts"
import { idOf, rowAfter } from "../log-builders.ts"
import { inTime, memoryStore, type Store } from "../log-harness.ts"

/** Returns the first `count` rows of a log. */
const rowsOf = (count: number): ReadonlyArray<LogRow> => {
  const begun = { isKept: false, epoch: 0 }
  const first = rowAfter(createLogState(0), [{ kind: "genesis", clusterId: idOf("cluster", 1) }], {
    ...begun,
    nonce: idOf("nonce", 1)
  })
  const rows = [first]
  while (rows.length < count) {
    const { seq, nonce } = rows.at(-1)!
    rows.push({
      ...rowAfter(createLogState(0), [], { ...begun, nonce: idOf("nonce", seq + 1) }),
      seq: seq + 1,
      prevNonce: nonce
    })
  }
  return rows
}

describe("a poll that finds a gap in the log and no checkpoint", () => {
  it.effect("backs off, logs which rows are missing, and continues once they appear", () => {
    const logs = new LogCollector()
    return Effect.gen(function* () {
      const rows = rowsOf(portLimits.logRowsPerRead * 2)
      let reads = 0
      let isGap = true
      const store: Store = {
        ...(yield* memoryStore),
        read: ({ after, limit }) =>
          Effect.suspend(() => {
            reads += 1
            // This limit stops a poll loop that never pauses.
            if (reads > 1_000) return Effect.never
            return Effect.succeed(rows.filter(({ seq }) => seq > (isGap ? Math.max(after, 9) : after)).slice(0, limit))
          })
      }
      const tail = new LogTail({ store, shard: 0, pollIntervalMs: 25, clock: yield* Clock.Clock })
      yield* Effect.forkChild(tail.poll, { startImmediately: true })
      yield* inTime(Effect.sleep(10_000))
      assert.equal(tail.state.seq, 0)
      assert.isAtMost(reads, 40)
      assert.equal(logs.entries.length, 1)
      assert.deepInclude(logs.entries[0]!.fields, {
        shard: 0,
        error: "rows 1 to 9 are missing, and there is no valid checkpoint after 0"
      })
      isGap = false
      yield* inTime(Effect.sleep(logLimits.logBackoffMaxMs + 25))
      assert.equal(tail.state.seq, rows.length)
      assert.equal(logs.entries.length, 2)
      yield* TestClock.adjust(0)
    }).pipe(Effect.provide(logs.layer))
  })
})
