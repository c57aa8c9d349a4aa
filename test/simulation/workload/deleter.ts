/** Periodically deletes old records of a random partition, and checks the log start offset in the response. */
import { Effect } from "effect"
import { DeleteRecords } from "#core/protocol/api/21-delete-records.ts"
import { errorCodes, errorName } from "#core/protocol/error-codes.ts"
import { CheckFailed } from "../engine/check-failed.ts"
import { type SnapshotHistory } from "../transactions/snapshots.ts"
import { type Actor, RETRY_MS_MAX, RETRY_MS_MIN } from "./actor.ts"
import { type NewTopic } from "./topics.ts"

export interface DeleterOptions {
  readonly pauseMs: number
  /** Only the first partition of each topic loses records, so that its segments keep live neighbours. */
  readonly sparesPartitions: boolean
}

const TO_THE_END = -1

export const deleteRecords = Effect.fnUntraced(function* (
  actor: Actor,
  { pauseMs, sparesPartitions, topics }: DeleterOptions & { readonly topics: ReadonlyArray<NewTopic> },
  snapshots: SnapshotHistory
) {
  const { client, random, truth } = actor
  while (!actor.isOver()) {
    yield* Effect.sleep(random.between(0, 2 * pauseMs))
    const { name, partitions } = random.pick(topics)
    const partitionIndex = sparesPartitions ? 0 : random.whole(0, partitions - 1)
    const partition = truth.partition(name, partitionIndex)!
    // The offset is usually inside the log, but may be its end or below its start.
    const offset = random.chance(0.05) ? TO_THE_END : random.whole(0, partition.records.length)
    const asked = yield* Effect.result(
      client.ask(DeleteRecords, 2, {
        topics: [{ name, partitions: [{ partitionIndex, offset }] }],
        timeoutMs: 30_000
      })
    )
    if (asked._tag === "Failure") {
      yield* Effect.sleep(random.between(RETRY_MS_MIN, RETRY_MS_MAX))
      continue
    }
    const { agent, answer } = asked.success
    const { errorCode, lowWatermark } = answer.topics[0]!.partitions[0]!
    const facts = { agent, partition: partition.name, offset, lowWatermark, logStart: partition.logStartOffset }
    if (errorCode === errorCodes.NONE) {
      if (lowWatermark < offset || lowWatermark > partition.logStartOffset) {
        throw new CheckFailed("log-start", "a deletion is answered with a log start that the log does not have", facts)
      }
    } else if (errorCode === errorCodes.POLICY_VIOLATION && snapshots.hasEverIncluded(partition)) {
      continue
    } else if (!RETRIABLE.has(errorCode)) {
      throw new CheckFailed("log-start", `a deletion is told ${errorName(errorCode)}`, facts)
    }
  }
})

const RETRIABLE: ReadonlySet<number> = new Set([
  errorCodes.KAFKA_STORAGE_ERROR,
  errorCodes.LEADER_NOT_AVAILABLE,
  errorCodes.REQUEST_TIMED_OUT
])
