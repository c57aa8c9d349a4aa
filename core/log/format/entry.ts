/**
 * Encodes and decodes one commit log entry [pure]. An entry is a list of effects with a version and a checksum.
 *
 * Invariant: `decodeEntry(encodeEntry(effects))` equals `effects`. Bytes that are truncated, damaged or from a newer
 * version throw EntryError and never produce a partial list.
 *
 *     entry  version u8 = 1 · [topic id (16 bytes)] · [name: string] · [effect: number u8, fields]
 *            · crc u32 (big-endian, CRC-32C of all preceding bytes)
 *
 * `[x]` is a count followed by that many x. Numbers without a size are varints (entry-bytes.ts). A string is its length
 * in bytes, followed by UTF-8. Effects refer to topic ids, and to the names of bucket sets and buckets, by their index
 * in the first two lists. The declaration of each effect gives its number and its fields.
 *
 * An unknown version or number stops an agent permanently. A new kind is therefore written only once its format level
 * is reached (format-level.ts).
 */
import { uniqueMap } from "../features/registry.ts"
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { portLimits } from "#core/ports/limits.ts"
import { EFFECT_KINDS, type LogEffect } from "./effect.ts"
import { CRC_BYTES, type EntryReader, EntryWriter, openSealed, seal } from "./entry-bytes.ts"

const ENTRY_VERSION = 1

const KIND_BY_NUMBER = uniqueMap(
  "effect number",
  Object.values(EFFECT_KINDS).map((kind) => [kind.number, kind])
)

/** Encodes an entry and asserts that it is at most portLimits.entryBytesMax. The caller owns the buffer. */
export const encodeEntry = (effects: ReadonlyArray<LogEffect>): Buffer => {
  const body = new EntryWriter()
  const topicIds = new Map<string, number>()
  const names = new Map<string, number>()
  body.varint(effects.length)
  for (const effect of effects) {
    const { number, fields } = EFFECT_KINDS[effect.kind]
    body.u8(number)
    fields.write(body, effect, topicIds, names)
  }
  const head = new EntryWriter()
  head.u8(ENTRY_VERSION)
  head.varint(topicIds.size)
  for (const topicId of topicIds.keys()) head.uuid(topicId)
  head.varint(names.size)
  for (const name of names.keys()) head.string(name)
  const headBytes = head.written()
  const bodyBytes = body.written()
  const entry = Buffer.allocUnsafeSlow(headBytes.length + bodyBytes.length + CRC_BYTES)
  assert(
    entry.length <= portLimits.entryBytesMax,
    `an entry must be at most ${portLimits.entryBytesMax} bytes, got ${entry.length}`
  )
  headBytes.copy(entry, 0)
  bodyBytes.copy(entry, headBytes.length)
  seal(entry)
  return entry
}

/** Throws EntryError unless the bytes are exactly one valid entry. */
export const decodeEntry = (bytes: Uint8Array): ReadonlyArray<LogEffect> => {
  const reader = openSealed(bytes, "log entry", [ENTRY_VERSION])
  const topicIds = reader.list("topic ids", 16, () => reader.uuid("topic id"))
  const names = reader.list("names", 1, () => reader.string("name"))
  const effects = reader.list("effects", 1, () => readEffect(reader, topicIds, names))
  reader.finish()
  return effects
}

const readEffect = (reader: EntryReader, topicIds: ReadonlyArray<Uuid>, names: ReadonlyArray<string>): LogEffect => {
  const id = reader.u8("effect kind")
  const { kind, fields } = KIND_BY_NUMBER.get(id) ?? reader.fail(`effect kind ${id} is unknown to this release`)
  // A codec returns a new object, so the kind can be set without a copy.
  const effect: { kind?: string } = fields.read(reader, topicIds, names)
  effect.kind = kind
  return effect as LogEffect
}
