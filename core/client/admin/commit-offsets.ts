/** Commits offsets for a group without being one of its members, as offset reset tools do. */
import { type Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atGroup, type GroupRequest } from "../coordinators.ts"
import { type CommittedOffset } from "./groups.ts"
import { checkErrorCode } from "../leaders.ts"
import { byTopic } from "./list-offsets.ts"

/** The last version of OffsetCommit that has topic names. */
const TOPICS_BY_NAME = 9

export const COORDINATOR_ERRORS: ReadonlySet<number> = new Set([
  errorCodes.NOT_COORDINATOR,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS
])

interface Commit extends GroupRequest {
  readonly offsets: ReadonlyArray<CommittedOffset>
  /** If true, the commit claims a member that does not exist. The broker checks the permissions, and stores nothing. */
  readonly isProbe?: boolean
}

/** Returns an error code for each offset. The code is UNKNOWN_MEMBER_ID if the group has members. */
export const commitOffsets = (
  cluster: Cluster,
  { offsets, isProbe = false, ...group }: Commit
): Effect.Effect<ReadonlyArray<number>, ClusterError> => {
  const { groupId } = group
  const operation = `OffsetCommit of ${groupId}`
  const body = {
    groupId,
    generationIdOrMemberEpoch: isProbe ? 1 : -1,
    memberId: isProbe ? "meridian-permission-check" : "",
    topics: byTopic(offsets, ({ partition, offset, metadata }) => ({
      partitionIndex: partition,
      committedOffset: offset,
      committedMetadata: metadata
    }))
  }
  return atGroup(cluster, group, operation, function* (coordinator) {
    const request = { api: OffsetCommit, versionMax: TOPICS_BY_NAME, body, items: offsets.length }
    const byPlace = new Map<string, number>()
    for (const { name, partitions } of (yield* cluster.request(coordinator, request)).topics)
      for (const { partitionIndex, errorCode } of partitions) byPlace.set(`${name}/${partitionIndex}`, errorCode)
    const codes = offsets.map(
      ({ topic, partition }) => byPlace.get(`${topic}/${partition}`) ?? errorCodes.UNKNOWN_SERVER_ERROR
    )
    yield* checkErrorCode(codes.find((code) => COORDINATOR_ERRORS.has(code)) ?? errorCodes.NONE, operation)
    return codes
  })
}
