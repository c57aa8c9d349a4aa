/**
 * Decides how the page presents a problem, a region, an agent, a bucket or a topic [pure].
 *
 * Planned maintenance (a drain or an evacuation) has its own tone, so that it does not look like an outage. A state that is
 * not known never has the tone `good`.
 */
import {
  type AgentStatus,
  type BucketStatus,
  type ClusterStatus,
  type RegionStatus,
  type StatusProblem,
  type TopicCondition,
  type TopicStatus,
  isLive,
  isServing
} from "#replication/status/cluster-status.ts"
import { agoText, plural } from "#core/model/text/formatting.ts"

/** Each tone is also a CSS class. */
export type Tone = "good" | "planned" | "unknown" | "warning" | "bad"

export interface Condition {
  readonly tone: Tone
  readonly text: string
}

export const isPlanned = ({ kind, name }: StatusProblem, { regions }: Pick<ClusterStatus, "regions">): boolean =>
  kind === "region" && regions.some((region) => region.name === name && region.isDrained)

/** An evacuation removes a region's buckets from the quorum, after which they may be switched off. */
export const isEvacuated = ({ membership }: BucketStatus): boolean => membership === "leaving" || membership === "left"

export const regionCondition = (
  region: RegionStatus,
  { buckets, time }: Pick<ClusterStatus, "buckets" | "time">
): Condition => {
  const live = region.agents.filter(isLive)
  const own = buckets.filter((bucket) => bucket.region === region.name)
  const down = own.filter((bucket) => !bucket.isInAckPath && !isEvacuated(bucket))
  if (region.isDrained) {
    // A drain moves only the clients. The quorum still depends on the region's buckets.
    return down.length > 0
      ? { tone: "warning", text: "drained, bucket down" }
      : { tone: "planned", text: `${maintenanceOf(own)} (planned)` }
  }
  const isFilling = own.some((bucket) => bucket.isFilling)
  const areBucketsGood = down.length === 0 && !isFilling
  const workingText = isFilling ? "bucket filling" : "bucket in use"
  const bucketText = down.length > 0 ? "bucket down" : own.length === 0 ? "no bucket" : workingText
  if (region.isBucketsOnly === true) {
    const tone = areBucketsGood ? "good" : down.length === own.length ? "bad" : "warning"
    return { tone, text: `buckets only, ${bucketText}` }
  }
  if (live.length === 0) {
    const since = region.agents
      .flatMap((agent) => agent.since ?? [])
      .toSorted()
      .at(-1)
    return { tone: "bad", text: since === undefined ? "no live agent" : `no live agent for ${agoText(since, time)}` }
  }
  if (live.every(({ state }) => state === "unknown")) return { tone: "unknown", text: `state unknown, ${bucketText}` }
  const tone = areBucketsGood && hasReadyAgent(region) ? "good" : "warning"
  return { tone, text: `${plural(live.length, "agent")}, ${bucketText}` }
}

/** Whether an agent is ready to serve the region's clients. */
export const hasReadyAgent = ({ agents }: RegionStatus): boolean =>
  agents.some((agent) => agent.state === "ready" && isServing(agent))

/** Names the maintenance of a drained region, given its buckets. */
export const maintenanceOf = (buckets: ReadonlyArray<BucketStatus>): string => {
  if (buckets.some(({ membership }) => membership === "leaving")) return "being evacuated"
  return buckets.some(isEvacuated) ? "evacuated" : "drained"
}

const AGENT_CONDITIONS: Readonly<Record<AgentStatus["state"], Condition>> = {
  ready: { tone: "good", text: "ready" },
  "not-ready": { tone: "warning", text: "not ready" },
  fenced: { tone: "warning", text: "fenced" },
  starting: { tone: "warning", text: "starting" },
  silent: { tone: "bad", text: "not responding" },
  gone: { tone: "unknown", text: "left" },
  unknown: { tone: "unknown", text: "unknown" }
}

export const agentCondition = (
  { state, isSequencer }: AgentStatus,
  { isDrained }: Pick<RegionStatus, "isDrained">
): Condition => {
  const { tone, text }: Condition =
    isDrained && (state === "fenced" || state === "ready")
      ? { tone: "planned", text: "drained" }
      : AGENT_CONDITIONS[state]
  return { tone, text: isSequencer ? `${text}, sequencer` : text }
}

export const bucketCondition = (bucket: BucketStatus): Condition => {
  if (isEvacuated(bucket)) return { tone: "planned", text: maintenanceOf([bucket]) }
  if (!bucket.isInAckPath) return { tone: "bad", text: "down" }
  if (bucket.isFilling) return { tone: "warning", text: "being filled" }
  return bucket.membership === "joining" ? { tone: "warning", text: "joining" } : { tone: "good", text: "in use" }
}

const TOPIC_TONES: Readonly<Record<TopicCondition, Tone>> = {
  available: "good",
  "records-lost": "bad",
  unavailable: "bad",
  "records-unreachable": "bad",
  unknown: "unknown",
  "partly-writable": "warning",
  "at-risk": "warning",
  "not-writable": "bad"
}

/** An agent of an older version reports no state. */
export const topicCondition = ({ state = "unknown" }: TopicStatus): Condition => ({
  tone: TOPIC_TONES[state],
  text: state.replace("-", " ")
})
