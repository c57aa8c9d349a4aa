/** Shows the placements that are in use, and the moves between them [pure]. */
import { bytesText, plural, storedTopicText } from "#core/model/text/formatting.ts"
import { type MoveStatus, type Overview, type PlacementStatus } from "../../overview/overview.ts"
import { adviceCell, type Cell, type Column, type Content, READ, WRITTEN } from "../../cell.ts"
import { note, type SectionView, table } from "../../view.ts"

export const placements: SectionView = {
  title: "Placements",
  position: 60,
  isWide: true,
  view: (status) =>
    usesPlacements(status)
      ? [
          table(status.placements, { nameOf: ({ placement }) => placement, columns: COLUMNS }),
          note(undefined, ...moveTexts(status))
        ]
      : []
}

const MOVES_DESCRIBED = 5

/** A cluster whose topics all have the placement `quorum`, without inline writes, moves or blocked topics, has nothing to show. */
const usesPlacements = ({ placements, moves }: Overview): boolean =>
  placements.length > 1 ||
  placements.some(({ inlineTopics, blockedByMirrors }) => inlineTopics > 0 || blockedByMirrors !== undefined) ||
  moves.total > 0

const topicCountText = ({ topics, inlineTopics }: PlacementStatus): string =>
  inlineTopics === 0 ? String(topics) : `${topics} (${inlineTopics} inline)`

const notWritableText = ({ blockedRegions }: PlacementStatus["writes"]): string =>
  blockedRegions === undefined ? "not writable" : `not writable from ${blockedRegions.join(", ")}`

const writableText = (blocked: PlacementStatus["blockedByMirrors"] = []): string => {
  const exceptions = blocked.map(
    ({ mirror, isPaused, topics }) => `${plural(topics, "topic")} of ${isPaused ? "the paused " : ""}mirror ${mirror}`
  )
  return exceptions.length === 0 ? "writable" : `writable, except ${exceptions.join(" and ")}`
}

const stateCell = ({ writes, blockedByMirrors, bytesAtRisk }: PlacementStatus): Cell => ({
  text:
    (writes.goOn ? writableText(blockedByMirrors) : notWritableText(writes)) +
    (bytesAtRisk === null ? "" : `, ${bytesText(bytesAtRisk)} at risk`),
  tone: writes.goOn ? (blockedByMirrors === undefined ? "good" : "warning") : "bad",
  hint: writes.why
})

const COLUMNS: ReadonlyArray<Column<PlacementStatus>> = [
  { head: "placement", kind: "name", cell: ({ placement }) => placement },
  { head: "topics", kind: "number", cell: topicCountText },
  WRITTEN,
  READ,
  { head: "state", kind: "sentence", cell: stateCell }
]

const moveText = ({ topic: name, isDeleted, placement, phase, remainingBytes, totalBytes }: MoveStatus): string => {
  const topic = storedTopicText(name, isDeleted)
  if (phase === "cleaning") return `${topic} has moved to ${placement}, but its old copies are not deleted yet`
  const progress = `${bytesText(totalBytes - remainingBytes)} of ${bytesText(totalBytes)} copied`
  return `${topic} is moving to ${placement}: ${progress}${phase === "paused" ? ", paused while the topic is deleted" : ""}`
}

/** Describes the first few moves, and counts the others. */
const moveTexts = ({ moves }: Overview): ReadonlyArray<Content> => {
  const texts = moves.shown.slice(0, MOVES_DESCRIBED).map(moveText)
  const others = moves.total - texts.length
  return others > 0 ? [...texts, adviceCell(`\`meridian storage status\` lists ${plural(others, "more move")}`)] : texts
}
