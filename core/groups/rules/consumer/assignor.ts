/**
 * An assignor computes the next assignment from the members, the topics and the previous assignment [pure].
 *
 * Contract: each partition of a subscribed topic goes to exactly one of its subscribers. The same input gives the same
 * output. A member whose assignment is unchanged gets the same object back.
 */
import { type Uuid } from "#core/model/uuid.ts"
import { type TopicPartitions } from "./partitions.ts"
import { type MemberName } from "../group-types.ts"

export interface AssignedMember extends MemberName {
  /**
   * The ids of the member's subscribed topics that exist, unique and sorted. Members with the same topics share one
   * list.
   */
  readonly topics: ReadonlyArray<Uuid>
  /** The previous assignment. Its partitions may have been deleted, or may belong to another member. */
  readonly assigned: TopicPartitions
}

/** Returns one assignment for each member, in the same order. `partitionsOf` has the partition count of each topic. */
export type Assignor = (
  members: ReadonlyArray<AssignedMember>,
  partitionsOf: ReadonlyMap<Uuid, number>
) => ReadonlyArray<TopicPartitions>
