/** Selects the rows that a table shows: it applies the search, cuts out one page, and shortens long names [pure]. */
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Cell, cellOf } from "../cell.ts"
import { type Row } from "../view.ts"

export const ROWS_PER_PAGE = 8

export interface Page<Item> {
  readonly rows: ReadonlyArray<Item>
  /** The page number, from 0. It is lower than the requested number if the list has become shorter. */
  readonly index: number
  readonly isLast: boolean
  /** The position in the list, for example `9–16 of 35`. */
  readonly summary: string
}

/** The search is a case-insensitive substring match on the name and the keywords. */
export const pageOf = <Item extends { readonly name: string; readonly keywords?: () => ReadonlyArray<string> }>(
  { shown, total }: Shortened<Item>,
  request: { readonly search: string; readonly index: number }
): Page<Item> => {
  const search = request.search.trim().toLowerCase()
  const isMatch = (text: string): boolean => text.toLowerCase().includes(search)
  const matches = shown.filter(({ name, keywords }) => isMatch(name) || keywords?.().some(isMatch))
  const lastIndex = Math.max(0, Math.ceil(matches.length / ROWS_PER_PAGE) - 1)
  const index = Math.max(0, Math.min(request.index, lastIndex))
  const first = index * ROWS_PER_PAGE
  const rows = matches.slice(first, first + ROWS_PER_PAGE)
  const position = rows.length === 0 ? "No matches" : `${first + 1}–${first + rows.length} of ${matches.length}`
  // Without this note, an empty search result would suggest that the item does not exist.
  const unlisted = total > shown.length ? ` (${total - shown.length} more are not listed or searched)` : ""
  return { rows, index, isLast: index === lastIndex, summary: position + unlisted }
}

const NAME_PART_MAX = 32

const withoutMiddle = (text: string): string => {
  const letters = Array.from(text)
  const excess = letters.length - 2 * NAME_PART_MAX
  return excess <= 0 ? text : letters.toSpliced(NAME_PART_MAX, excess, "…").join("")
}

/** Omits the middle of a very long name, unless that is where it differs from the name in another row. */
export const shortened = (cell: Cell, rows: ReadonlyArray<Pick<Row, "cells">>): Cell => {
  const text = withoutMiddle(cell.text)
  if (text === cell.text) return cell
  const names = rows.map(({ cells }) => cellOf(cells()[0]!).text)
  const isAmbiguous = names.some((name) => name !== cell.text && withoutMiddle(name) === text)
  return isAmbiguous ? cell : { ...cell, text, hint: cell.text }
}
