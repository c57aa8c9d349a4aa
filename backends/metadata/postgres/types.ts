/**
 * Parses column values from PostgreSQL's text format [pure].
 *
 * Every integer is checked to fit exactly into a double, and the dashes are removed from UUIDs. Parameters need no
 * conversion, because every placeholder has a cast in the SQL.
 */
import pg from "pg"
import { assert } from "#core/model/assert.ts"

/** Returns the parser for a column, given the OID of its type. */
export const parserOf = (typeId: number): ((text: string) => unknown) => PARSERS[typeId] ?? asText

const OID = pg.types.builtins

const asText = (text: string): string => text

const wholeNumber = (text: string): number => {
  const value = Number(text)
  assert(Number.isSafeInteger(value), `the database returned ${text.slice(0, 40)}, which is not a safe integer`)
  return value
}

/**
 * Parses BYTEA in the hex format (`\x…`), or in the escape format that a session may be set to. In the escape format, a
 * byte is a plain character, a `\` with three octal digits, or `\\`.
 */
const bytes = (text: string): Buffer =>
  text.startsWith("\\x")
    ? Buffer.from(text.slice(2), "hex")
    : Buffer.from(
        text.replaceAll(/\\(\\|[0-7]{3})/g, (_, code: string) =>
          code === "\\" ? code : String.fromCharCode(Number.parseInt(code, 8))
        ),
        "latin1"
      )

const PARSERS: Readonly<Record<number, (text: string) => unknown>> = {
  [OID.BOOL]: (text) => text === "t",
  [OID.BYTEA]: bytes,
  [OID.INT8]: wholeNumber,
  [OID.INT2]: wholeNumber,
  [OID.INT4]: wholeNumber,
  [OID.FLOAT8]: Number,
  // `sum()` over integers returns NUMERIC.
  [OID.NUMERIC]: wholeNumber,
  [OID.UUID]: (text) => text.replaceAll("-", "")
}
