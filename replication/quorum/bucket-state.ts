/**
 * The quorum's runtime state for each bucket: health, unfinished work and counters. These are plain mutable records.
 * Only segment-writer.ts, segment-reader.ts and put-health.ts change them, and always synchronously.
 */
import { type Bucket } from "#core/ports/object-store.ts"
import { type Health, healthy } from "#regions/health.ts"
import { type BucketSets, type TopologyBucketSet, failureDomainOf } from "#regions/topology/topology.ts"
import { HedgePace } from "./hedge-pace.ts"

export class BucketCounters {
  /** The number of segment copies that were acknowledged, whether in time for the quorum or later. */
  putAcks = 0
  /** The number of segment copies that failed, exceeded their deadline or were abandoned. */
  putFailures = 0
  /**
   * The number of segment copies that were not attempted, because the bucket was suspended or had too much unfinished
   * work.
   */
  putSkips = 0
  /** PUT attempts other than the first attempt of each copy. */
  putRetries = 0
  /** Copies that were acknowledged after their quorum was reached. They are included in `putAcks`. */
  putLateAcks = 0
  /** The bytes of relayed PUTs that this agent has sent, and that it has stored for other agents. */
  relayedBytesSent = 0
  relayedBytesStored = 0
  /** Missing copies that were reported for repair. */
  missingCopies = 0
  /** Reads that returned valid bytes. */
  readsOk = 0
  readsNotFound = 0
  readsFailed = 0
  readsTimedOut = 0
  readsCorrupt = 0
  /** Reads that were cancelled because another bucket responded first. */
  readsOvertaken = 0
}

export class QuorumCounters {
  writesStarted = 0
  writesAcknowledged = 0
  writesFailed = 0
  reads = 0
  readsFailed = 0
  /** Reads that a bucket in this region served, and reads that a bucket in another region served. */
  localReads = 0
  localReadBytes = 0
  remoteReads = 0
  remoteReadBytes = 0
  /** Hedged reads, which were sent because the first bucket was slow, and how many of them responded first. */
  hedgedReads = 0
  hedgesWon = 0
  /**
   * The bytes that are currently held by late copies, which are PUTs that continue after their write has reached its
   * quorum.
   */
  lateBytes = 0
  /** Late copies that were interrupted because `late.copy.bytes` was reached. */
  lateCopiesAbandoned = 0
  /** Missing copies that are waiting to be recorded in the database. */
  missingQueued = 0
  /**
   * Missing copies that were dropped because the queue was full. The log entries still show which buckets acknowledged
   * each segment.
   */
  missingDropped = 0
  readonly buckets: Readonly<Record<string, Record<keyof BucketCounters, number>>>

  constructor(states: ReadonlyMap<string, BucketState>) {
    this.buckets = Object.fromEntries([...states].map(([name, { counters }]) => [name, counters]))
  }
}

export interface BucketFailure {
  readonly why: string
  /**
   * True if the bucket is full or denies permission. Only a successful write can show that the bucket accepts writes
   * again.
   */
  readonly isWriteRefused: boolean
  readonly atMs: number
}

export class BucketState {
  readonly bucket: Bucket
  readonly counters = new BucketCounters()
  /** Only put-health.ts changes the fields from here to `probeFailedAtMs`. */
  putHealth: Health = healthy
  /** The last PUT or probe that failed or was too slow. */
  failure: BucketFailure | undefined = undefined
  /** The time at which `putHealth` became suspended. */
  suspendedSinceMs: number | undefined = undefined
  putAckedAtMs = -1
  /**
   * The moving average of PUT latency, minus the extra time that large segments are allowed (timeouts.ts). Undefined
   * before the first PUT.
   */
  putMs: number | undefined = undefined
  /** The number of consecutive failed probes, up to `limits.bucketProbeFailuresMax`, and the time of the last one. */
  probeFailures = 0
  probeFailedAtMs = 0
  /**
   * The number of acknowledged segments that the bucket did not receive, counted from the first failure of its current
   * or last outage.
   */
  copiesMissed = 0
  getHealth: Health = healthy
  readonly hedgePace: HedgePace
  /** The number of running PUTs, including those that were abandoned but have not finished. */
  unfinishedPuts = 0
  /** The time at which the last PUT of a segment started. */
  putStartedAtMs = 0
  /** Bytes held by this bucket's late copies. */
  lateBytes = 0

  constructor(bucket: Bucket, hedgeDelayMs: number) {
    this.bucket = bucket
    this.hedgePace = new HedgePace(hedgeDelayMs)
  }
}

export type BucketSet = Readonly<ReturnType<typeof makeBucketSet>>

/** Omits the buckets that could not be opened, because they cannot contribute to a quorum. */
const makeBucketSet = (set: TopologyBucketSet, states: ReadonlyMap<string, BucketState>) => {
  const statesOf = (names: ReadonlyArray<string>) => names.flatMap((name) => states.get(name) ?? [])
  return {
    declared: set,
    members: statesOf(set.buckets).map((state) => ({
      state,
      domain: failureDomainOf(state.bucket, set.failureDomain)
    })),
    /** The buckets that tiering moves the set's segments to. */
    moveTargets: statesOf(set.moves?.to ?? []),
    /** The buckets that are leaving the set. They may still have older segments. */
    leaving: statesOf(set.leaving ?? [])
  }
}

/** Returns a view of the current bucket sets. A set is rebuilt whenever its declaration changes. */
export const liveBucketSets = (
  declared: BucketSets,
  states: ReadonlyMap<string, BucketState>
): { readonly get: (name: string) => BucketSet | undefined; readonly used: () => Iterable<BucketSet> } => {
  const made = new Map<string, BucketSet>()
  return {
    used: () => made.values(),
    get: (name) => {
      const set = declared.get(name)
      if (set === undefined) return undefined
      const known = made.get(name)
      if (known?.declared === set) return known
      const live = makeBucketSet(set, states)
      made.set(name, live)
      return live
    }
  }
}
