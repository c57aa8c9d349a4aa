/**
 * Opens one shard's log for reading: it restores the newest checkpoint, reads the log to its end, and then keeps
 * following it. If the log is empty, it appends the genesis entry. When many agents start at once, one of them appends
 * that entry and the others apply it.
 *
 * Opening the log completes before the agent becomes a member, so clients are never routed to an agent that has not
 * read the log yet. sequenced-log.ts adds the sequencer on top.
 */
import { Cause, Clock, Context, Effect, Layer, Result } from "effect"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { Entropy } from "#core/ports/entropy.ts"
import { type MetadataError, MetadataStore } from "#core/ports/metadata-store.ts"
import { PersistentFailure } from "#core/telemetry/log-limiter.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { checkedEntry } from "#core/log/state/log-state.ts"
import { type CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { guardHistory, requireNoLoss } from "./history-guard.ts"
import { LogClock } from "./log-clock.ts"
import { LogTail } from "./log-tail.ts"
import { backoff } from "#core/log/retry.ts"
import { SlotWriter } from "./slot-writer.ts"

interface FollowedLogOptions {
  readonly shard: number
  /** The interval for polling the log while no updates arrive. */
  readonly pollIntervalMs?: number
  /** The setting `clock.warmup.enable`. */
  readonly hasClockWarmup?: boolean
}

export class FollowedLog extends Context.Service<
  FollowedLog,
  {
    readonly store: MetadataStore["Service"]
    readonly tail: LogTail
    readonly writer: SlotWriter
    readonly logClock: LogClock
  }
>()("meridian/core/log/FollowedLog") {}

export const layer = (options: FollowedLogOptions): Layer.Layer<FollowedLog, CommitLogError, MetadataStore | Entropy> =>
  Layer.effect(FollowedLog, make(options))

const make = Effect.fnUntraced(function* (options: FollowedLogOptions) {
  const store = yield* MetadataStore
  const entropy = yield* Entropy
  const clock = yield* Clock.Clock
  const { shard, pollIntervalMs = limits.logPollIntervalMs } = options
  const tail = new LogTail({ store, clock, shard, pollIntervalMs })
  const writer = new SlotWriter({ store, entropy, tail })
  const logClock = new LogClock({ store, clock, state: tail.state, hasWarmup: options.hasClockWarmup })
  yield* Effect.addFinalizer(() => Effect.sync(() => tail.end(closed())))
  yield* start({ tail, writer, logClock, entropy })
  yield* guardHistory(tail, store)
  yield* Effect.forkScoped(guardedLoop(tail, tail.poll))
  yield* Effect.forkScoped(guardedLoop(tail, tail.serveBarriers))
  yield* Effect.forkScoped(guardedLoop(tail, logClock.watch))
  return FollowedLog.of({ store, tail, writer, logClock })
})

/** Stops the log if the loop dies. Otherwise all callers would wait forever. */
export const guardedLoop = (tail: LogTail, loop: Effect.Effect<void>): Effect.Effect<void> =>
  Effect.onExit(loop, (exit) =>
    Effect.sync(() => {
      if (exit._tag === "Failure" && tail.ended === undefined && !Cause.hasInterruptsOnly(exit.cause))
        tail.stop(exit.cause)
    })
  )

interface StartParts extends Omit<FollowedLog["Service"], "store"> {
  readonly entropy: Entropy["Service"]
}

/**
 * Reads the database's time, the checkpoint and the log. There is no overall timeout. The read fails only if it makes
 * no progress for too long.
 */
const start = Effect.fnUntraced(function* (parts: StartParts): Effect.fn.Return<void, CommitLogError> {
  yield* whileProgressing(parts.tail, restoreFirst(parts))
  const readNext = parts.tail.catchUp()
  let isDone = false
  while (!isDone) isDone = yield* whileProgressing(parts.tail, readOn(parts, readNext))
})

/**
 * Runs the read, and fails if it makes no progress for `logLimits.logStartMs`. Each checkpoint chunk counts as
 * progress, because reading a large checkpoint takes minutes.
 */
const whileProgressing = <A>({ partial, state }: LogTail, read: Effect.Effect<A, CommitLogError>) => {
  const stuck = Effect.gen(function* () {
    for (let before = -1; before < partial.chunksRead;) {
      before = partial.chunksRead
      yield* Effect.sleep(logLimits.logStartMs)
    }
    const why = `reading the log made no progress beyond seq ${state.seq} for ${logLimits.logStartMs} ms`
    return yield* unavailable("indefinite", new Error(why))
  })
  return Effect.raceFirst(read, stuck)
}

const restoreFirst = Effect.fnUntraced(function* ({ tail, logClock }: StartParts) {
  const failure = new PersistentFailure()
  for (let attempt = 1; ; attempt += 1) {
    const restored = yield* Effect.result(Effect.andThen(logClock.sample, tail.restore))
    if (tail.ended !== undefined) return yield* tail.ended
    if (Result.isSuccess(restored)) return
    yield* onStartFailure(restored.failure, attempt, failure)
  }
})

/** Reads more of the log. Returns true at its end, or false if it applied rows and more may follow. */
const readOn = Effect.fnUntraced(function* (
  { tail, writer, entropy }: StartParts,
  readNext: ReturnType<LogTail["catchUp"]>
): Effect.fn.Return<boolean, CommitLogError> {
  const { seq } = tail.state
  const failure = new PersistentFailure()
  for (let attempt = 1; ; attempt += 1) {
    const read = yield* Effect.result(readNext)
    if (tail.ended !== undefined) return yield* tail.ended
    if (tail.state.seq > seq) return Result.isSuccess(read) && read.success.isAtEnd
    if (Result.isFailure(read)) yield* onStartFailure(read.failure, attempt, failure)
    // The rows that were read come after a gap and could not be applied, so wait and query the database again.
    else if (!read.success.isAtEnd) yield* backoff(attempt)
    else if (seq > 0 || tail.state.shard !== 0) return true
    else {
      // The log is also empty while a rebuild is filling the database.
      yield* requireNoLoss(tail, tail.store)
      const genesis = checkedEntry(tail.state, [{ kind: "genesis", clusterId: entropy.uuid() }], 0)
      const { outcome } = yield* writer.append(genesis, { epoch: 0, isKept: true })
      if (outcome === "mine") return true
      if (outcome !== "lost" && outcome !== "ended") yield* onStartFailure(outcome, attempt, failure)
    }
  }
})

const onStartFailure = Effect.fnUntraced(function* (error: MetadataError, attempt: number, failure: PersistentFailure) {
  if (!error.isRetryable) return yield* unavailable("definite", error)
  const forMs = failure.failed(yield* monotonicMs)
  if (forMs !== undefined) yield* logEvent("log.load_failed", { forMs, error: error.message })
  return yield* backoff(attempt)
})

const closed = (): CommitLogError => unavailable("definite", new Error("the commit log is closed"))
