/** What the features use to declare their kinds of commands and effects, and the results of commands [pure]. */
import { EntryError, type EntryReader, type EntryWriter } from "./entry-bytes.ts"
import { type Field, oneOf, record, type ValueOf } from "./field.ts"

/** A command or an effect of this kind, with the fields of the codec. */
export type Tagged<Kind, Codec> = { readonly kind: Kind } & ValueOf<Codec>

/** All commands or effects of a table that has a codec for each kind. */
export type AllTagged<Codecs> = { [Kind in keyof Codecs]: Tagged<Kind, Codecs[Kind]> }[keyof Codecs]

/**
 * The codec of a command's result. The surrounding frame is in command-bytes.ts.
 *
 * The reader has the command, so anything that can be derived from the command is left out.
 *
 * Both directions throw EntryError if the result does not match its command.
 */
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
