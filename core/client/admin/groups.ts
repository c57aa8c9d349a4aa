/** Lists a cluster's consumer groups and their committed offsets. It works with brokers since Kafka 0.11. */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { OffsetFetch } from "#core/protocol/api/09-offset-fetch.ts"
import { DescribeGroups } from "#core/protocol/api/15-describe-groups.ts"
import { ListGroups } from "#core/protocol/api/16-list-groups.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type ResponseOf } from "#core/protocol/schema.ts"
import { type Address } from "../address-book.ts"
import { clientLimits } from "../limits.ts"
import { isUnsupportedVersion } from "../client-error.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atGroup } from "../coordinators.ts"
import { checkErrorCode, refusalOf, retrying, toClusterError, unavailable } from "../leaders.ts"

export interface ListedGroup {
  readonly groupId: string
  /**
   * The value is `consumer` for groups that read topics. It is empty for a group that has only committed offsets and
   * that no member has ever joined.
   */
  readonly protocolType: string
  /** Empty if the broker does not report it (before Kafka 2.6). */
  readonly state: string
  /** `classic`, `consumer`, `share` or `streams`. Empty if the broker does not report it (before Kafka 3.8). */
  readonly type: string
  readonly coordinator: Address
}

export interface CommittedOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

export interface OffsetOptions {
  /**
   * If true, a partition whose offset an open transaction may still change is returned with `PENDING_OFFSET`. Brokers
   * before Kafka 2.5 cannot report this, and return the last committed offset.
   */
  readonly requireStable?: boolean
  /** Limits the result to these topics. A group can have offsets for every partition of the cluster. */
  readonly topics?: Pick<ReadonlySet<string>, "has">
}

export const PENDING_OFFSET = -1

/** The last OffsetFetch version for a single group. It adds `requireStable`. Later versions take many groups. */
const ONE_GROUP = 7
const TOPICS_BY_NAME = 9

/** Queries all brokers, because each one knows only the groups that it coordinates. */
export const listGroups = (
  cluster: Cluster,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<ListedGroup>, ClusterError> => {
  const operation = "ListGroups"
  const list = Effect.fnUntraced(function* (coordinator: Address) {
    const { errorCode, groups } = yield* cluster.request(coordinator, { api: ListGroups, body: {}, items: "all" })
    yield* checkErrorCode(errorCode, operation)
    return groups.map(({ groupId, protocolType, groupState: state, groupType }) => {
      return { groupId, protocolType, state, type: groupType.toLowerCase(), coordinator }
    })
  })
  const listing = retrying(cluster, { operation, timeoutMs }, ({ brokers }) =>
    Effect.forEach(brokers.values(), list, { concurrency: "unbounded" })
  )
  // A group whose coordinator changes during the listing may be listed by two brokers.
  return Effect.map(listing, (found) => [...new Map(found.flat().map((group) => [group.groupId, group])).values()])
}

/**
 * Returns the ids of the groups that have members. If ListGroups did not report a group's state, the state is requested
 * with DescribeGroups.
 */
export const findGroupsWithMembers = Effect.fnUntraced(function* (
  cluster: Cluster,
  groups: ReadonlyArray<ListedGroup>
): Effect.fn.Return<ReadonlySet<string>, ClusterError> {
  const operation = "DescribeGroups"
  const states = new Map(groups.map(({ groupId, state }) => [groupId, state]))
  const stateless = groups.filter(({ state }) => state === "")
  for (const [address, own] of Map.groupBy(stateless, ({ coordinator }) => coordinator)) {
    for (const some of chunksOf(own, clientLimits.groupsPerRequest)) {
      const body = { groups: some.map(({ groupId }) => groupId) }
      const sending = cluster.request(address, { api: DescribeGroups, body })
      const described = yield* Effect.mapError(sending, (error) => toClusterError(operation, error))
      for (const { groupId, groupState, errorCode } of described.groups) {
        yield* checkErrorCode(errorCode, `${operation} of ${groupId}`)
        states.set(groupId, groupState)
      }
    }
  }
  return new Set([...states].flatMap(([groupId, state]) => (state === "Empty" || state === "Dead" ? [] : [groupId])))
})

/** All committed offsets of a group, or an error. The list is empty if the group does not exist. */
export type GroupOffsets = ReadonlyArray<CommittedOffset> | ClusterError

/**
 * Fetches the committed offsets of many groups from the brokers that listed them, without retries. If a request to a
 * broker fails, that broker's remaining groups are not requested, and get the error of the failed request.
 */
export const fetchGroupOffsets = Effect.fnUntraced(function* (
  cluster: Cluster,
  groups: ReadonlyArray<Pick<ListedGroup, "groupId" | "coordinator">>,
  options: OffsetOptions = {}
): Effect.fn.Return<ReadonlyMap<string, GroupOffsets>> {
  const found = new Map<string, GroupOffsets>()
  const fetchFromBroker = Effect.fnUntraced(function* ([address, own]: [Address, typeof groups]) {
    let failure: ClusterError | undefined
    for (const some of chunksOf(own, clientLimits.groupsPerRequest)) {
      const result =
        failure === undefined ? yield* Effect.result(requestGroupOffsets(cluster, address, some, options)) : undefined
      if (result?._tag === "Failure") failure = toClusterError("OffsetFetch", result.failure)
      for (const { groupId } of some) found.set(groupId, failure ?? lacksGroup())
      if (result?._tag !== "Success") continue
      for (const response of result.success) found.set(response.groupId, offsetsIn(response.groupId, response))
    }
  })
  const byBroker = Map.groupBy(groups, ({ coordinator }) => coordinator)
  yield* Effect.forEach(byBroker, fetchFromBroker, { concurrency: "unbounded", discard: true })
  return found
})

/** Fetches the committed offsets of one group from its coordinator. */
export const fetchOffsetsOfGroup = (
  cluster: Cluster,
  groupId: string,
  timeoutMs: number
): Effect.Effect<ReadonlyArray<CommittedOffset>, ClusterError> =>
  atGroup(cluster, { groupId, timeoutMs }, `OffsetFetch of ${groupId}`, function* (coordinator) {
    const [response] = yield* requestGroupOffsets(cluster, coordinator, [{ groupId }], {})
    const offsets = response === undefined ? lacksGroup() : offsetsIn(groupId, response)
    return "_tag" in offsets ? yield* offsets : offsets
  })

const lacksGroup = (): ClusterError => unavailable("OffsetFetch", "the response does not contain the group")

const requestGroupOffsets = (
  cluster: Cluster,
  address: Address,
  some: ReadonlyArray<Pick<ListedGroup, "groupId">>,
  { requireStable = false, topics }: OffsetOptions
) => {
  const groups = some.map(({ groupId }) => ({ groupId, topics: null }))
  const isKept = ({ name }: { readonly name: string }): boolean => topics?.has(name) ?? true
  const keeps = { "topics[]": isKept, "groups[].topics[]": isKept }
  const ofAllPartitions = { api: OffsetFetch, items: "all", keeps } as const
  const together = {
    ...ofAllPartitions,
    versionMin: ONE_GROUP + 1,
    versionMax: TOPICS_BY_NAME,
    body: { groups, requireStable }
  }
  const alone = (body: (typeof groups)[number]) => {
    const request = { ...ofAllPartitions, versionMax: ONE_GROUP, body }
    const plain = cluster.request(address, request)
    const stable = cluster.request(address, { ...request, versionMin: ONE_GROUP, body: { ...body, requireStable } })
    const sending = requireStable ? Effect.catchIf(stable, isUnsupportedVersion, () => plain) : plain
    return Effect.map(sending, (response) => ({ ...response, groupId: body.groupId }))
  }
  return Effect.catchIf(
    Effect.map(cluster.request(address, together), (response) => response.groups),
    isUnsupportedVersion,
    () => Effect.forEach(groups, alone, { concurrency: clientLimits.clientRequestsInFlight })
  )
}

const offsetsIn = (
  groupId: string,
  response: Pick<ResponseOf<typeof OffsetFetch>, "errorCode" | "topics">
): GroupOffsets => {
  const operation = `OffsetFetch of ${groupId}`
  if (response.errorCode === errorCodes.GROUP_ID_NOT_FOUND) return []
  const offsets: Array<CommittedOffset> = []
  for (const { name: topic, partitions } of response.topics) {
    for (const { partitionIndex: partition, committedOffset: offset, metadata, errorCode } of partitions) {
      if (errorCode === errorCodes.UNSTABLE_OFFSET_COMMIT)
        offsets.push({ topic, partition, offset: PENDING_OFFSET, metadata: "" })
      else if (errorCode !== errorCodes.NONE) return refusalOf(errorCode, `${operation} for ${topic}/${partition}`)!
      else if (offset >= 0) offsets.push({ topic, partition, offset, metadata: metadata ?? "" })
    }
  }
  return refusalOf(response.errorCode, operation) ?? offsets
}
