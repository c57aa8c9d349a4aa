/**
 * Counts the records and bytes that clients produce to and fetch from each topic.
 *
 * At most `topicsMax` topics have their own counters. All further topics share one set of counters, until a topic is
 * deleted and its counters become free. Counters are keyed by topic name, so a recreated topic continues from its old
 * values.
 */
import { Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { type Metrics } from "#core/telemetry/metrics.ts"
import { type Observation } from "#core/telemetry/metrics/metric-spec.ts"
import { LatencyCounts } from "#core/telemetry/latency-counts.ts"
import { agentLimits } from "./limits.ts"

interface TopicCounts {
  produceRecords: number
  produceBytes: number
  fetchRecords: number
  fetchBytes: number
}

/** The label of the shared counters. It is not a valid topic name, so it cannot collide with a real topic. */
export const OTHER_TOPICS = "(other)"

export class TopicTraffic {
  /** The latencies of the Produce requests for all topics, which the cluster status reports. */
  readonly produceLatencies = new LatencyCounts()
  private readonly byName = new Map<string, TopicCounts>()
  private readonly others = noCounts()
  private readonly topicsMax: number
  private readonly isThere: (name: string) => boolean

  constructor(topicsMax: number, isThere: (name: string) => boolean) {
    this.topicsMax = topicsMax
    this.isThere = isThere
  }

  /** Returns a topic's counts, which the caller increments directly. */
  of(name: string): TopicCounts {
    const known = this.byName.get(name)
    if (known !== undefined) return known
    if (this.byName.size >= this.topicsMax) return this.others
    const counts = noCounts()
    this.byName.set(name, counts)
    return counts
  }

  /** Returns the live counts. Topics beyond the limit are summed under OTHER_TOPICS. */
  counts(): ReadonlyArray<readonly [topic: string, counts: Readonly<TopicCounts>]> {
    return [...this.byName, [OTHER_TOPICS, this.others]]
  }

  observe(field: keyof TopicCounts): ReadonlyArray<Observation> {
    for (const name of this.byName.keys()) if (!this.isThere(name)) this.byName.delete(name)
    const observations = [...this.byName].map(([topic, counts]) => ({ value: counts[field], attributes: { topic } }))
    const value = this.others[field]
    return value === 0 ? observations : [...observations, { value, attributes: { topic: OTHER_TOPICS } }]
  }
}

/** Creates the counts, and publishes them as metrics until the scope closes. */
export const observedTraffic = Effect.fnUntraced(function* (
  { state }: Pick<CommitLog["Service"], "state">,
  { observe }: Metrics["Service"]
) {
  const traffic = new TopicTraffic(agentLimits.topicSeriesMax, (name) => state.topicByName(name) !== undefined)
  yield* observe("meridian_topic_produce_records", () => traffic.observe("produceRecords"))
  yield* observe("meridian_topic_produce_bytes", () => traffic.observe("produceBytes"))
  yield* observe("meridian_topic_fetch_records", () => traffic.observe("fetchRecords"))
  yield* observe("meridian_topic_fetch_bytes", () => traffic.observe("fetchBytes"))
  return traffic
})

const noCounts = (): TopicCounts => ({ produceRecords: 0, produceBytes: 0, fetchRecords: 0, fetchBytes: 0 })
