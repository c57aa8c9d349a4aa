/**
 * The leader epoch that a client gets together with an offset, in Fetch, ListOffsets and OffsetFetch [pure].
 *
 * A consumer remembers that epoch, and asks its next leader where the epoch ends. If that leader is in a mirror's source,
 * its epoch 0 ended at its first election, so the consumer would go back there. Offsets of a topic that is in both
 * clusters therefore have no epoch, for the clients that can do without one in Metadata. Other clients keep `LOG_EPOCH`,
 * because some of them rank a position without an epoch below their last commit.
 */
import { type CommittedOffset } from "#core/log/features/groups/group-offsets.ts"
import { isInBothClusters } from "#core/log/features/ownership/topic-ownership.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { type Client } from "#core/model/client-libraries.ts"
import { LOG_EPOCH, NO_EPOCH } from "#core/model/leader-epoch.ts"
import { AT_LEADER_EPOCH, walkBatches } from "#core/records/batch-header.ts"

/** A client without a version may be Java 2.3, the first that validates its position. */
export const omitsOffsetEpochs = (state: LogState, { traits, version }: Client, topic: TopicState): boolean =>
  (version === "" || traits.has("keepsHighestEpoch") || traits.has("deadlocksInValidation")) &&
  isInBothClusters(state, topic)

/** Returns a copy of whole batches without their epoch. The originals are shared with other consumers. */
export const withoutEpochs = (chunks: ReadonlyArray<Buffer>): ReadonlyArray<Buffer> => {
  const batches = Buffer.concat(chunks)
  walkBatches(batches, (at) => void batches.writeInt32BE(NO_EPOCH, at + AT_LEADER_EPOCH))
  return [batches]
}

/**
 * Returns the epoch that was committed, unless it would stall a consumer that continues at the offset. An epoch above
 * `LOG_EPOCH` comes from another cluster. librdkafka and franz-go would rank it above their own progress and stop
 * committing, and Java before 2.6 would wait for it. No consumer continues at an offset beyond the end of the log.
 */
export const committedEpochFor = (
  state: LogState,
  client: Client,
  { topic, highWatermark }: PartitionState,
  { offset, leaderEpoch }: CommittedOffset
): number => {
  if (omitsOffsetEpochs(state, client, topic)) return NO_EPOCH
  if (leaderEpoch <= LOG_EPOCH || client.traits.has("toleratesForeignEpoch")) return leaderEpoch
  return offset <= highWatermark ? NO_EPOCH : leaderEpoch
}
