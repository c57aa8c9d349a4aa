/**
 * Keeps the acknowledgement of a batch from vouching for the failed batch before it [pure] (docs/decisions/0056).
 *
 * If batch 7 fails and batch 8 succeeds, librdkafka concludes that the log has both, and reports both as delivered. The
 * log does have batch 7, but its only copy may be in a lost region. Batch 8 therefore gets a retriable error too.
 *
 * Only an unbroken run of sequences is affected. A client always resends its oldest open batch first, and that batch
 * gets its own result. Outdated knowledge can therefore cost a producer one retry, but cannot block it.
 */
import { type BatchCommitResult } from "#core/log/format/command.ts"
import { type LogState } from "#core/log/state/log-state.ts"
import { sequenceAfter } from "#core/log/state/producer-states.ts"
import { BoundedMap } from "#core/model/bounded-map.ts"
import { produceLimits } from "./limits.ts"
import { keyOf, type ProducedBatch } from "./produced-batch.ts"

/** Describes the batch that directly follows a failed one. */
interface Successor {
  readonly producerEpoch: number
  readonly baseSequence: number
  /** False if the predecessor failed before the sequencer had judged its original. */
  readonly isBehindRisk: boolean
}

const WITHHELD: BatchCommitResult = { result: "originalAtRisk", baseOffset: -1, appendTimeMs: -1 }

export class ImpliedAcks {
  readonly #successors = new BoundedMap<string, Successor>(produceLimits.lostBatchesRemembered)

  noteFailure(batch: ProducedBatch, isBehindRisk = false): void {
    const { summary } = batch
    const { producerEpoch } = summary
    this.#successors.set(keyOf(batch), { producerEpoch, baseSequence: sequenceAfter(summary), isBehindRisk })
  }

  /** Returns the result that the producer may see. The results of one producer must arrive in order. */
  screen(batch: ProducedBatch, outcome: BatchCommitResult, state: LogState): BatchCommitResult {
    const isUnsafe = this.#takeRisk(batch, state) && isAcknowledgement(outcome)
    if (!isUnsafe && outcome.result !== "originalAtRisk") return outcome
    this.noteFailure(batch, true)
    return WITHHELD
  }

  /** Forgets the producer's last failure, and returns whether this batch follows one whose original may be at risk. */
  #takeRisk(batch: ProducedBatch, state: LogState): boolean {
    if (this.#successors.size === 0) return false
    const key = keyOf(batch)
    const successor = this.#successors.get(key)
    this.#successors.delete(key)
    const { producerEpoch, baseSequence } = batch.summary
    if (successor?.producerEpoch !== producerEpoch || successor.baseSequence !== baseSequence) return false
    return successor.isBehindRisk || state.atRisk.size > 0
  }
}

const isAcknowledgement = ({ result }: BatchCommitResult): boolean =>
  result === "accepted" || result === "duplicate" || result === "duplicateWithoutOffset"
