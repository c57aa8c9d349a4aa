/**
 * Reports to the log when the segments that this agent committed at risk have reached their quorum (core/log/features/risks).
 *
 * One confirmation is in flight at a time, and the next one carries all segments that have finished meanwhile. Nothing
 * is retried, because repair confirms every segment that stays at risk (replication/repair/at-risk-repair.ts).
 *
 * Invariant: a copy in a bucket that is being evacuated confirms nothing. The writer may have chosen its buckets from
 * an outdated log state, so it checks them after it has applied the segment's commit. An evacuation that starts later
 * waits for the segment's copies (replication/buckets/evacuation.ts).
 */
import { Effect, Fiber, Latch, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { logLimits } from "#core/log/limits.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { areQuorumMembers, REGIONS_RESOURCE } from "#core/log/features/placement/quorum-members.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type SegmentAddress, type SegmentWritten } from "#core/ports/segment-store.ts"
import { monotonicMs } from "#core/runtime/monotonic.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { hasFeature } from "#core/log/format/format-level.ts"

/** If this returns false, an async write must wait for its quorum. */
export const mayCommitAtRisk = (state: LogState): boolean =>
  hasFeature(state, "risks") && state.atRisk.size < logLimits.segmentsAtRiskMax

interface Services {
  readonly log: Pick<CommitLog["Service"], "state" | "submit">
  readonly metrics: Metrics["Service"]
  readonly scope: Scope.Scope
}

export class CopyConfirmations {
  readonly #services: Services
  /** These segments were committed at risk, so `mayCommitAtRisk` limits their number. */
  readonly #segmentIds: Array<Uuid> = []
  readonly #notEmpty = Latch.makeUnsafe(false)

  constructor(services: Services) {
    this.#services = services
  }

  /**
   * Starts to watch a write that has just returned without a quorum. The caller must run the result once the segment
   * is committed, because the log ignores a confirmation that arrives before the commit. Neither effect waits.
   */
  readonly watch = Effect.fnUntraced(function* (
    this: CopyConfirmations,
    { segmentId, bucketSet }: SegmentAddress,
    { quorum }: NonNullable<SegmentWritten["atRisk"]>
  ): Effect.fn.Return<Effect.Effect<void>> {
    const { log, metrics, scope } = this.#services
    const returnedMs = yield* monotonicMs
    const recordLag = Effect.map(monotonicMs, (nowMs) => metrics.record.copyLagMs(nowMs - returnedMs))
    const measured = Effect.tap(quorum, (buckets) => (buckets === undefined ? Effect.void : recordLag))
    const copying = yield* Effect.forkIn(measured, scope, { startImmediately: true })
    const confirm = Effect.map(Fiber.join(copying), (buckets) => {
      // A commit's result can arrive before a lagging log state has its entry.
      if (!log.state.atRisk.has(segmentId)) return
      const configs = log.state.configsOf(REGIONS_RESOURCE)
      const hasQuorum = buckets !== undefined && areQuorumMembers(configs, buckets, bucketSet)
      if (!hasQuorum) return
      this.#segmentIds.push(segmentId)
      this.#notEmpty.openUnsafe()
    })
    return Effect.asVoid(Effect.forkIn(confirm, scope))
  })

  readonly run: Effect.Effect<never> = Effect.gen({ self: this }, function* () {
    while (true) {
      yield* this.#notEmpty.await
      this.#notEmpty.closeUnsafe()
      const segmentIds = this.#segmentIds.splice(0)
      yield* Effect.ignore(this.#services.log.submit({ kind: "confirm-copies", segmentIds }))
    }
  })
}
