/** Runs jobs on real threads. The tests call the pool's periodic check themselves, so no limit depends on real time. */
import { writeFileSync } from "node:fs"
import { getPriority } from "node:os"
import { join } from "node:path"
import { pathToFileURL } from "node:url"
import { threadId } from "node:worker_threads"
import { Cause, Effect, Exit, Fiber } from "effect"
import { assert, it, onTestFinished, vi } from "vitest"
import { JOB_SERVICE } from "#backends/threads/job-service.ts"
import { makeWorkers } from "#backends/threads/jobs.ts"
import { threadLimits } from "#backends/threads/limits.ts"
import { ThreadPool } from "#backends/threads/thread-pool.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { WorkPriority } from "#core/ports/workers.ts"
import { until } from "../../support/until.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"
import * as jobs from "./test-jobs.ts"

const makePool = (foreground = 1, program = new URL("./test-worker.ts", import.meta.url)) => {
  const losses: Array<string> = []
  const onProgramChanged = vi.fn<() => void>()
  const pool = new ThreadPool({
    program,
    threadsMax: { foreground, background: 1 },
    onLoss: (_, why) => losses.push(why),
    onProgramChanged
  })
  onTestFinished(() => pool.close())
  const started = () => until("the threads to catch up", () => pool.pick(JOB_SERVICE, "foreground") !== undefined)
  const check = (times: number) => {
    for (let count = 0; count < times; count++) pool.check()
  }
  const { run, start } = makeWorkers(pool)
  return { pool, losses, onProgramChanged, started, check, run, start }
}

const allocateGate = () => bufferPool.allocate(16).fill(0)
const isReleased = (view: Buffer) => {
  try {
    bufferPool.hold([view])()
    return false
  } catch {
    return true
  }
}

it("runs a job on the main thread until a thread has started, and always if threads are disabled", async () => {
  const [enabled, disabled] = [makePool(), makePool(0)]
  assert.isEmpty(enabled.pool.threads)
  assert.equal(Effect.runSync(enabled.run(jobs.describeThread, undefined)).threadId, threadId)
  assert.equal(Effect.runSync(disabled.run(jobs.describeThread, undefined)).threadId, threadId)
  await enabled.started()
  assert.notEqual((await Effect.runPromise(enabled.run(jobs.describeThread, undefined))).threadId, threadId)
  assert.isEmpty(disabled.pool.threads)
})

it("reports the time of a job that ran on another thread, and of no other job", async () => {
  const { run, started } = makePool()
  const times: Array<number> = []
  const job = run(jobs.describeThread, undefined, (ms) => times.push(ms))
  Effect.runSync(job)
  assert.isEmpty(times)
  await started()
  await Effect.runPromise(job)
  assert.deepEqual(times.map(Number.isFinite), [true])
})

it("shares a pooled target with the thread, keeps an ordinary target on the main thread, and survives a defect", async () => {
  const { run, started, losses } = makePool()
  await started()
  const exit = await Effect.runPromiseExit(run(jobs.fail, undefined))
  assert(Exit.isFailure(exit) && Cause.hasDies(exit.cause) && Cause.pretty(exit.cause).includes("a defect"))
  const [pooled, ordinary] = [bufferPool.allocate(3).fill("abc"), Buffer.from("abc")]
  const result = await Effect.runPromise(run(jobs.reverse, { target: pooled }))
  assert.deepEqual([pooled.toString(), result.copy.toString()], ["cba", "cba"])
  assert.notEqual(result.threadId, threadId)
  assert.equal((await Effect.runPromise(run(jobs.reverse, { target: ordinary }))).threadId, threadId)
  assert.equal(ordinary.toString(), "cba")
  assert.isEmpty(losses)
})

it("retains the input of an interrupted job until the thread has finished, and starts a second thread meanwhile", async () => {
  const { pool, run, started } = makePool(2)
  await started()
  const gate = allocateGate()
  await Effect.runPromise(Fiber.interrupt(Effect.runFork(run(jobs.block, gate))))
  bufferPool.release(gate)
  await until("the threads to catch up", () => pool.pick(JOB_SERVICE, "foreground") === pool.threads[1])
  assert.isFalse(isReleased(gate))
  Atomics.store(gate, 0, 1)
  await until("the threads to catch up", () => isReleased(gate))
})

it("fails the jobs of a crashed thread, releases their buffers, and replaces the thread after the next check", async () => {
  const { pool, run, started, check, losses } = makePool()
  await started()
  const input = allocateGate()
  const { busyMs } = await until("the thread reports its busy time", () => {
    const usage = pool.usageOf("foreground")
    return usage.busyMs > 0 && usage
  })
  const lost = await Effect.runPromise(Effect.flip(run(jobs.crash, input)))
  assert.include(pool.usageOf("foreground"), { threadCount: 0, lostCount: 1 })
  assert.isAtLeast(pool.usageOf("foreground").busyMs, busyMs)
  assert.equal(lost.message, "a worker thread was lost: it exited with code 7")
  assert.deepEqual(losses, ["it exited with code 7"])
  bufferPool.release(input)
  assert(isReleased(input))
  assert.isUndefined(pool.pick(JOB_SERVICE, "foreground", { canWait: true }))
  check(1)
  await started()
})

it("avoids a silent thread, then replaces it, and retains its buffers until it has exited", async () => {
  const { pool, run, started, check, losses } = makePool()
  await started()
  const gate = allocateGate()
  const lost = Effect.runPromise(Effect.flip(run(jobs.block, gate)))
  bufferPool.release(gate)
  check(threadLimits.slowChecks)
  assert.isUndefined(pool.pick(JOB_SERVICE, "foreground"))
  check(threadLimits.hungChecks.foreground - threadLimits.slowChecks)
  assert.isEmpty(losses)
  check(1)
  assert.deepEqual(losses, ["it did not respond for 5000 ms"])
  assert.isFalse(isReleased(gate))
  assert.equal((await lost)._tag, "WorkerLost")
  await until("the threads to catch up", () => isReleased(gate))
})

it("stops an idle thread that responds to pings, without reporting a loss", async () => {
  const { pool, started, check, losses } = makePool()
  await started()
  const thread = pool.threads[0]!
  for (let checks = 0; checks < threadLimits.idleChecks; checks += threadLimits.slowChecks) {
    check(threadLimits.slowChecks)
    await until("the threads to catch up", () => thread.isResponsive)
  }
  check(1)
  assert.deepEqual([pool.threads, losses], [[], []])
})

it("runs a stateful background job at a lower priority, and fails all steps once its thread is lost", async () => {
  const { run, start } = makePool()
  const steps = Effect.gen(function* () {
    const { niceness } = yield* run(jobs.describeThread, undefined)
    assert.equal(niceness, process.platform === "linux" ? Math.min(19, getPriority() + 10) : getPriority())
    const add = yield* start(jobs.sum, 10)
    assert.deepEqual(yield* Effect.all([add(1), add(2)], { concurrency: 2 }), [11, 13])
    for (const value of [-1, 1]) assert.equal((yield* Effect.flip(add(value)))._tag, "WorkerLost")
  })
  await Effect.runPromise(steps.pipe(Effect.scoped, Effect.provideService(WorkPriority, "background")))
})

it("reports a refused start once, and tries again only after the next check", () => {
  const { pool, losses, check } = makePool(1, new URL("unsupported:program"))
  const pickTwice = () => [1, 2].map(() => pool.pick(JOB_SERVICE, "foreground"))
  assert.deepEqual(pickTwice(), [undefined, undefined])
  assert.lengthOf(losses, 1)
  assert.match(losses[0]!, /^it could not be started: /)
  check(1)
  pickTwice()
  assert.equal(pool.usageOf("foreground").lostCount, 2)
})

it("reports a thread that crashes while it starts, and runs jobs on the main thread", async () => {
  const { run, losses } = makePool(1, new URL("./missing.ts", import.meta.url))
  assert.equal(Effect.runSync(run(jobs.describeThread, undefined)).threadId, threadId)
  await until("the threads to catch up", () => losses.length > 0)
  assert.match(losses[0]!, /^it crashed: .*missing/)
})

it("starts no thread from a program that was replaced by another version, and reports that once", () => {
  const program = pathToFileURL(join(temporaryDirectory(), "worker.mjs"))
  writeFileSync(program, "// version 1")
  const { pool, onProgramChanged } = makePool(3, program)
  const startAnother = () => pool.pick(JOB_SERVICE, "foreground", { canWait: true })
  // Concurrent builds of the same sources replace the file with the same contents.
  writeFileSync(program, "// version 1")
  startAnother()!.stop()
  writeFileSync(program, "// version 2")
  assert.deepEqual([startAnother(), startAnother()], [undefined, undefined])
  assert.lengthOf(onProgramChanged.mock.calls, 1)
})
