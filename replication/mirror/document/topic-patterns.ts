/**
 * Matches names of topics and groups against patterns [pure]. `*` matches any text, `?` matches one character, and
 * every other character matches itself.
 *
 * Names that start with two underscores are internal to a cluster. Only a pattern that also starts with two underscores
 * matches them.
 */
import { nearestName } from "#core/config/problem.ts"
import { matchesGlob } from "#core/model/text/glob.ts"

export interface Patterns {
  /** By default, all names are included. */
  readonly include?: ReadonlyArray<string>
  readonly exclude?: ReadonlyArray<string>
}

export const matches = (pattern: string, name: string): boolean =>
  (!name.startsWith(INTERNAL_PREFIX) || pattern.startsWith(INTERNAL_PREFIX)) && matchesGlob(pattern, name)

export const isIncluded = (patterns: Patterns | undefined, name: string): boolean => {
  const { include = ["*"], exclude = [] } = patterns ?? {}
  return include.some((pattern) => matches(pattern, name)) && !exclude.some((pattern) => matches(pattern, name))
}

/**
 * In the patterns of a command, this prefix marks an exclusion. No topic name contains the prefix.
 */
export const EXCLUDING = "!"

export const withoutExcluding = (pattern: string): string =>
  pattern.startsWith(EXCLUDING) ? pattern.slice(EXCLUDING.length) : pattern

/**
 * Returns whether a command's patterns select the topic. If all patterns are exclusions, every other topic is selected.
 */
export const isSelected = (patterns: ReadonlyArray<string>, name: string): boolean => {
  const included = patterns.filter((pattern) => !pattern.startsWith(EXCLUDING))
  const excludes = (pattern: string) => pattern.startsWith(EXCLUDING) && matches(withoutExcluding(pattern), name)
  if (patterns.some(excludes)) return false
  return included.length === 0 || included.some((pattern) => matches(pattern, name))
}

/** Returns the reason why a topic is not included. */
export const exclusionOf = ({ include = [], exclude = [] }: Patterns, name: string): string => {
  const excluding = exclude.find((pattern) => matches(pattern, name))
  if (excluding !== undefined) return `excluded by ${JSON.stringify(excluding)}`
  return include.some((pattern) => matchesGlob(pattern, name))
    ? `only a pattern that begins with ${INTERNAL_PREFIX} includes it`
    : "no pattern of topics.include matches"
}

/**
 * Returns the local name of a topic. A rename rule for exactly the topic's name has priority. Otherwise the first
 * matching rule applies. `*` stands for the same text on both sides of a rule.
 */
export const renamed = (rules: Readonly<Record<string, string>> | undefined, name: string): string => {
  const all = Object.entries(rules ?? {})
  const rule = all.find(([from]) => from === name) ?? all.find(([from]) => matches(from, name))
  return rule === undefined ? name : substituted(rule, name)
}

/** Returns all source names that `renamed` maps to this local name. */
export const namesBeforeRenaming = (
  rules: Readonly<Record<string, string>> | undefined,
  name: string
): ReadonlyArray<string> => {
  const candidates = Object.entries(rules ?? {}).map(([from, to]) => substituted([to, from], name))
  return [...new Set([name, ...candidates])].filter((candidate) => renamed(rules, candidate) === name)
}

const substituted = ([from, to]: readonly [string, string], name: string): string => {
  const [before = "", after = ""] = from.split("*")
  return to.replace("*", () => name.slice(before.length, name.length - after.length))
}

/** Returns the patterns that match none of the names, each with a hint about the likely mistake. */
export const unmatchedPatterns = (
  patterns: ReadonlyArray<string>,
  names: ReadonlyArray<string>
): ReadonlyArray<{ readonly pattern: string; readonly hint: string }> =>
  patterns
    .filter((pattern) => !names.some((name) => matches(pattern, name)))
    .map((pattern) => ({ pattern, hint: hintOf(pattern, names) }))

const INTERNAL_PREFIX = "__"

const hintOf = (pattern: string, names: ReadonlyArray<string>): string => {
  const plain = pattern
    .replaceAll(/\.\*|\.\+/g, "*")
    .replaceAll("\\", "")
    .replaceAll(/^\^|\$$/g, "")
  if (plain !== pattern && names.some((name) => matches(plain, name))) {
    return `patterns are not regular expressions: write ${JSON.stringify(plain)}`
  }
  // The name of a quota's entity can contain a comma.
  const alternatives = plain.replaceAll(/[()]/g, "").split(/\s*(?:\||,(?!\s*client-id=))\s*/)
  if (alternatives.length > 1) {
    return `a pattern cannot contain alternatives: write separate patterns, such as ${alternatives.map((each) => JSON.stringify(each)).join(", ")}`
  }
  const close = nearestName(pattern, names) ?? names.find((name) => name.split(/[=:]/).at(-1) === pattern)
  return close === undefined ? "no similar name exists" : `did you mean ${JSON.stringify(close)}?`
}
