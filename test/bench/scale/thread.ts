/**
 * An agent's main thread in virtual time. The thread does one thing at a time, so work that arrives while it is busy
 * waits in a queue.
 *
 * There are two kinds of work. The product's real code runs in *turns*, and each turn keeps the thread busy for the CPU
 * time that it really took, unless its cost was measured on a real agent (`chargeInstead`). Modelled work, such as validating a producer's bytes, has only a cost (costs.ts). Each
 * activity's modelled work runs in order and in short slices, which alternate with all other work as in Node's event
 * loop.
 */
import { Clock, Context, Duration, Effect, Logger, Random, References, Scheduler } from "effect"
import { type Prng } from "../../simulation/engine/prng.ts"
import { EPOCH_MS, type World } from "../../simulation/engine/world.ts"

export const ACTIVITIES = ["sequencing", "applying", "producing", "serving", "merging", "indexing", "leading"] as const
export type Activity = (typeof ACTIVITIES)[number]

/** Returns the CPU time that the real code has used so far, in milliseconds. */
export type CpuMeter = () => number

/** Linux advances this time in steps of a few milliseconds, so single turns are inexact but their sum is not. */
export const realCpuMeter: CpuMeter = () => {
  const { user, system } = process.threadCpuUsage()
  return (user + system) / 1_000
}

export interface Machine {
  readonly world: World
  readonly random: Prng
  readonly cpuMs: CpuMeter
  readonly logger: Logger.Logger<unknown, void>
}

const SLICE_MS = 4
const OPERATIONS_PER_TURN = 2_048

interface Job {
  leftMs: number
  readonly done: (() => void) | undefined
}

export class Thread {
  /** A thread that has been killed never runs again, and what it had not sent yet is lost. */
  isAlive = true
  readonly busyMs = Object.fromEntries(ACTIVITIES.map((activity) => [activity, 0])) as Record<Activity, number>
  private readonly machine: Machine
  /** Each step runs, and returns how long it has kept the thread busy. The first step is the current one. */
  private readonly steps: Array<() => number> = []
  private readonly jobs = new Map<Activity, Array<Job>>(ACTIVITIES.map((activity) => [activity, []]))
  private readonly outbox: Array<() => void> = []
  private turnCostMs: number | undefined

  constructor(machine: Machine) {
    this.machine = machine
  }

  /** Runs real code when the thread is free. */
  run(activity: Activity, code: () => void): void {
    this.enqueue(() => {
      const startMs = this.machine.cpuMs()
      this.turnCostMs = undefined
      code()
      return this.account(activity, this.turnCostMs ?? this.machine.cpuMs() - startMs)
    })
  }

  /** Charges the current turn this cost, in place of the CPU time that it takes in the simulation. */
  chargeInstead(costMs: number): void {
    this.turnCostMs = (this.turnCostMs ?? 0) + costMs
  }

  /** Adds modelled work, and calls `done` when the thread has finished it. */
  work(activity: Activity, costMs: number, done?: () => void): void {
    const jobs = this.jobs.get(activity)!
    if (jobs.push({ leftMs: costMs, done }) === 1) this.enqueue(() => this.runSlice(activity, jobs))
  }

  /** Like `work`, for an effect. */
  spend(activity: Activity, costMs: number): Effect.Effect<void> {
    return Effect.callback((resume) => this.work(activity, costMs, () => resume(Effect.void)))
  }

  /** Runs the action when the current step ends, because the step's results do not exist before then. */
  send(action: () => void): void {
    if (this.steps.length > 0) this.outbox.push(action)
    else if (this.isAlive) action()
  }

  /** Returns the activity's modelled work that is still waiting. */
  waitingMs(activity: Activity): number {
    return this.jobs.get(activity)!.reduce((sum, { leftMs }) => sum + leftMs, 0)
  }

  /** Starts an effect on this thread. A defect in it fails the simulation. */
  fork(activity: Activity, effect: Effect.Effect<unknown, unknown>): void {
    const { world } = this.machine
    const guarded = Effect.onError(effect, (cause) => Effect.sync(() => world.fail("healthy", String(cause))))
    this.run(activity, () => void Effect.runForkWith(this.contextOf(activity))(guarded))
  }

  private contextOf(activity: Activity): Context.Context<never> {
    const { world, random, logger } = this.machine
    const run = (code: () => void): void => this.run(activity, code)
    const dispatcher = { scheduleTask: run, flush: () => {} }
    return Context.make(Scheduler.Scheduler, {
      executionMode: "async",
      shouldYield: (fiber) => fiber.currentOpCount >= OPERATIONS_PER_TURN,
      makeDispatcher: () => dispatcher
    }).pipe(
      Context.add(Clock.Clock, clockOf(world, run)),
      Context.add(Random.Random, { nextIntUnsafe: () => random.uint32(), nextDoubleUnsafe: () => random.next() }),
      Context.add(References.TracerEnabled, false),
      Context.add(Logger.CurrentLoggers, new Set([logger]))
    )
  }

  private runSlice(activity: Activity, jobs: Array<Job>): number {
    let spentMs = 0
    let finished = 0
    for (const job of jobs) {
      const partMs = Math.min(job.leftMs, SLICE_MS - spentMs)
      job.leftMs -= partMs
      spentMs += partMs
      if (job.leftMs > 0) break
      finished++
    }
    for (const { done } of jobs.splice(0, finished)) if (done !== undefined) this.outbox.push(done)
    if (jobs.length > 0) this.enqueue(() => this.runSlice(activity, jobs))
    return this.account(activity, spentMs)
  }

  private account(activity: Activity, costMs: number): number {
    this.busyMs[activity] += costMs
    return costMs
  }

  private enqueue(step: () => number): void {
    if (this.isAlive && this.steps.push(step) === 1) this.machine.world.after(0, undefined, this.startStep)
  }

  private readonly startStep = (): void => {
    if (this.isAlive) this.machine.world.after(this.steps[0]!(), undefined, this.endStep)
  }

  private readonly endStep = (): void => {
    if (!this.isAlive) return
    while (this.outbox.length > 0) for (const action of this.outbox.splice(0)) action()
    this.steps.shift()
    if (this.steps.length > 0) this.startStep()
  }
}

/** Returns a clock that shows the virtual time, and that wakes sleeping fibers through `run`. */
export const clockOf = (world: World, run: (wake: () => void) => void): Clock.Clock => {
  const nowMs = (): number => Math.floor(EPOCH_MS + world.nowMs)
  const nowNanos = (): bigint => BigInt(nowMs()) * 1_000_000n
  return {
    currentTimeMillisUnsafe: nowMs,
    currentTimeNanosUnsafe: nowNanos,
    monotonicTimeNanosUnsafe: nowNanos,
    currentTimeMillis: Effect.sync(nowMs),
    currentTimeNanos: Effect.sync(nowNanos),
    monotonicTimeNanos: Effect.sync(nowNanos),
    sleep: (duration) => {
      const ms = Duration.toMillis(duration)
      if (ms <= 0) return Effect.yieldNow
      if (!Number.isFinite(ms)) return Effect.never
      return Effect.callback<void>((resume) => {
        const timer = world.after(Math.max(1, ms), undefined, () => run(() => resume(Effect.void)))
        return Effect.sync(() => void (timer.run = undefined))
      })
    }
  }
}
