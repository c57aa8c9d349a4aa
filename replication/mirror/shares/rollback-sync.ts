/** The part of a rollback that concerns share groups. Acknowledgements continue during the hold, so this runs outside of it. */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { isRecentlySynced, type OffsetFeeder } from "../offsets/group-feed.ts"
import { type FedTopic, type Findings, limitGroupLines } from "../ownership/rollback-checks.ts"
import { isFed } from "./group-round.ts"
import { localGroupsOf, shareWarningOf, syncShareGroups } from "./share-sync.ts"

/** Returns a refusal for each group that has failed, and warnings about what the source still lacks. */
export const feedShareGroups = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  fed: ReadonlyArray<FedTopic>,
  isDryRun: boolean
): Effect.fn.Return<Findings> {
  const topics = fed.map(({ topic }) => topic)
  const { fedGroups, warnings } = yield* syncShareGroups(mirror, topics, { listed: [], isDryRun })
  const linesOf = (...states: ReadonlyArray<string>): ReadonlyArray<string> =>
    fedGroups.filter(({ state }) => states.includes(state)).map(({ group, why }) => shareWarningOf(group, why!))
  return {
    refusals: limitGroupLines(linesOf("failed").map((line) => `${line}: try again, or add it to groups.exclude`)),
    warnings: limitGroupLines([...new Set([...linesOf("waiting", "moved"), ...warnings])])
  }
})

/** Returns a warning for each group that the controller does not report as fed. It sends no request. */
export const unfedShareWarningsOf = (
  mirror: OffsetFeeder,
  topics: ReadonlyArray<TopicState>
): ReadonlyArray<string> => {
  const fed = topics.filter((topic) => isFed(mirror, topic))
  const warnings = localGroupsOf(mirror, fed).flatMap((groupId) => {
    const reported = mirror.reportedGroups?.get(truncate(groupId))
    return isRecentlySynced(mirror, reported) ? [] : [shareWarningOf(groupId, reported?.why ?? NOT_REPORTED)]
  })
  return limitGroupLines(warnings)
}

const NOT_REPORTED = "its start offsets may not be fed yet, so check the status before the group returns to the source"
