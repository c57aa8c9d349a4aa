/**
 * The defaults that limit the producers of each library, and the advice that lifts each limit [pure].
 * docs/clients.md#raise-a-producers-throughput explains them to users.
 */
import { type ClientConnection, type ConnectedProducer } from "./client-table.ts"
import { type Library } from "#core/model/client-libraries.ts"
import { hasFixedRequests, type ProduceLoad, SMALL_BATCH_BYTES } from "#core/telemetry/produce-load.ts"

/**
 * - `batch size`: a partition gets one full batch with each request.
 * - `partition`: the same, although the batches are as large as a topic accepts by default.
 * - `request size`: the batches of all partitions together fill the requests.
 * - `waiting`: the application waits for each response before it sends more records.
 * - `requests in flight`: each request has only one partition, so the partitions take turns.
 * - `transactions`: the producer waits for the commit of each transaction.
 */
export type LimitCause = "batch size" | "partition" | "request size" | "waiting" | "requests in flight" | "transactions"

export interface ProducerSettings {
  /** The default limit of a batch. It is 0 if the application forms the batches itself. */
  readonly batchBytes: number
  /** The default number of requests in flight on a connection. */
  readonly requestsInFlight: { readonly idempotent: number; readonly plain: number }
  readonly advice: Readonly<Record<LimitCause, string>>
}

/** Topics accept batches of about this size by default, and no library limits a request to less. */
export const LARGE_BATCH_BYTES = 1_000_000

const GENERAL_ADVICE: ProducerSettings["advice"] = {
  "batch size":
    "raise the batch size to 1000000 (batch.size in Java, batch_size in kafka-python, max_batch_size in aiokafka)",
  partition: "compress the records, or spread them over more partitions",
  "request size": "compress the records, or divide them among several producers",
  waiting: "do not wait for the response to each record",
  "requests in flight": "divide the partitions among several producers",
  transactions: "put more records into each transaction (commit.interval.ms=1000 in Kafka Streams)"
}

const settings = (
  defaults: Omit<ProducerSettings, "advice">,
  advice: Partial<ProducerSettings["advice"]>
): ProducerSettings => ({ ...defaults, advice: { ...GENERAL_ADVICE, ...advice } })

const UNKNOWN_LIBRARY = settings(
  { batchBytes: SMALL_BATCH_BYTES, requestsInFlight: { idempotent: 5, plain: Infinity } },
  {}
)

const SETTINGS: ReadonlyMap<string, ProducerSettings> = new Map(
  Object.entries({
    java: settings(
      { batchBytes: SMALL_BATCH_BYTES, requestsInFlight: { idempotent: 5, plain: 5 } },
      {
        "batch size": "set batch.size=1000000, linger.ms=50 and buffer.memory=134217728",
        "request size": "set max.request.size=8388608 and compression.type=lz4",
        waiting: "pass a callback to send(), instead of calling get() or flush() after each record"
      }
    ),
    librdkafka: settings(
      {
        batchBytes: LARGE_BATCH_BYTES,
        requestsInFlight: { idempotent: 5, plain: Infinity }
      },
      {
        "batch size": "set batch.size=1000000 and batch.num.messages=10000, which are the defaults",
        "request size": "set compression.type=lz4, or divide the records among several producers",
        waiting: "use the delivery callback, instead of calling flush() after each record",
        "requests in flight": "set linger.ms=100, or divide the partitions among several producers"
      }
    ),
    "franz-go": settings(
      { batchBytes: LARGE_BATCH_BYTES, requestsInFlight: { idempotent: 5, plain: 1 } },
      { "batch size": "set ProducerBatchMaxBytes(1000000)", waiting: "call Produce instead of ProduceSync" }
    ),
    sarama: settings(
      { batchBytes: LARGE_BATCH_BYTES, requestsInFlight: { idempotent: 1, plain: 5 } },
      {
        "batch size": "set Producer.MaxMessageBytes to 1000000, and Producer.Flush.MaxMessages to 0",
        waiting: "use the AsyncProducer, or pass many messages to SendMessages"
      }
    ),
    kafkajs: settings(
      { batchBytes: 0, requestsInFlight: { idempotent: 1, plain: Infinity } },
      {
        "batch size": "collect messages, and pass up to 1 MB for each partition to one send or sendBatch",
        waiting: "collect messages, and pass many of them to one send or sendBatch"
      }
    ),
    "kafka-python": settings(
      { batchBytes: SMALL_BATCH_BYTES, requestsInFlight: { idempotent: 5, plain: 5 } },
      {
        "batch size": "set batch_size=1000000 and linger_ms=50",
        "request size": "set max_request_size=8388608 and compression_type='lz4'",
        waiting: "use add_callback, instead of calling get() or flush() after each record"
      }
    ),
    aiokafka: settings(
      { batchBytes: SMALL_BATCH_BYTES, requestsInFlight: { idempotent: 1, plain: 1 } },
      { "batch size": "set max_batch_size=1000000 and linger_ms=50", waiting: "call send instead of send_and_wait" }
    )
  })
)

export const isKnownLibrary = (library: string): boolean => SETTINGS.has(library)

export const settingsOf = (library: string): ProducerSettings => SETTINGS.get(library) ?? UNKNOWN_LIBRARY

/** `mayGetAliases` is true if a newer librdkafka would get more broker ids, and so a wider window. */
export const adviceOf = ({ library, isLibraryGuessed }: Library, cause: LimitCause, mayGetAliases: boolean): string =>
  (isLibraryGuessed === true ? `if the library is ${library}, ` : "") +
  settingsOf(library).advice[cause] +
  (cause === "requests in flight" && mayGetAliases ? ". librdkafka 2.10 or later also gets more connections" : "")

/** The default client ids of the libraries that report no name, always or in some versions. */
const DEFAULT_CLIENT_ID = /^(aiokafka|kafka-python|sarama|kafkajs)(?:$|-)/

/** Only reports guess by the client id. No behavior of an agent depends on it (core/model/client-libraries.ts). */
export const libraryOf = ({ client, clientId }: Pick<ClientConnection, "client" | "clientId">): Library => {
  const isReported = client.library !== "" && client.isGuessed !== true
  const library = isReported ? client.library : (DEFAULT_CLIENT_ID.exec(clientId)?.[1] ?? client.library)
  return { library, isLibraryGuessed: !isReported && library !== "" }
}

/** Returns whether the producer is blocked, or has a request in flight for at least this share of the time. */
export const isMostlyWaiting = ({ load, latencyMs, isBlocked }: ConnectedProducer, share = 0.5): boolean =>
  isBlocked || load.requestsPerSecond * (latencyMs ?? 0) >= 1_000 * share

/**
 * Returns whether the application waits for each response. Its requests then neither overlap nor grow. That proves
 * nothing while the responses arrive long before the next request is due.
 */
export const waitsForEachResponse = (producer: ConnectedProducer): boolean =>
  producer.requestsInFlightMax === 1 && hasFixedRequests(producer.load) && isMostlyWaiting(producer)

export const waitingText = ({ requestRecordsMax: records }: ProduceLoad): string =>
  `it waits for a response after ${records === 1 ? "each record" : `every ${records} records`}`
