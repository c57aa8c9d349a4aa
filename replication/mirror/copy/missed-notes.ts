/**
 * Records in the log the offset ranges that the source deleted before they were copied (missed-offsets.ts), and
 * classifies them as `lost` or `expired`.
 *
 * After an outage, many partitions find such ranges at the same time. All ranges that are waiting to be recorded are
 * therefore written together.
 */
import { Effect, Semaphore } from "effect"
import { type Cluster } from "#core/client/cluster.ts"
import { fetchFirstTimestamp, type PartitionPlace } from "#core/client/admin/list-offsets.ts"
import { effectiveTopicConfig } from "#core/config/topic-config.ts"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type TopicState } from "#core/log/state/log-state.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { mirrorLimits } from "../limits.ts"
import { type MissedKind, type MissedRange, missedConfigs, missedIn, withMissed } from "./missed-offsets.ts"
import { missedResource } from "../mirrors-in-log.ts"
import { changeConfigsWhile, isAnyMirrored } from "../precondition.ts"
import { ALL_BROKERS } from "#core/log/format/resource.ts"

type Log = Pick<CommitLog["Service"], "state" | "submit" | "databaseMs">

export class MissedNotes {
  readonly #log: CommitLog["Service"]
  readonly #mirror: string
  readonly #waiting = new Set<MissedRange>()
  readonly #oneAtATime = Semaphore.makeUnsafe(1)

  constructor(log: CommitLog["Service"], mirror: string) {
    this.#log = log
    this.#mirror = mirror
  }

  /** Returns true if the log now contains the range, or no longer needs it. */
  note(range: MissedRange): Effect.Effect<boolean> {
    return Effect.suspend(() => {
      this.#waiting.add(range)
      return this.#oneAtATime.withPermits(1)(Effect.suspend(() => this.#write(range)))
    }).pipe(Effect.ensuring(Effect.sync(() => this.#waiting.delete(range))))
  }

  #write(range: MissedRange): Effect.Effect<boolean> {
    // Another call has already written this range to the log together with its own.
    if (!this.#waiting.has(range)) return Effect.succeed(true)
    const found = [...this.#waiting]
    const isThere = (topicId: string) => this.#log.state.topicById(topicId) !== undefined
    const isDue = isAnyMirrored(found.map(({ topicId }) => topicId))
    const changed = changeConfigsWhile(this.#log, isDue, missedResource(this.#mirror), (current) =>
      missedConfigs(withMissed(missedIn(current), found, isThere))
    )
    return Effect.map(changed, ({ errorCode }) => {
      const isDone = errorCode === errorCodes.NONE
      if (isDone) for (const each of found) this.#waiting.delete(each)
      return isDone
    })
  }
}

/**
 * Classifies the deleted records as `lost`, or as `expired` if they would have expired in this cluster anyway. The
 * deleted records are at least as old as the first record that the source still has. If the source has no record, or
 * that record's time is unknown, the deleted records may have been recent, so they are `lost`.
 */
export const classifyMissed = (
  log: Log,
  source: Cluster,
  { configs, ...place }: Pick<TopicState, "configs"> & PartitionPlace
): Effect.Effect<MissedKind> => {
  const defaults = log.state.configsOf(ALL_BROKERS)
  const { isDeletedFrom, retentionMs } = effectiveTopicConfig(configs, defaults)
  if (!isDeletedFrom || retentionMs < 0) return Effect.succeed("lost")
  return Effect.match(fetchFirstTimestamp(source, place, mirrorLimits.mirrorQueryMs), {
    onFailure: () => "lost",
    onSuccess: (timeMs) => (timeMs !== undefined && timeMs < log.databaseMs() - retentionMs ? "expired" : "lost")
  })
}
