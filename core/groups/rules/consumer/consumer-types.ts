/**
 * The requests, responses and settings of KIP-848 groups [pure]. The types have the shape of the newest version of
 * ConsumerGroupHeartbeat (0-1) and ConsumerGroupDescribe (0-1).
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type ConsumerGroupHeartbeat } from "#core/protocol/api/68-consumer-group-heartbeat.ts"
import { type ConsumerGroupDescribe } from "#core/protocol/api/69-consumer-group-describe.ts"
import { type RequestOf, type ResponseOf } from "#core/protocol/schema.ts"

export interface PartitionsOfTopic {
  readonly topicId: Uuid
  readonly partitions: ReadonlyArray<number>
}

/** The request, with details from its connection. */
export interface ConsumerHeartbeatRequest extends RequestOf<typeof ConsumerGroupHeartbeat> {
  /** The API version. From v1 on, the member generates its own id (KIP-1082). */
  readonly version: number
  readonly clientId: string
  readonly clientHost: string
  /** A new UUID as text, for a member that has no id. */
  readonly freshId: string
  /** See `GroupSettings.filtersTopics`. */
  readonly topicFilter?: TopicFilter | undefined
}

export type ConsumerHeartbeatResponse = Omit<ResponseOf<typeof ConsumerGroupHeartbeat>, "throttleTimeMs">

export type ConsumerGroupState = "Empty" | "Assigning" | "Reconciling" | "Stable" | "Dead"

export type AssignorName = "uniform" | "range"

/** `group.consumer.migration.policy`: whether a group with members may convert from one protocol to the other. */
export type MigrationPolicy = "disabled" | "upgrade" | "downgrade" | "bidirectional"

/** The values of Kafka's `group.consumer.*` settings. */
export interface ConsumerGroupSettings {
  readonly sessionTimeoutMs: number
  readonly heartbeatIntervalMs: number
  readonly maxSize: number
  /** The assignors that members may request. The first one is the default. */
  readonly assignors: ReadonlyArray<AssignorName>
  readonly migrationPolicy: MigrationPolicy
  /**
   * The minimum time between two assignments of a group (KIP-1263), so that many consecutive joins cause one rebalance.
   */
  readonly assignmentIntervalMs: number
}

export type DescribedConsumerGroup = Omit<
  ResponseOf<typeof ConsumerGroupDescribe>["groups"][number],
  "authorizedOperations"
>
export type DescribedConsumer = DescribedConsumerGroup["members"][number]
export type DescribedPartitions = DescribedConsumer["assignment"]

export interface GroupTopic {
  readonly topicId: Uuid
  readonly name: string
  readonly partitions: { readonly length: number }
}

/**
 * The view of topics that groups use. The caller passes the log state itself, and reports changes to
 * `Groups.topicsChanged`.
 */
export interface GroupTopics {
  readonly topicByName: (name: string) => GroupTopic | undefined
  readonly topicById: (topicId: Uuid) => GroupTopic | undefined
  /** Returns all topics. The returned list is immutable. */
  readonly topics: () => ReadonlyArray<GroupTopic>
}

/** The topics that a member may see. */
export interface TopicFilter {
  /** Filters with the same key allow the same topics. */
  readonly key: string
  readonly allows: (name: string) => boolean
}
