/** Reads figures from the tables of a Markdown page, so that a chart needs no copy of them. */

/** A single value has equal bounds. */
export interface Figure {
  readonly low: number
  readonly high: number
  /** The figure as the page has it, such as `20 to 32 s`. */
  readonly text: string
}

/** Looks a figure up by the first cell of its row and the header of its column, both without backticks. */
export type Table = (row: string, column: string) => Figure

/** Returns the first table in the section with this heading. A lookup that fails throws an error, and never returns a default. */
export function parseTable(page: string, heading: string): Table {
  const section = page.split(/^#+ /m).find((text) => text.startsWith(`${heading}\n`))
  const lines = section
    ?.match(/(?:^\|.*\n?)+/m)?.[0]
    .trimEnd()
    .split("\n")
  if (lines === undefined) throw new Error(`the page has no table under the heading "${heading}"`)
  const [header = [], , ...rows] = lines.map(parseCells)
  return (row, column) => {
    const cell = rows.find(([first]) => first === row)?.[header.indexOf(column)]
    if (cell === undefined) throw new Error(`the table "${heading}" has no row "${row}" or no column "${column}"`)
    return parseFigure(cell)
  }
}

const parseCells = (line: string): string[] =>
  line
    .split("|")
    .slice(1, -1)
    .map((cell) => cell.replaceAll("`", "").trim())

/** Accepts a value (`52,000`) or a range (`20 to 32 s`), and ignores a trailing remark in parentheses. */
function parseFigure(cell: string): Figure {
  const text = cell.replace(/ \(.*\)$/, "")
  const [low, high, ...others] = (text.match(/\d[\d,.]*/g) ?? []).map((digits) => Number(digits.replaceAll(",", "")))
  if (low === undefined || others.length > 0) throw new Error(`"${cell}" is neither one value nor one range`)
  return { low, high: high ?? low, text }
}
