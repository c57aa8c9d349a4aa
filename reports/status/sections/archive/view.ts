/** Whether the buckets can rebuild the database, and how much a rebuild would lack [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { type Content, UNKNOWN } from "../../cell.ts"
import { note, type SectionView } from "../../view.ts"

export interface ArchiveFields {
  readonly archive: ArchiveState
}

export interface ArchiveState {
  /** Scripts read this field. */
  readonly mode: "on"
  /** The last archived row. It is null unless the archive is known to have a base. */
  readonly archivedSeq: number | null
  /** The age of the oldest row that the archive lacks. It is null until the sequencer has reported. */
  readonly lagMs: number | null
  /** The time for which the newest base has lacked rows. It is null in the same cases. */
  readonly baseLagMs: number | null
  /** The time for which copies or deletions have failed in some bucket. It is null in the same cases. */
  readonly repairLagMs: number | null
  /** Whether a change of topics, configs, owners or access has been made, and has not reached the archive in time. */
  readonly hasUnarchivedChange: boolean
  /** The reason why the sequencer's last attempt to update the archive has failed. */
  readonly failure: string | null
}

const LABEL = "archive"

export const section: SectionView<ArchiveFields> = {
  title: "Archive",
  position: 115,
  view: ({ archive, problems }) => {
    const { failure } = archive
    // A problem already includes the failure.
    const isReported = problems.some(({ kind }) => kind === "archive")
    const failed =
      failure === null || isReported
        ? []
        : [{ text: `the last attempt has failed: ${failure}`, tone: "warning" } as const]
    return [note(LABEL, lagOf(archive), ...failed)]
  }
}

const lagOf = ({ archivedSeq, lagMs, hasUnarchivedChange }: ArchiveState): Content => {
  if (lagMs === null) return { ...UNKNOWN, text: "the lag is unknown, because the sequencer has not reported it" }
  if (archivedSeq === null)
    return { text: "not usable until the sequencer has found or written a base", tone: "warning" }
  const lag = lagMs === 0 ? "up to date" : `${durationText(lagMs)} behind`
  return hasUnarchivedChange ? { text: `${lag}, and lacks a change`, tone: "warning" } : lag
}
