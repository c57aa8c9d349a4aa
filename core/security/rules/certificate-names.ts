/** The names in a certificate, and patterns for them [pure]. */
import { type X509Certificate } from "node:crypto"
import { distinguishedName, subjectOf } from "./distinguished-name.ts"

/**
 * Returns the certificate's subject and its `DNS:…` and `URI:…` names. Node escapes commas within an alternative name,
 * so one name cannot pose as two.
 */
export const certificateNames = ({ raw, subjectAltName = "" }: X509Certificate): ReadonlyArray<string> => [
  distinguishedName(subjectOf(raw)),
  ...subjectAltName.split(", ").filter((name) => /^(DNS|URI):/.test(name))
]

/** Whether the pattern is a subject or alternative name with at most one `*`. */
export const isNamePattern = (pattern: string): boolean =>
  /^(DNS:|URI:|[A-Z\d.]+=)./.test(pattern) && pattern.split("*").length <= 2

export const hasMatchingName = (names: ReadonlyArray<string>, patterns: ReadonlyArray<string>): boolean =>
  names.some((name) => patterns.some((pattern) => matches(name, pattern)))

/** `*` matches letters, digits, `_` and `-`, so it never spans another attribute, DNS label or path segment. */
const matches = (name: string, pattern: string): boolean => {
  const [before = "", after] = pattern.split("*")
  if (name === pattern || after === undefined) return name === pattern
  return (
    name.startsWith(before) &&
    name.endsWith(after) &&
    /^[\w-]+$/.test(name.slice(before.length, name.length - after.length))
  )
}
