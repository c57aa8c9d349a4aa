/** Formats the results of `untuned` as a Markdown table, in the form from which the manual's chart is drawn. */
import { COLUMNS, LIMIT_COLUMN, rowNameOf, type SideName, type UntunedCase } from "./cases.ts"

/** A side that failed has no figure. */
export type Results = ReadonlyMap<UntunedCase, Partial<Record<SideName, number>>>

export function resultTable(results: Results, sides: readonly SideName[]): string {
  const header = ["application", ...sides.map((side) => COLUMNS[side]), LIMIT_COLUMN, "target", "met"]
  const rows = Array.from(results, ([each, figures]) => [
    rowNameOf(each),
    ...sides.map((side) => cellOf(each, side, figures[side])),
    figureText(each.limit),
    each.target === undefined ? "" : figureText(each.target),
    verdictOf(each, figures.home)
  ])
  const widths = header.map((name, column) => Math.max(name.length, ...rows.map((row) => row[column]!.length)))
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padEnd(widths[column]!)).join(" | ")} |\n`
  return [header, widths.map((width) => "-".repeat(width)), ...rows].map(line).join("")
}

export const figureText = (figure: number): string =>
  figure.toLocaleString("en-US", { maximumFractionDigits: figure < 100 ? 1 : 0 })

function cellOf({ hasOneAck }: UntunedCase, side: SideName, figure: number | undefined): string {
  if (figure === undefined) return "FAILED"
  return figureText(figure) + (hasOneAck && side === "stretched" ? " (one copy)" : "")
}

function verdictOf({ target, unit }: UntunedCase, figure: number | undefined): string {
  if (target === undefined || figure === undefined) return ""
  return (unit === "median ms" ? figure <= target : figure >= target) ? "yes" : "NO"
}
