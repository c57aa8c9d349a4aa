/**
 * What clients do to a cluster, day after day, so that every kind of stored data comes to be. Each day ends with members in two
 * groups, whose sessions outlast any pause.
 *
 * Invariant: `acknowledged` is what producers were told, and nothing of it is deleted later.
 */
import { strict as assert } from "node:assert"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestInput } from "#core/protocol/schema.ts"
import { buildBatch, type NewBatch } from "#core/records/build-batch.ts"
import { type Contents } from "../../integration/cluster-contents.ts"
import { type KafkaClient } from "../../integration/kafka-client.ts"
import { until } from "../../support/until.ts"

export interface Acknowledged {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly value: string
}

/** A member that is in its group when the day ends. */
export interface Member {
  readonly protocol: "classic" | "consumer"
  readonly groupId: string
  readonly memberId: string
  readonly generation: number
}

/** What must be read of the data. */
export interface Expected {
  readonly writtenBy: string
  readonly members: ReadonlyArray<Member>
  readonly contents: Contents
}

interface Writing {
  readonly client: KafkaClient
  readonly day: number
  /** Of the records. */
  readonly timestampMs: number
  readonly acknowledged: Array<Acknowledged>
  /** Requests with one record each. */
  readonly bulkRecords?: number
}

export function requireAcknowledged(
  { topics }: Pick<Contents, "topics">,
  acknowledged: ReadonlyArray<Acknowledged>
): void {
  for (const { topic, partition, offset, value } of acknowledged) {
    const found = topics[topic]?.partitions[partition]?.records.find((record) => record[0] === offset)
    assert.equal(found?.[3], value, `${topic}/${partition} at ${offset}`)
  }
}

const CODECS = 5
const BULK_RECORDS = 40
const SESSION_TIMEOUT_MS = 1_800_000
const SESSION_WAIT_MS = 30_000
const SET = 0
const DELETE = 1

export async function liveDay(writing: Writing): Promise<ReadonlyArray<Member>> {
  const { client, day } = writing
  await changeData(writing)
  await commitOffsets(client, day)
  return [await joinClassic(client, day), await joinConsumer(client, day)]
}

/** All but groups. Days begin with 1. */
export async function changeData(writing: Writing): Promise<void> {
  const { client, day } = writing
  if (day === 1) await createTopics(client)
  await writeRecords(writing)
  await changeTopics(writing)
  await changeConfigs(client, day)
}

const TOPICS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  codecs: {},
  idempotent: {},
  "append-time": { "message.timestamp.type": "LogAppendTime" },
  recompressed: { "compression.type": "lz4" },
  compacted: { "cleanup.policy": "compact" },
  bulk: {},
  cut: {},
  grown: {}
}
const PARTITIONS = 2

async function createTopics(client: KafkaClient): Promise<void> {
  for (const [name, configs] of Object.entries(TOPICS)) await createTopic(client, name, configs)
}

export async function createTopic(
  client: KafkaClient,
  name: string,
  configs: Readonly<Record<string, string>> = {}
): Promise<void> {
  // The data are older than any retention when they are read.
  const all = Object.entries({ "retention.ms": "-1", ...configs })
  const wanted = { name, numPartitions: PARTITIONS, replicationFactor: -1, assignments: [] }
  const { topics } = await client.request(CreateTopics, 7, {
    topics: [{ ...wanted, configs: all.map(([key, value]) => ({ name: key, value })) }],
    timeoutMs: 30_000
  })
  assert.equal(topics[0]!.errorCode, errorCodes.NONE, `${name}: ${topics[0]!.errorMessage}`)
}

async function writeRecords(writing: Writing): Promise<void> {
  const { client, day, acknowledged } = writing
  for (let codec = 0; codec < CODECS; codec++) await write(writing, "codecs", codec % PARTITIONS, { codec })
  for (const topic of ["append-time", "recompressed", "compacted", "cut", "grown"]) {
    await write(writing, topic, 0)
    await write(writing, topic, 1, { codec: 1 })
  }
  for (let index = 0; index < (writing.bulkRecords ?? BULK_RECORDS); index++)
    await write(writing, "bulk", index % PARTITIONS, { count: 1 })
  const { producerId, producerEpoch } = await client.request(InitProducerId, 4, {
    transactionalId: null,
    transactionTimeoutMs: 60_000
  })
  for (let baseSequence = 0; baseSequence < 9; baseSequence += 3) {
    const own = { producerId, producerEpoch, baseSequence }
    const offset = await write(writing, "idempotent", 0, own)
    const before = acknowledged.length
    assert.equal(await write(writing, "idempotent", 0, own), offset, `day ${day}: a duplicate has its first offset`)
    acknowledged.length = before
  }
}

async function write(
  { client, day, timestampMs, acknowledged }: Writing,
  topic: string,
  partition: number,
  { count = 3, ...batch }: Partial<NewBatch> & { readonly count?: number } = {}
): Promise<number> {
  const place = `${topic}/${partition}`
  const named = `day ${day}, ${place}, codec ${batch.codec ?? 0}, sequence ${batch.baseSequence ?? -1}`
  const records = Array.from({ length: count }, (_, index) => ({
    key: topic === "compacted" || index > 0 ? Buffer.from(`key ${index}`) : null,
    value: index === 2 ? null : Buffer.from(`${named}, record ${index}`),
    headers: index === 1 ? [header("day", `${day}`), header("bytes", "\u0000\u00ff"), header("nothing", null)] : [],
    timestampMs: timestampMs + index
  }))
  const { responses } = await client.request(Produce, 9, {
    transactionalId: null,
    acks: -1,
    timeoutMs: 30_000,
    topicData: [{ name: topic, partitionData: [{ index: partition, records: buildBatch({ records, ...batch }) }] }]
  })
  const { errorCode, baseOffset } = responses[0]!.partitionResponses[0]!
  assert.equal(errorCode, errorCodes.NONE, named)
  for (const [index, { value }] of records.entries()) {
    if (value !== null) acknowledged.push({ topic, partition, offset: baseOffset + index, value: value.toString() })
  }
  return baseOffset
}

const header = (key: string, value: string | null): { readonly key: string; readonly value: Buffer | null } => ({
  key,
  value: value === null ? null : Buffer.from(value, "latin1")
})

async function changeTopics(writing: Writing): Promise<void> {
  const { client, day, acknowledged } = writing
  const gone = `deleted-${day}`
  await createTopic(client, gone)
  await write(writing, gone, 0)
  const deleted = await client.request(DeleteTopics, 6, {
    topics: [{ name: gone, topicId: UUID_ZERO }],
    timeoutMs: 30_000
  })
  assert.equal(deleted.responses[0]!.errorCode, errorCodes.NONE)
  const grown = await client.request(CreatePartitions, 3, {
    topics: [{ name: "grown", count: PARTITIONS + day, assignments: null }],
    timeoutMs: 30_000,
    validateOnly: false
  })
  assert.equal(grown.results[0]!.errorCode, errorCodes.NONE)
  await write(writing, "grown", PARTITIONS + day - 1)
  // In the middle of a batch, so that what is left begins there.
  const offset = 3 * day - 1
  const partitions = [{ partitionIndex: 0, offset }]
  const cut = await client.request(DeleteRecords, 2, { topics: [{ name: "cut", partitions }], timeoutMs: 30_000 })
  assert.deepEqual(cut.topics[0]!.partitions[0], { partitionIndex: 0, lowWatermark: offset, errorCode: 0 })
  const isLeft = (record: Acknowledged): boolean =>
    record.topic !== gone && (record.topic !== "cut" || record.partition !== 0 || record.offset >= offset)
  acknowledged.splice(0, acknowledged.length, ...acknowledged.filter(isLeft))
}

async function changeConfigs(client: KafkaClient, day: number): Promise<void> {
  const { controllerId } = await client.request(Metadata, 12, { topics: [], allowAutoTopicCreation: false })
  const set = (resourceType: number, resourceName: string, name: string, value: string | null) => ({
    resourceType,
    resourceName,
    configs: [{ name, configOperation: value === null ? DELETE : SET, value }]
  })
  const changes = [
    set(RESOURCE_TYPES.topic, "bulk", "segment.ms", String(100_000 + day)),
    set(RESOURCE_TYPES.topic, "bulk", "max.message.bytes", day % 2 === 0 ? null : "500000"),
    set(RESOURCE_TYPES.broker, "", "log.cleaner.threads", String(1 + day)),
    set(RESOURCE_TYPES.broker, String(controllerId), "log.cleaner.io.buffer.load.factor", `0.${day}`),
    set(RESOURCE_TYPES.group, "consumer", "consumer.session.timeout.ms", String(60_000 - day))
  ]
  for (const resource of changes) {
    const asked = { resources: [resource], validateOnly: false }
    const [answer] = (await client.request(IncrementalAlterConfigs, 1, asked)).responses
    assert.equal(answer!.errorCode, errorCodes.NONE, answer!.errorMessage ?? "")
  }
  const entry = (entityName: string | null, value: number) => ({
    entity: [{ entityType: "client-id", entityName }],
    ops: [{ key: "producer_byte_rate", value, remove: false }]
  })
  const quotas = { entries: [entry("billing", 1_000_000 + day), entry(null, 50_000_000 + day)], validateOnly: false }
  for (const { errorCode } of (await client.request(AlterClientQuotas, 1, quotas)).entries) {
    assert.equal(errorCode, errorCodes.NONE)
  }
}

/** The same, however often. */
export async function commitSome(client: KafkaClient, day: number, groupId = "often"): Promise<void> {
  await commit(client, { groupId, memberId: "", generationIdOrMemberEpoch: -1 }, day)
}

async function commitOffsets(client: KafkaClient, day: number): Promise<void> {
  for (const groupId of ["empty", `deleted-${day}`]) await commitSome(client, day, groupId)
  const topics = [{ name: "bulk", partitions: [{ partitionIndex: 1 }] }]
  const removed = await client.request(OffsetDelete, 0, { groupId: "empty", topics })
  assert.equal(removed.errorCode || removed.topics[0]!.partitions[0]!.errorCode, errorCodes.NONE)
  const deleted = await client.request(DeleteGroups, 2, { groupsNames: [`deleted-${day}`] })
  assert.equal(deleted.results[0]!.errorCode, errorCodes.NONE)
}

async function commit(
  client: KafkaClient,
  member: { readonly groupId: string; readonly memberId: string; readonly generationIdOrMemberEpoch: number },
  day: number
): Promise<void> {
  const partitions = [0, 1].map((partitionIndex) => ({
    partitionIndex,
    committedOffset: 10 * day + partitionIndex,
    committedLeaderEpoch: partitionIndex === 0 ? -1 : 0,
    committedMetadata: partitionIndex === 0 ? "" : `day ${day}`
  }))
  const { topics } = await client.request(OffsetCommit, 9, { ...member, topics: [{ name: "bulk", partitions }] })
  for (const { errorCode } of topics[0]!.partitions) assert.equal(errorCode, errorCodes.NONE, `commit of ${day}`)
}

const bulk = "0004" + Buffer.from("bulk").toString("hex")
/** Of Kafka's consumers, version 0: the topic, and its partitions 0 and 1. */
const SUBSCRIPTION = Buffer.from(`000000000001${bulk}ffffffff`, "hex")
const ASSIGNMENT = Buffer.from(`000000000001${bulk}000000020000000000000001ffffffff`, "hex")

async function joinClassic(client: KafkaClient, day: number): Promise<Member> {
  const groupId = "classic"
  // As a static member, who takes the place of its former self.
  const asked = {
    groupId,
    sessionTimeoutMs: SESSION_TIMEOUT_MS,
    rebalanceTimeoutMs: 10_000,
    memberId: "",
    groupInstanceId: "instance-1",
    protocolType: "consumer",
    protocols: [{ name: "range", metadata: SUBSCRIPTION }]
  }
  const joined = await client.request(JoinGroup, 9, asked)
  assert.equal(joined.errorCode, errorCodes.NONE)
  const { generationId, memberId } = joined
  const synced = await client.request(SyncGroup, 5, {
    groupId,
    generationId,
    memberId,
    groupInstanceId: "instance-1",
    protocolType: "consumer",
    protocolName: "range",
    assignments: [{ memberId, assignment: ASSIGNMENT }]
  })
  assert.equal(synced.errorCode, errorCodes.NONE)
  // Committed as a member that is not static: versions without the instance's id do so as well.
  await commit(client, { groupId, memberId, generationIdOrMemberEpoch: generationId }, day)
  return { protocol: "classic", groupId, memberId, generation: generationId }
}

async function joinConsumer(client: KafkaClient, day: number): Promise<Member> {
  const groupId = "consumer"
  const memberId = "first-member"
  type Held = RequestInput<typeof ConsumerGroupHeartbeat>["topicPartitions"] & object
  const beat = async (memberEpoch: number, held: Held) => {
    const asked = { groupId, memberId, memberEpoch, rebalanceTimeoutMs: 10_000, subscribedTopicNames: ["bulk"] }
    const answer = await client.request(ConsumerGroupHeartbeat, 1, { ...asked, topicPartitions: held })
    assert.equal(answer.errorCode, errorCodes.NONE, answer.errorMessage ?? "")
    return answer
  }
  let held: Held = []
  let memberEpoch = 0
  await until("the member of the consumer protocol has its partitions", SESSION_WAIT_MS, async () => {
    const answer = await beat(memberEpoch, held)
    memberEpoch = answer.memberEpoch
    held = [...(answer.assignment?.topicPartitions ?? [])]
    return held.length > 0
  })
  await beat(memberEpoch, held)
  await commit(client, { groupId, memberId, generationIdOrMemberEpoch: memberEpoch }, day)
  return { protocol: "consumer", groupId, memberId, generation: memberEpoch }
}
