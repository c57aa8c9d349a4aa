/** Limits on Kafka requests, quotas and topics at one agent. */
import { MiB } from "#core/model/byte-units.ts"

export const agentLimits = {
  /** A producer's settings are judged only after it has been observed for this long. */
  producerObservedSecondsMin: 5,
  /** The number of running or queued requests at which a connection's socket is paused. */
  requestsInFlightPerConnection: 64,
  /** The longest that a fetch waits, even if the client requests more. */
  fetchWaitMaxMs: 60_000,
  /**
   * The delay before sending a fetch response that has a temporary error and no records, because clients retry at once.
   */
  fetchErrorPauseMs: 100,
  /** The memory for encoded Metadata responses. A response with 10,000 partitions takes about 500 KB. */
  metadataCacheBytes: 16 * MiB,
  /**
   * The maximum number of partitions in a DescribeTopicPartitions response (Kafka's
   * `max.request.partition.size.limit`).
   */
  describedPartitionsMax: 2_000,
  /**
   * The number of resources in a DescribeConfigs response. Each takes up to 4 KB and 50 µs, and all are encoded in one
   * turn of the event loop.
   */
  describedResourcesMax: 10_000,
  /**
   * The number of topics whose declared replica assignment is stored. Each counts towards `limits.configResourcesMax`.
   */
  assignedTopicsMax: 2_000,
  /** The number of clients whose quota usage an agent tracks. The least recently active ones are forgotten. */
  quotaClientsMax: 10_000,
  /**
   * In one burst, a client may use as much as its quota allows in this length of time. The value matches Kafka's ten
   * one-second samples.
   */
  quotaWindowMs: 10_000,
  /** The longest single throttle time for byte quotas and for request time quotas, as in Kafka. */
  throttleMsMax: 600_000,
  requestThrottleMsMax: 1_000,
  /** The number of topics that have their own metric series. All others share one series. */
  topicSeriesMax: 1_000,
  /** The number of connections in the table of clients, and how often a full table looks for closed ones. */
  clientRowsMax: 10_000,
  clientRowsSweepMs: 1_000,
  /** The number of unsupported requests that an agent remembers, one for each client, API and version, and for how long. */
  refusalsMax: 1_000,
  refusalKeptMs: 24 * 3_600_000,
  /** The number of redirected group members that an agent remembers, at about 200 bytes each. */
  redirectedMembersMax: 10_000,
  /** How often an agent checks whether it must redirect its clients. */
  redirectCheckMs: 250,
  /** How long requests wait for the log barrier at an agent that is redirecting its clients. */
  barrierWhileRedirectingMs: 1_000,
  /** How long the first request for a coordinator waits for the creation of `__consumer_offsets`. */
  offsetsTopicWaitMs: 2_000,
  /** The total number of partitions that one request may create, as in Kafka. */
  partitionsPerRequestMax: 10_000,
  /**
   * The maximum length of a transactional id. Kafka Streams, Connect and Flink generate ids of about 100 characters.
   */
  transactionalIdLengthMax: 1_024,
  /** The number of slots to which transactional ids are hashed. Each slot is assigned to an agent like a partition. */
  transactionSlots: 256,
  /**
   * ListTransactions yields to the event loop after this much work, measured in characters of transactional ids times
   * the size of the pattern.
   */
  transactionListCostPerTurn: 500_000,
  /**
   * How long an agent waits for a transaction's offsets before it wakes the producer, for the first and the second time
   * (stalled-offsets.ts). librdkafka looks for a coordinator at most once per second.
   */
  stalledOffsetsMs: 1_500,
  stalledOffsetsAgainMs: 5_000,
  /**
   * How long a change waits for the close of a connection that its client may have left. The time exceeds a round trip
   * between continents. The turns of the event loop take about a millisecond each.
   */
  closeWaitMs: 250,
  closeWaitTurns: 4,
  /** How often an agent checks whether a client that never retries EndTxn has ended its transaction elsewhere. */
  leftConnectionCheckMs: 250,
  /** How long an agent may need after a freeze to accept the connections that its kernel has queued. */
  acceptBacklogMs: 1_000,
  /** The number of producers whose last abort an agent remembers. */
  abortsRemembered: 100_000,
  /** How an agent repeats a command that the sequencer is too busy for, if the client would not. */
  busyRetryMs: 100,
  busyRetriesMax: 50,
  /** How long DeleteRecords waits for records that a mirror has yet to feed back to its source. */
  feedWaitMs: 3_000
} as const
