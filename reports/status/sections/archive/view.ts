/** Whether the buckets can rebuild the database, and how much a rebuild would lack [pure]. */
import { durationText } from "#core/model/text/formatting.ts"
import { type Content, UNKNOWN } from "../../cell.ts"
import { note, type SectionView } from "../../view.ts"

export interface ArchiveFields {
  readonly archive: ArchiveState
}

export interface ArchiveState {
  /** See `ArchiveMode` in replication/archive/archiver.ts. */
  readonly mode: "on" | "disabled" | "unprotected"
  /** The last archived row. It is null unless the archive is on and is known to have a base. */
  readonly archivedSeq: number | null
  /** The age of the oldest row that the archive lacks. It is null unless the archive is on and the sequencer has reported. */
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

const NEEDS_BACKUPS = "Until then, a lost database can be restored only from a backup."

const ADVICE: Readonly<Record<string, ReadonlyArray<string>>> = {
  disabled: ["off, because archive.enable is false", `Remove that setting to turn it on. ${NEEDS_BACKUPS}`],
  unprotected: [
    "off, because anyone who can read the only bucket could read the users and ACLs in it",
    `Set security.peers.secret, or add a bucket. ${NEEDS_BACKUPS}`
  ]
}

export const section: SectionView<ArchiveFields> = {
  title: "Archive",
  position: 115,
  view: ({ archive, problems }) => {
    const { mode, failure } = archive
    if (mode !== "on") return [note(LABEL, ...(ADVICE[mode] ?? [mode]))]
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
