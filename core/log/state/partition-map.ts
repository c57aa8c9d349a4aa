/** A feature's items by partition [pure]. The map forgets the items of a topic when the topic is purged. */
import { type TopicPartition } from "../format/partition.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type BaseState } from "./base-state.ts"

export class PartitionMap<Item extends TopicPartition> {
  readonly #byTopic = new Map<Uuid, Map<number, Item>>()

  constructor(base: BaseState) {
    base.onPurged((topicId) => this.#byTopic.delete(topicId))
  }

  find(topicId: Uuid, partition: number): Item | undefined {
    return this.#byTopic.get(topicId)?.get(partition)
  }

  set(item: Item): void {
    this.#byTopic.set(item.topicId, (this.#byTopic.get(item.topicId) ?? new Map()).set(item.partition, item))
  }

  capture(): ReadonlyArray<Item> {
    return [...this.#byTopic.values()].flatMap((partitions) => [...partitions.values()])
  }

  replaceWith(items: ReadonlyArray<Item>): void {
    this.#byTopic.clear()
    for (const item of items) this.set(item)
  }
}
