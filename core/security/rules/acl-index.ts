/**
 * An index of all ACLs, for fast authorization decisions [pure].
 *
 * A lookup reads the literal pattern, the wildcard pattern, and one prefixed pattern for each prefix length in use.
 * From these patterns it reads only the rules for the client's principal and for `User:*`. So the cost of a lookup does
 * not grow with the ACLs of other resources or principals. Adding or removing an ACL is equally cheap.
 */
import { aclOfKey } from "./acl-codes.ts"
import { addressBitsOf } from "#core/model/address-prefix.ts"
import { canonicalHost } from "#core/model/host.ts"
import { hostPrefixOf } from "./acl-host.ts"
import { type Acl, EVERYBODY, type Resource, RESOURCE_TYPES, WILDCARD } from "./acl.ts"
import { type OperationSet, operationsOf } from "./operation-set.ts"

export interface Client {
  readonly principal: string
  /** The client's address in canonical form (see `canonicalHost`). */
  readonly host: string
  /** The bits of the address, or an empty string if the host is not an address. */
  readonly bits: string
}

export const clientOf = (principal: string, host: string): Client => ({
  principal,
  host: canonicalHost(host),
  bits: addressBitsOf(host) ?? ""
})

export interface Rule {
  readonly acl: Acl
  /** The bits of the ACL's host (see `hostPrefixOf`). */
  readonly hostPrefix: string | undefined
  readonly operations: OperationSet
}

/** The rules by principal. No set is empty. */
type Rules = Map<string, Set<Rule>>

/** The patterns of one resource type, by name. Every pattern has at least one rule. */
class Patterns {
  readonly Literal = new Map<string, Rules>()
  readonly Prefixed = new Map<string, Rules>()
  /** The number of prefixed ACLs for each prefix length. */
  readonly prefixLengths = new Map<number, number>()
}

export class AclIndex {
  /** Increases with each change. */
  version = 0
  readonly #byKey = new Map<string, Rule>()
  readonly #byType = new Map(RESOURCE_TYPES.map((type) => [type, new Patterns()]))
  readonly #byPrincipal: Rules = new Map()
  /** The number of ACLs for each host prefix, and for each length of one. */
  readonly #hosts = new Map<string, number>()
  readonly #hostLengths = new Map<number, number>()

  get size(): number {
    return this.#byKey.size
  }

  all(): ReadonlyArray<Acl> {
    return Array.from(this.#byKey.values(), ({ acl }) => acl)
  }

  /**
   * Adds the ACL with this key (see `aclKey`). An ACL with an unknown code is ignored, because it cannot apply to
   * anything that this agent serves.
   */
  add(key: string): void {
    const acl = aclOfKey(key)
    if (typeof acl === "string" || this.#byKey.has(key)) return
    const rule = { acl, hostPrefix: hostPrefixOf(acl.host), operations: operationsOf(acl) }
    const byName = this.#byType.get(acl.resourceType)![acl.patternType]
    const rules: Rules = byName.getOrInsert(acl.resourceName, new Map())
    for (const each of [rules, this.#byPrincipal])
      each.set(acl.principal, (each.get(acl.principal) ?? new Set<Rule>()).add(rule))
    this.#byKey.set(key, rule)
    this.#count(rule, 1)
  }

  delete(key: string): void {
    const rule = this.#byKey.get(key)
    if (rule === undefined) return
    const { resourceType, patternType, resourceName, principal } = rule.acl
    const byName = this.#byType.get(resourceType)![patternType]
    const rules = byName.get(resourceName)!
    for (const each of [rules, this.#byPrincipal]) {
      const own = each.get(principal)!
      own.delete(rule)
      if (own.size === 0) each.delete(principal)
    }
    if (rules.size === 0) byName.delete(resourceName)
    this.#byKey.delete(key)
    this.#count(rule, -1)
  }

  /** Returns the client's rules for the resource, or undefined if the resource has no ACL for any principal. */
  rulesOn(client: Client, { resourceType, resourceName }: Resource): ReadonlyArray<Rule> | undefined {
    const { Literal, Prefixed, prefixLengths } = this.#byType.get(resourceType)!
    const candidates = [Literal.get(resourceName), Literal.get(WILDCARD)]
    for (const length of prefixLengths.keys()) {
      if (length <= resourceName.length) candidates.push(Prefixed.get(resourceName.slice(0, length)))
    }
    const patterns = candidates.filter((rules) => rules !== undefined)
    return patterns.length === 0 ? undefined : rulesIn(patterns, client)
  }

  /** The client's rules for all resources. */
  rulesOf(client: Client): ReadonlyArray<Rule> {
    return rulesIn([this.#byPrincipal], client)
  }

  /**
   * Returns the longest host prefix of any ACL that matches the client. Every other host that matches contains that one,
   * so the same ACL hosts match all clients with the same result.
   */
  narrowestHostOf({ bits }: Client): string {
    let longest = 0
    for (const length of this.#hostLengths.keys())
      if (length > longest && length <= bits.length && this.#hosts.has(bits.slice(0, length))) longest = length
    return bits.slice(0, longest)
  }

  #count({ acl, hostPrefix }: Rule, step: 1 | -1): void {
    const { prefixLengths } = this.#byType.get(acl.resourceType)!
    if (acl.patternType === "Prefixed") count(prefixLengths, acl.resourceName.length, step)
    if (hostPrefix !== undefined) {
      count(this.#hosts, hostPrefix, step)
      count(this.#hostLengths, hostPrefix.length, step)
    }
    this.version += 1
  }
}

const rulesIn = (patterns: ReadonlyArray<Rules>, { principal, bits }: Client): ReadonlyArray<Rule> => {
  const found: Array<Rule> = []
  for (const rules of patterns) {
    for (const name of [principal, EVERYBODY]) {
      for (const rule of rules.get(name) ?? [])
        if (rule.hostPrefix !== undefined && bits.startsWith(rule.hostPrefix)) found.push(rule)
    }
  }
  return found
}

const count = <Key>(counts: Map<Key, number>, key: Key, step: number): void => {
  const sum = (counts.get(key) ?? 0) + step
  if (sum === 0) counts.delete(key)
  else counts.set(key, sum)
}
