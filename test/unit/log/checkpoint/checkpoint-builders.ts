/** Converts between log states and checkpoints, and reads the golden checkpoint files. */
import { assert } from "vitest"
import { restoreLogState } from "#core/log/checkpoint/checkpoint.ts"
import { atOnce } from "#core/model/at-once.ts"
import { decodeSlices, encodeBody, captureState, type StateImage } from "#core/log/checkpoint/checkpoint-body.ts"
import { type CheckpointVersion } from "#core/log/checkpoint/checkpoint-chunks.ts"
import { createLogState, type MutableLogState } from "#core/log/state/log-state.ts"
import {
  ACCEPTED_COUNT_MAX,
  NUMBERS_PER_BATCH,
  type ProducerState,
  sequenceCountOf
} from "#core/log/state/producer-states.ts"
import { logLimits } from "#core/log/limits.ts"
import { readGolden } from "../goldens.ts"

export const restored = (
  chunks: ReadonlyArray<Uint8Array>,
  logState: MutableLogState = createLogState(0)
): MutableLogState => {
  restoreLogState(logState, chunks)
  return logState
}

export const hexOf = (chunks: ReadonlyArray<Uint8Array>): ReadonlyArray<string> =>
  chunks.map((chunk) => Buffer.from(chunk).toString("hex"))

export const bodyOf = (logState: MutableLogState): Buffer => atOnce(encodeBody(captureState(logState)))

export const decodeBody = (body: Uint8Array, seq: number, version: CheckpointVersion): StateImage =>
  atOnce(decodeSlices(body, seq, version))

/** Counts the sequence numbers in a producer's remembered batches. */
export const rememberedOf = ({ batches }: ProducerState): number => {
  let count = 0
  for (let at = 0; at < batches.length; at += NUMBERS_PER_BATCH) {
    count += sequenceCountOf(batches[at]!, batches[at + 1]!)
  }
  return count
}

export const goldenOf = (version: 1 | 2 | 3 | 4): ReadonlyArray<Buffer> =>
  readGolden(`checkpoint-v${version}`)
    .split("\n")
    .map((line) => Buffer.from(line, "hex"))

/** Asserts the invariants of a producer state, which hold wherever the state was read from. */
export const assertSound = (state: ProducerState): void => {
  assert.isAtMost(state.batches.length, NUMBERS_PER_BATCH * logLimits.producerBatchesRemembered)
  assert.isAtLeast(state.acceptedCount, Math.min(rememberedOf(state), ACCEPTED_COUNT_MAX))
  assert.isAtMost(state.acceptedCount, ACCEPTED_COUNT_MAX)
}
