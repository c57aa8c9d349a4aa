/** Decides how the page presents a problem or a region [pure]. A state that is not known never has the tone `good`. */
import { agoText, plural } from "#core/model/text/formatting.ts"
import { isLive, isServing, type Overview, type RegionStatus, type StatusProblem } from "../overview/overview.ts"
import { downSince, isEvacuated, maintenanceOf } from "../overview/words.ts"
import { type Cell } from "../cell.ts"

export const isPlanned = ({ kind, name }: StatusProblem, { regions }: Pick<Overview, "regions">): boolean =>
  kind === "region" && regions.some((region) => region.name === name && region.isDrained)

export const regionCondition = (region: RegionStatus, { buckets, time }: Pick<Overview, "buckets" | "time">): Cell => {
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
  if (region.isBucketsOnly) {
    const tone = areBucketsGood ? "good" : down.length === own.length ? "bad" : "warning"
    return { tone, text: `buckets only, ${bucketText}` }
  }
  if (live.length === 0) {
    const since = downSince(region)
    return { tone: "bad", text: since === undefined ? "no live agent" : `no live agent for ${agoText(since, time)}` }
  }
  if (isSilent(region)) return { tone: "warning", text: `not responding, ${bucketText}` }
  if (live.every(({ state }) => state === "unknown")) return { tone: "unknown", text: `state unknown, ${bucketText}` }
  const tone = areBucketsGood && hasReadyAgent(region) ? "good" : "warning"
  return { tone, text: `${plural(live.length, "agent")}, ${bucketText}` }
}

/** Whether no agent of the region responds, although it is not known to be down. */
export const isSilent = ({ agents }: RegionStatus): boolean =>
  agents.some(isLive) && agents.filter(isLive).every(({ state }) => state === "silent")

/** Whether an agent is ready to serve the region's clients. */
export const hasReadyAgent = ({ agents }: RegionStatus): boolean =>
  agents.some((agent) => agent.state === "ready" && isServing(agent))
