/**
 * Validates the batches of one produce request.
 *
 * `prepare` computes the verdicts, and `verdictOf` returns them in the turn of the event loop in which the handler
 * appends the batches. A verdict applies only while its topic's configs are unchanged.
 *
 * Invariant: the size of a compressed batch says nothing about its cost, so the work is measured. The main thread gives
 * up on a batch that expands beyond a fixed multiple of its size, and leaves it to a worker thread. A job ends when it
 * has done its share of work, and no job starts once the request has used up its limit.
 */
import { Effect, Semaphore } from "effect"
import { type TopicSettings } from "#core/config/topic-config.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { limits } from "#core/model/limits.ts"
import { type WorkerLost, Workers } from "#core/ports/workers.ts"
import { type Produce } from "#core/protocol/api/00-produce.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { type RequestOf } from "#core/protocol/schema.ts"
import * as batchHeader from "#core/records/batch-header.ts"
import { allowanceOf, TOO_EXPENSIVE, withinAllowance } from "#core/records/compression.ts"
import { setTimestamps } from "#core/records/stamp-batch.ts"
import { type BatchRules, validateProduced } from "#core/records/validate-batch.ts"
import { produceLimits } from "../limits.ts"
import {
  expectedWorkOf,
  type JobVerdict,
  needsRecompression,
  type UncheckedBatch,
  validateBatch,
  validateBatches,
  type Verdict,
  workFactorOf,
  workOf
} from "./validation-job.ts"
import { sizedGroupsOf } from "#core/model/collections/sized-groups.ts"

type Batches = ReadonlyArray<UncheckedBatch>

const BEYOND_LIMIT: Verdict = {
  ok: false,
  errorCode: errorCodes.MESSAGE_TOO_LARGE,
  message: "the uncompressed batches of the request are too large in total: send smaller requests",
  recordErrors: [],
  uncompressedBytes: 0,
  isRecompressed: false
}

export class RequestValidator {
  readonly #apiVersion: number
  readonly #clocksMs: ReadonlyArray<number>
  readonly #rules = new Map<TopicSettings, BatchRules>()
  /** The keys are the request's views of its frame, of which each batch has its own. */
  readonly #prepared = new Map<Buffer, { readonly rules: BatchRules; readonly verdict: Verdict }>()
  /** What `prepare` may still decompress and recompress. */
  #uncompressedBytes: number = produceLimits.requestBytesUncompressedMax
  #recompressedBytes: number = produceLimits.requestBytesRecompressedMax
  /** The size of the batches that `verdictOf` has passed. Jobs end in any order, but the limit applies in request order. */
  #passedBytes = 0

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

  /**
   * Validates the light batches that have no verdict yet, and returns the work that is left for worker threads. Returns
   * undefined if none is left. `onBusy` receives the threads' time.
   */
  prepare(batches: Batches, onBusy?: (ms: number) => void): Effect.Effect<void, WorkerLost> | undefined {
    const open = batches.filter(({ records, rules }) => this.#prepared.get(records)?.rules !== rules)
    const isLight = sumOf(open, expectedWorkOf) < produceLimits.offloadedRequestWorkMin
    let workLeft: number = produceLimits.mainThreadWorkMax
    const left = open.filter((batch) => {
      const expected = expectedWorkOf(batch)
      if (expected > workLeft || (!isLight && expected >= produceLimits.offloadedBatchWorkMin)) return true
      const allowance = Math.min(allowanceOf(batch.records.length), workLeft / workFactorOf(batch))
      const verdict = withinAllowance(allowance, () => validateBatch(batch, this.#recompressedBytes))
      workLeft -= verdict === TOO_EXPENSIVE ? allowance : workOf(batch, verdict)
      if (verdict !== TOO_EXPENSIVE) this.#keep(batch, verdict)
      return verdict === TOO_EXPENSIVE
    })
    return left.length === 0 || this.#uncompressedBytes <= 0 ? undefined : this.#runJobs(left, onBusy)
  }

  /** As in Kafka, a wrong maxTimestamp or timestamp type of an accepted batch is corrected in place. */
  verdictOf(records: Buffer, rules: BatchRules): Verdict {
    if (records.length === 0) return validateProduced(records, rules)
    const prepared = this.#prepared.get(records)
    if (prepared?.rules !== rules) return BEYOND_LIMIT
    const { verdict } = prepared
    this.#passedBytes += verdict.uncompressedBytes
    if (!verdict.ok) return verdict
    if (this.#passedBytes > produceLimits.requestBytesUncompressedMax) return BEYOND_LIMIT
    if (rules.timestampType === "create") setTimestamps(verdict.batch, 0, "create", verdict.maxTimestampMs)
    return verdict
  }

  #runJobs(batches: Batches, onBusy?: (ms: number) => void): Effect.Effect<void, WorkerLost> {
    // Without worker threads, jobs run on the main thread. Each turn of the event loop therefore starts only one.
    const turns = Semaphore.makeUnsafe(1)
    let jobCount = 0
    const runPart = (part: Batches): Effect.Effect<void, WorkerLost> =>
      Effect.gen({ self: this }, function* () {
        const workers = yield* Workers
        for (let done = 0; done < part.length && this.#uncompressedBytes > 0;) {
          if (jobCount++ > 0) yield* turns.withPermit(Effect.yieldNow)
          const input = {
            batches: part.slice(done),
            recompressedBytes: this.#recompressedBytes,
            workMax: 2 * produceLimits.validationJobWork
          }
          const job = workers.run(validateBatches, input, onBusy)
          // A lost job runs once more. After a second loss, the request itself is the likely cause.
          for (const verdict of yield* Effect.catch(job, () => job)) this.#keep(part[done++]!, verdict)
        }
      })
    return Effect.forEach(splitIntoJobs(batches), runPart, {
      concurrency: produceLimits.validationJobsAtOnce,
      discard: true
    })
  }

  #keep({ records, rules }: UncheckedBatch, found: JobVerdict): void {
    const isWhole = !found.ok || found.batch !== undefined
    const verdict = isWhole ? found : { ...found, batch: records.subarray(0, batchHeader.batchBytes(records, 0)) }
    this.#prepared.set(records, { rules, verdict: verdict as Verdict })
    this.#uncompressedBytes -= found.uncompressedBytes
    if (found.isRecompressed) this.#recompressedBytes -= found.uncompressedBytes
  }
}

/** Returns false if the request is too small for worker threads, whatever its topics and codecs are. */
export const mayBeHeavy = ({ topicData }: RequestOf<typeof Produce>): boolean => {
  let bytes = 0
  for (const { partitionData } of topicData) for (const { records } of partitionData) bytes += records?.length ?? 0
  return bytes * produceLimits.compressedWorkFactor >= produceLimits.offloadedRequestWorkMin
}

/** All batches that need recompression form one job, because they use up the request's limit for it in order. */
const splitIntoJobs = (batches: Batches): ReadonlyArray<Batches> => {
  const recompressing = batches.filter(needsRecompression)
  const others = batches.filter((batch) => !needsRecompression(batch))
  const jobs = sizedGroupsOf(others, expectedWorkOf, { size: produceLimits.validationJobWork })
  return recompressing.length === 0 ? jobs : [recompressing, ...jobs]
}
