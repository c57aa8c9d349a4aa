/**
 * Decides the commands of transactions, and whether a batch may join one [pure].
 *
 * The rules are those of Kafka's transaction coordinator, without its prepare states:
 *
 *     (new id) --init--> empty --add a partition or group--> open --end--> committed or aborted
 *                          ^                                  ^ |                   | |
 *                          |                                  +-|------- add -------+ |
 *                          +---- init, which aborts first ------+-------- init -------+
 *
 * Invariants:
 * - A transaction ends in one entry, with a marker in each of its partitions.
 * - A request whose `seenSeq` precedes the end of a transaction never affects a later transaction. Every command is
 *   therefore safe to resend.
 * - A command from a fenced producer changes nothing.
 * - A transaction does not commit after one of its records has been abandoned.
 */
import { principalLimitsOf } from "#core/config/principal-limits.ts"
import { logLimits } from "#core/log/limits.ts"
import { type BatchResult } from "#core/log/format/batch-result.ts"
import {
  type AbortTransaction,
  type EndTransaction,
  type ExpireTransactionalIds,
  type ExtendTransaction,
  type InitProducer,
  isSameIdentity,
  NO_PRODUCER,
  type StageOffsets,
  type TransactionEffect,
  type TransactionExtended,
  type TransactionRequest,
  type TransactionResult,
  type WriteAbortMarker
} from "./format.ts"
import { bytesOfGroup, bytesOfOffset, PARTITION_BYTES } from "./open-transaction.ts"
import {
  applyEnd,
  bytesOfTransactionalId,
  type TransactionalProducer,
  type TransactionTableView
} from "./transaction-table.ts"
import { hasRoomForOffsets } from "../groups/group-limits.ts"
import { hasUncheckedRecords, mayHaveLostRecords } from "../risks/lost-copy-rules.ts"
import { isHeldByRollback } from "../ownership/mirror-rules.ts"
import { allocateProducerIds } from "../producers/feature.ts"
import { type DecideContext, type SharedOverlay } from "../feature.ts"
import { type TopicPartition } from "#core/log/format/partition.ts"
import { type CommittedRun, type ProducerIdentity } from "#core/log/format/run.ts"
import { type BatchSummary, type TransactionOutcome } from "#core/segment/run-summary.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"
import { transactionRangeOf } from "#core/log/state/producer-states.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { buildMarker, writeSequenceRange } from "#core/records/transaction-marker.ts"
import { mayBeEvicted } from "./evicted-producers.ts"

type Refusal = Exclude<TransactionResult["result"], "done">

/** The identity that the producer must use from now on, or the reason why the command is refused. */
type Decision = ProducerIdentity | Refusal

type Context = DecideContext<TransactionEffect>

/** Turns one of the rules below into the `decide` of its command. */
export const decideBy =
  <Command>(rule: (context: Context, command: Command) => Decision) =>
  (context: Context, command: Command): TransactionResult => {
    const decision = rule(context, command)
    if (typeof decision === "string") return { result: decision, ...NO_PRODUCER }
    return { result: "done", producerId: decision.producerId, producerEpoch: decision.producerEpoch }
  }

/**
 * Returns the reason why a transactional batch may not join its producer's transaction, or undefined if it may. The
 * batch's sequence is checked separately.
 */
export const transactionalBatchRefusal = (
  overlay: SharedOverlay,
  place: TopicPartition,
  { transaction: role, ...batch }: BatchSummary
): Exclude<BatchResult, "accepted"> | undefined => {
  // Only the sequencer writes markers.
  if (role?.kind !== "records") return "notInTransaction"
  const producer = overlay.transactions.ofProducer(batch.producerId)
  if (producer === undefined) return "unknownTransactionalProducer"
  if (!isSameIdentity(producer, batch)) return "invalidProducerEpoch"
  if (isOfEarlierTransaction(producer, role)) return "staleTransaction"
  if (producer.open?.hasPartition(place) === true) return undefined
  if (!role.addsPartition) return "notInTransaction"
  return hasRoom(overlay, producer, 1, 0) ? undefined : "transactionTooLarge"
}

export const initProducer = (context: Context, command: InitProducer): Decision => {
  const { transactionalId, current, seenSeq } = command
  const known = context.overlay.transactions.get(transactionalId)
  if (known === undefined) return createProducer(context, command)
  if (current !== undefined && isSameIdentity(known.previous, current)) {
    // This is a retry, or the transaction has timed out. The epoch has been bumped already.
    const hasUsedEpoch = known.open !== undefined || known.isEpochReused
    const hasMovedOn = hasUsedEpoch || isStale(known, command) || known.initializedSeq > seenSeq
    return hasMovedOn ? known : initialize(context, command, known, current)
  }
  if (current !== undefined && !isSameIdentity(known, current)) return "fenced"
  // Without this check, a late request from a producer that has since been initialized would fence that producer.
  if (current === undefined && known.initializedSeq > seenSeq) return "stale"
  if (known.open === undefined) return initialize(context, command, nextIdentity(context, known), current)
  const aborted = end(context, known, { outcome: "aborted", bumpsEpoch: true })
  if (typeof aborted === "string") return aborted
  // A new producer needs a second bump, because the epoch after the abort is the one that its predecessor could get.
  return initialize(context, command, current === undefined ? nextIdentity(context, aborted) : aborted, current)
}

const createProducer = (context: Context, command: InitProducer): Decision => {
  const { overlay } = context
  const { current } = command
  if (current !== undefined && mayBeEvicted(overlay.applied, current.producerId)) return "fenced"
  if (!hasRoomForId(overlay, command)) return "too-many-ids"
  // A producer whose transactional id has expired may retry with its old identity, unless that producer id belongs to
  // another transactional id or could do so later.
  const isUnused =
    current !== undefined &&
    current.producerId < overlay.nextProducerId &&
    overlay.transactions.ofProducer(current.producerId) === undefined
  return initialize(context, command, newIdentity(context), isUnused ? current : undefined)
}

const initialize = (
  context: Context,
  { transactionalId, owner, timeoutMs }: InitProducer,
  { producerId, producerEpoch }: ProducerIdentity,
  previous: ProducerIdentity | undefined
): ProducerIdentity => {
  const { overlay, emit, databaseMs: atMs } = context
  const identity = { producerId, producerEpoch }
  const effect = { kind: "producer-initialized", transactionalId, owner, timeoutMs, identity, previous, atMs } as const
  overlay.transactions.initialize(effect, overlay.seq)
  emit(effect)
  return identity
}

export const extendTransaction = (context: Context, command: ExtendTransaction): Decision => {
  const { overlay } = context
  const producer = currentProducer(overlay.transactions, command)
  if (typeof producer === "string") return producer
  if (isOfEarlierTransaction(producer, command)) return "stale"
  if (!command.partitions.every((partition) => overlay.hasPartition(partition))) return "unknown-partition"
  if (command.partitions.some(({ topicId }) => overlay.isMirrored(topicId))) return "mirrored"
  if (command.partitions.some((partition) => isHeldByRollback(overlay, partition, producer.producerId))) return "busy"
  const { open } = producer
  const partitions = command.partitions.filter((partition) => open?.hasPartition(partition) !== true)
  const groupIds = command.groupIds.filter((groupId) => open?.hasGroup(groupId) !== true)
  if (open !== undefined && partitions.length + groupIds.length === 0) return producer
  return extend(context, producer, { partitions, groups: groupIds.map((groupId) => ({ groupId, offsets: [] })) })
}

/** Returns the producer that may stage offsets for the group, or the reason why it may not. */
export const stagingProducer = (
  transactions: TransactionTableView,
  request: TransactionRequest & Pick<StageOffsets, "groupId" | "addsGroup">
): TransactionalProducer | Refusal => {
  const producer = currentProducer(transactions, request)
  if (typeof producer === "string") return producer
  if (isOfEarlierTransaction(producer, request)) return "stale"
  return request.addsGroup || producer.open?.hasGroup(request.groupId) === true ? producer : "invalid-state"
}

export const stageOffsets = (context: Context, command: StageOffsets): Decision => {
  const { groupId, offsets, seenSeq } = command
  const producer = stagingProducer(context.overlay.transactions, command)
  if (typeof producer === "string") return producer
  // A late request must not replace an offset that the producer has staged since. The output would then be committed
  // with an older offset, and the input would be processed twice.
  const isOvertaken = offsets.some((offset) => {
    const staged = producer.open?.offsetOf(groupId, offset)
    return staged !== undefined && staged.stagedSeq > seenSeq && staged.offset !== offset.offset
  })
  if (isOvertaken) return "stale"
  // The commit must not fail, so the limits of groups are checked now. Open transactions can exceed those limits only
  // by what they have staged.
  if (!hasRoomForOffsets(context.overlay.groups, context.stateLimits.offsets, groupId, offsets)) return "too-large"
  return extend(context, producer, { partitions: [], groups: [{ groupId, offsets }] })
}

const extend = (
  context: Context,
  producer: TransactionalProducer,
  { partitions, groups }: Pick<TransactionExtended, "partitions" | "groups">
): Decision => {
  // Only the growth counts, so that a resent command is accepted again.
  const { open } = producer
  let groupBytes = 0
  for (const { groupId, offsets } of groups) {
    if (open?.hasGroup(groupId) !== true) groupBytes += bytesOfGroup(groupId)
    for (const offset of offsets) {
      const replaced = open?.offsetOf(groupId, offset)
      groupBytes += bytesOfOffset(offset) - (replaced === undefined ? 0 : bytesOfOffset(replaced))
    }
  }
  if (!hasRoom(context.overlay, producer, partitions.length, groupBytes)) return "too-large"
  const { producerId } = producer
  const effect = { kind: "transaction-extended", producerId, partitions, groups, atMs: context.databaseMs } as const
  context.overlay.transactions.extend(effect, context.overlay.seq)
  context.emit(effect)
  return producer
}

export const endTransaction = (context: Context, command: EndTransaction): Decision => {
  const { transactionalId, outcome, bumpsEpoch } = command
  const known = context.overlay.transactions.get(transactionalId)
  if (bumpsEpoch && known !== undefined && isSameIdentity(known.previous, command)) {
    // This is a retry of the request that bumped the epoch, or the transaction has timed out.
    if (known.open !== undefined || known.lastOutcome === undefined) return "fenced"
    if (known.lastOutcome === outcome) return known
    // A commit has lost the race with its timeout. Kafka Streams recovers from `fenced`, but not from `invalid-state`.
    return outcome === "committed" ? "fenced" : "invalid-state"
  }
  const producer = currentProducer(context.overlay.transactions, command)
  if (typeof producer === "string") return producer
  if (!bumpsEpoch && producer.open === undefined) return producer.lastOutcome === outcome ? producer : "invalid-state"
  // A retry of the previous EndTxn may have arrived after that transaction ended, but not after the next one began.
  if (producer.isEpochReused && command.seenSeq < (producer.open?.startedSeq ?? producer.endedSeq)) return "stale"
  if (outcome === "committed" && mayHaveLostRecords(context.overlay, producer)) {
    // The producer gets the same result as after a timeout.
    return end(context, producer, { outcome: "aborted", bumpsEpoch: true }) === "busy" ? "busy" : "fenced"
  }
  if (command.checkedSeq !== undefined && hasUncheckedRecords(context, producer, command.checkedSeq)) return "busy"
  // In protocol 2, a producer cannot know whether a failed batch has begun a transaction, so it may abort when none is
  // open.
  return producer.open === undefined && outcome === "committed" ? "invalid-state" : end(context, producer, command)
}

export const abortTransaction = (context: Context, command: AbortTransaction): Decision => {
  const producer = currentProducer(context.overlay.transactions, command)
  if (typeof producer === "string") return producer
  if (isStale(producer, command)) return "stale"
  return producer.open === undefined
    ? "invalid-state"
    : end(context, producer, { outcome: "aborted", bumpsEpoch: true })
}

export const writeAbortMarker = (context: Context, command: WriteAbortMarker): Decision => {
  const { overlay } = context
  const { producerId, producerEpoch, topicId, partition: index } = command
  const partition = overlay.topic(topicId)?.partition(index)
  if (partition === undefined) return "unknown-partition"
  if (overlay.isMirrored(topicId)) return "mirrored"
  const producer = overlay.transactions.ofProducer(producerId)
  // The command is a resend, or the same request has already aborted the transaction through another partition.
  const isJustAborted = producer?.lastOutcome === "aborted" && isStale(producer, command)
  if (isJustAborted && isSameIdentity(producer.previous, command)) return command
  if (producerEpoch < (partition.producer(producerId)?.epoch ?? 0)) return "fenced"
  if (producer?.producerId === producerId && producer.open?.hasPartition(command) === true) {
    if (producerEpoch < producer.producerEpoch) return "fenced"
    return isStale(producer, command) ? "stale" : end(context, producer, { outcome: "aborted", bumpsEpoch: true })
  }
  // A marker without a transaction would change nothing but the producer's epoch, so none is written.
  if (partition.transactionStartOf(producerId) === undefined) return command
  if (!hasRoomForMarkers(context, 1)) return "busy"
  writeMarkers(context, { producerId, producerEpoch, outcome: "aborted" }, [command])
  return command
}

export const expireTransactionalIds = (context: Context, command: ExpireTransactionalIds): Decision => {
  const transactionalIds = [...new Set(command.transactionalIds)].filter((transactionalId) => {
    const known = context.overlay.transactions.get(transactionalId)
    if (known === undefined || known.open !== undefined) return false
    return Math.max(known.initializedSeq, known.endedSeq) <= command.seenSeq
  })
  for (const transactionalId of transactionalIds) context.overlay.transactions.expire(transactionalId)
  if (transactionalIds.length > 0) context.emit({ kind: "transactional-ids-expired", transactionalIds })
  return NO_PRODUCER
}

/** Writes the transaction's markers and ends it. If the epoch is bumped, the markers carry the bumped epoch. */
const end = (
  context: Context,
  producer: TransactionalProducer,
  { outcome, bumpsEpoch }: { readonly outcome: TransactionOutcome; readonly bumpsEpoch: boolean }
): Decision => {
  const { producerId, producerEpoch, open } = producer
  if (!hasRoomForMarkers(context, open?.partitionCount ?? 0)) return "busy"
  const marker = { outcome, producerId, producerEpoch: producerEpoch + (bumpsEpoch ? 1 : 0) }
  writeMarkers(context, marker, open?.partitions() ?? [])
  const next = bumpsEpoch ? nextIdentity(context, producer) : undefined
  const effect = { kind: "transaction-ended", producerId, outcome, next, atMs: context.databaseMs } as const
  applyEnd(context.overlay, effect, context.overlay.seq)
  context.emit(effect)
  return next ?? producer
}

interface Marker extends ProducerIdentity {
  readonly outcome: TransactionOutcome
}

/** Returns whether this entry, and the memory for inline runs, have room for this many more markers. */
export const hasRoomForMarkers = ({ overlay: { inline } }: DecideContext, count: number): boolean =>
  count === 0 ||
  (inline.markerCount + count <= logLimits.markersPerEntry && inline.unwrittenBytes < logLimits.unpackedBytesMax)

/**
 * Appends the marker to each partition, as one `runs-inlined` effect. A deleted topic that can still be restored gets
 * the marker too, so that a restore brings back the transaction's real outcome.
 *
 * Each stored marker states the sequences of the transaction's batches, which `meridian segment inspect` shows.
 */
export const writeMarkers = (context: DecideContext, marker: Marker, places: ReadonlyArray<TopicPartition>): void => {
  const { overlay, databaseMs: timestampMs } = context
  const { producerId, producerEpoch, outcome } = marker
  const template = buildMarker({ producerId, producerEpoch, outcome, timestampMs })
  const transaction = { kind: "marker", outcome } as const
  const batches: ReadonlyArray<BatchSummary> = [
    { offsetCount: 1, maxTimestampMs: timestampMs, producerId, producerEpoch, baseSequence: -1, transaction }
  ]
  const bytes = Buffer.alloc(places.length * template.length)
  const runs: Array<CommittedRun> = []
  for (const { topicId, partition: index } of places) {
    const partition = overlay.storedPartition(topicId, index)
    // A marker would shift the offsets of a mirror topic, which must equal those of its source.
    if (partition === undefined || overlay.isMirrored(topicId)) continue
    const byteOffset = runs.length * template.length
    const stored = bytes.subarray(byteOffset, byteOffset + template.length)
    const baseOffset = partition.nextOffset
    template.copy(stored)
    const hasRange = partition.transactionStartOf(producerId) !== undefined
    writeSequenceRange(stored, hasRange ? transactionRangeOf(partition.producer(producerId)) : undefined)
    partition.addMarker(marker)
    const place = { topicId, partition: index, byteOffset, byteLength: stored.length, crc: crc32c(stored) }
    runs.push({ ...place, timestampType: "create", batches, baseOffset, excluded: [] })
  }
  emitMarkerRuns(context, runs, bytes.subarray(0, runs.length * template.length))
}

/** Adds inline runs that the sequencer has built to the entry. They count against its limit on markers. */
export const emitMarkerRuns = (context: DecideContext, runs: ReadonlyArray<CommittedRun>, bytes: Buffer): void => {
  if (runs.length === 0) return
  context.overlay.inline.markerCount += runs.length
  context.overlay.inline.addBytes(bytes.length)
  context.emit({ kind: "runs-inlined", appendTimeMs: context.databaseMs, bytes, runs })
}

/** Returns the producer of the request's transactional id, if the request has that producer's current identity. */
export const currentProducer = (
  transactions: TransactionTableView,
  request: Omit<TransactionRequest, "seenSeq">
): TransactionalProducer | Refusal => {
  const known = transactions.get(request.transactionalId)
  if (known === undefined || transactions.ofProducer(request.producerId) !== known) return "unknown-producer"
  return isSameIdentity(known, request) ? known : "fenced"
}

/** Returns whether the request may have been sent before the producer's last transaction ended. */
const isStale = ({ endedSeq }: TransactionalProducer, { seenSeq }: { readonly seenSeq: number }): boolean =>
  seenSeq < endedSeq

/**
 * Returns whether a request with the producer's current epoch may belong to a transaction that has ended. This depends
 * on how that transaction ended, and not on the request's protocol, because a client may mix the protocols.
 */
export const isOfEarlierTransaction = (
  producer: TransactionalProducer,
  request: { readonly seenSeq: number }
): boolean => producer.isEpochReused && isStale(producer, request)

/** Bumps the epoch. A producer whose epochs are exhausted continues with a new producer id. */
const nextIdentity = (context: Context, { producerId, producerEpoch }: ProducerIdentity): ProducerIdentity =>
  producerEpoch < logLimits.producerEpochMax ? { producerId, producerEpoch: producerEpoch + 1 } : newIdentity(context)

const newIdentity = (context: Context): ProducerIdentity => ({
  producerId: allocateProducerIds(context, 1),
  producerEpoch: 0
})

const hasRoomForId = (overlay: SharedOverlay, { transactionalId, owner }: InitProducer): boolean => {
  const { transactions } = overlay
  return (
    transactions.countOf(owner) <
      principalLimitsOf(overlay.applied.configsOf(ALL_BROKERS)).transactionalIdsMax(owner) &&
    transactions.idBytes + bytesOfTransactionalId(transactionalId) <= logLimits.transactionalIdBytesMax
  )
}

/**
 * Returns whether the producer's transaction may grow by this many partitions, and by `groupBytes` of staged offsets.
 */
const hasRoom = (
  { transactions }: SharedOverlay,
  { open }: TransactionalProducer,
  partitionCount: number,
  groupBytes: number
): boolean => {
  const bytes = partitionCount * PARTITION_BYTES + groupBytes
  return (
    (open?.partitionCount ?? 0) + partitionCount <= logLimits.transactionPartitionsMax &&
    (open?.bytes ?? 0) + bytes <= logLimits.transactionBytesMax &&
    transactions.openBytes + bytes <= logLimits.openTransactionsBytesMax
  )
}
