/** What one consumer fetches from this agent, and which records it holds [pure]. */
import { byBaseOffset, rangesOutside, splitRanges } from "#core/log/features/shares/offset-ranges.ts"
import { type OffsetRange, partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type HeldRange } from "./acknowledgements.ts"

export interface HeldPartition extends TopicPartition {
  readonly ranges: ReadonlyArray<HeldRange>
}

export class ShareSession {
  readonly key: string
  readonly groupId: string
  /** The session ends with the connection that has opened it. */
  connection: { readonly isClosed: boolean }
  isClosed = false
  /** The epoch that the next request must have. */
  epoch = 1
  /** The partition that was served longest ago comes first. */
  readonly partitions = new Map<string, TopicPartition>()
  /** The offsets in the largest batch of the last response. */
  batchOffsets = 1
  readonly #held = new Map<string, HeldPartition>()

  constructor({ key, groupId, connection }: Pick<ShareSession, "key" | "groupId" | "connection">) {
    this.key = key
    this.groupId = groupId
    this.connection = connection
  }

  get holdsRecords(): boolean {
    return this.#held.size > 0
  }

  heldIn(place: TopicPartition): ReadonlyArray<HeldRange> {
    return this.#held.get(partitionKeyOf(place))?.ranges ?? []
  }

  hold(place: TopicPartition, ranges: ReadonlyArray<HeldRange>): void {
    this.#set(place, [...rangesOutside(this.heldIn(place), ranges), ...ranges].sort(byBaseOffset))
  }

  renew(place: TopicPartition, ranges: ReadonlyArray<OffsetRange>, untilMs: number): void {
    this.#set(
      place,
      splitRanges(this.heldIn(place), ranges).map(([part, cut]) => (cut ? { ...part, untilMs } : part))
    )
  }

  /** The session may already hold the same offsets again, under another lock. */
  forget(place: TopicPartition, ranges: ReadonlyArray<OffsetRange & { readonly lockId: number }>): void {
    this.#set(
      place,
      splitRanges(this.heldIn(place), ranges).flatMap(([part, cut]) => (cut?.lockId === part.lockId ? [] : part))
    )
  }

  /** Removes and returns the records whose time has run out. */
  takeExpired(nowMs: number): ReadonlyArray<HeldPartition> {
    const expired = [...this.#held.values()]
      .map((held) => ({ ...held, ranges: held.ranges.filter(({ untilMs }) => untilMs <= nowMs) }))
      .filter(({ ranges }) => ranges.length > 0)
    for (const held of expired) this.forget(held, held.ranges)
    return expired
  }

  noteServed({ topicId, partition }: TopicPartition): void {
    const key = partitionKeyOf({ topicId, partition })
    if (this.partitions.delete(key)) this.partitions.set(key, { topicId, partition })
  }

  #set({ topicId, partition }: TopicPartition, ranges: ReadonlyArray<HeldRange>): void {
    const key = partitionKeyOf({ topicId, partition })
    if (ranges.length === 0) this.#held.delete(key)
    else this.#held.set(key, { topicId, partition, ranges })
  }
}
