/** The producer id under which a partition is fed back [pure]. It is stored at the source, so it must never change. */
import { type LogState } from "#core/log/state/log-state.ts"
import { type PromotionRecord } from "#core/log/features/ownership/topic-ownership.ts"
import { feedIdOf, IDS_PER_TERM } from "../source/source-producer-ids.ts"

/**
 * The id depends on the source's offset at the promotion. A topic that is mirrored again after a rehearsal starts in
 * term 0 again, and the source would still expect the next sequence number of the earlier feed.
 */
export const feedProducerIdOf = (
  { clusterId = "" }: Pick<LogState, "clusterId">,
  { term, sourceOffsets }: PromotionRecord,
  partition: number
): number => feedIdOf({ clusterId, term }, (sourceOffsets[partition] ?? 0) % IDS_PER_TERM)
