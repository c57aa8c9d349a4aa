/**
 * Finds the batches of producers whose retries a mirror has copied [pure]. A rollback refuses a batch after its segment
 * is written. An agent then forwards the producer's retry to the source, and the mirror copies it.
 *
 *     the buckets     own 1   own 2   copy of the retry of 2   copy 3
 *     the lost log    own 1           copy of the retry of 2   copy 3
 *
 * The refused batch is in sequence, so a recovery would restore it. It would take an offset of the copies, and the copy
 * of its retry could repeat it. If the copies are committed first, the log rejects the batch as a duplicate.
 */
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { type BatchSummary, type ForwardedBatch, type RunSummary } from "#core/segment/run-summary.ts"
import { isAmbiguousId, type Issuer } from "#core/log/state/producer-id-ranges.ts"
import { isSequenceAfter, sequenceAfter, sequenceCountOf } from "#core/log/state/producer-states.ts"
import { clientProducerIdOf, untranslatedIdOf } from "../mirror/source/source-producer-ids.ts"
import { type FoundSegment } from "./found-segment.ts"

type Indexed = Pick<FoundSegment, "runs" | "createdAtMs"> & Partial<Pick<FoundSegment, "author" | "forwarded">>

export interface CopiedRetry {
  /** The run that has the first attempt. */
  readonly run: RunSummary
  /** The retry's offset is at least this one. */
  readonly offset: number
  readonly copiedAtMs: number
}

export class CopiedRetries {
  readonly #issuer: Issuer
  /** The forwarded writes in the mirror's segments with their creation times, by partition and client's producer id. */
  readonly #byProducer = new Map<string, Map<ForwardedBatch, number>>()

  constructor(issuer: Issuer) {
    this.#issuer = issuer
  }

  add(segment: Indexed): void {
    for (const [key, copied] of this.#copiedIn(segment)) {
      const known = this.#byProducer.get(key) ?? new Map<ForwardedBatch, number>()
      this.#byProducer.set(key, known.set(copied, segment.createdAtMs))
    }
  }

  remove(segment: Indexed): void {
    for (const [key, copied] of this.#copiedIn(segment)) {
      const known = this.#byProducer.get(key)!
      known.delete(copied)
      if (known.size === 0) this.#byProducer.delete(key)
    }
  }

  /** Yields the retries of this segment's batches. */
  *of({ runs }: Indexed): Generator<CopiedRetry> {
    for (const run of this.#byProducer.size === 0 ? [] : runs) {
      for (const batch of run.batches) yield* this.#retriesOf(run, batch)
    }
  }

  /** Returns whether no batch of the run lacks a copied retry. */
  hasAll(run: RunSummary | undefined): boolean {
    return run === undefined || run.batches.every((batch) => this.#retriesOf(run, batch).next().done !== true)
  }

  /** The sequences of an id that two producers may share prove nothing. */
  *#retriesOf(run: RunSummary, batch: BatchSummary): Generator<CopiedRetry> {
    for (const [copied, copiedAtMs] of this.#byProducer.get(keyOf(run, batch.producerId)) ?? []) {
      if (!hasSequences(copied, batch) || isAmbiguousId(this.#issuer, batch.producerId)) continue
      const offset = copied.baseOffset + sequenceCountOf(copied.baseSequence, batch.baseSequence) - 1
      yield { run, offset, copiedAtMs }
    }
  }

  *#copiedIn(segment: Indexed): Iterable<readonly [string, ForwardedBatch]> {
    for (const { run, clientId, copied } of forwardedAfterRollback(this.#issuer, segment))
      yield [keyOf(run, clientId), copied]
  }
}

/** Yields the forwarded writes in a mirror's segment, except those of term 0, which precede the topic's first rollback. */
export function* forwardedAfterRollback(
  issuer: Issuer,
  { author, runs, forwarded = [] }: Indexed
): Generator<{ readonly run: RunSummary; readonly clientId: number; readonly copied: ForwardedBatch }> {
  for (const [index, batches] of author === "mirror" ? forwarded.entries() : []) {
    for (const copied of batches) {
      const clientId = untranslatedIdOf(issuer, copied.producerId)
      const firstTermId = clientProducerIdOf({ clusterId: issuer.clusterId!, term: 0 }, copied.producerId)
      if (clientId !== copied.producerId && firstTermId === undefined) yield { run: runs[index]!, clientId, copied }
    }
  }
}

const keyOf = (run: RunSummary, producerId: number): string => `${partitionKeyOf(run)} ${producerId}`

const hasSequences = (copied: ForwardedBatch, batch: BatchSummary): boolean =>
  copied.producerEpoch === batch.producerEpoch &&
  !isSequenceAfter(copied.baseSequence, batch.baseSequence) &&
  !isSequenceAfter(sequenceAfter(batch), sequenceAfter(copied))
