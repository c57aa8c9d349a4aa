/**
 * Keeps a transaction from committing after the region with the only copy of its records was lost (docs/internals/decisions/0039).
 *
 * Before an agent submits a commit, it probes the records that only one region has (copy-probe.ts). If that fails, the
 * producer retries until the bucket is back, or until a timeout or an abandonment aborts the transaction.
 *
 * Invariant: the check covers all records that were acknowledged before the request. The sequencer refuses the commit
 * if the agent's log state lacked any that matter.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { type EndTransaction, isSameIdentity } from "#core/log/features/transactions/format.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { rangesSince } from "#core/log/state/producer-states.ts"
import { soleRegionsOf } from "#core/log/features/risks/sole-copies.ts"
import { probeSoleCopies } from "#core/produce/retries/copy-probe.ts"
import { type AgentServices } from "../handler.ts"
import { type PartitionRange } from "#core/log/format/partition.ts"

/** Returns the command to submit, or undefined if the commit must wait. */
export const checkCommit = Effect.fnUntraced(function* (
  services: AgentServices,
  command: EndTransaction
): Effect.fn.Return<EndTransaction | undefined, CommitLogError> {
  const { state } = services.log
  const checked = { ...command, checkedSeq: state.seq }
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
