/** Declares the cluster command `snapshot`. Users' scripts depend on the fields of its results. */
import { Schema } from "effect"
import { declareCommand, NO_ARGUMENTS, withDefault } from "#core/server/cluster-commands.ts"
import { logLimits } from "#core/log/limits.ts"
import { limits } from "#core/model/limits.ts"

const { snapshotNameLengthMax } = logLimits

const name = Schema.String.check(
  Schema.isPattern(new RegExp(`^[A-Za-z0-9][A-Za-z0-9._:+-]{0,${snapshotNameLengthMax - 1}}$`), {
    message: `must have 1 to ${snapshotNameLengthMax} letters, digits and the characters . _ : + -, and start with a letter or a digit`
  })
)

const durationMs = (value: number, maximum: number) =>
  withDefault(Schema.Int.check(Schema.isBetween({ minimum: 1, maximum })), value)

const Creation = Schema.Struct({
  name,
  /** Names or patterns. */
  topics: Schema.Array(Schema.String).check(Schema.isMinLength(1, { message: "must list at least one topic" })),
  ttlMs: durationMs(logLimits.snapshotTtlMsDefault, logLimits.snapshotTtlMsMax),
  waitMs: durationMs(logLimits.snapshotWaitMsDefault, logLimits.snapshotWaitMsMax)
})
export type Creation = typeof Creation.Type

const head = { name: Schema.String, takenAt: Schema.String, expiresAt: Schema.String }

const SnapshotSummary = Schema.Struct({ ...head, topics: Schema.Array(Schema.String), partitionCount: Schema.Int })
export type SnapshotSummary = typeof SnapshotSummary.Type

const TopicRanges = Schema.Struct({
  topic: Schema.String,
  /**
   * Whether the topic was a mirror topic when the snapshot was taken, or is one now. A mirror copies each partition on
   * its own, so the ranges may cut the source's transactions.
   */
  isMirror: Schema.optionalKey(Schema.Boolean),
  /** `endOffset` is the offset after the last record. */
  partitions: Schema.Array(Schema.Struct({ partition: Schema.Int, startOffset: Schema.Int, endOffset: Schema.Int }))
})
export type TopicRanges = typeof TopicRanges.Type

const SnapshotRanges = Schema.Struct({ ...head, topics: Schema.Array(TopicRanges) })
export type SnapshotRanges = typeof SnapshotRanges.Type

/** What a snapshot waited for. */
const WaitedFor = Schema.Struct({
  /** The number of open transactions, and the transactional ids of the oldest ones. */
  transactionCount: Schema.Int,
  transactionalIds: Schema.Array(Schema.String),
  /** The topics whose compaction was completing a step. */
  compactedTopics: Schema.Array(Schema.String)
})
export type WaitedFor = typeof WaitedFor.Type

/**
 * A timeout is an outcome and not a refusal. After a refusal, the program would try the next agent, and producers would
 * be held back again.
 */
const Created = Schema.Union([
  Schema.Struct({ outcome: Schema.Literals(["taken", "existed"]), snapshot: SnapshotRanges }),
  Schema.Struct({ outcome: Schema.Literal("timed-out"), ...WaitedFor.fields })
])
export type Created = typeof Created.Type

/** The longest time that a creation waits for one pending snapshot. */
export const PENDING_MS_MAX = logLimits.snapshotWaitMsMax + limits.commandResolveMs

export const SnapshotCommand = declareCommand("snapshot", {
  /** A request may wait for another caller's snapshot, and then for its own. */
  create: { arguments: Creation, result: Created, permission: "Alter", timeoutMs: 2 * PENDING_MS_MAX },
  list: {
    arguments: NO_ARGUMENTS,
    result: Schema.Struct({ snapshots: Schema.Array(SnapshotSummary) }),
    permission: "Describe"
  },
  show: { arguments: Schema.Struct({ name }), result: SnapshotRanges, permission: "Describe" },
  /** A snapshot that does not exist is not an error, because the request may be a retry. */
  delete: {
    arguments: Schema.Struct({ name }),
    result: Schema.Struct({ existed: Schema.Boolean }),
    permission: "Alter"
  }
})
