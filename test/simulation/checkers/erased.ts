/**
 * Checks the erasure deadline. It reads every object of every bucket, whether the log refers to it or not, and fails if one
 * has a record that was deleted longer ago than the deadline. A record is deleted when the log start offset passes it,
 * when its topic is purged, or when a compaction without it is swapped.
 *
 * The faults of the workload are repeated when the eraser starts to rewrite, and no fault extends the deadline.
 */
import { type RewritePlan } from "#core/log/features/rewrites/format.ts"
import { type LogEffect } from "#core/log/format/effect.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { RecordCursor } from "#core/records/record-cursor.ts"
import { decodeFooter } from "#core/segment/segment-format.ts"
import { segmentKey } from "#core/segment/segment-key.ts"
import { type Injector } from "../faults/inject.ts"
import { type Simulation } from "../simulation.ts"
import { decodePayload } from "../workload/payload.ts"
import { isKeyed } from "./compacted.ts"
import { type PartitionTruth } from "./truth.ts"

/** A quarter of this deadline is left for the rewrites. That is longer than the faults, and the calls that they leave hanging. */
export const CHECKED_ERASURE = { erasureDeadlineMs: 600_000, freeIntervalMs: 3_000 }

/** With this deadline, the eraser works during the workload, beside the other features. Faults can make it miss the deadline. */
export const QUICK_ERASURE = { erasureDeadlineMs: 8_000 }

const LOOK_MS = 5_000

interface StoredRecord {
  /** All copies of a record have this name, including those of the retries that the log has rejected. */
  readonly name: string
  /** Only the outputs of rewrites contain offsets. */
  readonly offset: number
}

export class Erased {
  readonly #simulation: Simulation
  /** The time at which each offset of a partition was deleted. */
  readonly #deletedAtMs = new Map<PartitionTruth, Array<number>>()
  readonly #compactions = new Map<string, RewritePlan>()
  readonly #recordsByKey = new Map<string, ReadonlyArray<StoredRecord>>()
  #isRewriting = false
  readonly counters = { "erasure: deleted records": 0, "erasure: listed ranges": 0 }

  constructor(simulation: Simulation) {
    this.#simulation = simulation
  }

  applied(effect: LogEffect): void {
    const { topics } = this.#simulation.truth
    if (effect.kind === "log-start-moved") {
      this.#delete(topics.get(effect.topicId)!.partitions[effect.partition]!, 0, effect.logStartOffset)
    } else if (effect.kind === "topic-purged") {
      for (const each of topics.get(effect.topicId)!.partitions) this.#delete(each, 0, each.records.length)
    } else if (effect.kind === "shared-ranges-listed" && effect.ranges.length > 0) {
      this.#isRewriting = true
      this.counters["erasure: listed ranges"] += effect.ranges.length
    } else if (effect.kind === "rewrite-stepped") {
      const { step } = effect
      if (step.name === "planned" && step.plan.kind === "compact") this.#compactions.set(step.planId, step.plan)
      if (step.name === "swapped" && this.#compactions.has(step.planId))
        this.#compacted(this.#compactions.get(step.planId)!)
    }
  }

  #compacted(plan: RewritePlan): void {
    for (const { segmentId, pieces } of plan.outputs) {
      const kept = new Set(this.#recordsOf(segmentKey({ ...plan, segmentId })).map(({ offset }) => offset))
      for (const { topicId, partition, baseOffset, nextOffset } of pieces)
        this.#delete(this.#simulation.truth.topics.get(topicId)!.partitions[partition]!, baseOffset, nextOffset, kept)
    }
  }

  #delete(partition: PartitionTruth, fromOffset: number, toOffset: number, kept = new Set<number>()): void {
    const times = this.#deletedAtMs.getOrInsert(partition, [])
    for (let offset = fromOffset; offset < toOffset; offset++) {
      if (kept.has(offset) || times[offset] !== undefined) continue
      times[offset] = this.#simulation.world.nowMs
      this.counters["erasure: deleted records"]++
    }
  }

  /** Runs until the deadline of everything that the workload has deleted is over. */
  checkAtEnd(injector: Injector): void {
    const { world, cluster, plan } = this.#simulation
    const endMs = world.nowMs + cluster.settings.erasureDeadlineMs
    let healAtMs: number | undefined
    while (world.failure === undefined && world.nowMs < endMs) {
      if (this.#isRewriting && healAtMs === undefined) injector.schedule(plan.schedule)
      if (this.#isRewriting && world.nowMs >= (healAtMs ??= world.nowMs + plan.activeMs)) injector.healAll()
      const wasRewriting = this.#isRewriting
      world.runUntil(world.nowMs + LOOK_MS, () => this.#isRewriting !== wasRewriting)
      if (world.nowMs >= cluster.settings.erasureDeadlineMs) this.#checkBuckets()
    }
    injector.healAll()
  }

  #checkBuckets(): void {
    const { world, cluster } = this.#simulation
    const overdue = this.#deletedBefore(world.nowMs - cluster.settings.erasureDeadlineMs)
    for (const bucket of cluster.buckets) {
      for (const key of bucket.keys("segments/")) {
        const found = this.#recordsOf(key).find(({ name }) => overdue.has(name))
        if (found === undefined) continue
        const facts = { bucket: bucket.name, key, record: found.name, deletedAtMs: overdue.get(found.name) }
        return world.fail("erased", "a bucket has a deleted record after the deadline", facts)
      }
    }
  }

  /** Returns when the records were deleted, by name. A producer without idempotence may have a record at several offsets. */
  #deletedBefore(beforeMs: number): ReadonlyMap<string, number> {
    const times = new Map<string, number>()
    for (const [partition, deletedAtMs] of this.#deletedAtMs) {
      for (const [offset, { producer, number }] of partition.records.entries()) {
        const id = partition.keyed === undefined ? `${producer}:${number}` : partition.keyed.valueAt(offset)
        const name = nameOf(partition, id)
        times.set(name, Math.max(times.get(name) ?? 0, deletedAtMs[offset] ?? Infinity))
      }
    }
    return new Map(times.entries().filter(([, timeMs]) => timeMs < beforeMs))
  }

  /** Reads the bytes that were written, so that planted damage does not hide a record. A planted orphan has none. */
  #recordsOf(key: string): ReadonlyArray<StoredRecord> {
    const { truth, scrubbing } = this.#simulation
    const body = scrubbing.bodyOf(key)
    if (body === undefined) return []
    return this.#recordsByKey.getOrInsertComputed(key, () => {
      const footer = decodeFooter(body, body.length)
      const [records, cursor] = [new Array<StoredRecord>(), new RecordCursor()]
      for (const run of footer.kind === "index" ? footer.index.runs : []) {
        const partition = truth.topics.get(run.topicId)!.partitions[run.partition]!
        const batches = body.subarray(run.byteOffset, run.byteOffset + run.byteLength)
        batchHeader.walkBatches(batches, (at) => {
          if (batchHeader.isControl(batches, at)) return
          for (cursor.open(batches, at); cursor.next();)
            records.push({ name: nameOf(partition, idAt(cursor, partition)), offset: cursor.offset })
        })
      }
      return records
    })
  }
}

const idAt = (cursor: RecordCursor, { topic }: PartitionTruth): string => {
  if (isKeyed(topic.originalName)) return cursor.value()?.toString() ?? "a tombstone, which has no value"
  const { producer, number } = decodePayload(cursor.bytes, cursor.valueStart, cursor.valueEnd)!
  return `${producer}:${number}`
}

const nameOf = ({ topic, partition }: PartitionTruth, id: string | undefined): string =>
  `${topic.topicId}/${partition} ${id}`
