/** Reads the members and offsets of groups with Kafka's APIs. */
import { Effect } from "effect"
import { chunksOf, zip } from "effect/Array"
import { type GroupMember, requestMembers } from "#core/client/admin/group-members.ts"
import { fetchGroupOffsets, type ListedGroup, listGroups } from "#core/client/admin/groups.ts"
import { type PartitionOffset } from "#core/client/admin/list-offsets.ts"
import { fetchStartOffsets } from "#core/client/admin/share-offsets.ts"
import { type Cluster, type ClusterError } from "#core/client/cluster.ts"
import { atCoordinator } from "#core/client/coordinators.ts"
import { refusalOf } from "#core/client/leaders.ts"
import { clientLimits } from "#core/client/limits.ts"
import { timeoutMs } from "../shared/admin-client.ts"
import { failureText } from "../shared/failure-text.ts"
import { groupCommandLimits } from "./limits.ts"

export interface ReadGroup extends ListedGroup {
  readonly members: ReadonlyArray<GroupMember>
  /** Only the offsets of a share group have a lag. */
  readonly offsets: ReadonlyArray<PartitionOffset & { readonly lag?: number }>
  /** Why the members or the offsets are not known. */
  readonly problem: string | undefined
}

export const missingText = (name: string): string =>
  `group ${name} does not exist, or the user may not describe it: see \`meridian group list\``

export const readGroup = Effect.fnUntraced(function* (cluster: Cluster, name: string) {
  const listed = (yield* listGroups(cluster, timeoutMs)).filter(({ groupId }) => groupId === name)
  return (yield* readGroups(cluster, listed)).at(0)
})

/** A refusal for one group becomes its `problem`, so that it does not hide the others. */
export const readGroups = Effect.fnUntraced(function* (cluster: Cluster, groups: ReadonlyArray<ListedGroup>) {
  const read: Array<ReadGroup> = []
  for (const own of Map.groupBy(groups, ({ coordinator }) => coordinator).values()) {
    for (const alike of Map.groupBy(own, ({ type }) => type).values()) {
      for (const some of chunksOf(alike, clientLimits.groupsPerRequest)) read.push(...(yield* readAlike(cluster, some)))
    }
  }
  return read
})

/** The groups have the same type and coordinator. */
const readAlike = (cluster: Cluster, groups: readonly [ListedGroup, ...Array<ListedGroup>]) =>
  atCoordinator(
    cluster,
    { type: "group", key: groups[0].groupId, operation: "DescribeGroups", timeoutMs },
    Effect.fnUntraced(function* (coordinator) {
      const [{ type }, ids] = [groups[0], groups.map(({ groupId }) => groupId)]
      const described = yield* requestMembers(cluster, coordinator, type, ids)
      const located = groups.map((group) => ({ ...group, coordinator }))
      const offsetsById = yield* type === "share" ? readStartOffsets(cluster, ids) : fetchGroupOffsets(cluster, located)
      const read: Array<ReadGroup> = []
      for (const { groupId, errorCode, groupState: state, members } of described) {
        const found = offsetsById.get(groupId) ?? []
        const error = refusalOf(errorCode, `the description of ${groupId}`) ?? ("_tag" in found ? found : undefined)
        if (error?.isRetryable) return yield* error
        const offsets = "_tag" in found ? [] : found.filter(({ offset }) => offset >= 0)
        read.push({ ...groups[ids.indexOf(groupId)]!, state, members, offsets, problem: error && failureText(error) })
      }
      return read
    })
  )

const readStartOffsets = Effect.fnUntraced(function* (cluster: Cluster, ids: ReadonlyArray<string>) {
  const isRefusal = ({ reason }: ClusterError): boolean => reason === "Refused"
  const read = (groupId: string) =>
    Effect.catchIf(fetchStartOffsets(cluster, { groupId, timeoutMs }, { has: () => true }), isRefusal, Effect.succeed)
  const found = yield* Effect.forEach(ids, read, { concurrency: groupCommandLimits.requestsInFlight })
  return new Map<string, ReadGroup["offsets"] | ClusterError>(zip(ids, found))
})

export const subscribedTopicsOf = ({ members }: ReadGroup): ReadonlySet<string> =>
  new Set(members.flatMap(({ topics, assigned }) => [...topics, ...assigned.map(({ topic }) => topic)]))
