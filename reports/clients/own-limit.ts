/** Finds the setting of a producer that limits its throughput [pure]. */
import { type ClientConnection } from "#core/agent/client-table.ts"
import { agentLimits } from "#core/agent/limits.ts"
import { bytesText, plural } from "#core/model/text/formatting.ts"
import { meanBatchBytesOf } from "#core/telemetry/produce-load.ts"
import { type OwnLimit } from "./client-list.ts"
import {
  adviceOf,
  isMostlyWaiting,
  LARGE_BATCH_BYTES,
  libraryOf,
  type LimitCause,
  settingsOf,
  waitingText,
  waitsForEachResponse
} from "#core/agent/producer-settings.ts"

/** Batches count as full if their mean size is this share of the limit. */
const FULL_SHARE = 0.75

/** A producer that is idle for longer than the rest of the time follows its own pace, and waiting does not limit it. */
const LIMITING_WAIT_SHARE = 0.75

/**
 * Returns the setting that limits a connection's producer now. A full window alone is no limit, because most producers
 * then send larger batches.
 */
export const ownLimitOf = (connection: ClientConnection): OwnLimit | null => {
  const { client, producer, isOpen } = connection
  if (producer === undefined || !isOpen) return null
  const { load, isBlocked, requestsInFlightMax } = producer
  if (load.seconds < agentLimits.producerObservedSecondsMin) return null
  const library = libraryOf(connection)
  const { batchBytes } = settingsOf(library.library)
  const mayGetAliases = producer.producerId >= 0 && !load.isTransactional && !client.traits.has("acceptsBrokerAliases")
  const limit = (cause: LimitCause, why: string): OwnLimit => ({
    cause,
    why,
    advice: adviceOf(library, cause, mayGetAliases)
  })
  if (waitsForEachResponse(producer) && isMostlyWaiting(producer, LIMITING_WAIT_SHARE)) {
    return load.isTransactional
      ? limit("transactions", `each transaction waits for a request of ${plural(load.requestRecordsMax, "record")}`)
      : limit("waiting", waitingText(load))
  }
  if (!isBlocked) return null
  const window = `it has at most ${plural(requestsInFlightMax, "request")} in flight`
  if (load.bytesPerSecond / load.requestsPerSecond >= FULL_SHARE * LARGE_BATCH_BYTES)
    return limit("request size", `its requests are full, and ${window}`)
  const limitBytes = load.batchBytesLimit ?? (load.batchBytesMax <= batchBytes ? batchBytes : Infinity)
  if (limitBytes > 0 && meanBatchBytesOf(load) >= FULL_SHARE * limitBytes)
    return limit("batch size", `its batches are full at ${bytesText(limitBytes)}, and ${window}`)
  if (client.traits.has("sendsOneBatchPerRequest") && load.partitions > requestsInFlightMax)
    return limit(
      "requests in flight",
      `each request has only one of a connection's ${load.partitions} partitions, and ${window}`
    )
  return null
}
