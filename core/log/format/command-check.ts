/**
 * Validates a command before the sequencer decides it [pure].
 *
 * A command that violates its contract is a bug in the sender. Only the call that submitted the command may fail. The
 * command must not affect the other commands in the entry, or the agents that apply the entry. This file therefore
 * checks in advance every condition that the entry codec and the log state assert.
 */
import { assert, assertAbout, assertCount } from "#core/model/assert.ts"
import { OWNER_BYTES } from "#core/security/producer-owner.ts"
import { limits } from "#core/model/limits.ts"
import { logLimits } from "../limits.ts"
import { portLimits } from "#core/ports/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import {
  type BatchSummary,
  type ChangeGroup,
  type ChangeSecurity,
  type Command,
  type CopiedRun,
  type CommitBatches,
  type CommitSegment,
  type Configs,
  type Configure,
  type ConfigureTopics,
  type CreateTopic,
  type DeleteRecords,
  type TopicPartition,
  type OffsetToCommit,
  type ForwardedBatch,
  type RunSummary,
  SEQUENCE_MAX,
  type UpkeepCommand
} from "./command.ts"
import { assertInline } from "./inline-check.ts"
import { type Pack, type PackRuns } from "../features/inline/format.ts"
import { assertSnapshotRequest, requestBytesMax } from "../features/snapshots/format.ts"
import { assertStep, stepBytesMax } from "../features/rewrites/rewrite-check.ts"
import { assertRiskCommand, riskBytesMax } from "./risk-bytes.ts"
import { type ProducerIdentity, type TransactionCommand } from "../features/transactions/format.ts"
import { assertFeedUpdate, updateBytesMax } from "../features/feeds/format.ts"
import {
  assertCarryStep,
  assertOffsetMapCommand,
  CARRY_STEP_BYTES_MAX,
  offsetMapBytesMax
} from "../features/offset-maps/format.ts"
import { CLAIM_BYTES_MAX, type ProducerClaim } from "../features/ownership/feature.ts"
import { SHARED_RANGE_BYTES_MAX, type SharedRange } from "../features/placement/format.ts"

const EPOCH_MAX = 0x7fff
/** An entry stores the producer id plus one, which must still be a safe integer. */
const PRODUCER_ID_MAX = Number.MAX_SAFE_INTEGER - 1

/**
 * The size of an entry without the effects of its commands: version, dictionary counts, checksum, the effects that
 * advance the clocks and settle a snapshot, and a margin.
 */
const ENTRY_BASE_BYTES = 64
/**
 * The maximum number of bytes that a run takes for its topic index, partition, offsets, sizes and checksum, and for its
 * topic id in the dictionary.
 */
const RUN_BYTES_MAX = 72
const BATCH_BYTES_MAX = 48
/** The extra bytes for a batch that was not accepted. */
const EXCLUDED_BYTES_MAX = 24
const SEGMENT_BYTES_MAX = 96
/** A reservation has three topic names, a mirror's name and a placement (features/ownership/reserved-names.ts). */
const RESERVATION_BYTES_MAX = 1_536
/** The maximum size of a committed offset: a topic id and five numbers. The metadata is counted separately. */
const OFFSET_BYTES_MAX = 64
const VARINT_BYTES_MAX = 8
/** The maximum size of one transaction step, in bytes. */
const STEP_BYTES_MAX = 1 + 2 * VARINT_BYTES_MAX
/** The maximum size of a `log-start-moved` effect: the kind, the topic id in the dictionary, and four numbers. */
const LOG_START_BYTES_MAX = 1 + 16 + 4 * VARINT_BYTES_MAX

/**
 * The maximum size of all transaction markers in one entry. `commandBytesMax` does not include them. A marker takes 78
 * bytes, its description as a run with its topic id takes at most 72, and its share of an effect takes at most 16.
 */
export const MARKERS_BYTES_MAX = logLimits.markersPerEntry * (78 + 72 + 16)
/**
 * The maximum size of the effects that end one transaction and initialize its producer, without markers and strings.
 */
const TRANSACTION_BYTES_MAX = 160
assert(
  MARKERS_BYTES_MAX < portLimits.entryBytesMax / 2,
  "an entry must have room for markers and for any other command"
)

/** Throws AssertionFailed unless the command is valid and fits into an entry. */
export const assertCommand = (command: Command): void => {
  assert(ENTRY_BASE_BYTES + commandBytesMax(command) <= portLimits.entryBytesMax, "a command must fit into one entry")
  switch (command.kind) {
    case "commit-segment":
    case "commit-inline":
      return assertCommit(command)
    case "create-topic":
      return assertCreateTopic(command)
    case "delete-topic":
      return assert(isUuid(command.topicId), "topicId must be a UUID")
    case "restore-topic":
      return assertCreateTopic({ ...command, kind: "create-topic", partitions: 1, configs: [] })
    case "purge-topic":
      assertCount(command.deletedAtMs, "deletedAtMs")
      return assert(isUuid(command.topicId), "topicId must be a UUID")
    case "create-partitions":
      assert(isUuid(command.topicId), "topicId must be a UUID")
      return assertPartitions(command.partitions)
    case "allocate-producer-ids":
    case "settle-snapshot":
      return
    case "request-snapshot":
      return assertSnapshotRequest(command)
    case "delete-snapshot":
      return assertCount(command.snapshotId, "snapshotId")
    case "advance-feed":
      return command.updates.forEach(assertFeedUpdate)
    case "page-jumps":
    case "mark-fed-offsets":
    case "skip-late-records":
      return assertOffsetMapCommand(command)
    case "claim-producers":
      return command.claims.forEach(assertClaim)
    case "change-group":
      return assertChangeGroup(command)
    case "commit-offsets":
    case "remove-offsets":
      return assertOffsetsCommand(command)
    case "configure-topics":
      return splitByTopic(command).forEach(assertConfigure)
    case "conditional":
      return assertCommand(command.command)
    case "configure":
      return assertConfigure(command)
    case "change-security":
      return assertChangeSecurity(command)
    case "delete-records":
      return assertDeleteRecords(command)
    case "raise-format":
      return assertCount(command.level, "level")
    case "confirm-copies":
    case "abandon-region":
      return assertRiskCommand(command)
    case "end-recovered-transaction":
      return assertIdentity(command)
    default:
      return "seenSeq" in command ? assertTransactionCommand(command) : assertUpkeepCommand(command)
  }
}

const assertUpkeepCommand = (command: UpkeepCommand): void => {
  switch (command.kind) {
    case "indexed":
      return assertCount(command.throughSeq, "throughSeq")
    case "rewrite":
      return assertStep(command.step)
    case "end-move":
      assertCount(command.changedSeq, "changedSeq")
      return assert(isUuid(command.topicId), "topicId must be a UUID")
    case "list-shared-ranges":
      return command.ranges.forEach(assertSharedRange)
    case "pack-runs":
      return assertPack(command.pack)
    case "confirm-pack":
      return assert(isUuid(command.segmentId), "segmentId must be a UUID")
    case "note-time":
      return
  }
}

const assertOffsetsCommand = (
  command: Extract<Command, { readonly kind: "commit-offsets" | "remove-offsets" }>
): void => {
  assertCount(command.epoch, "epoch")
  if (command.kind === "commit-offsets") return command.offsets.forEach(assertOffset)
  assertCount(command.committedByMs, "committedByMs")
  command.offsets.forEach(assertPartition)
}

/** Returns an upper bound for the encoded size of the command's effects. */
export const commandBytesMax = (command: Command): number => {
  switch (command.kind) {
    case "commit-segment":
    case "commit-inline": {
      let bytes = command.kind === "commit-inline" ? SEGMENT_BYTES_MAX + command.bytes.length : addressBytesMax(command)
      if (command.kind === "commit-segment" && command.atRiskIn !== undefined) {
        bytes += addressBytesMax(command) + stringBytesMax(command.atRiskIn)
      }
      for (const run of command.runs) {
        bytes += RUN_BYTES_MAX + run.batches.length * (BATCH_BYTES_MAX + EXCLUDED_BYTES_MAX)
        if (run.carried !== undefined) bytes += CARRY_STEP_BYTES_MAX
        if (run.copied !== undefined) bytes += VARINT_BYTES_MAX + run.copied.transactions.length * STEP_BYTES_MAX
        const forwarded = run.copied?.forwarded ?? run.carried?.sequences
        if (forwarded !== undefined) bytes += (1 + 6 * forwarded.length) * VARINT_BYTES_MAX
      }
      return bytes
    }
    case "create-topic": {
      // A second effect may end the reservation of the name.
      let bytes = 2 * (SEGMENT_BYTES_MAX + stringBytesMax(command.name))
      for (const [key, value] of command.configs) bytes += stringBytesMax(key) + stringBytesMax(value)
      return bytes
    }
    case "delete-topic":
      return SEGMENT_BYTES_MAX + RESERVATION_BYTES_MAX
    case "restore-topic":
      // A restore may write the topic's configs again. The configs that clients can set are far smaller than half an
      // entry.
      return portLimits.entryBytesMax / 2
    case "change-group": {
      let bytes = SEGMENT_BYTES_MAX + stringBytesMax(command.groupId)
      for (const [key, value] of command.records) bytes += stringBytesMax(key) + VARINT_BYTES_MAX + (value?.length ?? 0)
      return bytes
    }
    case "commit-offsets":
      return SEGMENT_BYTES_MAX + stringBytesMax(command.groupId) + offsetsBytesMax(command.offsets)
    case "remove-offsets":
      return SEGMENT_BYTES_MAX + stringBytesMax(command.groupId) + command.offsets.length * OFFSET_BYTES_MAX
    case "configure-topics":
      return splitByTopic(command).reduce((bytes, each) => bytes + commandBytesMax(each), 0)
    case "conditional":
      return commandBytesMax(command.command)
    case "configure": {
      let bytes = SEGMENT_BYTES_MAX + stringBytesMax(command.resource.name)
      for (const [key, value] of command.after) bytes += stringBytesMax(key) + stringBytesMax(value)
      return bytes
    }
    case "change-security":
      return command.changes.reduce(
        (bytes, { key, after = "" }) => bytes + 2 * VARINT_BYTES_MAX + Buffer.byteLength(key + after),
        SEGMENT_BYTES_MAX
      )
    case "confirm-copies":
    case "abandon-region":
      return riskBytesMax(command)
    case "request-snapshot":
      return requestBytesMax(command)
    case "advance-feed":
      return command.updates.reduce((bytes, update) => bytes + updateBytesMax(update), SEGMENT_BYTES_MAX)
    case "page-jumps":
    case "mark-fed-offsets":
    case "skip-late-records":
      return offsetMapBytesMax(command)
    case "delete-records":
      return command.starts.length * LOG_START_BYTES_MAX
    case "claim-producers":
      return SEGMENT_BYTES_MAX + command.claims.length * CLAIM_BYTES_MAX
    default:
      return "seenSeq" in command ? transactionBytesMax(command) : upkeepBytesMax(command)
  }
}

/** The effects of all remaining commands have a small, fixed size. */
const upkeepBytesMax = (command: Command): number => {
  switch (command.kind) {
    case "rewrite":
      return stepBytesMax(command.step)
    case "list-shared-ranges":
      return SEGMENT_BYTES_MAX + command.ranges.length * SHARED_RANGE_BYTES_MAX
    case "pack-runs":
      return packBytesMax(command)
    case "confirm-pack":
      return SEGMENT_BYTES_MAX + stringsBytesMax(command.ackedBuckets)
    default:
      return SEGMENT_BYTES_MAX
  }
}

const addressBytesMax = ({ bucketSet, blockOffsets, ackedBuckets }: CommitSegment | Pack): number =>
  SEGMENT_BYTES_MAX + blockOffsets.length * VARINT_BYTES_MAX + stringsBytesMax([bucketSet, ...ackedBuckets])

const packBytesMax = ({ pack, deferredBytes }: PackRuns): number =>
  addressBytesMax(pack) +
  pack.partitions.length * RUN_BYTES_MAX +
  (deferredBytes === undefined ? 0 : addressBytesMax(pack) + deferredBytes.length)

const offsetsBytesMax = (offsets: ReadonlyArray<OffsetToCommit>): number =>
  offsets.reduce((bytes, { metadata }) => bytes + OFFSET_BYTES_MAX + metadata.length * 3, 0)

const transactionBytesMax = (command: TransactionCommand): number => {
  const bytes = TRANSACTION_BYTES_MAX + ("transactionalId" in command ? stringBytesMax(command.transactionalId) : 0)
  switch (command.kind) {
    case "extend-transaction":
      return bytes + command.partitions.length * OFFSET_BYTES_MAX + stringsBytesMax(command.groupIds)
    case "stage-offsets":
      return bytes + stringBytesMax(command.groupId) + offsetsBytesMax(command.offsets)
    case "expire-transactional-ids":
      return bytes + stringsBytesMax(command.transactionalIds)
    default:
      return bytes
  }
}

/** Splits the command into one Configure command per topic. */
export const splitByTopic = ({ changes }: ConfigureTopics): ReadonlyArray<Configure> =>
  changes.map(({ topicId: name, before, after }) => {
    return { kind: "configure", resource: { type: "topic", name }, before, after }
  })

/** Returns an upper bound for the size of an entry, given the sum of `commandBytesMax` over its commands. */
export const entryBytesMaxOf = (commandsBytesMax: number): number => ENTRY_BASE_BYTES + commandsBytesMax

const stringBytesMax = (value: string): number => VARINT_BYTES_MAX + value.length * 3

/** Each string may be followed or referred to by a number. */
const stringsBytesMax = (values: ReadonlyArray<string>): number =>
  values.reduce((bytes, value) => bytes + VARINT_BYTES_MAX + stringBytesMax(value), 0)

const assertTransactionCommand = (command: TransactionCommand): void => {
  assertCount(command.seenSeq, "seenSeq")
  if ("producerId" in command) assertIdentity(command)
  switch (command.kind) {
    case "init-producer":
      assertCount(command.timeoutMs, "timeoutMs")
      assertOwner(command.owner)
      return command.current && assertIdentity(command.current)
    case "extend-transaction":
      return command.partitions.forEach(assertPartition)
    case "stage-offsets":
      assertCount(command.epoch, "epoch")
      return command.offsets.forEach(assertOffset)
    case "write-abort-marker":
      return assertPartition(command)
    default:
      return
  }
}

const assertSharedRange = (range: SharedRange): void => {
  assertPartition(range)
  for (const name of ["baseOffset", "nextOffset", "basePosition", "nextPosition"] as const)
    assertCount(range[name], name)
}

const assertPack = (pack: Pack): void => {
  assertSegment(pack)
  assertCount(pack.firstSeq, "firstSeq")
  assert(Number.isSafeInteger(pack.throughSeq) && pack.throughSeq >= pack.firstSeq, "a pack must cover an entry")
  for (const place of pack.partitions) {
    assertPartition(place)
    assertCount(place.byteOffset, "byteOffset")
    assertCount(place.byteLength, "byteLength")
  }
}

const assertPartitions = (partitions: number): void =>
  assert(
    Number.isSafeInteger(partitions) && partitions >= 1 && partitions <= limits.partitionsPerTopicMax,
    `partitions must be 1 to ${limits.partitionsPerTopicMax}, got ${partitions}`
  )

const assertCreateTopic = (command: CreateTopic): void => {
  assert(isUuid(command.topicId), "topicId must be a UUID")
  assert(command.name.length >= 1 && command.name.length <= limits.topicNameLengthMax, "a topic needs a name")
  assertPartitions(command.partitions)
}

const assertChangeGroup = ({ epoch, records, ends }: ChangeGroup): void => {
  assertCount(epoch, "epoch")
  assert(!ends || records.length === 0, "a deleted group must have no records")
}

const assertPartition = ({ topicId, partition }: TopicPartition): void => {
  assert(isUuid(topicId), "topicId must be a UUID")
  assert(partition >>> 0 === partition, `partition must be a whole number >= 0, got ${partition}`)
}

const assertOffset = (committed: OffsetToCommit): void => {
  const { offset, leaderEpoch, expiresAtMs } = committed
  assertPartition(committed)
  for (const [name, value, max] of [
    ["offset", offset, Number.MAX_SAFE_INTEGER - 1],
    ["leaderEpoch", leaderEpoch, 0x7fffffff],
    ["expiresAtMs", expiresAtMs, Number.MAX_SAFE_INTEGER - 1]
  ] as const) {
    assert(Number.isSafeInteger(value) && value >= -1 && value <= max, `${name} must be -1 to ${max}, got ${value}`)
  }
}

const assertConfigure = ({ resource, before, after }: Configure): void => {
  assert(resource.type !== "topic" || isUuid(resource.name), "a topic to configure must be named by its id")
  assertConfigs(before)
  assertConfigs(after)
}

const assertConfigs = (configs: Configs): void => {
  let bytes = 0
  for (const [index, [key, value]] of configs.entries()) {
    assert(index === 0 || key > configs[index - 1]![0], `configs must be sorted by key: ${key}`)
    bytes += Buffer.byteLength(key) + Buffer.byteLength(value)
  }
  assert(
    bytes <= limits.configBytesMax,
    `the configs of one resource must be at most ${limits.configBytesMax} bytes, got ${bytes}`
  )
}

const assertChangeSecurity = ({ changes }: ChangeSecurity): void => {
  assert(changes.length <= logLimits.securityRowsPerCommand, `too many rows in one command: ${changes.length}`)
  assert(new Set(changes.map(({ key }) => key)).size === changes.length, "a command must not change a row twice")
  for (const { key, before = "", after = "" } of changes) {
    const bytes = Buffer.byteLength(key) + Math.max(Buffer.byteLength(before), Buffer.byteLength(after))
    assert(bytes <= logLimits.securityRowBytesMax, `a row of ${bytes} bytes is too large`)
  }
}

const assertDeleteRecords = ({ starts }: DeleteRecords): void => {
  assert(
    starts.length >= 1 && starts.length <= limits.logStartsPerCommand,
    `invalid number of log starts in a command: ${starts.length}`
  )
  for (const { topicId, partition, offset, position } of starts) {
    assert(isUuid(topicId), "topicId must be a UUID")
    assert(partition >>> 0 === partition, `partition must be a whole number >= 0, got ${partition}`)
    assertCount(offset, "offset")
    assertCount(position, "position")
  }
}

const assertRuns = (runs: ReadonlyArray<RunSummary>): void => {
  let checkedTopicId: string | undefined
  for (const run of runs) {
    // Runs are sorted by topic, and checking an id takes longer than checking the rest of a run.
    if (checkedTopicId === undefined || run.topicId !== checkedTopicId)
      assert(isUuid(run.topicId), "topicId must be a UUID")
    checkedTopicId = run.topicId
    assertRun(run)
  }
}

const assertSegment = (command: CommitSegment | Pack): void => {
  assert(isUuid(command.segmentId), "segmentId must be a UUID")
  assertCount(command.createdAtMs, "createdAtMs")
  assert(command.createdAtMs <= limits.timestampMsMax, "createdAtMs is out of range")
  assertCount(command.segmentBytes, "segmentBytes")
  assert(
    command.blockOffsets.length <= limits.segmentBlocksMax,
    `too many blocks in a segment: ${command.blockOffsets.length}`
  )
  let blockBefore = 0
  for (const blockOffset of command.blockOffsets) {
    assertCount(blockOffset, "blockOffsets")
    assert(blockOffset >= blockBefore, "blockOffsets must be ascending")
    blockBefore = blockOffset
  }
}

const assertRun = (run: RunSummary): void => {
  assertAbout(run.partition, run.partition >>> 0 === run.partition, "partition must be a whole number >= 0")
  assertAbout(run.byteOffset, run.byteOffset >>> 0 === run.byteOffset, "byteOffset must be within a segment")
  assertAbout(run.byteLength, run.byteLength >>> 0 === run.byteLength, "byteLength must be within a segment")
  assert(run.crc >>> 0 === run.crc, "crc must be an unsigned 32-bit number")
  assert(run.batches.length > 0, "a run must have batches")
  for (const batch of run.batches) assertBatch(batch, run.copied === undefined ? SEQUENCE_MAX : OFFSET_MAX)
  if (run.copied !== undefined) assertCopied(run, run.copied)
  if (run.carried === undefined) return
  assertCarryStep(run.carried)
  assert(run.copied === undefined && run.batches.length === 1, "a carried run must be one batch that is not mirrored")
  for (const batch of run.carried.sequences ?? []) {
    assertForwarded(batch)
    assert(batch.baseOffset < run.batches[0]!.offsetCount, "a carried run must contain the batches that it lists")
  }
}

const assertForwarded = (batch: ForwardedBatch): void => {
  assertBatch({ ...batch, maxTimestampMs: batch.appendTimeMs }, SEQUENCE_MAX)
  assertCount(batch.producerId, "producerId")
  assertCount(batch.baseOffset, "baseOffset")
}

/** The largest offset. The offset after it must also be a safe integer. */
const OFFSET_MAX = Number.MAX_SAFE_INTEGER - 1

const assertCopied = ({ batches, timestampType }: RunSummary, copied: CopiedRun): void => {
  const { expectedOffset, transactions, forwarded = [] } = copied
  forwarded.forEach(assertForwarded)
  assertCount(expectedOffset, "expectedOffset")
  assert(timestampType === "create", "a mirrored run must keep its timestamps")
  assert(
    batches.every(({ producerId }) => producerId === -1),
    "a mirrored run must not carry producer ids"
  )
  const nextOffset = batches.reduce((sum, { offsetCount }) => sum + offsetCount, expectedOffset)
  assert(nextOffset <= OFFSET_MAX, `a mirrored run ends beyond the largest offset, at ${nextOffset}`)
  let before = expectedOffset
  for (const { producerId, offset } of transactions) {
    assertCount(producerId, "producerId")
    assertAbout(producerId, producerId <= PRODUCER_ID_MAX, PRODUCER_ID_RULE)
    assert(
      offset >= before && offset < nextOffset,
      `a transaction step at offset ${offset} is outside ${before} to ${nextOffset}`
    )
    before = offset
  }
}

const assertBatch = (batch: BatchSummary, offsetsMax: number): void => {
  const { offsetCount, maxTimestampMs, producerId, producerEpoch, baseSequence, transaction } = batch
  assert(
    offsetCount > 0 && offsetCount <= offsetsMax && Number.isInteger(offsetCount),
    "a batch must have a valid offset count"
  )
  assertAbout(
    maxTimestampMs,
    Number.isSafeInteger(maxTimestampMs) && Math.abs(maxTimestampMs) <= limits.timestampMsMax,
    "maxTimestampMs must be within 2^51 of 1970"
  )
  if (producerId === -1) {
    assert(producerEpoch === -1 && baseSequence === -1, "a batch without a producer id must have no epoch or sequence")
    return assert(transaction === undefined, "a transactional batch must have a producer id")
  }
  assertIdentity(batch)
  assertOwner(batch.owner)
  if (transaction?.kind === "marker") {
    return assert(offsetCount === 1 && baseSequence === -1, "a marker must have one offset and no sequence")
  }
  if (transaction !== undefined) assertCount(transaction.seenSeq, "seenSeq")
  assert(
    Number.isInteger(baseSequence) && baseSequence >= 0 && baseSequence <= SEQUENCE_MAX,
    "a sequence must be an int32"
  )
}

const PRODUCER_ID_RULE = `producerId must be at most ${PRODUCER_ID_MAX}`

const assertIdentity = ({ producerId, producerEpoch }: ProducerIdentity): void => {
  assertCount(producerId, "producerId")
  assertAbout(producerId, producerId <= PRODUCER_ID_MAX, PRODUCER_ID_RULE)
  assert(
    Number.isInteger(producerEpoch) && producerEpoch >= 0 && producerEpoch <= EPOCH_MAX,
    "an epoch must be an int16"
  )
}

const assertCommit = (command: CommitBatches): void => {
  if (command.kind === "commit-segment") assertSegment(command)
  assertRuns(command.runs)
  if (command.kind === "commit-inline") assertInline(command)
}

const assertClaim = (claim: ProducerClaim): void => {
  assertPartition(claim)
  assertIdentity(claim)
  assertOwner(claim.owner)
}

const assertOwner = (owner = 0): void => {
  assert(Number.isInteger(owner) && owner >= 0 && owner < 256 ** OWNER_BYTES, "an owner must fit into 48 bits")
}
