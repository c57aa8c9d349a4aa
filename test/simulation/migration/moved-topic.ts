/** Follows the owner of a topic through the entries of the log, and passes its changes to its partitions' checkers. */
import { MIRROR_CONFIG, MIRROR_HOLD_CONFIG, MIRROR_SHIFT_CONFIG } from "#core/model/mirror-config.ts"
import { numbersIn } from "#core/model/number-list.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { type CopyChange } from "../checkers/truth.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type SourceCluster } from "../outside/source/source-cluster.ts"
import { type SourceLog } from "../outside/source/source-log.ts"
import { type PairTopic, PartitionPair, type Side } from "./partition-pair.ts"

export class MovedTopic implements PairTopic {
  readonly name: string
  readonly pairs: Array<PartitionPair> = []
  owner: Side = "source"
  /** The number of promotions and rollbacks. */
  switches = 0
  /** The time of the last promotion, since 1970. */
  promotedAtMs = 0
  isHeld = false
  /** The operator has asked the applications to leave the source. */
  isLeaving = false
  /** The number of applications at the source that the operator knows about. */
  directWriters = 0
  /** The agent that has received the last command to promote or roll back the topic. */
  commandedAgent = ""
  readonly #source: SourceCluster

  constructor(source: SourceCluster, name: string, partitions: number) {
    this.#source = source
    this.name = name
    const topic = source.createTopic(name, [])
    while (topic.partitions.length < partitions) source.addPartition(topic, 0)
    this.growTo(partitions)
  }

  readonly count = (path: string): void => this.#source.count(`migration: ${path}`)

  readonly sourceLogOf = (partition: number): SourceLog | undefined =>
    this.#source.topics.get(this.name)!.partitions[partition]

  growTo(partitions: number): void {
    while (this.pairs.length < partitions) this.pairs.push(new PartitionPair(this, this.name, this.pairs.length))
  }

  configured(configs: ReadonlyMap<string, string>): void {
    const owner = configs.has(MIRROR_CONFIG) ? "source" : "meridian"
    const wasHeld = this.isHeld
    this.isHeld = configs.has(MIRROR_HOLD_CONFIG)
    if (owner === this.owner) {
      if (wasHeld && !this.isHeld) this.count(`holds lifted before a ${owner === "source" ? "promotion" : "rollback"}`)
      return
    }
    const { world } = this.#source
    world.trace.add("migration", () => `the owner of ${this.name} is now ${owner}`)
    if (owner === "meridian") {
      for (const pair of this.pairs) pair.promote()
      this.promotedAtMs = EPOCH_MS + world.nowMs
      this.count(this.switches === 0 ? "first promotions" : "promotions after a rollback")
    } else {
      const shifts = numbersIn(configs.get(MIRROR_SHIFT_CONFIG))
      for (const pair of this.pairs) pair.rollBack(shifts[pair.partition] ?? 0)
      this.count("rollbacks")
    }
    this.owner = owner
    this.isLeaving = false
    this.switches++
  }

  changed(partition: number, change: CopyChange): void {
    const pair = this.pairs[partition]!
    if ("start" in change) {
      this.count("deletions of records")
      return pair.checkLogStart(change.start.logStartOffset)
    }
    const { run, bytes } = change
    if (run.baseOffset >= 0 && run.baseOffset !== pair.meridian.endOffset) {
      const facts = { partition: pair.meridian.name, baseOffset: run.baseOffset, endOffset: pair.meridian.endOffset }
      throw new CheckFailed("offsets", "a run does not start at the end of its partition", facts)
    }
    let index = 0
    batchHeader.walkBatches(bytes, (at, length) => {
      // A copy has one summary for all of its batches.
      const summary = run.copied === undefined ? index++ : 0
      const result = run.excluded.find((each) => each.index === summary)?.result
      if (result !== undefined) this.count(`batches that the sequencer finds ${result}`)
      else if (run.copied === undefined) pair.addOwn(bytes.subarray(at, at + length))
      else pair.addCopy(bytes.subarray(at, at + length))
    })
  }
}
