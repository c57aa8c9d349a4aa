/** Executes rewrite plans on the agent's real worker threads, and stops a thread while it has a job. */
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { TestClock } from "effect/testing"
import { makeWorkers } from "#backends/threads/jobs.ts"
import { ThreadPool } from "#backends/threads/thread-pool.ts"
import { inBackground, Workers } from "#core/ports/workers.ts"
import { rewriteLimits } from "#replication/rewrite/limits.ts"
import { untilEffect } from "../../../support/until.ts"
import { watchBuffers } from "../../../support/watch-buffers.ts"
import { PlannedRewrite, RELEASED_DIGESTS } from "./planned-rewrite.ts"

const program = new URL("../../../../bin/agent/worker.ts", import.meta.url)

/** Each kind stops its thread at a different call: a merge while it copies, and a compaction while it has a key map. */
it.effect.each([
  ["merge", 2],
  ["compact", 6]
] as const)("retries a %s plan on a new thread, and writes the bytes of released agents", ([kind, stopAt]) =>
  Effect.gen(function* () {
    const allocatedBytes = watchBuffers()
    const pool = new ThreadPool({ program, threadsMax: { foreground: 0, background: 1 }, onLoss: () => {} })
    yield* Effect.addFinalizer(() => Effect.sync(() => pool.close()))
    const real = makeWorkers(pool)
    let calls = 0
    const run: Workers["run"] = (job, input) =>
      Effect.suspend(() => {
        // The microtask runs after the job has been given to the thread, and before the thread can respond.
        if (++calls === stopAt) queueMicrotask(() => pool.threads[0]!.stop())
        return real.run(job, input)
      })
    const rewrite = yield* PlannedRewrite.start(kind)
    const work = rewrite.work.pipe(Effect.provideService(Workers, { run, start: real.start }), inBackground)

    const { reason } = yield* Effect.flip(work)
    assert.deepEqual([reason, rewrite.steps], ["unavailable", []])
    // A key map's loss is noticed only at its next use, which may fail one more attempt.
    yield* Effect.retry(Effect.andThen(TestClock.adjust(rewriteLimits.rewritePatienceMs), work), { times: 1 })
    assert.equal(rewrite.digest, RELEASED_DIGESTS[kind])
    assert.isAbove(pool.threads[0]!.busyMs, 0)
    yield* untilEffect("all buffers are released", () => allocatedBytes() === 0)
  })
)
