/**
 * The commit path of the placement `async` (docs/internals/decisions/0039).
 *
 *     the writer's region has the segment ──▶ commit at risk ──▶ a quorum has the segment ──▶ confirm-copies
 *
 * The producer gets its response after the commit. Its records are safe from the loss of a region only after the
 * confirmation. A write waits for its quorum like any other if too many segments are at risk, or if too many writes are
 * running in the background.
 *
 * One confirmation is in flight at a time, and the next one carries all segments that have finished meanwhile. Nothing
 * is retried, and a write that misses its quorum reports no missing copies, because its segment may never be committed.
 * Repair finds the committed ones in the log state, and confirms them (replication/copies/repair/at-risk-repair.ts).
 *
 * Invariant: a copy in a bucket that is being evacuated confirms nothing. The writer may have chosen its buckets from
 * an outdated log state, so it checks them after it has applied the segment's commit. An evacuation that starts later
 * waits for the segment's copies (replication/buckets/evacuation.ts).
 */
import { Deferred, Effect, Exit, Fiber, Latch } from "effect"
import { areQuorumMembers, REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { logLimits } from "#core/log/limits.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type ObjectBody } from "#core/ports/object-store.ts"
import {
  ackedBucketsOf,
  type CopyStatus,
  domainsOf,
  type QuorumNotReached,
  type SegmentWritten,
  type WriteObserver,
  type WriteProgress
} from "#core/ports/segment-store.ts"
import { type SegmentAddress } from "#core/segment/segment-key.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type CommitPath, directPathOf, forkWrite, type ReadyToCommit } from "./commit-path.ts"
import { type LaneServices } from "./lane-services.ts"

/** A segment that only the writer's region is known to have. */
interface WrittenAtRisk extends SegmentWritten {
  readonly atRiskIn: string
  /** Waits for the other copies, for a limited time, and returns the buckets of the quorum, if there is one. */
  readonly quorum: Effect.Effect<ReadonlyArray<string> | undefined>
}

export class AsyncPath {
  readonly #services: LaneServices
  /** The segments that have reached their quorum. They are at risk in the log, which limits their number. */
  readonly #copiedIds: Array<Uuid> = []
  readonly #notEmpty = Latch.makeUnsafe(false)

  constructor(services: LaneServices) {
    this.#services = services
  }

  readonly write: CommitPath = (address, chunks) => {
    const { store, log } = this.#services
    const mayCommitAtRisk = log.state.atRisk.size < logLimits.segmentsAtRiskMax
    if (!mayCommitAtRisk) return directPathOf(store, log)(address, chunks)
    return Effect.flatMap(writeToRegion(this.#services, address, chunks), (written) =>
      "atRiskIn" in written ? this.commitAtRisk(written) : Effect.succeed({ copies: written, submit: log.submit })
    )
  }

  /** Submits the confirmations. It must run for as long as the path is used. */
  readonly run: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    while (true) {
      yield* this.#notEmpty.await
      this.#notEmpty.closeUnsafe()
      const segmentIds = this.#copiedIds.splice(0)
      yield* Effect.ignore(this.#services.log.submit({ kind: "confirm-copies", segmentIds }))
    }
  })

  /** The confirmation waits for the commit's result, because the log ignores one that arrives before the commit. */
  readonly commitAtRisk = Effect.fnUntraced(function* (
    this: AsyncPath,
    { quorum, ...copies }: WrittenAtRisk
  ): Effect.fn.Return<ReadyToCommit> {
    const { log, metrics, scope } = this.#services
    const returnedMs = yield* monotonicMs
    const recordLag = Effect.map(monotonicMs, (nowMs) => metrics.record.copyLagMs(nowMs - returnedMs))
    const measured = Effect.tap(quorum, (buckets) => (buckets === undefined ? Effect.void : recordLag))
    const copying = yield* Effect.forkIn(measured, scope, { startImmediately: true })
    const confirm = (address: SegmentAddress) =>
      Effect.map(Fiber.join(copying), (buckets) => this.#confirm(address, buckets))
    return { copies, submit: (command) => Effect.tap(log.submit(command), Effect.forkIn(confirm(command), scope)) }
  })

  #confirm({ segmentId, bucketSet }: SegmentAddress, buckets: ReadonlyArray<string> | undefined): void {
    const { state } = this.#services.log
    // A commit's result can arrive before a lagging log state has its entry.
    if (!state.atRisk.has(segmentId)) return
    const hasQuorum = buckets !== undefined && areQuorumMembers(state.configsOf(REGIONS_RESOURCE), buckets, bucketSet)
    if (!hasQuorum) return
    this.#copiedIds.push(segmentId)
    this.#notEmpty.openUnsafe()
  }
}

/** Returns as soon as the writer's region has the segment, if the rest of the write may continue in the background. */
export const writeToRegion = Effect.fnUntraced(function* (
  { store, scope }: Pick<LaneServices, "store" | "scope">,
  address: SegmentAddress,
  chunks: ObjectBody
): Effect.fn.Return<SegmentWritten | WrittenAtRisk, QuorumNotReached> {
  const inRegion = Deferred.makeUnsafe<WriteProgress>()
  const observer: WriteObserver = {
    onProgress: (progress) => {
      if (coversRegion(progress, "acknowledged")) Deferred.doneUnsafe(inRegion, Effect.succeed(progress))
    },
    // Even without a quorum, the write can succeed in its own region, and each further copy makes it safer.
    continuesWithoutQuorum: (progress) => coversRegion(progress, "acknowledged", "running", "waiting")
  }
  const writing = yield* forkWrite(store.write(address, chunks, { observer }), chunks, scope)
  const ended = Fiber.await(writing)
  yield* Effect.raceFirst(Deferred.await(inRegion), ended)
  if (!Deferred.isDoneUnsafe(inRegion)) return yield* Fiber.join(writing)
  const progress = yield* Deferred.await(inRegion)
  if (!progress.tryDetach() && Exit.isSuccess(yield* ended)) return yield* Fiber.join(writing)
  const quorum = Effect.map(ended, (exit) => (Exit.isSuccess(exit) ? exit.value.ackedBuckets : undefined))
  return { ackedBuckets: ackedBucketsOf(progress), atRiskIn: progress.region, quorum }
})

/** Returns whether the copies with these statuses cover a majority of the set's failure domains in the writer's region. */
const coversRegion = (progress: WriteProgress, ...statuses: ReadonlyArray<CopyStatus>): boolean => {
  const copies = progress.copies.filter(({ bucket }) => bucket.region === progress.region)
  return 2 * domainsOf({ copies }, ...statuses).size > new Set(copies.map(({ domain }) => domain)).size
}
