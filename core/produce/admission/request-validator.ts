/**
 * Validates the batches of one produce request.
 *
 * The handler calls `validate` for each batch in order, in the same turn of the event loop as it appends the batches.
 * For a heavy request it first calls `prepare`, which computes the verdicts on worker threads while earlier requests
 * are still waiting for theirs.
 *
 * Invariant: `prepare` never changes a verdict. `validate` uses a prepared verdict only if the topic's configs are
 * still the same and the request's limits cover it. In any other case it validates the batch itself.
 */
import { Effect } from "effect"
import { type TopicSettings } from "#core/config/topic-config.ts"
import { limits } from "#core/model/limits.ts"
import { type WorkerLost, Workers } from "#core/ports/workers.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { CODEC_BY_NAME, CODEC_NONE } from "#core/records/codec-id.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { type BatchRules } from "#core/records/validate-batch.ts"
import { produceLimits } from "../limits.ts"
import {
  type JobVerdict,
  type UncheckedBatch,
  validateBatches,
  ValidationBudget,
  type Verdict
} from "./validation-job.ts"

export class RequestValidator {
  readonly #apiVersion: number
  readonly #clocksMs: ReadonlyArray<number>
  readonly #budget = new ValidationBudget(
    produceLimits.requestBytesUncompressedMax,
    produceLimits.requestBytesRecompressedMax
  )
  readonly #rules = new Map<TopicSettings, BatchRules>()
  /** The keys are the request's views of its frame, of which each batch has its own. */
  readonly #prepared = new Map<Buffer, { readonly rules: BatchRules; readonly verdict: Verdict }>()

  /**
   * `clocksMs` has the time on the database's clock and on this machine's clock. Record timestamps are checked against
   * both, so that one wrong clock cannot cause rejections.
   */
  constructor(apiVersion: number, clocksMs: ReadonlyArray<number>) {
    this.#apiVersion = apiVersion
    this.#clocksMs = clocksMs
  }

  /** Returns the same object as long as the topic's configs have not changed. */
  rulesOf(config: TopicSettings): BatchRules {
    let rules = this.#rules.get(config)
    if (rules !== undefined) return rules
    rules = {
      apiVersion: this.#apiVersion,
      maxBytes: config.maxMessageBytes,
      isCompacted: config.isCompacted,
      isHeaderTrusted: config.isHeaderTrusted,
      timestampType: config.timestampType,
      timestampBeforeMaxMs: config.timestampBeforeMaxMs,
      timestampAfterMaxMs: config.timestampAfterMaxMs,
      nowMsLeast: Math.min(...this.#clocksMs),
      nowMsMost: Math.max(...this.#clocksMs),
      compressionType: config.compressionType,
      compressionLevel: config.compressionLevel,
      uncompressedBytesMax: limits.batchBytesUncompressedMax,
      recompressedBytesMax: produceLimits.requestBytesRecompressedMax
    }
    this.#rules.set(config, rules)
    return rules
  }

  /** Validates the batches on worker threads, if that is worth its cost. `onBusy` receives the threads' time. */
  prepare(batches: ReadonlyArray<UncheckedBatch>, onBusy?: (ms: number) => void): Effect.Effect<void, WorkerLost> {
    const heavy = batches.filter((batch) => workOf(batch) >= produceLimits.offloadedBatchWorkMin)
    const work = totalWorkOf(heavy)
    if (work < produceLimits.offloadedRequestWorkMin) return Effect.void
    return Workers.use((workers) => {
      const runJob = (part: ReadonlyArray<UncheckedBatch>): Effect.Effect<void, WorkerLost> => {
        const input = {
          batches: part,
          uncompressedBytesMax: Math.floor((produceLimits.requestBytesUncompressedMax * totalWorkOf(part)) / work),
          recompressedBytesMax: produceLimits.requestBytesRecompressedMax
        }
        const job = workers.run(validateBatches, input, onBusy)
        // A lost job runs once more. After a second loss, the request itself is the likely cause.
        return Effect.map(
          Effect.catch(job, () => job),
          (verdicts) => this.#keep(part, verdicts)
        )
      }
      return Effect.forEach(splitIntoJobs(heavy), runJob, { concurrency: "unbounded", discard: true })
    })
  }

  /** Returns the verdict. As in Kafka, a wrong maxTimestamp or timestamp type of an accepted batch is corrected in place. */
  validate(records: Buffer, rules: BatchRules): Verdict {
    const verdict = this.#takePrepared(records, rules) ?? this.#budget.validate(records, rules)
    if (verdict.ok && rules.timestampType === "create")
      setTimestamps(verdict.batch, 0, "create", verdict.maxTimestampMs)
    return verdict
  }

  #keep(batches: ReadonlyArray<UncheckedBatch>, verdicts: ReadonlyArray<JobVerdict>): void {
    for (const [index, found] of verdicts.entries()) {
      const { records, rules } = batches[index]!
      const verdict = found.ok
        ? { ...found, batch: found.batch ?? records.subarray(0, batchHeader.batchBytes(records, 0)) }
        : found
      this.#prepared.set(records, { rules, verdict })
    }
  }

  #takePrepared(records: Buffer, rules: BatchRules): Verdict | undefined {
    const prepared = this.#prepared.get(records)
    if (prepared?.rules !== rules || !this.#budget.covers(prepared.verdict)) return undefined
    this.#budget.charge(prepared.verdict)
    return prepared.verdict
  }
}

/** Returns false if the request is too small for worker threads, whatever its topics and codecs are. */
export const mayBeHeavy = ({ topicData }: RequestOf<typeof Produce>): boolean => {
  let bytes = 0
  for (const { partitionData } of topicData) for (const { records } of partitionData) bytes += records?.length ?? 0
  return bytes * produceLimits.compressedWorkFactor >= produceLimits.offloadedRequestWorkMin
}

/** Estimates the cost of validating a batch, in bytes of uncompressed batches. The batch may be malformed. */
const workOf = (batch: UncheckedBatch): number => {
  const { records, rules } = batch
  if (records.length < batchHeader.BATCH_HEADER_BYTES) return 0
  const areRecordsRead = rules.isHeaderTrusted !== true || rules.isCompacted
  const isDecompressed = areRecordsRead && batchHeader.codec(records, 0) !== CODEC_NONE
  return isDecompressed || needsRecompression(batch)
    ? records.length * produceLimits.compressedWorkFactor
    : records.length
}

const totalWorkOf = (batches: ReadonlyArray<UncheckedBatch>): number =>
  batches.reduce((work, batch) => work + workOf(batch), 0)

const needsRecompression = ({ records, rules: { compressionType } }: UncheckedBatch): boolean =>
  compressionType !== "producer" && CODEC_BY_NAME[compressionType] !== batchHeader.codec(records, 0)

/** All batches that need recompression form one job, because they use up the request's limit for it in order. */
const splitIntoJobs = (batches: ReadonlyArray<UncheckedBatch>): ReadonlyArray<ReadonlyArray<UncheckedBatch>> => {
  const recompressing: Array<UncheckedBatch> = []
  const jobs: Array<Array<UncheckedBatch>> = []
  let work = Infinity
  for (const batch of batches) {
    if (needsRecompression(batch)) {
      recompressing.push(batch)
      continue
    }
    if (work >= produceLimits.validationJobWork) {
      jobs.push([])
      work = 0
    }
    jobs.at(-1)!.push(batch)
    work += workOf(batch)
  }
  return recompressing.length === 0 ? jobs : [recompressing, ...jobs]
}
