/** The forms in which `meridian topic consume` prints a record, and in which `produce` reads it back [pure]. */
import { isUtf8 } from "node:buffer"
import { Result, Schema } from "effect"
import { parseJson } from "#core/model/json.ts"
import { type OrProblem } from "#core/model/problem.ts"
import { plural } from "#core/model/text/formatting.ts"
import { escapeControls, escapeInvisible } from "#core/model/text/user-text.ts"
import { type NewRecord } from "#core/records/build-batch.ts"
import { type RecordCursor } from "#core/records/record-cursor.ts"
import type { ConsumeFlags } from "../flags.ts"
import { hasByte, type LineBuffer } from "./line-buffer.ts"

/** Appends a record's output to `lines`. */
export type Format = (record: RecordCursor, partition: number, lines: LineBuffer) => void

export const [LF, CR] = [0x0a, 0x0d]
export const BYTE_ORDER_MARK = "efbbbf"

const NEWLINE = Buffer.from("\n")

/** A terminal gets escaped text, and anything else gets the exact bytes of the key and the value. */
export const textFormat = ({ keySeparator, verbose }: ConsumeFlags, isTerminal: boolean): Format => {
  const show = (lines: LineBuffer, bytes: Buffer, start: number, end: number): void =>
    isTerminal ? lines.addText(escaped(bytes.subarray(start, end))) : lines.add(bytes, start, end)
  const separator = separatorOf(keySeparator)
  return (record, partition, lines) => {
    if (verbose) lines.addText(headingOf(record, partition))
    if (separator !== undefined) {
      show(lines, record.bytes, record.keyStart, record.keyEnd)
      lines.add(separator)
    }
    show(lines, record.bytes, record.valueStart, record.valueEnd)
    lines.add(NEWLINE)
  }
}

/**
 * Returns why `produce` would read another key or value from the record's line, if it would. A CR within a line is not
 * such a reason, because `produce` refuses it.
 */
export const lineProblemOf = (
  record: RecordCursor,
  separator: Buffer | undefined,
  isFirstLine: boolean
): string | undefined => {
  const { bytes, keyStart, keyEnd, valueStart, valueEnd } = record
  if (valueStart < 0) return "is a tombstone"
  if (hasByte(bytes, valueStart, valueEnd, LF) || (valueEnd > valueStart && bytes[valueEnd - 1] === CR))
    return "has a line break in its value"
  if (isFirstLine && (separator ? record.key() : record.value())?.toString("hex", 0, 3) === BYTE_ORDER_MARK)
    return "starts with a byte order mark"
  if (separator === undefined) return valueStart === valueEnd ? "has an empty value" : undefined
  if (keyStart < 0) return "has no key"
  if (hasByte(bytes, keyStart, keyEnd, LF)) return "has a line break in its key"
  if (!hasByte(bytes, keyStart, keyEnd, separator[0]!)) return undefined
  // The end of the key and the start of a longer separator can also form the separator, as "a:" and "::" do.
  const isSplitEarly = Buffer.concat([record.key()!, separator]).indexOf(separator) < keyEnd - keyStart
  return isSplitEarly ? "has the separator in its key" : undefined
}

/** A tab is hard to type in a shell, so `\t` stands for it. */
export const separatorOf = (written: string | undefined): Buffer | undefined =>
  written === undefined ? undefined : Buffer.from(written.replaceAll("\\t", "\t"))

const escaped = (bytes: Buffer): string =>
  isUtf8(bytes)
    ? escapeControls(bytes.toString())
    : bytes.toString("latin1").replace(/[^ -~]|\\/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`)

const headingOf = (record: RecordCursor, partition: number): string => {
  const [key, value] = [record.key(), record.value()]
  const facts = [
    `partition ${partition}`,
    `offset ${record.offset}`,
    (record.timestamp >= 0 && new Date(record.timestamp).toJSON()) || `timestamp ${record.exactTimestamp()}`,
    key === null ? "no key" : `key ${escaped(key)}`,
    ...record
      .headers()
      .map((header) => `header ${escapeControls(header.key)}${header.value ? `=${escaped(header.value)}` : ""}`),
    value === null ? "no value (tombstone)" : plural(value.length, "byte")
  ]
  return `# ${facts.join(", ")}\n`
}

/** Bytes that are not UTF-8 are in a field whose name ends with `Base64`. */
const fieldOf = (name: "key" | "value", bytes: Buffer | null): string =>
  bytes === null || isUtf8(bytes)
    ? `"${name}":${JSON.stringify(bytes?.toString() ?? null)}`
    : `"${name}Base64":"${bytes.toString("base64")}"`

export const jsonFormat =
  (topic: string): Format =>
  (record, partition, lines) => {
    const place = `"topic":${JSON.stringify(topic)},"partition":${partition},"offset":${record.offset}`
    const headers = record
      .headers()
      .map(({ key, value }) => `{"key":${JSON.stringify(key)},${fieldOf("value", value)}}`)
    const content = `${fieldOf("key", record.key())},${fieldOf("value", record.value())},"headers":[${headers.join(",")}]`
    lines.addText(escapeInvisible(`{${place},"timestamp":${record.exactTimestamp()},${content}}\n`))
  }

export type InputRecord = NewRecord & { readonly partition?: number | undefined }

export const parseTextLine = (line: Buffer, separator: Buffer | undefined): OrProblem<InputRecord> => {
  if (separator === undefined) return { key: null, value: line }
  const at = line.indexOf(separator)
  return at < 0
    ? "it has no --key-separator"
    : { key: line.subarray(0, at), value: line.subarray(at + separator.length) }
}

/** UTF-8 cannot encode half of a surrogate pair, so the record would silently get another character. */
const Unicode = Schema.String.check(
  Schema.makeFilter((text) => text.isWellFormed() || "it has half of a surrogate pair")
)
const Text = Schema.optionalKey(Schema.NullOr(Unicode))
const Base64 = Schema.optionalKey(Schema.String.check(Schema.isBase64()))
const Value = { value: Text, valueBase64: Base64 }

/** Unknown fields are errors, so that an application's own JSON is not mistaken for a record without a value. */
const decodeRecord = Schema.decodeUnknownResult(
  Schema.Struct({
    topic: Text,
    offset: Schema.optionalKey(Schema.Int),
    partition: Schema.optionalKey(Schema.Natural),
    timestamp: Schema.optionalKey(Schema.Int.check(Schema.isBetween({ minimum: -1, maximum: 2 ** 51 }))),
    key: Text,
    keyBase64: Base64,
    ...Value,
    headers: Schema.optionalKey(Schema.Array(Schema.Struct({ key: Unicode, ...Value })))
  }),
  { onExcessProperty: "error" }
)

const JSON_FORM =
  'write one object on each line, such as {"key":"a","value":"b"}, or omit --format to write each line as a value'

/** Returns undefined for a blank line. */
export const parseJsonLine = (line: Buffer): OrProblem<InputRecord | undefined> => {
  if (!isUtf8(line)) return "it is not UTF-8"
  const text = line.toString().trim()
  if (text === "") return undefined
  const json = parseJson(text)
  if (json === undefined) return `it is not JSON: ${JSON_FORM}`
  const decoded = decodeRecord(json)
  if (Result.isFailure(decoded)) return `${decoded.failure.message.replace(/\s+/g, " ")}: ${JSON_FORM}`
  const { key, keyBase64, value, valueBase64, headers = [], partition, offset, timestamp } = decoded.success
  if ((value === undefined) === (valueBase64 === undefined))
    return 'it needs either "value" or "valueBase64"; a tombstone has "value":null'
  if (key !== undefined && keyBase64 !== undefined) return 'it has both "key" and "keyBase64"'
  // Retention would soon delete a record of 1970. A line with an offset is a copy of a record, and must stay exact.
  if (offset === undefined && timestamp !== undefined && isInSeconds(timestamp))
    return `its timestamp ${timestamp} is in 1970: write milliseconds, not seconds`
  return {
    key: bytesOf(key, keyBase64),
    value: bytesOf(value, valueBase64),
    headers: headers.map((header) => ({ key: header.key, value: bytesOf(header.value, header.valueBase64) })),
    partition,
    ...(timestamp === undefined ? {} : { timestampMs: timestamp })
  }
}

/** As seconds, the numbers of ten digits are the years 2001 to 2286. */
const isInSeconds = (timestamp: number): boolean => timestamp >= 1e9 && timestamp < 1e10

const bytesOf = (text: string | null | undefined, base64: string | undefined): Buffer | null => {
  if (base64 !== undefined) return Buffer.from(base64, "base64")
  return typeof text === "string" ? Buffer.from(text) : null
}
