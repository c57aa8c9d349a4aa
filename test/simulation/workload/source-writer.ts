/**
 * The continuous activity at a mirror's source. Applications write plain and transactional batches, and commit group
 * offsets. The cluster compacts and deletes records, adds partitions, changes configs, and moves leaders.
 */
import { CODEC_GZIP, CODEC_LZ4, CODEC_NONE } from "#core/records/codec-id.ts"
import { type Prng, streamOf } from "../engine/prng.ts"
import { EPOCH_MS } from "../engine/world.ts"
import { type SourceCluster, SourceGroup, type SourceTopic } from "../outside/source/source-cluster.ts"
import { type SourceLog, type SourceTransaction } from "../outside/source/source-log.ts"
import { encodePayload } from "./payload.ts"

export interface SourcePlan {
  readonly brokers: ReadonlyArray<string>
  readonly topics: number
  /** The average pause between two changes. */
  readonly pauseMs: number
  readonly hasDeletions: boolean
}

/** Above the indexes of the producers that write to Meridian. */
const FIRST_PRODUCER = 1_000
const PRODUCERS = 4
/** The start offset of a partition whose first records were deleted long ago. */
const FAR_OFFSET = 5_000_000_000
const RECORDS_MAX = 5
const PARTITIONS_MAX = 4
const FIRST_CHANGES = 40
/** One commit in this many may move a group backwards. */
const COMMITS_PER_RESET = 4
const GROUPS = ["old-billing", "old-reports"]
const CONFIGS: ReadonlyArray<readonly [string, string]> = [
  ["max.message.bytes", "300000"],
  ["max.message.bytes", "2000000"],
  ["retention.ms", "604800000"],
  // A config that Meridian does not support.
  ["unclean.leader.election.enable", "true"]
]

interface Open {
  readonly transaction: SourceTransaction
  readonly logs: Set<SourceLog>
}

export class SourceWriter {
  readonly #source: SourceCluster
  readonly #plan: SourcePlan
  readonly #random: Prng
  readonly #open = new Map<number, Open>()
  #number = 0

  constructor(source: SourceCluster, plan: SourcePlan) {
    this.#source = source
    this.#plan = plan
    this.#random = streamOf(source.world.seed, "source writer")
  }

  /** Creates the topics with some initial records, and then keeps changing the source until the workload ends. */
  start(isOver: () => boolean): void {
    const random = this.#random
    for (let index = 0; index < this.#plan.topics; index++) {
      const cleanup = ["cleanup.policy", random.chance(0.4) ? "compact" : "delete"] as const
      const topic = this.#source.createTopic(`old-${index}`, [cleanup])
      for (let count = random.whole(1, 2); count > 0; count--) this.#addPartition(topic)
    }
    for (let count = 0; count < FIRST_CHANGES; count++) this.#change()
    const { world } = this.#source
    const next = (): void => {
      if (isOver()) return this.#endAll()
      this.#change()
      this.#source.changed()
      world.after(random.between(0, 2 * this.#plan.pauseMs), undefined, next)
    }
    next()
  }

  #change(): void {
    const random = this.#random
    const log = random.pick(this.#source.logs)
    const topic = this.#source.topics.get(log.topic)!
    const what = random.next()
    if (what < 0.5) this.#write(log)
    else if (what < 0.65) this.#writeInTransaction(log)
    else if (what < 0.75) this.#endTransaction(random.whole(FIRST_PRODUCER, FIRST_PRODUCER + PRODUCERS))
    else if (what < 0.87) this.#commitPosition(log)
    else if (what < 0.94) {
      if (topic.configs.get("cleanup.policy") === "compact") this.#compact(log)
      else if (this.#plan.hasDeletions) this.#delete(log)
    } else if (what < 0.97) this.#source.moveLeader(log)
    else if (what < 0.98 && topic.partitions.length < PARTITIONS_MAX) this.#addPartition(topic)
    else topic.configs.set(...random.pick(CONFIGS))
  }

  #addPartition(topic: SourceTopic): void {
    this.#source.addPartition(topic, this.#random.chance(0.3) ? FAR_OFFSET : 0)
  }

  #write(log: SourceLog, transaction?: SourceTransaction): void {
    const random = this.#random
    const producer = transaction?.producerId ?? FIRST_PRODUCER
    const records = Array.from({ length: random.whole(1, RECORDS_MAX) }, () => {
      const value = encodePayload({ producer, number: ++this.#number, attempt: 0 }, random.whole(8, 300))
      return { key: Buffer.from(`key ${random.whole(0, 20)}`), value }
    })
    const codec = random.chance(0.7) ? CODEC_NONE : random.pick([CODEC_GZIP, CODEC_LZ4])
    log.append({ records, codec, timestampMs: this.#nowMs() }, transaction)
    this.#tell(`${log.name} ends at ${log.nextOffset}${transaction === undefined ? "" : `, by ${producer}`}`)
  }

  #writeInTransaction(log: SourceLog): void {
    const producerId = this.#random.whole(FIRST_PRODUCER + 1, FIRST_PRODUCER + PRODUCERS)
    const open = this.#open.get(producerId) ?? { transaction: { producerId, state: "open" }, logs: new Set() }
    this.#open.set(producerId, open)
    open.logs.add(log)
    this.#write(log, open.transaction)
  }

  #endTransaction(producerId: number): void {
    const open = this.#open.get(producerId)
    if (open === undefined) return
    this.#open.delete(producerId)
    open.transaction.state = this.#random.chance(0.5) ? "committed" : "aborted"
    for (const log of open.logs) log.end(open.transaction, this.#nowMs())
    const ends = Array.from(open.logs, ({ name, nextOffset }) => `${name} ${nextOffset - 1}`)
    this.#tell(`the transaction of ${producerId} is ${open.transaction.state}: ${ends.join(", ")}`)
  }

  /** Ends most of the open transactions. The others stay open forever. */
  #endAll(): void {
    for (const producerId of this.#open.keys()) if (this.#random.chance(0.7)) this.#endTransaction(producerId)
    this.#source.changed()
  }

  #compact(log: SourceLog): void {
    const random = this.#random
    for (const batch of random.sample(log.present, random.whole(1, 5))) {
      log.compact(batch, random.chance(0.7) ? "whole" : "records")
      this.#tell(`${log.name} is compacted at ${batch.baseOffset}`)
    }
  }

  /** Usually deletes a part of the log, and sometimes all of it. */
  #delete(log: SourceLog): void {
    const random = this.#random
    log.deleteBefore(random.chance(0.1) ? log.nextOffset : random.whole(log.startOffset, log.nextOffset))
    this.#tell(`${log.name} begins at ${log.startOffset}`)
  }

  #commitPosition(log: SourceLog): void {
    const random = this.#random
    const groupId = random.pick(GROUPS)
    const group = this.#source.groups.get(groupId) ?? new SourceGroup()
    this.#source.groups.set(groupId, group)
    const committed = group.committed.get(log) ?? []
    group.committed.set(log, committed)
    const isReset = committed.length % COMMITS_PER_RESET === COMMITS_PER_RESET - 1
    const offset = random.whole(
      Math.max(isReset ? 0 : (committed.at(-1)?.offset ?? 0), log.startOffset),
      log.nextOffset
    )
    committed.push({ offset, metadata: `position ${committed.length}` })
  }

  #tell(what: string): void {
    this.#source.world.trace.add("source", () => what)
  }

  #nowMs(): number {
    return Math.floor(EPOCH_MS + this.#source.world.nowMs)
  }
}
