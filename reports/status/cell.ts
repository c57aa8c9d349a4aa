/** The cells and columns that the blocks of a view (view.ts) are made of, and those that several sections share [pure]. */
import { bytesText, countText } from "#core/model/text/formatting.ts"
import { type Traffic } from "./overview/overview.ts"

/** Planned maintenance has its own tone, so that it does not look like an outage. Each tone is also a CSS class. */
export type Tone = "good" | "planned" | "unknown" | "warning" | "bad"

export interface Cell {
  readonly text: string
  readonly tone?: Tone | "quiet" | "written" | "read" | "command" | "advice" | undefined
  /** A second, less important value. */
  readonly detail?: string
  /** An explanation, which the page shows as a tooltip. */
  readonly hint?: string | null
}
export type Content = string | Cell

export interface Column<Item> {
  readonly head: string
  readonly hint?: string
  /** A `name` wraps at any character, a `sentence` wraps between words, and a `number` is aligned to the right. */
  readonly kind?: "name" | "number" | "sentence"
  /** Whether phones hide the column until the row is opened. A row without details always shows it. */
  readonly isOptional?: boolean
  readonly cell: (item: Item) => Content
}

export const cellOf = (content: Content): Cell => (typeof content === "string" ? { text: content } : content)

/** The page shows the backticks of advice as code, and links its pages of the manual. It must contain no text of a user. */
export const adviceCell = (text: string): Cell => ({ text, tone: "advice" })

export const NONE: Cell = { text: "-", tone: "quiet" }
export const UNKNOWN: Cell = { text: "unknown", tone: "unknown" }

export const exactText = (count: number): string => count.toLocaleString("en-US")

export const countCell = (count: number): Cell => ({ text: countText(count), hint: exactText(count) })

const rateCell = (records: number, bytes: number, tone: "written" | "read"): Cell =>
  records === 0 && bytes === 0 ? NONE : { text: `${countText(records)}/s`, detail: `${bytesText(bytes)}/s`, tone }

export const WRITTEN: Column<Traffic> = {
  head: "written",
  kind: "number",
  isOptional: true,
  cell: (row) => rateCell(row.recordsWrittenPerSecond, row.bytesWrittenPerSecond, "written")
}

export const READ: Column<Traffic> = {
  ...WRITTEN,
  head: "read",
  cell: (row) => rateCell(row.recordsReadPerSecond, row.bytesReadPerSecond, "read")
}
