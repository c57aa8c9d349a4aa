/**
 * Replica assignments that clients declared when they created or reassigned partitions [pure]. They affect only
 * Metadata responses, for tools that wait until they see their assignment.
 *
 * They are stored as configs of a broker that cannot exist, because agents of every version preserve broker configs:
 *
 *     resource `replicas/TOPIC_ID`   key `3,1,2` (node ids, in order)   value `0,3,6` (partitions)
 */
import { type ConfigResource } from "#core/log/format/resource.ts"
import { type BaseView } from "#core/log/state/base-state.ts"
import { memoized } from "#core/model/collections/memoized.ts"

type Configs = ReadonlyMap<string, string>
/** The node ids of each partition. */
export type Assignment = ReadonlyMap<number, ReadonlyArray<number>>

const PREFIX = "replicas/"

export const assignmentResourceOf = (topicId: string): ConfigResource => ({ type: "broker", name: PREFIX + topicId })

export const isAssignmentResource = ({ type, name }: ConfigResource): boolean =>
  type === "broker" && name.startsWith(PREFIX)

export const assignedTopicIdOf = ({ name }: ConfigResource): string => name.slice(PREFIX.length)

/** Returns the ids of the topics that have an assignment, oldest first. Some of these topics may not exist. */
export const assignedTopicIds = (state: Pick<BaseView, "configured">): ReadonlyArray<string> =>
  state.configured("broker").filter(isAssignmentResource).map(assignedTopicIdOf)

export const assignmentOf = (state: Pick<BaseView, "configsOf">, topicId: string): Assignment =>
  decodeAssignment(state.configsOf(assignmentResourceOf(topicId)))

/** The log state replaces a resource's configs instead of modifying them, so each map has to be decoded only once. */
export const decodeAssignment = memoized((configs: Configs): Assignment => {
  const assignment = new Map<number, ReadonlyArray<number>>()
  for (const [key, partitions] of configs) {
    const nodeIds = key.split(",").map(Number)
    for (const partition of partitions.split(",")) assignment.set(Number(partition), nodeIds)
  }
  return assignment
})

export const encodeAssignment = (assignment: Assignment): Configs => {
  const byList = Map.groupBy(assignment.keys(), (partition) => assignment.get(partition)!.join())
  return new Map([...byList].map(([list, partitions]) => [list, partitions.join()]))
}
