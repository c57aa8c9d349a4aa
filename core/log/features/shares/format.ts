/** The commands and effects of share groups, and their codecs [pure]. */
import { stringBytesMax, stringsBytesMax } from "#core/log/format/checks.ts"
import {
  flag,
  list,
  number,
  oneOf,
  optional,
  optionalText,
  record,
  text,
  uuid,
  type ValueOf
} from "#core/log/format/field.ts"
import { PARTITION_FIELDS, type TopicPartition } from "#core/log/format/partition.ts"
import { type PendingRange, type SharePlace, type ShareUpdate } from "./share-partition.ts"
import { type Tagged } from "#core/log/format/kinds.ts"

export const SHARES_FORMAT = { level: 6 }

export const groupId = text("share group id")

export const memberField = record({
  memberId: text("member id"),
  epoch: number("member epoch"),
  /** The epoch that the member sent last. It stays valid, because the response with the new one may be lost. */
  previousEpoch: number("previous member epoch"),
  rackId: optionalText("rack"),
  clientId: text("client id"),
  clientHost: text("client host"),
  topicNames: list("subscribed topics", 1, text("topic name")),
  /** A member is assigned all partitions of its topics. */
  assigned: list("assigned topics", 17, record({ topicId: uuid("topic id"), partitionCount: number("partitions") }))
})
export type ShareMember = ValueOf<typeof memberField>

export const memberBytesMax = (member: Omit<ShareMember, "epoch">): number =>
  128 +
  stringBytesMax(member.memberId + member.clientId + member.clientHost + (member.rackId ?? "")) +
  stringsBytesMax(member.topicNames) +
  24 * member.assigned.length

export const groupField = record({
  groupId,
  /** It rises with every change of a member. A group that never had one has the epoch 0. */
  epoch: number("group epoch"),
  members: list("members", 8, memberField)
})
export type ShareGroup = ValueOf<typeof groupField>

const shareOffsetField = record({ ...PARTITION_FIELDS, offset: number("start offset") })
export type ShareOffset = ValueOf<typeof shareOffsetField>

/** Adds or replaces a member, or removes it if `member` is undefined. The first member creates the group. */
export interface ChangeShareMember {
  readonly kind: "change-share-member"
  /** The sequencer's epoch. */
  readonly epoch: number
  readonly groupId: string
  readonly memberId: string
  readonly member: Omit<ShareMember, "epoch"> | undefined
}

const RESET_FIELDS = {
  groupId,
  /** These share partitions start again, without locks or delivery counts. */
  offsets: list("start offsets", 18, shareOffsetField),
  removed: list("removed start offsets", 17, record<TopicPartition>(PARTITION_FIELDS)),
  /** Whether the whole group is deleted. Otherwise it is created if necessary. */
  ends: flag("end of a share group")
}

/** Gives an existing group a start offset in those of the partitions in which it has none. */
export const startField = record({ groupId, offsets: RESET_FIELDS.offsets })
export type StartShares = Tagged<"start-shares", typeof startField>

/** Changes a group without members. A late repetition is refused if a member has joined since `groupEpoch`. */
export const resetField = record({ ...RESET_FIELDS, groupEpoch: number("group epoch") })
export type ResetShares = Tagged<"reset-shares", typeof resetField>

/** `other-type` means that a consumer group has the id, and `full` that a limit on all groups is reached. */
export const SHARE_VERDICTS = [
  "done",
  "deposed",
  /** No sequencer returns this. It keeps the numbers of the results after it. */
  "too-early",
  "unknown",
  "other-type",
  "not-empty",
  "group-full",
  "full"
] as const
export type ShareVerdict = (typeof SHARE_VERDICTS)[number]

/**
 * | outcome | effect | if the lock is lost |
 * |---|---|---|
 * | `finished` | The records are accepted or rejected | The whole settlement fails |
 * | `renewed` | The lock is extended | The whole settlement fails |
 * | `released` | The records become available, with the given delivery count | The range is ignored |
 * | `discarded` | The records have reached the delivery limit | The range is ignored |
 * | `skipped` | The offsets have no records for the group | It needs no lock |
 */
const OUTCOMES = ["finished", "renewed", "released", "discarded", "skipped"] as const

export type SettledRange = Settlement["ranges"][number]

const wantedField = record({
  ...PARTITION_FIELDS,
  /** The high watermark or last stable offset that the agent knows. */
  readableOffset: number("readable offset"),
  /** Whether the agent has waited in vain for the region whose turn it is. */
  hasYielded: flag("yield")
})
export type WantedShare = ValueOf<typeof wantedField>

export const SETTLEMENT_RESULTS = ["settled", "lock-lost", "full"] as const
export type SettlementResult = (typeof SETTLEMENT_RESULTS)[number]

export const memberChangedField = record({
  groupId,
  groupEpoch: number("group epoch"),
  memberId: text("member id"),
  member: optional("member", memberField)
})
export type ShareMemberChanged = Tagged<"share-member-changed", typeof memberChangedField>

export const sharesResetField = record(RESET_FIELDS)
export type SharesReset = Tagged<"shares-reset", typeof sharesResetField>

export interface ShareUpdated extends SharePlace, ShareUpdate {
  readonly kind: "share-updated"
}

export type ShareEffect = ShareMemberChanged | SharesReset | ShareUpdated

export const RANGE_FIELDS = { baseOffset: number("base offset"), nextOffset: number("next offset") }
const LOCK_FIELDS = { deliveryCount: number("delivery count"), lockId: number("lock id") }

export const pendingField = list(
  "pending ranges",
  5,
  record<PendingRange>({ ...RANGE_FIELDS, ...LOCK_FIELDS, lockedUntilMs: number("end of a lock") })
)

export const SHARE_FIELDS = {
  groupId,
  ...PARTITION_FIELDS,
  endOffset: number("end offset"),
  turns: list("turns", 1, text("region"))
}

export const settlementField = record({
  groupId,
  ...PARTITION_FIELDS,
  ranges: list("settled ranges", 5, record({ ...RANGE_FIELDS, ...LOCK_FIELDS, outcome: oneOf("outcome", OUTCOMES) })),
  /** The duration of a renewed lock. */
  lockMs: number("lock duration")
})
export type Settlement = ValueOf<typeof settlementField>

/** Locks up to `recordsMax` offsets, from the partitions in order. The sender finds them in its log state by `lockId`. */
export const acquisitionField = record({
  groupId,
  region: text("region"),
  lockId: number("lock id"),
  lockMs: number("lock duration"),
  recordsMax: number("maximum of records"),
  pendingMax: number("maximum of pending records"),
  deliveryLimit: number("delivery limit"),
  partitions: list("wanted partitions", 19, wantedField)
})
export type Acquisition = ValueOf<typeof acquisitionField>

/** The settlements are decided first. Everything names its lock, so the command is safe to repeat. */
export const deliverField = record({
  settlements: list("settlements", 20, settlementField),
  acquisitions: list("acquisitions", 8, acquisitionField)
})
export type DeliverShares = Tagged<"deliver-shares", typeof deliverField>
