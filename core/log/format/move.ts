/**
 * The command and the effect that end a topic's move to another bucket set [pure]. The start and the progress of a move
 * follow from other effects (state/topic-moves.ts). Requires format level 5.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { number, record, uuid } from "./field.ts"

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

export const moveVersionField = record<MoveVersion>({
  topicId: uuid("moved topic"),
  changedSeq: number("seq of a move")
})
