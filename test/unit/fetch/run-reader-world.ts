/** A run reader on a stub segment store, for the reader's tests. This file has no assertions. */
import { Deferred, Effect, Layer } from "effect"
import { type BlockPeers } from "#core/fetch/cache/block-peers.ts"
import { type RunReader as Service, RunReader, layer } from "#core/fetch/run-reader.ts"
import { type RunRef } from "#core/log/state/log-state.ts"
import { configLimits } from "#core/config/limits.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { SegmentStore, SegmentUnreadable } from "#core/ports/segment-store.ts"
import { noBlockPeers } from "../../fakes/stand-in-layers.ts"
import { type MadeSegment, runCheck } from "./made-segment.ts"

export const copyOf = (bytes: Buffer): Buffer => copyChunks([bytes])
export const pooledCopyOf = (bytes: Buffer): Buffer => copyChunks([bytes], (length) => bufferPool.allocate(length))

/** Returns the first copy of a segment that passes the reader's check. It counts reads, and waits for `gate` if set. */
export class StubStore {
  reads = 0
  bytesRead = 0
  running = 0
  runningMax = 0
  runningBytesMax = 0
  gate: Deferred.Deferred<void> | undefined
  delayMs = 0
  #runningBytes = 0
  readonly #copies = new Map<string, ReadonlyArray<Buffer>>()

  hold(segment: MadeSegment, ...copies: ReadonlyArray<Buffer>): void {
    this.#copies.set(segment.runs[0]!.segment.segmentId, copies.length === 0 ? [segment.bytes] : copies)
  }

  readonly layer = Layer.succeed(
    SegmentStore,
    SegmentStore.of({
      write: () => Effect.die("not here"),
      read: (address, range, isSound) =>
        Effect.gen({ self: this }, function* () {
          this.reads++
          this.bytesRead += range.length
          this.running++
          this.#runningBytes += range.length
          this.runningMax = Math.max(this.runningMax, this.running)
          this.runningBytesMax = Math.max(this.runningBytesMax, this.#runningBytes)
          if (this.gate !== undefined) yield* Deferred.await(this.gate)
          if (this.delayMs > 0) yield* Effect.sleep(this.delayMs)
          this.running--
          this.#runningBytes -= range.length
          for (const copy of this.#copies.get(address.segmentId) ?? []) {
            const bytes = pooledCopyOf(copy.subarray(range.offset, range.offset + range.length))
            if (yield* runCheck(isSound, bytes)) return bytes
            bufferPool.release(bytes)
          }
          return yield* new SegmentUnreadable({ segmentId: address.segmentId, failures: ["no sound copy"] })
        })
    })
  )
}

export type Reader = Service["Service"]

export const withReader = <A, E>(
  store: StubStore,
  use: (reader: Reader) => Effect.Effect<A, E>,
  cacheBytes: number = configLimits.blockCacheBytes,
  peers: Layer.Layer<BlockPeers> = noBlockPeers
) =>
  Effect.flatMap(RunReader, use).pipe(
    Effect.provide(layer({ cacheBytes }).pipe(Layer.provide(Layer.merge(store.layer, peers))))
  )

export const readRun = (reader: Reader, run: RunRef): Effect.Effect<Buffer, SegmentUnreadable> =>
  Effect.suspend(() => {
    const read = reader.read(run, copyOf)
    return Buffer.isBuffer(read) ? Effect.succeed(read) : read
  })
