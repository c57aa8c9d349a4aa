/**
 * Reports what the buckets cannot decide. The recovery lists the affected records, and continues only with
 * `--accept-gaps`. Where it has the choice, it keeps a record that may be a duplicate.
 */
import { Effect } from "effect"
import { type PartitionState, type TopicState } from "#core/log/state/log-state.ts"
import { isMirrored, mirrorNameOf } from "#core/log/features/ownership/topic-ownership.ts"
import { type RecoveryFailed } from "#core/log/upkeep/log-recovery.ts"

export interface DoubtParts {
  readonly report: (text: string) => Effect.Effect<void>
  /** Fails unless the operator accepts what the report lists. */
  readonly requireConsent: Effect.Effect<void, RecoveryFailed>
}

export const reportDoubt = (
  { report, requireConsent }: DoubtParts,
  { topic, partition }: PartitionState,
  text: string
): Effect.Effect<void, RecoveryFailed> => Effect.andThen(report(`${topic.name}/${partition} ${text}\n`), requireConsent)

/** Returns the sentences that say how to fill a gap of a mirror topic. A promoted topic cannot be copied again. */
export const restartAdvice = (topic: TopicState): string =>
  isMirrored(topic)
    ? `. \`meridian mirror restart ${mirrorNameOf(topic)} --topic ${topic.name}\` deletes the topic and copies it again. ` +
      "Run it before a promotion, and only if the source still has all records that you need"
    : ""

export const offsetsText = (fromOffset: number, nextOffset: number): string =>
  `offsets ${fromOffset} to ${nextOffset - 1}`
