/**
 * The command, effect and checkpoint section of rewrites [pure]. format.ts explains them, and rewrites.ts has the rules.
 */
import { type FixedSection, type LogFeature, type Sent } from "../feature.ts"
import { type SharedOverlay } from "../shared.ts"
import { blockOffsetsField } from "#core/log/format/batch-bytes.ts"
import { type Field, inOneSlice, list, number, record, text, uuid, verdict } from "#core/log/format/field.ts"
import { FEATURE_LEVELS } from "#core/log/format/format-level.ts"
import { assert } from "#core/model/assert.ts"
import { type Rewrite, REWRITE_RESULTS, type RewriteResult, type RewriteStepped } from "./format.ts"
import { planField, stepField, writtenField } from "./rewrite-bytes.ts"
import { assertStep, stepBytesMax } from "./rewrite-check.ts"
import { applyStep, NO_REWRITES, type RewritesImage, RewritesOverlay, type RewritesState } from "./rewrites.ts"
import { PARTITION_FIELDS } from "#core/log/format/partition.ts"

const buckets = list("buckets", 1, text("bucket"))

const hidden = record({
  ...PARTITION_FIELDS,
  generations: list("hidden generations", 1, number("generation")),
  offset: number("end of hidden pages")
})

export const rewritesField: Field<RewritesImage> = record({
  open: list(
    "open rewrites",
    16,
    record({
      planId: uuid("plan id"),
      plan: planField,
      buckets,
      written: writtenField,
      sealedSeq: number("seq of a seal")
    })
  ),
  swapped: list("swapped rewrites", 17, record({ planId: uuid("plan id"), hidden: list("hidden pages", 19, hidden) })),
  unlisted: list(
    "unlisted outputs",
    16,
    record({
      segmentId: uuid("output's id"),
      seq: number("output's seq"),
      createdAtMs: number("output's creation time"),
      bucketSet: text("bucket set"),
      ackedBuckets: buckets,
      segmentBytes: number("segment bytes"),
      blockOffsets: blockOffsetsField,
      appendTimeMs: number("append time")
    })
  )
})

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
      fields: record({ step: stepField }),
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
      fields: record({ step: stepField }),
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
