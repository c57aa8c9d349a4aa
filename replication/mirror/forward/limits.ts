/** Limits and intervals of write forwarding. The duration of the lease is `mirrorLimits.mirrorForwardLeaseMs`. */
import { MiB } from "#core/model/byte-units.ts"

export const forwardLimits = {
  /**
   * How long a batch may wait for a hold, the lease or the source's metadata. Together with the timeout of one request
   * to the source, this is well below the 30 s after which clients give up on a request.
   */
  forwardWaitMs: 8_000,
  /** How often waiting batches are checked if nothing wakes them. */
  forwardCheckMs: 100,
  /** The part of the request budget that forwarded batches may use. The rest is kept for other topics. */
  forwardBudgetPart: 1 / 3,
  /** The lease is renewed this many times in its duration, until no batch has arrived for `forwardIdleMs`. */
  forwardRenewalsPerLease: 4,
  forwardIdleMs: 60_000,
  /** Kafka processes one request of a connection at a time, so an agent spreads its clients over several connections. */
  forwardConnectionsPerBroker: 8,
  forwardRequestsInFlight: 5,
  /** A request takes no further batch once it has this size. */
  forwardRequestBytes: 4 * MiB,
  /** How long the source may wait for its replicas. It is less than `mirrorLimits.mirrorRequestMs`. */
  forwardReplicationMs: 4_000,
  /** The minimum time between two metadata requests, and between two probes of a broker that has failed. */
  forwardRetryMs: 50,
  /**
   * How long after an acknowledgement the source is assumed to remember a producer, and the number of (producer,
   * partition) pairs for which an agent tracks that.
   */
  forwardProducerKnownMs: 60_000,
  forwardProducersKnownMax: 100_000,
  /** The number of producers whose principals wait to be reported to the log, which one command does. */
  forwardClaimsMax: 10_000,
  /** The number of (topic, principal, client id) combinations in an agent's report on one mirror. */
  forwardWritersReported: 1_000,
  /** The number of (topic, switched producer) pairs in that report. The others count as direct writers. */
  forwardSwitchedReported: 4_000,
  /** The number of partitions of all those pairs together. */
  forwardSwitchedPartitionsReported: 20_000,
  /** The number of producers whose sequences a scan for originals notes (originals.ts). */
  forwardScanProducersMax: 10_000,
  /** How many runs and bytes such a scan reads at the same time. */
  forwardScanRunsAtOnce: 32,
  forwardScanBytesAtOnce: 8 * MiB,
  /** How much older than its retry an original may be, if the client gives each attempt new timestamps. */
  forwardRestampedWithinMs: 300_000,
  /**
   * The cluster status reports a topic as not writable after this long without contact with the source. Kafka replaces
   * a failed leader sooner.
   */
  forwardBlockedMs: 30_000,
  /** A failure is reported as a problem for this long, and is logged at most once in this time. */
  forwardProblemMs: 10_000
} as const
