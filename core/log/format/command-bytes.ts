/**
 * Encodes the commands and results that agents send to each other [pure].
 *
 * Invariant: a decoded command passes `assertCommand`, and a decoded result matches its command. Bytes that are
 * truncated, damaged, invalid or from a newer version throw EntryError and never produce a partial value.
 *
 *     command  version u8 = 1 · number u8 · fields · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *     result   version u8 = 1 · number u8 of the command without its extension · fields · crc u32
 *
 * These bytes are not stored, but agents of different versions communicate during an upgrade, so they must not change.
 * The declaration of each command gives its number and its fields.
 */
import { type Wire } from "../features/feature.ts"
import { collectKinds, uniqueMap } from "../features/registry.ts"
import { assert, AssertionFailed } from "#core/model/assert.ts"
import { portLimits } from "#core/ports/limits.ts"
import { assertCommand, type ResultOf, type SentCommand } from "./command.ts"
import { type ByteSubject, EntryError, type EntryReader, EntryWriter, openSealed } from "./entry-bytes.ts"
import { type Field } from "./field.ts"

const VERSION = 1

interface SentKind extends Omit<Wire<SentCommand, ResultOf<SentCommand>>, "extension"> {
  readonly kind: SentCommand["kind"]
  readonly extension?: { readonly number: number; readonly name: string; readonly field: Field<unknown> }
}

/** A command's fields by name. */
type Fields = Record<string, unknown>

const KINDS = collectKinds<SentCommand["kind"], SentKind>("commands")

const KIND_BY_NUMBER = uniqueMap(
  "command number",
  Object.values(KINDS).flatMap((kind) =>
    [kind.number, kind.extension?.number].filter((id) => id !== undefined).map((id) => [id, kind] as const)
  )
)

/**
 * Asserts that the command is valid, and encodes it into at most portLimits.entryBytesMax bytes. The caller owns the
 * buffer.
 */
export const encodeCommand = (command: SentCommand): Buffer => {
  assertCommand(command)
  const { number, fields, extension } = KINDS[command.kind]
  const added = extension && (command as object as Fields)[extension.name]
  const writer = startMessage(added === undefined ? number : extension!.number)
  fields.write(writer, command, new Map())
  if (added !== undefined) extension!.field.write(writer, added, new Map())
  return finishMessage(writer)
}

/** Throws EntryError unless the bytes are exactly one valid command. */
export const decodeCommand = (bytes: Uint8Array): SentCommand => {
  const reader = openMessage(bytes, "command")
  const command = readCommand(reader, reader.u8("kind"))
  reader.finish()
  try {
    assertCommand(command)
  } catch (error) {
    if (error instanceof AssertionFailed) reader.fail(error.message)
    throw error
  }
  return command
}

const readCommand = (reader: EntryReader, id: number): SentCommand => {
  const { kind, fields, extension } = KIND_BY_NUMBER.get(id) ?? reader.fail(`kind ${id} is unknown to this release`)
  // A codec returns a new object, so it can be completed without a copy.
  const command: Fields = fields.read(reader, [])
  command["kind"] = kind
  if (id === extension?.number) command[extension.name] = extension.field.read(reader, [])
  return command as object as SentCommand
}

/**
 * Throws EntryError if the result does not match the command, for example because two different commands used the same
 * segment id.
 */
export const encodeResult = (command: SentCommand, result: ResultOf<SentCommand>): Buffer => {
  const writer = startMessage(KINDS[command.kind].number)
  KINDS[command.kind].result.write(writer, result, command)
  return finishMessage(writer)
}

/** Throws EntryError unless the bytes are exactly one result that matches the command. */
export const decodeResult = <C extends SentCommand>(command: C, bytes: Uint8Array): ResultOf<C> => {
  const reader = openMessage(bytes, "command result")
  const kind = reader.u8("kind")
  if (kind !== KINDS[command.kind].number) reader.fail(`kind ${kind} is not the result of ${command.kind}`)
  const result = KINDS[command.kind].result.read(reader, command) as ResultOf<C>
  reader.finish()
  return result
}

const startMessage = (id: number): EntryWriter => {
  const writer = new EntryWriter()
  writer.u8(VERSION)
  writer.u8(id)
  return writer
}

const finishMessage = (writer: EntryWriter): Buffer => {
  const bytes = writer.sealed()
  assert(bytes.length <= portLimits.entryBytesMax, `at most ${portLimits.entryBytesMax} bytes, got ${bytes.length}`)
  return bytes
}

const openMessage = (bytes: Uint8Array, subject: ByteSubject): EntryReader => {
  if (bytes.length > portLimits.entryBytesMax) throw new EntryError(`${bytes.length} bytes are too many`, 0, subject)
  return openSealed(bytes, subject, [VERSION])
}
