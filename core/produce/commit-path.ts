/** The two steps by which a lane makes a sealed segment durable: it writes the segment, and then commits it. */
import { Context, type Effect } from "effect"
import { type PendingQuorum, type SegmentCommits } from "#core/log/segment-commits.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import {
  type QuorumNotReached,
  type SegmentAddress,
  type SegmentWritten,
  type WriteOptions
} from "#core/ports/segment-store.ts"

export interface ReadyToCommit extends SegmentWritten {
  /** Present if `ackedBuckets` are not a quorum yet. The lane must pass it on to `submit`. */
  readonly pendingQuorum?: PendingQuorum
}

export interface CommitPath {
  /** Works like `SegmentStore.write`, but may return before the quorum is reached. */
  readonly write: (
    address: SegmentAddress,
    chunks: ObjectBody,
    options: WriteOptions
  ) => Effect.Effect<ReadyToCommit, QuorumNotReached>
  readonly submit: SegmentCommits["Service"]["submit"]
}

/**
 * A faster path for the lane of the placement `quorum` (replication/relay). Without it, that lane uses the segment
 * store and the commit log directly, as the other lanes do.
 */
export const QuorumLanePath = Context.Reference<CommitPath | undefined>("meridian/core/produce/QuorumLanePath", {
  defaultValue: () => undefined
})
