/**
 * The requests, responses, actions and snapshots of the group state machine [pure].
 *
 * Requests and responses have the fields of the newest version of Kafka's messages (JoinGroup 0-9, SyncGroup 0-5,
 * Heartbeat 0-4, LeaveGroup 0-5). The caller fills in Kafka's defaults for older versions. Times are milliseconds on
 * the caller's monotonic clock. The types of the KIP-848 protocol are in consumer/consumer-types.ts.
 */
import { type Uuid } from "#core/model/uuid.ts"
import {
  type ConsumerGroupSettings,
  type ConsumerGroupState,
  type ConsumerHeartbeatResponse
} from "./consumer/consumer-types.ts"

/** The number by which the caller identifies a request. Each request gets exactly one response. */
export type RequestToken = number

export type GroupState = "Empty" | "PreparingRebalance" | "CompletingRebalance" | "Stable" | "Dead"

export interface MemberProtocol {
  readonly name: string
  readonly metadata: Uint8Array
}

export interface MemberName {
  /** Empty in a request if the client is not a member yet, or if an administrator names the member by its instance id. */
  readonly memberId: string
  readonly instanceId: string | null
}

export interface MemberClient extends MemberName {
  readonly clientId: string
  readonly clientHost: string
}

export interface MemberTimeouts {
  /** JoinGroup v0 has no such field, so the caller passes the session timeout. */
  rebalanceTimeoutMs: number
  sessionTimeoutMs: number
}

export type MemberDetails = MemberClient & Readonly<MemberTimeouts>

export interface JoinRequest extends MemberDetails {
  readonly groupId: string
  /** The API version. From v4 on a member id is issued first (KIP-394), and v9 adds `skipAssignment` (KIP-814). */
  readonly version: number
  readonly protocolType: string
  /** The protocols in the member's order of preference. */
  readonly protocols: ReadonlyArray<MemberProtocol>
  readonly reason: string | null
  /** A new UUID as text, for the id of a new member. */
  readonly freshId: string
}

export interface JoinedMember extends MemberName {
  readonly metadata: Uint8Array
}

export interface JoinResponse {
  readonly errorCode: number
  readonly generationId: number
  readonly protocolType: string | null
  /** Before version 7, null is sent as "". */
  readonly protocolName: string | null
  readonly leader: string
  readonly skipAssignment: boolean
  readonly memberId: string
  /** Only the leader gets the members. */
  readonly members: ReadonlyArray<JoinedMember>
}

export interface SyncRequest extends HeartbeatRequest {
  /** The API version. From v5 on, the protocol type and name are required (KIP-559). */
  readonly version: number
  readonly protocolType: string | null
  readonly protocolName: string | null
  /** Only the leader sends assignments. */
  readonly assignments: ReadonlyArray<{ readonly memberId: string; readonly assignment: Uint8Array }>
}

export interface SyncResponse {
  readonly errorCode: number
  readonly protocolType: string | null
  readonly protocolName: string | null
  readonly assignment: Uint8Array
}

export interface HeartbeatRequest extends MemberName {
  readonly groupId: string
  readonly generationId: number
}

export interface LeaveRequest {
  readonly groupId: string
  /** Versions 0-2 have exactly one member. */
  readonly members: ReadonlyArray<MemberName & { readonly reason: string | null }>
}

export interface LeaveResponse {
  /**
   * The error of the whole request. Versions 0-2 have only one error field, so if this is NONE they return the error of
   * their single member.
   */
  readonly errorCode: number
  readonly members: ReadonlyArray<MemberName & { readonly errorCode: number }>
}

export interface OffsetCommitClaim extends HeartbeatRequest {
  /** The API's version. */
  readonly version: number
  /** True for TxnOffsetCommit. */
  readonly isTransactional?: boolean
  /**
   * The partitions to commit. `generationId` holds the member's epoch if the group is a KIP-848 group. The member may
   * then commit only partitions that it already had in that epoch (KIP-1251).
   */
  readonly partitions: ReadonlyArray<{ readonly topicId: Uuid; readonly partition: number }>
}

export interface MemberSnapshot extends MemberDetails {
  /** The member's metadata for the group's protocol. As in Kafka, metadata for other protocols is not stored. */
  readonly subscription: Uint8Array
  readonly assignment: Uint8Array
}

/**
 * The state of a classic group that is stored for the next coordinator. A group that is loaded from it is Empty or
 * Stable. The snapshot has no deadlines, because all sessions restart when the group is loaded.
 */
export interface GroupSnapshot {
  /** Null if no member has ever joined. */
  readonly protocolType: string | null
  readonly generation: number
  readonly protocol: string | null
  readonly leader: string | null
  readonly members: ReadonlyArray<MemberSnapshot>
}

export type GroupAction =
  | { readonly kind: "joinResponse"; readonly token: RequestToken; readonly response: JoinResponse }
  | { readonly kind: "syncResponse"; readonly token: RequestToken; readonly response: SyncResponse }
  | { readonly kind: "heartbeatResponse"; readonly token: RequestToken; readonly errorCode: number }
  | { readonly kind: "leaveResponse"; readonly token: RequestToken; readonly response: LeaveResponse }
  | { readonly kind: "deleteResponse"; readonly token: RequestToken; readonly errorCode: number }
  | {
      readonly kind: "consumerHeartbeatResponse"
      readonly token: RequestToken
      readonly response: ConsumerHeartbeatResponse
    }
  /**
   * The caller must append these records, in the order of the actions. It must then call `Groups.confirmed` with the id
   * exactly once, even if the append failed.
   */
  | {
      readonly kind: "persist"
      readonly id: number
      readonly groupId: string
      readonly records: GroupRecords
      /** Whether the group is deleted, with all its records and offsets. */
      readonly ends: boolean
    }
  /**
   * The caller must call `Groups.wake` at this time or later. This action replaces the group's previous `schedule`
   * action.
   */
  | { readonly kind: "schedule"; readonly groupId: string; readonly atMs: number }
  /** This action is only for logs and metrics. */
  | { readonly kind: "rebalancing"; readonly groupId: string; readonly generation: number; readonly reason: string }

export type ResponseAction = Extract<GroupAction, { readonly token: RequestToken }>

/** Changes to a group's records in the log. A key without a value is removed. */
export type GroupRecords = ReadonlyArray<readonly [key: string, value: Uint8Array | undefined]>

export interface GroupSettings {
  /** `group.initial.rebalance.delay.ms`. */
  readonly initialRebalanceDelayMs: number
  /** `group.max.size`. A group also never exceeds `limits.groupMembersMax`, whatever this setting is. */
  readonly maxSize: number
  /** `group.min.session.timeout.ms`, `group.max.session.timeout.ms`. */
  readonly sessionTimeoutMinMs: number
  readonly sessionTimeoutMaxMs: number
  /** Returns the `group.consumer.*` settings of a group, including the group's own overrides. */
  readonly consumerGroup: (groupId: string) => ConsumerGroupSettings
  /**
   * Whether a member's regular expression matches only the topics that the member has permission to describe. The
   * default is false.
   */
  readonly filtersTopics?: boolean
  /** Returns whether a share group has the id, so that no other group can be created with it. */
  readonly isShareGroup?: (groupId: string) => boolean
}

interface DescribedMember extends MemberClient {
  /** Empty unless the group is Stable. */
  readonly metadata: Uint8Array
  readonly assignment: Uint8Array
}

export interface DescribedGroup {
  readonly errorCode: number
  readonly groupId: string
  readonly state: GroupState | ""
  readonly protocolType: string
  /** Empty unless the group is Stable. */
  readonly protocol: string
  readonly members: ReadonlyArray<DescribedMember>
}

export interface ListedGroup {
  readonly groupId: string
  readonly protocolType: string
  readonly state: GroupState | ConsumerGroupState
  readonly type: "classic" | "consumer" | "share"
}
