/**
 * What a mirror's controller observes at the source for the plan. The controller reports the results, so neither
 * `meridian mirror plan` nor the status page sends a request to the source.
 */
import { isDeepStrictEqual } from "node:util"
import { Effect } from "effect"
import { fedBackTopicsOf } from "#core/log/features/ownership/topic-ownership.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { truncate } from "#core/model/text/user-text.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { compareMirror } from "../differences/compare.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type Observed } from "../status/mirror-report.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { topicsOfMirror } from "../mirrors-in-log.ts"
import { checkFedTopics } from "../ownership/rollback-checks.ts"
import { changesBetween, type Snapshot, takeSnapshot } from "../promotion/source-activity.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { isRecent } from "./direct-producers.ts"

/**
 * Returns a function that finds the groups that use the source. A consumer that assigns its own partitions is noticed only
 * by its commits.
 *
 * A change counts as a commit only for the groups in `outdated`, whose offsets the mirror had to copy. The offsets of a
 * group also change when the reverse feed commits them, and when a topic leaves the mirror.
 */
export const makeGroupObserver = (mirror: OpenMirror) => {
  let last: Snapshot | undefined
  const committedAtMs = new Map<string, number>()
  return (groups: SourceGroups, outdated: ReadonlySet<string>): Effect.Effect<Observed, Failure> =>
    Effect.map(takeSnapshot(mirror, [], groups), (snapshot) => {
      const atMs = Math.round(mirror.log.databaseMs())
      const changed = changesBetween(last ?? snapshot, snapshot).groups
      last = snapshot
      for (const group of changed) if (outdated.has(group)) committedAtMs.set(group, atMs)
      for (const [group, lastAtMs] of committedAtMs) if (!isRecent(lastAtMs, atMs)) committedAtMs.delete(group)
      const withMembers = new Set(snapshot.groupsWithMembers)
      const active = Array.from(new Set([...withMembers, ...committedAtMs.keys()]), (group) => ({
        group: truncate(group),
        hasMembers: withMembers.has(group),
        committedAtMs: committedAtMs.get(group)
      }))
      return groups.areListed ? { groups: { atMs, active } } : {}
    })
}

/** Makes the checks of a rollback that need the source. */
export const observeWayBack = Effect.fnUntraced(function* (mirror: OpenMirror): Effect.fn.Return<Observed, Failure> {
  const fed = fedBackTopicsOf(mirror.log.state, mirror.document.name)
  if (fed.length === 0) return {}
  const topics = (yield* checkFedTopics(mirror, fed)).map(({ topic, refusals }) => ({ topic, refusals }))
  return { wayBack: { atMs: Math.round(mirror.log.databaseMs()), topics } }
})

/** Returns an effect that compares the clusters. It reuses a recent result, because it queries every broker and group. */
export const makeDifferenceObserver = (mirror: OpenMirror): Effect.Effect<Observed, Failure> => {
  const { log, document } = mirror
  let last: { readonly inputs: unknown; readonly untilMs: number; readonly observed: Observed } | undefined
  return Effect.gen(function* () {
    const topics = topicsOfMirror(log.state, document.name)
    if (topics.length === 0) return {}
    const inputs = [log.state.configsOf(ALL_BROKERS), topics.map(({ topicId }) => topicId)]
    const atMs = yield* monotonicMs
    if (last && atMs < last.untilMs && isDeepStrictEqual(inputs, last.inputs)) return last.observed
    const differences = (yield* compareMirror(mirror, topics)).slice(0, mirrorLimits.mirrorDifferencesMax)
    last = { inputs, untilMs: atMs + mirrorLimits.mirrorCompareMs, observed: { differences } }
    return last.observed
  })
}
