/**
 * The interface through which merging, compaction and moves plug into the shared rewrite mechanism.
 * docs/internals/decisions/0031 describes a rewrite's plan and its steps.
 */
import { Effect, Schema, type Scope } from "effect"
import { type AbortSearch } from "#core/fetch/aborted-transactions.ts"
import { type JoinedPiece, type RewritePlan, spansOf } from "#core/log/features/rewrites/format.ts"
import { type LogState, type PartitionState, type RunRef } from "#core/log/state/log-state.ts"
import { type SummarizedBatches } from "./batch-summary.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"
import { type AbortedTransaction } from "#core/log/state/transaction-log.ts"

export class RewriteFailed extends Schema.TaggedError<RewriteFailed>()("RewriteFailed", {
  /**
   * If the reason is `unavailable`, the rewrite is retried. If it is `unfit`, the plan is dropped, because it can never
   * be carried out.
   */
  reason: Schema.Literals(["unavailable", "unfit"]),
  message: Schema.String
}) {}

export const unfit = (message: string): Effect.Effect<never, RewriteFailed> =>
  Effect.fail(new RewriteFailed({ reason: "unfit", message }))

/** A failure that is not the plan's fault, such as the loss of a thread, so the plan is retried with new targets. */
export const retryable = ({ message }: { readonly message: string }): RewriteFailed =>
  new RewriteFailed({ reason: "unavailable", message })

/** An offset range below `residentOffset`. Loading ends after the run that reaches one of the optional limits. */
export interface WantedRuns {
  readonly partition: PartitionState
  readonly fromOffset: number
  readonly toOffset: number
  readonly bytesMax?: number
  readonly runsMax?: number
}

export interface StoredRun {
  readonly run: RunRef
  /** The byte position of the run's `nextOffset`. */
  readonly endPosition: number
}

type Loading<A> = Effect.Effect<A, RewriteFailed>

export interface RewriteTools {
  readonly state: LogState
  /** These two clocks are those of `CommitLog`. */
  readonly nowMs: () => number
  readonly steadyMs: () => number | undefined
  /**
   * Returns the range that the partition's last open rewrite plan covers, as one piece, or undefined if the partition
   * has no open plan.
   */
  readonly plannedOf: (partition: PartitionState) => RewritePiece | undefined
  readonly isBusy: (partition: PartitionState) => boolean
  /** Returns whether the partition has records outside its topic's bucket set. Only a move may then rewrite it. */
  readonly isMoving: (partition: PartitionState) => boolean
  /** Returns whether every bucket set that holds misplaced records of the partitions has a bucket that serves reads. */
  readonly canBeMoved: (partitions: ReadonlyArray<PartitionState>) => boolean
  /**
   * Returns whether the buckets that must have the outputs of a plan for this bucket set accept writes. If they do not,
   * a plan would only leave orphans.
   */
  readonly canBeSealed: (bucketSet: string) => boolean
  /**
   * Loads the partition's current runs, from the run that contains the offset `from` to the last run that starts below
   * `to`. It returns at least one run, and at most the runs of one index page.
   */
  readonly loadRuns: (partition: PartitionState, from: number, to: number) => Loading<ReadonlyArray<RunRef>>
  /** Finds the aborted transactions of these batches (see core/fetch/aborted-transactions.ts). */
  readonly findAborted: (
    search: AbortSearch,
    batches: ReadonlyArray<Buffer>
  ) => Loading<ReadonlyArray<AbortedTransaction>>
  /**
   * Loads the runs of many partitions in bulk, starting with the run that contains `fromOffset`. A partition's list
   * ends early at an index page that is unreadable or has no byte positions.
   */
  readonly loadStoredRuns: (wanted: ReadonlyArray<WantedRuns>) => Loading<ReadonlyArray<ReadonlyArray<StoredRun>>>
  /**
   * Reads the accepted batches of each run, validated and stamped with their offsets. It reads from this region's
   * bucket, within the byte budget, and bypasses the cache. The runs of a group follow each other in one pooled buffer,
   * which is released when the scope closes. Only a move may read the local bucket set of another region.
   */
  readonly readGroups: (
    groups: ReadonlyArray<ReadonlyArray<RunRef>>,
    kind: RewritePlan["kind"]
  ) => Effect.Effect<ReadonlyMap<RunRef, SummarizedBatches>, RewriteFailed, Scope.Scope>
  /** Reads one group, and returns its batches in as few chunks as possible. */
  readonly read: (runs: ReadonlyArray<RunRef>) => Effect.Effect<ReadonlyArray<Buffer>, RewriteFailed, Scope.Scope>
}

/** Returns whether the plan is a move that waits because a bucket set with its inputs is unavailable. */
export const isStalled = ({ state, canBeMoved }: RewriteTools, plan: RewritePlan): boolean =>
  plan.kind === "move" &&
  !canBeMoved(
    [...spansOf(plan).values()].flatMap((span) => state.storedTopicById(span.topicId)?.partitions[span.partition] ?? [])
  )

export interface OutputDraft extends Pick<RewritePlan, "parameters"> {
  /** The pieces of one partition must be consecutive. No output contains pieces of two slices. */
  readonly slices: ReadonlyArray<ReadonlyArray<RewritePiece>>
}

/** The runs stay as they are, and only get new index pages. Each partition has one piece. */
interface JoinDraft extends Pick<RewritePlan, "parameters"> {
  readonly joined: ReadonlyArray<JoinedPiece>
}

export type RewriteDraft = OutputDraft | JoinDraft

/** The part of the planning that falls to this agent. */
export interface PlannerShare {
  /** The bucket set of the plans' outputs. The planner may draft plans only for the topics of this set. */
  readonly bucketSet: string
  /** The number of plans for which the workers have room now. */
  readonly plansMax: number
  /** Returns whether this leader plans for the item with this name and number. */
  readonly isOwn: (name: string, number: number) => boolean
  /** Returns the sessions of the agents that compact the partition, one in each region of its bucket set. */
  readonly compactorsOf: (partition: Pick<RewritePiece, "topicId" | "partition">) => ReadonlyArray<string>
}

export type PlanOutcome = "swapped" | "dropped"

/**
 * Maps the batches of a piece to the batches that are kept. The last of those must end where the piece ends. The
 * pieces of a plan must be cleaned in order. The results are views of `target` as far as they fit, and never of the input.
 */
export type Cleaner = (
  piece: RewritePiece,
  chunks: ReadonlyArray<Buffer>,
  target: Buffer
) => Effect.Effect<ReadonlyArray<SummarizedBatches>, RewriteFailed>

export interface RewriteKind {
  /** A leader calls this until nothing is due or enough plans are open. The drafts must not share a partition. */
  readonly propose: (share: PlannerShare) => Effect.Effect<ReadonlyArray<RewriteDraft>, RewriteFailed>
  /** A leader calls this with the outcome of each of its plans. */
  readonly decided?: (plan: RewritePlan, outcome: PlanOutcome) => void
  /**
   * The worker of every region calls this function and must write the same bytes, so its result may depend only on the
   * plan and the records. Without a cleaner, all batches are kept.
   */
  readonly cleaner?: (plan: RewritePlan) => Effect.Effect<Cleaner, RewriteFailed, Scope.Scope>
}
