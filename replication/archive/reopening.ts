/**
 * After a clean stop, an operator may move the cluster to another database. Only the buckets show that, and a starting
 * agent does not wait for them (history-check.ts). The close of the archive is therefore also noted in the database.
 *
 * Invariant: an agent that finds that note accepts no records until a quorum of buckets has denied such a move.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type AgentAccess } from "./agent-access.ts"
import { ArchiveUnavailable } from "./archive-buckets.ts"
import { requireNoSuccessor } from "./history-check.ts"
import { closedNoteOf, reopenedNoteOf } from "./notes.ts"
import { isUnclaimed, timelineIn } from "./timelines.ts"

export type NoteStore = Pick<MetadataStore["Service"], "progress" | "noteProgress">

export const noteClosed = (store: NoteStore, timeline: number): Effect.Effect<void, MetadataError> =>
  Effect.flatMap(store.progress(reopenedNoteOf(timeline)), (reopened) =>
    store.noteProgress({ name: closedNoteOf(timeline), value: reopened + 1 })
  )

const UNCONFIRMED =
  "the agent refuses records until a quorum of buckets confirms that no rebuild has replaced the database since the cluster stopped"

/** Succeeds if the timeline is not closed, or once any agent has reopened it. Stops the log of a replaced database. */
export const reopen = Effect.fnUntraced(function* (
  access: AgentAccess
): Effect.fn.Return<void, ArchiveUnavailable | MetadataError | CommitLogError> {
  const { store, state, tail } = access
  const timeline = timelineIn(state)
  if (timeline === undefined) return
  const closed = yield* store.progress(closedNoteOf(timeline.number))
  const name = reopenedNoteOf(timeline.number)
  if (closed === 0 || closed <= (yield* store.progress(name))) return
  yield* requireNoSuccessor({ ...access, timeline }, tail)
  if (!(yield* isUnclaimed(access, timeline.number + 1))) return yield* new ArchiveUnavailable({ message: UNCONFIRMED })
  yield* store.noteProgress({ name, value: closed })
})
