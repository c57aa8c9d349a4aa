/**
 * Helpers that both code generators share: lines of code, variable names, and the layout of a field in one version
 * [pure].
 *
 * Code is generated only from our own tables, never from input. Names are validated identifiers (schema.ts), and
 * everything else is embedded as JSON.
 */
import { assert } from "#core/model/assert.ts"
import { defaultOf, type Field, type Fields, isIn, type Message } from "./schema.ts"

/** The lines of a function body, and fresh variable names. */
export class CodeText {
  readonly lines: Array<string> = []
  private names = 0

  add(...lines: ReadonlyArray<string>): void {
    this.lines.push(...lines)
  }

  name(prefix: string): string {
    this.names += 1
    return `${prefix}${this.names}`
  }
}

export interface MessageVersion {
  readonly message: Message
  readonly version: number
  readonly isFlexible: boolean
}

export const messageVersion = (message: Message, version: number): MessageVersion => {
  assert(isIn(message.versions, version), `${message.apiName} has no version ${version}`)
  return { message, version, isFlexible: isIn(message.flexible, version) }
}

const NAME_ENDS = { request: "Request", response: "Response", data: "" } as const

/** Returns the name for stack traces and errors, such as `ProduceRequest`. */
export const messageName = ({ apiName, direction }: Message): string => `${apiName}${NAME_ENDS[direction]}`

export const pathOf = (path: string, name: string): string => (path === "" ? name : `${path}.${name}`)

/** Returns a string as a code literal. */
export const quote = (value: string): string => JSON.stringify(value)

export type NamedField = readonly [name: string, field: Field]

/** Returns the fields of this version in wire order. Tagged fields are listed separately, in order of their tags. */
export const fieldsOf = (
  { version }: MessageVersion,
  fields: Fields
): { readonly plain: ReadonlyArray<NamedField>; readonly tagged: ReadonlyArray<NamedField> } => {
  const present = Object.entries(fields).filter(([, field]) => isIn(field.versions, version))
  return {
    plain: present.filter(([, field]) => field.tag === undefined),
    tagged: present
      .filter(([, field]) => field.tag !== undefined)
      .toSorted(([, left], [, right]) => left.tag! - right.tag!)
  }
}

export const isNullable = ({ version }: MessageVersion, field: Field): boolean => isIn(field.nullable, version)

const FIXED_BYTES: Readonly<Record<string, number>> = {
  bool: 1,
  int8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  uint32: 4,
  int64: 8,
  float64: 8,
  uuid: 16
}

/** Returns the size of a field of a fixed-size kind, and otherwise undefined. */
export const fixedBytes = (field: Field): number | undefined => FIXED_BYTES[field.kind]

/** Returns the size of the field in this version, or undefined if it depends on the value. */
export const staticBytes = (at: MessageVersion, field: Field): number | undefined => {
  if (field.kind !== "struct") return fixedBytes(field)
  const { plain, tagged } = fieldsOf(at, field.fields!)
  if (tagged.length > 0 || isNullable(at, field)) return undefined
  let total = at.isFlexible ? 1 : 0
  for (const [, inner] of plain) {
    const bytes = staticBytes(at, inner)
    if (bytes === undefined) return undefined
    total += bytes
  }
  return total
}

/**
 * Returns the minimum size of a value. It lets the decoder detect an impossible array count before it allocates
 * anything.
 */
export const leastBytes = (at: MessageVersion, field: Field): number => {
  switch (field.kind) {
    case "string":
      return at.isFlexible ? 1 : 2
    case "bytes":
    case "records":
    case "array":
      return at.isFlexible ? 1 : 4
    case "struct": {
      if (isNullable(at, field)) return 1
      const { plain } = fieldsOf(at, field.fields!)
      return plain.reduce((total, [, inner]) => total + leastBytes(at, inner), at.isFlexible ? 1 : 0)
    }
    default:
      return fixedBytes(field)!
  }
}

/** Returns an expression that creates a new copy of the default value. */
export const defaultExpression = (field: Field): string => {
  if (field.default === null) return "null"
  switch (field.kind) {
    case "array":
      return "[]"
    case "bytes":
      return "EMPTY"
    case "struct": {
      const parts = Object.entries(field.fields!).map(([name, inner]) => `${name}: ${defaultExpression(inner)}`)
      return `{ ${parts.join(", ")} }`
    }
    default:
      return JSON.stringify(defaultOf(field))
  }
}
