/**
 * After a clean stop, an operator may move the cluster to another database. Only the buckets show that, and a starting
 * agent does not wait for them (history-check.ts). It therefore holds its writes if the database notes a close.
 *
 *     agent      revokes the close mark, and then reads the next timeline's claim
 *     rebuild    claims the next timeline, and then reads the close mark
 *
 * Invariant: each step uses a quorum, so at least one side sees the other. Either the agent acknowledges nothing, or
 * the rebuild waits for the agent to stop, and does not treat the archive as complete.
 */
import { Effect, Fiber, Layer } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type FollowedLog } from "#core/log/tail/followed-log.ts"
import { type Entropy } from "#core/ports/entropy.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { WriteHold, WRITES_ARE_HELD } from "#core/ports/write-hold.ts"
import { retryUntilDone } from "#core/runtime/background-task.ts"
import { type AgentAccess, type ArchiveOptions, openAgentAccess } from "./agent-access.ts"
import { ArchiveUnavailable } from "./archive-buckets.ts"
import { findMarks, revokeMarks } from "./close-marks.ts"
import { requireNoSuccessor } from "./history-check.ts"
import { archiveLimits } from "./limits.ts"
import { closedNoteOf, reopenedNoteOf } from "./notes.ts"
import { timelineIn } from "./timelines.ts"

/** Provides `WriteHold`. The commit log must start after this layer. */
export const layer = (options: ArchiveOptions): Layer.Layer<never, never, FollowedLog | Entropy> =>
  Layer.effect(
    WriteHold,
    Effect.gen(function* () {
      const reopening = retryUntilDone({
        work: reopen(yield* openAgentAccess(options)),
        backoff: { firstMs: archiveLimits.retryMs, maxMs: archiveLimits.retryMaxMs },
        failureEvent: "archive.failed",
        fields: { task: "reopening" }
      })
      const task = yield* Effect.forkScoped(reopening)
      return { isActive: () => task.pollUnsafe()?._tag !== "Success", ended: Fiber.join(task) }
    })
  )

/** Succeeds if the timeline is not closed, or once any agent has reopened it. Stops the log of a replaced database. */
const reopen = Effect.fnUntraced(function* (
  agent: AgentAccess
): Effect.fn.Return<void, ArchiveUnavailable | MetadataError | CommitLogError> {
  const { store, state, tail } = agent
  const timeline = timelineIn(state)
  if (timeline === undefined) return
  const closed = yield* store.progress(closedNoteOf(timeline.number))
  const name = reopenedNoteOf(timeline.number)
  if (closed === 0 || closed <= (yield* store.progress(name))) return
  const access = { ...agent, timeline }
  const requireUnclaimed = Effect.flatMap(requireNoSuccessor(access, tail), (isCertain) =>
    isCertain ? Effect.void : new ArchiveUnavailable({ message: WRITES_ARE_HELD })
  )
  // This first check leaves the mark to a rebuild that has already begun.
  const [, seqs] = yield* Effect.all([requireUnclaimed, findMarks(access, state.seq)], { concurrency: "unbounded" })
  if (seqs.length > 0) yield* Effect.andThen(revokeMarks(access, seqs), requireUnclaimed)
  yield* store.noteProgress({ name, value: closed })
})
