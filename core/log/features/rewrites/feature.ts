/**
 * The command, effect and checkpoint section of rewrites [pure]. format.ts explains them, and rewrites.ts has the rules.
 */
import { limits } from "#core/model/limits.ts"
import { isUuid } from "#core/model/uuid.ts"
import { logLimits } from "#core/log/limits.ts"
import { type RunRef } from "#core/log/format/run-ref.ts"
import { SEGMENT_HEADER_BYTES } from "#core/segment/segment-format.ts"
import { type RewritePiece } from "#core/log/state/generations.ts"
import { assertCounts, assertTopicId, isTime } from "#core/log/format/checks.ts"
import { type FixedSection, type LogFeature, type Sent, type SharedOverlay } from "../feature.ts"
import { inOneSlice } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { assert } from "#core/model/assert.ts"
import {
  type JoinedPiece,
  piecesOf,
  type Rewrite,
  REWRITE_RESULTS,
  rewriteField,
  type RewritePlan,
  type RewriteResult,
  type RewriteStep,
  type RewriteStepped,
  type WrittenOutput
} from "./format.ts"
import {
  applyStep,
  NO_REWRITES,
  rewritesField,
  type RewritesImage,
  RewritesOverlay,
  type RewritesState
} from "./rewrites.ts"
import { partitionKeyOf } from "#core/log/format/partition.ts"
import { sumOf } from "#core/model/collections/sum-of.ts"
import { verdict } from "#core/log/format/kinds.ts"

const NUMBER_BYTES_MAX = 8

/** Returns an upper bound for the encoded size of the step. */
const stepBytesMax = (step: RewriteStep): number => {
  if (step.name === "planned") {
    const { bucketSet, parameters, outputs, joined = [] } = step.plan
    return (
      64 +
      3 * bucketSet.length +
      NUMBER_BYTES_MAX * parameters.length +
      64 * (outputs.length + piecesOf(step.plan).length) +
      joined.flatMap(({ runs }) => runs).reduce((sum, run) => sum + runBytesMax(run), 0)
    )
  }
  if (step.name !== "written") return 64
  const numbers = sumOf(step.outputs, ({ blockOffsets, runs }) => 4 + blockOffsets.length + 3 * runs.length)
  return 64 + 3 * step.bucket.length + NUMBER_BYTES_MAX * numbers
}

const runBytesMax = ({ segment: { bucketSet, ackedBuckets, blockOffsets }, excluded }: RunRef): number =>
  160 +
  [bucketSet, ...ackedBuckets].reduce((sum, name) => sum + 2 * NUMBER_BYTES_MAX + 3 * name.length, 0) +
  NUMBER_BYTES_MAX * (blockOffsets.length + excluded.length)

/** Throws AssertionFailed unless the step is well formed. The check does not refer to the log state. */
export const assertStep = (step: RewriteStep): void => {
  assert(isUuid(step.planId), "planId must be a UUID")
  if (step.name === "planned") assertPlan(step.plan)
  if (step.name === "written") step.outputs.forEach(assertWritten)
}

const isWholeTime = (timeMs: number): boolean => Number.isSafeInteger(timeMs) && isTime(timeMs)

const assertPlan = (plan: RewritePlan): void => {
  assert(isWholeTime(plan.createdAtMs) && plan.createdAtMs >= 0, "a plan's time is out of range")
  assert(
    plan.parameters.length <= logLimits.rewriteParametersMax && plan.parameters.every(isWholeTime),
    "a plan has invalid parameters"
  )
  if (plan.joined === undefined) assert(plan.outputs.length > 0, "a plan must have outputs")
  else
    assert(
      plan.kind === "merge" && plan.outputs.length === 0 && plan.joined.length > 0,
      "a join must be a merge with joined pieces and no outputs"
    )
  plan.joined?.forEach(assertJoined)
  for (const { segmentId, pieces } of plan.outputs)
    assert(isUuid(segmentId) && pieces.length > 0, "an output must have a UUID and pieces")
  const pieces = piecesOf(plan)
  assert(pieces.length <= logLimits.rewritePiecesMax, `too many pieces in a plan: ${pieces.length}`)
  const last = new Map<string, RewritePiece>()
  for (const piece of pieces) {
    const { topicId, partition, generation, baseOffset, nextOffset, inputBytes, position } = piece
    assertTopicId({ topicId })
    assertCounts({ partition, generation, baseOffset, nextOffset, inputBytes, position })
    assert(piece.generation > 0 && piece.nextOffset > piece.baseOffset, "a piece must have a generation and offsets")
    const before = last.get(partitionKeyOf(piece))
    const isNext =
      before === undefined || (before.nextOffset === piece.baseOffset && before.generation === piece.generation)
    assert(before === undefined || plan.joined === undefined, "a join must have only one piece per partition")
    assert(isNext, "the pieces of a partition must be contiguous")
    last.set(partitionKeyOf(piece), piece)
  }
}

/**
 * Checks that the joined runs can form a valid index page: they must be in order, and must cover their piece exactly.
 */
const assertJoined = ({ baseOffset, nextOffset, inputBytes, runs }: JoinedPiece): void => {
  const follows = (run: RunRef, index: number): boolean =>
    run.baseOffset === (runs[index - 1]?.nextOffset ?? baseOffset) &&
    run.segment.seq >= (runs[index - 1]?.segment.seq ?? 1)
  assert(runs.every(follows) && runs.at(-1)?.nextOffset === nextOffset, "joined runs must cover their piece in order")
  assert(sumOf(runs, (run) => run.byteLength) === inputBytes, "joined runs must add up to the size of their piece")
}

const assertWritten = ({ segmentBytes, appendTimeMs, blockOffsets, runs }: WrittenOutput): void => {
  assert(isWholeTime(appendTimeMs) && appendTimeMs >= 0, "an output's time is out of range")
  const ends = new Set([SEGMENT_HEADER_BYTES])
  let end = SEGMENT_HEADER_BYTES
  for (const { byteLength, crc, maxTimestampMs } of runs) {
    assert(
      Number.isSafeInteger(byteLength) && byteLength > 0 && crc >>> 0 === crc && isWholeTime(maxTimestampMs),
      "an output has an invalid run"
    )
    ends.add((end += byteLength))
  }
  assert(
    Number.isSafeInteger(segmentBytes) && end < segmentBytes && segmentBytes <= limits.objectBytesMax,
    "an output has an invalid size"
  )
  const isCut = blockOffsets.every((offset, index) => ends.has(offset) && offset > (blockOffsets[index - 1] ?? 0))
  const isWhole = blockOffsets[0] === SEGMENT_HEADER_BYTES && blockOffsets.at(-1) === end
  assert(isCut && isWhole && blockOffsets.length <= limits.segmentBlocksMax, "blocks must contain whole runs")
}

const REWRITES_SECTION: FixedSection<RewritesImage, RewritesState> = {
  version: 7,
  position: 1,
  capture: ({ rewrites }) => rewrites,
  ...inOneSlice(rewritesField),
  restore: (state, rewrites = NO_REWRITES) => void (state.rewrites = rewrites)
}

export const REWRITES: LogFeature<{
  commands: Sent<Rewrite, RewriteResult>
  effects: RewriteStepped
  state: RewritesState
  overlay: Pick<SharedOverlay, "rewrites">
}> = {
  commands: {
    rewrite: {
      number: 29,
      fields: rewriteField,
      result: verdict(...REWRITE_RESULTS),
      check: ({ step }) => assertStep(step),
      bytesMax: ({ step }) => stepBytesMax(step),
      decide: ({ overlay, emit }, command) => {
        const standing = overlay.rewrites.take(command.step)
        if (standing === "due") emit({ kind: "rewrite-stepped", step: command.step })
        if (standing !== "differs") return { result: standing === "due" || standing === "repeated" ? "done" : standing }
        // Two buckets have different bytes under the same key, so the new segments must never be read.
        const dropped = { name: "dropped", planId: command.step.planId } as const
        if (overlay.rewrites.take(dropped) === "due") emit({ kind: "rewrite-stepped", step: dropped })
        return { result: "differs" }
      }
    }
  },
  effects: {
    "rewrite-stepped": {
      number: 27,
      level: FEATURE_LEVELS.storage,
      fields: rewriteField,
      check: ({ rewrites }, { step }) => {
        assertStep(step)
        assert(rewrites.take(step) === "due", `rewrite ${step.planId} cannot be ${step.name}`)
      },
      apply: (state, { step }) => void (state.rewrites = applyStep(state, state.rewrites, step))
    }
  },
  createState: () => ({ rewrites: NO_REWRITES }),
  createOverlay: (state) => ({ rewrites: new RewritesOverlay(state, state.rewrites) }),
  sections: [REWRITES_SECTION]
}
