/**
 * The main thread's side of cleaner-job.ts. The job starts with the first call, and ends when its last user has
 * released it. If its thread is lost, the key map is lost too, and all further calls fail.
 */
import { Effect, Exit, Scope } from "effect"
import { type Aborted } from "#core/compaction/cleaner.ts"
import { limits } from "#core/model/limits.ts"
import { type WorkerLost, Workers } from "#core/ports/workers.ts"
import { type SummarizedBatches } from "../rewrite/batch-summary.ts"
import { failureOfLoss } from "../rewrite/rewrite-jobs.ts"
import { type RewriteFailed, unfit } from "../rewrite/rewrite-kind.ts"
import {
  type CleanerCall,
  cleanerJob,
  type CleanerReply,
  type CleanerSetup,
  type KeptBatches,
  type MappedKeys,
  type PassCleaner,
  type RunRules
} from "./cleaner-job.ts"

export class CleanerClient {
  readonly fromOffset: number
  mapped: MappedKeys
  isLost = false
  readonly #setup: CleanerSetup
  readonly #scope = Scope.makeUnsafe()
  #step: ((call: CleanerCall) => Effect.Effect<CleanerReply, WorkerLost>) | undefined
  #users = 1

  /** The caller is the first user. */
  constructor(setup: CleanerSetup) {
    this.fromOffset = setup.fromOffset
    this.mapped = { endOffset: setup.endOffset, keyCount: 0, hasTombstones: false, hasMarkers: false }
    this.#setup = setup
  }

  retain(): void {
    this.#users++
  }

  readonly release: Effect.Effect<void> = Effect.suspend(() =>
    --this.#users === 0 ? Scope.close(this.#scope, Exit.void) : Effect.void
  )

  /** Adds the keys of the batches that end at or after `fromOffset` to the map. */
  readonly map = Effect.fnUntraced(function* (
    this: CleanerClient,
    chunks: ReadonlyArray<Buffer>,
    mapping: { readonly fromOffset: number; readonly aborted: Aborted }
  ) {
    yield* this.#call("startMapping", mapping)
    for (const chunk of chunks) {
      for (let at = 0; at < chunk.length;) {
        const { readBytes, mapped } = yield* this.#call("map", chunk.subarray(at))
        this.mapped = mapped
        at += readBytes
      }
    }
  })

  /** Cleans the batches of one run. The kept batches are written to `target` as far as they fit. */
  readonly clean = Effect.fnUntraced(function* (
    this: CleanerClient,
    chunks: ReadonlyArray<Buffer>,
    rules: RunRules,
    target: Buffer
  ) {
    const kept: Array<SummarizedBatches> = []
    let keptBytes = 0
    let free = target
    const keep = ({ summary, spilled }: KeptBatches): void => {
      kept.push({ batches: spilled ?? free.subarray(0, summary.byteLength), summary })
      keptBytes += summary.byteLength
      if (spilled === undefined) free = free.subarray(summary.byteLength)
    }
    yield* this.#call("startRun", rules)
    for (const chunk of chunks) {
      for (let at = 0; at < chunk.length;) {
        const slice = yield* this.#call("clean", { batches: chunk.subarray(at), target: free })
        keep(slice)
        at += slice.readBytes
        // The cleaner recompresses with LZ4, so a batch whose original codec compressed it better can grow without limit.
        if (keptBytes > limits.segmentBytesMax) return yield* unfit("rewritten batches are too large for a segment")
      }
    }
    const end = yield* this.#call("finishRun", free)
    keep(end)
    return { kept, recordsRemoved: end.recordsRemoved, unmarked: end.unmarked }
  })

  #call<Method extends keyof PassCleaner>(
    method: Method,
    argument: Parameters<PassCleaner[Method]>[0]
  ): Effect.Effect<ReturnType<PassCleaner[Method]>, RewriteFailed> {
    return this.#send({ method, argument }).pipe(
      Effect.mapError((loss) => {
        this.isLost = true
        return failureOfLoss(loss)
      }),
      Effect.flatMap((reply) =>
        "problem" in reply
          ? unfit(`a batch is invalid: ${reply.problem}`)
          : Effect.succeed(reply.result as ReturnType<PassCleaner[Method]>)
      )
    )
  }

  readonly #send = Effect.fnUntraced(function* (this: CleanerClient, call: CleanerCall) {
    this.#step ??= yield* Scope.provide((yield* Workers).start(cleanerJob, this.#setup), this.#scope)
    // In an agent without threads, the step runs on the main thread.
    yield* Effect.yieldNow
    return yield* this.#step(call)
  })
}
