/** Covers Kafka's internal topics, as tools see them once groups are in use. */
import { UUID_ZERO } from "#core/model/uuid.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type Steps, ask } from "../step.ts"
import { timeoutMs } from "./set-up.ts"

/** pair.ts configures the same partition count for this topic in both clusters. */
const OFFSETS = "__consumer_offsets"

export const internalTopics = (nowMs: number): Steps => {
  const what = "of an internal topic"
  const create = (name: string) => {
    const topic = { name, numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    return { topics: [topic], timeoutMs, validateOnly: true }
  }
  const records = buildBatch({ records: [{ key: Buffer.from("k"), value: null }], timestampMs: nowMs })
  const partitionData = [0, 99].map((index) => ({ index, records }))
  const partitions = [0, 99].map((partitionIndex) => ({ partitionIndex, offset: -1 }))
  const more = { topics: [{ name: OFFSETS, count: 100, assignments: null }], timeoutMs, validateOnly: true }
  return [
    ...ask(Metadata, 12, { [what]: { topics: [{ name: OFFSETS, topicId: UUID_ZERO }] } }),
    ...ask(DescribeTopicPartitions, 0, { [what]: { topics: [{ name: OFFSETS }], responsePartitionLimit: 100 } }),
    ...ask(CreateTopics, 7, { [what]: create(OFFSETS), "of the metadata log": create("__cluster_metadata") }),
    ...ask(CreatePartitions, 3, { [what]: more }),
    ...ask(Produce, 9, {
      [what]: { transactionalId: null, acks: -1, timeoutMs, topicData: [{ name: OFFSETS, partitionData }] }
    }),
    ...ask(DeleteRecords, 2, { [what]: { topics: [{ name: OFFSETS, partitions }], timeoutMs } }),
    ...ask(
      DescribeConfigs,
      4,
      { [what]: { resources: [{ resourceType: 2, resourceName: OFFSETS, configurationKeys: null }] } },
      ({ results }) =>
        results[0]!.configs.filter(({ configSource }) => configSource === 1).map(({ name, value }) => ({ name, value }))
    )
  ]
}
