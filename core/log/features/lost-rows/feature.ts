/**
 * Lets running clients continue after a rebuild that has lost the last rows of the log [pure]. Only the rebuild submits
 * these commands, while no agent runs.
 *
 * - A consumer may have read offsets that the log no longer has. `skip-offsets` keeps them from being assigned again.
 * - An idempotent producer may have had batches acknowledged that the log no longer has. After `note-lost-batches`, each
 *   producer that a partition remembers may skip sequences once (`resumesBy` in state/producer-states.ts). The command
 *   must be the last of its entry, because the overlay does not show its effect.
 */
import { type Internal, type LogFeature } from "../feature.ts"
import { isMirrored } from "../ownership/topic-ownership.ts"
import { RUN_BYTES_MAX } from "../segments/segment-check.ts"
import { EFFECT_BYTES_MAX, nothingToCheck, smallEffect } from "#core/log/format/checks.ts"
import { record, type Verdict } from "#core/log/format/field.ts"
import { BATCH_HEADER_BYTES } from "#core/records/batch-header.ts"
import { assertSkip, type SkipOffsets, skipOffsets } from "./skip-offsets.ts"

export { type SkipOffsets } from "./skip-offsets.ts"

/** The level of `note-lost-batches`. `skip-offsets` works at every level at which agents run. */
export const LOST_BATCHES_FORMAT = { level: 7 }

export interface NoteLostBatches {
  readonly kind: "note-lost-batches"
}

/** The run of a skipped range, with its batch's summary and bytes. */
const SKIP_BYTES_MAX = 2 * RUN_BYTES_MAX + BATCH_HEADER_BYTES

export const LOST_ROWS: LogFeature<{
  commands: Internal<SkipOffsets, Verdict<"skipped">> | Internal<NoteLostBatches, Verdict<"noted">>
  effects: { readonly kind: "lost-batches-noted" }
}> = {
  commands: {
    "skip-offsets": {
      route: "internal",
      check: assertSkip,
      bytesMax: ({ partitions }) => EFFECT_BYTES_MAX + partitions.length * SKIP_BYTES_MAX,
      decide: (context, command) => {
        skipOffsets(context, command)
        return { result: "skipped" }
      }
    },
    "note-lost-batches": {
      route: "internal",
      check: nothingToCheck,
      bytesMax: smallEffect,
      decide: ({ emit }) => {
        emit({ kind: "lost-batches-noted" })
        return { result: "noted" }
      }
    }
  },
  effects: {
    "lost-batches-noted": {
      number: 96,
      level: LOST_BATCHES_FORMAT.level,
      fields: record({}),
      check: nothingToCheck,
      apply: (state) => {
        for (const { topicId, partitions } of state.storedTopics()) {
          // A mirror copies the lost batches from its source again. A deleted topic is restored as an ordinary one.
          if (isMirrored(state.topicById(topicId))) continue
          for (const partition of partitions) partition.noteLostBatches()
        }
      }
    }
  }
}
