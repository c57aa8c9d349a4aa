/** The large numbers at the top of the page. Their charts grow from the right, because the agent keeps no history of them. */
import { cellOf, type Figure } from "#replication/status/view.ts"
import { type Markup, tag } from "./markup.ts"

/** A chart shows the last minute, with one value per second. */
const POINTS = 60
const [WIDTH, HEIGHT] = [120, 32]

const histories = new Map<string, ReadonlyArray<number>>()

/** Adds the figure's value to its chart, so it must be called once for each status. */
export const renderFigure = ({ label, value, unit, note, charted }: Figure): Markup => {
  const history = charted === undefined ? [] : [...(histories.get(label) ?? []), charted].slice(-POINTS)
  histories.set(label, history)
  const { text, tone = "" } = cellOf(value)
  return tag(
    "div",
    { class: `figure ${tone}` },
    tag("dt", {}, label),
    tag("dd", {}, tag("b", {}, text), tag("span", { class: "unit" }, unit), tag("span", { class: "note" }, note)),
    history.length > 0 && renderChart(history)
  )
}

const renderChart = (values: ReadonlyArray<number>): Markup => {
  const xOf = (index: number): string => (((POINTS - values.length + index) / (POINTS - 1)) * WIDTH).toFixed(1)
  const top = Math.max(1, ...values)
  const points = values.map((value, index) => `${xOf(index)} ${(HEIGHT - 2 - (value / top) * (HEIGHT - 5)).toFixed(1)}`)
  const line = `M${points.join("L")}`
  return tag(
    "svg",
    { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", class: "spark", "aria-hidden": "true" },
    tag("path", { class: "spark-area", d: `${line}V${HEIGHT}H${xOf(0)}Z` }),
    tag("path", { class: "spark-line", d: line, "vector-effect": "non-scaling-stroke" })
  )
}
