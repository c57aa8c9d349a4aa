/** Waits until a consumer's partitions have records, chooses how many it may have, and tries to deliver them. */
import { Effect, Latch } from "effect"
import { type PartitionState } from "#core/log/state/log-state.ts"
import { type RequestHandles } from "#core/server/request.ts"
import { attemptDelivery, type Candidate, type DeliveryServices } from "./delivery.ts"
import { shareLimits } from "./limits.ts"
import { type LockedRead } from "./locked-records.ts"
import { type ShareSession } from "./share-session.ts"

export interface ShareFetching extends Pick<RequestHandles, "hold" | "onEndLongPolls"> {
  readonly session: ShareSession
  /** Returns the partitions that the consumer may read now. It is called again after each wait. */
  readonly partitions: () => ReadonlyArray<PartitionState>
  /** The partitions in which the same request acknowledges records, which makes room for further ones. */
  readonly acknowledged: ReadonlySet<PartitionState>
  readonly recordsMax: number
  readonly bytesMax: number
  readonly waitMs: number
}

export const fetchShares = Effect.fnUntraced(function* (
  services: DeliveryServices,
  fetching: ShareFetching
): Effect.fn.Return<ReadonlyArray<LockedRead>> {
  const { shares } = services
  const woken = Latch.makeUnsafe()
  let untilMs = shares.nowMs() + fetching.waitMs
  fetching.onEndLongPolls(() => {
    untilMs = -Infinity
    woken.openUnsafe()
  })
  let misses = 0
  for (let current = fetching; ; current = { ...fetching, acknowledged: new Set() }) {
    woken.closeUnsafe()
    const { queues, dueMs, ...plan } = planAttempt(services, current)
    if (plan.candidates.length > 0) {
      const reads = yield* attemptDelivery(services, { ...current, ...plan })
      if (reads.length > 0 || shares.nowMs() >= untilMs) return reads
      if (++misses > 1) yield* Effect.sleep(shareLimits.shareRetryMs)
      continue
    }
    shares.steps.flush()
    if (queues.length === 0 || shares.nowMs() >= untilMs) return []
    misses = 0
    const waitMs = Math.min(Math.min(untilMs, dueMs) - shares.nowMs(), shareLimits.shareRecheckMs)
    yield* shares.queues.wait(queues, { recordsMax: plan.recordsMax, woken }, Math.ceil(waitMs))
  }
})

/** `dueMs` is the end of the earliest pause or yield. */
const planAttempt = ({ log, shares }: DeliveryServices, fetching: ShareFetching) => {
  const { groupId, isClosed } = fetching.session
  const config = shares.configOf(groupId)
  const all = (isClosed ? [] : fetching.partitions()).map((state) => {
    const queue = shares.queues.open({ groupId, topicId: state.topic.topicId, partition: state.partition })
    return { state, queue, ...shares.queues.supplyOf(queue, config) }
  })
  const stocked = shares.isDraining ? [] : all.filter(({ backlog }) => backlog > 0)
  // A consumer gets its next records in the entry that frees their room. Without an equal share, a few would keep all of it.
  const members = log.state.shares.group(groupId)?.members.length || 1
  const recordsMax = Math.max(
    1,
    Math.min(fetching.recordsMax, Math.floor((config.pendingMax * (stocked.length || 1)) / members))
  )
  const candidates: Array<Candidate> = []
  let unclaimed = recordsMax
  let dueMs = Infinity
  for (const { state, queue, backlog, available } of stocked) {
    const count = (fetching.acknowledged.has(state) ? backlog : available) - queue.claimed
    if (count <= 0 || candidates.length >= shareLimits.sharePartitionsPerAcquisition) continue
    const fromMs = shares.queues.takeTurn(queue, backlog <= recordsMax)
    if (fromMs > shares.nowMs()) dueMs = Math.min(dueMs, fromMs)
    else {
      candidates.push({ state, queue, claim: Math.min(count, unclaimed) })
      unclaimed -= candidates.at(-1)!.claim
    }
  }
  return { config, candidates, recordsMax, dueMs, queues: all.map(({ queue }) => queue) }
}
