/**
 * The contents of the block cache: whole blocks, and runs without the rest of their block [pure].
 *
 * An agent caches the whole blocks that it read from a bucket or wrote. It caches a run alone if it received the run
 * from the block's owner, or read only the run's range. Such a run is already verified and stamped, and is never sent
 * to another agent. It is "awaited" (block-cache.ts) until a reader has reached its end. A whole block is
 * awaited until readers have reached the end of every run that was loaded or prefetched for them.
 */
import { type RunRef } from "#core/log/state/log-state.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type Hold } from "#core/server/request.ts"
import { BlockCache, type Cacheable } from "./block-cache.ts"
import { blockKeyOf, blockOf, detach, handOver, isLongRun, runKeyOf } from "./blocks.ts"
import { CachedBlock } from "./cached-block.ts"
import { stampRun } from "../run-bytes.ts"

/** The approximate memory of a cached run's key, Map entry and Buffer. It limits the number of tiny runs. */
const RUN_OVERHEAD_BYTES = 700

export class ReadCache extends BlockCache<Cacheable> {
  /** Returns the block with this key, and marks it as used. */
  useBlock(key: string): CachedBlock | undefined {
    const entry = this.use(key)
    return entry instanceof CachedBlock ? entry : undefined
  }

  /** Returns the block with this key, without marking it as used. */
  peekBlock(key: string): CachedBlock | undefined {
    const entry = this.peek(key)
    return entry instanceof CachedBlock ? entry : undefined
  }

  /** Returns the run if it is cached alone, and marks it as used. */
  useRun(run: RunRef): Buffer | undefined {
    const entry = this.use(runKeyOf(run))
    return entry instanceof CachedBlock ? undefined : entry?.bytes
  }

  /** Returns the verified and stamped run from a block, or undefined if the run is corrupt there. */
  useRunInBlock(key: string, block: CachedBlock, run: RunRef): Buffer | undefined {
    return block.use(run, (bytes) => this.grew(key, block, bytes))
  }

  /** Stamps the stored bytes of a verified run, caches them and returns them. Nobody else may use the bytes. */
  putRun(run: RunRef, stored: Buffer, hold: Hold): Buffer {
    const bytes = handOver(detach(stored), hold)
    stampRun(bytes, run)
    this.put(runKeyOf(run), { bytes, byteLength: bufferPool.pinnedBytesOf(bytes) + RUN_OVERHEAD_BYTES }, "awaited")
    return bytes
  }

  /** Protects the run's block, if it is cached, until a reader has reached the end of the run. */
  noteAwaited(run: RunRef): void {
    const key = blockKeyOf(blockOf(run))
    const block = this.peekBlock(key)
    if (block === undefined || isLongRun(run)) return
    block.awaited.add(run.byteOffset)
    this.expect(key)
  }

  /** See `RunReader.noteServed`. */
  noteServed(run: RunRef, isPassed: boolean): void {
    if (run.segment.inlineBytes !== undefined) return
    const isLong = isLongRun(run)
    const blockKey = blockKeyOf(blockOf(run))
    const key = isLong ? blockKey : runKeyOf(run)
    if (!isPassed) return void this.use(key)
    this.passed(key, isLong ? "own" : "remote")
    const awaited = this.peekBlock(blockKey)?.awaited
    if (awaited?.delete(run.byteOffset) === true && awaited.size === 0) this.passed(blockKey, "own")
  }
}
