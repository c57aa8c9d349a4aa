/**
 * The rule of a recovery: it accounts for every segment in every bucket. Each segment that the backup lacks is
 * committed, or is listed as left out, in the dry run too. Each batch of a producer in a committed segment is restored,
 * or the log has its records from another batch. Each copy of a mirror is restored, is in the log already, or is listed
 * as refused. The retries of an idempotent producer are restored only once.
 *
 * The segments are taken from the buckets themselves, so the rule also covers those that the lost log never committed.
 */
import { isPackId } from "#core/log/features/inline/format.ts"
import { isOutputId } from "#core/log/features/rewrites/format.ts"
import { parseSegmentKey } from "#core/segment/segment-key.ts"
import { type Simulation } from "../simulation.ts"
import { type Transcript } from "../workload/recoverer.ts"
import { type CommittedBatch, textOf, type Timeline } from "./timeline.ts"
import { type CommittedRun } from "#core/log/format/run.ts"

export class Accounting {
  readonly #simulation: Simulation
  readonly #restored: Timeline
  /** The segments that the backup can still commit, with the buckets that have an object of that key. */
  readonly #holders = new Map<string, Array<string>>()
  /** The buckets that had a valid copy of each of these segments. */
  readonly #validHolders = new Map<string, ReadonlyArray<string>>()
  readonly #batchesInBackup: number

  /** Construct this before the recovery runs. */
  constructor(simulation: Simulation, restored: Timeline) {
    this.#simulation = simulation
    this.#restored = restored
    this.#batchesInBackup = restored.batches.length
    const { segments } = restored.state
    for (const bucket of simulation.cluster.buckets) {
      for (const key of bucket.keys("segments/")) {
        const { segmentId, createdAtMs } = parseSegmentKey(key)!
        if (createdAtMs <= segments.forgottenMs || segments.has(segmentId) || isOutputId(segmentId)) continue
        // A recovery reads packs, but writes new markers instead of committing them (transactions/recovered.ts).
        if (isPackId(segmentId)) continue
        this.#holders.set(key, [...(this.#holders.get(key) ?? []), bucket.truth.bucket])
      }
    }
    for (const [key, holders] of this.#holders) {
      const body = simulation.scrubbing.bodyOf(key)
      const isValid = (name: string) =>
        body !== undefined && simulation.cluster.bucketNamed(name).stored(key)?.equals(body)
      this.#validHolders.set(key, holders.filter(isValid))
    }
  }

  /** Call this after the recovery. */
  check({ dryRun, all, away }: Transcript): void {
    const { world, cluster, scrubbing } = this.#simulation
    for (const [key, holders] of this.#holders) {
      const available = holders.filter((name) => name !== away)
      // If only the unavailable bucket had it, the check of the acknowledged records applies (restored.ts).
      if (available.length === 0) continue
      const facts = { key, holders }
      const committed = this.#restored.references.segments.get(parseSegmentKey(key)!.segmentId)?.effect
      if (committed !== undefined) {
        const isListed = all.includes(`refused: ${key}:`)
        if (!isListed && !committed.runs.every((run) => this.#isCopyInLog(run))) {
          return world.fail("accounted", "a mirror's copy is refused, and the recovery does not list it", facts)
        }
        continue
      }
      if (!dryRun.includes(`left out: ${key}:`)) {
        return world.fail("accounted", "a segment is neither committed nor listed in the dry run", facts)
      }
      const body = scrubbing.bodyOf(key)
      if (body !== undefined && available.some((name) => cluster.bucketNamed(name).stored(key)?.equals(body))) {
        return world.fail("accounted", "a segment with a valid copy is left out", facts)
      }
    }
  }

  /** Checks that the log has the records of every batch of a producer that the recovery has dropped. */
  checkDuplicates(): void {
    const { world, acknowledgements } = this.#simulation
    const { batches, state } = this.#restored
    const inLog = new Set(batches.filter(({ result }) => result === "accepted").flatMap(placedRecordsOf))
    for (const batch of batches.slice(this.#batchesInBackup)) {
      // The batches of transactions have their own rules (transactions/recovered.ts).
      if (batch.isTransactional) continue
      if (placedRecordsOf(batch).every((record) => inLog.has(record))) continue
      if (batch.result === "unknownTopic" && state.topicById(batch.topicId) === undefined) continue
      // The proof for an old sequence assumes that the producer follows the protocol.
      if (batch.result === "duplicateWithoutOffset" && acknowledgements.strays.has(batch.records[0]!.value!)) continue
      return world.fail("accounted", "a batch is dropped as a duplicate, but the log lacks its records", { ...batch })
    }
  }

  /**
   * Checks that the recovery restores no record of an idempotent producer twice, apart from the cases in
   * docs/reference/recovery.md#duplicates-and-order.
   */
  checkDoubles({ away }: Transcript, gone: ReadonlySet<string>): void {
    const { world, plan, acknowledgements } = this.#simulation
    const producers = new Set(plan.producers.filter((each) => each.repeatsRecords).map(({ index }) => String(index)))
    const isSeenLate = ({ segmentKey }: CommittedBatch): boolean =>
      this.#validHolders.get(segmentKey)?.some((name) => name !== away) !== true
    const isUnreadable = ({ segmentKey, topicId, partition, nextOffset }: CommittedBatch): boolean =>
      gone.has(segmentKey) ||
      nextOffset <= this.#restored.state.storedTopicById(topicId)!.partitions[partition]!.logStartOffset
    const firsts = new Map<string, CommittedBatch>()
    /** The producers of partitions whose sequence in the log comes from a batch that violates the protocol. */
    const misled = new Set<string>()
    for (const [index, batch] of this.#restored.batches.entries()) {
      const { key, value } = batch.records[0]!
      const [producer = ""] = value?.split(":") ?? []
      if (batch.result !== "accepted" || key !== undefined || !producers.has(producer)) continue
      const place = `${batch.topicId}/${batch.partition} ${producer}`
      if (batch.isSequenced && acknowledgements.strays.has(value!)) misled.add(place)
      const [record] = placedRecordsOf(batch)
      const first = firsts.get(record!)
      if (first === undefined) firsts.set(record!, batch)
      else if (index >= this.#batchesInBackup && !misled.has(place) && !isSeenLate(batch) && !isUnreadable(first)) {
        return world.fail("accounted", "a retry of an idempotent producer is restored twice", { first, second: batch })
      }
    }
  }

  #isCopyInLog({ topicId, partition, copied, batches }: CommittedRun): boolean {
    if (copied === undefined) return true
    const endOffset = this.#restored.state.topicById(topicId)?.partitions[partition]?.highWatermark ?? 0
    return copied.expectedOffset + batches[0]!.offsetCount <= endOffset
  }
}

const placedRecordsOf = ({ topicId, partition, records }: CommittedBatch): ReadonlyArray<string> =>
  records.map((record) => `${topicId}/${partition} ${textOf(record)}`)
