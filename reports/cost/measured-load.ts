/**
 * Derives the load of running agents from two readings of their /metrics [pure], by dividing the growth of each counter by the time
 * between the readings. A counter that has decreased means that its agent restarted, and the measurement then fails.
 */
import { sumOf } from "#core/model/collections/sum-of.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { ASYNC_PLACEMENT, QUORUM_PLACEMENT, type TopicPlacement } from "#core/model/topic-placement.ts"
import { type BucketLoad, type Load } from "./cost-model.ts"
import { type AgentWrites } from "./planned-load.ts"

export interface Measured {
  readonly load: Load
  /** The bytes per second that consumers fetch. */
  readonly consumedBytes: number
  readonly agents: ReadonlyArray<AgentWrites & { readonly name: string; readonly region: string }>
  readonly placements: ReadonlyArray<PlacedWrites>
  /** The regions that have more agents than were queried. Part of their load is missing from the measurement. */
  readonly unseen: ReadonlyArray<{ readonly region: string; readonly alive: number; readonly queried: number }>
}

/** The segments that the agents of one region write for one placement, per second. */
export interface PlacedWrites extends AgentWrites {
  readonly placement: TopicPlacement
  readonly region: string
}

export interface Reading {
  readonly url: string
  readonly atMs: number
  readonly samples: ReadonlyArray<Sample>
}

interface Sample {
  readonly name: string
  readonly labels: Readonly<Record<string, string>>
  readonly value: number
}

/** Parses the subset of the Prometheus text format that agents write, and ignores other lines. */
export const parseSamples = (text: string): ReadonlyArray<Sample> =>
  text.split("\n").flatMap((line) => {
    const parts = /^([a-z_]+)(?:\{(.*)\})? (\S+)/.exec(line)
    const value = Number(parts?.[3])
    if (parts === null || !Number.isFinite(value)) return []
    const labels = [...(parts[2] ?? "").matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)].map(
      ([, label, written]) => [label!, written!.replace(/\\(["\\])/g, "$1")] as const
    )
    return [{ name: parts[1]!, labels: Object.fromEntries(labels), value }]
  })

/** Returns the load between two readings of the same agents, or an error message. */
export const computeLoad = (before: ReadonlyArray<Reading>, after: ReadonlyArray<Reading>): OrProblem<Measured> => {
  const buckets: Array<BucketLoad> = []
  const agents: Array<Measured["agents"][number]> = []
  const betweenZones: Array<Load["betweenZones"][number]> = []
  const inline: Array<Load["betweenZones"][number]> = []
  const placements: Array<PlacedWrites> = []
  const alive = new Map<string, number>()
  let producedBytes = 0
  let consumedBytes = 0
  for (const [index, reading] of after.entries()) {
    const difference = new Difference(before[index]!, reading)
    const { agent: name, region } = reading.samples.find((sample) => sample.name === "meridian_ready")?.labels ?? {}
    if (name === undefined || region === undefined) return `${reading.url} responds, but not with an agent's metrics`
    if (difference.hasShrunk) return `the agent ${name} restarted during the measurement: measure again`
    if (agents.some((other) => other.name === name))
      return `the agent ${name} was reached at two addresses: remove ${reading.url} from --from`
    buckets.push(...bucketLoads(difference, region))
    producedBytes += difference.sum("meridian_produce_bytes_total")
    consumedBytes += difference.sum("meridian_fetch_bytes_total")
    const otherZone = difference.sum("meridian_block_bytes_read_total", { from: "agent_other_zone" })
    betweenZones.push({ region, bytes: otherZone })
    inline.push({ region, bytes: difference.sum("meridian_inline_bytes_total") })
    const segments = difference.sum("meridian_segments_written_total")
    agents.push({ name, region, segments, bytes: difference.sum("meridian_segment_bytes_sum") })
    placements.push(...placedWrites(difference, agents.at(-1)!))
    for (const { labels, value } of reading.samples.filter((sample) => sample.name === "meridian_members"))
      alive.set(labels["member_region"]!, Math.max(value, alive.get(labels["member_region"]!) ?? 0))
  }
  const unseen = [...alive].flatMap(([region, count]) => {
    const queried = agents.filter((agent) => agent.region === region).length
    return count > queried ? [{ region, alive: count, queried }] : []
  })
  // Inline bytes are stored in packs, like those of any other segment.
  const segmentBytes = [...agents, ...inline].reduce((sum, { bytes }) => sum + bytes, 0)
  const load = { buckets, producedBytes, segmentBytes, betweenZones, inline }
  return { load, consumedBytes, agents, placements, unseen }
}

/** An agent writes local segments only for its own region. Its remaining segments are those of `quorum`. */
const placedWrites = (difference: Difference, all: Measured["agents"][number]): ReadonlyArray<PlacedWrites> => {
  const { region } = all
  const writesOf = (placement: TopicPlacement): PlacedWrites => ({
    placement,
    region,
    segments: difference.sum(`meridian_${placement.kind}_segments_written_total`),
    bytes: difference.sum(`meridian_${placement.kind}_segment_bytes_total`)
  })
  const others = [writesOf(ASYNC_PLACEMENT), writesOf({ kind: "local", region })]
  const rest = (field: keyof AgentWrites): number => all[field] - others.reduce((sum, each) => sum + each[field], 0)
  return [{ placement: QUORUM_PLACEMENT, region, segments: rest("segments"), bytes: rest("bytes") }, ...others]
}

const bucketLoads = (difference: Difference, agentRegion: string): ReadonlyArray<BucketLoad> => {
  const requests = (bucket: string, operation: string): number =>
    difference.sum("meridian_bucket_requests_total", { bucket, operation })
  const bytes = (bucket: string, operation: string): number =>
    difference.sum("meridian_bucket_bytes_total", { bucket, operation })
  // The bytes of a relayed PUT are attributed to its author, because they leave the author's region.
  const relayed = (bucket: string, direction: string): number =>
    difference.sum("meridian_forwarded_put_bytes_total", { bucket, direction })
  return difference.labels("meridian_bucket_requests_total", "bucket").map((bucket) => ({
    bucket,
    agentRegion,
    puts: requests(bucket, "put"),
    gets: requests(bucket, "get") + requests(bucket, "head"),
    lists: requests(bucket, "list"),
    putBytes: Math.max(0, bytes(bucket, "put") + relayed(bucket, "sent") - relayed(bucket, "stored")),
    getBytes: bytes(bucket, "get")
  }))
}

/** The growth per second of each counter between two readings. */
class Difference {
  readonly hasShrunk: boolean
  readonly #rates: ReadonlyArray<Sample>

  constructor(before: Reading, after: Reading) {
    const earlier = new Map(before.samples.map((sample) => [keyOf(sample), sample.value]))
    const seconds = (after.atMs - before.atMs) / 1_000
    this.#rates = after.samples
      .filter(({ name }) => /_(total|sum)$/.test(name))
      .map((sample) => ({ ...sample, value: (sample.value - (earlier.get(keyOf(sample)) ?? 0)) / seconds }))
    this.hasShrunk = this.#rates.some(({ value }) => value < 0)
  }

  sum(name: string, labels: Readonly<Record<string, string>> = {}): number {
    const hasLabels = (rate: Sample) => Object.entries(labels).every(([key, value]) => rate.labels[key] === value)
    return sumOf(this.#rates, (rate) => (rate.name === name && hasLabels(rate) ? rate.value : 0))
  }

  labels(name: string, label: string): ReadonlyArray<string> {
    return [...new Set(this.#rates.flatMap((rate) => (rate.name === name ? (rate.labels[label] ?? []) : [])))]
  }
}

const keyOf = ({ name, labels }: Sample): string =>
  JSON.stringify([name, Object.entries(labels).sort(([left], [right]) => (left < right ? -1 : 1))])
