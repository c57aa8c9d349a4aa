/**
 * Computes a digest of a whole log state [pure]. It is equal on all agents that have applied the same rows, even if
 * some of them started from a checkpoint.
 *
 * The digest covers everything that a later response or fetch may depend on, including the order in which entries will
 * be evicted. It walks the whole state, so use it in tests and checks, never to serve a request.
 */
import { createHash, type Hash } from "node:crypto"
import { captureSections } from "#core/log/checkpoint/checkpoint-sections.ts"
import { EntryWriter } from "#core/log/format/entry-bytes.ts"
import { type Field } from "#core/log/format/field.ts"
import { type MutableLogState } from "#core/log/state/log-state.ts"
import { type GroupRecord } from "#core/log/features/groups/group-log.ts"
import { copyOfProducerState } from "#core/log/state/producer-states.ts"
import { type PartitionLog } from "#core/log/state/partition-log.ts"
import { rewrittenRangesField } from "#core/log/state/generations.ts"
import { rewritesField } from "#core/log/features/rewrites/rewrites.ts"
import { transactionalProducerField } from "#core/log/features/transactions/transaction-table.ts"

/** SHA-256 in hex. */
export const digest = (state: MutableLogState): string => {
  const hash = createHash("sha256")
  const { shard, seq, nonce, epoch, holder, timeMs, clusterId, nextProducerId } = state
  add(hash, { shard, seq, nonce, epoch, holder, timeMs, clusterId, nextProducerId })
  const { indexedSeq, indexedAtSeq, residentRuns, formatLevel, producerTimeMs } = state
  // These field names keep the digest equal to that of older versions.
  add(hash, { materializedSeq: indexedSeq, materializedAtSeq: indexedAtSeq, residentRuns })
  if (formatLevel > 1) add(hash, { formatLevel, producerTimeMs })
  add(hash, [...state.deletedTopicIds])
  add(hash, state.segments.forgottenMs)
  for (const remembered of state.segments.inOrder()) add(hash, remembered)
  for (const { resource, configs } of state.configs.values()) add(hash, [resource, [...configs]])
  for (const [table, { rows, bytes }] of Object.entries(state.security))
    if (bytes > 0) add(hash, [table, bytes, [...rows]])
  // These are hashed in encoded form, because the order of their fields differs between applied and restored state.
  if (formatLevel >= 4) hash.update(bytesOf(rewritesField, state.rewrites))
  for (const producer of state.transactions.values()) hash.update(bytesOf(transactionalProducerField, producer))
  for (const entry of state.unpacked.entries) add(hash, entry)
  for (const [section, items] of captureSections(state)) hash.update(bytesOf(section.items, items))
  for (const group of state.groups()) addGroup(hash, group)
  const kept = [...state.keptTopics.values()]
  for (const { deletedAtMs, untilMs, committedOffsets } of kept) add(hash, [deletedAtMs, untilMs, committedOffsets])
  for (const topic of [...state.topics(), ...kept.map((each) => each.topic)]) {
    add(hash, [topic.topicId, topic.name, topic.createdAtMs, [...topic.configs], topic.partitions.length])
    for (const partition of topic.partitions) addPartition(hash, partition)
  }
  return hash.digest("hex")
}

const add = (hash: Hash, value: unknown): void => {
  hash.update(JSON.stringify(value))
  hash.update("\n")
}

const bytesOf = <Value>(field: Field<Value>, value: Value): Buffer => {
  const writer = new EntryWriter()
  field.write(writer, value, new Map())
  return writer.written()
}

const addGroup = (hash: Hash, { groupId, records, changedAtMs, offsets }: GroupRecord): void => {
  add(hash, [groupId, changedAtMs, offsets.size])
  for (const [key, value] of records) add(hash, [key, Buffer.from(value).toString("hex")])
  for (const offset of offsets) add(hash, offset)
}

const addPartition = (hash: Hash, partition: PartitionLog): void => {
  const { logStartOffset, logStartPosition, writtenBytes, residentOffset, highWatermark, runCount } = partition
  add(hash, [partition.partition, logStartOffset, logStartPosition, writtenBytes])
  add(hash, [residentOffset, highWatermark, runCount])
  if (partition.trailingMarkers > 0) add(hash, [partition.trailingMarkers])
  for (let index = 0; index < partition.runCount; index += 1) add(hash, partition.run(index))
  for (const [producerId, state] of partition.producers?.entries() ?? []) {
    const { firstSequence, ...others } = copyOfProducerState(state)
    add(hash, firstSequence > 0 ? [producerId, others, firstSequence] : [producerId, others])
  }
  if (partition.rewrittenRanges.length > 0) hash.update(bytesOf(rewrittenRangesField, partition.rewrittenRanges))
  const { transactions } = partition
  if (transactions === undefined) return
  add(hash, [[...transactions.open], transactions.aborted])
  const { cleanedOffset, pagedOffset, sealedCount, sealedStableOffset } = transactions.aborts
  const places = [cleanedOffset, pagedOffset, sealedCount, sealedStableOffset]
  if (places.some((place) => place > 0)) add(hash, places)
}
