/**
 * Sets of partitions by topic [pure]. Partitions are unique and sorted. A topic without partitions is not in the map.
 *
 * Invariant: a set is immutable. Members can therefore share sets, and if two references are the same object, the
 * partitions have not changed.
 */
import { type Uuid } from "#core/model/uuid.ts"

export type TopicPartitions = ReadonlyMap<Uuid, ReadonlyArray<number>>

/** A member's partitions of one topic. `since[i]` is the epoch in which the member got `partitions[i]`. */
export interface Held {
  readonly partitions: ReadonlyArray<number>
  readonly since: ReadonlyArray<number>
}

export type HeldPartitions = ReadonlyMap<Uuid, Held>

export const NO_PARTITIONS: TopicPartitions = new Map()
export const NOTHING_HELD: HeldPartitions = new Map()

export const isSameList = <Item extends number | string>(a: ReadonlyArray<Item>, b: ReadonlyArray<Item>): boolean =>
  a === b || (a.length === b.length && a.every((item, index) => item === b[index]))

export const isSamePartitions = (a: TopicPartitions, b: TopicPartitions): boolean => {
  if (a === b) return true
  if (a.size !== b.size) return false
  for (const [topicId, partitions] of a) {
    const others = b.get(topicId)
    if (others === undefined || !isSameList(partitions, others)) return false
  }
  return true
}

export const isSameHeld = (a: HeldPartitions, b: HeldPartitions): boolean => {
  if (a === b) return true
  if (a.size !== b.size) return false
  for (const [topicId, { partitions, since }] of a) {
    const other = b.get(topicId)
    if (other === undefined || !isSameList(partitions, other.partitions) || !isSameList(since, other.since))
      return false
  }
  return true
}

export const heldSince = (partitions: TopicPartitions, epoch: number): HeldPartitions => {
  const held = new Map<Uuid, Held>()
  for (const [topicId, list] of partitions) held.set(topicId, { partitions: list, since: list.map(() => epoch) })
  return held
}

/** Returns the epoch in which the member got the partition, or undefined if the member does not hold the partition. */
export const sinceOf = (held: HeldPartitions, topicId: Uuid, partition: number): number | undefined => {
  const topic = held.get(topicId)
  const index = topic?.partitions.indexOf(partition) ?? -1
  return index < 0 ? undefined : topic!.since[index]
}

export const countPartitions = (sets: ReadonlyMap<Uuid, ReadonlyArray<number> | Held>): number => {
  let count = 0
  for (const set of sets.values()) count += "since" in set ? set.partitions.length : set.length
  return count
}
