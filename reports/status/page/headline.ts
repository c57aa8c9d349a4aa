/** The first sentences of the page: the state of the cluster, and whether it could lose another region [pure]. */
import { isHarmless } from "../overview/forecast-words.ts"
import { allAgents, isLive, type Overview, type RegionLoss, type StatusProblem } from "../overview/overview.ts"
import { allOf, anyOf, maintenanceOf, problemText, sentence } from "../overview/words.ts"
import { type Tone } from "../cell.ts"
import { hasReadyAgent, isPlanned, isSilent } from "./conditions.ts"

export interface Headline {
  readonly tone: Tone
  /** The worst problem, or an empty string if there is none. */
  readonly problem: string
  readonly title: string
  readonly lead: string
}

export const headlineOf = (status: Overview): Headline => {
  const { state, problems } = status
  if (state === "healthy") return incompleteHeadline(status) ?? healthyHeadline(status)
  // Maintenance must not hide a failure that happens at the same time.
  const worst = problems.find((each) => !isPlanned(each, status)) ?? problems[0]
  const problem = worst === undefined ? "Producers cannot write." : problemSentence(worst, status)
  if (state === "unavailable") {
    const records = problems.find(({ kind }) => kind === "records")
    const lead = records === undefined ? "Acknowledged records are safe." : problemSentence(records, status)
    return { tone: "bad", problem, title: "", lead: worst?.why ? sentence(worst.why) : lead }
  }
  const ofTopics = problems.filter(isOfTopics)
  const stranded = status.ifRegionLost.filter((loss) => loss.isDown && loss.clients?.stranded.length)
  if (stranded.length > 0) {
    const causes = stranded.map(({ clients }) => sentence(clients!.why!))
    const lead = [...causes, ...ofTopics.map((each) => problemSentence(each, status))].join(" ")
    return { tone: "bad", problem, title: "Clients cannot fail over.", lead }
  }
  if (ofTopics.length > 0) return topicsHeadline(status, isOfTopics(worst!) ? undefined : problem, ofTopics)
  const isMaintenance = worst !== undefined && isPlanned(worst, status)
  const incomplete = isMaintenance ? incompleteHeadline(status) : undefined
  if (incomplete !== undefined) return incomplete
  const silent = silentHeadline(status, worst?.kind === "agent" ? undefined : problem)
  if (silent !== undefined) return silent
  const planned = isMaintenance ? ["This is planned maintenance.", ...(worst.why ? [sentence(worst.why)] : [])] : []
  const lead = [...planned, ...readable(status), forecastOf(status)]
  return { tone: isMaintenance ? "planned" : "bad", problem, title: "Writes continue.", lead: lead.join(" ") }
}

/** A brief silence of a whole region or of the sequencer proves neither that writes continue nor that they have stopped. */
const silentHeadline = (status: Overview, cause: string | undefined): Headline | undefined => {
  const regions = status.regions.filter(isSilent).map(({ name }) => name)
  const sequencer = allAgents(status).find(({ isSequencer, state }) => isSequencer && state === "silent")
  if (regions.length === 0 && sequencer === undefined) return undefined
  const subject = regions.length === 0 ? "The sequencer" : allOf(regions)
  const text = `${subject} ${regions.length > 1 ? "are" : "is"} not responding.`
  const lead = `${status.answeredBy} gets no response, but an agent may only be busy. No failure is confirmed yet.`
  return {
    tone: cause === undefined ? "warning" : "bad",
    problem: cause ?? text,
    title: cause === undefined ? "" : text,
    lead
  }
}

const isOfTopics = ({ kind }: StatusProblem): boolean => ["placement", "records", "mirror"].includes(kind)

/** The names of topics can be long, so they are in the lead. `cause` is a more severe problem, such as a failed region. */
const topicsHeadline = (
  status: Overview,
  cause: string | undefined,
  problems: ReadonlyArray<StatusProblem>
): Headline => {
  const affected = "Topics are affected."
  const lead = [...problems.map((each) => problemSentence(each, status)), "Writes to other topics continue."]
  return { tone: "bad", problem: cause ?? affected, title: cause === undefined ? "" : affected, lead: lead.join(" ") }
}

/**
 * Returns a headline if a region has no agent that is known to be ready. An agent that is starting or sends no report
 * is not listed as a problem, but it is not known to serve clients either.
 */
const incompleteHeadline = ({ regions }: Overview): Headline | undefined => {
  const unconfirmed = regions
    .filter((region) => !region.isBucketsOnly && !region.isDrained && !hasReadyAgent(region))
    .map(({ name }) => name)
  if (unconfirmed.length === 0) return undefined
  const lead = `No agent in ${anyOf(unconfirmed)} has reported that it is ready.`
  return { tone: "unknown", problem: "", title: "The status is incomplete.", lead }
}

const healthyHeadline = (status: Overview): Headline => {
  const { regions } = status
  const areAllServing = regions.length > 1 && regions.every(({ isBucketsOnly }) => !isBucketsOnly)
  const title = areAllServing ? `All ${numberText(regions.length)} regions are serving.` : "The cluster is healthy."
  return { tone: "good", problem: "", title, lead: forecastOf(status) }
}

/** The sentence about a region that is down names all such regions. */
const problemSentence = (problem: StatusProblem, status: Overview): string => {
  if (isPlanned(problem, status)) {
    return `${problem.name} is ${maintenanceOf(status.buckets.filter(({ region }) => region === problem.name))}.`
  }
  // A region that has lost only its serving agents is not down.
  const down = status.problems.filter(
    (each) =>
      each.kind === "region" &&
      !isPlanned(each, status) &&
      !status.regions.some(({ name, agents }) => name === each.name && agents.some(isLive))
  )
  if (!down.includes(problem)) return sentence(problemText(problem))
  return `${allOf(down.map(({ name }) => name))} ${down.length === 1 ? "is" : "are"} down.`
}

/** For a region that is already down, its entry in `ifRegionLost` describes the current state. */
const readable = ({ ifRegionLost }: Overview): ReadonlyArray<string> =>
  ifRegionLost.some(({ isLost, reads }) => isLost && reads.extent === "all")
    ? ["Every acknowledged record can still be read."]
    : []

const NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]

const numberText = (count: number): string => NUMBERS[count] ?? String(count)

const forecastOf = ({ ifRegionLost }: Overview): string => {
  // The buckets of a region that is down may still work, and be needed.
  const remaining = ifRegionLost.filter((loss) => !loss.isLost && !(loss.isDown && isHarmless(loss)))
  const downCount = ifRegionLost.filter(({ isDown }) => isDown).length
  const isOneDown = downCount > 0
  const needed = remaining.filter((loss) => !isHarmless(loss)).map(({ region }) => region)
  if (needed.length === 0) {
    const pauses = remaining.flatMap(({ region, writes: { pauseMs } }) =>
      pauseMs ? ` Losing ${region} would pause writes for about ${pauseMs / 1_000} s.` : []
    )
    return `If ${isOneDown ? "another" : "any one"} region failed now, clients would continue to write and read.${pauses.join("")}`
  }
  if (remaining.every((loss) => isHarmless(loss) || (loss.writes.goOn && loss.reads.isByPlacement))) {
    return `Quorum topics would survive the loss of any one region. Losing ${anyOf(needed)} would affect async or local topics.`
  }
  const stranding = remaining
    .filter(({ writes }) => writes.isByClients && !writes.isUnknown)
    .map(({ region }) => region)
  if (stranding.length > 0 && remaining.every(({ writes }) => writes.goOn || writes.isUnknown || writes.isByClients))
    return `If ${anyOf(stranding)} failed now, its clients could not fail over, because guest listeners are missing.`
  if (remaining.every((loss) => isHarmless(loss) || (loss.writes.isUnknown && loss.writes.isByClients)))
    return "It is not known whether clients could fail over to another region."
  if (remaining.every((loss) => isHarmless(loss) || loss.writes.isUnknown)) {
    return "It is not known whether the metadata database would survive the loss of a region."
  }
  const stopsWrites = ({ writes }: RegionLoss): boolean => !writes.goOn && !writes.isUnknown
  if (isOneDown && remaining.every(stopsWrites))
    return `The cluster cannot lose another region until ${downCount === 1 ? "the" : "a"} failed one is back.`
  // Each region gets the verdict that its entry in the panel has.
  const effectOf = (loss: RegionLoss): string => {
    if (!loss.writes.goOn) return stopsWrites(loss) ? "would stop writes" : "may stop writes"
    return loss.reads.isByPlacement ? "would affect async or local topics" : "would leave some records unreadable"
  }
  const byEffect = Map.groupBy(
    remaining.filter((loss) => !isHarmless(loss)),
    effectOf
  )
  return Array.from(
    byEffect,
    ([effect, losses]) => `Losing ${anyOf(losses.map(({ region }) => region))} now ${effect}.`
  ).join(" ")
}
