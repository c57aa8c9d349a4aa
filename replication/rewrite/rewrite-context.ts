/** The state that the parts of rewriting share within one agent. */
import { Effect, Result } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type MetadataStore } from "#core/ports/metadata-store.ts"
import { type Bucket } from "#core/ports/object-store.ts"
import { type PeerDirectory } from "#core/ports/peer-directory.ts"
import { type BucketSets } from "#regions/topology/topology.ts"
import { type QuorumStatus } from "../quorum/quorum.ts"
import { rewriteLimits } from "./limits.ts"
import { type RewriteKind, type RewriteTools } from "./rewrite-kind.ts"

export interface RewriteCounters {
  /** The outcomes of the plans that this agent has made. */
  readonly plans: Record<RewritePlan["kind"], { swapped: number; dropped: number }>
  /**
   * The input bytes, by source. `own` counts reads from this region's bucket. `any` counts reads from any bucket, after
   * this region's bucket failed to provide the bytes.
   */
  readonly readBytes: { own: number; any: number }
  readonly writtenBytes: { own: number; other: number }
}

export interface RewriteContext {
  readonly log: CommitLog["Service"]
  readonly store: MetadataStore["Service"]
  readonly quorum: QuorumStatus["Service"]
  readonly directory: PeerDirectory["Service"]
  readonly buckets: ReadonlyMap<string, Bucket>
  readonly bucketSets: BucketSets
  /** The value of the setting `rewrite.agents`. */
  readonly namePrefixes: ReadonlyArray<string>
  /** The value of the setting `rewrite.memory.bytes`. */
  readonly memoryBytes: number
  /** The number of unfinished PUTs to a bucket from which rewrites give way to producers. */
  readonly busyPuts: number
  readonly kinds: Partial<Readonly<Record<RewritePlan["kind"], RewriteKind>>>
  readonly tools: RewriteTools
  readonly counters: RewriteCounters
}

export type Step = Effect.Effect<void, { readonly message: string }>

/** Runs the steps side by side, all of them even if one fails, and then fails with the first failure. */
export const runAll = Effect.fnUntraced(function* (
  steps: ReadonlyArray<Step>,
  concurrency: number = rewriteLimits.rewriteStepsAtOnce
) {
  const failed = (yield* Effect.forEach(steps, (step) => Effect.result(step), { concurrency })).find(Result.isFailure)
  if (failed !== undefined) return yield* Effect.fail(failed.failure)
})
