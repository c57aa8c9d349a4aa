/**
 * The types of settings and their parsers [pure]: integer, boolean, choice, list of choices, and text.
 *
 * A value is a YAML or JSON scalar, or a string from the environment or a flag. A number may therefore also be a string
 * of digits.
 */
import { type ConfigType, listItems } from "./config-definition.ts"
import { showValue } from "./problem.ts"

interface Described {
  readonly name: string
  readonly doc: string
  /**
   * Marks a setting that should have the same value on all agents, because it controls access or because one agent
   * applies it for the whole cluster. `meridian status` lists agents whose value differs. Those agents are not
   * rejected, because a change reaches the agents one at a time.
   */
  readonly isShared?: true
}

interface IntegerSetting extends Described {
  readonly type: "integer"
  readonly unit: (typeof UNITS)[number] | "count"
  readonly defaultValue: number
  /** Marks a setting whose default the agent detects. `defaultValue` then applies only outside an agent. */
  readonly isDetected?: true
  readonly min: number
  readonly max: number
}

interface BooleanSetting extends Described {
  readonly type: "boolean"
  readonly defaultValue: boolean
}

interface ChoiceSetting<Word extends string = string> extends Described {
  readonly type: "choice"
  readonly words: ReadonlyArray<Word>
  readonly defaultValue: Word
}

/** An ordered list of at least one word, without duplicates. */
interface ListSetting<Word extends string = string> extends Described {
  readonly type: "list"
  readonly words: ReadonlyArray<Word>
  readonly defaultValue: ReadonlyArray<Word>
}

/** A text setting must never hold a secret, because settings are logged and returned to clients. */
interface TextSetting extends Described {
  readonly type: "text"
  readonly defaultValue: string
  /** Returns what is wrong with a value and how to fix it. */
  readonly problemOf?: (text: string) => string | undefined
}

export type Setting = IntegerSetting | BooleanSetting | ChoiceSetting | ListSetting | TextSetting

export type ValueOf<S extends Setting> = S["defaultValue"]

type Without<S extends Setting> = Omit<S, "type">

const UNITS = ["ms", "seconds", "minutes", "bytes"] as const

/** The unit is the one in the setting's name. Only a name that lacks it needs `unit`. */
export const integer = (setting: Omit<IntegerSetting, "type" | "unit"> & Partial<IntegerSetting>): IntegerSetting => ({
  type: "integer",
  unit: UNITS.find((unit) => setting.name.split(".").includes(unit)) ?? "count",
  ...setting
})

export const boolean = (setting: Without<BooleanSetting>): BooleanSetting => ({ type: "boolean", ...setting })
export const text = (setting: Without<TextSetting>): TextSetting => ({ type: "text", ...setting })
export const choice = <const Word extends string>(setting: Without<ChoiceSetting<Word>>): ChoiceSetting<Word> => ({
  type: "choice",
  ...setting
})
export const list = <const Word extends string>(setting: Without<ListSetting<Word>>): ListSetting<Word> => ({
  type: "list",
  ...setting
})

/** Returns the type that DescribeConfigs reports. */
export const configTypeOf = (setting: Setting): ConfigType => {
  if (setting.type === "integer") return setting.unit === "count" ? "int" : "long"
  return setting.type === "choice" || setting.type === "text" ? "string" : setting.type
}

type Parsed = { readonly value: unknown } | { readonly problem: string }

export const parseSetting = (setting: Setting, written: unknown): Parsed => {
  switch (setting.type) {
    case "integer":
      return parseInteger(setting, written)
    case "boolean":
      return parseBoolean(written)
    case "choice":
      return parseChoice(setting, written)
    case "list":
      return parseList(setting, written)
    case "text":
      return parseText(setting, written)
  }
}

const parseText = ({ problemOf }: TextSetting, written: unknown): Parsed => {
  if (typeof written !== "string") return { problem: `${showValue(written)} is not a string: write it in quotes` }
  const value = written.trim()
  const problem = problemOf?.(value)
  return problem === undefined ? { value } : { problem }
}

const parseBoolean = (written: unknown): Parsed => {
  if (typeof written === "boolean") return { value: written }
  if (written === "true" || written === "false") return { value: written === "true" }
  return { problem: `${showValue(written)} is neither true nor false: write true or false` }
}

const parseInteger = ({ min, max, unit, defaultValue, isDetected }: IntegerSetting, written: unknown): Parsed => {
  const number = typeof written === "string" && /^-?\d{1,16}$/.test(written) ? Number(written) : written
  const range = `write a whole number from ${min} to ${max} (${unit}${isDetected ? "" : `; default ${defaultValue}`})`
  if (typeof number !== "number" || !Number.isSafeInteger(number)) {
    return { problem: `${showValue(written)} is not a whole number: ${range}` }
  }
  if (number < min) return { problem: `${number} is too small: ${range}` }
  return number > max ? { problem: `${number} is too large: ${range}` } : { value: number }
}

/** Finds the matching word. It ignores case, as Kafka does. */
const wordOf = (words: ReadonlyArray<string>, written: unknown): string | undefined =>
  words.find((word) => typeof written === "string" && word.toLowerCase() === written.trim().toLowerCase())

const parseChoice = ({ words, defaultValue }: ChoiceSetting, written: unknown): Parsed => {
  const value = wordOf(words, written)
  return value === undefined
    ? { problem: `${showValue(written)} is not known: write one of ${words.join(", ")} (default ${defaultValue})` }
    : { value }
}

const parseList = ({ words, defaultValue }: ListSetting, written: unknown): Parsed => {
  const items: ReadonlyArray<unknown> = typeof written === "string" ? listItems(written) : [written].flat()
  const value = items.map((item) => wordOf(words, item))
  if (value.length > 0 && !value.includes(undefined) && new Set(value).size === value.length) return { value }
  const fix = `write one or more of ${words.join(", ")}, each once (default ${defaultValue.join(",")})`
  return { problem: `${showValue(written)} is not a valid list: ${fix}` }
}
