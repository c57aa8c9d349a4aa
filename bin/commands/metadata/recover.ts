/**
 * Continues a log that has all the rows which are left, and allows agents to start again. The steps are in
 * replication/recovery.
 *
 * A complete log only begins a new timeline. An incomplete one also gets the precautions and the salvage. The command can
 * be stopped at any moment and run again, because agents cannot start until its last write.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { needsMigration } from "#core/log/migrate/migration.ts"
import { acceptLoss, openLoss, readLosses } from "#core/log/tail/log-history.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { cutAfter, type LogRecovery, makeLogRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { deriveAllSets } from "#regions/active-bucket-sets.ts"
import { hasQuorum, type TopologyBucketSet } from "#regions/topology/topology.ts"
import { type ArchiveError } from "#replication/archive/archive-buckets.ts"
import { replayRows } from "#replication/archive/replay.ts"
import { WALK_REQUESTED } from "#replication/copies/scrub/background-scrub.ts"
import { adoptRestoreGuards } from "#replication/copies/scrub/restore-guard.ts"
import { resetCollection } from "#replication/garbage-collection/schedule.ts"
import { Ledger } from "#replication/recovery/ledger.ts"
import { deleteLostLists, relistLiveGarbage } from "#replication/recovery/list-repair.ts"
import * as Precautions from "#replication/recovery/precautions.ts"
import { admitBuckets, findAdmitted, membersAfterAdmission } from "#replication/recovery/quorum-admission.ts"
import { endFeeds, holdSealedTopics } from "#replication/recovery/recovered-owners.ts"
import { salvage } from "#replication/recovery/salvage.ts"
import { type SalvageError, type SalvageParts } from "#replication/recovery/salvage-parts.ts"
import { makeDurable } from "#replication/recovery/segment-loader.ts"
import { type Succession, type SuccessionParts } from "#replication/recovery/succession.ts"
import { readVerdict, recordVerdict, type Verdict } from "#replication/recovery/verdict.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { explainLog, SHARD } from "../shared/offline-log.ts"
import { countedStep, type Report, step } from "./progress.ts"

type Store = MetadataStore["Service"]

export interface OpenedCluster extends SuccessionParts {
  readonly region: string
  /** Overrides the number of runs in an index page, for the simulation. */
  readonly pageRuns?: number
}

export interface OpenedLog extends OpenedCluster, Pick<SalvageParts, "store" | "topicNames"> {
  /** It has applied the whole log. */
  readonly tail: LogTail
  /** Whether the log ends no earlier than the archive, so that it has the changes which have waited for the archive. */
  readonly followsArchive: boolean
  readonly report: Report
}

export type RecoveryError = CommandFailed | SalvageError | ArchiveError | CommitLogError

export type Recovering<A = void> = Effect.fn.Return<A, RecoveryError>

export type Incomplete = Extract<Verdict, { readonly kind: "incomplete" }>

/** Returns the lines that the salvage would report. It changes the log state in memory, which must not be used afterwards. */
export const rehearseSalvage = Effect.fnUntraced(function* (log: OpenedLog, verdict: Incomplete): Recovering<string> {
  const recovery = yield* makeRecovery(log, true)
  if (needsMigration(log.tail.state)) yield* recovery.begin
  yield* admitBuckets(log, log.tail.state, recovery)
  const isResumed = (yield* readVerdict(log.store, SHARD)) !== undefined
  return yield* makeUpForLoss(log, { recovery, verdict, isDryRun: true, isResumed })
})

/** The agents of all earlier databases must have stopped, and the log must end with its last row. */
export const continueLog = Effect.fnUntraced(function* (
  log: OpenedLog,
  verdict: Verdict,
  succession: Succession
): Recovering {
  const { store, tail, buckets, pageRuns, report } = log
  const { state } = tail
  const open = yield* openLoss(store, SHARD)
  const isResumed = (yield* readVerdict(store, SHARD)) !== undefined
  if (verdict.kind === "complete") yield* replayRows({ store, state, pageRuns }, verdict.rowsInFlight, true)
  const logEndMs = state.timeMs
  const recovery = yield* makeRecovery(log, false)
  yield* recordVerdict(store, { shard: SHARD, loss: open.found }, verdict)
  yield* step(report, "starting a timeline", Effect.andThen(recovery.begin, succession.begin(state, recovery)))
  // A full scrub copies the older segments to the new members.
  if (findAdmitted(log, state).size > 0)
    yield* store.noteProgress({ name: WALK_REQUESTED, value: Math.ceil(yield* store.now) })
  yield* admitBuckets(log, state, recovery)
  if (verdict.kind === "incomplete")
    yield* report(yield* makeUpForLoss(log, { recovery, verdict, isDryRun: false, isResumed }))
  yield* step(report, "writing a checkpoint", recovery.checkpoint)
  // A resumed command no longer knows when the original log ended, so it checks all garbage.
  const relist = relistLiveGarbage({ store, state, bucketSets: setsOf(log) }, isResumed ? 0 : logEndMs)
  yield* Effect.catchTag(step(report, "checking the garbage", relist), "IndexUnreadable", (error) =>
    report(`could not check whether segments that are listed as garbage are live again: ${error.message}\n`)
  )
  yield* adoptRestoreGuards(store, buckets)
  yield* step(report, "archiving the database", succession.finish({ store, state }))
  yield* acceptLoss(store, SHARD, open)
  yield* report("agents can start now\n")
})

interface Attempt extends Pick<SalvageParts, "recovery" | "isDryRun"> {
  readonly verdict: Incomplete
  readonly isResumed: boolean
}

const makeUpForLoss = Effect.fnUntraced(function* (log: OpenedLog, attempt: Attempt): Recovering<string> {
  const { store, tail, followsArchive, report } = log
  const { state } = tail
  const nowMs = Math.ceil(yield* store.now)
  const skipCount = Precautions.skipCountOf(nowMs - attempt.verdict.afterMs)
  const ledger = new Ledger(state, attempt.isResumed)
  const loss = (yield* readLosses(store, SHARD)).accepted + 1
  const parts: SalvageParts = { ...log, ...attempt, state, bucketSets: setsOf(log), ledger, nowMs, loss, skipCount }
  const prepare = Effect.all([
    Precautions.protectShareStarts(parts, { hasAllConfigs: followsArchive, isResumed: attempt.isResumed }),
    Precautions.dropUnsealedRewrites(parts),
    holdSealedTopics(parts),
    Precautions.fenceTransactions(parts),
    Precautions.skipOffsets(parts)
  ])
  yield* step(report, "aborting transactions and skipping offsets", prepare)
  yield* step(report, "salvaging segments", salvage(parts), () => ledger.progressText())
  // The topics that the salvage has created need floors too.
  yield* Precautions.protectShareStarts(parts, { hasAllConfigs: followsArchive, isResumed: true })
  yield* step(report, "ending reverse feeds", endFeeds(parts))
  return ledger.lines(skipCount).join("\n") + "\n"
})

/** Deletes everything in the database that belongs to rows after the end of the log. */
export const discardAfterEnd = Effect.fnUntraced(function* ({ store, tail, declared, report }: OpenedLog): Recovering {
  const lists = { store, state: tail.state, bucketSets: deriveAllSets(declared, new Map()) }
  const deleteLists = Effect.andThen(resetCollection({ store, shard: SHARD }), deleteLostLists(lists))
  yield* step(report, "checking the segment lists", deleteLists)
  const deleted = yield* countedStep(report, "checking the index", (onProgress) => cutAfter(store, tail, onProgress))
  if (deleted > 0) yield* report(`${deleted} rows after a hole in the log were deleted\n`)
})

const setsOf = ({ declared, buckets, tail }: OpenedLog): SalvageParts["bucketSets"] =>
  deriveAllSets(declared, membersAfterAdmission({ declared, buckets }, tail.state))

const makeRecovery = Effect.fnUntraced(function* (log: OpenedLog, isDryRun: boolean): Recovering<LogRecovery> {
  const { buckets } = log
  const quorum = yield* requireQuorum(log)
  return makeLogRecovery({
    ...log,
    isDryRun,
    bucketSet: QUORUM_SET,
    writeSegment: (address, bytes) =>
      Effect.mapError(
        makeDurable({ buckets, isDryRun }, quorum, { key: segmentKey(address), bytes }),
        (cause) => new RecoveryFailed({ message: cause.message, cause })
      )
  })
})

export const requireQuorum = (log: OpenedLog): Effect.Effect<TopologyBucketSet, CommandFailed> => {
  const set = setsOf(log).get(QUORUM_SET)!
  return hasQuorum(set, log.buckets)
    ? Effect.succeed(set)
    : failed(
        `${set.writes} of the buckets ${set.buckets.join(", ")} must be available, because they are the log's quorum`
      )
}

export const explain = (error: RecoveryError): CommandFailed => {
  if (error._tag === "CommandFailed") return error
  return error._tag === "MetadataError" || error._tag === "CommitLogError" ? explainLog(error) : failed(error.message)
}

/** The command deletes rows, so no agent may append to the log at the same time. */
export const requireNoAgents = Effect.fnUntraced(function* (store: Store) {
  const agents = yield* store.agents
  if (agents.length === 0) return
  const names = agents.map(({ name, host, port }) => `${name} (${host}:${port})`).join(", ")
  return yield* invalid(`stop these agents first: ${names}`)
})
