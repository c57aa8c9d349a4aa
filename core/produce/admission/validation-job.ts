/**
 * Validates batches within the limits of one produce request, on the main thread or as a job [pure].
 *
 * The job never writes to its input, so it can run again after a thread is lost.
 */
import { type Job } from "#core/model/job.ts"
import {
  type BatchAccepted,
  type BatchRefused,
  type BatchRules,
  validateProduced
} from "#core/records/validate-batch.ts"

export type Verdict = BatchAccepted | BatchRefused

/** The work that batches may still cause. It stops one request from keeping the agent busy for minutes. */
export class ValidationBudget {
  #uncompressedBytes: number
  #recompressedBytes: number

  constructor(uncompressedBytes: number, recompressedBytes: number) {
    this.#uncompressedBytes = uncompressedBytes
    this.#recompressedBytes = recompressedBytes
  }

  get isUsedUp(): boolean {
    return this.#uncompressedBytes === 0
  }

  validate(records: Buffer, rules: BatchRules): Verdict {
    const verdict = validateProduced(records, {
      ...rules,
      uncompressedBytesMax: Math.max(1, Math.min(rules.uncompressedBytesMax, this.#uncompressedBytes)),
      recompressedBytesMax: this.#recompressedBytes
    })
    this.charge(verdict)
    return verdict
  }

  /** Returns whether the work behind a verdict from another budget fits into this one too. */
  covers({ uncompressedBytes, isRecompressed }: Verdict): boolean {
    return (
      uncompressedBytes <= this.#uncompressedBytes && (!isRecompressed || uncompressedBytes <= this.#recompressedBytes)
    )
  }

  charge({ uncompressedBytes, isRecompressed }: Verdict): void {
    this.#uncompressedBytes = Math.max(0, this.#uncompressedBytes - uncompressedBytes)
    if (isRecompressed) this.#recompressedBytes = Math.max(0, this.#recompressedBytes - uncompressedBytes)
  }
}

export interface UncheckedBatch {
  readonly records: Buffer
  readonly rules: BatchRules
}

export interface ValidationInput {
  readonly batches: ReadonlyArray<UncheckedBatch>
  /** This job's share of the request's limits. */
  readonly uncompressedBytesMax: number
  readonly recompressedBytesMax: number
}

/** A job cannot return a view of its input, so `batch` is set only if it is a recompressed copy. */
export type JobVerdict = BatchRefused | (Omit<BatchAccepted, "batch"> & { readonly batch: Buffer | undefined })

/**
 * Returns the verdicts in order. The job stops at the batch that uses up its share, and returns no verdict for that
 * batch, because the request as a whole may still have room for it.
 */
export const validateBatches: Job<ValidationInput, ReadonlyArray<JobVerdict>> = {
  name: "validate batches",
  run: ({ batches, uncompressedBytesMax, recompressedBytesMax }) => {
    const budget = new ValidationBudget(uncompressedBytesMax, recompressedBytesMax)
    const verdicts: Array<JobVerdict> = []
    for (const { records, rules } of batches) {
      const verdict = budget.validate(records, rules)
      if (budget.isUsedUp) break
      verdicts.push(verdict.ok && !verdict.isRecompressed ? { ...verdict, batch: undefined } : verdict)
    }
    return verdicts
  }
}
