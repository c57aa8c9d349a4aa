/**
 * Commits, stages and removes the offsets of groups, at the coordinator.
 *
 * Each commit is one log command, and the sequencer batches the commands of all groups into one entry. The group's
 * state machine validates a commit immediately before it is submitted, so commits and rebalances are totally ordered.
 */
import { Effect } from "effect"
import { type CommitLogError } from "#core/log/commit-log.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { errorOfGroupCommand, errorOfStagedOffsets } from "#core/log/kafka-error.ts"
import { type StageOffsets, type TransactionRequest } from "#core/log/features/transactions/format.ts"
import { stagingProducer } from "#core/log/features/transactions/transaction-rules.ts"
import { type OffsetCommitClaim } from "#core/groups/rules/group-types.ts"
import { groupsWithin } from "#core/model/collections/sized-groups.ts"
import { type ActingCoordinator } from "./acting-coordinator.ts"
import { type OrderedCommit, writerIdOfMember } from "./commit-order.ts"
import { type GroupClient, UNKNOWN_ORIGIN } from "./group-api.ts"
import { coordinatorLimits } from "./limits.ts"
import { type OffsetToCommit, type TopicPartition } from "#core/log/format/partition.ts"
import { type CommitOffsets, type CommitOffsetsResult } from "#core/log/features/groups/feature.ts"

/**
 * The coordinator's result for a commit that may be late (commit-order.ts). Only an agent that has sent the request's
 * origin gets it, and that agent never passes it on to the client.
 */
export const ERROR_LATE_COMMIT = errorCodes.CONCURRENT_TRANSACTIONS

/**
 * Commits the offsets, and returns an error code for each in the same order. The caller has already resolved topics and
 * partitions.
 */
export const commitOffsets = (
  coordinator: ActingCoordinator,
  claim: OffsetCommitClaim & Pick<CommitOffsets, "copy">,
  { clientHost, clientId, origin = UNKNOWN_ORIGIN }: GroupClient,
  offsets: ReadonlyArray<OffsetToCommit>
): Effect.Effect<ReadonlyArray<number>> => {
  const { log, epoch, counters } = coordinator
  const { groupId, memberId, copy } = claim
  // A mirror's client id changes with every commit.
  const writerId =
    memberId === "" ? `client ${clientHost} ${copy === undefined ? clientId : ""}` : writerIdOfMember(memberId)
  const commit = { groupId, writerId, isTransactional: false, origin, offsets }
  return submitOffsets(coordinator, commit, {
    check: () => problemOfClaim(coordinator, claim),
    submit: (part) =>
      Effect.map(log.submit({ kind: "commit-offsets", epoch, groupId, offsets: part, copy }), ({ result, unknown }) => {
        const codes = part.map(() => COMMIT_ERRORS[result])
        for (const at of unknown) codes[at] = errorCodes.UNKNOWN_TOPIC_OR_PARTITION
        if (result === "committed") counters.offsetsCommitted += part.length - unknown.length
        return codes
      })
  })
}

type Staging = TransactionRequest & Pick<StageOffsets, "addsGroup"> & Pick<GroupClient, "origin">

/** Works like `commitOffsets`, but the group gets the offsets only if the producer's transaction commits. */
export const stageOffsets = (
  coordinator: ActingCoordinator,
  claim: OffsetCommitClaim,
  { origin = UNKNOWN_ORIGIN, ...transaction }: Staging,
  offsets: ReadonlyArray<OffsetToCommit>
): Effect.Effect<ReadonlyArray<number>> => {
  const { log, epoch, counters } = coordinator
  const { groupId } = claim
  const commit = { groupId, writerId: `producer ${transaction.producerId}`, isTransactional: true, origin, offsets }
  return submitOffsets(coordinator, commit, {
    check: () => {
      if (coordinator.isOver) return errorCodes.NOT_COORDINATOR
      // As in Kafka, an error of the producer takes precedence over an error of the member.
      const producer = stagingProducer(log.state.transactions, { ...transaction, groupId })
      if (typeof producer !== "string") return problemOfClaim(coordinator, { ...claim, isTransactional: true })
      return errorOfStagedOffsets(producer)
    },
    submit: (part) =>
      Effect.map(log.submit({ kind: "stage-offsets", ...transaction, epoch, groupId, offsets: part }), ({ result }) => {
        if (result === "done") counters.offsetsCommitted += part.length
        return part.map(() => errorOfStagedOffsets(result))
      })
  })
}

interface OffsetWriter {
  /** Returns the error code that applies to all offsets, or NONE. */
  readonly check: () => number
  /** Submits one command, and returns an error code for each of its offsets. */
  readonly submit: (part: ReadonlyArray<OffsetToCommit>) => Effect.Effect<ReadonlyArray<number>, CommitLogError>
}

const submitOffsets = (
  coordinator: ActingCoordinator,
  commit: OrderedCommit,
  { check, submit }: OffsetWriter
): Effect.Effect<ReadonlyArray<number>> => {
  const { groupId, offsets } = commit
  const { commitOrder } = coordinator
  const problem = check()
  if (problem !== errorCodes.NONE) return Effect.succeed(offsets.map(() => problem))
  const codes = offsets.map((offset) => problemOf(offset, coordinator.settings.offsetMetadataLengthMax))
  const valid = offsets.flatMap((offset, index) => (codes[index] === errorCodes.NONE ? [{ offset, index }] : []))
  // Each part must fit into a log entry.
  const parts = groupsWithin(
    valid,
    ({ offset }) => OFFSET_LENGTH + offset.metadata.length,
    coordinatorLimits.offsetsCommandLength
  )
  const commits = parts.map((part, nth) => {
    const setAllErrorCodes = (errorCode: number): void => {
      for (const { index } of part) codes[index] = errorCode
    }
    return Effect.suspend(() => {
      // Check the member again, because a rebalance may have started since the previous part of the commit was
      // submitted.
      const refusal = nth === 0 ? errorCodes.NONE : check()
      if (refusal !== errorCodes.NONE) return Effect.sync(() => setAllErrorCodes(refusal))
      const committed = Effect.match(submit(part.map(({ offset }) => offset)), {
        onFailure: (error) => setAllErrorCodes(errorOfGroupCommand(error)),
        onSuccess: (ofPart) => {
          for (const [at, { index }] of part.entries()) codes[index] = ofPart[at]!
          if (ofPart.includes(errorCodes.NONE) && !coordinator.isOver) coordinator.groups.noteOffsets(groupId)
        }
      })
      return coordinator.committing(groupId, committed)
    })
  })
  // Submit the parts one at a time. Otherwise one large request could fill the log's queue, and its remaining parts
  // would be rejected.
  const submitted = Effect.as(Effect.all(commits, { discard: true }), codes)
  return Effect.suspend(() =>
    commitOrder.isLate(commit)
      ? Effect.succeed(offsets.map(() => ERROR_LATE_COMMIT))
      : Effect.ensuring(submitted, Effect.sync(commitOrder.begin(commit)))
  )
}

const problemOfClaim = (coordinator: ActingCoordinator, claim: OffsetCommitClaim): number =>
  coordinator.isOver ? errorCodes.NOT_COORDINATOR : coordinator.groups.mayCommit(claim, coordinator.nowMs)

/** An upper limit for the encoded size of an offset without its metadata. */
const OFFSET_LENGTH = 64

const problemOf = ({ offset, metadata }: OffsetToCommit, metadataLengthMax: number): number => {
  if (metadata.length > metadataLengthMax) return errorCodes.OFFSET_METADATA_TOO_LARGE
  // No record can have an offset this large, and the log would reject it.
  return offset >= Number.MAX_SAFE_INTEGER ? errorCodes.INVALID_COMMIT_OFFSET_SIZE : errorCodes.NONE
}

const COMMIT_ERRORS: Readonly<Record<CommitOffsetsResult["result"], number>> = {
  committed: errorCodes.NONE,
  deposed: errorCodes.NOT_COORDINATOR,
  // Clients do not retry this error. A retry would not help until other offsets are removed.
  full: errorCodes.INVALID_COMMIT_OFFSET_SIZE
}

/** Removes offsets that were committed or staged before this call. Returns an error code. */
export const removeOffsets = (
  { log, epoch }: ActingCoordinator,
  groupId: string,
  offsets: ReadonlyArray<TopicPartition>
): Effect.Effect<number> => {
  if (offsets.length === 0) return Effect.succeed(errorCodes.NONE)
  const command = { epoch, groupId, offsets, committedByMs: log.nowMs(), includesStaged: true }
  return Effect.match(log.submit({ kind: "remove-offsets", ...command }), {
    onFailure: errorOfGroupCommand,
    onSuccess: ({ result }) => (result === "removed" ? errorCodes.NONE : errorCodes.NOT_COORDINATOR)
  })
}
