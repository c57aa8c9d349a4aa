/**
 * The definition of a Kafka config [pure]: its type, default and validation, and how Kafka formats its value.
 *
 * Topics, brokers and groups have such configs (topic-config.ts, broker-config.ts, group-config.ts). The error messages
 * in all of these files match Kafka's, because clients and their test suites compare them.
 */

export type ConfigType = "boolean" | "string" | "int" | "short" | "long" | "double" | "list" | "class" | "password"

/** The type ids that DescribeConfigs v3 and later return. */
export const CONFIG_TYPE_IDS: Readonly<Record<ConfigType, number>> = {
  boolean: 1,
  string: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
  class: 8,
  password: 9
}

export interface ConfigDefinition {
  readonly name: string
  readonly type: ConfigType
  readonly defaultValue: string
  readonly doc: string
  /** Validates a value that already has the right type. */
  readonly check?: Check
}

/** A broker config that can be changed while agents run. */
export interface DynamicConfig extends Omit<ConfigDefinition, "defaultValue"> {
  /** Undefined if Kafka has no default, or if `behind` provides it. */
  readonly defaultValue?: string
  /** The older Kafka config, in another unit, that provides the default. */
  readonly behind?: { readonly name: string; readonly value: string }
  /** The config is stored and returned, but has no effect. docs/reference/kafka-compatibility.md explains why. */
  readonly isWithoutEffect?: true
  /**
   * Marks a security config that has no effect. DescribeConfigs returns the agent's actual value, never the stored one.
   */
  readonly isSecurity?: true
  /** Restricts the config to single agents (`broker`), or to the whole cluster. */
  readonly scope?: "broker" | "cluster"
}

/** Returns an error message, or undefined if the value is valid. `parsed` is the value as Kafka formats it. */
export type Check = (parsed: string, name: string) => string | undefined

/** Returns an error message if the value is invalid. */
export const configProblem = (config: DynamicConfig, value: string): string | undefined => {
  const parsed = PARSERS[config.type](value)
  if (parsed.problem !== undefined) return invalid(config.name, value, parsed.problem)
  return config.check?.(parsed.shown, config.name)
}

/** Formats a valid value as Kafka does: trimmed, and with numbers in their shortest form. */
export const shownValue = (type: ConfigType, value: string): string => {
  const { shown } = PARSERS[type](value)
  return type === "boolean" ? shown.toLowerCase() : type === "list" ? listItems(shown).join(",") : shown
}

/** Splits a comma-separated list. It avoids the pattern `\s*,\s*`, which takes quadratic time on many spaces. */
export const listItems = (text: string): ReadonlyArray<string> =>
  text.trim() === "" ? [] : text.split(",").map((item) => item.trim())

/** Splits a list of principals at semicolons, as Kafka does, because a certificate subject can contain commas. */
export const principalItems = (text: string): ReadonlyArray<string> =>
  text
    .split(";")
    .map((item) => item.trim())
    .filter((item) => item !== "")

export const invalid = (name: string, shown: string, rule: string): string =>
  `Invalid value ${shown} for configuration ${name}: ${rule}`

export const atLeast =
  (min: number): Check =>
  (parsed, name) =>
    Number(parsed) < min ? invalid(name, parsed, `Value must be at least ${min}`) : undefined

export const between =
  (min: number, max: number): Check =>
  (parsed, name) =>
    Number(parsed) > max ? invalid(name, parsed, `Value must be no more than ${max}`) : atLeast(min)(parsed, name)

export const oneOf =
  (...known: ReadonlyArray<string>): Check =>
  (parsed, name) =>
    known.includes(parsed) ? undefined : invalid(name, parsed, `String must be one of: ${known.join(", ")}`)

export const eachOneOf =
  (...known: ReadonlyArray<string>): Check =>
  (parsed, name) => {
    const items = listItems(parsed)
    if (items.includes("")) return `Configuration '${name}' values must not be empty.`
    return items.map((item) => oneOf(...known)(item, name)).find((problem) => problem !== undefined)
  }

interface Parsed {
  /** The parsed value as Kafka formats it. */
  readonly shown: string
  /** Why the text is not a value of the type. */
  readonly problem?: string
}

const parseInteger =
  (type: "INT" | "SHORT" | "LONG", bits: number) =>
  (value: string): Parsed => {
    const text = value.trim()
    const number = /^[+-]?\d{1,40}$/.test(text) ? BigInt(text) : undefined
    const fits = number !== undefined && BigInt.asIntN(bits, number) === number
    return fits ? { shown: String(number) } : { shown: text, problem: `Not a number of type ${type}` }
  }

const parseDouble = (value: string): Parsed => {
  const text = value.trim()
  if (/^[+-]?(NaN|Infinity)$/.test(text)) return { shown: text.replace(/^\+/, "") }
  // The pattern must stay unambiguous, or matching would take quadratic time in the number of digits.
  if (!/^[+-]?(\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?[dDfF]?$/.test(text)) {
    return { shown: text, problem: "Not a number of type DOUBLE" }
  }
  return { shown: javaDouble(Number(text.replace(/[dDfF]$/, ""))) }
}

/** Formats a double as Java does. */
const javaDouble = (value: number): string => {
  const size = Math.abs(value)
  if (size === 0 || (size >= 1e-3 && size < 1e7)) return Number.isInteger(value) ? value.toFixed(1) : String(value)
  const [digits, exponent] = value.toExponential().split("e") as [string, string]
  return `${digits.includes(".") ? digits : `${digits}.0`}E${Number(exponent)}`
}

const parseText = (value: string): Parsed => ({ shown: value.trim() })

const PARSERS: Readonly<Record<ConfigType, (value: string) => Parsed>> = {
  boolean: (value) =>
    /^\s*(true|false)\s*$/i.test(value)
      ? { shown: value.trim() }
      : { shown: value, problem: "Expected value to be either true or false" },
  string: parseText,
  int: parseInteger("INT", 32),
  short: parseInteger("SHORT", 16),
  long: parseInteger("LONG", 64),
  double: parseDouble,
  list: parseText,
  class: parseText,
  password: parseText
}
