/**
 * The failure of a command: a one-line message and an exit code. The code is 2 if the caller can fix the problem
 * (flags, files, ports), and 1 otherwise.
 */
import { Schema } from "effect"
import { causeText } from "#core/model/text/cause-text.ts"
import { type MetadataError } from "#core/ports/metadata-store.ts"

export class CommandFailed extends Schema.TaggedError<CommandFailed>()("CommandFailed", {
  message: Schema.String,
  exitCode: Schema.Literals([1, 2])
}) {}

/** The caller has to change something. The exit code is 2. */
export const invalid = (message: string): CommandFailed => new CommandFailed({ message, exitCode: 2 })

/** The request was valid, but it failed. The exit code is 1. */
export const failed = (message: string): CommandFailed => new CommandFailed({ message, exitCode: 1 })

/** Converts the error into a message for the user. The cause of a configuration error names the field and the fix. */
export const explainMetadata = (error: MetadataError): CommandFailed => {
  const text = `the metadata database: ${causeText(error.cause)}`
  if (error.reason === "Misconfigured") return invalid(text)
  return failed(error.reason === "Corrupt" ? text : error.message)
}
