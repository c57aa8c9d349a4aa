/**
 * Remembers the size of the batch that each partition served last [pure].
 *
 * The log knows the sizes of runs, but not of their batches. If batches have 950 KiB and the consumer's limit is 1 MiB,
 * a fetch would therefore read two runs and serve one. The size of the last batch predicts that the second run is useless.
 */
import { type PartitionState, type RunRef } from "#core/log/state/log-state.ts"

const lastBatchBytes = new WeakMap<PartitionState, number>()

export const noteBatchServed = (state: PartitionState, batchBytes: number): void => {
  lastBatchBytes.set(state, batchBytes)
}

/**
 * Returns whether the run's first batch probably fits into a limit of `bytesMax`, of which `usedBytes` are taken. It is
 * always true while at most half of the limit is taken, so a wrong prediction still leaves a response half full.
 */
export const mayFit = (state: PartitionState, run: RunRef, usedBytes: number, bytesMax: number): boolean =>
  bytesMax - usedBytes >= Math.min(run.byteLength, lastBatchBytes.get(state) ?? 0, bytesMax / 2)
