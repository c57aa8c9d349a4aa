/**
 * Draws groups of horizontal bars as SVG. Each bar has its name and its value beside it, so a chart needs no legend and no
 * axis. All bars start at zero and share one scale, unless the groups have different units. A range is solid up to its lower bound, and pale up to its upper bound.
 *
 * A chart has its own background, because the reader's color scheme can differ from the theme of the page around the chart.
 */
import { type Figure } from "./markdown-table.ts"

export interface Bar {
  readonly label: string
  readonly figure: Figure
  /** If true, the bar is gray, because it shows another system for comparison. */
  readonly isBaseline?: boolean
}

export interface BarGroup {
  /** The group's name, and optionally a second line that describes it. */
  readonly label: readonly [name: string, detail?: string]
  readonly bars: readonly Bar[]
}

export interface BarChart {
  readonly title: string
  /** The unit, and the conditions without which the chart would mislead. */
  readonly subtitle: string
  readonly groups: readonly BarGroup[]
  /** If true, each group has its own scale. */
  readonly hasMixedUnits?: true
}

const WIDTH = 800
const MARGIN = 24
const HEADER_HEIGHT = 80
const ROW_HEIGHT = 22
const BAR_HEIGHT = 16
const TEXT_BASELINE = 13
const GROUP_GAP = 16
const LABEL_GAP = 8
const BARS_LEFT = 330
/** The longest bar leaves room for its value. */
const BARS_WIDTH = 320

const STYLE = `
    svg { --paper: #ffffff; --rule: #d1d9e0; --ink: #1f2328; --muted: #59636e; --bar: #0969da; --baseline: #8c959f }
    @media (prefers-color-scheme: dark) {
      svg { --paper: #0d1117; --rule: #3d444d; --ink: #f0f6fc; --muted: #9198a1; --bar: #4493f8; --baseline: #6e7681 }
    }
    text { font: 13px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: var(--ink) }
    .title { font-size: 18px; font-weight: 600 }
    .name { font-weight: 600 }
    .muted { fill: var(--muted) }
    .end { text-anchor: end }
    .paper { fill: var(--paper); stroke: var(--rule) }
    .bar { fill: var(--bar) }
    .baseline { fill: var(--baseline) }
    .range { opacity: 0.4 }`

export function renderBarChart({ title, subtitle, groups, hasMixedUnits }: BarChart): string {
  const elements = [renderText("title", MARGIN, 36, title), renderText("muted", MARGIN, 57, subtitle)]
  let top = HEADER_HEIGHT
  for (const group of groups) {
    elements.push(...renderGroup(group, top, scaleOf(hasMixedUnits ? [group] : groups)))
    top += Math.max(group.bars.length, group.label.length) * ROW_HEIGHT + GROUP_GAP
  }
  const height = top
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${height}" viewBox="0 0 ${WIDTH} ${height}" role="img">`,
    `  <!-- test/bench/charts/draw.ts generates this file. -->`,
    `  <title>${escapeXml(title)}</title>`,
    `  <style>${STYLE}\n  </style>`,
    `  <rect class="paper" x="0.5" y="0.5" width="${WIDTH - 1}" height="${height - 1}" rx="6"/>`,
    ...elements.map((element) => `  ${element}`),
    "</svg>\n"
  ].join("\n")
}

const scaleOf = (groups: readonly BarGroup[]): number =>
  BARS_WIDTH / Math.max(...groups.flatMap(({ bars }) => bars.map(({ figure }) => figure.high)))

function renderGroup({ label: [name, detail], bars }: BarGroup, top: number, scale: number): string[] {
  return [
    renderText("name", MARGIN, top + TEXT_BASELINE, name),
    ...(detail === undefined ? [] : [renderText("muted", MARGIN, top + ROW_HEIGHT + TEXT_BASELINE, detail)]),
    ...bars.flatMap((bar, index) => renderBar(bar, top + index * ROW_HEIGHT, scale))
  ]
}

function renderBar({ label, figure, isBaseline }: Bar, top: number, scale: number): string[] {
  const color = isBaseline ? "baseline" : "bar"
  const lowWidth = Math.round(figure.low * scale)
  const highWidth = Math.round(figure.high * scale)
  return [
    renderText("muted end", BARS_LEFT - LABEL_GAP, top + TEXT_BASELINE, label),
    ...(highWidth > lowWidth ? [renderRectangle(`${color} range`, top, highWidth)] : []),
    renderRectangle(color, top, lowWidth),
    renderText("value", BARS_LEFT + highWidth + LABEL_GAP, top + TEXT_BASELINE, figure.text)
  ]
}

const renderRectangle = (classes: string, top: number, width: number): string =>
  `<rect class="${classes}" x="${BARS_LEFT}" y="${top}" width="${width}" height="${BAR_HEIGHT}"/>`

const renderText = (classes: string, x: number, y: number, text: string): string =>
  `<text class="${classes}" x="${x}" y="${y}">${escapeXml(text)}</text>`

const escapeXml = (text: string): string => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;")
