/**
 * Problems in a configuration, one for each invalid field [pure]. All of them are collected and reported together, so
 * that the user can fix them at once.
 */

export interface Problem {
  /** The path of the invalid field, for example `buckets[1].url`. */
  readonly path: string
  /** States the invalid value and what to write instead. */
  readonly message: string
}

/** Reports a problem of a field, unless the message is undefined. */
export type Report = (field: string, message: string | undefined) => void

/** Returns a function that adds to `problems`, with `prefix` before each field. */
export const reporterOf =
  (prefix: string, problems: Array<Problem>): Report =>
  (field, message) => {
    if (message !== undefined) problems.push({ path: prefix + field, message })
  }

export const problemText = ({ path, message }: Problem): string => (path === "" ? message : `${path}: ${message}`)

/**
 * Formats a value for a message, as JSON truncated to one line. The part of a URL before the host is hidden, because it
 * may contain a password.
 */
export const showValue = (value: unknown): string => {
  const json = value === undefined ? "nothing" : (JSON.stringify(value) ?? `a ${typeof value}`)
  const shown = json.replaceAll(INVISIBLE, (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`)
  const text = shown.includes("//") ? shown.replace(/\/\/.*@/s, "//…@") : shown.replace(/^".*@/s, '"…@')
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)}…`
}

/** Returns a message if the text starts with a typographic quote, as word processors produce. */
export const quotesProblem = (text: string): string | undefined =>
  /^[“”„«‘’]/.test(text) ? `${showValue(text)} is in typographic quotes: use plain quotes (")` : undefined

/** Returns ` (did you mean "x"?)` if a known name is similar, and otherwise an empty string. */
export const didYouMean = (written: string, known: Iterable<string>): string => {
  const best = nearestName(written, known)
  return best === undefined ? "" : ` (did you mean ${JSON.stringify(best)}?)`
}

/** Returns the most similar known name, or undefined if none is similar. */
export const nearestName = (written: string, known: Iterable<string>): string | undefined => {
  let best: string | undefined
  let bestDistance = Math.max(1, Math.floor(written.length / 3)) + 1
  for (const name of known) {
    const distance = editDistance(written.toLowerCase(), name.toLowerCase(), bestDistance)
    if (distance < bestDistance) {
      best = name
      bestDistance = distance
    }
  }
  return best
}

const SHOWN_LENGTH_MAX = 80

/** Non-breaking and zero-width characters, which come with text from web pages. */
const INVISIBLE = /[\u00a0\u00ad\u200b-\u200f\u2028\u2029\u202f\u2060\ufeff]/g

/** Longer names are not compared, because the comparison takes quadratic time. */
const COMPARED_LENGTH_MAX = 256

/** Returns the Damerau-Levenshtein distance, capped at `limit`. */
const editDistance = (left: string, right: string, limit: number): number => {
  if (Math.abs(left.length - right.length) >= limit || left.length > COMPARED_LENGTH_MAX) return limit
  let beforeLast: ReadonlyArray<number> = []
  let last: ReadonlyArray<number> = Array.from({ length: right.length + 1 }, (_, index) => index)
  for (let row = 1; row <= left.length; row++) {
    const current = [row]
    for (let column = 1; column <= right.length; column++) {
      const replaced = last[column - 1]! + (left[row - 1] === right[column - 1] ? 0 : 1)
      const isSwapped = left[row - 1] === right[column - 2] && left[row - 2] === right[column - 1]
      const swapped = row > 1 && column > 1 && isSwapped ? beforeLast[column - 2]! + 1 : replaced
      current.push(Math.min(replaced, swapped, last[column]! + 1, current[column - 1]! + 1))
    }
    beforeLast = last
    last = current
  }
  return Math.min(limit, last[right.length]!)
}
