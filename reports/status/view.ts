/**
 * Describes what a section of the status shows, as a list of blocks [pure]. The terminal (bin/commands/status/text.ts)
 * and the page (reports/status/page/blocks.ts) render the same blocks.
 *
 * - A view runs in the browser too, so it must not import Node's modules or Effect.
 * - The status may come from the previous release, so a view must accept that a new field is absent.
 * - A value that is not known is shown as `UNKNOWN`, and never as zero or with the tone `good`.
 * - A view escapes nothing. Both renderers treat every string as plain text.
 */
import { type Overview } from "./overview/overview.ts"
import { type Remedy } from "./overview/remedies.ts"
import { type Shortened } from "#core/model/collections/shortened.ts"
import { type Column, type Content } from "./cell.ts"

/** `Fields` are the fields that the section adds to the status document. */
export interface SectionView<Fields = unknown> {
  /** The heading of the section's panel on the page. */
  readonly title: string
  /** The terminal and the page show the sections in the order of their positions. */
  readonly position: number
  /** Whether the panel needs the whole width of the page. */
  readonly isWide?: boolean
  /** A section without blocks is not shown. */
  readonly view: (status: Overview & Fields) => ReadonlyArray<Block>
  /** Returns what needs attention although the cluster works. It is shown with the problems. */
  readonly notices?: (status: Overview & Fields) => ReadonlyArray<Notice>
}

export interface Notice extends Remedy {
  readonly text: string
}

/**
 * Names the collector of a listed view, as `handledBy` names the handlers of a command. `loadCollector` imports it, and
 * only an agent calls that (agent-status.ts). The collector of another section does not compile.
 */
export const collectedBy = <Fields, Module extends { readonly section: SectionView<Required<Fields>> }>(
  { section }: { readonly section: SectionView<Fields> },
  loadCollector: () => Promise<Module>
) => ({ ...section, loadCollector })

export type Medium = "page" | "terminal"

/** Both media show a block that names no medium. */
export type Block = (Note | Facts | Table | Progress | Figure) & { readonly medium?: Medium }

export interface Note {
  readonly kind: "note"
  readonly label: string | undefined
  readonly lines: ReadonlyArray<Content>
}

export interface Facts {
  readonly kind: "facts"
  readonly label: string | undefined
  readonly entries: ReadonlyArray<readonly [term: string, value: Content]>
}

export interface Table {
  readonly kind: "table"
  readonly columns: ReadonlyArray<Omit<Column<never>, "cell">>
  readonly rows: Shortened<Row>
}

/** The contents of a row are computed on demand, because the page shows only a few rows of a long table. */
export interface Row {
  readonly name: string
  readonly keywords: () => ReadonlyArray<string>
  readonly cells: () => ReadonlyArray<Content>
  readonly details: (() => ReadonlyArray<Block>) | undefined
}

export interface Progress {
  readonly kind: "progress"
  readonly text: string
  /** The completed part, from 0 to 1. */
  readonly ratio: number
}

/** A large number at the top of the page. The terminal does not show it. */
export interface Figure {
  readonly kind: "figure"
  readonly label: string
  readonly value: Content
  readonly unit: string
  readonly note: string
  /** The next value of the figure's chart, if it has one. */
  readonly charted?: number | undefined
}

/** A few lines of text. The label introduces the first line. */
export const note = (label: string | undefined, ...lines: ReadonlyArray<Content>): Block => ({
  kind: "note",
  label,
  lines
})

export const facts = (label: string | undefined, entries: Facts["entries"]): Block => ({
  kind: "facts",
  label,
  entries
})

/** A table without items is not shown. */
export const table = <Item>(
  items: Shortened<Item> | ReadonlyArray<Item>,
  options: {
    /** Identifies a row. The page's search field matches this name. */
    readonly nameOf: (item: Item) => string
    /** Returns the other texts that the search field matches. */
    readonly keywordsOf?: (item: Item) => ReadonlyArray<string>
    readonly columns: ReadonlyArray<Column<Item>>
    /** Returns what the page shows below a selected row. */
    readonly details?: (item: Item) => ReadonlyArray<Block>
  }
): Block => {
  const { nameOf, keywordsOf, columns, details } = options
  const { shown, total } = "shown" in items ? items : { shown: items, total: items.length }
  const rowOf = (item: Item): Row => ({
    name: nameOf(item),
    keywords: () => keywordsOf?.(item) ?? [],
    cells: () => columns.map(({ cell }) => cell(item)),
    details: details && (() => details(item))
  })
  return { kind: "table", columns, rows: { total, shown: shown.map(rowOf) } }
}

export const onPage = (block: Block): Block => ({ ...block, medium: "page" })

export const inTerminal = (block: Block): Block => ({ ...block, medium: "terminal" })

/** Selects the blocks that a medium shows. */
export const blocksFor = (medium: Medium, blocks: ReadonlyArray<Block>): ReadonlyArray<Block> =>
  blocks.filter((block) => (block.medium ?? medium) === medium && !isEmpty(block))

const isEmpty = (block: Block): boolean =>
  (block.kind === "note" && block.lines.length === 0) || (block.kind === "table" && block.rows.total === 0)

export const nameOf = ({ name }: { readonly name: string }): string => name

/** Sorts by name, and compares digits as numbers. Rows that were sorted by rate or lag would swap places every second. */
export const sortedBy = <Item>({ shown, total }: Shortened<Item>, keyOf: (item: Item) => string): Shortened<Item> => {
  const collator = new Intl.Collator("en", { numeric: true })
  return { total, shown: shown.toSorted((left, right) => collator.compare(keyOf(left), keyOf(right))) }
}
