/**
 * A commit path writes a lane's sealed segments, and decides when their commands may be submitted.
 *
 *     placement      path                             the command is submitted when
 *     local:REGION   `directPathOf`                   the bucket set has a quorum
 *     quorum         replication/quorum/relay/put-relay.ts   it has a quorum, or lacks only the copy of the sequencer's agent
 *     async          async-path.ts                    the writer's region has the segment
 */
import { Context, Effect, type Fiber, type Scope } from "effect"
import { type CommitLog, type CommitLogError } from "#core/log/commit-log.ts"
import { type CommitSegment, type CommitSegmentResult } from "#core/log/features/segments/format.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import { type QuorumNotReached, type SegmentStore } from "#core/ports/segment-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"

/** The caller must keep its reference to the chunks until the effect has completed. */
export type CommitPath = (address: SegmentAddress, chunks: ObjectBody) => Effect.Effect<ReadyToCommit, QuorumNotReached>

export interface ReadyToCommit {
  /** The fields of the command that say where the segment is. */
  readonly copies: Pick<CommitSegment, "ackedBuckets" | "atRiskIn">
  /** Starts synchronously. The commands of one path are decided in call order. */
  readonly submit: (command: CommitSegment) => Effect.Effect<CommitSegmentResult, CommitLogError>
  /** Present if the commit still depends on PUTs. It waits for them, and returns whether they were enough. */
  readonly remainingPuts?: Effect.Effect<boolean>
}

/** Without this path, the placement `quorum` takes the direct one. */
export const QuorumLanePath = Context.Reference<CommitPath | undefined>("meridian/core/produce/QuorumLanePath", {
  defaultValue: () => undefined
})

export const directPathOf =
  (store: SegmentStore["Service"], { submit }: Pick<CommitLog["Service"], "submit">): CommitPath =>
  (address, chunks) =>
    Effect.map(store.write(address, chunks), (copies) => ({ copies, submit }))

/** Starts a write that outlives its path's call. It holds the chunks, because it may still start a reserve copy then. */
export const forkWrite = <A, E>(
  write: Effect.Effect<A, E>,
  chunks: ObjectBody,
  scope: Scope.Scope
): Effect.Effect<Fiber.Fiber<A, E>> => {
  const start = Effect.suspend(() => {
    const release = bufferPool.hold(chunks)
    const fork = Effect.forkIn(write, scope, { startImmediately: true })
    return Effect.tap(fork, (fiber) => Effect.sync(() => fiber.addObserver(release)))
  })
  return Effect.uninterruptible(start)
}
