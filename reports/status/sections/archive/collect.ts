/**
 * Takes the archive's state from the sequencer's report. The other agents learn of its progress only through the
 * database, so they overstate the lag while they cannot read it.
 */
import { Effect, Schema } from "effect"
import { reportsWith } from "#regions/agent-report.ts"
import { type StatusProblem } from "../../overview/overview.ts"
import { remedy } from "../../overview/remedies.ts"
import { problem, sinceOf } from "../../overview/words.ts"
import { ArchiveStatus } from "#replication/archive/archiver.ts"
import { archiveLimits } from "#replication/archive/limits.ts"
import { type Collector, defineSection } from "../../collector.ts"
import { type ArchiveFields, type ArchiveState, section as view } from "./view.ts"

const ArchiveReport = Schema.Struct({
  archive: Schema.Struct({
    mode: Schema.Literal("on"),
    archivedSeq: Schema.Finite,
    lagMs: Schema.Finite,
    baseLagMs: Schema.Finite,
    repairLagMs: Schema.Finite,
    hasLateChange: Schema.Boolean,
    failure: Schema.NullOr(Schema.String),
    markerFailure: Schema.optionalKey(Schema.String)
  })
})
type ArchiveReport = typeof ArchiveReport.Type

export const makeCollector = (status: ArchiveStatus["Service"]): Collector<ArchiveFields> => ({
  report: (): ArchiveReport => {
    const { archivedSeq, lagMs, hasLateChange } = status.progress
    const lags = {
      lagMs: Math.ceil(lagMs),
      baseLagMs: Math.ceil(status.baseLagMs()),
      repairLagMs: Math.ceil(status.repairLagMs())
    }
    const markerFailure = status.markerFailure()
    const failures = { failure: status.failure() ?? null, ...(markerFailure === undefined ? {} : { markerFailure }) }
    return { archive: { mode: "on", archivedSeq, ...lags, hasLateChange, ...failures } }
  },
  collect: ({ reports, nowMs }) => {
    const all = reportsWith(reports, ArchiveReport).map(({ report }) => report)
    const ofSequencer = all.find(({ sequencer }) => sequencer.isActing)?.archive
    const archive = combine(all, ofSequencer)
    return { archive, problems: [...(ofSequencer ? [] : markerProblemsOf(all)), ...problemsOf(archive, nowMs)] }
  }
})

export const section = defineSection(view, Effect.map(ArchiveStatus, makeCollector))

const combine = (
  all: ReadonlyArray<ArchiveReport>,
  ofSequencer: ArchiveReport["archive"] | undefined
): ArchiveState => {
  const archivedSeq = Math.max(0, ...all.map(({ archive }) => archive.archivedSeq))
  // Only the agent that has responded to a request knows that it has given up waiting. Its view may be outdated.
  const isLate = ({ archive }: ArchiveReport): boolean => archive.hasLateChange && archive.archivedSeq === archivedSeq
  return {
    mode: "on",
    archivedSeq: archivedSeq === 0 ? null : archivedSeq,
    lagMs: ofSequencer?.lagMs ?? null,
    baseLagMs: ofSequencer?.baseLagMs ?? null,
    repairLagMs: ofSequencer?.repairLagMs ?? null,
    hasUnarchivedChange: all.some(isLate),
    failure: ofSequencer?.failure ?? null
  }
}

const FIX = remedy(
  "archive",
  "Run `meridian buckets check --config topology.yaml` in the sequencer's region, and check the policy for `meridian-archive/`."
)

const markerProblemsOf = (all: ReadonlyArray<ArchiveReport>): ReadonlyArray<StatusProblem> => {
  const [failure] = all.flatMap(({ archive }) => archive.markerFailure ?? [])
  if (failure === undefined) return []
  const why = `All writes fail until it can write to one bucket of the set quorum. It reports: ${failure}`
  return [problem("archive", "", "the new sequencer reaches no bucket", FIX, { why })]
}

const problemsOf = (archive: ArchiveState, nowMs: number): ReadonlyArray<StatusProblem> => {
  const { archivedSeq, lagMs, baseLagMs, repairLagMs, hasUnarchivedChange, failure } = archive
  const cause = failure === null ? "" : ` The sequencer reports: ${failure}`
  const late = (text: string, risk: string, forMs: number | null): ReadonlyArray<StatusProblem> => [
    problem("archive", "", text, FIX, { why: risk + cause, since: sinceOf(nowMs, forMs ?? undefined) })
  ]
  const loss =
    archivedSeq === null
      ? "The database may not be rebuildable from the buckets yet."
      : `If the database is lost now, a rebuild is exact only up to row ${archivedSeq}.`
  if (hasUnarchivedChange) return late("a change of topics, configs or access is not archived", loss, lagMs)
  if ((lagMs ?? 0) >= archiveLimits.lagProblemMs) return late("the archive is behind", loss, lagMs)
  if ((baseLagMs ?? 0) >= archiveLimits.baseLagProblemMs)
    return late("the archive's next base is overdue", GROWTH, baseLagMs)
  if ((repairLagMs ?? 0) < archiveLimits.repairLagProblemMs) return []
  return late("a bucket's copy of the archive cannot be updated", UNREPAIRED, repairLagMs)
}

const GROWTH = "The archive keeps deleted inline records and grows, so a rebuild needs more time and memory."
const UNREPAIRED = "A rebuild may need all other buckets, and that bucket may keep deleted inline records."
