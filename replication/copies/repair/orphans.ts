/**
 * Decides whether a segment that no bucket has is an orphan, which was never committed and never will be, or is
 * garbage. Repair counts both as orphans, and stops trying to copy them.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { isPackId } from "#core/log/features/inline/format.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type SegmentAddress } from "#core/ports/segment-store.ts"
import { type SummaryParts } from "#replication/garbage-collection/summaries.ts"
import { previewSweep } from "#replication/garbage-collection/unswept.ts"
import { isProvenOrphan, type ScrubSource } from "#replication/copies/scrub/expectations.ts"
import { repairLimits } from "./limits.ts"
import { isOrphan } from "./repair-plan.ts"

/**
 * What it means that no bucket has a segment. An `uncommitted` segment has no acknowledged records, but is too young to
 * be an orphan. A segment counts as `lost` whenever the log cannot prove otherwise.
 */
export type Absence = "orphan" | "uncommitted" | "lost"

/**
 * Reads the log to its end first, because entries that this agent has not applied yet may refer to the segment. Returns
 * undefined if the database does not respond.
 */
export const judgeAbsence = (
  { state, barrier }: CommitLog["Service"],
  source: ScrubSource,
  address: SegmentAddress
): Effect.Effect<Absence | undefined> =>
  barrier.pipe(
    Effect.flatMap(() =>
      isOrphanInMemory(state, address)
        ? Effect.succeed(true)
        : isProvenOrphan(source, address, isSettled(state, address))
    ),
    Effect.map((isProven) => (isProven ? "orphan" : isUncommitted(state, address) ? "uncommitted" : "lost")),
    Effect.orElseSucceed(() => undefined)
  )

/** Returns false if `previewSweep` fails or is slow, so that it cannot hide the loss of a segment. */
export const checkUnswept = (parts: SummaryParts, address: SegmentAddress): Effect.Effect<boolean> =>
  previewSweep(parts, address).pipe(
    Effect.timeout(repairLimits.repairIndexSearchMs),
    Effect.orElseSucceed(() => false)
  )

/** Packs and the outputs of rewrites are excluded, because the log can depend on them before they are settled. */
const isUncommitted = (state: LogState, address: SegmentAddress): boolean =>
  !isPackId(address.segmentId) && !isOutputId(address.segmentId) && !isSettled(state, address)

/**
 * Whether the segment is already committed or never will be. A rewrite's output is written only after its plan is in
 * the log, so an output that is in no open plan cannot be committed any more. Likewise, a pack is written after its
 * entries, and cannot be committed once those entries are packed.
 */
export const isSettled = (state: LogState, { segmentId, createdAtMs }: SegmentAddress): boolean => {
  const { segments, rewrites, unpacked } = state
  if (isOutputId(segmentId)) {
    return !rewrites.open.some(({ plan }) => plan.outputs.some((output) => output.segmentId === segmentId))
  }
  if (createdAtMs <= segments.forgottenMs) return true
  return isPackId(segmentId) ? createdAtMs < (unpacked.entries[0]?.appendTimeMs ?? Infinity) : segments.has(segmentId)
}

/**
 * Whether the log state alone proves that the segment is an orphan. This scans all runs in memory, which is acceptable
 * because segments that no bucket has are rare.
 */
const isOrphanInMemory = (state: LogState, { segmentId, createdAtMs }: SegmentAddress): boolean => {
  const facts = {
    createdAtMs,
    forgottenMs: state.segments.forgottenMs,
    isRemembered: state.segments.has(segmentId)
  }
  if (!isOrphan({ ...facts, isReferred: false, isAllResident: true })) return false
  const partitions = state.storedTopics().flatMap((topic) => topic.partitions)
  const isAllResident = partitions.every(({ residentOffset, logStartOffset }) => residentOffset <= logStartOffset)
  const isReferred = partitions.some((partition) => {
    for (let index = 0; index < partition.runCount; index++) {
      if (partition.run(index).segment.segmentId === segmentId) return true
    }
    return false
  })
  return isOrphan({ ...facts, isReferred, isAllResident })
}
