/**
 * Decides in which direction the start offset of one share partition is copied [pure].
 *
 * All jobs below a start offset are finished, so the higher of the two offsets normally applies to both clusters. The
 * offsets of the last comparison (group-note.ts) reveal the two exceptions below. A change at the source counts only if it is
 * not a delayed write of the mirror (offsets/sent-offsets.ts).
 *
 * - An offset has decreased, and the other one has not changed. An operator has reset it, so the lower one applies.
 * - There was no comparison, and the group has run here. The source may have taken its offset from
 *   `share.auto.offset.reset=latest`, so a higher offset there proves nothing. An offset in this cluster never comes from
 *   that config (core/groups/shares/start-offsets.ts).
 *
 * Writing a start offset drops the finished ranges above it, so an offset is never written over an equivalent one.
 */
import { type GroupSync } from "../status/mirror-report.ts"

/** Each offset is in the numbering of its own cluster. `there` is undefined if the source has deleted the offset. */
export interface NotedOffsets {
  readonly here: number
  readonly there: number | undefined
}

export interface LocalStart {
  readonly offset: number
  /** The source's offset for it, rounded down. It is not final while the source lacks some of the records below it. */
  readonly translated: number
  readonly isFinal: boolean
  /** The offset after the last finished one. */
  readonly finishedEnd: number
}

export interface SourceStart {
  readonly offset: number
  /** This cluster's offset for it, rounded down. It may exceed `sharedEnd`. */
  readonly translated: number
  /** Whether this cluster owns the topic, and a deletion of records at the source may have raised the offset. */
  readonly mayBeTruncated: boolean
  /** Whether the mirror itself may have written the offset. */
  readonly isSent: boolean
}

export interface Comparison {
  readonly here: LocalStart | undefined
  /** `unset` means that the source lists the partition with the offset -1. */
  readonly there: SourceStart | "unset" | "absent"
  /** Whether the source may have unfinished jobs below this cluster's log start offset. */
  readonly hasOlderJobs: boolean
  readonly noted: NotedOffsets | undefined
  readonly logStartOffset: number
  readonly sharedEnd: number
  readonly hasRunHere: boolean
  readonly isTopicReadThere: boolean
}

export interface Pending extends Pick<GroupSync, "state"> {
  readonly why: string
}

export interface Decision {
  /** The start offset to set in this cluster. */
  readonly copy?: number
  /** The start offset to set at the source. */
  readonly feed?: number
  /** Whether `feed` undoes a delayed write of the mirror. */
  readonly isCorrection?: boolean
  /** What to note once that has succeeded. */
  readonly noted: NotedOffsets | undefined
  /** Why this cluster, or the source, is still behind afterwards. */
  readonly behindHere?: string | undefined
  readonly behindThere?: string | undefined
  /** Why the group may skip jobs if it changes clusters. */
  readonly risk?: string
}

const OLDER_JOBS = "the source has unfinished jobs that this cluster lacks: finish them at the source"
const UNRELATED =
  "the group started in each cluster independently, and is further ahead at the source: let it catch up here, or reset it to the same offset in both clusters"
const TRUNCATED = "the source has deleted jobs that are unfinished in this cluster: finish them here"
const DELETED = "the source no longer has its start offset: delete the group here if it is obsolete"

export const decideOffsets = (comparison: Comparison): Decision => {
  const { here, there, noted, hasRunHere } = comparison
  if (comparison.hasOlderJobs) {
    const first = typeof there === "string" ? { copy: comparison.logStartOffset } : copying(comparison, there)
    return { ...(here === undefined && first), noted: undefined, risk: OLDER_JOBS }
  }
  if (typeof there === "string") return decideWithoutSource(comparison)
  if (here === undefined) return copying(comparison, there)
  if (there.isSent && there.offset !== noted?.there && there.offset !== here.translated)
    return { ...feeding(here), isCorrection: true }
  const isAheadThere = there.translated > here.offset && there.offset > here.translated
  const isAheadHere = here.translated > there.offset
  if (isAheadThere && there.mayBeTruncated && there.translated > comparison.logStartOffset)
    return { noted: undefined, risk: TRUNCATED }
  if (noted?.there === undefined) {
    if (!hasRunHere && (isAheadHere || isAheadThere)) return copying(comparison, there)
    if (isAheadThere) return { noted, risk: UNRELATED }
  } else {
    const isResetThere = there.offset < noted.there && here.offset === noted.here
    if (isResetThere && there.translated < here.offset) return copying(comparison, there)
    const isResetHere = here.offset < noted.here && there.offset === noted.there
    if (isResetHere && here.translated < there.offset) return feeding(here)
  }
  if (isAheadHere) return feeding(here)
  const unchanged = { noted: { here: here.offset, there: there.offset }, behindThere: feeding(here).behindThere }
  if (!isAheadThere) return unchanged
  const raised = copying(comparison, there)
  if (raised.copy > here.offset && raised.copy >= here.finishedEnd) return raised
  return { ...unchanged, behindHere: raised.behindHere ?? "a copy would deliver jobs again that were finished here" }
}

const decideWithoutSource = (comparison: Comparison): Decision => {
  const { here, there, noted, logStartOffset, hasRunHere, isTopicReadThere } = comparison
  // Kafka does not reveal where a group started until a job is acknowledged, so any record may be an unfinished job.
  if (here === undefined) return { copy: logStartOffset, noted: undefined }
  if (there === "unset" && noted?.there !== undefined) {
    const why = "the source does not report its start offset at the moment"
    return { noted, behindHere: why, behindThere: why }
  }
  if (noted?.here === here.offset) return { noted: { ...noted, there: undefined }, risk: DELETED }
  return isTopicReadThere && !hasRunHere ? { noted } : feeding(here)
}

const copying = ({ sharedEnd }: Comparison, there: SourceStart): Decision & { readonly copy: number } => {
  const copy = Math.min(there.translated, sharedEnd)
  const behindHere = copy < there.translated ? `start offset ${there.offset} is not copied yet` : undefined
  return { copy, noted: { here: copy, there: there.offset }, behindHere }
}

const feeding = ({ offset, translated, isFinal }: LocalStart): Decision => ({
  feed: translated,
  noted: { here: offset, there: translated },
  behindThere: isFinal ? undefined : `start offset ${offset} waits for the reverse feed of its records`
})
