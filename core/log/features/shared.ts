/**
 * What the features of the log may use of each other [pure types]. Transactions, for example, commit the offsets of
 * groups. A feature is listed here only if another feature reads its state, or emits or reads its effects.
 */
import { type BaseOverlay } from "../state/base-overlay.ts"
import { type BaseState } from "../state/base-state.ts"
import { type ArchiveState } from "./archive/setting.ts"
import { type Configured } from "./configs/format.ts"
import { type FeedsOverlay, type FeedsState } from "./feeds/feed-progress.ts"
import { type GroupLogs, type GroupsState, type OffsetsCommitted } from "./groups/group-log.ts"
import { type RunsInlined, type RunsPacked } from "./inline/format.ts"
import { type InlineOverlay, type InlineState } from "./inline/inline-runs.ts"
import { type LateRecordsCarried, type OffsetMapsState } from "./offset-maps/offset-maps.ts"
import { type OwnershipOverlay } from "./ownership/topic-ownership.ts"
import { type PlacementState } from "./placement/topic-moves.ts"
import { type RewriteStepped } from "./rewrites/format.ts"
import { type RewritesOverlay, type RewritesState } from "./rewrites/rewrites.ts"
import { type PutAtRisk, type RisksOverlay, type RisksState } from "./risks/segment-risks.ts"
import { type CommitsOverlay, type SegmentCommitted } from "./segments/format.ts"
import { type SnapshotsState } from "./snapshots/snapshots.ts"
import { type TopicCreated, type TopicDeleted } from "./topics/format.ts"
import { type TransactionsState, type TransactionTable } from "./transactions/transaction-table.ts"
import { type ProducerIdsAllocated } from "./producers/producers.ts"

export type SharedState = BaseState &
  FeedsState &
  GroupsState &
  InlineState &
  OffsetMapsState &
  PlacementState &
  RewritesState &
  RisksState &
  SnapshotsState &
  TransactionsState

export interface SharedOverlay extends BaseOverlay, ArchiveState, FeedsOverlay, OwnershipOverlay, SnapshotsState {
  readonly applied: SharedState
  readonly carriedOffsets: Map<string, number>
  readonly commits: CommitsOverlay
  readonly groups: GroupLogs
  readonly inline: InlineOverlay
  readonly rewrites: RewritesOverlay
  readonly risks: RisksOverlay
  readonly transactions: TransactionTable
}

export type SharedEffect =
  | Configured
  | LateRecordsCarried
  | OffsetsCommitted
  | ProducerIdsAllocated
  | PutAtRisk
  | RewriteStepped
  | RunsInlined
  | RunsPacked
  | SegmentCommitted
  | TopicCreated
  | TopicDeleted
