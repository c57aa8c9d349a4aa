/**
 * Sends every Kafka request that takes a list, and measures each in simulated time. The client and its agent are 80 ms from
 * the sequencer and the database, whose standby is 65 ms away. Agents have their real number of database connections.
 *
 * Every response is checked, so that a fast error does not count. The subjects are independent, and each gets a new cluster.
 */
import assert from "node:assert/strict"
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { type LogState } from "#core/log/state/log-state.ts"
import { limits } from "#core/model/limits.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { CreateTopics } from "#core/protocol/api/19-create-topics.ts"
import { DeleteTopics } from "#core/protocol/api/20-delete-topics.ts"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { OffsetForLeaderEpoch } from "#core/protocol/api/23-offset-for-leader-epoch.ts"
import { AddPartitionsToTxn } from "#core/protocol/api/24-add-partitions-to-txn.ts"
import { AddOffsetsToTxn } from "#core/protocol/api/25-add-offsets-to-txn.ts"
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
import { DescribeProducers } from "#core/protocol/api/61-describe-producers.ts"
import { DescribeTransactions } from "#core/protocol/api/65-describe-transactions.ts"
import { ListTransactions } from "#core/protocol/api/66-list-transactions.ts"
import { ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { DescribeTopicPartitions } from "#core/protocol/api/75-describe-topic-partitions.ts"
import { ShareGroupHeartbeat } from "#core/protocol/api/76-share-group-heartbeat.ts"
import { ShareGroupDescribe } from "#core/protocol/api/77-share-group-describe.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { ShareAcknowledge } from "#core/protocol/api/79-share-acknowledge.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { DeleteShareGroupOffsets } from "#core/protocol/api/92-delete-share-group-offsets.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Api, type RequestInput, type ResponseOf } from "#core/protocol/schema.ts"
import { buildBatch } from "#core/records/build-batch.ts"
import { RARE_POLLS } from "../cluster/cluster.ts"
import { REGIONS } from "../cluster/regions.ts"
import { ScriptedCluster, TOPIC } from "../database-outage/scripted-cluster.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { SimClient } from "./client.ts"
import { createTopicsRequest } from "./topics.ts"

export interface Timing {
  readonly simulatedMs: number
  /** The CPU time of the whole simulation, which includes three agents and the client. */
  readonly cpuMs: number
}

interface Expected {
  /** The error code of every item. The default is no error. */
  readonly errorCode?: number
  /** The least number of results with that code. The default is the size of the list. */
  readonly count?: number
}

const TIMEOUT_MS = 600_000
const SETUP_CLIENTS = 50
const [TOPIC_RESOURCE, GROUP_RESOURCE] = [2, 32]

/** Returns every error code in a response, at any depth. */
const errorCodesOf = (value: unknown): ReadonlyArray<number> =>
  typeof value !== "object" || value === null || ArrayBuffer.isView(value)
    ? []
    : Object.entries(value).flatMap(([key, field]) => (/errorCode$/i.test(key) ? [field] : errorCodesOf(field)))

class ListCluster {
  readonly size: number
  readonly script: ScriptedCluster
  readonly timings = new Map<string, Timing>()
  readonly #remote: SimClient
  readonly #home: ReadonlyArray<SimClient>

  constructor(size: number) {
    this.size = size
    this.script = new ScriptedCluster(1, [1, 1, 1], {
      hasPools: true,
      settings: { ...RARE_POLLS, aclMode: "enforce", superUsers: "User:ANONYMOUS" },
      indexFlusher: { keepEntries: 1, keepMs: 1_000, maxMs: 6_000, pageRuns: 1, intervalMs: 700 }
    })
    this.script.cluster.links.resentChance = 0
    this.#remote = this.#clientIn(REGIONS[2])
    this.#home = Array.from({ length: SETUP_CLIENTS }, () => this.#clientIn(REGIONS[0]))
    this.#complete(this.#remote, this.#remote.session)
  }

  /** The log state of the remote agent. */
  get state(): LogState {
    return this.script.cluster.agents[2]!.running!.log.state
  }

  namesOf(prefix: string, count = this.size): ReadonlyArray<string> {
    return Array.from({ length: count }, (_, index) => `${prefix}-${index}`)
  }

  createTopics(partitions: number): ReadonlyArray<string> {
    const names = this.namesOf("topic")
    const configs = { "meridian.inline": "false" }
    this.prepare(CreateTopics, 7, [createTopicsRequest(names.map((name) => ({ name, partitions, configs })))])
    return names
  }

  /** Sends requests from the home region without measuring them. */
  prepare<A extends Api>(api: A, version: number, requests: ReadonlyArray<RequestInput<A>>): Array<ResponseOf<A>> {
    return chunksOf(requests, SETUP_CLIENTS).flatMap((some) => {
      const fibers = some.map((body, index) =>
        this.#home[index]!.process.fork(Effect.orDie(this.#home[index]!.ask(api, version, body)))
      )
      this.script.run(TIMEOUT_MS, () => fibers.every((fiber) => fiber.pollUnsafe() !== undefined))
      const responses = fibers.map((fiber) => Effect.runSync(fiber.pollUnsafe()!).answer)
      assert.deepEqual(errorCodesOf(responses).filter(Boolean), [], `the preparation with ${api.name} failed`)
      return responses
    })
  }

  /** Sends one request from the remote region, and records its timing under the API's name and the variant. */
  measure<A extends Api>(
    api: A,
    version: number,
    variant: string,
    body: RequestInput<A>,
    expected: Expected = {}
  ): ResponseOf<A> {
    const { errorCode = errorCodes.NONE, count = this.size } = expected
    const name = variant === "" ? api.name : `${api.name}, ${variant}`
    this.script.run(500)
    const [startedMs, startedCpu] = [this.script.world.nowMs, process.threadCpuUsage()]
    const { answer } = this.#complete(this.#remote, this.#remote.ask(api, version, body))
    const { user, system } = process.threadCpuUsage(startedCpu)
    this.timings.set(name, { simulatedMs: this.script.world.nowMs - startedMs, cpuMs: (user + system) / 1_000 })
    const codes = errorCodesOf(answer)
    const unexpected = new Set(codes).difference(new Set([errorCode, errorCodes.NONE]))
    assert.deepEqual([...unexpected], [], `${name} returned the error codes ${[...unexpected].join(", ")}`)
    assert(codes.filter((code) => code === errorCode).length >= count, `${name} returned too few results`)
    return answer
  }

  #complete<A>(client: SimClient, effect: Effect.Effect<A, unknown>): A {
    const fiber = client.process.fork(Effect.orDie(effect))
    this.script.run(TIMEOUT_MS, () => fiber.pollUnsafe() !== undefined)
    return Effect.runSync(fiber.pollUnsafe() ?? Effect.die("the request did not complete"))
  }

  #clientIn(region: string): SimClient {
    const { process, network } = this.script.client(region)
    const agents = this.script.cluster.agents.filter((agent) => agent.region === region).map(({ name }) => name)
    return new SimClient({ process, network, agents, requestTimeoutMs: TIMEOUT_MS, requestTimeoutMaxMs: TIMEOUT_MS })
  }
}

const UNKNOWN_TOPIC: Expected = { errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION }

const measureTopics = (cluster: ListCluster): void => {
  const names = cluster.namesOf("topic")
  const topics = names.map((name) => ({ name }))
  const topicPartitions = names.map((topic) => ({ topic, partitions: [0] }))
  const unknown = cluster.namesOf("unknown").map((name) => ({ name }))
  const timeoutMs = TIMEOUT_MS
  cluster.measure(CreateTopics, 7, "", createTopicsRequest(names.map((name) => ({ name, partitions: 1 }))))
  cluster.measure(Metadata, 9, "", { topics })
  cluster.measure(Metadata, 9, "unknown topics", { topics: unknown, allowAutoTopicCreation: false }, UNKNOWN_TOPIC)
  const latest = unknown.map(({ name }) => ({ name, partitions: [{ partitionIndex: 0, timestamp: -1 }] }))
  cluster.measure(ListOffsets, 7, "unknown topics", { replicaId: -1, topics: latest }, UNKNOWN_TOPIC)
  cluster.measure(Metadata, 9, "creating topics", { topics: unknown, allowAutoTopicCreation: true })
  cluster.measure(DescribeTopicPartitions, 0, "", { topics })
  cluster.measure(DescribeLogDirs, 4, "", { topics: topicPartitions }, { count: 1 })
  cluster.measure(ElectLeaders, 2, "", { topicPartitions }, { errorCode: errorCodes.ELECTION_NOT_NEEDED })
  const cancelled = names.map((name) => ({ name, partitions: [{ partitionIndex: 0, replicas: null }] }))
  cluster.measure(
    AlterPartitionReassignments,
    0,
    "",
    { topics: cancelled },
    { errorCode: errorCodes.NO_REASSIGNMENT_IN_PROGRESS }
  )
  const listed = names.map((name) => ({ name, partitionIndexes: [0] }))
  cluster.measure(ListPartitionReassignments, 0, "", { topics: listed }, { count: 1 })
  const grown = names.map((name) => ({ name, count: 2, assignments: null }))
  cluster.measure(CreatePartitions, 3, "", { topics: grown, timeoutMs, validateOnly: false })
  cluster.measure(DeleteTopics, 5, "", { topicNames: names, timeoutMs })
  assert(names.every((name) => cluster.state.topicByName(name) === undefined))
}

const measureConfigs = (cluster: ListCluster): void => {
  const resources = cluster.createTopics(1).map((resourceName) => ({ resourceType: TOPIC_RESOURCE, resourceName }))
  const retention = (value: string) => [{ name: "retention.ms", configOperation: 0, value }]
  cluster.measure(AlterConfigs, 2, "", {
    validateOnly: false,
    resources: resources.map((each) => ({ ...each, configs: retention("7000000") }))
  })
  cluster.measure(IncrementalAlterConfigs, 1, "", {
    validateOnly: false,
    resources: resources.map((each) => ({ ...each, configs: retention("8000000") }))
  })
  const { results } = cluster.measure(DescribeConfigs, 4, "", {
    resources: resources.map((each) => ({ ...each, configurationKeys: null }))
  })
  assert(
    results.every(({ configs }) => configs.some(({ name, value }) => name === "retention.ms" && value === "8000000"))
  )
  const entries = cluster.namesOf("user").map((entityName) => ({
    entity: [{ entityType: "user", entityName }],
    ops: [{ key: "producer_byte_rate", value: 1_000_000, remove: false }]
  }))
  cluster.measure(AlterClientQuotas, 1, "", { entries, validateOnly: false })
  const quotas = cluster.measure(DescribeClientQuotas, 1, "", { components: [], strict: false }, { count: 1 })
  assert.equal(quotas.entries?.length, cluster.size)
}

const measureSecurity = (cluster: ListCluster): void => {
  const users = cluster.namesOf("user").map((name) => ({ name }))
  const credential = { mechanism: 1, iterations: 4_096, salt: Buffer.alloc(16, 1), saltedPassword: Buffer.alloc(32, 2) }
  cluster.measure(AlterUserScramCredentials, 0, "", {
    deletions: [],
    upsertions: users.map((user) => ({ ...user, ...credential }))
  })
  cluster.measure(DescribeUserScramCredentials, 0, "", { users })

  // Each ACL allows one of ten users to read one topic.
  const acls = cluster.namesOf("topic", 20 * cluster.size).map((resourceName, index) => ({
    resourceType: TOPIC_RESOURCE,
    resourceName,
    principal: `User:user-${index % 10}`,
    host: "*",
    operation: 3,
    permissionType: 3
  }))
  cluster.measure(CreateAcls, 3, "", { creations: acls.slice(0, cluster.size) })
  cluster.prepare(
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
  const { resources } = cluster.measure(DescribeAcls, 3, "20 ACLs for each item", any, { count: 1 })
  assert.equal(resources.length, acls.length)
  const filters = acls.slice(0, 2 * cluster.size).map(({ resourceName, principal, ...acl }) => ({
    ...acl,
    resourceTypeFilter: TOPIC_RESOURCE,
    resourceNameFilter: resourceName,
    principalFilter: principal,
    hostFilter: "*"
  }))
  const { filterResults } = cluster.measure(DeleteAcls, 3, "2 filters and 20 ACLs for each item", { filters })
  assert.deepEqual(
    filterResults.map(({ matchingAcls }) => matchingAcls.map(({ resourceName }) => resourceName)),
    filters.map(({ resourceNameFilter }) => [resourceNameFilter])
  )
}

/** Each request that reads records has its own partition of every topic, so that it finds nothing in a cache. */
const PARTITIONS = { byTimestamp: 0, maxTimestamp: 1, fetched: 2, deleted: 3 } as const
const RUNS = 3
const TOPICS_PER_SEGMENT = 20

const produceRequest = (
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

const batchAt = (timestampMs: number): Buffer =>
  buildBatch({ records: [{ key: null, value: Buffer.alloc(100) }], timestampMs })

/** Writes `RUNS` records to these partitions of each topic, a millisecond apart, and waits until each has its own index page. */
const writeOldRecords = (
  cluster: ListCluster,
  names: ReadonlyArray<string>,
  partitions: ReadonlyArray<number>
): void => {
  for (let run = 0; run < RUNS; run++)
    for (const index of partitions)
      for (const some of chunksOf(names, run === 1 ? TOPICS_PER_SEGMENT : names.length))
        cluster.prepare(Produce, 9, [produceRequest(some, index, batchAt(EPOCH_MS + run))])
  const isPaged = (name: string): boolean =>
    partitions.every((index) => cluster.state.topicByName(name)!.partitions[index]!.residentOffset === RUNS)
  for (let round = 0; !names.every(isPaged); round++) {
    assert(round < 30, "the runs did not move to index pages")
    cluster.prepare(Produce, 9, [produceRequest([TOPIC], 0, batchAt(EPOCH_MS))])
    cluster.script.run(2_000)
  }
}

const measureRecords = (cluster: ListCluster): void => {
  const { byTimestamp, maxTimestamp, fetched, deleted } = PARTITIONS
  const names = cluster.createTopics(4)
  writeOldRecords(cluster, names, [byTimestamp, maxTimestamp, fetched, deleted])
  const listOffsets = (variant: string, partitionIndex: number, timestamp: number, offset: number): void => {
    const topics = names.map((name) => ({ name, partitions: [{ partitionIndex, timestamp }] }))
    const response = cluster.measure(ListOffsets, 7, variant, { replicaId: -1, topics })
    assert.deepEqual(
      response.topics.map(({ name, partitions }) => [name, partitions[0]!.offset]),
      names.map((name) => [name, offset])
    )
  }
  listOffsets("latest", byTimestamp, -1, RUNS)
  listOffsets("by timestamp", byTimestamp, EPOCH_MS + 1, 1)
  listOffsets("max timestamp", maxTimestamp, -3, RUNS - 1)
  const wanted = names.map((topic) => ({
    topic,
    partitions: [{ partition: fetched, fetchOffset: 1, partitionMaxBytes: 1_000_000 }]
  }))
  const { responses } = cluster.measure(Fetch, 12, "old records", { maxWaitMs: 500, minBytes: 1, topics: wanted })
  assert(responses.some(({ partitions }) => partitions[0]!.records!.length > 0))
  const epochs = names.map((topic) => ({ topic, partitions: [{ partition: 0, leaderEpoch: 0 }] }))
  cluster.measure(OffsetForLeaderEpoch, 4, "", { topics: epochs })
  const cuts = names.map((name) => ({ name, partitions: [{ partitionIndex: deleted, offset: 1 }] }))
  const { topics } = cluster.measure(DeleteRecords, 2, "", { topics: cuts, timeoutMs: TIMEOUT_MS })
  assert(topics.every(({ partitions }) => partitions[0]!.lowWatermark === 1))
  cluster.measure(Produce, 9, "", produceRequest(names, 0, batchAt(EPOCH_MS + RUNS)))
}

const offsetsOf = (names: ReadonlyArray<string>) =>
  names.map((name) => ({ name, partitions: [{ partitionIndex: 0, committedOffset: 5, committedMetadata: "" }] }))

const measureGroups = (cluster: ListCluster): void => {
  const names = cluster.createTopics(1)
  const groupIds = cluster.namesOf("group")
  const groupId = "wide"
  cluster.measure(FindCoordinator, 4, "", { keyType: 0, coordinatorKeys: groupIds })
  cluster.measure(OffsetCommit, 8, "", { groupId, topics: offsetsOf(names) })
  cluster.prepare(
    OffsetCommit,
    8,
    groupIds.map((each) => ({ groupId: each, topics: offsetsOf([TOPIC]) }))
  )
  const fetchOffsets = (variant: string, ids: ReadonlyArray<string>): void => {
    const { groups } = cluster.measure(OffsetFetch, 8, variant, {
      groups: ids.map((each) => ({ groupId: each, topics: null }))
    })
    assert.equal(groups.flatMap(({ topics }) => topics).length, cluster.size)
  }
  fetchOffsets("topics", [groupId])
  fetchOffsets("groups", groupIds)
  cluster.measure(OffsetDelete, 0, "", { groupId, topics: offsetsOf(names) })
  assert(cluster.measure(ListGroups, 4, "", {}, { count: 1 }).groups.length >= cluster.size)
  cluster.measure(DescribeGroups, 5, "", { groups: groupIds })
  cluster.measure(DeleteGroups, 2, "", { groupsNames: groupIds })
  const joining = { memberId: "member", memberEpoch: 0, rebalanceTimeoutMs: 60_000, topicPartitions: [] }
  cluster.measure(
    ConsumerGroupHeartbeat,
    1,
    "",
    { ...joining, groupId: "subscribed", subscribedTopicNames: names },
    { count: 1 }
  )
  cluster.prepare(
    ConsumerGroupHeartbeat,
    1,
    groupIds.map((each) => ({ ...joining, groupId: each, subscribedTopicNames: [TOPIC] }))
  )
  cluster.measure(ConsumerGroupDescribe, 1, "", { groupIds, includeAuthorizedOperations: false })
}

const measureShares = (cluster: ListCluster): void => {
  const names = cluster.createTopics(1)
  writeOldRecords(cluster, names, [0])
  const configs = [{ name: "share.auto.offset.reset", configOperation: 0, value: "by_duration:PT24H" }]
  cluster.prepare(IncrementalAlterConfigs, 1, [
    { validateOnly: false, resources: [{ resourceType: GROUP_RESOURCE, resourceName: "workers", configs }] }
  ])
  const member = { groupId: "workers", memberId: "member" }
  cluster.measure(ShareGroupHeartbeat, 1, "", { ...member, memberEpoch: 0, subscribedTopicNames: names }, { count: 1 })
  const partitions = [{ partitionIndex: 0, acknowledgementBatches: [] }]
  const topics = names.map((name) => ({ topicId: cluster.state.topicByName(name)!.topicId, partitions }))
  const { responses } = cluster.measure(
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
    { count: 1 }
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
  cluster.measure(
    ShareAcknowledge,
    1,
    "",
    { ...member, shareSessionEpoch: 1, topics: acquired },
    { count: acquired.length }
  )

  const groupId = "wide"
  const startsOf = (some: ReadonlyArray<string>) =>
    some.map((topicName) => ({ topicName, partitions: [{ partitionIndex: 0, startOffset: 1 }] }))
  cluster.measure(AlterShareGroupOffsets, 0, "", { groupId, topics: startsOf(names) })
  cluster.measure(DescribeShareGroupOffsets, 1, "", { groups: [{ groupId, topics: null }] })
  cluster.measure(DeleteShareGroupOffsets, 0, "", { groupId, topics: startsOf(names) })
  // The two groups above count towards the cluster's limit.
  const groupIds = cluster.namesOf("group", cluster.size - 2)
  cluster.prepare(
    AlterShareGroupOffsets,
    0,
    groupIds.map((each) => ({ groupId: each, topics: startsOf([TOPIC]) }))
  )
  cluster.measure(
    ShareGroupDescribe,
    1,
    "",
    { groupIds, includeAuthorizedOperations: false },
    { count: groupIds.length }
  )
  cluster.measure(DeleteGroups, 2, "share groups", { groupsNames: groupIds }, { count: groupIds.length })
}

const measureTransactions = (cluster: ListCluster): void => {
  const names = cluster.createTopics(1)
  const begin = (ids: ReadonlyArray<string>) =>
    cluster
      .prepare(
        InitProducerId,
        4,
        ids.map((transactionalId) => ({ transactionalId, transactionTimeoutMs: TIMEOUT_MS }))
      )
      .map(({ producerId, producerEpoch }, index) => ({ transactionalId: ids[index]!, producerId, producerEpoch }))
  const abortOf = ({ producerId, producerEpoch }: typeof wide, some: ReadonlyArray<string>) => ({
    producerId,
    producerEpoch,
    transactionResult: false,
    coordinatorEpoch: 0,
    topics: some.map((name) => ({ name, partitionIndexes: [0] }))
  })
  const placesOf = (some: ReadonlyArray<string>) => some.map((name) => ({ name, partitions: [0] }))

  const wide = begin(["wide"])[0]!
  cluster.measure(AddPartitionsToTxn, 3, "topics", {
    v3AndBelowTransactionalId: wide.transactionalId,
    v3AndBelowProducerId: wide.producerId,
    v3AndBelowProducerEpoch: wide.producerEpoch,
    v3AndBelowTopics: placesOf(names)
  })
  cluster.prepare(AddOffsetsToTxn, 3, [{ ...wide, groupId: "group" }])
  cluster.measure(TxnOffsetCommit, 3, "", { ...wide, groupId: "group", topics: offsetsOf(names) })
  const records = buildBatch({
    records: [{ key: null, value: null }],
    timestampMs: EPOCH_MS,
    ...wide,
    baseSequence: 0,
    isTransactional: true
  })
  cluster.prepare(Produce, 9, [produceRequest(names, 0, records, wide.transactionalId)])
  const { topics } = cluster.measure(DescribeProducers, 0, "", { topics: abortOf(wide, names).topics })
  assert(topics.every(({ partitions }) => partitions[0]!.activeProducers.length === 1))
  cluster.measure(WriteTxnMarkers, 1, "topics", { markers: [abortOf(wide, names)] })

  // An item sees the effect of an earlier item for the same transaction.
  const repeated = { ...begin(["repeated"])[0]!, topics: placesOf([TOPIC]) }
  cluster.prepare(AddPartitionsToTxn, 4, [{ transactions: [repeated, { ...repeated, verifyOnly: true }] }])
  cluster.prepare(WriteTxnMarkers, 1, [{ markers: [abortOf(repeated, [TOPIC])] }])

  const transactionalIds = cluster.namesOf("producer")
  const producers = begin(transactionalIds)
  const transactions = producers.map((producer, index) => ({ ...producer, topics: placesOf([names[index]!]) }))
  cluster.measure(AddPartitionsToTxn, 4, "transactions", { transactions })
  cluster.measure(AddPartitionsToTxn, 4, "verifying transactions", {
    transactions: transactions.map((each) => ({ ...each, verifyOnly: true }))
  })
  cluster.measure(DescribeTransactions, 0, "", { transactionalIds })
  const open = { stateFilters: ["Ongoing"], producerIdFilters: [] }
  assert.equal(cluster.measure(ListTransactions, 0, "", open, { count: 1 }).transactionStates.length, cluster.size)
  cluster.measure(WriteTxnMarkers, 1, "producers", {
    markers: producers.map((each, index) => abortOf(each, [names[index]!]))
  })
  assert.deepEqual(cluster.prepare(ListTransactions, 0, [open])[0]!.transactionStates, [])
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

/** Returns the timing of each request of a subject, with lists of `size` items. */
export const measureListRequests = (subject: keyof typeof SUBJECTS, size: number): ReadonlyMap<string, Timing> => {
  const { formatUpgradeDelayMs } = limits
  Object.assign(limits, { formatUpgradeDelayMs: 0 })
  try {
    const cluster = new ListCluster(size)
    SUBJECTS[subject](cluster)
    return cluster.timings
  } finally {
    Object.assign(limits, { formatUpgradeDelayMs })
  }
}
