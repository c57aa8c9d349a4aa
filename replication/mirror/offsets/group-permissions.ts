/** Finds the groups whose offsets the mirror's user may not commit at the source, without committing any. */
import { Effect } from "effect"
import { commitOffsets } from "#core/client/admin/commit-offsets.ts"
import { type Problem } from "#core/config/problem.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { isIncluded } from "../document/topic-patterns.ts"
import { syncedTopicsOf } from "./two-way-topics.ts"
import { namesText } from "../mirrored-topic.ts"

/**
 * Checks the selected groups that have offsets for the mirror's topics, in either cluster. `sourceTopic` is any topic
 * that the mirror reads.
 */
export const checkGroupPermissions = Effect.fnUntraced(function* (
  { log, source, document }: OpenMirror,
  { groups }: Pick<SourceGroups, "groups">,
  sourceTopic: string | undefined
): Effect.fn.Return<ReadonlyArray<Problem>, Failure> {
  if (document.reverse !== true || sourceTopic === undefined) return []
  const topicIds = new Set(syncedTopicsOf(log.state, document.name).map(({ topicId }) => topicId))
  const here = [...log.state.groups()].filter(
    ({ groupId, offsets }) => offsets.hasAnyOf(topicIds) && isIncluded(document.groups, groupId)
  )
  const offsets = [{ topic: sourceTopic, partition: 0, offset: 0, metadata: "" }]
  const denied = yield* Effect.filter(
    new Set([...groups, ...here].map(({ groupId }) => groupId)),
    (groupId) =>
      commitOffsets(source, { groupId, offsets, isProbe: true, timeoutMs: mirrorLimits.mirrorQueryMs }).pipe(
        Effect.map((codes) => codes.includes(DENIED)),
        // Without Describe on the group, the lookup of its coordinator is denied already.
        Effect.catchIf(
          ({ cause }) => cause === errorName(DENIED),
          () => Effect.succeed(true)
        )
      ),
    { concurrency: mirrorLimits.mirrorGroupsAtOnce }
  )
  if (denied.length === 0) return []
  const message = `the mirror's user may not commit the offsets of these groups at the source: ${namesText(denied.toSorted())}: grant it Read on them, or add them to groups.exclude`
  return [{ path: "reverse", message }]
})

const DENIED = errorCodes.GROUP_AUTHORIZATION_FAILED
