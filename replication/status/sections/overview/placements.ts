/** Formats placements and moves for the terminal and the status page [pure]. */
import { type ClusterStatus, type MoveStatus, type PlacementStatus } from "../../cluster-status.ts"
import { bytesText, plural } from "#core/model/text/formatting.ts"
import { storedTopicText } from "#regions/status/words.ts"

const MOVES_DESCRIBED = 5

/** A cluster whose topics all have the placement `quorum`, without inline writes, moves or blocked topics, has nothing to show. */
export const usesPlacements = ({ placements = [], moves }: Pick<ClusterStatus, "placements" | "moves">): boolean =>
  placements.length > 1 ||
  placements.some(({ inlineTopics, blockedByMirrors }) => inlineTopics > 0 || blockedByMirrors !== undefined) ||
  (moves?.total ?? 0) > 0

export const topicCountText = ({ topics, inlineTopics }: PlacementStatus): string =>
  inlineTopics === 0 ? String(topics) : `${topics} (${inlineTopics} inline)`

const notWritableText = ({ blockedRegions }: PlacementStatus["writes"]): string =>
  blockedRegions === undefined ? "not writable" : `not writable from ${blockedRegions.join(", ")}`

const writableText = (blocked: PlacementStatus["blockedByMirrors"] = []): string => {
  const exceptions = blocked.map(
    ({ mirror, isPaused, topics }) => `${plural(topics, "topic")} of ${isPaused ? "the paused " : ""}mirror ${mirror}`
  )
  return exceptions.length === 0 ? "writable" : `writable, except ${exceptions.join(" and ")}`
}

export const placementStateText = ({ writes, blockedByMirrors, bytesAtRisk }: PlacementStatus): string =>
  (writes.goOn ? writableText(blockedByMirrors) : notWritableText(writes)) +
  (bytesAtRisk === null ? "" : `, ${bytesText(bytesAtRisk)} at risk`)

const moveText = ({ topic: name, isDeleted, placement, phase, remainingBytes, totalBytes }: MoveStatus): string => {
  const topic = storedTopicText(name, isDeleted)
  if (phase === "cleaning") return `${topic} has moved to ${placement}, but its old copies are not deleted yet`
  const progress = `${bytesText(totalBytes - remainingBytes)} of ${bytesText(totalBytes)} copied`
  return `${topic} is moving to ${placement}: ${progress}${phase === "paused" ? ", paused while the topic is deleted" : ""}`
}

/** Describes the first few moves, and counts the others. */
export const moveTexts = ({ moves }: Pick<ClusterStatus, "moves">): ReadonlyArray<string> => {
  const texts = moves?.shown.slice(0, MOVES_DESCRIBED).map(moveText) ?? []
  const others = (moves?.total ?? 0) - texts.length
  return others > 0 ? [...texts, `\`meridian storage status\` lists ${plural(others, "more move")}`] : texts
}
