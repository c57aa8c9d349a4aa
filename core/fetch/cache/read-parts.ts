/** What the steps of an agent's read path share. run-reader.ts creates it. */
import { type Scope } from "effect"
import { type SegmentStore } from "#core/ports/segment-store.ts"
import { type Workers } from "#core/ports/workers.ts"
import { type BlockCacheCounters } from "./block-cache.ts"
import { type BlockPeers } from "./block-peers.ts"
import { type ReadCache } from "./read-cache.ts"
import { type ReadLimiter } from "./read-limiter.ts"
import { type ReadPolicy } from "./read-policy.ts"

export interface ReadParts {
  readonly store: SegmentStore["Service"]
  readonly peers: BlockPeers["Service"]
  readonly cache: ReadCache
  readonly policy: ReadPolicy
  readonly bucketLimiter: ReadLimiter
  readonly peerLimiter: ReadLimiter
  readonly counters: ReadCounters
  readonly workers: Workers
  /** A monotonic clock. */
  readonly nowMs: () => number
  readonly scope: Scope.Scope
}

/** The counters of an agent's read path, which bin/agent/metrics.ts publishes. */
export class ReadCounters {
  readonly cache: BlockCacheCounters
  /** The number of reads of a run that shared a load with another reader. */
  blockReadsShared = 0
  /** The number of blocks and ranges that no bucket could provide. */
  blockReadsFailed = 0
  /** The number of loads that read-ahead started. */
  blocksAhead = 0
  /** The number of runs in cached blocks that were found to be corrupt on first use. */
  runsCorrupt = 0
  /** The number of valid responses from the owners of blocks, and their size. */
  peerReads = 0
  peerReadBytes = 0
  peerReadBytesOtherZone = 0
  /** The number of requests to owners that failed or returned corrupt bytes. A bucket was read instead. */
  peerReadsFailed = 0
  peerReadsCorrupt = 0
  /** The number of requests from other agents that were served, and the size of the responses. */
  blocksServed = 0
  blocksServedFromCache = 0
  blockBytesServed = 0

  constructor(cache: BlockCacheCounters) {
    this.cache = cache
  }
}
