/**
 * The model of the share group: what its workers have received, and what they were told about their acknowledgements.
 *
 * A *job* is one offset of a partition. A response that never arrives may have carried jobs, and counts as their delivery.
 * The model accepts that explanation once for each such response, and only if the log has locked the job once more.
 */
import { type ShareOffset, type SharesReset, type ShareUpdated } from "#core/log/features/shares/format.ts"
import { partitionKeyOf, type TopicPartition } from "#core/log/format/partition.ts"
import { type CheckName } from "../engine/check-failed.ts"
import { type Contents } from "./records.ts"
import type { Swarm } from "./swarm.ts"

export interface SentFetch {
  readonly sentAtMs: number
}

interface Delivery extends SentFetch {
  readonly receivedAtMs: number
  readonly deliveryCount: number
}

export interface Job extends TopicPartition {
  readonly offset: number
  readonly lockIds: Set<number>
  readonly deliveries: Array<Delivery>
  /** True if a worker has sent an acceptance or a rejection, which can take effect without a response. */
  isProcessed?: true
  /** The first confirmation of such a request, and the end of the log at that time. */
  confirmed?: { readonly atMs: number; readonly seq: number } | undefined
}

export class Jobs {
  readonly unanswered = new Set<SentFetch>()
  /** The offset up to which the last worker has emptied each partition. A mirror may add records afterwards. */
  readonly drainedOffsets = new Map<string, number>()
  readonly #swarm: Swarm
  readonly #jobs = new Map<string, Job>()
  /** With `latest`, the lowest start offset that each partition has ever had. The records below it are no jobs. */
  readonly #starts = new Map<string, ShareOffset>()

  constructor(swarm: Swarm) {
    this.#swarm = swarm
  }

  at({ topicId, partition }: TopicPartition, offset: number): Job {
    const key = `${topicId}/${partition}/${offset}`
    if (!this.#jobs.has(key)) this.#jobs.set(key, { topicId, partition, offset, lockIds: new Set(), deliveries: [] })
    return this.#jobs.get(key)!
  }

  noteStarts({ offsets }: Pick<SharesReset, "offsets">): void {
    if (this.#swarm.plan.shares.offsetReset !== "latest") return
    for (const start of offsets) {
      const key = partitionKeyOf(start)
      if (start.offset < (this.#starts.get(key)?.offset ?? Infinity)) this.#starts.set(key, start)
    }
  }

  noteLocks(effect: ShareUpdated): void {
    for (const { baseOffset, nextOffset, lockId } of effect.changed.filter((range) => range.lockId !== 0))
      for (let offset = baseOffset; offset < nextOffset; offset++) this.at(effect, offset).lockIds.add(lockId)
  }

  /** A response can be delayed for any time, so the promise covers the fetches that are sent after the confirmation. */
  delivered(job: Job, { sentAtMs }: SentFetch, deliveryCount: number): void {
    job.deliveries.push({ sentAtMs, receivedAtMs: this.#swarm.world.nowMs, deliveryCount })
    if (deliveryCount > 1) this.#swarm.count("jobs that are delivered again")
    if (job.confirmed !== undefined && job.confirmed.atMs <= sentAtMs)
      this.#violate(job, "job-repeated", "a job is delivered after its confirmed acceptance or rejection")
  }

  confirmed(job: Job): void {
    const { world, model, coverage } = this.#swarm
    job.confirmed ??= { atMs: world.nowMs, seq: model.state.seq }
    coverage.observe("share-groups", model.names.get(job.topicId))
    this.#swarm.count("jobs that are accepted or rejected")
  }

  /** Is called after the model has forgotten the lost rows. A recovery may give their offsets to other records. */
  rewind(): void {
    const { state } = this.#swarm.model
    this.checkCounts()
    const endOf = ({ topicId, partition }: TopicPartition): number =>
      state.storedTopicById(topicId)?.partitions[partition]?.highWatermark ?? 0
    this.noteStarts({ offsets: Array.from(this.#starts.values(), (start) => ({ ...start, offset: endOf(start) })) })
    for (const [key, job] of this.#jobs) {
      if (job.offset >= endOf(job)) this.#jobs.delete(key)
      else if (job.confirmed !== undefined && job.confirmed.seq > state.seq) job.confirmed = undefined
    }
  }

  /** Is called while no worker runs, because a fetch in flight would excuse one more delivery. */
  checkCounts(): void {
    const { deliveryLimit } = this.#swarm.plan.shares
    for (const job of this.#jobs.values()) {
      for (const { deliveryCount, receivedAtMs } of job.deliveries) {
        if (deliveryCount > deliveryLimit) this.#violate(job, "job-counted", "a delivery count exceeds the limit")
        else if (deliveryCount > this.#responsesMaxOf(job, receivedAtMs))
          this.#violate(job, "job-counted", "a delivery count exceeds the responses that can have carried the job")
      }
    }
  }

  /** Is called with the records that the audit has read from a partition. A plain producer's record may be there twice. */
  checkFinished(place: TopicPartition, contents: Contents): void {
    const { model, plan } = this.#swarm
    const drainedOffset = this.drainedOffsets.get(partitionKeyOf(place))
    if (drainedOffset === undefined) return
    const startOffset = this.#starts.get(partitionKeyOf(place))?.offset ?? 0
    for (const [name, copies] of Map.groupBy(contents, ([, each]) => each)) {
      const jobs = copies.map(([offset]) => this.at(place, offset))
      const excuses = model.records.get(name)?.excuses
      if (jobs.some(({ offset, isProcessed }) => isProcessed || offset >= drainedOffset)) continue
      if (jobs.every(({ offset }) => offset < startOffset)) continue
      // An old copy can bring such a record back after the group has passed its gap.
      if (excuses?.has("compacted") || excuses?.has("abandoned")) continue
      if (jobs.some((job) => this.#responsesMaxOf(job, Infinity) >= plan.shares.deliveryLimit))
        this.#swarm.count("jobs that reach the delivery limit")
      else this.#violate(jobs[0]!, "job-skipped", "a job is neither accepted, rejected nor delivered up to its limit")
    }
  }

  #responsesMaxOf({ deliveries, lockIds }: Job, untilMs: number): number {
    const countOf = (fetches: Iterable<SentFetch>): number =>
      [...fetches].filter(({ sentAtMs }) => sentAtMs <= untilMs).length
    return countOf(deliveries) + Math.min(countOf(this.unanswered), lockIds.size - deliveries.length)
  }

  #violate({ topicId, lockIds, ...facts }: Job, check: CheckName, message: string): void {
    const { model } = this.#swarm
    model.violate(check, message, model.names.get(topicId)!, { ...facts, locks: lockIds.size })
  }
}
