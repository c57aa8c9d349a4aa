/** The first sentences of the page: the state of the cluster, and whether it could lose another region [pure]. */
import { isLive, type Overview, type RegionLoss, type StatusProblem } from "#regions/status/overview.ts"
import { maintenanceOf, problemText } from "#regions/status/words.ts"
import { type Tone } from "#replication/status/cell.ts"
import { hasReadyAgent, isPlanned } from "./conditions.ts"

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
    return { tone: "bad", problem, title: "", lead: worst?.why ?? lead }
  }
  const ofTopics = problems.filter(isOfTopics)
  if (ofTopics.length > 0) return topicsHeadline(status, isOfTopics(worst!) ? undefined : problem, ofTopics)
  const isMaintenance = worst !== undefined && isPlanned(worst, status)
  const incomplete = isMaintenance ? incompleteHeadline(status) : undefined
  if (incomplete !== undefined) return incomplete
  const lead = [...(isMaintenance ? ["This is planned maintenance."] : []), ...readable(status), forecastOf(status)]
  return { tone: isMaintenance ? "planned" : "bad", problem, title: "Writes continue.", lead: lead.join(" ") }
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
    .filter((region) => region.isBucketsOnly !== true && !region.isDrained && !hasReadyAgent(region))
    .map(({ name }) => name)
  if (unconfirmed.length === 0) return undefined
  const lead = `No agent in ${anyOf(unconfirmed)} has reported that it is ready.`
  return { tone: "unknown", problem: "", title: "The status is incomplete.", lead }
}

const healthyHeadline = (status: Overview): Headline => {
  const { regions } = status
  const areAllServing = regions.length > 1 && regions.every(({ isBucketsOnly }) => isBucketsOnly !== true)
  const title = areAllServing ? `All ${numberText(regions.length)} regions are serving.` : "The cluster is healthy."
  return { tone: "good", problem: "", title, lead: forecastOf(status) }
}

const problemSentence = (problem: StatusProblem, status: Overview): string => {
  // A region that has lost only its serving agents is not down.
  const isUp = status.regions.some(({ name, agents }) => name === problem.name && agents.some(isLive))
  if (problem.kind === "region" && (isPlanned(problem, status) || !isUp)) {
    const buckets = status.buckets.filter(({ region }) => region === problem.name)
    return `${problem.name} is ${isPlanned(problem, status) ? maintenanceOf(buckets) : "down"}.`
  }
  const text = problemText(problem)
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`
}

/** For a region that is already down, its entry in `ifRegionLost` describes the current state. */
const readable = ({ ifRegionLost }: Overview): ReadonlyArray<string> =>
  ifRegionLost.some(({ isLost, reads }) => isLost && reads.extent === "all")
    ? ["Every acknowledged record can still be read."]
    : []

const NUMBERS = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]

const numberText = (count: number): string => NUMBERS[count] ?? String(count)

const anyOf = (names: ReadonlyArray<string>): string =>
  names.length === 1 ? names[0]! : `${names.slice(0, -1).join(", ")} or ${names.at(-1)}`

const forecastOf = ({ ifRegionLost }: Overview): string => {
  const remaining = ifRegionLost.filter(({ isLost }) => !isLost)
  const isOneDown = remaining.length < ifRegionLost.length
  const needed = remaining.filter((loss) => !isHarmless(loss)).map(({ region }) => region)
  if (needed.length === 0) {
    return `If ${isOneDown ? "another" : "any one"} region failed now, clients would continue to write and read.`
  }
  if (remaining.every((loss) => isHarmless(loss) || (loss.writes.goOn && loss.reads.isByPlacement))) {
    return `Quorum topics would survive the loss of any one region. Losing ${anyOf(needed)} would affect async or local topics.`
  }
  if (remaining.every((loss) => isHarmless(loss) || loss.writes.isUnknown)) {
    return "It is not known whether the metadata database would survive the loss of a region."
  }
  if (isOneDown && needed.length === remaining.length)
    return "The cluster cannot lose another region until the failed one is back."
  return `Losing ${anyOf(needed)} now would interrupt writes or reads.`
}

export const isHarmless = ({ writes, reads }: Pick<RegionLoss, "writes" | "reads">): boolean =>
  writes.goOn && reads.extent === "all"
