/** Opens the log for commands that work whether or not agents are running. It creates nothing and does not join the cluster. */
import { Clock, Effect } from "effect"
import { CommitLogError, unavailable } from "#core/log/commit-log.ts"
import { LogClock } from "#core/log/tail/log-clock.ts"
import { LogTail } from "#core/log/tail/log-tail.ts"
import { listResidentSegments } from "#core/log/tail/resident-segments.ts"
import { causeText } from "#core/model/text/cause-text.ts"
import { limits } from "#core/model/limits.ts"
import { type MetadataError, type MetadataStore } from "#core/ports/metadata-store.ts"
import { type ScrubSource } from "#replication/copies/expected.ts"
import { type CommandFailed, explainMetadata, failed } from "../../process/command-failed.ts"

export const SHARD = 0

export interface OfflineLog {
  readonly tail: LogTail
  readonly clusterId: string
  readonly source: ScrubSource
}

/** Reads the log to its end, or up to a hole. `source` reads any newer rows each time it is used. */
export const openLog = Effect.fnUntraced(function* (
  store: MetadataStore["Service"],
  whole: "whole" | "up to a hole" = "whole"
): Effect.fn.Return<OfflineLog, CommandFailed> {
  const clock = yield* Clock.Clock
  const tail = new LogTail({ store, clock, shard: SHARD, pollIntervalMs: limits.logPollIntervalMs })
  const logClock = new LogClock({ store, clock, state: tail.state })
  yield* Effect.mapError(Effect.andThen(logClock.sample, tail.restore), explainMetadata)
  const hole = yield* Effect.mapError(readOn(tail), explainLog)
  if (hole !== undefined && whole === "whole") {
    return yield* failed(
      `the log has a hole: ${hole}; run \`meridian metadata recover --config FILE\` for instructions`
    )
  }
  const { clusterId } = tail.state
  if (clusterId === undefined) {
    return yield* failed(
      "the log in the database is empty: no agent has ever started with it, so there is nothing to check. " +
        "If the cluster's database is lost, run `meridian metadata rebuild --config FILE`"
    )
  }
  const source: ScrubSource = {
    store,
    shard: SHARD,
    residents: Effect.flatMap(readOn(tail), (missing) =>
      missing === undefined
        ? listResidentSegments(tail.state)
        : Effect.fail(unavailable("definite", new Error(missing)))
    ),
    nowMs: () => logClock.nowMs()
  }
  return { tail, clusterId, source }
})

/** Reads the newer rows. Returns a description of the hole in the log, if missing rows are followed by later rows. */
export const readOn = Effect.fnUntraced(function* (
  tail: LogTail
): Effect.fn.Return<string | undefined, MetadataError | CommitLogError> {
  const readNext = tail.catchUp()
  while (true) {
    const { isAtEnd, missing } = yield* readNext
    if (tail.ended !== undefined) return yield* tail.ended
    if (missing !== undefined) return missing
    if (isAtEnd) return undefined
  }
})

export const explainLog = (error: MetadataError | CommitLogError): CommandFailed =>
  error instanceof CommitLogError
    ? failed(`the commit log cannot be read: ${causeText(error.cause)}`)
    : explainMetadata(error)
