/**
 * Keeps a transaction from committing after the region with the only copy of its records was lost (docs/decisions/0056).
 *
 * The sequencer cannot tell whether a bucket still exists. Before an agent submits a commit, it therefore reads the
 * header of each of the transaction's segments at risk, and of its oldest segment in each local set. A header contains
 * no records, so any region may read it. If a read fails, the producer retries until the bucket is back, or until a
 * timeout or an abandonment aborts the transaction.
 *
 * Invariant: the check covers all records that were acknowledged before the request. The sequencer refuses the commit
 * if the agent's log state lacked any that matter. Below format level 6, the agent waits for a barrier instead.
 */
import { Effect } from "effect"
import { visitRuns } from "#core/fetch/run-lookup.ts"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { LEVEL_OF_LOST_COPIES } from "#core/log/format/format-level.ts"
import { type PartitionRange } from "#core/log/format/risk.ts"
import { type EndTransaction, isSameIdentity } from "#core/log/format/transaction.ts"
import { type LogState, type RunRef, type SegmentRef } from "#core/log/state/log-state.ts"
import { rangesSince } from "#core/log/state/producer-states.ts"
import { soleRegionOf, soleRegionsOf } from "#core/log/state/sole-copies.ts"
import { bufferPool } from "#core/model/buffer-pool.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { type AgentServices } from "./handler.ts"
import { agentLimits } from "./limits.ts"

/** Returns the command to submit, or undefined if the commit must wait. */
export const checkCommit = Effect.fnUntraced(function* (
  services: AgentServices,
  command: EndTransaction
): Effect.fn.Return<EndTransaction | undefined, CommitLogError> {
  const { state, lease } = services.log
  // An ordinary barrier would fail during a database failover, and kafkajs does not retry a failed commit.
  if (state.formatLevel < LEVEL_OF_LOST_COPIES) yield* lease.renew
  const checked = state.formatLevel < LEVEL_OF_LOST_COPIES ? command : { ...command, checkedSeq: state.seq }
  const ranges = rangesInOneRegion(state, command)
  return ranges.length === 0 || (yield* Effect.isSuccess(probeSoleCopies(services, ranges))) ? checked : undefined
})

/** Returns the offsets of the open transaction of which only one region may have a copy. */
const rangesInOneRegion = (state: LogState, command: EndTransaction): ReadonlyArray<PartitionRange> => {
  if (state.atRisk.size + state.usedLocalSets.size === 0) return []
  const producer = state.transactions.get(command.transactionalId)
  if (producer?.open === undefined || !isSameIdentity(producer, command)) return []
  return producer.open.partitions().flatMap((place) => {
    const partition = state.topicById(place.topicId)?.partitions[place.partition]
    const firstOffset = partition?.transactions?.open.get(producer.producerId)
    if (firstOffset === undefined) return []
    return rangesSince(partition?.producers?.get(producer.producerId), firstOffset)
      .map((offsets) => ({ ...place, ...offsets }))
      .filter((range) => soleRegionsOf(state, range).length > 0)
  })
}

const HEADER = { offset: 0, length: SEGMENT_HEADER_BYTES }

const probeSoleCopies = Effect.fnUntraced(function* (
  { log: { state }, pages, segments }: AgentServices,
  ranges: ReadonlyArray<PartitionRange>
) {
  const probed = new Map<string, SegmentRef>()
  const choose = ({ segment }: RunRef): void => {
    // The sequencer aborts a transaction with abandoned records.
    if (soleRegionOf(state, segment) === undefined || state.abandoned.has(segment)) return
    const key = state.atRisk.has(segment.segmentId) ? segment.segmentId : segment.bucketSet
    if (segment.createdAtMs < (probed.get(key)?.createdAtMs ?? Infinity)) probed.set(key, segment)
  }
  const search = (range: PartitionRange) => {
    const partition = state.topicById(range.topicId)?.partitions[range.partition]
    return partition === undefined ? Effect.void : visitRuns(pages, partition, range, choose)
  }
  const probe = (segment: SegmentRef) =>
    segments.read(segment, HEADER, () => true).pipe(Effect.map((bytes) => bufferPool.release(bytes)))
  const options = { concurrency: agentLimits.commitCheckReadsAtOnce, discard: true }
  yield* Effect.forEach(ranges, search, options)
  yield* Effect.forEach(probed.values(), probe, options)
})
