/** Formats the help of a command for the width of the terminal [pure]. */
import { Option } from "effect"
import { type HelpDoc } from "effect/cli"

type Row = readonly [term: string, description: string]

/** A longer term has a line of its own, above its description. */
const TERM_WIDTH_MAX = 24

/** Returns the width of the help. Long lines are hard to read even in a wide terminal. */
export const helpWidthOf = ({ columns }: { readonly columns?: number | undefined }): number =>
  Math.max(60, Math.min(columns || 100, 120))

/** Breaks the text between words, and starts each line with `indent`. A word that is too long is not broken. */
export const wrapped = (text: string, indent: string, width: number): ReadonlyArray<string> => {
  const line = new RegExp(`\\S.{0,${width - indent.length - 1}}(?=\\s|$)|\\S+`, "g")
  return Array.from(text.matchAll(line), ([words]) => indent + words.trimEnd())
}

export const helpText = (doc: HelpDoc.HelpDoc, width: number): string => {
  const { args = [], globalFlags = [], subcommands = [], examples = [] } = doc
  const sections: ReadonlyArray<readonly [title: string, lines: ReadonlyArray<string>]> = [
    ["Description", wrapped(doc.description, "  ", width)],
    ["Usage", wrapped(doc.usage, "  ", width)],
    ...subcommands.map(({ group = "Commands", commands }) => {
      const rows = commands.map(({ name, description }): Row => [name, description])
      return [group, tableLines(rows, width)] as const
    }),
    ["Arguments", tableLines(args.map(argumentRow), width)],
    ["Flags", tableLines(doc.flags.map(flagRow), width)],
    ["Global flags", tableLines(globalFlags.map(flagRow), width)],
    ["Examples", examples.flatMap(({ command }) => exampleLines(command, width))]
  ]
  return sections
    .filter(([, lines]) => lines.length > 0)
    .map(([title, lines]) => [title.toUpperCase(), ...lines, ""].join("\n"))
    .join("\n")
}

const argumentRow = ({ name, description }: HelpDoc.ArgDoc): Row => [name, Option.getOrElse(description, () => "")]

const flagRow = ({ name, aliases, type, description }: HelpDoc.FlagDoc): Row => {
  // The description already lists the choices.
  const value = type === "boolean" ? "" : ` ${type.includes("|") ? "choice" : type}`
  return [[`--${name}`, ...aliases].join(", ") + value, Option.getOrElse(description, () => "")]
}

const tableLines = (rows: ReadonlyArray<Row>, width: number): ReadonlyArray<string> => {
  const termWidth = Math.max(0, ...rows.map(([term]) => term.length).filter((length) => length <= TERM_WIDTH_MAX))
  const indent = " ".repeat(termWidth + 4)
  return rows.flatMap(([term, description]) => {
    const [first = "", ...rest] = wrapped(description, indent, width)
    const start = `  ${term}`
    return term.length > termWidth ? [start, first, ...rest] : [start + first.slice(start.length), ...rest]
  })
}

/** A long example is broken before a flag, in a way that a shell accepts. */
const exampleLines = (example: string, width: number): ReadonlyArray<string> => {
  const [first, ...flags] = example.split(/ (?=--)/)
  const lines = [`  ${first}`]
  for (const flag of flags) {
    const last = lines.pop()
    const joined = `${last} ${flag}`
    lines.push(...(joined.length + 2 <= width ? [joined] : [`${last} \\`, `    ${flag}`]))
  }
  return lines
}
