/** Parses YAML 1.2, or JSON, which is a subset of it [pure]. Error messages include the line and column. */
import { Result } from "effect"
import { Yaml } from "effect/encoding"

type YamlValue = { readonly value: unknown } | { readonly problem: string }

export const parseYaml = (text: string): YamlValue => {
  const fence = /^\s*(```|~~~)/.exec(text)
  if (fence !== null) {
    const line = fence[0].split("\n").length
    return {
      problem: `line ${line} is a Markdown code fence (${fence[1]}) that was copied with the text: remove it and the closing fence`
    }
  }
  const comment = text.split("\n").findIndex((line) => /^\s*\/\//.test(line))
  if (comment >= 0) return { problem: `line ${comment + 1}: // does not start a comment in YAML: write #` }
  const unquoted = lineOfUnquotedReference(text)
  if (unquoted !== undefined) {
    return { problem: `line ${unquoted}: a reference between { and } needs quotes: write "\${env:NAME}"` }
  }
  // YAML treats such a character as content, so it would silently become part of a name, a URL or a password.
  const spaced = text.split("\n").findIndex((line) => UNICODE_SPACE.test(withoutQuoted(line).split(/(?:^|[ \t])#/)[0]!))
  if (spaced >= 0) {
    return {
      problem: `line ${spaced + 1} has a no-break space or another Unicode space: write an ordinary space, or use quotes`
    }
  }
  const parsed = Yaml.parse(text.replaceAll(MISREAD_NUMBER, `$&${MARK}`))
  if (Result.isSuccess(parsed)) return { value: unmark(parsed.success, new Map()) }
  const reason = Result.getOrElse(Result.flip(Yaml.parse(text)), () => parsed.failure).message
  const what =
    text.length > SEARCHED_LENGTH_MAX
      ? explain(reason)
      : `${placeOf(text, reason)}: ${explain(reason).replace(/ at (line|flow offset) \d+$/, "")}`
  return { problem: `this is neither YAML nor JSON: ${what}` }
}

const UNICODE_SPACE = /[^\S \t\r\uFEFF]/

const withoutQuoted = (line: string): string => line.replaceAll(/"(?:[^"\\]|\\.)*"|'[^']*'/g, "")

/**
 * In Meridian's files, `1_000` is a number and `007` is a string. YAML 1.2 has it the other way round. Such words get a
 * mark before parsing, which makes them strings. A word that is a whole scalar in quotes gets no mark.
 */
const MISREAD_NUMBER = /(?<=^|[\s,[{])[+-]?(?:0\d+|[1-9]\d*(?:_\d+)+)(?:\.\d+)?(?=$|[\s,\]}:])/g
const MARK = "\uFDD0"
const MARKED_NUMBER = /^[+-]?[1-9][\d_.]*\uFDD0$/

/** Removes the marks. An alias can put one object into many places, so `done` has the objects that were converted. */
const unmark = (value: unknown, done: Map<object, unknown>): unknown => {
  if (typeof value === "string") {
    const plain = value.replaceAll(MARK, "")
    return MARKED_NUMBER.test(value) ? Number(plain.replaceAll("_", "")) : plain
  }
  if (typeof value !== "object" || value === null) return value
  return done.getOrInsertComputed(value, () =>
    Array.isArray(value)
      ? value.map((item) => unmark(item, done))
      : Object.fromEntries(Object.entries(value).map(([key, item]) => [key.replaceAll(MARK, ""), unmark(item, done)]))
  )
}

/** Replaces the parser's messages that quote a value, which may be a password, or that address a programmer. */
const explain = (reason: string): string =>
  reason
    .replace(/^Unsupported YAML tag .*/s, "a value that starts with ! needs quotes")
    .replace(/^Unknown (YAML )?alias .*/s, "a value that starts with * needs quotes, unless it names an earlier anchor")
    .replace(/^Flow mapping key .* has no value.*/s, "a colon after a key needs a space behind it")
    .replace(/^Expected a single YAML document.*/s, "--- starts a second document: remove it")

/** Returns the first line that has an unquoted reference between braces, which YAML may parse as something else. */
const lineOfUnquotedReference = (text: string): number | undefined => {
  if (!text.includes("${")) return undefined
  const isUnquoted = (line: string): boolean => {
    const plain = withoutQuoted(line)
    const at = plain.search(/[#$]/)
    return /^\$\{(env|file):/.test(plain.slice(at)) && plain.slice(0, at).includes("{")
  }
  const index = text.split("\n").findIndex(isUnquoted)
  return index < 0 ? undefined : index + 1
}

/**
 * Locating a syntax error requires parsing the text again for each candidate position. The search is therefore skipped
 * for a text or a line that is longer than these limits.
 */
const SEARCHED_LENGTH_MAX = 32 * 1024
const COLUMNS_MAX = 200

/**
 * Finds the line and column of a syntax error, which the parser does not report. It searches for the shortest prefix of
 * the text that fails with the same error.
 */
const placeOf = (text: string, reason: string): string => {
  const fails = (length: number): boolean => {
    const parsed = Yaml.parse(text.slice(0, length))
    return Result.isFailure(parsed) && parsed.failure.message === reason
  }
  const lines = text.split("\n")
  const starts = [0]
  for (const line of lines) starts.push(starts.at(-1)! + line.length + 1)
  // Binary search: the number of the line with the error is greater than `valid`, and at most `bad`.
  let valid = 0
  let bad = lines.length
  while (bad - valid > 1) {
    const middle = Math.floor((valid + bad) / 2)
    if (fails(starts[middle]!)) bad = middle
    else valid = middle
  }
  const length = lines[valid]!.length
  if (length > COLUMNS_MAX) return `line ${bad}`
  // Search from the end, because a prefix that ends inside a quoted string fails too.
  let column = length
  while (column > 1 && fails(starts[valid]! + column - 1)) column--
  return `line ${bad}, column ${Math.max(1, column)}`
}
