/**
 * Compares a log with the listings of the buckets, reports what the log lacks, and plans the replay. It changes nothing.
 *
 * The log ends where the archive does, or else where a backup does. The files of this folder call both points the
 * *backup*, and call the rows after it the *lost log*.
 */
import { Effect } from "effect"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { isOpen, type LogLosses, readLosses } from "#core/log/tail/log-history.ts"
import { type LogTail } from "#core/log/tail/log-tail.ts"
import { endsWithRecovery, RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { readRestoreGuards } from "../copies/scrub/restore-guard.ts"
import { type BackupFacts, findBackupFacts, findFork } from "./backup-facts.ts"
import { ALL_GAP_KINDS, readGaps } from "./gap-notes.ts"
import { countInlineCommits } from "./inline-commits.ts"
import {
  blindSpotsText,
  EARLIER_OFFSETS,
  laterDatabaseText,
  listedText,
  lossesText,
  NOTHING_MISSING,
  UNKNOWN_REGIONS,
  unknownText
} from "./inspection-text.ts"
import { exactUntilText } from "./ledger.ts"
import { recoveryLimits } from "./limits.ts"
import { findMovedRecords } from "./moved-records.ts"
import { admissionText, type RecoverySets, type SetSources } from "./recovery-sets.ts"
import { type ReplayParts } from "./replay.ts"
import { type Checking } from "./segment-loader.ts"
import { isLossy, type Losses, survey } from "./survey.ts"
import { committableRange, countSegments, type TimeRange } from "./unknown-segments.ts"
import { findAbsences, type Visibility, visibilityOf } from "./witnesses.ts"

export interface InspectionFlags {
  /** The default is `recover`. */
  readonly command?: "recover" | "rebuild"
  readonly withoutArchive?: boolean
  readonly acceptGaps?: boolean
  /** Also searches the time ranges about which earlier recoveries have only warned. */
  readonly searchAgain?: boolean
}

export interface InspectionSources extends SetSources, Pick<ReplayParts, "entropy"> {
  /** `hole` describes missing rows that are followed by later rows. */
  readonly log: { readonly tail: LogTail; readonly hole: string | undefined }
  readonly freeDelayMs: number
  /** Set if the log has all readable rows of an archive. With `hasGap`, the archive has later rows too. */
  readonly archiveEnd?: {
    readonly seq: number
    readonly timeMs: number
    readonly closedAtMs: number | undefined
    readonly hasGap: boolean
  }
}

interface InspectionParts extends InspectionSources, RecoverySets, Pick<ReplayParts, "topicNames" | "report"> {}

export type ReplayPlan = Omit<ReplayParts, "recovery" | "isDryRun" | keyof BackupFacts>

export interface Inspection {
  readonly replay: ReplayPlan
  readonly surveyed: Losses
  /** Whether gaps are known before the replay. */
  readonly hasGaps: boolean
  /** Whether the database itself shows that rows are lost. */
  readonly isLost: boolean
}

/** Returns whether the log ends where the last agent has closed the archive, and no agent has written a segment since. */
export const isComplete = Effect.fnUntraced(function* (
  { store, log, buckets, archiveEnd }: InspectionSources,
  { command, searchAgain }: InspectionFlags
): Checking<boolean> {
  const { state } = log.tail
  if (archiveEnd?.closedAtMs === undefined || archiveEnd.hasGap) return false
  // The operator may have stopped the agents in order to fill the gaps of an earlier recovery.
  const searched = searchAgain === true ? ALL_GAP_KINDS : command === "rebuild" ? [] : (["gap"] as const)
  if ((yield* readGaps(store, state.shard, searched)).length > 0) return false
  // A resumed recovery has appended its own rows, and may have archived them too.
  const { backupSeq } = yield* findBackupFacts({ store, state }, true)
  if (backupSeq !== archiveEnd.seq && state.seq !== archiveEnd.seq) return false
  const { lastMs, lastPackMs } = yield* countSegments(buckets, state)
  return Math.max(lastMs, lastPackMs) <= archiveEnd.closedAtMs
})

export const inspect = Effect.fnUntraced(function* (
  given: InspectionParts,
  flags: InspectionFlags
): Checking<Inspection> {
  const parts = { ...given, state: given.log.tail.state, followsArchive: given.archiveEnd !== undefined }
  const { store, state, buckets, archiveEnd, followsArchive, report } = parts
  const losses = yield* readLosses(store, state.shard)
  const isLost = yield* reportLogEnd(parts, flags, losses)
  const nowMs = yield* store.now
  const earlierGaps = yield* readGaps(store, state.shard, ALL_GAP_KINDS)
  const { backupSeq, backupLevel, committableFromMs } = yield* findBackupFacts(parts, true)
  const { visibility, hasMovedRecords } = yield* findVisibility({ ...parts, committableFromMs }, earlierGaps, nowMs)
  yield* report(admissionText(parts.admitted))
  const { later } = yield* readRestoreGuards(store, buckets)
  // The report has already compared the database with the archive, which is the better evidence.
  if (later !== undefined && !followsArchive) yield* report(laterDatabaseText(later.atMs))
  const counts = yield* countLacking(parts, flags)
  // Garbage collection waits for the archive, so it has deleted nothing because of a later row. It does not wait for
  // an exposed archive, if version 0.4.0 has turned it off for the first user and could not delete it.
  const isAwaited = archiveEnd?.hasGap === false && !state.archive.isExposed
  const collectedUntilMs = isAwaited ? 0 : nowMs - parts.freeDelayMs
  const fork = yield* findFork(store, state, losses, backupLevel)
  const { visibleSets: bucketSets, lostSets } = visibility
  const surveyed = yield* survey({ ...parts, bucketSets, lostSets, collectedUntilMs, backupSeq, fork })
  yield* report(lossesText(surveyed, state, exactUntilText(parts)))
  const mayMixHistories =
    fork.mayBeEarlier && surveyed.known.some(({ unreadable }) => unreadable.some(({ why }) => why === "stranded"))
  if (mayMixHistories) yield* report(EARLIER_OFFSETS)
  // The lost rows may have done nothing but end transactions.
  const mayLackMarkers = counts.lastPackMs > state.timeMs && state.transactions.openValues().length > 0
  const isBehind =
    isLost ||
    later !== undefined ||
    mayLackMarkers ||
    hasMovedRecords ||
    // All later segments may be in the missing bucket.
    (visibility.lacksBucket && !endsWithRecovery(state)) ||
    counts.mayLackRecords ||
    counts.unknown + surveyed.known.length + surveyed.added.length > 0
  const notedGaps = flags.searchAgain === true ? earlierGaps : yield* readGaps(store, state.shard, ["gap"])
  if (!isBehind && notedGaps.length === 0 && flags.command !== "rebuild") yield* report(NOTHING_MISSING)
  if (isBehind) yield* report(blindSpotsText(visibility, exactUntilText(parts)))
  const isForgone = isBehind && hasForgoneArchive(parts, flags, backupLevel)
  if (isForgone) yield* report(UNKNOWN_REGIONS)
  const mayLackPins = isForgone || (isBehind && hasArchiveStalled(parts, counts))
  const unseen = isBehind ? visibility : { ...visibility, blindSpots: [], unsearched: undefined }
  const hasGaps =
    isLossy(surveyed) || unseen.blindSpots.length > 0 || mayMixHistories || (mayLackPins && lostSets.size > 0)
  const replay = {
    ...parts,
    ...unseen,
    acceptsGaps: flags.acceptGaps === true,
    notedGaps,
    hasEarlierGaps: earlierGaps.length > 0,
    collectedUntilMs,
    listsAllDurable: visibility.seesAllQuorums && state.timeMs > collectedUntilMs,
    total: counts.unknown + counts.inlineCommits,
    hasPacks: counts.pack > 0,
    archivedUntilMs: archiveEnd?.timeMs
  }
  return { replay, surveyed, hasGaps, isLost }
})

/**
 * Returns whether the recovery lacks an archive that the cluster could have had. Only the archive shows the pins after a
 * backup, so a lost region then needs consent. An older backup gets only a warning.
 */
const hasForgoneArchive = ({ archiveEnd }: InspectionSources, flags: InspectionFlags, backupLevel: number): boolean =>
  archiveEnd === undefined && (flags.withoutArchive === true || backupLevel >= FEATURE_LEVELS.archive)

/** A pin may have been in use for as long as the cluster kept writing after the end of its archive. */
const hasArchiveStalled = (
  { archiveEnd }: InspectionSources,
  { lastMs, lastPackMs }: Readonly<Record<"lastMs" | "lastPackMs", number>>
): boolean =>
  archiveEnd !== undefined && Math.max(lastMs, lastPackMs) > archiveEnd.timeMs + recoveryLimits.archiveLagMsMax

/** Fails if too few buckets are available. The records that only a move's outputs may have count as blind spots. */
const findVisibility = Effect.fnUntraced(function* (
  parts: InspectionParts & Pick<ReplayParts, "state" | "committableFromMs"> & { readonly followsArchive: boolean },
  earlierGaps: ReadonlyArray<TimeRange>,
  nowMs: number
): Checking<{ readonly visibility: Visibility; readonly hasMovedRecords: boolean }> {
  const { fromMs } = committableRange(parts.state)
  // The open transactions of a resumed recovery may have lost batches in any bucket that was recreated after the backup.
  const absences = yield* findAbsences(parts.buckets, parts.committableFromMs)
  const visibility = visibilityOf(parts, absences, { fromMs, nowMs })
  if (visibility.problem !== undefined) return yield* new RecoveryFailed({ message: visibility.problem })
  const moved = visibility.lostSets.size === 0 ? [] : yield* findMovedRecords(parts, earlierGaps)
  const ahead = visibility.blindSpots.filter(({ untilMs }) => untilMs >= Math.min(fromMs, nowMs))
  const blindSpots = [...moved.map((text) => ({ untilMs: nowMs, text })), ...ahead]
  return { visibility: { ...visibility, blindSpots }, hasMovedRecords: moved.length > 0 }
})

/** Returns whether the database itself shows that rows are lost. */
const reportLogEnd = Effect.fnUntraced(function* (
  { log: { tail, hole }, archiveEnd, report }: InspectionParts,
  { command }: InspectionFlags,
  losses: LogLosses
): Checking<boolean> {
  const openLossText = isOpen(losses) ? ", but agents have seen later rows, or a recovery has not finished" : ""
  // The report starts with the end of the archive. A log that comes from there has nothing to add.
  const isFromArchive = command === "rebuild" || tail.state.seq === archiveEnd?.seq
  if (!isFromArchive) yield* report(`the log ends at row ${tail.state.seq}${openLossText}\n`)
  if (hole !== undefined)
    yield* report(`${hole}; the rows after the hole cannot be applied, and the recovery deletes them\n`)
  return isOpen(losses) || hole !== undefined
})

/** Counts and reports the segments and the inline commits that the log lacks. */
const countLacking = Effect.fnUntraced(function* ({ buckets, log, report }: InspectionParts, flags: InspectionFlags) {
  const { state } = log.tail
  const counts = yield* countSegments(buckets, state)
  if (flags.command !== "rebuild") yield* report(listedText(counts, state))
  yield* report(unknownText(counts, state))
  const { count, mayBeMore } =
    counts.pack === 0 ? { count: 0, mayBeMore: false } : yield* countInlineCommits(buckets, state)
  if (count > 0)
    yield* report(`the packs hold ${count} inline commits that the log does not know; each counts as a segment below\n`)
  return { ...counts, inlineCommits: count, mayLackRecords: count > 0 || mayBeMore }
})
