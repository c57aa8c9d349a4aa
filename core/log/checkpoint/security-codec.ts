/**
 * Encodes the credentials and ACLs in a checkpoint [pure]. Credentials come first. Each table is a row count followed
 * by the key and value of each row, in the order of the log state.
 */
import { SECURITY_TABLES } from "../format/command.ts"
import { type EntryReader, type EntryWriter } from "../format/entry-bytes.ts"
import { bySecurityTable, type BySecurityTable } from "../features/security/security-tables.ts"

export type SecurityImage = BySecurityTable<ReadonlyMap<string, string>>

export const NO_SECURITY_ROWS: SecurityImage = bySecurityTable(() => new Map())

/** The number of rows that are processed between yields. This takes a few milliseconds. */
const SLICE_ROWS = 4_096

export const writeSecurityTables = function* (writer: EntryWriter, image: SecurityImage): Generator<void, void> {
  let written = 0
  for (const table of SECURITY_TABLES) {
    writer.varint(image[table].size)
    for (const [key, value] of image[table]) {
      writer.string(key)
      writer.string(value)
      if (++written % SLICE_ROWS === 0) yield
    }
  }
}

export const readSecurityTables = function* (reader: EntryReader): Generator<void, SecurityImage> {
  const image = bySecurityTable(() => new Map<string, string>())
  for (const table of SECURITY_TABLES) {
    for (let left = reader.count(table, 2); left > 0; left -= 1) {
      const key = reader.string("row's key")
      if (image[table].has(key)) reader.fail(`a key of the ${table} occurs twice`)
      image[table].set(key, reader.string("row's value"))
      if (left % SLICE_ROWS === 0) yield
    }
  }
  return image
}
