/**
 * Codecs for the fields of log entries, commands and results [pure]. Each one defines both how a field is written and
 * how it is read.
 *
 * Field names are used only in error messages. The order of a record's fields determines the stored byte order, so it
 * must never change.
 */
import { assert } from "#core/model/assert.ts"
import { type Uuid } from "#core/model/uuid.ts"
import { type EntryReader, type EntryWriter } from "./entry-bytes.ts"

/**
 * Maps the strings of an entry to the numbers by which fields refer to them. A string gets its number when it is first
 * written.
 */
export type Dictionary = Map<string, number>

export interface Field<Value> {
  readonly write: (writer: EntryWriter, value: Value, topicIds: Dictionary) => void
  readonly read: (reader: EntryReader, topicIds: ReadonlyArray<Uuid>) => Value
}

/** The type of the values that a codec writes and reads. */
export type ValueOf<Codec> = Codec extends Field<infer Value> ? Readonly<Value> : never

export const number = (name: string): Field<number> => ({
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(name)
})

/** A number that is at least -1. */
export const numberOrNone = (name: string): Field<number> => ({
  write: (writer, value) => writer.varint(value + 1),
  read: (reader) => reader.varint(name) - 1
})

export const signed = (name: string): Field<number> => ({
  write: (writer, value) => writer.signed(value),
  read: (reader) => reader.signed(name)
})

export const uint32 = (name: string): Field<number> => ({
  write: (writer, value) => writer.u32(value),
  read: (reader) => reader.u32(name)
})

export const flag = (name: string): Field<boolean> => ({
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read: (reader) => reader.isSet(name)
})

export const text = (name: string): Field<string> => ({
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string(name)
})

export const uuid = (name: string): Field<Uuid> => ({
  write: (writer, value) => writer.uuid(value),
  read: (reader) => reader.uuid(name)
})

/** A length, followed by that many bytes. */
export const byteArray = (name: string): Field<Uint8Array> => ({
  write: (writer, value) => writer.bytesOf(value),
  read: (reader) => reader.bytesOf(name)
})

/** One of the given words, stored as its index. An index must never be reused. */
export const oneOf = <const Word extends string>(name: string, words: ReadonlyArray<Word>): Field<Word> => ({
  write: (writer, value) => {
    const id = words.indexOf(value)
    assert(id >= 0, `${value} is not one of ${words.join(", ")}`)
    writer.u8(id)
  },
  read: (reader) => {
    const id = reader.u8(name)
    return words[id] ?? reader.fail(`${name} ${id} is unknown to this release`)
  }
})

/** A u8 that is 0 for undefined, or 1 followed by the value. */
export const optional = <Value>(name: string, field: Field<Value>): Field<Value | undefined> => ({
  write: (writer, value, topicIds) => {
    writer.u8(value === undefined ? 0 : 1)
    if (value !== undefined) field.write(writer, value, topicIds)
  },
  read: (reader, topicIds) => (reader.isSet(name) ? field.read(reader, topicIds) : undefined)
})

export const optionalText = (name: string): Field<string | undefined> => optional(name, text(name))

export const pair = <Key, Value>(key: Field<Key>, value: Field<Value>): Field<readonly [Key, Value]> => ({
  write: (writer, both, topicIds) => {
    key.write(writer, both[0], topicIds)
    value.write(writer, both[1], topicIds)
  },
  read: (reader, topicIds) => [key.read(reader, topicIds), value.read(reader, topicIds)]
})

/** A topic id, stored as its index in the entry's list of topic ids. */
export const topic = (name: string): Field<Uuid> => ({
  write: (writer, value, topicIds) => writer.varint(indexIn(topicIds, value)),
  read: (reader, topicIds) => readRef(reader, topicIds, name)
})

/** `bytesMin` is the minimum size of an element. It lets the reader reject a corrupt count before allocating memory. */
export const list = <Value>(name: string, bytesMin: number, element: Field<Value>): Field<ReadonlyArray<Value>> => ({
  write: (writer, values, topicIds) => {
    writer.varint(values.length)
    for (const value of values) element.write(writer, value, topicIds)
  },
  read: (reader, topicIds) => reader.list(name, bytesMin, () => element.read(reader, topicIds))
})

export const record = <Value extends object>(fields: {
  readonly [Name in keyof Value]: Field<Value[Name]>
}): Field<Value> => {
  const entries = Object.entries(fields) as Array<[keyof Value, Field<unknown>]>
  return {
    write: (writer, value, topicIds) => {
      for (const [name, field] of entries) field.write(writer, value[name], topicIds)
    },
    read: (reader, topicIds) => {
      const value: Partial<Record<keyof Value, unknown>> = {}
      for (const [name, field] of entries) value[name] = field.read(reader, topicIds)
      return value as Value
    }
  }
}

export const indexIn = (dictionary: Dictionary, word: string): number => dictionary.getOrInsert(word, dictionary.size)

export const readRef = (reader: EntryReader, words: ReadonlyArray<string>, name: string): string => {
  const index = reader.varint(name)
  return words[index] ?? reader.fail(`${name} refers to word ${index} of ${words.length}`)
}

/** Turns the codec of a small value into the `write` and `read` of a checkpoint's fixed section, which may yield. */
export const inOneSlice = <Value>(field: Field<Value>) => ({
  *write(writer: EntryWriter, value: Value): Generator<void, void> {
    field.write(writer, value, new Map())
  },
  *read(reader: EntryReader): Generator<void, Value> {
    return field.read(reader, [])
  }
})
