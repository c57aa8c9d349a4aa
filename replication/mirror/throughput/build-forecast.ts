/** Combines the observations of all agents into producers, and judges each of them [pure]. */
import { meanBatchBytesOf, sumOfLoads } from "#core/telemetry/produce-load.ts"
import { roundRate } from "#core/model/text/formatting.ts"
import { isMostlyWaiting, waitsForEachResponse } from "#core/agent/producer-settings.ts"
import { mirrorLimits } from "../limits.ts"
import { type ForwardedConnection, type OtherWriters } from "./agent-observations.ts"
import { type DirectLoad } from "./direct-loads.ts"
import { type ProducerForecast, type ThroughputForecast, type Verdict, VERDICTS } from "./forecast-document.ts"
import { judgeProducer, type ObservedProducer } from "./producer-model.ts"
import { WriteLatencies, type WritePaths } from "./write-latency.ts"

export interface Evidence {
  readonly forwarded: ReadonlyArray<ForwardedConnection>
  readonly direct: ReadonlyArray<DirectLoad>
  /** Each agent has one element. */
  readonly otherWriters: ReadonlyArray<OtherWriters>
  readonly gaps: ReadonlyArray<string>
  readonly paths: WritePaths
  /** Returns the configs that a topic will have after the promotion. */
  readonly configsOf: (topic: string) => ReadonlyMap<string, string>
}

type Producer = ObservedProducer & Pick<ProducerForecast, "client" | "producerId">

export const buildForecast = (evidence: Evidence): ThroughputForecast => {
  const { forwarded, direct, otherWriters, gaps, paths, configsOf } = evidence
  const all = [...forwardedProducersOf(forwarded), ...directProducersOf(direct, forwarded)]
  const producers = all
    .toSorted((left, right) => right.load.recordsPerSecond - left.load.recordsPerSecond)
    .slice(0, mirrorLimits.mirrorJudgedProducersMax)
  const unjudged = all.length > producers.length ? [`only the ${producers.length} busiest producers were judged`] : []
  const ownWriters = all.map(({ load }) => ({ count: 1, bytesPerSecond: load.bytesPerSecond }))
  const latencies = new WriteLatencies(paths, [...otherWriters, ...ownWriters])
  const forecasts = producers
    .map((producer): ProducerForecast => {
      const { client, producerId, load } = producer
      const writer = { region: client?.region, topics: load.topics.map(configsOf), load }
      return {
        client,
        producerId,
        topics: load.topics,
        recordsPerSecond: roundRate(load.recordsPerSecond),
        bytesPerSecond: roundRate(load.bytesPerSecond),
        meanBatchBytes: Math.round(meanBatchBytesOf(load)),
        ...judgeProducer(producer, latencies.of(writer))
      }
    })
    .toSorted((left, right) => rankOf(left) - rankOf(right) || right.bytesPerSecond - left.bytesPerSecond)
  const count = (verdict: Verdict): number => forecasts.filter((each) => each.verdict === verdict).length
  return {
    producers: { total: forecasts.length, shown: forecasts.slice(0, mirrorLimits.mirrorForecastProducersMax) },
    verdicts: { "falls-behind": count("falls-behind"), unknown: count("unknown"), "keeps-up": count("keeps-up") },
    latencies: latencies.used,
    gaps: [...gaps, ...unjudged]
  }
}

const rankOf = ({ verdict }: ProducerForecast): number => VERDICTS.indexOf(verdict)

/** A producer has a connection to each broker. Without a producer id, it is known only by its client id and its host. */
const forwardedProducersOf = (connections: ReadonlyArray<ForwardedConnection>): ReadonlyArray<Producer> => {
  const groups = Map.groupBy(connections, ({ client, producer }) => JSON.stringify([client, producer.producerId]))
  return Array.from(groups.values(), (same) => {
    const { client, producer, sendsOneBatchPerRequest, brokerIds } = same[0]!
    return {
      client,
      producerId: producer.producerId,
      isIdempotent: producer.producerId >= 0,
      load: sumOfLoads(same.map((each) => each.producer.load)),
      connected: {
        library: client.library,
        isLibraryGuessed: client.isLibraryGuessed,
        sendsOneBatchPerRequest,
        brokerIds: producer.producerId >= 0 ? brokerIds : 1,
        connections: same.length,
        requestsInFlightMax: same.reduce((most, each) => Math.max(most, each.producer.requestsInFlightMax), 1),
        isBlocked: same.some((each) => each.producer.isBlocked),
        isMostlyWaiting: same.some((each) => isMostlyWaiting(each.producer)),
        waitsForEachResponse: same.some((each) => waitsForEachResponse(each.producer))
      }
    }
  })
}

/**
 * A switched producer is forwarded under its own id, so its batches look like direct writes
 * (forward/switched-producers.ts). Its connection is the better evidence.
 */
const directProducersOf = (
  loads: ReadonlyArray<DirectLoad>,
  connections: ReadonlyArray<ForwardedConnection>
): ReadonlyArray<Producer> => {
  const placesOf = (producerId: number, topics: ReadonlyArray<string>) =>
    topics.map((topic) => `${producerId} ${topic}`)
  const connected = new Set(connections.flatMap(({ producer }) => placesOf(producer.producerId, producer.load.topics)))
  const direct = loads.filter(
    ({ producerId, load }) => producerId < 0 || !placesOf(producerId, load.topics).every((each) => connected.has(each))
  )
  const groups = Map.groupBy(direct, ({ producerId, load }) => (producerId < 0 ? load.topics[0]! : producerId))
  return Array.from(groups.values(), (same) => {
    const { producerId } = same[0]!
    const load = sumOfLoads(same.map((each) => each.load))
    return { client: null, producerId, isIdempotent: producerId >= 0, load, connected: undefined }
  })
}
