/**
 * An LRU cache that is limited by total size [pure]. Its entries are called blocks here, although some are single runs
 * (read-cache.ts). There are three kinds.
 *
 * "Own" blocks are those that this agent wrote, or read from a bucket on behalf of its whole region.
 *
 * "Awaited" blocks are those that a reader will request again, because it has not reached their end yet. They may use
 * three quarters of the capacity, and are evicted last unless they are idle. So if the cache is too small to hold a
 * block for every reader, at least some readers still find their blocks cached. With plain LRU, every reader's block
 * would be evicted just before that reader's next fetch.
 *
 * "Remote" blocks are of use only to this agent's own consumers: runs that a reader has passed, and blocks that another
 * agent owns. They are cached for other consumers of the same partition. They may use a quarter of the capacity, or one
 * block if that is larger. Without this limit, they would displace the blocks that the rest of the region needs.
 *
 * Invariant: cached bytes plus bytes reserved for reads stay within the capacity, provided that the reservations alone
 * stay within it (see read-limiter.ts). A block that does not fit is not cached.
 *
 * The cache holds one reference to the bytes of each block. It does not count evicted blocks that are still referenced,
 * for example by a socket's write queue. Fetches limit that memory: responses count against `limits.fetchBytesInFlight`,
 * and fetch-blocks.ts copies the records if it serves less than half of a block.
 */
import { assert, assertCount } from "#core/model/assert.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { fetchLimits } from "../limits.ts"

export interface BlockCacheCounters {
  /** The reader counts hits and misses, because one read may look for several keys. */
  hits: number
  misses: number
  evictions: number
}

export type BlockKind = "own" | "remote" | "awaited"

export interface Cacheable {
  readonly bytes: Buffer
  /** The memory that the entry uses. */
  readonly byteLength: number
}

interface Held<Block> {
  /** The neighbours in the list of its kind. */
  previous: Held<Block> | undefined
  next: Held<Block> | undefined
  readonly key: string
  readonly block: Block
  kind: BlockKind
  /**
   * True if the block was added with the kind `awaited`. Such a block may later be demoted. It becomes
   * `awaited` again on its next use, if awaited blocks have not used up their share of the cache.
   */
  readonly mayBeAwaited: boolean
  bytes: number
  /** The value of a counter that increases with every use of any block. */
  lastUse: number
  /** After this time, the block may be evicted to make room for read-ahead. */
  idleAtMs: number
}

export class BlockCache<Block extends Cacheable> {
  readonly capacityBytes: number
  readonly remoteBytesMax: number
  readonly awaitedBytesMax: number
  readonly counters: BlockCacheCounters = { hits: 0, misses: 0, evictions: 0 }
  readonly #byKey = new Map<string, Held<Block>>()
  /** The blocks of each kind. The least recently used block is first. */
  readonly #blocks: Readonly<Record<BlockKind, LinkedList<Block>>> = {
    own: new LinkedList(),
    remote: new LinkedList(),
    awaited: new LinkedList()
  }
  readonly #bytes: Record<BlockKind, number> = { own: 0, remote: 0, awaited: 0 }
  #reservedBytes = 0
  #uses = 0
  #isClosed = false
  readonly #nowMs: () => number

  /** `nowMs` must be a monotonic clock. */
  constructor(capacityBytes: number, nowMs: () => number = () => 0) {
    this.#nowMs = nowMs
    assertCount(capacityBytes, "capacityBytes")
    this.capacityBytes = capacityBytes
    this.remoteBytesMax = Math.floor(capacityBytes / 4)
    this.awaitedBytesMax = capacityBytes - this.remoteBytesMax
  }

  get heldBytes(): number {
    return this.#bytes.own + this.#bytes.remote + this.#bytes.awaited
  }

  get reservedBytes(): number {
    return this.#reservedBytes
  }

  /** Returns whether the block is cached, without marking it as used. */
  has(key: string): boolean {
    return this.#byKey.has(key)
  }

  /** Returns the block, without marking it as used. */
  peek(key: string): Block | undefined {
    return this.#byKey.get(key)?.block
  }

  /** Returns the block, and marks it as used. */
  use(key: string): Block | undefined {
    const held = this.#byKey.get(key)
    if (held === undefined) return undefined
    this.#unlink(held)
    if (held.mayBeAwaited && this.#bytes.awaited + held.bytes <= this.awaitedBytesMax) held.kind = "awaited"
    this.#link(held)
    return held.block
  }

  /** Makes the block awaited, if awaited blocks have room for it. */
  expect(key: string): void {
    const held = this.#byKey.get(key)
    if (held === undefined || held.kind === "awaited") return
    this.#unlink(held)
    if (this.#makeRoom("awaited", held.bytes)) held.kind = "awaited"
    this.#link(held)
  }

  /**
   * Records that the reader has reached the end of the block, which then has the given kind. The block becomes idle, so
   * read-ahead may evict it.
   */
  passed(key: string, kind: Exclude<BlockKind, "awaited">): void {
    const held = this.#byKey.get(key)
    if (held === undefined) return
    this.#unlink(held)
    this.#makeRoom(kind, held.bytes)
    held.kind = kind
    this.#link(held)
    held.idleAtMs = -Infinity
  }

  /**
   * Returns whether reading a block ahead would evict only idle blocks. `bytesAhead` is the size of the blocks
   * that are already being read ahead.
   */
  hasRoomAhead(bytes: number, bytesAhead: number): boolean {
    const nowMs = this.#nowMs()
    const idleOf = (some: BlockKind, enough: number): number => idleBytes(this.#blocks[some], nowMs, enough)
    const overShare = this.#bytes.awaited + bytesAhead + bytes - this.awaitedBytesMax
    if (overShare > idleOf("awaited", overShare)) return false
    const excess = this.heldBytes + this.#reservedBytes + bytes - this.capacityBytes
    return excess <= idleOf("own", excess) + idleOf("remote", excess) + idleOf("awaited", excess)
  }

  /** Reserves memory for a read. */
  reserve(byteLength: number): void {
    assertCount(byteLength, "byteLength")
    this.#reservedBytes += byteLength
    this.#evict()
  }

  /** Releases a reservation. The caller adds the block separately, with `put`. */
  release(byteLength: number): void {
    this.#reservedBytes -= byteLength
    assert(this.#reservedBytes >= 0, "released more bytes than were reserved")
  }

  /**
   * Adds or replaces the block with this key. If there is no room for another awaited block, the block is cached as an
   * ordinary own block.
   */
  put(key: string, block: Block, wanted: BlockKind = "own"): void {
    this.delete(key)
    const bytes = block.byteLength
    if (bytes > this.capacityBytes || this.#isClosed) return
    bufferPool.retain(block.bytes)
    const kind = this.#makeRoom(wanted, bytes) || wanted !== "awaited" ? wanted : "own"
    const mayBeAwaited = wanted === "awaited"
    const held = {
      key,
      block,
      kind,
      mayBeAwaited,
      bytes,
      lastUse: 0,
      idleAtMs: 0,
      previous: undefined,
      next: undefined
    }
    this.#byKey.set(key, held)
    this.#link(held)
    this.#evict()
  }

  /** Records that the block uses `bytes` more memory. Does nothing if the block has been evicted. */
  grew(key: string, block: Block, bytes: number): void {
    assertCount(bytes, "bytes")
    const held = this.#byKey.get(key)
    if (held?.block !== block) return
    held.bytes += bytes
    this.#bytes[held.kind] += bytes
    this.#evict()
  }

  delete(key: string): void {
    const held = this.#byKey.get(key)
    if (held === undefined) return
    this.#byKey.delete(key)
    this.#unlink(held)
    bufferPool.release(held.block.bytes)
  }

  /** Releases all blocks. Blocks that are added later are not cached. */
  close(): void {
    this.#isClosed = true
    for (const key of this.#byKey.keys()) this.delete(key)
  }

  /** Evicts blocks of one kind to keep them within their share, except awaited blocks in use. Returns whether it fits. */
  #makeRoom(kind: BlockKind, bytes: number): boolean {
    const share = kind === "remote" ? this.remoteBytesMax : this.awaitedBytesMax
    const fits = (): boolean => kind === "own" || this.#bytes[kind] + bytes <= share
    for (let oldest = this.#blocks[kind].first; oldest !== undefined && !fits(); oldest = this.#blocks[kind].first) {
      if (kind === "awaited" && oldest.idleAtMs > this.#nowMs()) break
      this.#evictOne(oldest.key)
    }
    return fits()
  }

  #unlink(held: Held<Block>): void {
    this.#blocks[held.kind].remove(held)
    this.#bytes[held.kind] -= held.bytes
    assert(this.#bytes[held.kind] >= 0, "deleted more bytes than were cached")
  }

  /** Makes the block the most recently used of its kind. */
  #link(held: Held<Block>): void {
    this.#blocks[held.kind].append(held)
    this.#bytes[held.kind] += held.bytes
    held.lastUse = ++this.#uses
    held.idleAtMs = this.#nowMs() + (held.kind === "awaited" ? fetchLimits.longRunIdleMs : fetchLimits.blockIdleMs)
  }

  #evictOne(key: string): void {
    this.delete(key)
    this.counters.evictions++
  }

  #evict(): void {
    while (this.heldBytes + this.#reservedBytes > this.capacityBytes) {
      const { own, remote } = this.#blocks
      const awaited = this.#blocks.awaited.first
      const idle = awaited !== undefined && awaited.idleAtMs <= this.#nowMs() ? awaited : undefined
      const oldest = older(older(own.first, remote.first), idle) ?? awaited
      if (oldest === undefined) return
      this.#evictOne(oldest.key)
    }
  }
}

const older = <Block>(left?: Held<Block>, right?: Held<Block>): Held<Block> | undefined =>
  left === undefined || (right !== undefined && right.lastUse < left.lastUse) ? right : left

/**
 * Sums the sizes of the idle blocks in LRU order. Stops at the first block that is not idle, or when `enough` is
 * reached.
 */
const idleBytes = <Block>(blocks: LinkedList<Block>, nowMs: number, enough: number): number => {
  let bytes = 0
  for (let held = blocks.first; held !== undefined; held = held.next) {
    if (held.idleAtMs > nowMs || bytes >= enough) break
    bytes += held.bytes
  }
  return bytes
}

/**
 * A doubly linked list whose items hold their own links. Every operation takes constant time. A Map in insertion
 * order cannot replace it in a large LRU cache, because finding a Map's first key walks over all deleted slots.
 */
class LinkedList<Block> {
  first: Held<Block> | undefined
  #last: Held<Block> | undefined

  append(item: Held<Block>): void {
    item.previous = this.#last
    item.next = undefined
    if (this.#last === undefined) this.first = item
    else this.#last.next = item
    this.#last = item
  }

  /** The item must be in this list. */
  remove({ previous, next }: Held<Block>): void {
    if (previous === undefined) this.first = next
    else previous.next = next
    if (next === undefined) this.#last = previous
    else next.previous = previous
  }
}
