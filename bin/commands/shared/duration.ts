/** Parses the durations in flags, such as `90s` or `7d` [pure]. */
import { type OrProblem } from "#core/model/problem.ts"

const UNITS: Readonly<Record<string, number>> = { d: 86_400_000, h: 3_600_000, m: 60_000, s: 1_000, ms: 1 }

/** Writes a duration as a flag accepts it, in the largest unit that is exact. */
export const durationFlagText = (ms: number): string => {
  const [unit, unitMs] = Object.entries(UNITS).find(([, each]) => ms % each === 0)!
  return `${ms / unitMs}${unit}`
}

/** Returns the duration in milliseconds, or an error message. */
export const parseDurationIn = (text: string, minMs: number, maxMs: number): OrProblem<number> => {
  const [, digits, unit] = /^(\d+)(ms|s|m|h|d)$/.exec(text) ?? []
  if (digits === undefined || unit === undefined)
    return `${JSON.stringify(text)} is not a duration: use a value such as 60s or 5m`
  const ms = Number(digits) * UNITS[unit]!
  if (ms >= minMs && ms <= maxMs) return ms
  return `${text} is out of range: use ${durationFlagText(minMs)} to ${durationFlagText(maxMs)}`
}
