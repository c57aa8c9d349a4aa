/**
 * The map of the regions and the links between them.
 *
 * The cards are HTML, so that their text wraps and screen readers can read it. The links behind them are SVG. Moving
 * dots show traffic: segments written to another region's bucket, and reads from that bucket.
 */
import { type ClusterStatus, type RegionStatus } from "#replication/status/cluster-status.ts"
import { bytesText, countText } from "#core/model/text/formatting.ts"
import { isEvacuated, regionCondition } from "./conditions.ts"
import { draw, make, setClass, setText } from "./dom.ts"
import { type Card, type Point, stageOf, linkPath } from "./layout.ts"

/** The lowest rate, in bytes per second, that counts as traffic. Bucket identity checks stay below it. */
const BYTES_SHOWN = 1_024

interface RegionCard {
  readonly element: HTMLElement
  readonly name: HTMLElement
  readonly tag: HTMLElement
  readonly written: HTMLElement
  readonly read: HTMLElement
  readonly state: HTMLElement
}

interface Link {
  readonly from: string
  readonly to: string
  readonly base: SVGPathElement
  readonly dots: SVGPathElement
  readonly title: SVGTitleElement
}

export class RegionMap {
  readonly #stage: HTMLElement
  readonly #svg = draw("svg", { class: "links", "aria-hidden": "true" })
  readonly #globe = draw("g", { class: "globe" })
  readonly #lines = draw("g")
  #cards = new Map<string, RegionCard>()
  #links: ReadonlyArray<Link> = []
  #without: string | undefined

  constructor(stage: HTMLElement) {
    this.#stage = stage
    this.#svg.append(this.#globe, this.#lines)
    stage.append(this.#svg)
    new ResizeObserver(() => this.#arrange()).observe(stage)
  }

  /** Dims a region and its links to preview its loss. */
  without(region: string | undefined): void {
    this.#without = region
    for (const [name, { element }] of this.#cards) element.classList.toggle("without", name === region)
    for (const { from, to, base, dots } of this.#links) {
      const isCut = from === region || to === region
      base.classList.toggle("without", isCut)
      dots.classList.toggle("without", isCut)
    }
  }

  update(status: ClusterStatus): void {
    const names = status.regions.map(({ name }) => name)
    if (names.join() !== [...this.#cards.keys()].join()) this.#rebuild(names)
    for (const region of status.regions) updateCard(this.#cards.get(region.name)!, region, status)
    for (const link of this.#links) updateLink(link, status)
    this.without(this.#without)
  }

  #rebuild(names: ReadonlyArray<string>): void {
    for (const { element } of this.#cards.values()) element.remove()
    this.#cards = new Map(names.map((name) => [name, makeCard(name)]))
    this.#stage.append(...[...this.#cards.values()].map(({ element }) => element))
    this.#links = names.flatMap((from) => names.filter((to) => to !== from).map((to) => makeLink(from, to)))
    this.#lines.replaceChildren(...this.#links.map(({ base }) => base), ...this.#links.map(({ dots }) => dots))
    this.#arrange()
  }

  #arrange(): void {
    const cards = [...this.#cards.values()]
    const width = this.#stage.clientWidth
    if (cards.length === 0 || width === 0) return
    const card: Card = { width: cards[0]!.element.offsetWidth, height: cards[0]!.element.offsetHeight }
    // The stage may be taller than its minimum, because it stretches to the height of the panel beside it.
    const { height: heightMin } = stageOf(cards.length, width, card)
    this.#stage.style.minHeight = `${heightMin}px`
    const { height, centers } = stageOf(cards.length, width, card, this.#stage.clientHeight)
    this.#svg.setAttribute("viewBox", `0 0 ${width} ${height}`)
    this.#globe.replaceChildren(...globeOf({ x: width / 2, y: height / 2 }, Math.min(width, height) * 0.47))
    const names = [...this.#cards.keys()]
    const centerOf = (name: string): Point => centers[names.indexOf(name)]!
    for (const [name, { element }] of this.#cards) {
      const { x, y } = centerOf(name)
      element.style.transform = `translate(${Math.round(x - card.width / 2)}px, ${Math.round(y - card.height / 2)}px)`
    }
    for (const { from, to, base, dots } of this.#links) {
      const path = linkPath(centerOf(from), centerOf(to))
      base.setAttribute("d", path)
      dots.setAttribute("d", path)
    }
  }
}

const updateCard = (card: RegionCard, region: RegionStatus, status: ClusterStatus): void => {
  const { tone, text } = regionCondition(region, status)
  setClass(card.element, `region ${tone}`)
  setText(card.tag, region.name === status.sequencer.region ? "sequencer" : "")
  setText(card.written, countText(region.recordsWrittenPerSecond))
  setText(card.read, countText(region.recordsReadPerSecond))
  setText(card.state, text)
}

const makeCard = (name: string): RegionCard => {
  const card = {
    name: make("h3", "", name),
    tag: make("span", "tag"),
    written: make("b"),
    read: make("b"),
    state: make("p", "region-state")
  }
  const rates = make(
    "p",
    "region-rates",
    make("span", "written", card.written, " written/s"),
    make("span", "read", card.read, " read/s")
  )
  const head = make("div", "region-head", make("i", "dot"), card.name, card.tag)
  return { ...card, element: make("article", "region", head, rates, card.state) }
}

const makeLink = (from: string, to: string): Link => {
  const base = draw("path", { class: "link" })
  const dots = draw("path", { class: "dots" })
  const title = draw("title")
  base.append(title)
  return { from, to, base, dots, title }
}

const updateLink = ({ from, to, base, dots, title }: Link, { ways, buckets }: ClusterStatus): void => {
  const there = ways.find((link) => link.from === from && link.to === to)
  const back = ways.find((link) => link.from === to && link.to === from)
  const bytes = (there?.bytesWrittenPerSecond ?? 0) + (back?.bytesReadPerSecond ?? 0)
  const isPlanned = buckets.some((bucket) => bucket.region === to && isEvacuated(bucket))
  const closed = isPlanned ? "link unknown" : "link closed"
  setClass(base, there?.isOpen === true ? "link" : there?.isOpen === false ? closed : "link unknown")
  // There are only three speeds, because each change of the animation makes the dots jump.
  const speed = bytes < BYTES_SHOWN ? "still" : bytes < 256 * 1_024 ? "slow" : bytes < 8_388_608 ? "brisk" : "fast"
  setClass(dots, `dots ${speed}`)
  setText(title, `${from} to ${to}: ${bytesText(bytes)}/s`)
}

/** Draws the meridians and parallels of the globe in the background. */
const globeOf = ({ x, y }: Point, radius: number): ReadonlyArray<SVGElement> => [
  ...[1, 0.72, 0.3].map((part) => draw("ellipse", { cx: x, cy: y, rx: radius * part, ry: radius })),
  ...[-0.5, 0, 0.5].map((part) => {
    const half = radius * Math.sqrt(1 - part * part)
    return draw("path", { d: `M${x - half} ${y + part * radius}h${2 * half}` })
  })
]
