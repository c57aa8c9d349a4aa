/**
 * Every cost and delay that the simulation assumes. Except for `COMMIT_COSTS`, real code needs no entry here, because
 * it is charged the CPU time that it takes (thread.ts).
 */
import { batchCountOf, type CommitSegment } from "#core/log/features/segments/format.ts"
import { MiB } from "#core/model/byte-units.ts"

/** The CPU time of an agent's main thread, in milliseconds. */
export interface UnitCost {
  readonly mebibyteMs: number
  readonly requestMs: number
  readonly runMs: number
}

export const costOf = (cost: UnitCost, bytes: number, requests: number, runs: number): number =>
  (cost.mebibyteMs * bytes) / MiB + cost.requestMs * requests + cost.runMs * runs

export interface AgentCosts {
  /** Receiving, validating and writing batches. A request is a segment, which is written to three buckets. */
  readonly produce: UnitCost
  /** Reading a block from a bucket into the cache. A request is a GET. */
  readonly load: UnitCost
  /** Sending cached batches to a consumer. A request is a fetch. */
  readonly serve: UnitCost
  /** Reading a plan's pages and inputs, and writing its outputs to one bucket. A request is a GET. */
  readonly merge: UnitCost
}

/**
 * Measured on a real agent with `npm run bench -- scale-costs` (measure-costs.ts), on an AMD EPYC with Node 24.21:
 * `threads` and `s3` on an idle machine, and `directory` at a load average of 6 to 14.
 * With `threads` and `s3`, clients use TLS and the buckets are an S3 server over HTTPS. With `directory`, clients use
 * plaintext and the buckets are local directories, whose system calls run on other threads.
 * Only `threads` has worker threads. The other two were measured without the buffer pool, and are upper limits.
 */
export const AGENT_COSTS = {
  threads: {
    produce: { mebibyteMs: 1.6, requestMs: 6.4, runMs: 0.013 },
    load: { mebibyteMs: 0.47, requestMs: 1.5, runMs: 0.032 },
    serve: { mebibyteMs: 0.22, requestMs: 0.26, runMs: 0.008 },
    merge: { mebibyteMs: 0.32, requestMs: 1.4, runMs: 0.014 }
  },
  s3: {
    produce: { mebibyteMs: 9.6, requestMs: 3.7, runMs: 0.012 },
    load: { mebibyteMs: 3.4, requestMs: 1.1, runMs: 0.024 },
    serve: { mebibyteMs: 0.97, requestMs: 0.15, runMs: 0.007 },
    merge: { mebibyteMs: 6.8, requestMs: 1, runMs: 0.021 }
  },
  directory: {
    produce: { mebibyteMs: 5.1, requestMs: 1.1, runMs: 0.004 },
    load: { mebibyteMs: 0.78, requestMs: 0.31, runMs: 0.014 },
    serve: { mebibyteMs: 0.46, requestMs: 0.12, runMs: 0.003 },
    merge: { mebibyteMs: 1.5, requestMs: 0.064, runMs: 0.018 }
  }
} as const satisfies Record<string, AgentCosts>

/** The CPU time of an agent's main thread for the commit of a segment, in microseconds. */
interface CommitCost {
  readonly segmentMicros: number
  /** A run with one batch, in a cluster with few and with many partitions. Other sizes are interpolated. */
  readonly runMicros: readonly [few: number, many: number]
  readonly furtherBatchMicros: number
}

const PARTITIONS = { few: 12_000, many: 100_000 }

/**
 * Measured on real agents with `npm run bench -- run-costs` (run-costs.ts), on an Intel Xeon with Node 26.15, at a
 * load average of 20 to 30. The costs include everything else that the agents did meanwhile, so they are upper limits.
 */
export const COMMIT_COSTS = {
  sequencer: { segmentMicros: 1_200, runMicros: [6.4, 19], furtherBatchMicros: 3.6 },
  follower: { segmentMicros: 950, runMicros: [3.1, 9.6], furtherBatchMicros: 1 }
} as const satisfies Record<string, CommitCost>

export const commitMsOf = (cost: CommitCost, segment: Pick<CommitSegment, "runs">, partitions: number): number => {
  const runs = segment.runs.length
  const [few, many] = cost.runMicros
  const runMicros = few + ((many - few) * Math.max(0, partitions - PARTITIONS.few)) / (PARTITIONS.many - PARTITIONS.few)
  return (cost.segmentMicros + runMicros * runs + cost.furtherBatchMicros * (batchCountOf(segment) - runs)) / 1_000
}

/** The part of `merge` that builds the outputs. With directories, the main thread does nothing else after reading. */
export const BUILD_COST: UnitCost = {
  mebibyteMs: AGENT_COSTS.directory.merge.mebibyteMs - AGENT_COSTS.directory.load.mebibyteMs,
  requestMs: 0,
  runMs: 0
}

/**
 * The cost of sending runs from a block's owner to another agent, for the sender and again for the receiver. It is
 * measured by `scale-costs` too, without TLS.
 */
export const PEER_COST: UnitCost = { mebibyteMs: 2.1, requestMs: 0.15, runMs: 0.013 }

/** The cost of a message of the log for either side: half of what the benchmark `peer-bytes` measures for a request. */
export const MESSAGE_COST: UnitCost = { mebibyteMs: 1.1, requestMs: 0.07, runMs: 0 }

/**
 * The cost of the database driver for the calling agent, and the time that the server needs besides the round trips.
 * A request is a statement, and a run is a row. The costs of rows and bytes were measured with index pages of 250 bytes
 * and 13 kB on PostgreSQL 15 (docs/reference/measurements.md). The costs of a statement are assumed.
 */
export const DRIVER_COST: UnitCost = { mebibyteMs: 7, requestMs: 0.15, runMs: 0.005 }
export const SERVER_TIME = {
  read: { mebibyteMs: 4.7, requestMs: 0.5, runMs: 0.0085 },
  write: { mebibyteMs: 21, requestMs: 1, runMs: 0.013 }
} as const satisfies Record<string, UnitCost>

/** The assumed time of a request to the bucket in the agent's own region, which is typical of S3 Standard. */
export const BUCKET_TIME = {
  get: { mebibyteMs: 10, requestMs: 30, runMs: 0 },
  put: { mebibyteMs: 10, requestMs: 50, runMs: 0 },
  delete: { mebibyteMs: 0, requestMs: 500, runMs: 0 }
} as const satisfies Record<string, UnitCost>

/** The assumed time until the database accepts writes again after its region is lost. */
export const DATABASE_FAILOVER_MS = 11_000

/** The assumed time until an operator has evacuated a lost region. Garbage collection deletes nothing until then. */
export const EVACUATION_MS = 300_000
