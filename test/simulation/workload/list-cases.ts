/**
 * The Kafka requests whose cost is measured, by subject. Most take a list of `cluster.size` items. They run on a simulated
 * cluster (list-requests.ts), and on real agents and Apache Kafka (test/bench/apis). The subjects are independent.
 */
import assert from "node:assert/strict"
import { chunksOf } from "effect/Array"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { JoinGroup } from "#core/protocol/api/11-join-group.ts"
import { Heartbeat } from "#core/protocol/api/12-heartbeat.ts"
import { LeaveGroup } from "#core/protocol/api/13-leave-group.ts"
import { SyncGroup } from "#core/protocol/api/14-sync-group.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
import { EndTxn } from "#core/protocol/api/26-end-txn.ts"
import { WriteTxnMarkers } from "#core/protocol/api/27-write-txn-markers.ts"
import { TxnOffsetCommit } from "#core/protocol/api/28-txn-offset-commit.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { CreateAcls } from "#core/protocol/api/30-create-acls.ts"
import { DeleteAcls } from "#core/protocol/api/31-delete-acls.ts"
import { DescribeConfigs } from "#core/protocol/api/32-describe-configs.ts"
import { AlterConfigs } from "#core/protocol/api/33-alter-configs.ts"
import { DescribeLogDirs } from "#core/protocol/api/35-describe-log-dirs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { DeleteGroups } from "#core/protocol/api/42-delete-groups.ts"
import { ElectLeaders } from "#core/protocol/api/43-elect-leaders.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { AlterPartitionReassignments } from "#core/protocol/api/45-alter-partition-reassignments.ts"
import { ListPartitionReassignments } from "#core/protocol/api/46-list-partition-reassignments.ts"
import { OffsetDelete } from "#core/protocol/api/47-offset-delete.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { AlterClientQuotas } from "#core/protocol/api/49-alter-client-quotas.ts"
import { DescribeUserScramCredentials } from "#core/protocol/api/50-describe-user-scram-credentials.ts"
import { AlterUserScramCredentials } from "#core/protocol/api/51-alter-user-scram-credentials.ts"
import { DescribeCluster } from "#core/protocol/api/60-describe-cluster.ts"
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { ListTransactions } from "#core/protocol/api/66-list-transactions.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { ListConfigResources } from "#core/protocol/api/74-list-config-resources.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareGroupDescribe } from "#core/protocol/api/77-share-group-describe.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { type Expected, type ListCluster, SHARED_TOPIC, TIMEOUT_MS } from "./list-cluster.ts"
import { createTopicsRequest } from "./topics.ts"

const [TOPIC_RESOURCE, GROUP_RESOURCE] = [2, 32]
const [MATCH, LITERAL] = [2, 3]
/** Kafka compares every filter with every ACL. With 1,000 items, its controller stalls and the request times out. */
const KAFKA_DELETIONS_MAX = 100
const SHARE_GROUPS_MAX = 990
const ONE: Expected = { count: 1 }
const UNKNOWN_TOPIC: Expected = { errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION }

const measureTopics = async (cluster: ListCluster): Promise<void> => {
  const names = cluster.namesOf("topic")
  const topics = names.map((name) => ({ name }))
  const topicPartitions = names.map((topic) => ({ topic, partitions: [0] }))
  const unknown = cluster.namesOf("unknown").map((name) => ({ name }))
  const timeoutMs = TIMEOUT_MS
  await cluster.measure(CreateTopics, 7, "", createTopicsRequest(names.map((name) => ({ name, partitions: 1 }))))
  await cluster.measure(Metadata, 9, "", { topics })
  await cluster.measure(
    Metadata,
    9,
    "unknown topics",
    { topics: unknown, allowAutoTopicCreation: false },
    UNKNOWN_TOPIC
  )
  const latest = unknown.map(({ name }) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }))
  await cluster.measure(ListOffsets, 7, "unknown topics", { replicaId: -1, topics: latest }, UNKNOWN_TOPIC)
  // Kafka responds before the topics exist.
  await cluster.measure(
    Metadata,
    9,
    "creating topics",
    { topics: unknown, allowAutoTopicCreation: true },
    cluster.isKafka ? UNKNOWN_TOPIC : {}
  )
  await cluster.measure(DescribeTopicPartitions, 0, "", { topics })
  await cluster.measure(DescribeLogDirs, 4, "", { topics: topicPartitions }, ONE)
  await cluster.measure(ElectLeaders, 2, "", { topicPartitions }, { errorCode: errorCodes.ELECTION_NOT_NEEDED })
  const cancelled = names.map((name) => ({ name, partitions: [{ partitionIndex: 0, replicas: null }] }))
  await cluster.measure(
    AlterPartitionReassignments,
    0,
    "",
    { topics: cancelled },
    { errorCode: errorCodes.NO_REASSIGNMENT_IN_PROGRESS }
  )
  const listed = names.map((name) => ({ name, partitionIndexes: [0] }))
  await cluster.measure(ListPartitionReassignments, 0, "", { topics: listed }, ONE)
  const grown = names.map((name) => ({ name, count: 2, assignments: null }))
  await cluster.measure(CreatePartitions, 3, "", { topics: grown, timeoutMs, validateOnly: false })
  await cluster.measure(DeleteTopics, 5, "", { topicNames: names, timeoutMs })
  await cluster.measure(Metadata, 9, "deleted topics", { topics, allowAutoTopicCreation: false }, UNKNOWN_TOPIC)
  const wide = createTopicsRequest([{ name: cluster.nameOf("wide"), partitions: cluster.size }])
  await cluster.measure(CreateTopics, 7, "partitions", wide, ONE)
  await cluster.measure(Metadata, 12, "all topics", { topics: null })
  await cluster.measure(ListConfigResources, 1, "", { resourceTypes: [TOPIC_RESOURCE] }, ONE)
  await cluster.measure(ApiVersions, 2, "", {}, ONE)
  await cluster.measure(DescribeCluster, 0, "", { includeClusterAuthorizedOperations: true }, ONE)
}

const measureConfigs = async (cluster: ListCluster): Promise<void> => {
  const resources = (await cluster.createTopics(1)).map((resourceName) => ({
    resourceType: TOPIC_RESOURCE,
    resourceName
  }))
  const retention = (value: string) => [{ name: "retention.ms", configOperation: 0, value }]
  await cluster.measure(AlterConfigs, 2, "", {
    validateOnly: false,
    resources: resources.map((each) => ({ ...each, configs: retention("7000000") }))
  })
  await cluster.measure(IncrementalAlterConfigs, 1, "", {
    validateOnly: false,
    resources: resources.map((each) => ({ ...each, configs: retention("8000000") }))
  })
  const { results } = await cluster.measure(DescribeConfigs, 4, "", {
    resources: resources.map((each) => ({ ...each, configurationKeys: null }))
  })
  assert(
    results.every(({ configs }) => configs.some(({ name, value }) => name === "retention.ms" && value === "8000000"))
  )
  const entries = cluster.namesOf("user").map((entityName) => ({
    entity: [{ entityType: "user", entityName }],
    ops: [{ key: "producer_byte_rate", value: 1_000_000, remove: false }]
  }))
  await cluster.measure(AlterClientQuotas, 1, "", { entries, validateOnly: false })
  const quotas = await cluster.measure(DescribeClientQuotas, 1, "", { components: [], strict: false }, ONE)
  assert(quotas.entries!.length >= cluster.size)
}

const measureSecurity = async (cluster: ListCluster): Promise<void> => {
  const users = cluster.namesOf("user").map((name) => ({ name }))
  const credential = { mechanism: 1, iterations: 4_096, salt: Buffer.alloc(16, 1), saltedPassword: Buffer.alloc(32, 2) }
  await cluster.measure(AlterUserScramCredentials, 0, "", {
    deletions: [],
    upsertions: users.map((user) => ({ ...user, ...credential }))
  })
  await cluster.measure(DescribeUserScramCredentials, 0, "", { users })

  // Each ACL allows one of ten users to read one topic from one host.
  const acls = cluster.namesOf("topic", 20 * cluster.size).map((resourceName, index) => ({
    resourceType: TOPIC_RESOURCE,
    resourceName,
    principal: `User:user-${index % 10}`,
    host: `10.${cluster.size % 256}.${index >> 8}.${index % 256}`,
    operation: 3,
    permissionType: 3
  }))
  await cluster.measure(CreateAcls, 3, "", { creations: acls.slice(0, cluster.size) })
  await cluster.prepare(
    CreateAcls,
    3,
    chunksOf(acls.slice(cluster.size), 5_000).map((creations) => ({ creations }))
  )
  const any = {
    resourceTypeFilter: 1,
    resourceNameFilter: null,
    patternTypeFilter: 1,
    principalFilter: null,
    hostFilter: null,
    operation: 1,
    permissionType: 1
  }
  const { resources } = await cluster.measure(DescribeAcls, 3, "20 ACLs for each item", any, ONE)
  assert(resources.length >= acls.length)
  if (cluster.isKafka && cluster.size > KAFKA_DELETIONS_MAX) return
  const deletions = {
    exact: ({ resourceName, principal }: (typeof acls)[number]) => ({
      resourceNameFilter: resourceName,
      principalFilter: principal,
      patternTypeFilter: LITERAL
    }),
    MATCH: ({ resourceName }: (typeof acls)[number]) => ({
      resourceNameFilter: resourceName,
      patternTypeFilter: MATCH
    }),
    host: ({ host }: (typeof acls)[number]) => ({ hostFilter: host })
  }
  for (const [index, [kind, fieldsOf]] of Object.entries(deletions).entries()) {
    const deleted = acls.slice(2 * index * cluster.size, 2 * (index + 1) * cluster.size)
    const filters = deleted.map((acl) => ({ ...any, ...fieldsOf(acl) }))
    const { filterResults } = await cluster.measure(DeleteAcls, 3, `2 ${kind} filters and 20 ACLs for each item`, {
      filters
    })
    assert.deepEqual(
      filterResults.map(({ matchingAcls }) => matchingAcls.map(({ resourceName }) => resourceName)),
      deleted.map(({ resourceName }) => [resourceName])
    )
  }
}

/** Each request that reads records has its own partition of every topic, so that it finds nothing in a cache. */
const PARTITIONS = { byTimestamp: 0, maxTimestamp: 1, fetched: 2, deleted: 3 } as const
const RUNS = 3
const TOPICS_PER_SEGMENT = 20

export const produceRequest = (
  names: ReadonlyArray<string>,
  index: number,
  records: Buffer,
  transactionalId: string | null = null
) => ({
  transactionalId,
  acks: -1,
  timeoutMs: 30_000,
  topicData: names.map((name) => ({ name, partitionData: [{ index, records }] }))
})

export const batchAt = (timestampMs: number): Buffer =>
  buildBatch({ records: [{ key: null, value: Buffer.alloc(100) }], timestampMs })

/** Writes `RUNS` records to these partitions of each topic, a millisecond apart, and waits until index pages have them. */
const writeOldRecords = async (
  cluster: ListCluster,
  names: ReadonlyArray<string>,
  partitions: ReadonlyArray<number>
): Promise<void> => {
  for (let run = 0; run < RUNS; run++) {
    const lists = chunksOf(names, run === 1 ? TOPICS_PER_SEGMENT : names.length)
    for (const index of partitions)
      await cluster.produceApart(lists.map((some) => produceRequest(some, index, batchAt(cluster.startMs + run))))
  }
  for (let round = 0; !(await cluster.awaitPages(names, partitions, RUNS)); round++) {
    assert(round < 30, "the runs did not move to index pages")
    await cluster.prepare(Produce, 9, [produceRequest([SHARED_TOPIC], 0, batchAt(cluster.startMs))])
  }
}

const measureRecords = async (cluster: ListCluster): Promise<void> => {
  const { byTimestamp, maxTimestamp, fetched, deleted } = PARTITIONS
  const names = await cluster.createTopics(4)
  await writeOldRecords(cluster, names, [byTimestamp, maxTimestamp, fetched, deleted])
  const listOffsets = async (
    variant: string,
    partitionIndex: number,
    timestamp: number,
    offset: number
  ): Promise<void> => {
    const topics = names.map((name) => ({ name, partitions: [{ partitionIndex, timestamp }] }))
    const response = await cluster.measure(ListOffsets, 7, variant, { replicaId: -1, topics })
    assert.deepEqual(
      new Map(response.topics.map(({ name, partitions }) => [name, partitions[0]!.offset])),
      new Map(names.map((name) => [name, offset]))
    )
  }
  await listOffsets("latest", byTimestamp, -1, RUNS)
  await listOffsets("by timestamp", byTimestamp, cluster.startMs + 1, 1)
  await listOffsets("max timestamp", maxTimestamp, -3, RUNS - 1)
  const wanted = names.map((topic) => ({
    topic,
    partitions: [{ partition: fetched, fetchOffset: 1, partitionMaxBytes: 1_000_000 }]
  }))
  const { responses } = await cluster.measure(Fetch, 12, "old records", { maxWaitMs: 500, minBytes: 1, topics: wanted })
  assert(responses.some(({ partitions }) => partitions[0]!.records!.length > 0))
  const epochs = names.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] }))
  await cluster.measure(OffsetForLeaderEpoch, 4, "", { topics: epochs })
  const cuts = names.map((name) => ({ name, partitions: [{ partitionIndex: deleted, offset: 1 }] }))
  const { topics } = await cluster.measure(DeleteRecords, 2, "", { topics: cuts, timeoutMs: TIMEOUT_MS })
  assert(topics.every(({ partitions }) => partitions[0]!.lowWatermark === 1))
  await cluster.measure(Produce, 9, "", produceRequest(names, 0, batchAt(cluster.startMs + RUNS)))
}

export const offsetsOf = (names: ReadonlyArray<string>, committedOffset = 5) =>
  names.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: "" }] }))

const measureGroups = async (cluster: ListCluster): Promise<void> => {
  const names = await cluster.createTopics(1)
  const groupIds = cluster.namesOf("group")
  const groupId = cluster.nameOf("wide")
  await cluster.measure(FindCoordinator, 4, "", { keyType: 0, coordinatorKeys: groupIds })
  await cluster.measure(OffsetCommit, 8, "", { groupId, topics: offsetsOf(names) })
  await cluster.prepare(
    OffsetCommit,
    8,
    groupIds.map((each) => ({ groupId: each, topics: offsetsOf([SHARED_TOPIC]) }))
  )
  const fetchOffsets = async (variant: string, ids: ReadonlyArray<string>): Promise<void> => {
    const { groups } = await cluster.measure(OffsetFetch, 8, variant, {
      groups: ids.map((each) => ({ groupId: each, topics: null }))
    })
    assert.equal(groups.flatMap(({ topics }) => topics).length, cluster.size)
  }
  await fetchOffsets("topics", [groupId])
  await fetchOffsets("groups", groupIds)
  await cluster.measure(OffsetDelete, 0, "", { groupId, topics: offsetsOf(names) })
  assert((await cluster.measure(ListGroups, 4, "", {}, ONE)).groups.length >= cluster.size)
  await cluster.measure(DescribeGroups, 5, "", { groups: groupIds })
  await cluster.measure(DeleteGroups, 2, "", { groupsNames: groupIds })
  const joining = { memberId: "member", memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] }
  await cluster.measure(
    ConsumerGroupHeartbeat,
    1,
    "",
    { ...joining, groupId: cluster.nameOf("subscribed"), subscribedTopicNames: names },
    ONE
  )
  await cluster.prepare(
    ConsumerGroupHeartbeat,
    1,
    groupIds.map((each) => ({ ...joining, groupId: each, subscribedTopicNames: [SHARED_TOPIC] }))
  )
  await cluster.measure(ConsumerGroupDescribe, 1, "", { groupIds, includeAuthorizedOperations: false })
  const byPattern = { groupId: cluster.nameOf("pattern"), subscribedTopicRegex: `${cluster.nameOf("topic")}.*` }
  await cluster.measure(ConsumerGroupHeartbeat, 1, "pattern", { ...joining, ...byPattern }, ONE)

  // The member's subscription and its assignment list all topics.
  const listed = Buffer.from(names.join())
  const classic = { groupId: cluster.nameOf("classic"), groupInstanceId: "instance" }
  const protocol = { protocolType: "listed", protocols: [{ name: "all", metadata: listed }] }
  const timeouts = { sessionTimeoutMs: 45_000, rebalanceTimeoutMs: 60_000 }
  const { memberId, generationId } = await cluster.measure(
    JoinGroup,
    7,
    "",
    { ...classic, ...protocol, ...timeouts, memberId: "" },
    ONE
  )
  const member = { ...classic, memberId, generationId }
  await cluster.measure(SyncGroup, 4, "", { ...member, assignments: [{ memberId, assignment: listed }] }, ONE)
  await cluster.measure(Heartbeat, 4, "", member, ONE)
  await cluster.measure(LeaveGroup, 4, "", { groupId: classic.groupId, members: [member] }, ONE)
}

const measureShares = async (cluster: ListCluster): Promise<void> => {
  const names = await cluster.createTopics(1)
  await writeOldRecords(cluster, names, [0])
  const configs = [{ name: "share.auto.offset.reset", configOperation: 0, value: "by_duration:PT24H" }]
  await cluster.prepare(IncrementalAlterConfigs, 1, [
    {
      validateOnly: false,
      resources: [{ resourceType: GROUP_RESOURCE, resourceName: cluster.nameOf("workers"), configs }]
    }
  ])
  const member = { groupId: cluster.nameOf("workers"), memberId: "member" }
  let beat = await cluster.measure(
    ShareGroupHeartbeat,
    1,
    "",
    { ...member, memberEpoch: 0, subscribedTopicNames: names },
    ONE
  )
  // Kafka assigns a partition, and serves it, only after it has initialized its state.
  for (let beats = 0; cluster.isKafka && beat.assignment?.topicPartitions.length !== names.length; beats++) {
    assert(beats < 2_000, "Kafka has not assigned the partitions")
    beat = (await cluster.prepare(ShareGroupHeartbeat, 1, [{ ...member, memberEpoch: beat.memberEpoch }]))[0]!
  }
  const partitions = [{ partitionIndex: 0, acknowledgementBatches: [] }]
  const topics = (await cluster.findTopicIds(names)).map((topicId) => ({ topicId, partitions }))
  const { responses } = await cluster.measure(
    ShareFetch,
    1,
    "first, by duration",
    {
      ...member,
      shareSessionEpoch: 0,
      maxWaitMs: 30_000,
      minBytes: 1,
      maxRecords: 500,
      batchSize: 500,
      topics,
      forgottenTopicsData: []
    },
    ONE
  )
  const acquired = responses.map(({ topicId, partitions }) => ({
    topicId,
    partitions: partitions.map(({ partitionIndex, acquiredRecords }) => ({
      partitionIndex,
      acknowledgementBatches: acquiredRecords.map((range) => ({ ...range, acknowledgeTypes: [1] }))
    }))
  }))
  assert(
    acquired.some((topic) => topic.partitions[0]!.acknowledgementBatches.length > 0),
    "ShareFetch returned no records"
  )
  await cluster.measure(
    ShareAcknowledge,
    1,
    "",
    { ...member, shareSessionEpoch: 1, topics: acquired },
    { count: acquired.length }
  )

  const groupId = cluster.nameOf("wide")
  const startsOf = (some: ReadonlyArray<string>) =>
    some.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, startOffset: 1 }] }))
  await cluster.measure(AlterShareGroupOffsets, 0, "", { groupId, topics: startsOf(names) })
  await cluster.measure(DescribeShareGroupOffsets, 1, "", { groups: [{ groupId, topics: null }] })
  await cluster.measure(DeleteShareGroupOffsets, 0, "", { groupId, topics: startsOf(names) })
  // The groups above, and those of earlier runs, count towards the cluster's limit.
  const groupIds = cluster.namesOf("group", Math.min(cluster.size, SHARE_GROUPS_MAX))
  await cluster.prepare(
    AlterShareGroupOffsets,
    0,
    groupIds.map((each) => ({ groupId: each, topics: startsOf([SHARED_TOPIC]) }))
  )
  await cluster.measure(
    ShareGroupDescribe,
    1,
    "",
    { groupIds, includeAuthorizedOperations: false },
    { count: groupIds.length }
  )
  await cluster.measure(DeleteGroups, 2, "share groups", { groupsNames: groupIds }, { count: groupIds.length })
}

const measureTransactions = async (cluster: ListCluster): Promise<void> => {
  const names = await cluster.createTopics(1)
  const initOf = (transactionalId: string) => ({ transactionalId, transactionTimeoutMs: TIMEOUT_MS })
  const begin = async (ids: ReadonlyArray<string>) =>
    (await cluster.prepare(InitProducerId, 4, ids.map(initOf))).map(({ producerId, producerEpoch }, index) => ({
      transactionalId: ids[index]!,
      producerId,
      producerEpoch
    }))
  const abortOf = ({ producerId, producerEpoch }: typeof wide, some: ReadonlyArray<string>) => ({
    producerId,
    producerEpoch,
    transactionResult: false,
    coordinatorEpoch: 0,
    topics: some.map((name) => ({ name, partitionIndexes: [0] }))
  })
  const placesOf = (some: ReadonlyArray<string>) => some.map((name) => ({ name, partitions: [0] }))

  const wide = (await begin([cluster.nameOf("wide")]))[0]!
  await cluster.measure(AddPartitionsToTxn, 3, "topics", {
    v3AndBelowTransactionalId: wide.transactionalId,
    v3AndBelowProducerId: wide.producerId,
    v3AndBelowProducerEpoch: wide.producerEpoch,
    v3AndBelowTopics: placesOf(names)
  })
  await cluster.measure(AddOffsetsToTxn, 3, "", { ...wide, groupId: cluster.nameOf("group") }, ONE)
  await cluster.measure(TxnOffsetCommit, 3, "", { ...wide, groupId: cluster.nameOf("group"), topics: offsetsOf(names) })
  const records = buildBatch({
    records: [{ key: null, value: null }],
    timestampMs: cluster.startMs,
    ...wide,
    baseSequence: 0,
    isTransactional: true
  })
  await cluster.prepare(Produce, 9, [produceRequest(names, 0, records, wide.transactionalId)])
  const { topics } = await cluster.measure(DescribeProducers, 0, "", { topics: abortOf(wide, names).topics })
  assert(topics.every(({ partitions }) => partitions[0]!.activeProducers.length === 1))
  await cluster.measure(WriteTxnMarkers, 1, "topics", { markers: [abortOf(wide, names)] })

  const ended = (await begin([cluster.nameOf("ended")]))[0]!
  await cluster.prepare(AddPartitionsToTxn, 4, [{ transactions: [{ ...ended, topics: placesOf(names) }] }])
  await cluster.measure(EndTxn, 3, "", { ...ended, committed: true }, ONE)
  await cluster.measure(InitProducerId, 4, "", initOf(ended.transactionalId), ONE)

  // In Meridian, an item sees the effect of an earlier item for the same transaction.
  const repeated = { ...(await begin([cluster.nameOf("repeated")]))[0]!, topics: placesOf([SHARED_TOPIC]) }
  const verified = cluster.isKafka ? [] : [{ ...repeated, verifyOnly: true }]
  await cluster.prepare(AddPartitionsToTxn, 4, [{ transactions: [repeated, ...verified] }])
  await cluster.prepare(WriteTxnMarkers, 1, [{ markers: [abortOf(repeated, [SHARED_TOPIC])] }])

  const transactionalIds = cluster.namesOf("producer")
  const producers = await begin(transactionalIds)
  const transactions = producers.map((producer, index) => ({ ...producer, topics: placesOf([names[index]!]) }))
  await cluster.measure(AddPartitionsToTxn, 4, "transactions", { transactions })
  await cluster.measure(AddPartitionsToTxn, 4, "verifying transactions", {
    transactions: transactions.map((each) => ({ ...each, verifyOnly: true }))
  })
  await cluster.measure(DescribeTransactions, 0, "", { transactionalIds })
  const open = { stateFilters: ["Ongoing"], producerIdFilters: producers.map(({ producerId }) => producerId) }
  assert.equal((await cluster.measure(ListTransactions, 0, "", open, ONE)).transactionStates.length, cluster.size)
  await cluster.measure(WriteTxnMarkers, 1, "producers", {
    markers: producers.map((each, index) => abortOf(each, [names[index]!]))
  })
  // Kafka's coordinator does not learn of markers that an operator writes.
  if (!cluster.isKafka) assert.deepEqual((await cluster.prepare(ListTransactions, 0, [open]))[0]!.transactionStates, [])
}

export const SUBJECTS = {
  topics: measureTopics,
  configs: measureConfigs,
  security: measureSecurity,
  records: measureRecords,
  groups: measureGroups,
  shares: measureShares,
  transactions: measureTransactions
} as const

export type Subject = keyof typeof SUBJECTS
