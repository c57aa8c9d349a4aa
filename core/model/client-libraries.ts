/**
 * What Meridian knows about particular client libraries, in one table [pure].
 *
 * Other code never tests for a library's name. It tests for a trait, as in `client.traits.has("needsSingleLeader")`.
 *
 * Most libraries report their name and version in ApiVersions (KIP-511). The others are recognized by the versions of
 * their requests. The client id is never used, because applications set it.
 *
 * A client can report any name, and two libraries can use the same request versions, so a trait must work for every
 * client. At worst, a wrong match replaces an exact rule for late requests with the close wait (docs/internals/decisions/0035).
 */

export type ClientTrait =
  /**
   * Once the client has seen a leader epoch, it ignores a new leader unless the epoch has risen. The consumer validates its
   * offsets whenever it accepts a Metadata response.
   */
  | "needsRisingEpoch"
  /** The client may be a renamed library with that trait, if it also uses `RISING_EPOCH_VERSIONS`. */
  | "mayNeedRisingEpoch"
  /**
   * The consumer forgets the leader epoch when its leader leaves Metadata, so any epoch makes it validate its offsets with
   * the next leader. It can deadlock if that leader leaves Metadata too.
   */
  | "deadlocksInValidation"
  /**
   * When a broker leaves Metadata, the client closes its connection at once, and assumes that the requests in flight had
   * no effect. It does not retry a TxnOffsetCommit among them.
   */
  | "dropsRemovedBrokers"
  /** The client ignores a leader whose epoch is lower than one it has seen, until Metadata has no epoch. */
  | "keepsHighestEpoch"
  /** After a cluster without topic ids, the producer sends the id 0, and ignores the error until its batch expires. */
  | "sendsZeroTopicId"
  /** The consumer fetches and commits as usual after OffsetFetch has returned a higher epoch than the log has. */
  | "toleratesForeignEpoch"
  /**
   * Whenever the consumer seeks or commits an offset with a leader epoch, it stops fetching until Metadata has at least
   * that epoch, or none.
   */
  | "waitsForEpochOfOffset"
  /**
   * When the client retries a send, it skips the brokers that have already responded, even if the failed partitions
   * have moved to them. It then reports success for records that it never sent. That takes at least two leaders.
   */
  | "needsSingleLeader"
  /**
   * The client never retries EndTxn or AddOffsetsToTxn, and retries TxnOffsetCommit only after
   * UNKNOWN_TOPIC_OR_PARTITION.
   */
  | "skipsTransactionRetries"
  /** The client has one Produce request in flight to each broker, and its retry may use other partitions. */
  | "repartitionsRetries"
  /**
   * After a failed Produce request, the client gives its sequences to whichever records it sends next, even if the
   * request was stored. It encodes each retry again, with new timestamps.
   */
  | "reusesSequences"
  /**
   * The producer assumes that a batch with an unknown outcome was appended. It stops for good if the next batch is out of
   * order.
   */
  | "stopsAtSequenceGap"
  /**
   * While its cached group coordinator is down, the client does not send TxnOffsetCommit. It looks for another
   * coordinator only when one of its connections changes state.
   */
  | "waitsForDeadCoordinator"
  /**
   * Each Produce request has the batch of one partition, and an idempotent producer has five requests in flight to each
   * broker id. The number of broker ids therefore limits its rate of batches.
   */
  | "sendsOneBatchPerRequest"
  /** The client opens a connection for each broker id, even if several ids have the same host and port. */
  | "acceptsBrokerAliases"

export interface Client {
  /** The library's name in the table, or else the name that the client reported. It is empty if neither exists. */
  readonly library: string
  /** The version that the client reported, or an empty string. */
  readonly version: string
  readonly traits: ReadonlySet<ClientTrait>
  /** Set if the client has reported no name, and only the version of a request suggests the library. */
  readonly isGuessed?: true
}

/** A client's library in a report. */
export interface Library {
  /** Empty if the library is unknown. */
  readonly library: string
  /** Whether the name is inferred from request versions or the client id. */
  readonly isLibraryGuessed?: boolean | undefined
}

/** An unsupported request that a client has sent. */
export interface Refusal {
  /** The API's name, or `API key N` if no version of the API is supported. */
  readonly api: string
  readonly version: number
  /** The time since the client last sent the request. */
  readonly agoMs: number
}

interface ClientLibrary {
  readonly library: string
  /** Matches `NAME VERSION`, as the library and its language bindings report them. */
  readonly software?: RegExp
  /** The version that a library without a reported name uses for each API. */
  readonly requestVersions?: Readonly<Record<string, number>>
  readonly traits: ReadonlyArray<ClientTrait>
}

/** Bindings either append librdkafka's version to their own, or report it as their own. */
const librdkafka = (versions: RegExp): RegExp =>
  new RegExp(`(rdkafka[- ]|^confluent-kafka-(go|dotnet) )v?${versions.source}`)

/** The first row that matches applies. */
const CLIENT_LIBRARIES: ReadonlyArray<ClientLibrary> = [
  {
    library: "librdkafka",
    software: librdkafka(/2\.[4-7]\./),
    traits: ["needsRisingEpoch", "waitsForDeadCoordinator", "sendsOneBatchPerRequest"]
  },
  {
    library: "librdkafka",
    software: librdkafka(/2\.\d\d\./),
    traits: [
      "deadlocksInValidation",
      "dropsRemovedBrokers",
      "waitsForDeadCoordinator",
      "sendsOneBatchPerRequest",
      "acceptsBrokerAliases"
    ]
  },
  {
    library: "librdkafka",
    software: librdkafka(/(1|2\.[0-2])\./),
    traits: ["stopsAtSequenceGap", "waitsForDeadCoordinator", "sendsOneBatchPerRequest"]
  },
  {
    library: "librdkafka",
    software: librdkafka(/[1-9]/),
    traits: ["waitsForDeadCoordinator", "sendsOneBatchPerRequest"]
  },
  { library: "java", software: /^apache-kafka-java 2\.[45]\./, traits: ["keepsHighestEpoch", "waitsForEpochOfOffset"] },
  {
    library: "java",
    software: /^apache-kafka-java /,
    traits: ["keepsHighestEpoch", "toleratesForeignEpoch", "sendsZeroTopicId"]
  },
  { library: "franz-go", software: /^kgo /, traits: [] },
  { library: "sarama", software: /^sarama /, traits: ["toleratesForeignEpoch"] },
  { library: "kafka-python", software: /^kafka-python /, traits: [] },
  { library: "meridian", software: /^meridian /, traits: ["toleratesForeignEpoch"] },
  {
    library: "kafkajs",
    // kafkajs sends ApiVersions only on its first connection, so each request must be recognizable by itself.
    requestVersions: {
      ApiVersions: 2,
      Produce: 7,
      Fetch: 11,
      Metadata: 6,
      InitProducerId: 1,
      AddPartitionsToTxn: 1,
      AddOffsetsToTxn: 1,
      TxnOffsetCommit: 1,
      EndTxn: 1
    },
    traits: ["needsSingleLeader", "skipsTransactionRetries", "repartitionsRetries", "reusesSequences"]
  }
]

/**
 * Programs such as ClickHouse replace librdkafka's name and version with their own. A client with an unknown name gets
 * these traits if it uses librdkafka's version of ApiVersions.
 */
const RENAMED_LIBRDKAFKA = { apiVersion: 3, traits: ["mayNeedRisingEpoch", "waitsForDeadCoordinator"] } as const

/** The request versions that librdkafka 2.4 to 2.7 uses. */
export const RISING_EPOCH_VERSIONS = { Metadata: 12, OffsetForLeaderEpoch: 2 } as const

/** Java 2.1 to 2.3 reports no name, and is the likely sender of these versions, the first with leader epochs. */
export const OLD_JAVA_METADATA_VERSIONS: ReadonlyArray<number> = [7, 8]

/** Clients with older Fetch versions may deliver control records to the application, as kafka-python 2.0.2 does. */
export const END_MARKER_SINCE_VERSION = 11

export const UNKNOWN_CLIENT: Client = { library: "", version: "", traits: new Set() }

/** A client without a name whose requests have ruled out every library that can be guessed. */
export const OTHER_CLIENT: Client = { ...UNKNOWN_CLIENT }

/** A longer name or version is ignored, because the connection would keep it in memory. */
const SOFTWARE_LENGTH_MAX = 100

/** Identifies a client by the name and version in its ApiVersions request. */
export const clientOfSoftware = (reportedName: string, reportedVersion: string, apiVersion?: number): Client => {
  if (reportedName.length > SOFTWARE_LENGTH_MAX || reportedVersion.length > SOFTWARE_LENGTH_MAX) return UNKNOWN_CLIENT
  const row = CLIENT_LIBRARIES.find(({ software }) => software?.test(`${reportedName} ${reportedVersion}`) === true)
  const traits = row?.traits ?? (apiVersion === RENAMED_LIBRDKAFKA.apiVersion ? RENAMED_LIBRDKAFKA.traits : [])
  return { library: row?.library ?? reportedName, version: reportedVersion, traits: new Set(traits) }
}

/**
 * Returns the number of broker ids over which the agents of a region spread a busy idempotent producer of this library.
 * A region with more agents than that has one id for each agent (core/model/broker-aliases.ts).
 */
export const brokerIdsFor = ({ traits }: Client, settings: { readonly producerBrokerIds: number }): number =>
  traits.has("acceptsBrokerAliases") ? settings.producerBrokerIds : 1

const UNNAMED_CLIENTS = CLIENT_LIBRARIES.flatMap(({ library, requestVersions, traits }) => {
  const client: Client = { library, version: "", traits: new Set(traits), isGuessed: true }
  return requestVersions === undefined ? [] : [{ requestVersions, client }]
})

/** Returns whether none of the libraries that report no name would use this version. */
export const rulesOutUnnamedClients = (apiName: string, apiVersion: number): boolean =>
  UNNAMED_CLIENTS.every(({ requestVersions }) => (requestVersions[apiName] ?? apiVersion) !== apiVersion)

/** Identifies a client that has reported no name by the version of one request. */
export const clientOfRequest = (apiName: string, apiVersion: number): Client =>
  UNNAMED_CLIENTS.find(({ requestVersions }) => requestVersions[apiName] === apiVersion)?.client ?? UNKNOWN_CLIENT
