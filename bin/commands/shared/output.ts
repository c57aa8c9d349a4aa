/** Helpers for writing a command's results to standard output, without log events. */
import { Effect, Logger, type Scope } from "effect"
import { escapeInvisible } from "#core/model/text/user-text.ts"
import { type CommandFailed } from "../../process/command-failed.ts"

/** Runs a command without a logger, because its result contains everything that the user needs. */
export const quietly = <A>(command: Effect.Effect<A, CommandFailed, Scope.Scope>): Effect.Effect<A, CommandFailed> =>
  command.pipe(Effect.scoped, Effect.provide(Logger.layer([])))

/**
 * Prints the text with its invisible characters escaped, even if the text is JSON. Completes only after the text is
 * written, because a process that exits earlier would truncate its output in a pipe.
 */
export const print = (text: string): Effect.Effect<void> =>
  Effect.callback((resume) => void process.stdout.write(escapeInvisible(text), () => resume(Effect.void)))

/** Escapes text from stores, databases and other programs, so that it cannot control the terminal. */
export const printable = (text: string): string => escapeInvisible(text.replace(/\p{Cc}+/gu, " "))

/** Formats a value as the output of `--json`. */
export const jsonText = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`

/** A longer cell does not widen its column. It is printed in full, and shifts only the rest of its own row. */
const COLUMN_WIDTH_MAX = 64

/** Returns the lines of a table, without newlines: the header, followed by the rows. */
export const textTable = (
  columns: ReadonlyArray<string>,
  rows: ReadonlyArray<ReadonlyArray<string>>
): ReadonlyArray<string> => {
  const widths = columns.map((column, index) =>
    Math.max(column.length, ...rows.map((row) => row[index]!.length).filter((length) => length <= COLUMN_WIDTH_MAX))
  )
  return [columns, ...rows].map((row) =>
    row
      .map((cell, index) => cell.padEnd(widths[index]!))
      .join("  ")
      .trimEnd()
  )
}

export type Lines = ReadonlyArray<string>

/** Joins the paragraphs that are not empty, and escapes every line. */
export const linesText = (...paragraphs: ReadonlyArray<Lines>): string =>
  paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map((line) => `${printable(line)}\n`).join(""))
    .join("\n")

export const listed = (heading: string, items: Lines): Lines =>
  items.length === 0 ? [] : [`${heading}:`, ...items.map((item) => `  ${item}`)]
