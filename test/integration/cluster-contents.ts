/**
 * Reads everything that clients can see of a cluster as plain data, for comparison between versions of Meridian.
 *
 * The data includes only what must not change between versions: records with their offsets and timestamps, partition
 * offsets, explicitly set configs, quotas, producers, and groups with their members, assignments and committed offsets.
 * Bytes are decoded as latin1, which loses nothing.
 */
import { strict as assert } from "node:assert"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { ShareGroupDescribe } from "#core/protocol/api/77-share-group-describe.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { type KafkaClient } from "./kafka-client.ts"

export interface Contents {
  readonly clusterId: string | null
  readonly brokers: ReadonlyArray<number>
  readonly topics: Readonly<Record<string, TopicContents>>
  /** Cluster-wide configs have the key "", and a broker's own configs have its id. */
  readonly brokerConfigs: Readonly<Record<string, Configs>>
  readonly quotas: ReadonlyArray<unknown>
  readonly groups: Readonly<Record<string, GroupContents>>
}

type Configs = Readonly<Record<string, string | null>>

export interface TopicContents {
  readonly topicId: string
  readonly configs: Configs
  readonly partitions: ReadonlyArray<PartitionContents>
}

export interface PartitionContents {
  readonly logStartOffset: number
  readonly highWatermark: number
  /** The offset and timestamp of the record with the highest timestamp. */
  readonly newest: readonly [offset: number, timestampMs: number]
  readonly producers: ReadonlyArray<unknown>
  readonly records: ReadonlyArray<RecordContents>
}

export type RecordContents = readonly [
  offset: number,
  timestampMs: number,
  key: string | null,
  value: string | null,
  ...headers: ReadonlyArray<readonly [key: string, value: string | null]>
]

export interface GroupContents {
  readonly type: string
  readonly described: unknown
  readonly configs: Configs
  /** The committed offsets, by topic and partition. */
  readonly offsets: Readonly<Record<string, readonly [offset: number, leaderEpoch: number, metadata: string | null]>>
}

const EARLIEST = -2
const MAX_TIMESTAMP = -3
/** The DYNAMIC_*_CONFIG sources of topics, brokers and groups. Defaults and static settings are omitted. */
const SET_SOURCES: ReadonlySet<number> = new Set([1, 2, 3, 8])

export async function readContents(
  client: KafkaClient,
  isAsked: (topic: string) => boolean = () => true
): Promise<Contents> {
  const metadata = await client.request(Metadata, 12, { topics: null, allowAutoTopicCreation: false })
  const topics: Record<string, TopicContents> = {}
  const asked = metadata.topics.filter(({ name, isInternal }) => !isInternal && isAsked(name!))
  for (const { name, topicId, partitions } of asked.toSorted((a, b) => compare(a.name!, b.name!))) {
    const [configs, ...contents] = await Promise.all([
      configsOf(client, RESOURCE_TYPES.topic, name!),
      ...partitions.map((_, partition) => readPartition(client, name!, partition))
    ])
    topics[name!] = { topicId, configs, partitions: contents }
  }
  // Read only the configs of the local region's agent. The response also lists the agents of other regions.
  const brokers = [metadata.controllerId]
  const brokerConfigs: Record<string, Configs> = {}
  for (const name of ["", ...brokers.map(String)]) {
    brokerConfigs[name] = await configsOf(client, RESOURCE_TYPES.broker, name)
  }
  const quotas = await client.request(DescribeClientQuotas, 1, { components: [], strict: false })
  assert.equal(quotas.errorCode, errorCodes.NONE)
  const sorted = (quotas.entries ?? []).map((entry) => JSON.stringify(entry)).toSorted(compare)
  return {
    clusterId: metadata.clusterId,
    brokers,
    topics,
    brokerConfigs,
    quotas: sorted.map((entry) => JSON.parse(entry) as unknown),
    groups: await readGroups(client)
  }
}

const compare = (left: string, right: string): number => (left < right ? -1 : left > right ? 1 : 0)

export async function configsOf(client: KafkaClient, resourceType: number, resourceName: string): Promise<Configs> {
  const resources = [{ resourceType, resourceName, configurationKeys: null }]
  const [result] = (await client.request(DescribeConfigs, 4, { resources })).results
  assert.equal(result!.errorCode, errorCodes.NONE, `configs of ${resourceName}: ${result!.errorMessage}`)
  const set = result!.configs.filter(({ configSource }) => SET_SOURCES.has(configSource))
  return Object.fromEntries(
    set.toSorted((a, b) => compare(a.name, b.name)).map(({ name, value }) => [name, value] as const)
  )
}

async function readPartition(client: KafkaClient, name: string, partition: number): Promise<PartitionContents> {
  const offsetAt = async (timestamp: number) => {
    const found = await client.listOffset(name, timestamp, partition)
    assert.equal(found.errorCode, errorCodes.NONE, `offsets of ${name}/${partition}`)
    return found
  }
  const newest = await offsetAt(MAX_TIMESTAMP)
  const logStartOffset = (await offsetAt(EARLIEST)).offset
  const records: Array<RecordContents> = []
  for (let offset = logStartOffset; ;) {
    const fetched = await client.fetch(name, { offset, partition })
    assert.equal(fetched.errorCode, errorCodes.NONE, `records of ${name}/${partition} from ${offset}`)
    const read = recordsIn(fetched.records).filter((record) => record[0] >= offset)
    records.push(...read)
    if (read.length > 0) offset = read.at(-1)![0] + 1
    else if (offset === fetched.highWatermark) {
      const producers = await producersOf(client, name, partition)
      return { logStartOffset, highWatermark: offset, newest: [newest.offset, newest.timestamp], producers, records }
    } else assert.fail(`${name}/${partition} has nothing at ${offset}, and goes to ${fetched.highWatermark}`)
  }
}

export function recordsIn(bytes: Buffer | null): Array<RecordContents> {
  const cursor = new RecordCursor()
  const records: Array<RecordContents> = []
  if (bytes === null) return records
  const textOf = (part: Buffer | null): string | null => part?.toString("latin1") ?? null
  batchHeader.walkBatches(bytes, (at, length) => {
    assert.equal(batchHeader.computeCrc(bytes, at), batchHeader.crc(bytes, at), "every batch is whole")
    cursor.open(bytes.subarray(at, at + length))
    while (cursor.next()) {
      const headers = cursor.headers().map(({ key, value }) => [key, textOf(value)] as const)
      records.push([cursor.offset, cursor.timestamp, textOf(cursor.key()), textOf(cursor.value()), ...headers])
    }
  })
  return records
}

async function producersOf(client: KafkaClient, name: string, partition: number): Promise<ReadonlyArray<unknown>> {
  const answer = await client.request(DescribeProducers, 0, { topics: [{ name, partitionIndexes: [partition] }] })
  const [described] = answer.topics[0]!.partitions
  assert.equal(described!.errorCode, errorCodes.NONE, `producers of ${name}/${partition}`)
  return described!.activeProducers.toSorted((a, b) => a.producerId - b.producerId)
}

async function readGroups(client: KafkaClient): Promise<Contents["groups"]> {
  const { groups } = await client.request(ListGroups, 5, { statesFilter: [], typesFilter: [] })
  const contents: Record<string, GroupContents> = {}
  for (const { groupId, groupType } of groups.toSorted((a, b) => compare(a.groupId, b.groupId))) {
    const described = await describeGroup(client, groupId, groupType)
    assert.equal(described.errorCode, errorCodes.NONE, `group ${groupId}`)
    contents[groupId] = {
      type: groupType,
      described: plain(described),
      configs: await configsOf(client, RESOURCE_TYPES.group, groupId),
      offsets: groupType === "share" ? {} : await offsetsOf(client, groupId)
    }
  }
  return contents
}

async function describeGroup(
  client: KafkaClient,
  groupId: string,
  type: string
): Promise<{ readonly errorCode: number }> {
  const request = { groupIds: [groupId], includeAuthorizedOperations: false }
  if (type === "consumer") return (await client.request(ConsumerGroupDescribe, 1, request)).groups[0]!
  if (type === "share") return (await client.request(ShareGroupDescribe, 1, request)).groups[0]!
  return (await client.request(DescribeGroups, 6, { groups: [groupId] })).groups[0]!
}

async function offsetsOf(client: KafkaClient, groupId: string): Promise<GroupContents["offsets"]> {
  const { groups } = await client.request(OffsetFetch, 8, { groups: [{ groupId, topics: null }] })
  assert.equal(groups[0]!.errorCode, errorCodes.NONE, `offsets of ${groupId}`)
  const offsets = groups[0]!.topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partitionIndex, committedOffset, committedLeaderEpoch, metadata }) => {
      return [`${name}/${partitionIndex}`, [committedOffset, committedLeaderEpoch, metadata]] as const
    })
  )
  return Object.fromEntries(offsets.toSorted(([a], [b]) => compare(a, b)))
}

/** Converts a value to plain JSON data, with buffers as latin1 strings. */
const plain = (value: object): unknown =>
  JSON.parse(
    JSON.stringify(value, (_, part: unknown) => {
      const isBuffer = typeof part === "object" && part !== null && "type" in part && part.type === "Buffer"
      return isBuffer ? Buffer.from((part as unknown as { data: number[] }).data).toString("latin1") : part
    })
  )
