/**
 * Checks how agents use the buffer pool (core/model/memory/buffer-pool.ts).
 *
 * All simulated agents share the pool of this process, and a killed agent never releases its buffers. A run must not
 * depend on what earlier runs have left there. The pool therefore either has no limit, or is always full. The garbage
 * collector cannot reclaim a pooled buffer during a run, because a run is one synchronous call.
 */
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type Cluster } from "../cluster/cluster.ts"
import { streamOf } from "../engine/prng.ts"
import { type World } from "../engine/world.ts"

/** In this share of the runs, every allocation overflows into an ordinary buffer. */
const FULL_POOL_SHARE = 0.1
/** Agents stop, and buckets and threads finish with their buffers, within this time. */
const STOP_MS_MAX = 60_000

export class PooledBuffers {
  readonly #world: World
  readonly #allocatedBytesAtStart = bufferPool.counters.allocatedBytes

  constructor(world: World) {
    this.#world = world
  }

  /** Puts the pool into its test mode while the simulation runs. */
  watch(run: () => void): void {
    const { bytesMax, isPoisoning, watcher } = bufferPool
    bufferPool.bytesMax = streamOf(this.#world.seed, "buffer pool").chance(FULL_POOL_SHARE) ? 0 : Infinity
    bufferPool.isPoisoning = true
    bufferPool.watcher = { onUseAfterRelease: ({ message, stack }) => this.#world.fail("buffers", message, { stack }) }
    try {
      run()
    } finally {
      Object.assign(bufferPool, { bytesMax, isPoisoning, watcher })
    }
  }

  /** Stops all agents, which must release every pooled buffer. The check is possible only if no agent has been restarted. */
  checkAtEnd({ agents, lostRegion }: Cluster): void {
    if (lostRegion !== undefined || agents.some(({ generation }) => generation > 1)) return
    const world = this.#world
    const leakedBytes = (): number => bufferPool.counters.allocatedBytes - this.#allocatedBytesAtStart
    for (const agent of agents) agent.stop()
    world.runUntil(world.nowMs + STOP_MS_MAX, () => leakedBytes() === 0)
    if (leakedBytes() !== 0)
      world.fail("buffers", "buffers are still allocated after all agents have stopped", { bytes: leakedBytes() })
  }
}
