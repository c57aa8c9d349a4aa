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

/** One topic in the log state [pure]. */
export class TopicLog implements TopicState {
  readonly topicId: Uuid
  readonly createdAtMs: number
  readonly captures: Captures
  private ownName: string
  private ownConfigs: ReadonlyMap<string, string>
  private logs: ReadonlyArray<PartitionLog> = []

  constructor(created: NewTopic, captures: Captures) {
    this.topicId = created.topicId
    this.captures = captures
    this.ownName = created.name
    this.createdAtMs = created.createdAtMs
    this.ownConfigs = configMapOf(created.configs)
    this.logs = this.partitionsUpTo(created.partitions)
  }

  get name(): string {
    return this.ownName
  }

  /** The name changes only when a deleted topic is restored. */
  rename(name: string): void {
    this.captures.beforeChange(this)
    this.ownName = name
  }

  get configs(): ReadonlyMap<string, string> {
    return this.ownConfigs
  }

  configure(configs: Configs): void {
    this.captures.beforeChange(this)
    this.ownConfigs = configMapOf(configs)
  }

  get partitions(): ReadonlyArray<PartitionLog> {
    return this.logs
  }

  /** Grows the topic to `count` partitions. */
  growTo(count: number): void {
    if (count === this.logs.length) return
    this.captures.beforeChange(this)
    this.logs = this.partitionsUpTo(count)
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
    return Array.from({ length: count }, (_, index) => this.logs[index] ?? new PartitionLog(this, index))
  }
}
