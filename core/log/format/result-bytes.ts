/**
 * Codecs for the results of commands [pure]. The surrounding frame is in command-bytes.ts.
 *
 * The reader has the command, so anything that can be derived from the command is left out.
 */
import { EntryError, type EntryReader, type EntryWriter } from "./entry-bytes.ts"
import { type Field, oneOf, record } from "./field.ts"

/** Both directions throw EntryError if the result does not match its command. */
export interface ResultCodec<Command, Result> {
  readonly write: (writer: EntryWriter, result: Result, command: Command) => void
  readonly read: (reader: EntryReader, command: Command) => Result
}

/** `mismatchOf` describes why the result is impossible for the command, or returns undefined if it is possible. */
export const resultCodec = <Command, Result>(
  field: Field<Result>,
  mismatchOf?: (command: Command, result: Result) => string | undefined
): ResultCodec<Command, Result> => ({
  write: (writer, result, command) => {
    const mismatch = mismatchOf?.(command, result)
    if (mismatch !== undefined) throw new EntryError(mismatch, 0, "command result")
    field.write(writer, result, new Map())
  },
  read: (reader, command) => {
    const result = field.read(reader, [])
    const mismatch = mismatchOf?.(command, result)
    return mismatch === undefined ? result : reader.fail(mismatch)
  }
})

/** A result that is one word. */
export interface Verdict<Word extends string> {
  readonly result: Word
}

/** The word is sent as its index, so a new word must be added at the end. */
export const verdict = <Word extends string>(...words: ReadonlyArray<Word>): ResultCodec<unknown, Verdict<Word>> =>
  resultCodec(record({ result: oneOf("result", words) }))
