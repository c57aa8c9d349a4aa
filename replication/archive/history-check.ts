/**
 * Stops agents whose database is not the newest history of the archive. Such a database has lost rows, comes from a
 * backup, or has been replaced by a rebuild. If agents continued with it, the cluster would have two histories.
 *
 * The agent that finds this out records it in the database, so that the other agents stop too.
 */
import { Effect } from "effect"
import { type CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { type LogStopped } from "#core/log/state/log-state.ts"
import {
  hasLostRows,
  lossError,
  noteReplaced,
  openLoss,
  readVerified,
  replacedError
} from "#core/log/tail/log-history.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { listBases, readFirstBase } from "./base.ts"
import { archiveLimits } from "./limits.ts"
import { listLogObjects, type LogPlace, newestFirst, readLogObject } from "./log-objects.ts"
import {
  type ArchiveAccess,
  findCertainClaim,
  findSuccessor,
  isClaimedByOther,
  isKnownToExist,
  timelineIn,
  type TimelineAccess
} from "./timelines.ts"

type Checking<A = void> = Effect.fn.Return<A, MetadataError | CommitLogError>
type Recording = Effect.Effect<unknown, MetadataError>

/** Stops the log and fails, unless the database has this archived row. */
export const requireRow = Effect.fnUntraced(function* (tail: LogTail, row: LogPlace): Checking {
  const { store, state } = tail
  yield* tail.ownBarrier
  const archived = { ...row, shard: state.shard, formatLevel: state.formatLevel }
  if (!(yield* readVerified(store, hasLostRows(store, [archived]), (isLost) => isLost))) return
  yield* logEvent("database.older_than_archive", { endsAt: state.seq, archivedSeq: row.seq })
  return yield* stop(tail, lossError(state), openLoss(store, state.shard))
})

/** Every agent repeats this check. Returns whether a quorum has confirmed that the timeline is the newest one. */
export const requireNoSuccessor = Effect.fnUntraced(function* (
  access: TimelineAccess,
  tail: LogTail
): Checking<boolean> {
  const successor = yield* findSuccessor(access)
  if (!isKnownToExist(successor)) return successor === "none"
  const claimed = access.timeline.number + 1
  // A proof needs no database, but only a database that lacks the timeline may get the record.
  yield* Effect.catch(requireTimeline(tail, claimed), (error) =>
    successor === "proven" && tail.ended === undefined ? stopReplaced(tail, claimed, Effect.void) : Effect.fail(error)
  )
  return false
})

/** A backup from before a timeline can begin that timeline again, if the buckets were unavailable at the agents' start. */
export const requireOwnClaim = Effect.fnUntraced(function* (access: TimelineAccess, tail: LogTail): Checking {
  if (yield* isClaimedByOther(access))
    yield* stopReplaced(tail, access.timeline.number, noteReplaced(tail.store, tail.state.shard))
})

/** The timeline may have begun in this database, while this agent was paused or just before it started. */
const requireTimeline = Effect.fnUntraced(function* (tail: LogTail, claimed: number): Checking {
  const { store, state } = tail
  if (claimed > state.archive.timeline) yield* Effect.andThen(store.verifyPrimary, tail.ownBarrier)
  if (claimed > state.archive.timeline) yield* stopReplaced(tail, claimed, noteReplaced(store, state.shard))
})

/** Every agent makes this check before it joins the cluster. It skips the check if the buckets do not respond in time. */
export const requireNewestHistory = Effect.fnUntraced(function* (
  access: ArchiveAccess,
  tail: LogTail
): Effect.fn.Return<void, CommitLogError> {
  const timeline = timelineIn(tail.state)
  const findEnd = timeline === undefined ? Effect.undefined : readNewestRow({ ...access, timeline })
  const findNext = timeline === undefined ? Effect.undefined : findSuccessor({ ...access, timeline })
  const [claimed = 0, successor, end] = yield* Effect.all(
    [ifAvailable(findCertainClaim(access)), ifAvailable(findNext), ifAvailable(findEnd)],
    { concurrency: "unbounded" }
  )
  const check = Effect.gen(function* () {
    yield* requireTimeline(tail, Math.max(claimed, successor === "proven" ? timeline!.number + 1 : 0))
    if (end !== undefined) yield* requireRow(tail, end)
  })
  yield* Effect.catchTag(check, "MetadataError", (error) => unavailable("definite", error))
})

const ifAvailable = <A, E>(read: Effect.Effect<A, E>): Effect.Effect<A | undefined> =>
  Effect.orElseSucceed(Effect.timeout(read, archiveLimits.startCheckMs), () => undefined)

const readNewestRow = Effect.fnUntraced(function* (access: TimelineAccess) {
  const { buckets, timeline } = access
  const [bases, names] = yield* Effect.all([listBases(buckets, timeline.number), listLogObjects(access)], {
    concurrency: "unbounded"
  })
  const [name] = names.toSorted(newestFirst)
  const row =
    name && name.lastSeq >= (bases.names[0]?.seq ?? 0) ? (yield* readLogObject(access, name))?.at(-1) : undefined
  return row ?? (yield* readFirstBase(access, bases.names))
})

const stopReplaced = Effect.fnUntraced(function* (tail: LogTail, claimed: number, record: Recording): Checking {
  yield* logEvent("database.replaced", { timeline: tail.state.archive.timeline, claimed })
  return yield* stop(tail, replacedError(tail.state), record)
})

/** If the record cannot be written, the next agent finds the same evidence in the buckets. */
const stop = Effect.fnUntraced(function* (tail: LogTail, cause: LogStopped, record: Recording): Checking {
  yield* Effect.ignore(Effect.timeout(record, archiveLimits.stopDatabaseMs))
  tail.stop(cause)
  return yield* tail.ended!
})
