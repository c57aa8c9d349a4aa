/**
 * Records the gaps that a recovery leaves in mirror topics as abandoned offsets. The source may have the last copy of their
 * records, so the mirror's status must report them, and a promotion must not hide them (mirror/ownership/abandoned-copies.ts).
 *
 * A gap is recorded before it is made, so a crash cannot hide it. If the recovery is then repeated with a bucket that has
 * the records, the range contains intact records, which is why it is marked as joined.
 */
import { Effect } from "effect"
import { chunksOf } from "effect/Array"
import { isMirrored } from "#core/log/features/ownership/topic-ownership.ts"
import { NO_REGION } from "#core/log/features/risks/segment-risks.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { type LogRecovery, type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"
import { bucketLimits } from "../buckets/limits.ts"
import { abandonmentOfGaps, type Gap } from "../buckets/lost-offsets.ts"

interface GapParts {
  readonly state: LogState
  readonly recovery: LogRecovery
  readonly report: (text: string) => Effect.Effect<void>
}

const UNRECORDED =
  "warning: the commit log cannot record a gap of a mirror topic, so `meridian mirror status` will not report it: save this report\n"

export const noteMirrorGaps = Effect.fnUntraced(function* (
  { state, recovery, report }: GapParts,
  gaps: ReadonlyArray<Gap>
): Effect.fn.Return<void, RecoveryFailed> {
  const isDue = (gap: Gap): boolean => isMirrored(gap.partition.topic) && !isRecorded(state, gap)
  for (const some of chunksOf(gaps.filter(isDue), bucketLimits.lostRangesMax)) {
    const abandonment = abandonmentOfGaps(some, { region: NO_REGION, abandonedAtMs: state.timeMs, isJoined: true })
    if (!(yield* recovery.abandon(abandonment))) yield* report(UNRECORDED)
  }
})

const isRecorded = ({ abandoned }: LogState, gap: Gap): boolean =>
  abandoned
    .rangesIn(gap.partition, gap)
    .some(({ baseOffset, nextOffset }) => baseOffset === gap.baseOffset && nextOffset === gap.nextOffset)
