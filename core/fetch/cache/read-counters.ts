/** The counters of an agent's read path, which bin/agent/metrics.ts publishes. */
import { type BlockCacheCounters } from "./block-cache.ts"

export interface ReadCounters {
  readonly cache: BlockCacheCounters
  /** The number of reads of a run that shared a load with another reader. */
  blockReadsShared: number
  /** The number of blocks and ranges that no bucket could provide. */
  blockReadsFailed: number
  /** The number of loads that read-ahead started. */
  blocksAhead: number
  /** The number of runs in cached blocks that were found to be corrupt on first use. */
  runsCorrupt: number
  /** The number of valid responses from the owners of blocks, and their size. */
  peerReads: number
  peerReadBytes: number
  peerReadBytesOtherZone: number
  /** The number of requests to owners that failed or returned corrupt bytes. A bucket was read instead. */
  peerReadsFailed: number
  peerReadsCorrupt: number
  /** The number of requests from other agents that were served, and the size of the responses. */
  blocksServed: number
  blocksServedFromCache: number
  blockBytesServed: number
}

export const makeReadCounters = (cache: BlockCacheCounters): ReadCounters => ({
  cache,
  blockReadsShared: 0,
  blockReadsFailed: 0,
  blocksAhead: 0,
  runsCorrupt: 0,
  peerReads: 0,
  peerReadBytes: 0,
  peerReadBytesOtherZone: 0,
  peerReadsFailed: 0,
  peerReadsCorrupt: 0,
  blocksServed: 0,
  blocksServedFromCache: 0,
  blockBytesServed: 0
})
