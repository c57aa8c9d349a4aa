/**
 * Generates random messages from any schema for round-trip tests: the value to encode, and the expected decoded value.
 *
 * The same seed gives the same messages. test/system also uses this file, with Kafka's own schemas.
 */
import {
  type Api,
  type Direction,
  defaultOf,
  type Field,
  type Fields,
  isIn,
  type Message
} from "#core/protocol/schema.ts"

/** A generator of numbers in [0, 1). `seededRandom` uses the mulberry32 algorithm. */
export type Random = () => number

const below = (random: Random, end: number): number => Math.floor(random() * end)
const oneOf = <T>(random: Random, values: ReadonlyArray<T>): T => values[below(random, values.length)]!

export const messagesOf = (api: Api): ReadonlyArray<readonly [Direction, Message]> => [
  ["request", api.request],
  ["response", api.response]
]

/** Generates values for the fields of this version. Fields of other versions are omitted. */
export const randomMessage = (fields: Fields, version: number, random: Random): Record<string, unknown> => {
  const value: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(fields)) {
    if (!isIn(field.versions, version)) continue
    // An omitted field gets its default. Only non-nullable records have no default.
    const hasDefault = field.kind !== "records" || isIn(field.nullable, version)
    if (field.optional && hasDefault && random() < 0.1) continue
    value[name] = randomValue(field, version, random)
  }
  return value
}

const STRINGS = ["", "a", "topic-1", "漢字-😀", "x".repeat(31), "y".repeat(33), "z".repeat(127), "é".repeat(64)]

const integer = (random: Random, bits: number, signed: boolean): number => {
  const low = signed ? -(2 ** (bits - 1)) : 0
  const high = signed ? 2 ** (bits - 1) - 1 : 2 ** bits - 1
  return oneOf(random, [low, high, 0, 1, low + below(random, 2 ** bits)])
}

const randomValue = (field: Field, version: number, random: Random): unknown => {
  if (isIn(field.nullable, version) && random() < 0.2) return null
  if (field.tag !== undefined && random() < 0.3) return defaultValue(field)
  switch (field.kind) {
    case "bool":
      return random() < 0.5
    case "int8":
      return integer(random, 8, true)
    case "int16":
      return integer(random, 16, true)
    case "uint16":
      return integer(random, 16, false)
    case "int32":
      return integer(random, 32, true)
    case "uint32":
      return integer(random, 32, false)
    case "int64":
      if (field.isExact === true)
        return oneOf<unknown>(random, [0, -1, 2 ** 53 - 1, 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n)])
      return oneOf(random, [
        0,
        -1,
        2 ** 53 - 1,
        1 - 2 ** 53,
        2 ** 63,
        -(2 ** 63),
        2 ** 32,
        -(2 ** 32) - 1,
        below(random, 2 ** 48)
      ])
    case "float64":
      return oneOf(random, [0, -1.5, Number.MAX_VALUE, Infinity, random()])
    case "uuid":
      return Array.from({ length: 32 }, () => below(random, 16).toString(16)).join("")
    case "string":
      return oneOf(random, STRINGS)
    case "bytes":
      return randomBytes(random)
    case "records":
      return oneOf(random, [randomBytes(random), Buffer.alloc(0), [randomBytes(random), randomBytes(random)], []])
    case "array":
      return Array.from({ length: below(random, 4) }, () => randomValue(field.element!, version, random))
    case "struct":
      return randomMessage(field.fields!, version, random)
  }
}

const randomBytes = (random: Random): Buffer =>
  Buffer.from(Array.from({ length: below(random, 200) }, () => below(random, 256)))

const defaultValue = (field: Field): unknown => {
  if (field.default === null) return null
  if (field.kind === "array") return []
  if (field.kind === "bytes") return Buffer.alloc(0)
  if (field.kind === "struct") return decodedForm(field.fields!, -1, {})
  return defaultOf(field)
}

/** Returns the expected result of encoding and decoding the value: all fields are set, and records are one buffer. */
export const decodedForm = (
  fields: Fields,
  version: number,
  value: Readonly<Record<string, unknown>>
): Record<string, unknown> => {
  const decoded: Record<string, unknown> = {}
  for (const [name, field] of Object.entries(fields)) {
    const isThere = isIn(field.versions, version) && value[name] !== undefined
    decoded[name] = isThere ? decodedValue(field, version, value[name]) : defaultValue(field)
  }
  return decoded
}

const decodedValue = (field: Field, version: number, value: unknown): unknown => {
  if (value === null) return null
  if (field.kind === "records")
    return Buffer.concat(Buffer.isBuffer(value) ? [value] : (value as ReadonlyArray<Buffer>))
  if (field.kind === "struct") return decodedForm(field.fields!, version, value as Record<string, unknown>)
  if (field.kind === "array") {
    return (value as ReadonlyArray<unknown>).map((element) => decodedValue(field.element!, version, element))
  }
  return value
}
