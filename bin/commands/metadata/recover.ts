/**
 * `meridian metadata recover` reports which acknowledged rows a database has lost, restores their records, and allows
 * agents to start again.
 *
 * This file only orders the steps, which are in replication/recovery: inspection.ts, refill.ts and replay.ts.
 *
 * Without `--accept` the command is a dry run, which reads every segment and changes nothing. With `--accept` it
 * commits the segments that the log lacks. Their records may get different offsets than they had before. Other lost
 * changes, such as configs and committed offsets, stay lost. The command discards records only if `--accept-gaps` is
 * given too. It can be stopped at any moment and run again.
 */
import { needsMigration } from "#core/log/migrate/migration.ts"
import { Effect } from "effect"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { acceptLoss, isOpen, openLoss, readLosses } from "#core/log/tail/log-history.ts"
import {
  cutAfter,
  endsWithRecovery,
  type LogRecovery,
  RecoveryFailed,
  makeLogRecovery
} from "#core/log/upkeep/log-recovery.ts"
import { QUORUM_SET } from "#core/model/topic-placement.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ArchiveError } from "#replication/archive/archive-buckets.ts"
import { hasOpenTransactions } from "#replication/mirror/promotion/open-transactions.ts"
import { type Succession } from "#replication/recovery/succession.ts"
import { resetCollection } from "#replication/garbage-collection/schedule.ts"
import { type BackupFacts, findBackupFacts, noteFork } from "#replication/recovery/backup-facts.ts"
import {
  inspect,
  type Inspection,
  type InspectionFlags,
  type InspectionSources,
  isComplete,
  type ReplayPlan
} from "#replication/recovery/inspection.ts"
import { deleteLostLists, relistLiveGarbage } from "#replication/recovery/list-repair.ts"
import { parseTopicNames, type TopicNames } from "#replication/recovery/recovered-topics.ts"
import { refillAll, restorePins } from "#replication/recovery/refill.ts"
import { type ReplayError, replaySegments } from "#replication/recovery/replay.ts"
import {
  admissionText,
  admitRegions,
  findRecoverySets,
  type RecoverySets
} from "#replication/recovery/recovery-sets.ts"
import { makeDurable } from "#replication/recovery/segment-loader.ts"
import { protectShareStarts } from "#replication/recovery/share-starts.ts"
import { findUnusedTopicNames, namesWithoutTopic } from "#replication/recovery/unused-topic-names.ts"
import { adoptRestoreGuards } from "#replication/copies/scrub/restore-guard.ts"
import { shellWord } from "#core/model/text/user-text.ts"
import { type CommandFailed, failed, invalid } from "../../process/command-failed.ts"
import { explainLog, openLog, readOn, SHARD } from "../shared/offline-log.ts"
import { type TopologySource } from "../../process/topology-source.ts"

export interface RecoverFlags extends InspectionFlags {
  readonly config: TopologySource
  readonly accept: boolean
  /** The values of `--topic-name`, in the form `ID=NAME`. */
  readonly topicName?: ReadonlyArray<string>
}

type Store = MetadataStore["Service"]

export type Report = (text: string) => Effect.Effect<void>

export interface OpenedCluster extends InspectionSources {
  readonly region: string
  /** Overrides the number of runs in an index page, for the simulation. */
  readonly pageRuns?: number
  /** Without it, the recovery leaves the archive alone. */
  readonly succession?: Succession
  /** Runs before the recovery appends its first row, once no agent can start. */
  readonly stopOtherAgents?: Effect.Effect<void, RecoveryError> | undefined
}

type RecoverParts = OpenedCluster & RecoverySets

export const recoverOpened = (
  cluster: OpenedCluster,
  flags: RecoverFlags,
  report: Report
): Effect.Effect<void, CommandFailed> => Effect.mapError(inspectAndRecover(cluster, flags, report), explain)

export type RecoveryError = CommandFailed | ReplayError | ArchiveError

export type Recovering<A = void> = Effect.fn.Return<A, RecoveryError>

const inspectAndRecover = Effect.fnUntraced(function* (
  cluster: OpenedCluster,
  flags: RecoverFlags,
  report: Report
): Recovering {
  const parts = { ...cluster, ...(yield* findRecoverySets(cluster, cluster.log.tail.state)) }
  if (yield* isComplete(parts, flags)) return yield* acceptComplete(parts, flags, report)
  const topicNames = parseTopicNames(flags.topicName ?? [], parts.log.tail.state)
  if (typeof topicNames === "string") return yield* invalid(topicNames)
  const inspection = yield* inspect({ ...parts, topicNames, report }, flags)
  const { replay, hasGaps, isLost } = inspection
  const { acceptsGaps } = replay
  const isStopped = flags.accept && !acceptsGaps && (hasGaps || (yield* findGapsAhead(parts, flags, replay)))
  if (flags.accept && !isStopped) return yield* accept(parts, inspection)
  const needsConsent = (yield* dryRun(parts, inspection)) || hasGaps || isStopped
  const isBlocked = isStopped && isOpen(yield* readLosses(parts.store, SHARD))
  const outcome = isBlocked
    ? "the log is unchanged, and agents cannot start until a recovery finishes"
    : "nothing was changed"
  yield* report(`${outcome}: ${nextStepText(flags, needsConsent || acceptsGaps)}`)
  if (needsConsent && !acceptsGaps) {
    const backup = replay.followsArchive === true ? "" : " restore a newer backup,"
    return yield* failed(
      `the report above lists records that may be repeated or misplaced, or may not come back: make valid copies available,${backup} or add --accept-gaps`
    )
  }
  const state = flags.command === "rebuild" ? "the rebuild has not finished" : "acknowledged rows are lost"
  if (isLost) return yield* failed(`${state}. Agents cannot start until you run this command with --accept`)
})

const STOPPED_CLEANLY = "the agents have stopped cleanly at that row, so nothing is lost\n"

/** A complete log needs no search of the segments, and keeps its open transactions and reverse feeds. */
const acceptComplete = Effect.fnUntraced(function* (
  parts: RecoverParts,
  flags: RecoverFlags,
  report: Report
): Recovering {
  yield* report(STOPPED_CLEANLY + admissionText(parts.admitted))
  if (!flags.accept) return yield* report(`nothing was changed: ${nextStepText(flags, false)}`)
  const { closedAtMs } = parts.archiveEnd!
  yield* continueLog({ ...parts, blindSpots: [], report, closedAtMs }, () => Effect.succeed(""))
})

/**
 * Returns whether a silent dry run finds a gap. The replay notices that a transaction or a promoted topic lacks records
 * only after it has aborted or refused some of their batches. It would be too late to stop there, and the next invocation
 * would no longer see the gap. The replay stops in time for all other gaps, which saves reading the segments twice.
 */
const findGapsAhead = Effect.fnUntraced(function* (
  parts: RecoverParts,
  flags: RecoverFlags,
  { store, state, hasPacks, topicNames, report }: ReplayPlan
): Recovering<boolean> {
  const mayHaveMarkers = hasPacks || (endsWithRecovery(state) && state.storedTopics().some(hasOpenTransactions))
  if (!mayHaveMarkers && !state.storedTopics().some(isMirrored)) return false
  yield* requireNoAgents(store)
  yield* report("reading the segments once to check that transactions and mirror topics are complete\n")
  const copy = { ...parts, log: yield* openLog(store, "up to a hole") }
  const inspection = yield* inspect({ ...copy, topicNames, report: () => Effect.void }, flags)
  if (!(yield* dryRun(copy, inspection))) return false
  // Agents must not start, as after a replay that has stopped at a gap.
  yield* Effect.andThen(requireNoAgents(store), openLoss(store, SHARD))
  return true
})

/**
 * Returns whether the dry run found a gap. The dry run applies changes to the in-memory log state but not to the
 * database, so that state must not be used afterwards.
 */
const dryRun = Effect.fnUntraced(function* (
  parts: RecoverParts,
  { replay, surveyed }: Inspection
): Recovering<boolean> {
  const recovery = makeRecovery(parts, true)
  const facts = yield* findBackupFacts(replay, true)
  if (needsMigration(replay.state)) yield* recovery.begin
  yield* admitRegions({ ...parts, ...replay, recovery, isDryRun: true })
  yield* restorePins({ ...replay, recovery }, surveyed.known, true)
  if (replay.state.timeMs <= replay.collectedUntilMs) yield* recovery.noteGaps
  const ledger = yield* replaySegments({ ...replay, ...facts, recovery, isDryRun: true })
  yield* replay.report(ledger.summary(true))
  yield* requireAllUsed(namesWithoutTopic(replay))
  return ledger.hasGaps
})

const accept = Effect.fnUntraced(function* (parts: RecoverParts, { replay, surveyed }: Inspection): Recovering {
  const { store, state } = replay
  const isOld = state.timeMs <= replay.collectedUntilMs
  yield* requireNoAgents(store)
  yield* requireAllUsed(yield* findUnusedTopicNames(replay, surveyed.known))
  yield* continueLog(
    { ...replay, ...parts },
    Effect.fnUntraced(function* (recovery, facts) {
      yield* protectShareStarts({ ...parts, ...replay, recovery }, "before")
      if (isOld) yield* recovery.noteGaps
      yield* refillAll({ ...replay, recovery }, { losses: surveyed.known, isOld })
      const ledger = yield* replaySegments({ ...replay, ...facts, recovery, isDryRun: false })
      yield* protectShareStarts({ ...parts, ...replay, recovery }, "after")
      return ledger.summary(false)
    })
  )
})

/** Takes the log over, has its lost records restored, and lets agents start. `restore` returns its summary. */
const continueLog = Effect.fnUntraced(function* (
  parts: RecoverParts & Pick<ReplayPlan, "blindSpots" | "report"> & { readonly closedAtMs?: number | undefined },
  restore: (recovery: LogRecovery, facts: BackupFacts) => Effect.Effect<string, RecoveryError>
): Recovering {
  const { store, buckets, succession, report } = parts
  const { tail } = parts.log
  const { state } = tail
  // An agent may have started while the segments were being read.
  yield* requireNoAgents(store)
  // This marks the recovery as unfinished in the database. Agents cannot start until it finishes, even if the command
  // is interrupted.
  const open = yield* openLoss(store, SHARD)
  yield* parts.stopOtherAgents ?? Effect.void
  yield* readOn(tail)
  const logEndMs = state.timeMs
  yield* discardAfterEnd(parts, tail)
  const recovery = makeRecovery(parts, false)
  const facts = yield* findBackupFacts({ store, state }, false)
  yield* recovery.begin
  yield* admitRegions({ ...parts, state, recovery, isDryRun: false })
  yield* succession?.begin(state, recovery) ?? Effect.void
  const summary = yield* restore(recovery, facts)
  yield* recovery.checkpoint
  // A resumed recovery no longer knows when the original log ended, so it checks all garbage.
  const relist = relistLiveGarbage({ ...parts, state }, recovery.isResumed ? 0 : logEndMs)
  yield* Effect.catchTag(relist, "IndexUnreadable", (error) =>
    report(`could not check whether segments that are listed as garbage are live again: ${error.message}\n`)
  )
  yield* report(summary)
  yield* adoptRestoreGuards(store, buckets)
  yield* noteFork(store, state, open.found)
  yield* succession?.finish({ store, state, closedAtMs: parts.closedAtMs }) ?? Effect.void
  yield* acceptLoss(store, SHARD, open)
  yield* report("agents can start now\n")
})

/** Deletes everything in the database that belongs to rows after the end of the log. */
export const discardAfterEnd = Effect.fnUntraced(function* (
  { store, bucketSets, report }: Pick<ReplayPlan, "store" | "bucketSets" | "report">,
  tail: LogTail
): Recovering {
  yield* resetCollection({ store, shard: SHARD })
  yield* deleteLostLists({ store, state: tail.state, bucketSets })
  const deleted = yield* cutAfter(store, tail)
  if (deleted > 0) yield* report(`${deleted} rows after the hole were deleted\n`)
})

const makeRecovery = (parts: RecoverParts, isDryRun: boolean): LogRecovery =>
  makeLogRecovery({
    ...parts,
    tail: parts.log.tail,
    isDryRun,
    bucketSet: QUORUM_SET,
    writeSegment: (address, bytes) =>
      Effect.mapError(
        makeDurable({ ...parts, isDryRun }, { address, bytes, validBuckets: [] }),
        (cause) => new RecoveryFailed({ message: cause.message, cause })
      )
  })

export const explain = (error: RecoveryError): CommandFailed => {
  if (error._tag === "CommandFailed") return error
  return error._tag === "MetadataError" || error._tag === "CommitLogError" ? explainLog(error) : failed(error.message)
}

const nextStepText = (flags: RecoverFlags, needsConsent: boolean): string =>
  `\`${commandText(flags, needsConsent)}\` ${flags.command === "rebuild" ? "rebuilds the database" : "recovers the log"}\n`

const commandText = (
  { command = "recover", config, searchAgain, withoutArchive, topicName = [] }: RecoverFlags,
  needsConsent: boolean
): string =>
  [
    `meridian metadata ${command}`,
    ...(config === undefined ? [] : [`--config ${shellWord(config)}`]),
    ...topicName.map((value) => `--topic-name ${value}`),
    ...(searchAgain === true ? ["--search-again"] : []),
    ...(withoutArchive === true ? ["--without-archive"] : []),
    needsConsent ? "--accept --accept-gaps" : "--accept"
  ].join(" ")

const requireAllUsed = (unused: TopicNames): Effect.Effect<void, CommandFailed> => {
  if (unused.size === 0) return Effect.void
  const flags = Array.from(unused, ([topicId, name]) => `--topic-name ${topicId}=${name}`).join(", ")
  return Effect.fail(
    invalid(`${flags}: no segment has records of this topic id. Use an id that the dry run prints, or remove the flag`)
  )
}

/** The recovery deletes rows, so no agent may append to the log at the same time. */
export const requireNoAgents = Effect.fnUntraced(function* (store: Store) {
  const agents = yield* store.agents
  if (agents.length === 0) return
  const names = agents.map(({ name, host, port }) => `${name} (${host}:${port})`).join(", ")
  return yield* invalid(`stop these agents first: ${names}`)
})
