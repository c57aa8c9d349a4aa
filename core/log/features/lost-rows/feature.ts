/**
 * Lets running consumers continue after a rebuild that has lost the last rows of the log [pure]. A consumer may have read
 * offsets that the log no longer has, and `skip-offsets` keeps them from being assigned again. Only the rebuild submits it,
 * while no agent runs. It works at every format level at which agents run.
 */
import { type Internal, type LogFeature } from "../feature.ts"
import { RUN_BYTES_MAX } from "../segments/segment-check.ts"
import { EFFECT_BYTES_MAX } from "#core/log/format/checks.ts"
import { type Verdict } from "#core/log/format/field.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { assertSkip, type SkipOffsets, skipOffsets } from "./skip-offsets.ts"

export { type SkipOffsets } from "./skip-offsets.ts"

/** The run of a skipped range, with its batch's summary and bytes. */
const SKIP_BYTES_MAX = 2 * RUN_BYTES_MAX + BATCH_HEADER_BYTES

export const LOST_ROWS: LogFeature<{ commands: Internal<SkipOffsets, Verdict<"skipped">>; effects: never }> = {
  commands: {
    "skip-offsets": {
      route: "internal",
      check: assertSkip,
      bytesMax: ({ partitions }) => EFFECT_BYTES_MAX + partitions.length * SKIP_BYTES_MAX,
      decide: (context, command) => {
        skipOffsets(context, command)
        return { result: "skipped" }
      }
    }
  },
  effects: {}
}
