/**
 * Looks up topics by name or id. A handler never reports a topic as missing based only on this agent's log state,
 * because another agent may have just created the topic. The handler first waits for a log barrier. One barrier covers
 * all missing topics of a request.
 */
import { Effect } from "effect"
import { HIGH_EPOCH, LOG_EPOCH } from "#core/model/leader-epoch.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type LogState, type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { UUID_ZERO } from "#core/model/uuid.ts"
import { errorCodes, refusal } from "#core/protocol/error-codes.ts"
import { ERROR_UNCONFIRMED } from "#core/log/kafka-error.ts"

/** Identifies a topic by id, or by name if the id is zero. */
export interface TopicReference {
  readonly name: string | null
  readonly topicId: string
}

/** Whether a log barrier has confirmed the local state, so that a missing topic really does not exist. */
export type Certainty = "confirmed" | "unconfirmed"

export const referenceTo = (name: string): TopicReference => ({ name, topicId: UUID_ZERO })

export const findTopic = (state: LogState, { name, topicId }: TopicReference): TopicState | undefined => {
  if (topicId !== UUID_ZERO) return state.topicById(topicId)
  return name === null ? undefined : state.topicByName(name)
}

/**
 * Waits until the log state has everything that is in the log now. Returns "unconfirmed" if the database does not
 * respond.
 */
export const confirmState = (log: CommitLog["Service"]): Effect.Effect<Certainty> =>
  Effect.match(log.barrier, { onSuccess: () => "confirmed" as const, onFailure: () => "unconfirmed" as const })

const CONFIRMED: Effect.Effect<Certainty> = Effect.succeed("confirmed")

export const UNCONFIRMED = refusal(ERROR_UNCONFIRMED, "the metadata database is not responding")

export const repeatedOf = <T>(values: Iterable<T>): ReadonlySet<T> => {
  const seen = new Set<T>()
  const repeated = new Set<T>()
  for (const value of values) (seen.has(value) ? repeated : seen).add(value)
  return repeated
}

/** Waits for a log barrier, unless the log state already has all these topics and partitions. */
export const confirmIfMissing = (
  log: CommitLog["Service"],
  references: Iterable<TopicReference & { readonly partitions?: ReadonlyArray<number> }>
): Effect.Effect<Certainty> => {
  for (const reference of references) {
    const topic = findTopic(log.state, reference)
    const count = topic?.partitions.length ?? 0
    if (topic === undefined || reference.partitions?.some((partition) => partition >= count)) return confirmState(log)
  }
  return CONFIRMED
}

/** Works like `confirmIfMissing`, for the topics of a request that has only their names. */
export const confirmIfMissingByName = (
  log: CommitLog["Service"],
  topics: ReadonlyArray<{
    readonly name: string
    readonly partitions: ReadonlyArray<{ readonly partitionIndex: number }>
  }>
): Effect.Effect<Certainty> =>
  confirmIfMissing(
    log,
    topics.map(({ name, partitions }) => ({
      ...referenceTo(name),
      partitions: partitions.map((each) => each.partitionIndex)
    }))
  )

export const errorOfMissing = ({ name, topicId }: TopicReference, certainty: Certainty): number => {
  if (certainty === "unconfirmed") return ERROR_UNCONFIRMED
  return topicId === UUID_ZERO && name !== null ? errorCodes.UNKNOWN_TOPIC_OR_PARTITION : errorCodes.UNKNOWN_TOPIC_ID
}

/** Returns the partition, or the error code for the response. */
export const findPartition = (
  topic: TopicState | undefined,
  reference: TopicReference,
  partition: number,
  certainty: Certainty
): PartitionState | number => {
  if (topic === undefined) return errorOfMissing(reference, certainty)
  return (
    topic.partitions[partition] ??
    (certainty === "unconfirmed" ? ERROR_UNCONFIRMED : errorCodes.UNKNOWN_TOPIC_OR_PARTITION)
  )
}

export const findPartitionByName = (state: LogState, name: string, partition: number, certainty: Certainty) =>
  findPartition(state.topicByName(name), referenceTo(name), partition, certainty)

/** Checks a client's leader epoch (KIP-320). It is refused only if no agent can have reported it. */
export const checkLeaderEpoch = (currentLeaderEpoch: number): number =>
  currentLeaderEpoch > LOG_EPOCH && currentLeaderEpoch < HIGH_EPOCH ? errorCodes.UNKNOWN_LEADER_EPOCH : errorCodes.NONE
