/** The archive's rows in the table `progress` [pure]. They describe one database, so they are not archived themselves. */
import { type LogState } from "#core/log/state/log-state.ts"
import { type ProgressNote } from "#core/ports/metadata-store.ts"
import { bucketMembersOf } from "#regions/bucket-members.ts"

const PREFIX = "archive/"

export const isArchiveNote = ({ name }: ProgressNote): boolean => name.startsWith(PREFIX)

/** The value is the seq up to which the timeline is in a quorum of buckets. */
export const archivedNoteOf = (timeline: number): string => `${PREFIX}seq/${timeline}`

/** The value is the newest `departureMsOf` after which every member of the quorum had all objects of the timeline. */
export const copiedNoteOf = (timeline: number): string => `${PREFIX}copied/${timeline}`

/** The values count how often the timeline was closed and reopened (reopening.ts). It is closed while they differ. */
export const closedNoteOf = (timeline: number): string => `${PREFIX}closed/${timeline}`
export const reopenedNoteOf = (timeline: number): string => `${PREFIX}reopened/${timeline}`

/** Returns the time at which the last of the leaving buckets left the quorum, or 0 if none is leaving. */
export const departureMsOf = (state: Pick<LogState, "configsOf">): number =>
  Math.max(0, ...Array.from(bucketMembersOf(state).values(), (each) => (each.state === "leaving" ? each.sinceMs : 0)))

/** The values count the loads of a base into this database. A load is unfinished while they differ. */
export const LOADS_BEGUN = `${PREFIX}loads-begun`
export const LOADS_FINISHED = `${PREFIX}loads-finished`

/** The value is the number of completed steps of one load. */
export const loadNoteOf = (load: number, baseKey: string): string => `${PREFIX}load/${load}/${baseKey}`
