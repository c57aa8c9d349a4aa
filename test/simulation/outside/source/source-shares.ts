/** The simulated source's handlers for the start offsets and configs of share groups. */
import { RESOURCE_TYPES } from "#core/protocol/api/32-describe-configs.ts"
import { GROUP_CONFIGS } from "#core/config/group-config.ts"
import { type IncrementalAlterConfigs } from "#core/protocol/api/44-incremental-alter-configs.ts"
import { type DescribeShareGroupOffsets } from "#core/protocol/api/90-describe-share-group-offsets.ts"
import { type AlterShareGroupOffsets } from "#core/protocol/api/91-alter-share-group-offsets.ts"
import { DONE, errorCodes, type Outcome } from "#core/protocol/error-codes.ts"
import { type Api, type RequestOf, type ResponseInput } from "#core/protocol/schema.ts"
import { type SourceBroker } from "./source-broker.ts"
import { type SourceCluster } from "./source-cluster.ts"

type Handler<A extends Api> = (broker: SourceBroker, request: RequestOf<A>) => ResponseInput<A>

const CONFIG_SOURCES = { group: 8, default: 5 } as const

const admit = (source: SourceCluster, groupId: string, api: string): Outcome => {
  source.count("source: requests about share groups")
  const errorCode = source.groups.get(groupId)?.errors.get(api)
  return errorCode === undefined ? DONE : { errorCode, errorMessage: null }
}

export const describeStartOffsets: Handler<typeof DescribeShareGroupOffsets> = ({ source }, { groups }) => ({
  groups: groups.map(({ groupId }) => ({
    groupId,
    ...admit(source, groupId, "DescribeShareGroupOffsets"),
    topics: Array.from(
      Map.groupBy(
        [...(source.groups.get(groupId)?.starts ?? [])].filter(([log]) => source.topics.has(log.topic)),
        ([log]) => log.topic
      ),
      ([topicName, starts]) => ({
        topicName,
        topicId: source.topics.get(topicName)!.topicId,
        partitions: starts.map(([log, { offset, finished }]) => ({
          partitionIndex: log.partition,
          startOffset: offset,
          leaderEpoch: 0,
          lag: offset < 0 ? -1 : log.highWatermark - offset - finished,
          ...DONE
        }))
      })
    )
  }))
})

export const alterStartOffsets: Handler<typeof AlterShareGroupOffsets> = ({ source }, { groupId, topics }) => {
  const outcome = admit(source, groupId, "AlterShareGroupOffsets")
  if (outcome !== DONE) return { ...outcome, responses: [] }
  const group = Object.assign(source.groupNamed(groupId), { type: "share" })
  if (group.hasMembers) return { errorCode: errorCodes.NON_EMPTY_GROUP, errorMessage: null, responses: [] }
  const responses = topics.map(({ topicName, partitions }) => {
    const { topicId, partitions: logs } = source.topics.get(topicName)!
    for (const each of partitions)
      group.starts.set(logs[each.partitionIndex]!, { offset: each.startOffset, finished: 0 })
    return { topicName, topicId, partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...DONE })) }
  })
  return { ...DONE, responses }
}

export const describeGroupConfigs = (source: SourceCluster, groupId: string) => ({
  ...admit(source, groupId, "DescribeConfigs"),
  resourceType: RESOURCE_TYPES.group,
  resourceName: groupId,
  configs: GROUP_CONFIGS.map(({ name, defaultValue }) => {
    const own = source.groups.get(groupId)?.configs.get(name)
    const configSource = CONFIG_SOURCES[own === undefined ? "default" : "group"]
    return { name, value: own ?? defaultValue, configSource, readOnly: false, isSensitive: false }
  })
})

export const alterGroupConfigs: Handler<typeof IncrementalAlterConfigs> = ({ source }, { resources }) => ({
  responses: resources.map(({ resourceType, resourceName, configs }) => {
    const outcome = admit(source, resourceName, "IncrementalAlterConfigs")
    if (outcome === DONE)
      for (const { name, value } of configs) source.groupNamed(resourceName).configs.set(name, value!)
    return { ...outcome, resourceType, resourceName }
  })
})
