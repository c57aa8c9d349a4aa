/**
 * Kafka's client quotas [pure]: entities, keys, validation, filters and precedence.
 *
 * An entity is a user, a client id, both, or an IP address. The name null is the default, which applies to every entity
 * without its own quota. Quotas apply per agent, as Kafka's apply per broker. The log stores them as configs of a
 * resource that is named after the entity.
 */
import { limits } from "#core/model/limits.ts"

/** Maps each entity type to a name. The name null is the default entity. */
export type QuotaEntity = ReadonlyMap<string, string | null>

/** The key of each quota that agents enforce. The other quotas are only stored. */
export const ENFORCED_QUOTAS = {
  produce: "producer_byte_rate",
  fetch: "consumer_byte_rate",
  request: "request_percentage"
} as const

/** The config of an entity that holds the name of the mirror that has copied its quotas. */
export const QUOTA_OWNER = "mirror"

export const quotasIn = (configs: ReadonlyMap<string, string>): ReadonlyArray<{ key: string; value: number }> =>
  [...configs].flatMap(([key, value]) => (key === QUOTA_OWNER ? [] : [{ key, value: Number(value) }]))

export interface QuotaProblem {
  readonly kind: "invalid" | "unsupported"
  readonly text: string
}

const invalid = (text: string): QuotaProblem => ({ kind: "invalid", text })

const isQuotaEntityType = (type: string): boolean => type === "client-id" || type === "ip" || type === "user"

/** The numeric type of each quota key, spelled as in Kafka's error messages. */
const CLIENT_KEYS: ReadonlyMap<string, "LONG" | "DOUBLE" | "INT"> = new Map([
  ["consumer_byte_rate", "LONG"],
  ["controller_mutation_rate", "DOUBLE"],
  ["producer_byte_rate", "LONG"],
  ["request_percentage", "DOUBLE"]
])
const IP_KEYS: ReadonlyMap<string, "LONG" | "DOUBLE" | "INT"> = new Map([["connection_creation_rate", "INT"]])
const MAX_BY_KIND = { INT: 2 ** 31 - 1, LONG: 2 ** 63, DOUBLE: Number.MAX_VALUE }
const ARTICLES = { INT: "an", LONG: "a", DOUBLE: "a" }
const FRACTION_MIN = 1e-6

/** Returns what is wrong with the entity, or undefined if it is valid. */
export const quotaEntityProblem = (entity: QuotaEntity): QuotaProblem | undefined => {
  if (entity.size === 0) return invalid("Invalid empty client quota entity")
  for (const [type, name] of entity) {
    if (!isQuotaEntityType(type)) return invalid(`Unhandled client quota entity type: ${type}`)
    if (name === "") return invalid(`Empty ${type} not supported`)
    if (name !== null && name.length > limits.quotaNameLengthMax) {
      return invalid(`a quota's ${type} has at most ${limits.quotaNameLengthMax} characters, not ${name.length}`)
    }
  }
  if (!entity.has("ip")) return undefined
  if (entity.size > 1) {
    return invalid("Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId")
  }
  const ip = entity.get("ip")!
  return ip === null || isAddress(ip) ? undefined : invalid(`${ip} is not a valid IP or resolvable host.`)
}

/** Host names are not resolved: a handler must not wait for the network. */
const isAddress = (text: string): boolean =>
  /^(\d{1,3}\.){3}\d{1,3}$/.test(text)
    ? text.split(".").every((part) => Number(part) <= 255)
    : /^[\da-f:]+:[\da-f:.]*$/i.test(text)

/** Validates a quota key and value. The entity must already be valid. */
export const quotaProblem = (entity: QuotaEntity, key: string, value: number): QuotaProblem | undefined => {
  const kind = (entity.has("ip") ? IP_KEYS : CLIENT_KEYS).get(key)
  if (kind === undefined) return invalid(`Invalid configuration key ${key}`)
  // The negated comparison also rejects NaN.
  if (!(value > 0)) return invalid(`Quota ${key} must be greater than 0`)
  if (value > MAX_BY_KIND[kind]) return invalid(`Proposed value for ${key} is too large for ${ARTICLES[kind]} ${kind}.`)
  return kind !== "DOUBLE" && Math.abs(value % 1) > FRACTION_MIN
    ? invalid(`${key} cannot be a fractional value.`)
    : undefined
}

/** Returns the canonical resource name under which the log stores an entity's quotas. */
export const nameOfQuotaEntity = (entity: QuotaEntity): string =>
  JSON.stringify([...entity].toSorted(([left], [right]) => (left < right ? -1 : 1)))

export const quotaEntityOf = (name: string): QuotaEntity => new Map(JSON.parse(name) as Array<[string, string | null]>)

/**
 * A DescribeClientQuotas filter. `exact` has the entity types that must match a given name (null for the default
 * entity). `any` has the entity types that may have any name.
 */
interface QuotaFilter {
  readonly exact: QuotaEntity
  readonly any: ReadonlySet<string>
  /** Whether entities that have additional types are excluded. */
  readonly isStrict: boolean
}

export const matchesQuotaFilter = ({ exact, any, isStrict }: QuotaFilter, entity: QuotaEntity): boolean =>
  (!isStrict || entity.size === exact.size + any.size) &&
  exact.entries().every(([type, name]) => entity.get(type) === name) &&
  any.isSubsetOf(entity)

/** The index is the code in a request. */
const MATCH_TYPES = ["EXACT", "DEFAULT", "SPECIFIED"] as const

interface QuotaFilterComponent {
  readonly entityType: string
  readonly matchType: number
  readonly match: string | null
}

export const parseQuotaFilter = (
  components: ReadonlyArray<QuotaFilterComponent>,
  isStrict: boolean
): QuotaFilter | QuotaProblem => {
  const exact = new Map<string, string | null>()
  const any = new Set<string>()
  for (const component of components) {
    const { entityType, matchType, match } = component
    if (entityType === "") return invalid("Invalid empty entity type.")
    if (exact.has(entityType) || any.has(entityType)) {
      return invalid(`Entity type ${entityType} cannot appear more than once in the filter.`)
    }
    if (!isQuotaEntityType(entityType)) return { kind: "unsupported", text: `Unsupported entity type ${entityType}` }
    const problem = matchProblem(component)
    if (problem !== undefined) return invalid(problem)
    if (MATCH_TYPES[matchType] === "SPECIFIED") any.add(entityType)
    else exact.set(entityType, match)
  }
  const types = new Set([...exact.keys(), ...any])
  return types.has("ip") && types.size > 1
    ? invalid(
        "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component."
      )
    : { exact, any, isStrict }
}

const matchProblem = ({ matchType, match }: QuotaFilterComponent): string | undefined => {
  const name = MATCH_TYPES[matchType]
  if (name === undefined) return `Unknown match type ${matchType}`
  if (name === "EXACT")
    return match === null ? "Request specified MATCH_TYPE_EXACT, but set match string to null." : undefined
  return match === null ? undefined : `Request specified MATCH_TYPE_${name}, but also specified a match string.`
}

/** The quota that applies to a client. */
interface FoundQuota {
  readonly limit: number
  /** Which clients share the quota: all with the same user, the same client id, or the same user and client id. */
  readonly scope: "user" | "client" | "user and client"
}

/**
 * All quotas of one quota key. `find` returns the first quota that matches, in Kafka's order of precedence:
 * 1. this user and this client id
 * 2. this user and the default client id
 * 3. this user
 * 4. the default user and this client id
 * 5. the default user and the default client id
 * 6. the default user
 * 7. this client id
 * 8. the default client id
 */
export class QuotaTable {
  readonly #limits = new Map<string, number>()

  get isEmpty(): boolean {
    return this.#limits.size === 0
  }

  set(entity: QuotaEntity, limit: number): void {
    this.#limits.set(nameOfQuotaEntity(entity), limit)
  }

  find(user: string, clientId: string): FoundQuota | undefined {
    for (const [users, clientIds, scope] of ORDER) {
      const entity = new Map<string, string | null>()
      if (users !== undefined) entity.set("user", users === "named" ? user : null)
      if (clientIds !== undefined) entity.set("client-id", clientIds === "named" ? clientId : null)
      const limit = this.#limits.get(nameOfQuotaEntity(entity))
      if (limit !== undefined) return { limit, scope }
    }
    return undefined
  }
}

type Part = "named" | "default" | undefined

const ORDER: ReadonlyArray<readonly [users: Part, clientIds: Part, FoundQuota["scope"]]> = [
  ["named", "named", "user and client"],
  ["named", "default", "user and client"],
  ["named", undefined, "user"],
  ["default", "named", "user and client"],
  ["default", "default", "user and client"],
  ["default", undefined, "user"],
  [undefined, "named", "client"],
  [undefined, "default", "client"]
]

/** An entity overrides those with a higher number. */
export const precedenceOf = (entity: QuotaEntity): number => {
  const partOf = (type: string): Part =>
    entity.has(type) ? (entity.get(type) === null ? "default" : "named") : undefined
  return ORDER.findIndex(([users, clientIds]) => users === partOf("user") && clientIds === partOf("client-id"))
}
