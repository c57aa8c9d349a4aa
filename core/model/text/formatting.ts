/** Formats counts, sizes, lists and times for messages, the terminal and the status page [pure]. */

/** Formats a count with up to three digits: 7.25, 12.3, 940, 1.2k, 35M. */
export const countText = (count: number): string => scaled(count, 1_000, ["", "k", "M", "G", "T"])

export const bytesText = (bytes: number): string => scaled(bytes, 1_024, [" B", " KiB", " MiB", " GiB", " TiB"])

/** `1 topic`, `2 topics`. */
export const plural = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? "" : "s"}`

export const percentText = (ratio: number): string => `${Math.round(ratio * 100)} %`

/** Lists the first items of a list that has `total` items: `a, b and 3 more`. */
export const firstItemsText = (shown: ReadonlyArray<string>, total: number): string =>
  shown.join(", ") + (total > shown.length ? ` and ${total - shown.length} more` : "")

const scaled = (value: number, base: number, units: ReadonlyArray<string>): string => {
  let rest = value
  let index = 0
  // Switch to the next unit at `base - 0.5`, because 999.5 would otherwise be shown as 1000.
  while (rest >= base - 0.5 && index < units.length - 1) {
    rest /= base
    index += 1
  }
  const digits = rest >= 99.95 || Number.isInteger(rest) ? 0 : rest >= 9.995 ? 1 : 2
  const text = rest.toFixed(digits)
  return `${text.includes(".") ? text.replace(/\.?0+$/, "") : text}${units[index]}`
}

const SECOND = 1_000
const STEPS = [
  { unit: "s", ms: SECOND, until: 120 * SECOND },
  { unit: "min", ms: 60 * SECOND, until: 7_200 * SECOND },
  { unit: "h", ms: 3_600 * SECOND, until: 172_800 * SECOND },
  { unit: "days", ms: 86_400 * SECOND, until: Infinity }
] as const

/* oxlint-disable no-restricted-globals -- These functions convert a given time. They do not read the clock. */
/** Formats a time in ISO 8601, as the status document does. */
export const isoTime = (timeMs: number): string => new Date(timeMs).toISOString()

/** Formats the duration between two ISO 8601 times: `12 s`, `3 min`. */
export const agoText = (since: string, now: string): string => durationText(Date.parse(now) - Date.parse(since))
/* oxlint-enable no-restricted-globals */

/** Formats a time in ISO 8601 without milliseconds. */
export const isoSeconds = (timeMs: number): string => isoTime(timeMs).replace(/\.\d+/, "")

export const durationText = (durationMs: number): string => {
  const ms = Math.max(0, durationMs)
  const { unit, ms: unitMs } = STEPS.find(({ until }) => ms < until)!
  return `${Math.floor(ms / unitMs)} ${unit}`
}

/** Rounds a rate, because more digits add nothing and would make every status differ from the previous one. */
export const roundRate = (rate: number): number => (rate >= 10 ? Math.round(rate) : Math.round(rate * 100) / 100)

/** A deleted topic is marked, because a live topic may have the same name. */
export const storedTopicText = (name: string, isDeleted = false): string => (isDeleted ? `${name} (deleted)` : name)
