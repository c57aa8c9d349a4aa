/**
 * The schema language of the API tables in core/protocol/api [pure].
 *
 * One table describes all versions of an API. The request and response types are inferred from it, and
 * encoder-compiler.ts and decoder-compiler.ts generate its codecs. Tables are purely declarative, and adding an API
 * must never require a change here.
 *
 * Version ranges use Kafka's notation: `3+`, `0-12` or `7`. A field without a range exists in every version of its API.
 * In decoded values, an int64 is a number (rounded beyond 2^53), a uuid is 32 hex digits, and bytes and records are
 * Buffers.
 */
import { assert } from "#core/model/assert.ts"
import { type Int64 } from "#core/model/int64.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"

type ScalarKind =
  | "bool"
  | "int8"
  | "int16"
  | "uint16"
  | "int32"
  | "uint32"
  | "int64"
  | "float64"
  | "uuid"
  | "string"
  | "bytes"
  | "records"
export type FieldKind = ScalarKind | "array" | "struct"

/** An inclusive range of versions. A `max` of `VERSION_MAX` means that the range has no upper limit. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}
const VERSION_MAX = 32_767

/** The encoder's caller must provide a required field. An optional field that is omitted gets its default. */
type Presence = "required" | "optional"

export type Default = string | number | boolean | null

export interface Options<T> {
  /** The versions in which null is allowed. `true` means all versions of the field. */
  readonly nullable?: string | true
  /** Without this option the default is zero, false or empty, and null for `records`. */
  readonly default?: T | null
  /** If set, encoding in a version that lacks the field silently drops a non-default value instead of failing. */
  readonly ignorable?: true
  /** The field is written as a tagged field with this number, and only if it differs from its default. */
  readonly tag?: number
}

/**
 * A field of a message. The type parameters `Decoded` and `Input` are what decoding returns and what encoding accepts.
 */
export interface Field<Decoded = unknown, Input = Decoded, P extends Presence = Presence> {
  readonly kind: FieldKind
  readonly versions: VersionRange
  readonly nullable: VersionRange | undefined
  readonly default: Default | undefined
  readonly ignorable: boolean
  /**
   * Whether the encoder's caller may omit the field, because it has a default, a tag or a version range, or is
   * ignorable.
   */
  readonly optional: boolean
  readonly tag: number | undefined
  /** Set by `exactInt64`. */
  readonly isExact?: true
  /** The element type of an array. */
  readonly element: Field | undefined
  /** The fields of a struct, in wire order. */
  readonly fields: Fields | undefined
  readonly "~decoded"?: (_: never) => Decoded
  readonly "~input"?: (_: never) => Input
  readonly "~presence"?: (_: never) => P
}
export type Fields = Readonly<Record<string, Field>>

// --- inferred types -----------------------------------------------------------------------------------------------

type DecodedValue<F> = F extends { readonly "~decoded"?: (_: never) => infer D } ? D : never
type InputValue<F> = F extends { readonly "~input"?: (_: never) => infer I } ? I : never
type PresenceOf<F> = F extends { readonly "~presence"?: (_: never) => infer P } ? P : never

/** The result of decoding. It has every field of the table, with defaults for those that the version lacks. */
export type Decoded<F extends Fields> = { readonly [K in keyof F]: DecodedValue<F[K]> }

/** The input of encoding. Fields with a default, a tag or a version range may be omitted. */
export type Input<F extends Fields> = {
  readonly [K in keyof F as PresenceOf<F[K]> extends "required" ? K : never]: InputValue<F[K]>
} & {
  readonly [K in keyof F as PresenceOf<F[K]> extends "required" ? never : K]?: InputValue<F[K]> | undefined
}

type OrNull<T, O> = O extends { readonly nullable: string | true } ? T | null : T
type PresenceFor<O> = O extends { readonly default: Default } | { readonly ignorable: true } | { readonly tag: number }
  ? "optional"
  : "required"

// --- builders -----------------------------------------------------------------------------------------------------

interface Builder<D, T extends Default, I = D> {
  (): Field<D, I, "required">
  <const O extends Options<T>>(options: O): Field<OrNull<D, O>, OrNull<I, O>, PresenceFor<O>>
  <const O extends Options<T> = {}>(versions: string, options?: O): Field<OrNull<D, O>, OrNull<I, O>, "optional">
}

const ALL: VersionRange = { min: 0, max: VERSION_MAX }

/** Parses a range such as `3+`, `0-12` or `7`. */
export const parseVersions = (text: string): VersionRange => {
  const match = /^(\d+)(?:(\+)|-(\d+))?$/.exec(text)
  assert(match !== null, `a version range is "3+", "0-12" or "7", not "${text}"`)
  const min = Number(match[1])
  const max = match[2] === "+" ? VERSION_MAX : Number(match[3] ?? min)
  assert(min <= max && max <= VERSION_MAX, `version range "${text}" is empty`)
  return { min, max }
}

/** Builds an untyped field of any kind. The typed builders below and tables built from data both use it. */
export const makeField = (
  kind: FieldKind,
  versions: string | undefined,
  options: Options<Default>,
  parts: { readonly element?: Field; readonly fields?: Fields } = {}
): Field => {
  const range = versions === undefined ? ALL : parseVersions(versions)
  const nullable = options.nullable === true ? range : options.nullable && parseVersions(options.nullable)
  const canBeNull = kind === "string" || kind === "bytes" || kind === "records" || kind === "array" || kind === "struct"
  assert(nullable === undefined || canBeNull, `${kind} cannot be null`)
  assert(options.default !== null || nullable !== undefined, `a default of null needs a nullable ${kind}`)
  assert(
    options.default == null || (kind !== "array" && kind !== "struct"),
    `${kind} has no default but empty and null`
  )
  return {
    kind,
    versions: range,
    nullable: nullable || undefined,
    default: options.default,
    ignorable: options.ignorable === true,
    optional:
      versions !== undefined ||
      options.default !== undefined ||
      options.tag !== undefined ||
      options.ignorable === true,
    tag: options.tag,
    element: parts.element,
    fields: parts.fields
  }
}

const splitArguments = (args: ReadonlyArray<unknown>): readonly [string | undefined, Options<Default>] =>
  typeof args[0] === "string"
    ? [args[0], (args[1] ?? {}) as Options<Default>]
    : [undefined, (args[0] ?? {}) as Options<Default>]

const scalar = <D, T extends Default, I = D>(kind: ScalarKind): Builder<D, T, I> =>
  ((...args: ReadonlyArray<unknown>) => makeField(kind, ...splitArguments(args))) as Builder<D, T, I>

export const bool = scalar<boolean, boolean>("bool")
export const int8 = scalar<number, number>("int8")
export const int16 = scalar<number, number>("int16")
export const uint16 = scalar<number, number>("uint16")
export const int32 = scalar<number, number>("int32")
export const uint32 = scalar<number, number>("uint32")
/** An int64 as a number. Decoding is exact up to 2^53 and rounds beyond that. Encoding clamps to the range of int64. */
export const int64 = scalar<number, number>("int64")
/** An int64 that is never rounded: beyond 2^53 it is a bigint. */
export const exactInt64 = ((...args: ReadonlyArray<unknown>): Field => ({
  ...makeField("int64", ...splitArguments(args)),
  isExact: true
})) as Builder<Int64, number>
export const float64 = scalar<number, number>("float64")
export const uuid = scalar<Uuid, string>("uuid")
export const string = scalar<string, string>("string")
/** Bytes are decoded as a view of the frame. Copy them if they must outlive the frame's buffer. */
export const bytes = scalar<Buffer, never, Uint8Array>("bytes")
/**
 * Record batches. They are decoded as a view of the frame, and encoded without copying from one buffer or a list of
 * buffers.
 */
export const records = scalar<Buffer, never, Buffer | ReadonlyArray<Buffer>>("records")

/** The element of an array: a scalar, or the fields of a struct. */
type Element = Field | Fields
type DecodedElement<E> = E extends Field ? DecodedValue<E> : E extends Fields ? Decoded<E> : never
type InputElement<E> = E extends Field ? InputValue<E> : E extends Fields ? Input<E> : never
type ArrayField<E, O, P extends Presence> = Field<
  OrNull<ReadonlyArray<DecodedElement<E>>, O>,
  OrNull<ReadonlyArray<InputElement<E>>, O>,
  P
>
interface ArrayBuilder {
  <const E extends Element>(element: E): ArrayField<E, {}, "required">
  <const E extends Element>(versions: string, element: E): ArrayField<E, {}, "optional">
  <const O extends Options<never>, const E extends Element>(options: O, element: E): ArrayField<E, O, PresenceFor<O>>
  <const O extends Options<never>, const E extends Element>(
    versions: string,
    options: O,
    element: E
  ): ArrayField<E, O, "optional">
}
type StructField<F extends Fields, O, P extends Presence> = Field<OrNull<Decoded<F>, O>, OrNull<Input<F>, O>, P>
interface StructBuilder {
  <const F extends Fields>(fields: F): StructField<F, {}, "required">
  <const F extends Fields>(versions: string, fields: F): StructField<F, {}, "optional">
  <const O extends Options<never>, const F extends Fields>(options: O, fields: F): StructField<F, O, PresenceFor<O>>
  <const O extends Options<never>, const F extends Fields>(
    versions: string,
    options: O,
    fields: F
  ): StructField<F, O, "optional">
}

const isField = (element: Element): element is Field => typeof (element as { kind?: unknown }).kind === "string"

/** Builds an array field. The last argument is the element: a scalar, or the fields of a struct. */
export const array = ((...args: ReadonlyArray<unknown>) => {
  const element = args.at(-1) as Element
  const elementField = isField(element) ? element : makeField("struct", undefined, {}, { fields: element })
  return makeField("array", ...splitArguments(args.slice(0, -1)), { element: elementField })
}) as ArrayBuilder

/**
 * Builds a struct field. The last argument is its fields. A nullable struct is prefixed with an int8, which is -1 for
 * null and otherwise 1.
 */
export const struct = ((...args: ReadonlyArray<unknown>) =>
  makeField("struct", ...splitArguments(args.slice(0, -1)), { fields: args.at(-1) as Fields })) as StructBuilder

// --- messages and APIs --------------------------------------------------------------------------------------------

export type Direction = "request" | "response"

export interface Message<F extends Fields = Fields> {
  readonly apiName: string
  /**
   * `data` means a structure that is embedded in a bytes field, and that clients of many versions write. A newer
   * version may only append fields, so a reader stops after the fields that it knows.
   */
  readonly direction: Direction | "data"
  /** All versions that the table describes, including an unstable one. */
  readonly versions: VersionRange
  readonly flexible: VersionRange | undefined
  readonly fields: F
}

export interface Api<K extends number = number, Q extends Fields = Fields, S extends Fields = Fields> {
  readonly key: K
  readonly name: string
  readonly versionMin: number
  /** The newest version that is served. A version that Kafka marks as unstable is not served. */
  readonly versionMax: number
  /** The newest version that the codecs support. */
  readonly versionLatest: number
  readonly request: Message<Q>
  readonly response: Message<S>
}

interface Definition {
  readonly name: string
  readonly versions: string
  /** Versions with compact lengths and tags, or `none`. */
  readonly flexible: string
}

interface ApiDefinition<K extends number, Q extends Fields, S extends Fields> extends Definition {
  readonly key: K
  /** Set if Kafka may still change the newest version. That version is then neither advertised nor served. */
  readonly latestVersionUnstable?: true
  readonly request: Q
  readonly response: S
}

export type RequestOf<A extends Api> = Decoded<A["request"]["fields"]>
export type ResponseOf<A extends Api> = Decoded<A["response"]["fields"]>
export type RequestInput<A extends Api> = Input<A["request"]["fields"]>
export type ResponseInput<A extends Api> = Input<A["response"]["fields"]>

export const api = <const K extends number, const Q extends Fields, const S extends Fields>(
  definition: ApiDefinition<K, Q, S>
): Api<K, Q, S> => {
  const { key, name } = definition
  const request = makeMessage(definition, "request", definition.request)
  const response = makeMessage(definition, "response", definition.response)
  const { versions } = request
  const versionMax = definition.latestVersionUnstable === true ? versions.max - 1 : versions.max
  return { key, name, versionMin: versions.min, versionMax, versionLatest: versions.max, request, response }
}

/** Defines a structure that is embedded in a bytes field. The caller must know its version. */
export const data = <const F extends Fields>(definition: Definition & { readonly fields: F }): Message<F> =>
  makeMessage(definition, "data", definition.fields)

const makeMessage = <F extends Fields>(
  definition: Definition,
  direction: Message["direction"],
  fields: F
): Message<F> => {
  const { name } = definition
  const versions = parseVersions(definition.versions)
  assert(versions.max < VERSION_MAX, `${name} needs a newest version`)
  const flexible = definition.flexible === "none" ? undefined : parseVersions(definition.flexible)
  checkFields(name, fields, versions.min, flexible)
  return { apiName: name, direction, versions, flexible, fields }
}

/**
 * Validates a table. Field names must be identifiers, because they become code. Tags must be unique and appear only in
 * flexible versions.
 */
const checkFields = (path: string, fields: Fields, versionMin: number, flexible: VersionRange | undefined): void => {
  const tags = new Set<number>()
  for (const [name, field] of Object.entries(fields)) {
    const here = `${path}.${name}`
    const first = Math.max(field.versions.min, versionMin)
    assert(/^[a-z][A-Za-z0-9]*$/.test(name), `${here} is no camelCase name`)
    if (field.tag !== undefined) {
      assert(flexible !== undefined && first >= flexible.min, `${here} is tagged in an inflexible version`)
      assert(Number.isInteger(field.tag) && field.tag >= 0 && !tags.has(field.tag), `${here} needs a tag of its own`)
      tags.add(field.tag)
    }
    const nested = field.kind === "array" ? field.element?.fields : field.fields
    if (nested !== undefined) checkFields(here, nested, first, flexible)
  }
}

// --- queries for the compilers and generic walkers ------------------------------------------------------------------

export const isIn = (range: VersionRange | undefined, version: number): boolean =>
  range !== undefined && version >= range.min && version <= range.max

/**
 * Returns the value of a field that is omitted or that the version lacks. For bytes, arrays and structs, undefined
 * means empty.
 */
export const defaultOf = (field: Field): Default | undefined => {
  if (field.default !== undefined) return field.default
  switch (field.kind) {
    case "bool":
      return false
    case "uuid":
      return UUID_ZERO
    case "string":
      return ""
    case "records":
      return null
    case "bytes":
    case "array":
    case "struct":
      return undefined
    default:
      return 0
  }
}
