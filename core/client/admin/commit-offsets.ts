/** Commits offsets for a group without being one of its members, as offset reset tools do. */
import { Effect } from "effect"
import { OffsetCommit } from "#core/protocol/api/08-offset-commit.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type Cluster, type ClusterError } from "../cluster.ts"
import { atCoordinator } from "../coordinators.ts"
import { type CommittedOffset } from "./groups.ts"
import { checkErrorCode } from "../leaders.ts"
import { byTopic } from "./list-offsets.ts"

/** The last version of OffsetCommit that has topic names. */
const TOPICS_BY_NAME = 9

const COORDINATOR_ERRORS: ReadonlySet<number> = new Set([
  errorCodes.NOT_COORDINATOR,
  errorCodes.COORDINATOR_NOT_AVAILABLE,
  errorCodes.COORDINATOR_LOAD_IN_PROGRESS
])

interface Commit {
  readonly groupId: string
  readonly offsets: ReadonlyArray<CommittedOffset>
  readonly timeoutMs: number
  /** If true, the commit claims a member that does not exist. The broker checks the permissions, and stores nothing. */
  readonly isProbe?: boolean
  /** Called for each request that fails, because the coordinator may still store its offsets later. */
  readonly onFailedRequest?: () => void
}

/** Returns an error code for each offset. The code is UNKNOWN_MEMBER_ID if the group has members. */
export const commitOffsets = (
  cluster: Cluster,
  { groupId, offsets, timeoutMs, isProbe = false, onFailedRequest }: Commit
): Effect.Effect<ReadonlyArray<number>, ClusterError> => {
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
  return atCoordinator(
    cluster,
    { type: "group", key: groupId, operation, timeoutMs },
    Effect.fnUntraced(
      function* (coordinator) {
        const request = { api: OffsetCommit, versionMax: TOPICS_BY_NAME, body, items: offsets.length }
        const { topics } = yield* cluster.request(coordinator, request)
        const byPlace = new Map(
          topics.flatMap(({ name, partitions }) =>
            partitions.map(({ partitionIndex, errorCode }) => [`${name}/${partitionIndex}`, errorCode])
          )
        )
        const codes = offsets.map(
          ({ topic, partition }) => byPlace.get(`${topic}/${partition}`) ?? errorCodes.UNKNOWN_SERVER_ERROR
        )
        yield* checkErrorCode(codes.find((code) => COORDINATOR_ERRORS.has(code)) ?? errorCodes.NONE, operation)
        return codes
      },
      Effect.tapError(() => Effect.sync(() => onFailedRequest?.()))
    )
  )
}
