/** The request versions that Kafka 4.0 has removed and that Meridian still decodes. Their reference is Kafka 3.9. */
import { type Api } from "#core/protocol/schema.ts"

/** The broker whose responses a test expects. */
export type ReferenceBroker = "Kafka 4" | "Kafka 3.9"

export const REFERENCE_BROKERS: ReadonlyArray<ReferenceBroker> = ["Kafka 4", "Kafka 3.9"]

/** Returns the option `version` of `startKafka`. */
export const versionOf = (reference: ReferenceBroker): "3.9.1" | undefined =>
  reference === "Kafka 3.9" ? "3.9.1" : undefined

const OLDEST_IN_KAFKA_4: Readonly<Record<string, number>> = {
  ListOffsets: 1,
  OffsetCommit: 2,
  OffsetFetch: 1,
  CreateTopics: 2,
  DeleteTopics: 1,
  OffsetForLeaderEpoch: 2,
  WriteTxnMarkers: 1,
  DescribeAcls: 1,
  CreateAcls: 1,
  DeleteAcls: 1,
  DescribeConfigs: 1,
  DescribeLogDirs: 1
}

/** This table has only the APIs that prepare a test. */
const NEWEST_IN_KAFKA_3: Readonly<Record<string, number>> = { Produce: 11, OffsetCommit: 9, EndTxn: 4 }

export const newestInKafka3 = (api: Api): number => NEWEST_IN_KAFKA_3[api.name] ?? api.versionMax

export const oldestInKafka4 = (api: Api): number => OLDEST_IN_KAFKA_4[api.name] ?? api.versionMin

export const oldVersionsOf = (api: Api): ReadonlyArray<number> =>
  Array.from({ length: oldestInKafka4(api) - api.versionMin }, (_, index) => api.versionMin + index)
