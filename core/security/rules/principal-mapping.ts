/**
 * Implements Kafka's `ssl.principal.mapping.rules`, which map the subject of a client certificate to a user name
 * [pure].
 *
 * Rules are `DEFAULT` or `RULE:pattern/replacement/[LU]`, separated by commas. The first rule whose pattern matches the
 * whole subject applies. Patterns run on RE2, which has Java's syntax without lookaround and backreferences, and takes
 * linear time for any subject. Text that is not a rule is rejected, whereas Kafka skips it.
 */
import { RE2JS, RE2JSException } from "re2js"
import { type OrProblem } from "#core/model/problem.ts"

/** Returns the user name, or undefined if no rule applies. */
export type PrincipalMapping = (subject: string) => string | undefined

const RULE =
  /^(?:DEFAULT|RULE:(?<pattern>(?:\\.|[^\\/])*)\/(?<replacement>(?:\\.|[^\\/])*)\/(?<letters>[LU]?))\s*(?=,|$)/
const SEPARATORS = /^[\s,]+/

/** Returns the mapping, or a message that says what is wrong with the rules and how to fix it. */
export const parseMappingRules = (text: string): OrProblem<PrincipalMapping> => {
  const rules: Array<PrincipalMapping> = []
  let rest = text.replace(SEPARATORS, "")
  do {
    const match = RULE.exec(rest)
    if (match === null) {
      return `${JSON.stringify(rest)} is not a rule: write DEFAULT, or RULE:pattern/replacement/ optionally followed by L or U`
    }
    const rule = buildRule(match.groups!)
    if (typeof rule === "string") return `${JSON.stringify(match[0])} ${rule}`
    rules.push(rule)
    rest = rest.slice(match[0].length).replace(SEPARATORS, "")
  } while (rest !== "")
  return (subject) => rules.map((rule) => rule(subject)).find((name) => name !== undefined)
}

const buildRule = (groups: Partial<Record<string, string>>): OrProblem<PrincipalMapping> => {
  const { pattern, replacement = "", letters } = groups
  if (pattern === undefined) return (subject) => subject
  let compiled: RE2JS
  try {
    compiled = RE2JS.compile(pattern)
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error
    return `has an invalid pattern (${error.message}): write one without lookaround and backreferences`
  }
  const unknown = [...replacement.matchAll(PLACEHOLDER)].find(
    ([, , name]) => name !== undefined && !Object.hasOwn(compiled.namedGroups(), name)
  )
  if (unknown !== undefined) return `has no group for ${unknown[0]}: name one with (?<name>…)`
  return (subject) => {
    if (!compiled.matches(subject)) return undefined
    const name = replaceAll(compiled, subject, replacement)
    return letters === "L" ? name.toLowerCase() : letters === "U" ? name.toUpperCase() : name
  }
}

/** An escaped character, a group's name, or a group's number. */
const PLACEHOLDER = /\\(.)|\$\{(\w+)\}|\$(\d+)/g

/**
 * Applies a rule's replacement. As in Java, a group reference uses as many digits as still form a valid group number.
 * As in Kafka, a reference to a group that does not exist is literal text.
 */
const replaceAll = (pattern: RE2JS, subject: string, replacement: string): string => {
  const matcher = pattern.matcher(subject)
  const fill = (written: string, character?: string, name?: string, digits = ""): string => {
    if (character !== undefined) return character
    if (name !== undefined) return matcher.group(name) ?? ""
    for (let length = digits.length; length > 0; length--) {
      const group = Number(digits.slice(0, length))
      if (group <= pattern.groupCount()) return (matcher.group(group) ?? "") + digits.slice(length)
    }
    return written
  }
  let result = ""
  let at = 0
  while (matcher.find()) {
    result += subject.slice(at, matcher.start()) + replacement.replace(PLACEHOLDER, fill)
    at = matcher.end()
  }
  return result + subject.slice(at)
}
