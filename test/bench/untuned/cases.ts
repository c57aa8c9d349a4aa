/** The applications that the benchmark `untuned` measures, with their limits and targets. */
import { type Application } from "../../peers/untuned-clients/untuned-clients.ts"
import { WAN } from "../wan.ts"

export interface UntunedCase extends Application {
  readonly name: string
  /** The client and what it does. Together they name the row in the table. */
  readonly label: readonly [client: string, detail: string]
  readonly partitions: number
  readonly unit: "records/s" | "transactions/s" | "median ms"
  /** The best possible figure if a request takes one round trip to the second copy, and nothing else takes time. */
  readonly limit: number
  /** The target applies to the home region. */
  readonly target?: number
  /** If true, the client's default is `acks=1`, so Kafka does not wait for its second copy. Meridian always does. */
  readonly hasOneAck?: true
  /** If true, the application reads the topic `TOPIC-input`, which it fills first. */
  readonly hasInput?: true
}

export const TRANSACTION_RECORDS = 10

const TRIPS_PER_SECOND = 1_000 / WAN.standbyMs
/** The records in a request with a default batch of 16 KiB for each of three partitions. */
const REQUEST_RECORDS = 3 * 16
/** The Java client has five requests in flight. */
const JAVA = {
  library: "Java",
  partitions: 3,
  unit: "records/s",
  limit: 5 * REQUEST_RECORDS * TRIPS_PER_SECOND
} as const
const WAITING = { workload: "wait", partitions: 1, unit: "records/s", limit: TRIPS_PER_SECOND } as const
const SENDERS = { workload: "senders", partitions: 3, unit: "records/s", limit: 100 * TRIPS_PER_SECOND } as const

export const CASES: readonly UntunedCase[] = [
  { name: "java", label: ["Java", "3 partitions"], ...JAVA, workload: "flood", target: 2_500 },
  { name: "wait-librdkafka", label: ["librdkafka", "send and wait"], library: "librdkafka", ...WAITING, target: 13.5 },
  { name: "wait-java", label: ["Java", "send and wait"], library: "Java", ...WAITING },
  {
    name: "keyed",
    label: ["librdkafka", "500 keyed records/s"],
    library: "librdkafka",
    workload: "keyed",
    partitions: 64,
    unit: "median ms",
    limit: WAN.standbyMs,
    target: 150
  },
  {
    name: "transactions",
    label: ["librdkafka", "transactions of 10 records"],
    library: "librdkafka",
    workload: "transactions",
    partitions: 1,
    unit: "transactions/s",
    // A transaction adds its partition, writes its records, and commits.
    limit: TRIPS_PER_SECOND / 3,
    target: 4.5
  },
  {
    name: "aiokafka",
    label: ["aiokafka", "3 partitions"],
    library: "aiokafka",
    workload: "flood",
    partitions: 3,
    unit: "records/s",
    limit: REQUEST_RECORDS * TRIPS_PER_SECOND,
    target: 550,
    hasOneAck: true
  },
  { name: "kafkajs", label: ["kafkajs", "100 senders that wait"], library: "kafkajs", ...SENDERS },
  { name: "sarama", label: ["sarama", "100 senders that wait"], library: "sarama", ...SENDERS, hasOneAck: true },
  { name: "streams", label: ["Kafka Streams", "3 partitions"], ...JAVA, workload: "streams", hasInput: true }
]

export const rowNameOf = ({ label, unit }: UntunedCase): string => `${label.join(", ")}, ${unit}`

/** The headers of the table's columns, by the names that `--side` accepts. */
export const COLUMNS = {
  kafka: "one local Kafka",
  stretched: "stretched Kafka",
  home: "Meridian, home",
  remote: "Meridian, remote"
} as const
export type SideName = keyof typeof COLUMNS

export const LIMIT_COLUMN = "limit at one round trip"
export const TABLE_HEADING = "Applications with default settings"
