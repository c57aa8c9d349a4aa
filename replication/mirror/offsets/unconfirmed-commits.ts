/**
 * Remembers the offsets that the feed has sent to the source in a request that failed [pure].
 *
 * The source can still store such an offset after a newer one, because Kafka has no conditional commit. Nothing in the
 * stored offset shows who committed it, so only this list tells a delayed request from a reset at the source.
 */
import { type PartitionOffset } from "#core/log/features/groups/group-offsets.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { mirrorLimits } from "../limits.ts"

export type GroupPartition = Pick<PartitionOffset, "topicId" | "partition"> & { readonly groupId: string }

export const groupPartitionKeyOf = ({ groupId, topicId, partition }: GroupPartition): string =>
  `${topicId}/${partition}/${groupId}`

export class UnconfirmedCommits {
  readonly #failedAtMs = new BoundedMap<string, number>(mirrorLimits.mirrorUnconfirmedCommitsMax)

  add(place: GroupPartition, sourceOffset: number, nowMs: number): void {
    this.#failedAtMs.set(keyOf(place, sourceOffset), nowMs)
  }

  has(place: GroupPartition, sourceOffset: number, nowMs: number): boolean {
    const failedAtMs = this.#failedAtMs.get(keyOf(place, sourceOffset)) ?? -Infinity
    return nowMs - failedAtMs < mirrorLimits.mirrorUnconfirmedCommitMs
  }

  delete(place: GroupPartition, sourceOffset: number): void {
    this.#failedAtMs.delete(keyOf(place, sourceOffset))
  }
}

const keyOf = (place: GroupPartition, sourceOffset: number): string => `${sourceOffset}/${groupPartitionKeyOf(place)}`
