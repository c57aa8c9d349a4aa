/**
 * Generates the decoder for one message in one version [pure].
 *
 * The decoder is a single straight-line function without version branches. Adjacent fixed-size fields share one length
 * check, arrays are loops, and tagged fields are a switch. A message's objects have the same keys in the same order in
 * all versions.
 *
 * Invariant: for any input, the decoder returns a value or throws ProtocolError. It reads nothing outside [offset,
 * end), and it allocates only in proportion to the input. It checks a count against the remaining bytes and the limits
 * before it creates the array, and arrays grow as their elements are read.
 *
 * A *sliced* decoder is for responses that grow with the other cluster. It is a generator that pauses regularly, and its
 * caller can drop elements as they are read. Only the elements that it keeps count towards the limit.
 */
import { assert } from "#core/model/assert.ts"
import { int64Of } from "#core/model/int64.ts"
import {
  CodeText,
  defaultExpression,
  fieldsOf,
  fixedBytes,
  isNullable,
  leastBytes,
  messageName,
  type MessageVersion,
  type NamedField,
  pathOf,
  quote
} from "./code-text.ts"
import { protocolLimits } from "./limits.ts"
import { ProtocolError, type ProtocolErrorReason } from "./protocol-error.ts"
import { type Field, type Fields } from "./schema.ts"

/**
 * Decodes the bytes from `offset` to `end`. Buffers in the result are views of `bytes`. Trailing bytes are an error
 * only in a response. Kafka ignores them in requests, and librdkafka (2.8 and later) sends some when it requests all
 * topics. Only a sliced decoder takes `keeps`.
 */
export type Decoder = (bytes: Buffer, offset: number, end: number, keeps?: ElementFilters) => unknown

/** Decides which elements of an array of structs are kept. A key is a path such as `topics[].partitions[]`. */
export type ElementFilters = Readonly<Record<string, (element: never) => boolean>>

type Target = MessageVersion & { readonly isSliced?: boolean }

const STRING_BYTES_MAX = 32_767
/**
 * A string up to this size fits into a response even if each of its bytes becomes a three-byte replacement character.
 */
const STRING_BYTES_SAFE = Math.floor(STRING_BYTES_MAX / 3)
const EMPTY = Buffer.alloc(0)

const NOTHING_LEFT = `if (o !== end) fail("trailing-bytes", "", o, (end - o) + " bytes are left over")`

export const compileDecoder = (at: Target): Decoder => {
  const text = new CodeText()
  const value = emitFields(text, at, at.message.fields, "")
  const name = `decode${messageName(at.message)}V${at.version}`
  const code = [
    `"use strict"`,
    `const { fail, short, overrun, tooMany, textLength, uvarint, skipTags, cursor, int64Of, EMPTY } = helpers`,
    at.isSliced ? `return function* ${name}(b, o, end, keeps) { let read = 0` : `return function ${name}(b, o, end) {`,
    `let n = 0, budget = ${protocolLimits.messageElementsMax}`,
    ...text.lines,
    ...(at.message.direction === "response" ? [NOTHING_LEFT] : []),
    `return ${value}`,
    `}`
  ].join("\n")
  // oxlint-disable-next-line typescript/no-implied-eval -- code made of our own tables alone: docs/internals/decisions/0001
  return new Function("helpers", code)(makeHelpers(at)) as Decoder
}

/** Emits code that reads the fields of one struct. Returns the object literal that holds them. */
const emitFields = (text: CodeText, at: MessageVersion, fields: Fields, path: string): string => {
  const { plain, tagged } = fieldsOf(at, fields)
  const variables = new Map<string, string>()
  let fixedFields: Array<NamedField> = []
  for (const named of plain) {
    if (fixedBytes(named[1]) === undefined) {
      emitFixedFields(text, fixedFields, path, variables)
      fixedFields = []
      variables.set(named[0], emitVariable(text, at, named[1], pathOf(path, named[0])))
    } else fixedFields.push(named)
  }
  emitFixedFields(text, fixedFields, path, variables)
  if (at.isFlexible) emitTags(text, at, tagged, path, variables)
  const parts = Object.entries(fields).map(
    ([name, field]) => `${name}: ${variables.get(name) ?? defaultExpression(field)}`
  )
  return `{ ${parts.join(", ")} }`
}

/** Emits code for adjacent fixed-size fields: one length check, reads at constant offsets, and one advance. */
const emitFixedFields = (
  text: CodeText,
  fixedFields: ReadonlyArray<NamedField>,
  path: string,
  variables: Map<string, string>
): void => {
  if (fixedFields.length === 0) return
  const widths = fixedFields.map(([name, field]) => [pathOf(path, name), fixedBytes(field)!] as const)
  const total = widths.reduce((sum, [, bytes]) => sum + bytes, 0)
  text.add(`if (end - o < ${total}) short(o, end, ${JSON.stringify(widths)})`)
  let distance = 0
  for (const [name, field] of fixedFields) {
    const variable = text.name("f")
    variables.set(name, variable)
    text.add(`const ${variable} = ${fixedRead(field, distance)}`)
    distance += fixedBytes(field)!
  }
  text.add(`o += ${total}`)
}

const byteAt = (distance: number): string => (distance === 0 ? "b[o]" : `b[o + ${distance}]`)
const int32At = (distance: number): string =>
  `${byteAt(distance)} << 24 | ${byteAt(distance + 1)} << 16 | ${byteAt(distance + 2)} << 8 | ${byteAt(distance + 3)}`

const fixedRead = (field: Field, distance: number): string => {
  switch (field.kind) {
    case "bool":
      return `${byteAt(distance)} !== 0`
    case "int8":
      return `${byteAt(distance)} << 24 >> 24`
    case "int16":
      return `${byteAt(distance)} << 24 >> 16 | ${byteAt(distance + 1)}`
    case "uint16":
      return `${byteAt(distance)} << 8 | ${byteAt(distance + 1)}`
    case "int32":
      return int32At(distance)
    case "uint32":
      return `(${int32At(distance)}) >>> 0`
    case "int64":
      if (field.isExact === true) return `int64Of(b.readBigInt64BE(o + ${distance}))`
      return `(${int32At(distance)}) * 4294967296 + ((${int32At(distance + 4)}) >>> 0)`
    case "float64":
      return `b.readDoubleBE(o + ${distance})`
    default:
      assert(field.kind === "uuid", `${field.kind} has no fixed size`)
      return `b.hexSlice(o + ${distance}, o + ${distance + 16})`
  }
}

/** Emits code that reads a value of any kind. Returns the name of the variable that holds it. */
const emitValue = (text: CodeText, at: MessageVersion, field: Field, path: string): string => {
  if (fixedBytes(field) === undefined) return emitVariable(text, at, field, path)
  const variables = new Map<string, string>()
  emitFixedFields(text, [["", field]], path, variables)
  return variables.get("")!
}

const emitVariable = (text: CodeText, at: MessageVersion, field: Field, path: string): string => {
  if (field.kind === "struct") return emitStruct(text, at, field, path)
  const variable = text.name("f")
  text.add(`let ${variable} = null`)
  emitLength(text, at, field, path)
  text.add(`if (n < 0) {`)
  if (isNullable(at, field)) text.add(`if (n < -1) fail("malformed", ${quote(path)}, o, "its length is " + n)`)
  else text.add(`fail("malformed", ${quote(path)}, o, n === -1 ? "it must not be null" : "its length is " + n)`)
  text.add(`} else {`)
  if (field.kind === "array") emitArray(text, at, field, path, variable)
  else {
    text.add(`if (n > end - o) overrun(${quote(path)}, o, end, n + " bytes are")`)
    if (field.kind === "string") {
      text.add(`if (n > ${STRING_BYTES_MAX}) fail("malformed", ${quote(path)}, o, "a string of " + n + " bytes")`)
    }
    text.add(`${variable} = b.${field.kind === "string" ? "utf8Slice" : "subarray"}(o, o + n)`)
    if (field.kind === "string") text.add(`if (n > ${STRING_BYTES_SAFE}) textLength(${quote(path)}, o, ${variable})`)
    text.add(`o += n`)
  }
  text.add(`}`)
  return variable
}

/** Emits code that sets `n` to a length or count, or to -1 for null. */
const emitLength = (text: CodeText, at: MessageVersion, field: Field, path: string): void => {
  if (at.isFlexible) {
    emitUvarint(text, path)
    text.add(`n -= 1`)
    return
  }
  const bytes = field.kind === "string" ? 2 : 4
  text.add(`if (end - o < ${bytes}) short(o, end, ${JSON.stringify([[path, bytes]])})`)
  text.add(`n = ${bytes === 2 ? "b[o] << 24 >> 16 | b[o + 1]" : int32At(0)}`, `o += ${bytes}`)
}

/** Emits code that reads an unsigned varint into `n`. */
const emitUvarint = (text: CodeText, path: string): void => {
  text.add(
    `if (o < end && b[o] < 128) n = b[o++]`,
    `else { n = uvarint(b, o, end, ${quote(path)}); o = cursor.offset }`
  )
}

const emitArray = (text: CodeText, at: Target, field: Field, path: string, variable: string): void => {
  const element = field.element!
  const least = leastBytes(at, element)
  assert(least > 0, `${path}: elements of an array take at least a byte`)
  const count = text.name("count")
  const index = text.name("i")
  const inner = `${path}[]`
  text.add(
    `const ${count} = n`,
    `if (${count} * ${least} > end - o) overrun(${quote(path)}, o, end, ${count} + " elements are")`,
    `${variable} = []`
  )
  const loop = `for (let ${index} = 0; ${index} < ${count}; ${index}++) {`
  const tooMany = `tooMany(${quote(path)}, o, ${count})`
  if (at.isSliced !== true || element.kind !== "struct") {
    text.add(`if (${count} > ${protocolLimits.arrayElementsMax} || (budget -= ${count}) < 0) ${tooMany}`, loop)
    return text.add(`${variable}.push(${emitValue(text, at, element, inner)})`, `}`)
  }
  const [keep, before] = [text.name("keep"), text.name("before")]
  text.add(`const ${keep} = keeps[${quote(inner)}]`, loop, `const ${before} = budget`)
  const value = emitValue(text, at, element, inner)
  text.add(
    `if (${keep} !== undefined && !${keep}(${value})) budget = ${before}`,
    `else if (--budget < 0) ${tooMany}`,
    `else ${variable}.push(${value})`,
    `if (++read % ${protocolLimits.elementsPerSlice} === 0) yield`,
    `}`
  )
}

const emitStruct = (text: CodeText, at: MessageVersion, field: Field, path: string): string => {
  const variable = text.name("f")
  if (!isNullable(at, field)) {
    text.add(`const ${variable} = ${emitFields(text, at, field.fields!, path)}`)
    return variable
  }
  text.add(`let ${variable} = null`)
  text.add(`if (end - o < 1) short(o, end, ${JSON.stringify([[path, 1]])})`)
  text.add(`n = b[o++]`, `if (n === 1) {`)
  text.add(`${variable} = ${emitFields(text, at, field.fields!, path)}`)
  text.add(`} else if (n !== 255) fail("malformed", ${quote(path)}, o - 1, "a nullable struct begins with 1 or -1")`)
  return variable
}

/**
 * Emits code for the tagged fields at the end of a struct. Known tags are decoded within their declared size, and
 * unknown ones are skipped.
 */
const emitTags = (
  text: CodeText,
  at: MessageVersion,
  tagged: ReadonlyArray<NamedField>,
  path: string,
  variables: Map<string, string>
): void => {
  const tagPath = pathOf(path, "<tags>")
  emitUvarint(text, tagPath)
  if (tagged.length === 0) {
    text.add(`if (n !== 0) o = skipTags(b, o, end, n, ${quote(tagPath)})`)
    return
  }
  for (const [name, field] of tagged) {
    const variable = text.name("t")
    variables.set(name, variable)
    text.add(`let ${variable} = ${defaultExpression(field)}`)
  }
  const [left, tag, outer] = [text.name("left"), text.name("tag"), text.name("outer")]
  text.add(`for (let ${left} = n; ${left} > 0; ${left}--) {`)
  emitUvarint(text, tagPath)
  text.add(`const ${tag} = n`)
  emitUvarint(text, tagPath)
  text.add(
    `if (n > end - o) overrun(${quote(tagPath)}, o, end, n + " bytes of tag " + ${tag} + " are")`,
    `const ${outer} = end`,
    `end = o + n`,
    `switch (${tag}) {`
  )
  for (const [name, field] of tagged) {
    text.add(`case ${field.tag}: {`)
    const value = emitValue(text, at, field, pathOf(path, name))
    text.add(`${variables.get(name)} = ${value}`)
    text.add(
      `if (o !== end) fail("malformed", ${quote(pathOf(path, name))}, o, "its tag says it is longer")`,
      `break }`
    )
  }
  text.add(`default: o = end`, `}`, `end = ${outer}`, `}`)
}

// --- helpers for the cold paths of the generated code ---------------------------------------------------------------

const makeHelpers = (at: MessageVersion) => {
  const cursor = { offset: 0 }
  const fail = (reason: ProtocolErrorReason, field: string, offset: number, problem: string): never => {
    throw new ProtocolError({ reason, message: messageName(at.message), version: at.version, field, offset, problem })
  }
  /** Reports the first of several fixed-size fields that does not fit into the remaining bytes. */
  const short = (offset: number, end: number, widths: ReadonlyArray<readonly [string, number]>): never => {
    let byteIndex = offset
    for (const [field, bytes] of widths) {
      if (end - byteIndex < bytes) {
        return fail("truncated", field, byteIndex, `it takes ${bytes} bytes, ${end - byteIndex} are left`)
      }
      byteIndex += bytes
    }
    return fail("truncated", "", end, "bytes are missing")
  }
  const overrun = (field: string, offset: number, end: number, what: string): never =>
    fail("truncated", field, offset, `${what} promised, ${end - offset} bytes are left`)
  const tooMany = (field: string, offset: number, count: number): never => {
    const { arrayElementsMax, messageElementsMax } = protocolLimits
    const bounds = `${arrayElementsMax} in an array, ${messageElementsMax} in a message`
    return fail("malformed", field, offset, `${count} elements, with those before it too many (at most ${bounds})`)
  }
  /**
   * Rejects a string that would be too long to echo in a response, because decoding has replaced each invalid UTF-8
   * byte with a three-byte character.
   */
  const textLength = (field: string, offset: number, text: string): void => {
    const length = Buffer.byteLength(text)
    if (length > STRING_BYTES_MAX)
      fail("malformed", field, offset, `it is invalid UTF-8, and ${length} bytes long with replacement characters`)
  }
  /** Reads a varint of at most five bytes and at most 2^31 - 1. It stores the offset after it in `cursor`. */
  const uvarint = (bytes: Buffer, offset: number, end: number, field: string): number => {
    let value = 0
    let byteIndex = offset
    for (let shift = 0; shift < 35; shift += 7) {
      if (byteIndex >= end) return fail("truncated", field, byteIndex, "a varint ends in the middle")
      const byte = bytes[byteIndex++]!
      value += (byte & 0x7f) * 2 ** shift
      if (byte < 128) {
        if (value > 0x7fffffff) return fail("malformed", field, offset, "a varint beyond 2^31 - 1")
        cursor.offset = byteIndex
        return value
      }
    }
    return fail("malformed", field, offset, "a varint of more than five bytes")
  }
  /** Skips all tagged fields of a struct that defines none. */
  const skipTags = (bytes: Buffer, offset: number, end: number, count: number, field: string): number => {
    let byteIndex = offset
    for (let left = count; left > 0; left--) {
      uvarint(bytes, byteIndex, end, field)
      const length = uvarint(bytes, cursor.offset, end, field)
      byteIndex = cursor.offset
      if (length > end - byteIndex) return overrun(field, byteIndex, end, `${length} bytes of a tag are`)
      byteIndex += length
    }
    return byteIndex
  }
  return { fail, short, overrun, tooMany, textLength, uvarint, skipTags, cursor, int64Of, EMPTY }
}
