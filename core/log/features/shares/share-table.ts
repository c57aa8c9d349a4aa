/**
 * All share groups and share partitions of the log state, or an overlay with tentative changes to them [pure].
 *
 * Groups and share partitions are immutable, so overlays and checkpoints share them. A deleted topic keeps its share
 * partitions until it is purged, so that its groups continue if it is restored.
 */
import { stringBytesMax } from "#core/log/format/checks.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type Uuid } from "#core/model/uuid.ts"
import {
  memberBytesMax,
  type ShareEffect,
  type ShareGroup,
  type ShareMemberChanged,
  type SharesReset
} from "./format.ts"
import { type SharePartition, type SharePlace, updated } from "./share-partition.ts"

export interface SharesState {
  readonly shares: ShareTable
}

export class ShareTable {
  readonly usage: { groups: number; groupBytes: number; partitions: number; ranges: number }
  readonly #below: ShareTable | undefined
  /** In an overlay, an undefined value marks a deletion. */
  readonly #groups = new Map<string, ShareGroup | undefined>()
  readonly #partitions = new Map<string, Map<string, SharePartition | undefined>>()

  constructor(below?: ShareTable) {
    this.#below = below
    this.usage = { groups: 0, groupBytes: 0, partitions: 0, ranges: 0, ...below?.usage }
  }

  group(groupId: string): ShareGroup | undefined {
    return this.#groups.has(groupId) ? this.#groups.get(groupId) : this.#below?.group(groupId)
  }

  /** It must not be called on an overlay. */
  groups(): ReadonlyArray<ShareGroup> {
    return [...this.#groups.values()].filter((group) => group !== undefined)
  }

  partition(place: SharePlace): SharePartition | undefined {
    const own = this.#partitions.get(place.groupId)
    const key = partitionKeyOf(place)
    return own?.has(key) === true ? own.get(key) : this.#below?.partition(place)
  }

  /** The result includes the partitions of deleted topics that can be restored. */
  partitionsOf(groupId: string): ReadonlyArray<SharePartition> {
    const own = this.#partitions.get(groupId)
    const unchanged = this.#below?.partitionsOf(groupId).filter((share) => own?.has(partitionKeyOf(share)) !== true)
    return [...(unchanged ?? []), ...(own?.values() ?? [])].filter((share) => share !== undefined)
  }

  apply(effect: ShareEffect): void {
    if (effect.kind === "share-member-changed") this.#changeMember(effect)
    else if (effect.kind === "shares-reset") this.#reset(effect)
    else this.#setPartition(effect.groupId, effect, updated(this.partition(effect)!, effect))
  }

  dropTopic(topicId: Uuid): void {
    for (const [groupId, shares] of this.#partitions)
      for (const share of shares.values()) if (share?.topicId === topicId) this.#setPartition(groupId, share, undefined)
  }

  replaceWith(items: ReadonlyArray<readonly [ShareGroup, ReadonlyArray<SharePartition>]>): void {
    for (const { groupId } of this.groups()) this.#end(groupId)
    for (const [group, shares] of items) {
      this.#setGroup(group.groupId, group)
      for (const share of shares) this.#setPartition(group.groupId, share, share)
    }
  }

  #changeMember({ groupId, groupEpoch, memberId, member }: ShareMemberChanged): void {
    const others = this.group(groupId)?.members.filter((each) => each.memberId !== memberId) ?? []
    this.#setGroup(groupId, {
      groupId,
      epoch: groupEpoch,
      members: member === undefined ? others : [...others, member]
    })
  }

  #reset({ groupId, offsets, removed, ends }: SharesReset): void {
    if (ends) return this.#end(groupId)
    if (this.group(groupId) === undefined) this.#setGroup(groupId, { groupId, epoch: 0, members: [] })
    for (const place of removed) this.#setPartition(groupId, place, undefined)
    for (const { offset, ...place } of offsets)
      this.#setPartition(groupId, place, { groupId, ...place, endOffset: offset, turns: [], pending: [] })
  }

  #end(groupId: string): void {
    for (const share of this.partitionsOf(groupId)) this.#setPartition(groupId, share, undefined)
    this.#setGroup(groupId, undefined)
  }

  #setGroup(groupId: string, group: ShareGroup | undefined): void {
    const before = this.group(groupId)
    this.usage.groups += Number(group !== undefined) - Number(before !== undefined)
    this.usage.groupBytes += bytesOf(group) - bytesOf(before)
    this.#store(this.#groups, groupId, group)
  }

  #setPartition(groupId: string, { topicId, partition }: TopicPartition, share: SharePartition | undefined): void {
    const before = this.partition({ groupId, topicId, partition })
    this.usage.partitions += Number(share !== undefined) - Number(before !== undefined)
    this.usage.ranges += (share?.pending.length ?? 0) - (before?.pending.length ?? 0)
    const own = this.#partitions.get(groupId) ?? new Map<string, SharePartition | undefined>()
    this.#store(own, partitionKeyOf({ topicId, partition }), share)
    if (own.size > 0) this.#partitions.set(groupId, own)
    else this.#partitions.delete(groupId)
  }

  #store<Item>(items: Map<string, Item | undefined>, key: string, item: Item | undefined): void {
    if (item === undefined && this.#below === undefined) items.delete(key)
    else items.set(key, item)
  }
}

const bytesOf = (group: ShareGroup | undefined): number =>
  group?.members.reduce((bytes, member) => bytes + memberBytesMax(member), stringBytesMax(group.groupId)) ?? 0

/** A share group never rebalances, so it has only two states. */
export const shareGroupStateOf = ({ members }: ShareGroup): "Empty" | "Stable" =>
  members.length > 0 ? "Stable" : "Empty"
