/** Helpers for writing a command's results to standard output, without log events. */
import { Context, Effect, Logger, type Scope } from "effect"
import { escapeInvisible } from "#core/model/text/user-text.ts"
import { programLimits } from "../../limits.ts"
import { type CommandFailed, failed } from "../../process/command-failed.ts"
import { type StandardStream, writeTo } from "../../process/standard-streams.ts"

/** Runs a command without a logger, because its result contains everything that the user needs. */
export const quietly = <A>(command: Effect.Effect<A, CommandFailed, Scope.Scope>): Effect.Effect<A, CommandFailed> =>
  command.pipe(Effect.scoped, Effect.provide(Logger.layer([])))

/** Whether the command was given `--json`. */
export const WantsJson = Context.Reference<boolean>("meridian/bin/commands/WantsJson", { defaultValue: () => false })

/**
 * Completes only after the bytes are written, because a process that exits earlier would truncate its output in a pipe.
 * If the write fails, bin/meridian.ts interrupts the command and reports the reason.
 */
const writeBytes = (stream: StandardStream, bytes: string | Buffer): Effect.Effect<void> =>
  Effect.callback((resume) => writeTo(stream, bytes, () => resume(Effect.void)))

/** Writes the text with its invisible characters escaped, even if the text is JSON. */
const write = (stream: StandardStream, text: string): Effect.Effect<void> => writeBytes(stream, escapeInvisible(text))

/** Prints text for a person. With `--json` it goes to standard error, so that standard output has only the result. */
export const print = (text: string): Effect.Effect<void> =>
  WantsJson.use((wantsJson) => write(wantsJson ? process.stderr : process.stdout, text))

/** Prints a line on standard error, for a command whose standard output has only data. */
export const printNote = (line: string): Effect.Effect<void> => write(process.stderr, linesText([line]))

/** Prints a line of progress at intervals until the scope closes, if a person is watching. */
export const showProgress = (lineOf: () => string): Effect.Effect<unknown, never, Scope.Scope> => {
  const next = Effect.delay(
    Effect.suspend(() => printNote(lineOf())),
    programLimits.transferProgressMs
  )
  return process.stderr.isTTY ? Effect.forkScoped(Effect.forever(next)) : Effect.void
}

/** Returns a function that prints a line of progress, unless it repeats the previous line. */
export const progressPrinter = (): ((line: string) => Effect.Effect<void>) => {
  let printed = ""
  return Effect.fnUntraced(function* (line) {
    if (line !== printed) yield* print(`${line}\n`)
    printed = line
  })
}

export const jsonText = (value: unknown): string => `${JSON.stringify(value, undefined, 2)}\n`

/** Only `report` returns this value, so a command that forgets its `--json` does not compile. */
export type Reported = "reported"

const reporter =
  (jsonOf: (result: unknown) => string) =>
  <A>(result: A, textOf: (result: A) => string, problem?: string): Effect.Effect<Reported, CommandFailed> =>
    WantsJson.use((wantsJson) => write(process.stdout, wantsJson ? jsonOf(result) : textOf(result))).pipe(
      Effect.andThen(problem === undefined ? Effect.succeed("reported" as const) : failed(problem))
    )

/** Prints a command's result as text or as JSON. If there is a `problem`, the command then fails with exit code 1. */
export const report = reporter(jsonText)

/** Like `report`, for the commands whose JSON has always been one line. */
export const reportOnOneLine = reporter((result) => `${JSON.stringify(result)}\n`)

/** Prints a part of the result unchanged. The caller must escape what goes to a terminal. */
export const reportBytes = (bytes: Buffer): Effect.Effect<Reported> =>
  Effect.as(writeBytes(process.stdout, bytes), "reported")

/** Returns the last line of a dry run's text, or nothing for a real run. */
export const dryRunNote = (isDryRun: boolean): string => (isDryRun ? "nothing was changed (--dry-run)\n" : "")

/** Escapes text from stores, databases and other programs, so that it cannot control the terminal. */
export const printable = (text: string): string => escapeInvisible(text.replace(/\p{Cc}+/gu, " "))

/** A longer cell does not widen its column. It is printed in full, and shifts only the rest of its own row. */
const COLUMN_WIDTH_MAX = 64

export type Rows = ReadonlyArray<ReadonlyArray<string | number>>

/** Returns the lines of a table, without newlines: the header, followed by the rows. */
export const textTable = (columns: ReadonlyArray<string>, rows: Rows): Lines => {
  const all = [columns, ...rows.map((row) => row.map(String))]
  const widen = (width: number, { length }: string): number =>
    length > COLUMN_WIDTH_MAX ? width : Math.max(width, length)
  const widths = columns.map((_column, index) => all.reduce((width, row) => widen(width, row[index]!), 0))
  return all.map((row) =>
    row
      .map((cell, index) => cell.padEnd(widths[index]!))
      .join("  ")
      .trimEnd()
  )
}

/** Works like `textTable`, but returns only the line `whenEmpty`, if any, for a table without rows. */
export const tableOr = (whenEmpty: string | undefined, columns: ReadonlyArray<string>, rows: Rows): Lines =>
  rows.length > 0 ? textTable(columns, rows) : whenEmpty === undefined ? [] : [whenEmpty]

export type Lines = ReadonlyArray<string>

/** Joins the paragraphs that are not empty, and escapes every line. */
export const linesText = (...paragraphs: ReadonlyArray<Lines>): string =>
  paragraphs
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.map((line) => `${printable(line)}\n`).join(""))
    .join("\n")

export const listed = (heading: string, items: Lines): Lines =>
  items.length === 0 ? [] : [`${heading}:`, ...items.map((item) => `  ${item}`)]
