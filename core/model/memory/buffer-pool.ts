/**
 * Allocates reusable buffers for records, in memory that worker threads can read and write (decision 38) [pure].
 *
 *     const frame = bufferPool.allocate(bytes)   // one reference
 *     const batch = frame.subarray(start, end)
 *     bufferPool.retain(batch)                   // two references: any view identifies its allocation
 *     bufferPool.release(frame)
 *     bufferPool.release(batch)                  // the memory may now be reused
 *
 * Fresh memory costs ten times as much as a copy into reused memory, because the kernel must map and clear each page.
 *
 * Each allocation has its own `SharedArrayBuffer` object for its slab, so `view.buffer` identifies the allocation.
 * Interfaces can therefore pass plain buffers. `retain` and `release` ignore ordinary buffers, so their callers need
 * not know where a buffer came from.
 *
 * Invariants:
 * - Code that reads or writes a buffer after the function that received it has returned holds a reference. That
 *   includes sockets, buckets and threads. `retain` throws after the last release, so released bytes are never sent.
 * - A missing `release` is a bug, but loses no memory: the garbage collector reclaims a buffer that has no view left.
 * - The pool never shrinks, because V8 neither counts shared memory nor frees it while any thread has a reference.
 */
import { assert, AssertionFailed } from "../assert.ts"
import { KiB, MiB } from "../byte-units.ts"

interface Extent {
  start: number
  end: number
}

/**
 * Tracks the free ranges of an address space.
 *
 * `take` returns the lowest range that fits, and `put` joins a range with its free neighbours. Allocations therefore
 * stay at the low end, and the high end is never touched unless the load requires it.
 */
export class FreeExtents {
  /** The free ranges in ascending order. No two of them are adjacent. */
  readonly #free: Array<Extent>

  constructor(size: number) {
    this.#free = [{ start: 0, end: size }]
  }

  /** Returns the start of a range of this size, or undefined if no free range is large enough. */
  take(size: number): number | undefined {
    const index = this.#free.findIndex(({ start, end }) => end - start >= size)
    if (index < 0) return undefined
    const extent = this.#free[index]!
    extent.start += size
    if (extent.start === extent.end) this.#free.splice(index, 1)
    return extent.start - size
  }

  put(start: number, size: number): void {
    const end = start + size
    const index = this.#indexAfter(start)
    const [before, after] = [this.#free[index - 1], this.#free[index]]
    assert((before?.end ?? 0) <= start && end <= (after?.start ?? Infinity), "a range must be freed only once")
    if (before?.end !== start) {
      if (after?.start === end) after.start = start
      else this.#free.splice(index, 0, { start, end })
    } else if (after?.start === end) {
      before.end = after.end
      this.#free.splice(index, 1)
    } else before.end = end
  }

  /** Returns the index of the first free range that starts after the address. */
  #indexAfter(address: number): number {
    let [low, high] = [0, this.#free.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#free[middle]!.start > address) high = middle
      else low = middle + 1
    }
    return low
  }
}

/** The operating system provides a page of a slab only when the page is first written. */
const SLAB_BYTES = 128 * MiB
const PAGE_BYTES = 4 * KiB
/** Smaller buffers are cheaper to get from Node than from the pool. */
export const POOLED_BYTES_MIN = 16 * KiB
const POISON = 0xdb

interface Slab {
  readonly memory: Buffer<SharedArrayBuffer>
  readonly free: FreeExtents
  /** The end of the highest range that was ever allocated. */
  touchedBytes: number
}

interface Allocation {
  readonly slab: Slab
  readonly start: number
  readonly size: number
  /** The stack of the call of `allocate`, if a watcher reports leaks. */
  readonly origin: string | undefined
  references: number
}

/** In the test mode, a watcher learns of each bug, even if a caller catches the exception and retries. */
export interface PoolWatcher {
  readonly onUseAfterRelease: (error: Error) => void
  readonly onLeak?: (origin: string | undefined) => void
}

export class BufferPool {
  /** At this size, the pool stops growing and `allocate` returns ordinary buffers. The size is rounded up to whole slabs. */
  bytesMax = SLAB_BYTES
  /**
   * In this test mode, even the smallest buffers are pooled, and released memory is overwritten. A read after the last
   * release then fails a checksum or a parser.
   */
  isPoisoning = false
  watcher: PoolWatcher | undefined
  readonly counters = {
    allocatedBytes: 0,
    /** The number of ordinary buffers that were returned because the pool was full. */
    overflows: 0,
    /** The number of allocations that the garbage collector ended, and their size. */
    leaks: 0,
    leakedBytes: 0
  }
  readonly #slabs: Array<Slab> = []
  readonly #allocations = new WeakMap<ArrayBufferLike, Allocation>()
  readonly #leaks = new FinalizationRegistry<Allocation>((allocation) => {
    this.counters.leaks++
    this.counters.leakedBytes += allocation.size
    this.watcher?.onLeak?.(allocation.origin)
    this.#end(allocation)
  })

  /** The memory that the pool has used so far, which stays resident. */
  get residentBytes(): number {
    return this.#slabs.reduce((bytes, slab) => bytes + slab.touchedBytes, 0)
  }

  /** Returns an uninitialized buffer of this size, with one reference. It never is part of Node's own buffer pool. */
  allocate(bytes: number): Buffer {
    if (bytes < (this.isPoisoning ? 1 : POOLED_BYTES_MIN) || bytes > SLAB_BYTES) return Buffer.allocUnsafeSlow(bytes)
    const allocation = this.#reserve(Math.ceil(bytes / PAGE_BYTES) * PAGE_BYTES)
    if (allocation === undefined) {
      this.counters.overflows++
      return Buffer.allocUnsafeSlow(bytes)
    }
    const handle = structuredClone(allocation.slab.memory.buffer)
    this.#allocations.set(handle, allocation)
    this.#leaks.register(handle, allocation, allocation)
    this.counters.allocatedBytes += allocation.size
    return Buffer.from(handle, allocation.start, bytes)
  }

  retain(view: Uint8Array): void {
    const allocation = this.#allocationOf(view)
    if (allocation !== undefined) allocation.references++
  }

  release(view: Uint8Array): void {
    const allocation = this.#allocationOf(view)
    if (allocation === undefined || --allocation.references > 0) return
    this.#leaks.unregister(allocation)
    this.#end(allocation)
  }

  /** Retains the views, and returns a function that releases them. Only the first call of that function has an effect. */
  hold(views: ReadonlyArray<Uint8Array>): () => void {
    let held = views.filter((view) => this.#allocationOf(view) !== undefined)
    for (const view of held) this.retain(view)
    return () => {
      for (const view of held) this.release(view)
      held = []
    }
  }

  /** Returns the memory that a reference to the view keeps in use. Use it instead of `view.buffer.byteLength`. */
  pinnedBytesOf(view: Uint8Array): number {
    return this.#allocationOf(view)?.size ?? view.buffer.byteLength
  }

  /** Throws in the test mode if the view has been released. Checksums and copies call this, because all records pass them. */
  checkNotReleased(view: Uint8Array): void {
    if (this.isPoisoning) this.#allocationOf(view)
  }

  #allocationOf({ buffer }: Uint8Array): Allocation | undefined {
    const allocation = this.#allocations.get(buffer)
    if (allocation?.references !== 0) return allocation
    const error = new AssertionFailed("a pooled buffer was used after its last release")
    this.watcher?.onUseAfterRelease(error)
    throw error
  }

  #reserve(size: number): Allocation | undefined {
    for (let index = 0; index * SLAB_BYTES < this.bytesMax; index++) {
      const slab = (this.#slabs[index] ??= makeSlab())
      const start = slab.free.take(size)
      if (start === undefined) continue
      slab.touchedBytes = Math.max(slab.touchedBytes, start + size)
      return { slab, start, size, origin: this.watcher?.onLeak && new Error().stack, references: 1 }
    }
    return undefined
  }

  #end({ slab, start, size }: Allocation): void {
    if (this.isPoisoning) slab.memory.fill(POISON, start, start + size)
    slab.free.put(start, size)
    this.counters.allocatedBytes -= size
  }
}

const makeSlab = (): Slab => ({
  memory: Buffer.from(new SharedArrayBuffer(SLAB_BYTES)),
  free: new FreeExtents(SLAB_BYTES),
  touchedBytes: 0
})

/** The pool of the main thread. A worker thread sets `bytesMax` to 0, and borrows the main thread's buffers. */
export const bufferPool = new BufferPool()

/** Returns whether another thread that receives the view sees the same bytes, and not a copy. */
export const isShared = ({ buffer }: Uint8Array): boolean => buffer instanceof SharedArrayBuffer
