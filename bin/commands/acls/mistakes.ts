/**
 * Finds the mistakes in an ACL that Kafka accepts, although the ACL would not apply as its author meant it [pure]. Kafka
 * compares names and principals as text, so a pattern or a list matches nothing.
 */
import { HOST_ADVICE, hostPrefixOf } from "#core/security/rules/acl-host.ts"
import { type Acl, EVERYBODY, WILDCARD } from "#core/security/rules/acl.ts"

type Named = Omit<Acl, "operation" | "permissionType">

export const mistakeOf = (acl: Named): string | undefined =>
  principalMistake(acl.principal) ?? hostMistake(acl.host) ?? nameMistake(acl)

const hostMistake = (host: string): string | undefined =>
  hostPrefixOf(host) === undefined ? `the host ${host} would match no client: ${HOST_ADVICE}` : undefined

const principalMistake = (principal: string): string | undefined => {
  const advice = principal === EVERYBODY ? undefined : principalAdvice(principal)
  return advice && `${principal} would match no client: ${advice}`
}

/** A certificate's subject has commas, and may have a wildcard: `User:CN=*.example.com,O=Example\, Inc.`. */
const principalAdvice = (principal: string): string | undefined => {
  const name = /^User:(\S.*)$/s.exec(principal)?.[1]
  if (name === undefined || name !== name.trim())
    return "write User:NAME, with a capital U and no space around the name"
  if (/[,;\s]User:/i.test(name) || /^[^=]*[,;]/.test(name)) return "repeat the flag for several principals"
  if (/(?<!CN=)\*|\*(?!\.)/.test(name)) return `a principal has no patterns, and only ${EVERYBODY} matches all users`
  return /(?<!\\),\s+[\w.]+=/.test(name) ? "write a certificate's subject without spaces after its commas" : undefined
}

/** A group or a transactional id can have any name, but these characters are far more likely to be a pattern or a list. */
const PATTERN_OR_LIST = /[*?,]|^[\s^]|\s$/

const nameMistake = ({ resourceType, resourceName: name, patternType }: Named): string | undefined => {
  if (name === WILDCARD && patternType === "Literal") return undefined
  const isMistake =
    resourceType === "User"
      ? principalAdvice(name.replace(/^(User:)?/, "User:")) !== undefined
      : (resourceType === "Topic" ? /[^\w.-]/ : PATTERN_OR_LIST).test(name)
  return isMistake
    ? `${name} would match nothing: repeat the flag for several names, and write a prefix without *, with --resource-pattern-type prefixed`
    : undefined
}
