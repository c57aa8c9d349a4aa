/**
 * Makes text that a user chose safe to repeat in metrics, status, logs and reports [pure].
 *
 * A client can send 32 KB as a group name or client id, and any character in it. `truncate` limits the size, and `escapeInvisible`
 * neutralizes the characters. Both are applied where text leaves the process (metric labels, log lines, agent reports, HTTP responses
 * and command output), so a new metric or log event is safe by default.
 *
 *     truncate(`app-${"x".repeat(32_000)}`)   // app-xxxxxxxx~1f0c5d8e9a7b…
 */
import { hash } from "node:crypto"
import { limits } from "../limits.ts"

const DIGEST_CHARACTERS = 12
const SUFFIX_BYTES = Buffer.byteLength("~…") + DIGEST_CHARACTERS
/** One UTF-16 code unit takes at most this many bytes in UTF-8. */
const CODE_UNIT_BYTES_MAX = 3

/**
 * Returns at most `bytesMax` bytes of UTF-8. A longer text ends with a digest of the whole text, so different names stay different.
 * The result is a copy, so it does not keep the long text in memory. Truncating it again does not change it.
 */
export const truncate = (text: string, bytesMax: number = limits.shownNameBytesMax): string => {
  if (text.length * CODE_UNIT_BYTES_MAX <= bytesMax || Buffer.byteLength(text) <= bytesMax) return text
  const prefix = Buffer.alloc(bytesMax - SUFFIX_BYTES)
  // `write` never writes a partial character.
  const prefixBytes = prefix.write(text)
  return `${prefix.toString("utf8", 0, prefixBytes)}~${hash("sha256", text).slice(0, DIGEST_CHARACTERS)}…`
}

/** A replacer for `JSON.stringify` that truncates every string to the size of a long message. */
export const truncateStrings = (_key: string, value: unknown): unknown =>
  typeof value === "string" ? truncate(value, limits.shownMessageBytesMax) : value

/** Control and format characters and line separators, except the ASCII control characters that `JSON.stringify` escapes. */
// oxlint-disable-next-line no-control-regex
const INVISIBLE = /[^\P{C}\u0000-\u001f]|[\u2028\u2029]/gu

/**
 * Escapes invisible characters as `\uXXXX`, for example U+009B (which starts a terminal command) and U+202E (which
 * reverses text). `JSON.stringify` does not escape them. If the text is JSON, the result parses to the same value.
 */
export const escapeInvisible = (text: string): string =>
  text.replace(INVISIBLE, (character) => character.split("").map(escapeCodeUnit).join(""))

/**
 * Works like `escapeInvisible` for text that is not JSON, so it escapes the ASCII control characters too. A backslash that
 * looks like the start of an escape is escaped as well, so that different names stay different.
 */
export const escapeControls = (text: string): string =>
  escapeInvisible(text.replace(/\p{Cc}|\\(?=u[0-9a-f]{4})/gu, escapeCodeUnit))

const escapeCodeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`
