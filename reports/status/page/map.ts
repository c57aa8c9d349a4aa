/**
 * The map of the regions and the links between them.
 *
 * The cards are HTML, so that their text wraps and screen readers can read it. The links behind them are SVG. Moving
 * dots show traffic: segments written to another region's bucket, and reads from that bucket.
 */
import { bytesText, countText } from "#core/model/text/formatting.ts"
import { type Overview, type RegionStatus } from "../overview/overview.ts"
import { isEvacuated } from "../overview/words.ts"
import { regionCondition } from "./conditions.ts"
import { byId, patch } from "./dom.ts"
import { type Card, linkPath, type Point, stageOf } from "./layout.ts"
import { type Markup, tag } from "./markup.ts"

/** The lowest rate, in bytes per second, that counts as traffic. Bucket identity checks stay below it. */
const BYTES_SHOWN = 1_024

/** Dims the region `without` and its links, to preview its loss. */
export const drawMap = (status: Overview, without: string | undefined): void => {
  const [stage, svg] = [byId("stage"), byId("links")]
  patch(
    byId("cards"),
    status.regions.map((region) => renderCard(region, status, without))
  )
  const cards = Array.from(stage.querySelectorAll("article"))
  const card: Card = { width: cards[0]!.offsetWidth, height: cards[0]!.offsetHeight }
  const width = stage.clientWidth
  // The stage may be taller than its minimum, because it stretches to the height of the panel beside it.
  stage.style.minHeight = `${stageOf(cards.length, width, card).height}px`
  const { height, centers } = stageOf(cards.length, width, card, stage.clientHeight)
  for (const [index, { x, y }] of centers.entries()) {
    cards[index]!.style.transform =
      `translate(${Math.round(x - card.width / 2)}px, ${Math.round(y - card.height / 2)}px)`
  }
  const ends = status.regions.map(({ name }, index): End => ({ name, center: centers[index]! }))
  const links = ends.flatMap((from) =>
    ends.filter((to) => to !== from).map((to) => renderLink([from, to], status, without))
  )
  svg.setAttribute("viewBox", `0 0 ${width} ${height}`)
  patch(svg, [renderGlobe({ x: width / 2, y: height / 2 }, Math.min(width, height) * 0.47), ...links])
}

const renderCard = (region: RegionStatus, status: Overview, without: string | undefined): Markup => {
  const { name, agents } = region
  const { tone, text } = regionCondition(region, status)
  const isReported = agents.some(({ connections }) => connections !== null)
  const rate = (direction: string, records: number): Markup =>
    tag("span", { class: direction }, tag("b", {}, isReported ? countText(records) : "–"), ` ${direction}/s`)
  const role = tag("span", { class: "tag" }, name === status.sequencer.region && "sequencer")
  return tag(
    "article",
    { class: `region ${tone}${name === without ? " without" : ""}` },
    tag("div", { class: "region-head" }, tag("i", { class: "dot" }), tag("h3", {}, name), role),
    tag(
      "p",
      { class: "region-rates" },
      rate("written", region.recordsWrittenPerSecond),
      rate("read", region.recordsReadPerSecond)
    ),
    tag("p", { class: "region-state" }, text)
  )
}

interface End {
  readonly name: string
  readonly center: Point
}

const renderLink = (
  [from, to]: readonly [End, End],
  { ways, buckets }: Overview,
  without: string | undefined
): Markup => {
  const there = ways.find((way) => way.from === from.name && way.to === to.name)
  const back = ways.find((way) => way.from === to.name && way.to === from.name)
  const bytes = (there?.bytesWrittenPerSecond ?? 0) + (back?.bytesReadPerSecond ?? 0)
  const isPlanned = buckets.some((bucket) => bucket.region === to.name && isEvacuated(bucket))
  const state = there?.isOpen === true ? "open" : there?.isOpen === false && !isPlanned ? "closed" : "unknown"
  // There are only three speeds, because each change of the animation makes the dots jump.
  const speed = bytes < BYTES_SHOWN ? "still" : bytes < 256 * 1_024 ? "slow" : bytes < 8_388_608 ? "brisk" : "fast"
  const d = linkPath(from.center, to.center)
  return tag(
    "g",
    { class: from.name === without || to.name === without ? "without" : undefined },
    tag("title", {}, `${from.name} to ${to.name}: ${bytesText(bytes)}/s`),
    tag("path", { class: `link ${state}`, d }),
    tag("path", { class: `dots ${speed}`, d })
  )
}

/** Draws the meridians and parallels of the globe in the background. */
const renderGlobe = ({ x, y }: Point, radius: number): Markup =>
  tag(
    "g",
    { class: "globe" },
    ...[1, 0.72, 0.3].map((part) => tag("ellipse", { cx: x, cy: y, rx: radius * part, ry: radius })),
    ...[-0.5, 0, 0.5].map((part) => {
      const half = radius * Math.sqrt(1 - part * part)
      return tag("path", { d: `M${x - half} ${y + part * radius}h${2 * half}` })
    })
  )
