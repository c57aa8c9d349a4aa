/** Renders the blocks of a section's view (reports/status/view.ts) on the page. */
import { cellOf, type Content } from "../cell.ts"
import { type Block, blocksFor, type Figure, type Note, type Row, type Table } from "../view.ts"
import { renderAdvice } from "./advice.ts"
import { type Child, type Markup, tag } from "./markup.ts"
import { pageOf, ROWS_PER_PAGE, shortened } from "./paging.ts"

/** The place where blocks are shown: a panel, or the details of a row. */
interface Place {
  readonly title: string
  /** The titles of the enclosing places, and this one's. */
  readonly path: string
  readonly redraw: () => void
}

/** What the user has chosen in a table. `selected` is the name of the open row. */
interface Choices {
  readonly search: string
  readonly index: number
  readonly selected?: string | undefined
}

/** The browser's history keeps the choices, so that they outlast a reload and a visit to another page. */
const chosen = (history.state ?? {}) as Record<string, Choices>

/** A table is identified by its place and the head of its first column. */
export const choicesOf = (path: string, head: string): Choices => chosen[`${path}/${head}`] ?? { search: "", index: 0 }

export const renderBlocks = (blocks: ReadonlyArray<Block>, place: Place): ReadonlyArray<Markup> =>
  blocksFor("page", blocks).flatMap((block) => {
    switch (block.kind) {
      case "note":
        return renderNote(block, place)
      case "facts": {
        const entries = block.entries.map(([term, value]) =>
          tag("div", {}, tag("dt", {}, term), tag("dd", {}, renderCell(value)))
        )
        return tag("dl", { class: "facts", "aria-label": block.label }, ...entries)
      }
      case "progress":
        return tag("label", { class: "progress" }, tag("progress", { value: block.ratio }), block.text)
      case "table":
        return renderTable(block, place)
      case "figure":
        return []
    }
  })

export const renderCell = (content: Content): Markup => {
  const { text, tone, detail, hint } = cellOf(content)
  if (tone === "advice") return tag("span", { class: "instructions" }, ...renderAdvice(text))
  const name = tone === "command" ? "code" : "span"
  return tag(name, { class: tone, title: hint }, text, detail !== undefined && tag("small", {}, ` ${detail}`))
}

/** A label that would repeat the panel's title is omitted. */
const renderNote = ({ label, lines }: Note, { title }: Place): Markup => {
  const isLabelled = label !== undefined && label !== title.toLowerCase()
  const paragraphs = lines.map((line, index) =>
    tag(
      "p",
      {},
      isLabelled && index === 0 && tag("b", {}, `${label[0]!.toUpperCase()}${label.slice(1)}: `),
      renderCell(line)
    )
  )
  return tag("div", { class: "summary" }, ...paragraphs)
}

const renderTable = (table: Table, place: Place): Markup => {
  const { columns, rows } = table
  const key = columns[0]!.head
  const choices = choicesOf(place.path, key)
  const choose = (changes: Partial<Choices>): void => {
    chosen[`${place.path}/${key}`] = { ...choices, ...changes }
    place.redraw()
    history.replaceState(chosen, "")
  }
  const page = pageOf(rows, choices)
  const isComplete = rows.total <= ROWS_PER_PAGE && page.rows.length === rows.total
  const search = tag("input", {
    class: "search",
    type: "search",
    placeholder: "Search",
    value: choices.search,
    "aria-label": `Search ${place.title.toLowerCase()}`,
    oninput: ({ target }) => choose({ search: (target as HTMLInputElement).value, index: 0 })
  })
  // A `disabled` button would lose the keyboard focus.
  const turn = (text: string, step: number, isLast: boolean): Markup =>
    tag(
      "button",
      { class: "turn", "aria-disabled": String(isLast), onclick: () => choose({ index: page.index + step }) },
      text
    )
  const heads = columns.map((column) =>
    tag("th", { class: classOf(column), scope: "col", title: column.hint }, column.head)
  )
  const body = page.rows.flatMap((row) => {
    const inner = { ...place, title: row.name, path: `${place.path}/${row.name}` }
    const isOpen = choices.selected === row.name
    return renderRow(table, row, isOpen ? inner : undefined, () => choose({ selected: isOpen ? undefined : row.name }))
  })
  const turns =
    page.index === 0 && page.isLast ? [] : [turn("Previous", -1, page.index === 0), turn("Next", 1, page.isLast)]
  return tag(
    "div",
    { class: "listing", key },
    (rows.shown.length > ROWS_PER_PAGE || choices.search !== "") && search,
    tag(
      "div",
      { class: "table" },
      tag("table", { "aria-label": place.title }, tag("thead", {}, tag("tr", {}, ...heads)), tag("tbody", {}, ...body))
    ),
    !isComplete && tag("div", { class: "pager" }, tag("span", {}, page.summary), ...turns)
  )
}

/** A row that has details starts with a button, which shows them in an additional row. */
const renderRow = (
  { columns, rows }: Table,
  row: Row,
  selected: Place | undefined,
  toggle: () => void
): ReadonlyArray<Markup> => {
  const { name, details } = row
  const selectable = (cell: Child): Child =>
    details
      ? tag("button", { class: "select", "aria-expanded": String(selected !== undefined), onclick: toggle }, cell)
      : cell
  const cells = row.cells().map((content, index) => {
    const column = columns[index]!
    const attributes = { class: classOf(column), "data-head": column.head }
    if (index > 0) return tag("td", attributes, renderCell(content))
    const first = details && selected === undefined ? shortened(cellOf(content), rows.shown) : content
    return tag("th", { ...attributes, scope: "row" }, selectable(renderCell(first)))
  })
  const shown = tag("tr", { key: `row ${name}` }, ...cells)
  if (details === undefined || selected === undefined) return [shown]
  const opened = tag("td", { colspan: columns.length }, tag("div", {}, ...renderBlocks(details(), selected)))
  return [shown, tag("tr", { key: "details", class: "opened" }, opened)]
}

const classOf = ({ kind, isOptional }: Table["columns"][number]): string =>
  [kind, isOptional && "optional"].filter(Boolean).join(" ")

/** A chart shows the last minute, with one value per second. */
const POINTS = 60
const [WIDTH, HEIGHT] = [120, 32]

const histories = new Map<string, ReadonlyArray<number>>()

/**
 * Renders a large number at the top of the page. It adds the value to the figure's chart, so it must be called once for
 * each status. The chart grows from the right, because the agent keeps no history.
 */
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
