/** Limits of the client that connects to other Kafka brokers. */
import { assert } from "#core/model/assert.ts"
import { KiB, MiB } from "#core/model/byte-units.ts"

export const clientLimits = {
  /** The maximum number of requests on one connection that await a response. Further requests are queued. */
  clientRequestsInFlight: 16,
  /** The maximum number of queued requests on one connection. Further requests fail at once. */
  clientRequestsQueued: 256,
  /** The maximum size of a response. A larger one closes the connection. */
  clientResponseBytesMax: 100 * MiB,

  // --- client of a whole cluster -------------------------------------------------------------------------------------
  /** The number of broker addresses that a client remembers. The least recently seen addresses are forgotten first. */
  clientAddressesMax: 1_024,
  /** The timeout for connecting to a broker, and for its metadata response. */
  clientAttemptMs: 3_000,
  /** A request counts as large if it covers more topics, partitions or groups than this, or the whole cluster. */
  clientSmallRequestItemsMax: 100,
  /**
   * The timeout of a large request, and the interval at which the client probes the broker while it waits. The long
   * timeout applies only as long as the broker responds to the probes.
   */
  clientLargeRequestMs: 60_000,
  clientProbeMs: 1_000,
  /** If a broker has not responded to a metadata request within this time, the client also queries the next one. */
  clientNextBrokerMs: 400,
  /** How long a failed address stays at the end of the list of addresses to try. */
  clientFailureCacheMs: 5_000,
  /**
   * How long to wait before reconnecting to a broker that rejected our credentials or certificate. Some brokers count
   * failed attempts.
   */
  clientDeniedMs: 5_000,
  /** How long to wait before reconnecting to a broker that limits the rate of new connections. */
  clientOverloadedMs: 1_000,
  /** The maximum number of SASL tokens sent in one authentication. */
  loginStepsMax: 8,
  /**
   * The client re-authenticates after this fraction of the session lifetime, clamped to the minimum and maximum below.
   * The minimum exists because Kafka rejects two authentications within one second.
   */
  loginAgainPart: 0.85,
  loginAgainMsMin: 1_100,
  loginAgainMsMax: 86_400_000,
  /**
   * The range of SCRAM iterations that the client accepts. Fewer iterations would make a password easy to guess, and
   * more would take too long (RFC 7677). Kafka's maximum is 16,384.
   */
  scramIterationsMin: 4_096,
  scramIterationsMax: 131_072,
  /** The initial and the maximum backoff after consecutive failures. */
  clientRetryMs: 50,
  clientRetryMsMax: 1_000,
  /** Metadata is refreshed at least this often. */
  clientMetadataAgeMs: 30_000,
  /** The number of groups whose offsets are fetched in one request. */
  groupsPerRequest: 200,
  /** The maximum number of queued batches of one partition. Further batches fail at once. */
  producerBatchesWaiting: 64,
  /** How long the producer retries a batch before it gives up (Kafka's `delivery.timeout.ms`). */
  producerDeliveryMs: 120_000,
  /** How long a broker may delay a fetch that has no records. */
  consumerWaitMs: 500,
  /**
   * The size limits of one fetch response, and of one partition in it. The partition limit shrinks after failed
   * fetches.
   */
  consumerBytesMax: 16 * MiB,
  consumerPartitionBytesMax: 1 * MiB,
  consumerPartitionBytesMin: 16 * KiB,
  /** How often a consumer checks that each partition is read from its leader. */
  consumerCheckMs: 500,
  /** The limit on bytes that a reader has buffered for delivery or requested from brokers. */
  readerBytesMax: 64 * MiB,
  /**
   * The initial `maxWaitMs` of a fetch while one of the broker's partitions is paused because the `onFetched` callback
   * is slow. The wait doubles with each fetch.
   */
  readerWaitMsMin: 10,
  /**
   * After a response smaller than `readerResponseBytesSmall`, the next fetch is delayed by `readerGatherMs`, because
   * many small responses cost more than a few large ones.
   */
  readerResponseBytesSmall: 64 * KiB,
  readerGatherMs: 5,
  /** A fetch session is replaced when it remembers this many more topic names than it has partitions. */
  readerUnusedNamesMax: 10_000,
  /** If no fetch response has covered a partition for this long, its next batches are marked `isAfterInterruption`. */
  readerInterruptionMs: 10_000,
  /**
   * The number of consecutive failures before a reader reports that a partition has no leader. The first failures are
   * not reported, because brokers need some time to learn of a new topic.
   */
  readerFailuresQuiet: 4,
  /** The minimum time between two checks of topic ids at one broker (topic-ids.ts). */
  topicIdCheckMs: 10
} as const

assert(
  clientLimits.clientNextBrokerMs < clientLimits.clientAttemptMs,
  "the next broker is queried before the first one times out"
)
assert(clientLimits.consumerBytesMax < clientLimits.clientResponseBytesMax, "a whole fetch fits into a response")
