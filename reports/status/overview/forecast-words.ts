/** Describes what the loss of a region would do [pure]. The terminal and the status page show the same clauses. */
import { countText } from "#core/model/text/formatting.ts"
import { type RegionLoss } from "./overview.ts"
import { anyOf } from "./words.ts"

export interface Forecast {
  readonly tone: "good" | "warning" | "bad" | "quiet"
  /** The first clause is the verdict. */
  readonly clauses: ReadonlyArray<string>
}

export const forecastTitle = (losses: ReadonlyArray<RegionLoss>): string =>
  `if ${losses.some(({ isDown }) => isDown) ? "one more" : "a"} region fails`

export const isHarmless = ({ writes, reads }: RegionLoss): boolean => writes.goOn && reads.extent === "all"

export const forecastOf = (loss: RegionLoss): Forecast => {
  const { writes, reads, clients, sequencerRegions } = loss
  // An effect that the topics chose with their placement, or that exists already, is only a warning.
  const isMild = writes.isUnknown || (writes.goOn && (reads.isByPlacement || reads.isUnchanged))
  const tone = isHarmless(loss) ? "good" : isMild ? "warning" : "bad"
  if (loss.isDown) {
    if (clients?.stranded.length)
      return { tone: "bad", clauses: [DOWN, `its clients cannot fail over: ${clients.why}`] }
    if (loss.isLost) return { tone: "quiet", clauses: [DOWN] }
    // The cluster may still depend on the buckets of a region whose agents are down.
    const clauses = [DOWN, `without its buckets too: ${writesText(loss)}`, readsText(loss)]
    return { tone: tone === "bad" ? tone : "quiet", clauses }
  }
  const sequencer =
    sequencerRegions.length === 0 ? "the log has no sequencer" : `${anyOf(sequencerRegions)} runs the sequencer`
  const failover = clients?.goOn === true && (writes.goOn || writes.isUnknown) ? ["its clients fail over"] : []
  return { tone, clauses: [writesText(loss), readsText(loss), sequencer, ...failover] }
}

const DOWN = "is already down"

export const writesText = ({ writes }: Pick<RegionLoss, "writes">): string => {
  const { goOn, why, isUnknown, isByClients, pauseMs } = writes
  if (isByClients) return `clients ${isUnknown ? "may not" : "cannot"} fail over: ${why}`
  if (!goOn) return `writes ${isUnknown ? "may stop" : "stop"}: ${why}`
  if (pauseMs === undefined) return "writes continue"
  return `writes continue ${pauseMs === 0 ? "with at most a short pause" : `after about ${pauseMs / 1_000} s`}`
}

const readsText = ({ reads, belowQuorum }: RegionLoss): string => {
  const { extent, why, isByPlacement, isUnchanged } = reads
  const failure = extent === "none" ? "reads stop: " : isByPlacement || isUnchanged ? "" : "some reads fail: "
  const text = extent === "all" ? "all records can be read" : `${failure}${why}`
  if (belowQuorum.extent === "none") return text
  return `${text}, ${why && !isUnchanged ? "and" : "but"} ${quorumText(belowQuorum)}`
}

const quorumText = ({ extent, segments }: RegionLoss["belowQuorum"]): string => {
  if (extent === "all") return "fewer copies than a quorum remain"
  if (segments === null) return "some segments have fewer copies than a quorum until a bucket is filled"
  return `${segments === 1 ? "1 segment has" : `${countText(segments)} segments have`} fewer copies than a quorum`
}
