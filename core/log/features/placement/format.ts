/**
 * The commands and effects that complete a topic's move to another bucket set [pure]. The start and the progress of a
 * move follow from other effects (topic-moves.ts). Requires format level 5.
 */
import { type Uuid } from "#core/model/uuid.ts"

/** Identifies one state of a move. */
export interface MoveVersion {
  readonly topicId: Uuid
  /** See `TopicMove.changedSeq`. */
  readonly changedSeq: number
}

/** Reports that the old copies of a move have been deleted. It is safe to repeat. */
export interface EndMove extends MoveVersion {
  readonly kind: "end-move"
}

export interface EndMoveResult {
  /** `outdated` means that the move has changed or ended since the sender checked it. */
  readonly result: "ended" | "outdated"
}

export interface MoveEnded extends MoveVersion {
  readonly kind: "move-ended"
}

/** Offsets of a partition that are in the same segments as another topic's old copies, and their byte positions. */
export interface SharedRange {
  readonly topicId: Uuid
  readonly partition: number
  readonly baseOffset: number
  readonly nextOffset: number
  readonly basePosition: number
  readonly nextPosition: number
}

/** Requests that the ranges be rewritten, so that their segments become garbage. It is safe to repeat. */
export interface ListSharedRanges {
  readonly kind: "list-shared-ranges"
  readonly ranges: ReadonlyArray<SharedRange>
}

export interface SharedRangesListed extends Omit<ListSharedRanges, "kind"> {
  readonly kind: "shared-ranges-listed"
}
