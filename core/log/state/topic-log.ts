import { type Uuid } from "#core/model/uuid.ts"
import { PartitionLog } from "./partition-log.ts"
import { type Captures } from "./captures.ts"
import { type Configs } from "../format/resource.ts"
import { type NewTopic, type TopicState } from "./topic-state.ts"

/** Shared by all resources that have no configs. */
export const NO_CONFIGS: ReadonlyMap<string, string> = new Map()

export const configMapOf = (configs: Configs): ReadonlyMap<string, string> =>
  configs.length === 0 ? NO_CONFIGS : new Map(configs)

/** A topic's own fields at one seq. The partitions are the live objects, which have images of their own. */
interface TopicLogImage {
  readonly created: NewTopic
  readonly partitions: ReadonlyArray<PartitionLog>
}

/** One topic in the log state [pure]. Only its methods may change its fields, because they call `beforeChange`. */
export class TopicLog implements TopicState {
  readonly topicId: Uuid
  readonly createdAtMs: number
  readonly captures: Captures
  name: string
  configs: ReadonlyMap<string, string>
  partitions: ReadonlyArray<PartitionLog> = []

  constructor(created: NewTopic, captures: Captures) {
    this.topicId = created.topicId
    this.captures = captures
    this.name = created.name
    this.createdAtMs = created.createdAtMs
    this.configs = configMapOf(created.configs)
    this.partitions = this.partitionsUpTo(created.partitions)
  }

  /** The name changes only when a deleted topic is restored. */
  rename(name: string): void {
    this.captures.beforeChange(this)
    this.name = name
  }

  configure(configs: Configs): void {
    this.captures.beforeChange(this)
    this.configs = configMapOf(configs)
  }

  /** Grows the topic to `count` partitions. */
  growTo(count: number): void {
    if (count === this.partitions.length) return
    this.captures.beforeChange(this)
    this.partitions = this.partitionsUpTo(count)
  }

  image(): TopicLogImage {
    const { topicId, name, createdAtMs, partitions } = this
    return {
      created: { topicId, name, partitions: partitions.length, configs: [...this.configs], createdAtMs },
      partitions
    }
  }

  /**
   * The array is allocated with exactly this length, because the spare capacity of a growing array takes more memory
   * than a partition does.
   */
  private partitionsUpTo(count: number): ReadonlyArray<PartitionLog> {
    return Array.from({ length: count }, (_, index) => this.partitions[index] ?? new PartitionLog(this, index))
  }
}
