/**
 * Describes a setting for the reference [pure]. `meridian config`, docs/reference/settings.md and Terraform all use this
 * description.
 */
import { FLUSH_DEFAULTS } from "./bucket-class.ts"
import { BASE_MEMORY_BYTES, budgetsOf } from "./memory-budgets.ts"
import { type Setting } from "./setting.ts"
import { settingByName } from "./settings.ts"

/** The values that a setting accepts. */
export interface SettingBounds {
  readonly type: Setting["type"]
  readonly min?: number
  readonly max?: number
  readonly choices?: ReadonlyArray<string>
}

export const boundsOf = (setting: Setting): SettingBounds => {
  if (setting.type === "integer") return { type: setting.type, min: setting.min, max: setting.max }
  return "words" in setting ? { type: setting.type, choices: setting.words } : { type: setting.type }
}

/** Describes the allowed values. The result is empty if the setting accepts every value of its type. */
export const boundsText = (setting: Setting): string => {
  if (setting.type === "integer") return `${setting.min} to ${setting.max}`
  return "words" in setting ? setting.words.join(", ") : ""
}

/** Formats the default, and adds the value in a larger unit if that is a whole number: `300000 (5 min)`. */
export const defaultText = (setting: Setting): string => {
  if (setting.type !== "integer") return String(setting.defaultValue)
  const { defaultValue, unit } = setting
  if (settingByName.get(setting.name)!.field in FLUSH_DEFAULTS.local) return "depends on the buckets"
  if (setting.isDetected) return "detected"
  const larger = LARGER_UNITS[unit]?.find(([size]) => defaultValue >= size && defaultValue % size === 0)
  const text =
    larger === undefined ? String(defaultValue) : `${defaultValue} (${defaultValue / larger[0]} ${larger[1]})`
  return followsMemory(setting.name) ? `${text}, more above 1 GiB of memory` : text
}

/** Returns whether the default of a setting is derived from `memory.bytes`. */
export const followsMemory = (name: string): boolean => settingByName.get(name)!.field in budgetsOf(BASE_MEMORY_BYTES)

/** The larger units for each base unit, largest first. */
const LARGER_UNITS: Readonly<Record<string, ReadonlyArray<readonly [number, string]>>> = {
  bytes: [
    [1024 * 1024, "MiB"],
    [1024, "KiB"]
  ],
  ms: [
    [86_400_000, "d"],
    [3_600_000, "h"],
    [60_000, "min"]
  ],
  minutes: [[1_440, "d"]]
}
