/**
 * Estimates how long a producer's writes will take once this cluster owns its topics [pure].
 *
 * An inline write takes one commit. A segment takes its write and its commit, and may first wait for a flush interval.
 * The agents measure both (core/produce/write-times.ts). For a region that has not written yet, the estimate is a
 * wide assumption, which starts from the region's distance to the database. The result lists every latency that was
 * used, so that the user can judge it.
 */
import { pinnedRegionOf, placementOf, placementText } from "#core/model/topic-placement.ts"
import { type BlockedLoad, type InlineForecast } from "#core/produce/inline/inline-conditions.ts"
import { produceLimits } from "#core/produce/limits.ts"
import { COMMIT_STEP, RENEWAL_STEP, type TimeRange } from "#core/produce/write-times.ts"
import { type ProduceLoad } from "#core/telemetry/produce-load.ts"
import { type UsedLatency } from "./forecast-document.ts"
import { type LatencyOf } from "./producer-model.ts"

type Configs = ReadonlyMap<string, string>

export interface WritePaths {
  readonly regions: ReadonlyArray<string>
  /** The times that each agent has measured, by step. */
  readonly measured: ReadonlyArray<{ readonly region: string; readonly times: Readonly<Record<string, TimeRange>> }>
  readonly flushIntervalMs: number
  readonly forecastInline: (load: BlockedLoad) => InlineForecast
}

interface Writer {
  /** Undefined if it is unknown where the producer will run. */
  readonly region: string | undefined
  readonly topics: ReadonlyArray<Configs>
  readonly load: ProduceLoad
}

/** This range covers a database from next door to another continent. */
const ASSUMED_COMMIT: TimeRange = { lowMs: 10, highMs: 250 }
/** A commit takes at most this many times as long as the renewal of a membership, and at least the inverse. */
const RENEWAL_FACTOR = 2
const ASSUMED_PUT_MS_MAX = 350

export class WriteLatencies {
  readonly #paths: WritePaths
  readonly #writerCount: number
  readonly #totalBytesPerSecond: number
  readonly #used = new Map<string, UsedLatency>()

  /** `writers` are all producers of the cluster, in groups. They share the budget of inline writes. */
  constructor(paths: WritePaths, writers: ReadonlyArray<{ readonly count: number; readonly bytesPerSecond: number }>) {
    this.#paths = paths
    this.#writerCount = writers.reduce((sum, { count }) => sum + count, 0)
    this.#totalBytesPerSecond = writers.reduce((sum, { bytesPerSecond }) => sum + bytesPerSecond, 0)
  }

  get used(): ReadonlyArray<UsedLatency> {
    return [...this.#used.keys()].toSorted().map((key) => this.#used.get(key)!)
  }

  of(writer: Writer): LatencyOf {
    const candidates = writer.topics.flatMap((topicConfigs) => {
      const region = pinnedRegionOf(topicConfigs) ?? writer.region
      return (region === undefined ? this.#paths.regions : [region]).map((each) => ({ topicConfigs, region: each }))
    })
    return (writes) =>
      spanOf(candidates.map(({ topicConfigs, region }) => this.#rangeOf(writer, region, { ...writes, topicConfigs })))
  }

  #rangeOf({ load: { bytesPerSecond, batchesPerSecond } }: Writer, region: string, load: BlockedLoad): TimeRange {
    const segment = (): TimeRange => this.#timeOf(region, placementText(placementOf(load.topicConfigs)))
    const forecast = this.#paths.forecastInline(load)
    if (forecast.lane === "segment") return segment()
    const inline = this.#timeOf(region, "inline")
    // The hourly allowance does not apply to a small producer.
    const chargedRate = bytesPerSecond + batchesPerSecond * produceLimits.inlineBatchOverheadBytes
    const budget = chargedRate <= produceLimits.smallProducerRate ? forecast.peakRate : forecast.sustainedRate
    // At best the producer has the whole budget, and at worst an equal share. The excess goes to segments.
    const fairRate = this.#totalBytesPerSecond <= budget ? budget : budget / this.#writerCount
    const mixed = (inlineRate: number, end: keyof TimeRange): number => {
      const inlineShare = inlineRate / bytesPerSecond
      return inlineShare >= 1 ? inline[end] : inlineShare * inline[end] + (1 - inlineShare) * segment()[end]
    }
    return { lowMs: mixed(budget, "lowMs"), highMs: mixed(fairRate, "highMs") }
  }

  #timeOf(region: string, path: string): TimeRange {
    const key = `${region} ${path}`
    const known = this.#used.get(key)
    if (known !== undefined) return known
    const isInline = path === "inline"
    const measured = this.#measuredIn(region, isInline ? COMMIT_STEP : path)
    const { lowMs, highMs } = measured ?? this.#assumedIn(region, isInline ? 0 : ASSUMED_PUT_MS_MAX)
    const isMeasured = measured !== undefined
    const waitMs = isInline ? 0 : this.#paths.flushIntervalMs
    const used = { region, path, lowMs: Math.ceil(lowMs), highMs: Math.max(1, Math.ceil(highMs + waitMs)), isMeasured }
    this.#used.set(key, used)
    return used
  }

  #measuredIn(region: string, step: string): TimeRange | undefined {
    const ranges = this.#paths.measured.flatMap((agent) => (agent.region === region ? (agent.times[step] ?? []) : []))
    return ranges.length === 0 ? undefined : spanOf(ranges)
  }

  #assumedIn(region: string, putMsMax: number): TimeRange {
    const renewal = this.#measuredIn(region, RENEWAL_STEP)
    const byRenewal = renewal && { lowMs: renewal.lowMs / RENEWAL_FACTOR, highMs: renewal.highMs * RENEWAL_FACTOR }
    const { lowMs, highMs } = this.#measuredIn(region, COMMIT_STEP) ?? byRenewal ?? ASSUMED_COMMIT
    return { lowMs, highMs: highMs + putMsMax }
  }
}

const spanOf = (ranges: ReadonlyArray<TimeRange>): TimeRange => ({
  lowMs: ranges.reduce((least, { lowMs }) => Math.min(least, lowMs), Infinity),
  highMs: ranges.reduce((most, { highMs }) => Math.max(most, highMs), 0)
})
