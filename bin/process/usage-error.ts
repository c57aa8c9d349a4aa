/** Describes mistakes in the command line, each in one line [pure]. */
import { type CliError } from "effect/cli"

/** An unknown command is reported alone, because the parser then takes even valid flags for unknown ones. */
export const mistakesText = (errors: ReadonlyArray<CliError.NonShowHelpErrors>): string => {
  const unknownCommand = errors.find(({ _tag }) => _tag === "UnknownSubcommand")
  return unknownCommand === undefined ? errors.map(mistakeText).join("; ") : mistakeText(unknownCommand)
}

const mistakeText = (error: CliError.NonShowHelpErrors): string => {
  if (error._tag === "UnrecognizedOption") return unknownText("flag", error.option, error.suggestions)
  if (error._tag === "UnknownSubcommand") return unknownText("command", error.subcommand, error.suggestions)
  return error.message.trim().replace(/\s*\n\s*/g, " ")
}

const unknownText = (kind: string, written: string, suggestions: ReadonlyArray<string>): string => {
  const names = suggestions.map((name) => JSON.stringify(name)).join(" or ")
  return `Unknown ${kind} ${JSON.stringify(written)}${names === "" ? "" : `. Did you mean ${names}?`}`
}

/**
 * Returns an error message if a word before `--` starts with a single dash. The parser would read `-dash` as
 * `-d -a -s -h`, print the help and report success.
 */
export const singleDashProblem = (args: ReadonlyArray<string>): string | undefined => {
  const beforeOperands = args.includes("--") ? args.slice(0, args.indexOf("--")) : args
  const word = beforeOperands.find((arg) => /^-[^-]./.test(arg) && Number.isNaN(Number(arg)))
  if (word === undefined) return undefined
  return (
    `Unknown flag ${JSON.stringify(word)}. Flags start with two dashes. ` +
    `If it is an argument, write it last, after "--". If it is the value of a flag, write --FLAG=${word}`
  )
}
