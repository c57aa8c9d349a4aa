/**
 * Proves that the archive would rebuild the live database.
 *
 * The proof opens the archive as a rebuild does, from the buckets alone. It replays the archive up to the row at which
 * it has read the live log, and compares the log states, the index pages and the segment lists.
 */
import { Effect, Result } from "effect"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { ActiveBucketSets } from "#regions/active-bucket-sets.ts"
import { type ArchiveError, ArchiveGap } from "#replication/archive/archive-buckets.ts"
import { setNamesOf } from "#replication/archive/base-writer.ts"
import { type Comparison, compareDatabases } from "#replication/archive/compare.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { openArchive, type OpenedArchive } from "#replication/archive/open-archive.ts"
import { openView } from "#replication/archive/view.ts"
import { openOfflineAccess, type SuccessionParts } from "#replication/recovery/succession.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { openLog } from "../shared/offline-log.ts"
import { explain, type RecoveryError } from "./recover.ts"

interface ProofParts extends SuccessionParts {
  readonly store: MetadataStore["Service"]
  readonly pageRuns?: number | undefined
}

export interface Proof extends Comparison {
  readonly timeline: number
  readonly seq: number
}

export const proveArchive = (parts: ProofParts): Effect.Effect<Proof, CommandFailed> =>
  Effect.mapError(Effect.scoped(proveRepeatedly(parts)), (error) => explain(gapIn(error) ?? error))

/**
 * The agents may replace the base that an attempt is reading. They then trim it, and need not archive the rows between the
 * two bases. That is no gap, and the next attempt reads the newer base.
 */
const proveRepeatedly = Effect.fnUntraced(function* (parts: ProofParts) {
  const access = yield* openOfflineAccess(parts)
  for (let attempt = 1; attempt <= archiveLimits.proofAttemptsMax; attempt += 1) {
    // The base is chosen first, so that it is not ahead of the live log state.
    const archive = yield* openArchive(access)
    const outcome = yield* Effect.result(prove(parts, archive))
    if (Result.isSuccess(outcome) || gapIn(outcome.failure) === undefined || !(yield* isReplaced(archive!)))
      return yield* Effect.fromResult(outcome)
  }
  return yield* failed(
    "the result is unknown, because the agents replaced the archive's base during every attempt: run the check nearer to the database"
  )
})

const gapIn = (error: RecoveryError): ArchiveGap | undefined => {
  const cause = error._tag === "MetadataError" ? error.cause : error
  return cause instanceof ArchiveGap ? cause : undefined
}

const isReplaced = (archive: OpenedArchive): Effect.Effect<boolean, ArchiveError> =>
  Effect.map(openArchive(archive), (newest) => newest?.base.name.key !== archive.base.name.key)

const prove = Effect.fnUntraced(function* (
  parts: ProofParts,
  archive: OpenedArchive | undefined
): Effect.fn.Return<Proof, RecoveryError> {
  const { store, pageRuns } = parts
  const { state } = (yield* openLog(store)).tail
  const timeline = archive?.timeline.number
  if (archive === undefined || timeline !== state.archive.timeline || archive.base.seq > state.seq) {
    const what = archive && `an archive of another history, timeline ${timeline} from row ${archive.base.seq}`
    const fix = "`meridian status` shows whether agents are writing one for this database"
    return yield* failed(`the buckets have ${what ?? "no archive"}: ${fix}`)
  }
  const view = yield* openView(archive, { scratch: yield* MemoryMetadata.make, pageRuns, untilSeq: state.seq })
  const untilMs = (yield* monotonicMs) + archiveLimits.deletionWaitMs
  for (let { gap } = view; view.state.seq < state.seq; { gap } = yield* view.advance(state.seq)) {
    if ((yield* monotonicMs) >= untilMs) {
      const message = gap ?? `the archive stays at row ${view.state.seq}, but the log has reached row ${state.seq}`
      return yield* new ArchiveGap({ message })
    }
    yield* Effect.sleep(archiveLimits.checkMs)
  }
  const sets = setNamesOf(new ActiveBucketSets(parts.declared).all(), state)
  return { timeline, seq: state.seq, ...(yield* compareDatabases({ store, state }, view, sets)) }
})
