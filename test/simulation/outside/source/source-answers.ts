/** The request handlers of the simulated source's brokers, one for each API. */
import { Effect } from "effect"
import { PRODUCE_BY_NAME } from "#core/client/produce-request.ts"
import { FETCH_BY_NAME } from "#core/client/reading/reader-loops.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ListOffsets } from "#core/protocol/api/02-list-offsets.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { FindCoordinator } from "#core/protocol/api/10-find-coordinator.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { InitProducerId } from "#core/protocol/api/22-init-producer-id.ts"
import { DescribeAcls } from "#core/protocol/api/29-describe-acls.ts"
import { DescribeConfigs, RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { CreatePartitions } from "#core/protocol/api/37-create-partitions.ts"
import { IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { DescribeClientQuotas } from "#core/protocol/api/48-describe-client-quotas.ts"
import { DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { decodeRequestBody, type RequestHeader } from "#core/protocol/frame.ts"
import { advertise } from "#core/protocol/registry.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { encodeAcl } from "#core/security/rules/acl-codes.ts"
import { type Caller, type SourceBroker } from "./source-broker.ts"
import { fetch, READ_COMMITTED } from "./source-fetch.ts"
import { SOURCE_PORT } from "./source-place.ts"
import { type SourceLog } from "./source-log.ts"
import { produce } from "./source-produce.ts"
import { alterGroupConfigs, alterStartOffsets, describeGroupConfigs, describeStartOffsets } from "./source-shares.ts"

interface Answer {
  readonly api: Api
  readonly body: unknown
}

interface Served<A extends Api = Api> {
  readonly api: A
  readonly answer: (broker: SourceBroker, request: RequestOf<A>, caller: Caller) => Effect.Effect<ResponseInput<A>>
}

const served = <A extends Api>(
  api: A,
  answer: (
    broker: SourceBroker,
    request: RequestOf<A>,
    caller: Caller
  ) => ResponseInput<A> | Effect.Effect<ResponseInput<A>>
): Served =>
  ({
    api,
    answer: (broker: SourceBroker, request: RequestOf<A>, caller: Caller) =>
      Effect.suspend(() => {
        const answered = answer(broker, request, caller)
        return Effect.isEffect(answered) ? answered : Effect.succeed(answered)
      })
  }) as never

export const answerOf = (
  broker: SourceBroker,
  header: RequestHeader,
  frame: Buffer,
  caller: Caller
): Effect.Effect<Answer> => {
  const { api, answer } = ALL.find((each) => each.api.key === header.apiKey)!
  return Effect.map(answer(broker, decodeRequestBody(api, header, frame), caller), (body) => ({ api, body }))
}

/** Kafka's `ConfigSource` codes for a topic's own configs, a broker's file, and defaults. */
const CONFIG_SOURCES = { topic: 1, static: 4, default: 5 } as const
const EARLIEST = -2

const metadata = ({ source }: SourceBroker, { topics }: RequestOf<typeof Metadata>): ResponseInput<typeof Metadata> => {
  const names = topics === null ? [...source.topics.keys()] : topics.map(({ name }) => name!)
  return {
    brokers: source.brokers.map(({ nodeId, name }) => ({ nodeId, host: name, port: SOURCE_PORT })),
    clusterId: source.clusterId,
    controllerId: source.brokers[0]?.nodeId ?? -1,
    topics: names.map((name) => {
      if (source.hidden.has(name)) return { name, errorCode: errorCodes.TOPIC_AUTHORIZATION_FAILED, partitions: [] }
      const topic = source.topics.get(name)
      return {
        name,
        topicId: topic !== undefined && source.hasTopicIds ? topic.topicId : UUID_ZERO,
        errorCode: topic === undefined ? errorCodes.UNKNOWN_TOPIC_OR_PARTITION : errorCodes.NONE,
        partitions: (topic?.partitions ?? []).map(({ partition, leader, leaderEpoch }) => ({
          partitionIndex: partition,
          errorCode: leader < 0 ? errorCodes.LEADER_NOT_AVAILABLE : errorCodes.NONE,
          leaderId: leader,
          leaderEpoch,
          replicaNodes: [1, 2],
          isrNodes: [1, 2]
        }))
      }
    })
  }
}

const listOffsets = (
  broker: SourceBroker,
  { topics, isolationLevel }: RequestOf<typeof ListOffsets>
): ResponseInput<typeof ListOffsets> => ({
  topics: topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex, timestamp }) => {
      const log = broker.leads(name, partitionIndex)
      if (typeof log === "number") return { partitionIndex, errorCode: log }
      if (timestamp >= 0) return { partitionIndex, errorCode: errorCodes.NONE, offset: log.offsetSince(timestamp) }
      const endOffset = isolationLevel === READ_COMMITTED ? log.lastStableOffset : log.highWatermark
      const offset = timestamp === EARLIEST ? log.startOffset : endOffset
      return { partitionIndex, errorCode: errorCodes.NONE, offset, leaderEpoch: log.leaderEpoch }
    })
  }))
})

const describeBroker = ({ brokerConfigs, refusal }: SourceBroker["source"], resourceName: string) => ({
  errorCode: brokerConfigs === undefined ? errorCodes[refusal] : errorCodes.NONE,
  errorMessage: null,
  resourceType: RESOURCE_TYPES.broker,
  resourceName,
  configs: Object.entries(brokerConfigs?.[resourceName] ?? {}).map(([name, value]) => {
    return { name, value, readOnly: true, configSource: CONFIG_SOURCES.static, isSensitive: false }
  })
})

const describeConfigs = (
  { source }: SourceBroker,
  { resources }: RequestOf<typeof DescribeConfigs>
): ResponseInput<typeof DescribeConfigs> => ({
  results: resources.map(({ resourceType, resourceName }) => {
    if (resourceType === RESOURCE_TYPES.group) return describeGroupConfigs(source, resourceName)
    if (resourceType === RESOURCE_TYPES.broker) return describeBroker(source, resourceName)
    const own = [...(source.topics.get(resourceName)?.configs ?? [])]
    const entry = (configSource: number, [name, value]: readonly [string, string]) => {
      return { name, value, readOnly: false, configSource, isSensitive: false }
    }
    const defaults = [...source.defaults].filter(([name]) => own.every(([other]) => other !== name))
    return {
      errorCode: source.topics.has(resourceName) ? errorCodes.NONE : errorCodes.UNKNOWN_TOPIC_OR_PARTITION,
      errorMessage: null,
      resourceType,
      resourceName,
      configs: [
        ...own.map((config) => entry(CONFIG_SOURCES.topic, config)),
        ...defaults.map((config) => entry(CONFIG_SOURCES.default, config))
      ]
    }
  })
})

const listGroups = ({ source, nodeId }: SourceBroker): ResponseInput<typeof ListGroups> => ({
  errorCode: errorCodes.NONE,
  groups: [...source.groups]
    .filter(([groupId]) => source.coordinatorOf(groupId)?.nodeId === nodeId)
    .map(([groupId, { type, hasMembers }]) => ({
      groupId,
      protocolType: "consumer",
      groupState: hasMembers ? "Stable" : "Empty",
      groupType: type
    }))
})

const offsetFetch = (
  broker: SourceBroker,
  { groups, requireStable }: RequestOf<typeof OffsetFetch>
): ResponseInput<typeof OffsetFetch> => ({
  groups: groups.map(({ groupId }) => ({ groupId, ...offsetsOf(broker, groupId, requireStable) }))
})

const findCoordinator = (
  { source }: SourceBroker,
  { key, coordinatorKeys }: RequestOf<typeof FindCoordinator>
): ResponseInput<typeof FindCoordinator> => {
  const find = (groupId: string) => {
    const { nodeId = -1, name: host = "" } = source.coordinatorOf(groupId) ?? {}
    const errorCode = nodeId < 0 ? errorCodes.COORDINATOR_NOT_AVAILABLE : errorCodes.NONE
    return { key: groupId, errorCode, errorMessage: null, nodeId, host, port: SOURCE_PORT }
  }
  return coordinatorKeys.length === 0 ? find(key) : { coordinators: coordinatorKeys.map(find) }
}

/**
 * The members of a group commit directly, so a request is accepted only without a member id, and for an empty group.
 */
const offsetCommit = (
  { source, nodeId }: SourceBroker,
  { groupId, memberId, topics }: RequestOf<typeof OffsetCommit>
): ResponseInput<typeof OffsetCommit> => {
  const commit = (log: SourceLog | undefined, offset: number, metadata: string): number => {
    if (source.coordinatorOf(groupId)?.nodeId !== nodeId) return errorCodes.NOT_COORDINATOR
    if (log === undefined) return errorCodes.UNKNOWN_TOPIC_OR_PARTITION
    if (memberId !== "" || source.groups.get(groupId)?.hasMembers === true) return errorCodes.UNKNOWN_MEMBER_ID
    source.groupNamed(groupId).commit(log, { offset, metadata })
    source.watcher?.committed(groupId, log, offset)
    return errorCodes.NONE
  }
  return {
    topics: topics.map(({ name, topicId, partitions }) => ({
      name,
      topicId,
      partitions: partitions.map(({ partitionIndex, committedOffset, committedMetadata }) => ({
        partitionIndex,
        errorCode: commit(source.topics.get(name)?.partitions[partitionIndex], committedOffset, committedMetadata ?? "")
      }))
    }))
  }
}

const createPartitions = (
  { source }: SourceBroker,
  { topics, validateOnly }: RequestOf<typeof CreatePartitions>
): ResponseInput<typeof CreatePartitions> => ({
  throttleTimeMs: 0,
  results: topics.map(({ name, count }) => {
    const topic = source.topics.get(name)
    if (topic === undefined) return { name, errorCode: errorCodes.UNKNOWN_TOPIC_OR_PARTITION }
    if (count <= topic.partitions.length) return { name, errorCode: errorCodes.INVALID_PARTITIONS }
    if (validateOnly) return { name, errorCode: errorCodes.NONE }
    while (topic.partitions.length < count) source.addPartition(topic, 0)
    source.count("source: partitions added by the feed")
    return { name, errorCode: errorCodes.NONE }
  })
})

const describeAcls = ({ source: { acls } }: SourceBroker): ResponseInput<typeof DescribeAcls> => ({
  throttleTimeMs: 0,
  errorCode: acls === undefined ? errorCodes.SECURITY_DISABLED : errorCodes.NONE,
  errorMessage: null,
  resources: (acls ?? []).map(encodeAcl).map((acl) => ({ ...acl, acls: [acl] }))
})

const describeQuotas = ({ source: { quotas, refusal } }: SourceBroker): ResponseInput<typeof DescribeClientQuotas> => ({
  errorCode: quotas === undefined ? errorCodes[refusal] : errorCodes.NONE,
  errorMessage: null,
  entries: (quotas ?? []).map(([entity, values]) => ({
    entity: Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName })),
    values: Object.entries(values).map(([key, value]) => ({ key, value }))
  }))
})

const offsetsOf = ({ source, nodeId }: SourceBroker, groupId: string, requireStable: boolean) => {
  if (source.coordinatorOf(groupId)?.nodeId !== nodeId) return { errorCode: errorCodes.NOT_COORDINATOR, topics: [] }
  const isPending = (log: SourceLog): boolean => requireStable && source.groups.get(groupId)!.pending.has(log)
  const committed = [...(source.groups.get(groupId)?.committed ?? [])]
  const byTopic = Map.groupBy(committed, ([{ topic }]) => topic)
  return {
    errorCode: errorCodes.NONE,
    topics: Array.from(byTopic, ([name, positions]) => ({
      name,
      partitions: positions.map(([log, all]) => ({
        partitionIndex: log.partition,
        committedOffset: isPending(log) ? -1 : all.at(-1)!.offset,
        committedLeaderEpoch: log.leaderEpoch,
        metadata: all.at(-1)!.metadata,
        errorCode: isPending(log) ? errorCodes.UNSTABLE_OFFSET_COMMIT : errorCodes.NONE
      }))
    }))
  }
}

const ALL: ReadonlyArray<Served> = [
  served(ApiVersions, ({ source }) => ({
    errorCode: errorCodes.NONE,
    finalizedFeatures: Array.from(source.features, ([name, level]) => {
      return { name, minVersionLevel: level, maxVersionLevel: level }
    }),
    apiKeys: [
      ...advertise(SERVED.filter((api) => !source.lacking.has(api.name))).map((each) =>
        each.apiKey === Produce.key && !(source.hasTopicIds && source.producesById)
          ? { ...each, maxVersion: PRODUCE_BY_NAME }
          : each.apiKey === Fetch.key && !(source.hasTopicIds && source.fetchesById)
            ? { ...each, maxVersion: FETCH_BY_NAME }
            : each
      ),
      { apiKey: InitProducerId.key, minVersion: 0, maxVersion: source.initProducerIdVersion }
    ].map((each) => ({ ...each, ...source.versions[each.apiKey] }))
  })),
  served(Metadata, metadata),
  served(ListOffsets, listOffsets),
  served(Fetch, fetch),
  served(DescribeConfigs, describeConfigs),
  served(ListGroups, listGroups),
  served(DescribeAcls, describeAcls),
  served(DescribeClientQuotas, describeQuotas),
  served(OffsetFetch, offsetFetch),
  served(Produce, produce),
  served(FindCoordinator, findCoordinator),
  served(OffsetCommit, offsetCommit),
  served(CreatePartitions, createPartitions),
  served(DescribeShareGroupOffsets, describeStartOffsets),
  served(AlterShareGroupOffsets, alterStartOffsets),
  served(IncrementalAlterConfigs, alterGroupConfigs)
]

export const SERVED: ReadonlyArray<Api> = ALL.map(({ api }) => api)
