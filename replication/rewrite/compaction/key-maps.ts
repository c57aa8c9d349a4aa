/**
 * Holds and fills the key maps that an agent keeps in memory between the plans of a compaction pass. Each map belongs
 * to a job on a worker thread (cleaner-job.ts).
 *
 * A cached map only saves reads. If a map is lost, it is rebuilt from the offset that the pass has reached, and gives
 * the same results for the remaining records. Memory is limited to one large map and a few small ones. Filling a map
 * can be interrupted, and resumes where it stopped.
 */
import { Effect, Exit, Scope, Semaphore } from "effect"
import { type Aborted, abortedByProducer } from "#replication/rewrite/compaction/cleaner/cleaner.ts"
import { compactionLimits } from "#core/log/features/rewrites/limits.ts"
import { inReads } from "../stored-runs.ts"
import { type AbortSearch, abortSearchOf } from "#core/fetch/aborted-transactions.ts"
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { type WorkerLost, Workers } from "#core/ports/workers.ts"
import { type SummarizedBatches } from "../batch-summary.ts"
import { retryable, type RewriteFailed, type RewriteTools, unfit } from "../rewrite-kind.ts"
import {
  type CleanerCall,
  cleanerJob,
  type CleanerReply,
  type CleanerSetup,
  type KeptBatches,
  type KeyRange,
  type MappedKeys,
  type PassCleaner,
  type RunRules
} from "./cleaner-job.ts"

/** Identifies the compaction pass that a key map belongs to. */
export interface MappedPass {
  readonly partition: PartitionState
  readonly generation: number
  readonly dirtyOffset: number
}

export interface Mapping extends MappedPass {
  readonly cleaner: CleanerClient
  readonly isLarge: boolean
  /** Serializes filling, because the planner and the worker of one agent share the map. */
  readonly filling: Semaphore.Semaphore
  /** The records below this offset are in the map. */
  nextOffset: number
  /**
   * The records below this offset were deleted before their keys were added to the map. The worker of another region
   * may have added those keys to its map.
   */
  skippedOffset: number
  mappedBytes: number
}

export class KeyMaps {
  /** The maps, ordered from least to most recently used. */
  readonly #mappings = new Map<PartitionState, Mapping>()
  readonly #seed: () => Buffer

  constructor(seed: () => Buffer) {
    this.#seed = seed
  }

  /**
   * Returns the pass's cached map if `isUsable` accepts it, and otherwise an empty map for the range. All transactions
   * below the range's end must have ended. The map stays usable until the scope closes, even if it leaves the cache.
   */
  acquire(
    pass: MappedPass,
    range: KeyRange,
    isUsable: (cached: Mapping) => boolean
  ): Effect.Effect<Mapping, never, Scope.Scope> {
    const acquire = Effect.suspend(() => {
      const cached = this.#mappings.get(pass.partition)
      const isHit = cached?.generation === pass.generation && !cached.cleaner.isLost && isUsable(cached)
      const mapping = isHit ? cached : this.#create(pass, range)
      const evicted = isHit ? [] : this.#makeRoomFor(mapping)
      this.#mappings.delete(pass.partition)
      this.#mappings.set(pass.partition, mapping)
      mapping.cleaner.retain()
      return Effect.as(releaseAll(evicted), mapping)
    })
    return Effect.acquireRelease(acquire, ({ cleaner }) => cleaner.release)
  }

  dropWhere(isUseless: (mapping: Mapping) => boolean): Effect.Effect<void> {
    return Effect.uninterruptible(Effect.suspend(() => releaseAll(this.#removeWhere(isUseless))))
  }

  #create(pass: MappedPass, { fromOffset, endOffset, keysMax }: KeyRange): Mapping {
    const capacity = Math.max(1, Math.min(keysMax, endOffset - fromOffset))
    return {
      ...pass,
      cleaner: new CleanerClient({ fromOffset, endOffset, keysMax: capacity, seed: this.#seed() }),
      isLarge: capacity > compactionLimits.keysSmallMax,
      filling: Semaphore.makeUnsafe(1),
      nextOffset: fromOffset,
      skippedOffset: 0,
      mappedBytes: 0
    }
  }

  #makeRoomFor({ partition, isLarge }: Mapping): ReadonlyArray<Mapping> {
    const replaced = this.#removeWhere((other) => other.partition === partition || (isLarge && other.isLarge))
    if (this.#mappings.size < compactionLimits.keyMapsKept) return replaced
    const oldest = this.#mappings.values().find((other) => !other.isLarge)
    return [...replaced, ...this.#removeWhere((other) => other === oldest)]
  }

  #removeWhere(isUseless: (mapping: Mapping) => boolean): ReadonlyArray<Mapping> {
    const removed = [...this.#mappings.values()].filter(isUseless)
    for (const { partition } of removed) this.#mappings.delete(partition)
    return removed
  }
}

const releaseAll = (mappings: ReadonlyArray<Mapping>): Effect.Effect<void> =>
  Effect.forEach(mappings, ({ cleaner }) => cleaner.release, { discard: true })

export const isFilled = ({ nextOffset, cleaner, partition }: Mapping): boolean =>
  Math.max(nextOffset, partition.logStartOffset) >= cleaner.mapped.endOffset

/** Adds records to the map until it is complete, or until about `bytesMax` more bytes have been read. */
export const fillKeyMap = (tools: RewriteTools, mapping: Mapping, bytesMax: number) =>
  mapping.filling.withPermit(fill(tools, mapping, bytesMax))

const fill = Effect.fnUntraced(function* (tools: RewriteTools, mapping: Mapping, bytesMax: number) {
  const { partition, cleaner } = mapping
  const mapRuns = Effect.fnUntraced(function* (search: AbortSearch, runs: ReadonlyArray<RunRef>) {
    const chunks = yield* tools.read(runs)
    const aborted = abortedByProducer(yield* tools.findAborted(search, chunks))
    yield* cleaner.map(chunks, { fromOffset: search.offset, aborted })
  }, Effect.scoped)
  const bytesEnd = mapping.mappedBytes + bytesMax
  while (!isFilled(mapping) && mapping.mappedBytes < bytesEnd) {
    const fromOffset = Math.max(mapping.nextOffset, partition.logStartOffset)
    const search = abortSearchOf(partition, fromOffset)
    for (const runs of inReads(yield* tools.loadRuns(partition, fromOffset, cleaner.mapped.endOffset))) {
      if (isFilled(mapping) || mapping.mappedBytes >= bytesEnd) return
      yield* mapRuns(search, runs)
      for (const { byteLength } of runs) mapping.mappedBytes += byteLength
      if (fromOffset > mapping.nextOffset) mapping.skippedOffset = fromOffset
      mapping.nextOffset = runs.at(-1)!.nextOffset
    }
  }
})

/**
 * The main thread's side of cleaner-job.ts. The job starts with the first call, and ends when its last user has
 * released it. If its thread is lost, the key map is lost too, and all further calls fail.
 */
class CleanerClient {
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
        // The cleaner's encoders are simple, so a batch that its producer compressed better can grow without limit.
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
        return retryable(loss)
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
