/**
 * Reads index pages from the archive for a running agent whose database does not respond.
 *
 * The first read opens a view (view.ts), which then follows the archive up to the agent's own log state. The view is
 * dropped after the grace period of a base. That limits its memory, and its base cannot be deleted before then.
 *
 * The view may be behind the log state or ahead of it:
 * - A page is immutable, and the log state chooses its key. Any page that contains the offset is therefore right. This
 *   includes the pages of rewrites and of aborted transactions.
 * - A search by timestamp would skip missing pages without noticing. It needs a view at exactly the caller's seq.
 */
import { Deferred, Effect, Exit, Latch, Layer, Semaphore } from "effect"
import { logLimits } from "#core/log/limits.ts"
import { LogCheck } from "#core/log/log-check.ts"
import { limits } from "#core/model/limits.ts"
import { ArchivedPages, type PageRequest } from "#core/ports/archived-pages.ts"
import { MetadataError } from "#core/ports/metadata-store.ts"
import { startBackgroundTask } from "#core/runtime/background-task.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { type AgentAccess, type ArchiveOptions, openAgentAccess } from "./agent-access.ts"
import { archiveLimits } from "./limits.ts"
import { type ArchiveView, type NewestViewOptions, openNewestView } from "./view.ts"

export const layer = (options: ArchiveOptions & NewestViewOptions) => Layer.effect(ArchivedPages, make(options))

const make = Effect.fnUntraced(function* (options: ArchiveOptions & NewestViewOptions) {
  const access = yield* openAgentAccess(options)
  const { state } = access
  const { silentMs } = yield* LogCheck
  const isNeeded = (): boolean => state.archive.key !== undefined && silentMs() > logLimits.logCheckOutageMs
  const wanted = Latch.makeUnsafe()
  let opened = Deferred.makeUnsafe<ArchiveView, MetadataError>()

  const follow = (view: ArchiveView): Effect.Effect<void> =>
    Effect.suspend(() =>
      isNeeded() && view.state.seq < state.seq ? Effect.ignore(view.advance(state.seq)) : Effect.void
    )
  const keepView = Effect.gen(function* () {
    yield* wanted.await
    const view = yield* Effect.exit(openOwnView(access, options))
    Deferred.doneUnsafe(opened, view)
    if (Exit.isFailure(view)) return yield* Effect.sleep(archiveLimits.retryMaxMs)
    const following = Effect.forever(Effect.delay(follow(view.value), archiveLimits.viewFollowMs))
    yield* Effect.timeoutOption(following, options.times.graceMs ?? archiveLimits.graceMs)
  })
  const dropView = Effect.sync(() => {
    wanted.closeUnsafe()
    opened = Deferred.makeUnsafe()
  })
  yield* startBackgroundTask({ work: Effect.ensuring(keepView, dropView), pauseMs: archiveLimits.retryMs })

  const reads = yield* Semaphore.make(limits.archivedPageReadsInFlight)
  const find = Effect.fnUntraced(function* (request: PageRequest, seq: number) {
    // The database also looks silent to an agent that was only paused. The caller's query then ends this read early.
    if (!wanted.isOpen()) yield* Effect.sleep(archiveLimits.viewDelayMs)
    wanted.openUnsafe()
    const view = yield* Effect.timeoutOrElse(Deferred.await(opened), {
      duration: archiveLimits.callMs,
      orElse: () => unreadable("it is still being opened")
    })
    return yield* reads.withPermit(findInView(view, request, seq))
  })
  return { isNeeded, find }
})

const openOwnView = Effect.fnUntraced(
  function* (access: AgentAccess, options: NewestViewOptions) {
    const { seq, archive } = access.state
    const view = yield* openNewestView(access, options, { timeline: archive.timeline, untilSeq: seq })
    yield* logEvent("archive.pages_in_use", { seq, archivedSeq: view.state.seq })
    return view
  },
  Effect.catch(({ message: why }) => Effect.andThen(logEvent("archive.unreadable", { why }), unreadable(why)))
)

const findInView = Effect.fnUntraced(function* ({ store, state }: ArchiveView, request: PageRequest, seq: number) {
  const { query } = request
  const seqBefore = state.seq
  const page = yield* store.findIndexPage(request)
  const isRight =
    query.kind === "offset"
      ? page !== undefined && page.baseOffset <= query.offset && query.offset < page.nextOffset
      : seqBefore === seq && state.seq === seq
  return isRight ? page : yield* unreadable(`it is at row ${seqBefore}, and this agent is at row ${seq}`)
})

const unreadable = (why: string): Effect.Effect<never, MetadataError> => {
  const cause = new Error(`the archive cannot replace the database: ${why}`)
  return Effect.fail(
    new MetadataError({ reason: "Unavailable", outcome: "definite", operation: "findIndexPage", cause })
  )
}
