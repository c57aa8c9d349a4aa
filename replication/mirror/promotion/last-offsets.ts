/**
 * Copies the source's committed offsets for the last time before a promotion (drain.ts).
 *
 * The controller copies them too. If it has read the source later, the sequencer keeps its offsets, and this agent cannot
 * know that they are current. That is common while a group commits at the source. The agent then reads the offsets again,
 * because the command's next request would have to wait for another quiet period.
 */
import { Effect } from "effect"
import { type TopicState } from "#core/log/state/log-state.ts"
import { mirrorLimits } from "../limits.ts"
import { type Failure } from "../mirror-error.ts"
import { type OpenMirror } from "../mirror-services.ts"
import { type SourceGroups } from "../source/source-groups.ts"
import { type SyncedGroups, syncGroups } from "../sync/mirror-groups.ts"

interface LastSync {
  /** The offsets with which the promotion has checked the source. */
  readonly checked: SourceGroups
  readonly readGroups: Effect.Effect<SourceGroups, Failure>
  readonly allowsActiveClients: boolean
}

export const syncLastOffsets = Effect.fnUntraced(function* (
  mirror: OpenMirror,
  topics: ReadonlyArray<TopicState>,
  { checked, readGroups, allowsActiveClients }: LastSync
): Effect.fn.Return<SyncedGroups, Failure> {
  let synced = yield* syncGroups(mirror, topics, checked)
  // If groups must be quiet, the command's next request has to see the new commit, and refuse the promotion.
  if (!allowsActiveClients && mirror.document.reverse !== true) return synced
  for (let syncs = 1; !synced.isComplete && syncs < mirrorLimits.mirrorLastSyncsMax; syncs += 1) {
    // The source deletes a topic's offsets with the topic, so another sync would succeed and hide the recreation.
    if (synced.hasRecreated) break
    const source = yield* readGroups
    // The command's next request reports the open transaction.
    if (source.pending.length > 0) break
    synced = yield* syncGroups(mirror, topics, source)
  }
  return synced
})
