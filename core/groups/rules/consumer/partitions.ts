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

export const ascending = (a: number, b: number): number => a - b

export const isSameList = <Item extends number | string>(a: ReadonlyArray<Item>, b: ReadonlyArray<Item>): boolean =>
  a === b || (a.length === b.length && a.every((item, index) => item === b[index]))

const isSameMap = <Value>(
  a: ReadonlyMap<Uuid, Value>,
  b: ReadonlyMap<Uuid, Value>,
  isSame: (one: Value, other: Value) => boolean
): boolean =>
  a === b || (a.size === b.size && a.entries().every(([id, value]) => b.has(id) && isSame(value, b.get(id)!)))

export const isSamePartitions = (a: TopicPartitions, b: TopicPartitions): boolean => isSameMap(a, b, isSameList)

export const isSameHeld = (a: HeldPartitions, b: HeldPartitions): boolean =>
  isSameMap(a, b, (one, other) => isSameList(one.partitions, other.partitions) && isSameList(one.since, other.since))

export const withoutEpochs = (held: HeldPartitions): TopicPartitions =>
  new Map(Array.from(held, ([topicId, { partitions }]) => [topicId, partitions]))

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
