/**
 * Predicts whether a producer keeps up when its writes take longer [pure].
 *
 * A producer has a few requests in flight, and each request has at most one batch of each partition:
 *
 *     rate of a partition ≤ requests in flight × batch size / latency
 *
 * A producer that falls behind fills its batches, so the size that counts is its limit, and not the size that it sends
 * today. None of the three values is known exactly. The model therefore computes each limit for the best and for the
 * worst case that the evidence allows, and gives a verdict only if both cases agree:
 *
 *     value                 worst case                              best case
 *     requests in flight    the most that were seen (see below)     the library's default
 *     batch size            the largest seen, or the default        1 MB
 *     latency               the slow end of its range               the fast end
 *
 * Full batches reveal the batch size for both cases (core/telemetry/produce-load.ts). An idempotent producer of a known
 * library is assumed to have its default window, unless it is blocked on a smaller one.
 */
import { type Library } from "#core/model/client-libraries.ts"
import { bytesText, plural, roundRate } from "#core/model/text/formatting.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { type TimeRange } from "#core/produce/write-times.ts"
import { meanBatchBytesOf, type ProduceLoad } from "#core/telemetry/produce-load.ts"
import { agentLimits } from "#core/agent/limits.ts"
import {
  adviceOf,
  isKnownLibrary,
  LARGE_BATCH_BYTES,
  type LimitCause,
  settingsOf,
  waitingText
} from "#core/agent/producer-settings.ts"
import { type Judgement, type Verdict } from "./forecast-document.ts"

export interface ObservedProducer {
  readonly load: ProduceLoad
  readonly isIdempotent: boolean
  /** What the connections of a forwarded producer show. At the source, only the batches are visible. */
  readonly connected: Connected | undefined
}

export interface Connected extends Library {
  readonly sendsOneBatchPerRequest: boolean
  /** The number of broker ids that the producer gets when it is busy. */
  readonly brokerIds: number
  readonly connections: number
  readonly requestsInFlightMax: number
  readonly isBlocked: boolean
  readonly isMostlyWaiting: boolean
  readonly waitsForEachResponse: boolean
}

/** Returns the latency that a producer will have with batches of this size, and with this many bytes in flight. */
export type LatencyOf = (writes: { readonly batchBytes: number; readonly windowBytes: number }) => TimeRange

/** A producer keeps up if it needs at most this share of every limit. The rest absorbs its bursts. */
const KEEPS_UP_USAGE = 0.8
/** A producer falls behind if it needs at least this much of one limit. */
const FALLS_BEHIND_USAGE = 1.1

/** Requests have grown if the largest had this many times the mean number of records. */
const GROWTH_MIN = 1.25

/** A transaction of an older client waits for its batches and for three commits. */
const WRITES_PER_TRANSACTION = 4

/** How much of one limit the observed rate needs. 1 is the whole limit, and 0 means that it may not apply. */
interface Usage {
  readonly cause: LimitCause
  readonly best: number
  readonly worst: number
  readonly why: string
}

export const judgeProducer = (producer: ObservedProducer, latencyOf: LatencyOf): Judgement => {
  const { load, connected } = producer
  const usages = [batchUsageOf, requestUsageOf, turnsUsageOf, waitingUsageOf, transactionUsageOf].flatMap(
    (usageOf) => usageOf(producer, latencyOf) ?? []
  )
  const highest = (field: "best" | "worst"): Usage =>
    usages.reduce((most, each) => (each[field] > most[field] ? each : most))
  const [certain, possible] = [highest("best"), highest("worst")]
  const isObserved = load.seconds >= agentLimits.producerObservedSecondsMin
  const verdict = isObserved ? verdictOf(certain.best, possible.worst) : "unknown"
  const { cause, why } = verdict === "falls-behind" ? certain : possible
  const mayGetAliases = producer.isIdempotent && !load.isTransactional && connected?.brokerIds === 1
  const advice = adviceOf(connected ?? { library: "" }, cause, mayGetAliases)
  const limit = isObserved ? { cause, why, advice } : TOO_NEW
  return {
    verdict,
    reachableRecordsPerSecond: {
      low: roundRate(load.recordsPerSecond / possible.worst),
      high: certain.best === 0 ? null : roundRate(load.recordsPerSecond / certain.best)
    },
    limit: verdict === "keeps-up" ? null : limit
  }
}

const TOO_NEW = { cause: "unknown", why: "it has been observed for only a moment", advice: "run the command again" }

const verdictOf = (bestUsage: number, worstUsage: number): Verdict => {
  if (bestUsage >= FALLS_BEHIND_USAGE) return "falls-behind"
  return worstUsage <= KEEPS_UP_USAGE ? "keeps-up" : "unknown"
}

/** The bytes in flight that a rate needs, divided by those that the producer can have. */
const usageOf = (bytesPerSecond: number, latencyMs: number, bytesInFlight: number): number =>
  (bytesPerSecond * latencyMs) / 1_000 / bytesInFlight

const windowOf = ({ isIdempotent, connected }: ObservedProducer): { readonly low: number; readonly high: number } => {
  const { idempotent, plain } = settingsOf(connected?.library ?? "").requestsInFlight
  const seen = connected?.requestsInFlightMax ?? 1
  const high = Math.max(seen, isIdempotent ? idempotent : plain)
  // Producers without idempotence often have a window of one, to keep their records in order.
  const hasDefault =
    isIdempotent && connected !== undefined && isKnownLibrary(connected.library) && !connected.isBlocked
  return { low: hasDefault ? high : seen, high }
}

const batchBytesOf = ({ load, connected }: ObservedProducer): { readonly low: number; readonly high: number } => {
  const seen = Math.max(load.batchBytesMax, meanBatchBytesOf(load))
  if (load.batchBytesLimit !== null) return { low: seen, high: seen }
  // Some libraries apply their limit before they compress, so only the size that was seen is certain.
  const byDefault = load.isCompressed ? 0 : settingsOf(connected?.library ?? "").batchBytes
  return { low: Math.max(seen, byDefault), high: Math.max(seen, LARGE_BATCH_BYTES) }
}

const batchUsageOf = (producer: ObservedProducer, latencyOf: LatencyOf): Usage => {
  const { load } = producer
  const [window, batchBytes] = [windowOf(producer), batchBytesOf(producer)]
  // The more partitions a producer has, the more of its bytes are in flight, and the less likely they are inline.
  const busyPartitions = load.bytesPerSecond / load.partitionBytesPerSecond
  const slowest = latencyOf({ batchBytes: batchBytes.low, windowBytes: window.low * batchBytes.low * busyPartitions })
  const [best, worst] = [
    usageOf(load.partitionBytesPerSecond, presentLatencyOf(load, latencyOf).lowMs, window.high * batchBytes.high),
    usageOf(load.partitionBytesPerSecond, slowest.highMs, window.low * batchBytes.low)
  ]
  if (batchBytes.low >= LARGE_BATCH_BYTES / 2)
    return { cause: "partition", best, worst, why: `one partition gets ${bytesText(load.partitionBytesPerSecond)}/s` }
  const why =
    load.batchBytesLimit === null
      ? `its batches may be limited to ${bytesText(batchBytes.low)}`
      : `its batches are limited to ${bytesText(load.batchBytesLimit)}`
  return { cause: "batch size", best, worst, why }
}

const requestUsageOf = (producer: ObservedProducer, latencyOf: LatencyOf): Usage => {
  const { load, connected } = producer
  const window = windowOf(producer)
  const requestBytes = Math.max(LARGE_BATCH_BYTES, load.bytesPerSecond / load.requestsPerSecond)
  const { highMs } = latencyOf({ batchBytes: requestBytes, windowBytes: requestBytes })
  const worst = usageOf(load.bytesPerSecond, highMs, (connected?.connections ?? 1) * window.low * requestBytes)
  // A larger request size shows only in a request that uses it, so this limit is never certain.
  return { cause: "request size", best: 0, worst, why: `its requests may be limited to ${bytesText(requestBytes)}` }
}

/**
 * The limit of librdkafka, whose partitions take turns in the window of each broker id. Aliases add broker ids
 * (docs/internals/decisions/0047), but only if one agent leads enough partitions, which may be divided unevenly.
 */
const turnsUsageOf = (producer: ObservedProducer, latencyOf: LatencyOf): Usage | undefined => {
  const { load, connected } = producer
  if (connected?.sendsOneBatchPerRequest !== true) return undefined
  const { connections, brokerIds } = connected
  const [window, batchBytes] = [windowOf(producer), batchBytesOf(producer)]
  const idsWith = (partitions: number): number => (partitions < produceLimits.spreadPartitions ? 1 : brokerIds)
  const fewestIds = Math.max(connections, Math.min(idsWith(load.partitions / connections), load.partitions) / 2)
  const mostIds = connections + idsWith(load.partitions) - 1
  const slowest = latencyOf({ batchBytes: batchBytes.low, windowBytes: window.low * batchBytes.low })
  const { lowMs } = presentLatencyOf(load, latencyOf)
  return {
    cause: load.batchBytesLimit === null ? "requests in flight" : "batch size",
    best: usageOf(load.bytesPerSecond, lowMs, mostIds * window.high * batchBytes.high),
    worst: usageOf(load.bytesPerSecond, slowest.highMs, fewestIds * window.low * batchBytes.low),
    why: `each request has only one batch, which may be limited to ${bytesText(batchBytes.low)}`
  }
}

/**
 * An application that waits for its responses, in any number of threads, never has more records in flight than it has
 * today. A producer may be of that kind if its requests do not grow, or if it mostly waits although its batches have room.
 */
const waitingUsageOf = ({ load, connected }: ObservedProducer, latencyOf: LatencyOf): Usage | undefined => {
  const { recordsPerSecond, requestsPerSecond, requestRecordsMax } = load
  const requestsInFlight = connected?.requestsInFlightMax ?? 1
  const hasGrown =
    requestRecordsMax === 1
      ? requestsInFlight > 1
      : requestRecordsMax > (GROWTH_MIN * recordsPerSecond) / requestsPerSecond
  if (load.batchBytesLimit !== null || (hasGrown && connected?.isMostlyWaiting !== true)) return undefined
  const { lowMs, highMs } = presentLatencyOf(load, latencyOf)
  const cause = load.isTransactional ? "transactions" : "waiting"
  const recordsInFlight = requestsInFlight * requestRecordsMax
  const worst = (recordsPerSecond * highMs) / 1_000 / recordsInFlight
  if (connected?.waitsForEachResponse !== true) {
    const why = `it has sent at most ${plural(recordsInFlight, "record")} at a time, and may wait for the responses`
    return { cause, best: 0, worst, why }
  }
  // The connections may belong to several instances, each of which waits on its own.
  const best = (requestsPerSecond * lowMs) / 1_000 / connected.connections
  return { cause, best, worst: Math.max(best, worst), why: waitingText(load) }
}

/** A transaction has at least one batch. Whether it grows while the producer is behind depends on the application. */
const transactionUsageOf = ({ load }: ObservedProducer, latencyOf: LatencyOf): Usage | undefined => {
  if (!load.isTransactional) return undefined
  const worst = (load.requestsPerSecond * WRITES_PER_TRANSACTION * presentLatencyOf(load, latencyOf).highMs) / 1_000
  return { cause: "transactions", best: 0, worst, why: "it waits for each transaction, whose size is unknown" }
}

/** The latency of requests that are as small as today's. */
const presentLatencyOf = (load: ProduceLoad, latencyOf: LatencyOf): TimeRange =>
  latencyOf({ batchBytes: meanBatchBytesOf(load), windowBytes: load.bytesPerSecond / load.requestsPerSecond })
