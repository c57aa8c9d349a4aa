/** Computes the positions of the region cards and the paths of the links between them, in pixels [pure]. */

export interface Point {
  readonly x: number
  readonly y: number
}

export interface Stage {
  readonly width: number
  readonly height: number
  /** The center of each region's card. */
  readonly centers: ReadonlyArray<Point>
}

export interface Card {
  readonly width: number
  readonly height: number
}

const MARGIN = 4

/** Places the cards on a ring if they fit, and otherwise in columns. The stage grows to the height that they need. */
export const stageOf = (count: number, width: number, card: Card, heightMin = 0): Stage => {
  if (count === 1) {
    const height = Math.max(heightMin, card.height * 2)
    return { width, height, centers: [{ x: width / 2, y: height / 2 }] }
  }
  const ring = ringOf(count, width, card, heightMin)
  return overlaps(ring.centers, card) ? columnsOf(count, width, card) : ring
}

const ringOf = (count: number, width: number, card: Card, heightMin: number): Stage => {
  const height = Math.max(heightMin, card.height * (count === 2 ? 2.2 : count > 4 ? 4.6 : 3.6))
  const [radiusX, radiusY] = [(width - card.width) / 2 - MARGIN, (height - card.height) / 2 - MARGIN]
  // Two cards are placed side by side. Three or more start at the top and continue counterclockwise, because topologies
  // more often list western regions first.
  const first = count === 2 ? Math.PI : -Math.PI / 2
  const angles = Array.from({ length: count }, (_, index) => first - (index * 2 * Math.PI) / count)
  const [lowest, highest] = [Math.max(...angles.map(Math.sin)), Math.min(...angles.map(Math.sin))]
  const widest = Math.max(...angles.map((angle) => Math.abs(Math.cos(angle))))
  const isFlat = lowest - highest < 0.01
  return {
    width,
    height,
    centers: angles.map((angle) => ({
      x: width / 2 + (Math.cos(angle) / widest) * radiusX,
      // The ring is stretched so that a triangle also fills the stage from top to bottom.
      y: isFlat
        ? height / 2
        : MARGIN + card.height / 2 + ((Math.sin(angle) - highest) / (lowest - highest)) * 2 * radiusY
    }))
  }
}

const columnsOf = (count: number, width: number, card: Card): Stage => {
  const rowHeight = card.height + 44
  const isNarrow = width < 2 * card.width + 3 * MARGIN
  const columns = isNarrow ? 1 : 2
  return {
    width,
    height: Math.ceil(count / columns) * rowHeight,
    centers: Array.from({ length: count }, (_, index) => {
      const column = index % columns
      const x = columns === 1 ? width / 2 : column === 0 ? card.width / 2 + MARGIN : width - card.width / 2 - MARGIN
      return { x, y: (Math.floor(index / columns) + 0.5) * rowHeight }
    })
  }
}

const overlaps = (centers: ReadonlyArray<Point>, { width, height }: Card): boolean =>
  centers.some((one, index) =>
    centers
      .slice(index + 1)
      .some((other) => Math.abs(one.x - other.x) < width + 8 && Math.abs(one.y - other.y) < height + 8)
  )

/** Returns a path that curves to its left, so that the two directions of a link run side by side. */
export const linkPath = (from: Point, to: Point): string => {
  const [dx, dy] = [to.x - from.x, to.y - from.y]
  const length = Math.hypot(dx, dy) || 1
  const bend = Math.min(46, length * 0.12)
  const [x, y] = [(from.x + to.x) / 2 + (dy / length) * bend, (from.y + to.y) / 2 - (dx / length) * bend]
  return `M${round(from.x)} ${round(from.y)}Q${round(x)} ${round(y)} ${round(to.x)} ${round(to.y)}`
}

const round = (value: number): number => Math.round(value * 10) / 10
