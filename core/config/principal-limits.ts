/**
 * Per-principal limits [pure], as dynamic broker configs in the style of `max.connections.per.ip`. They are not client
 * quotas, because kafka-configs.sh rejects quota keys that Kafka does not have.
 *
 * All unauthenticated clients share the principal User:ANONYMOUS, so only an explicit override changes its limits.
 */
import { ANONYMOUS } from "#core/security/rules/principal.ts"
import { ownerOf, type ProducerOwner } from "#core/security/rules/producer-owner.ts"
import { atLeast, type Check, type DynamicConfig, invalid, principalItems } from "./config-definition.ts"
import { memoized } from "#core/model/collections/memoized.ts"

export const CONNECTIONS_PER_PRINCIPAL = "max.connections.per.principal"
const PRODUCERS_PER_PRINCIPAL = "max.producers.per.principal"

const TRANSACTIONAL_IDS_PER_PRINCIPAL = "max.transactional.ids.per.principal"

const UNLIMITED = 2 ** 31 - 1
/**
 * The default of `max.producers.per.principal`. A producer counts once for each partition that it writes to, and each
 * pair of producer and partition uses about 300 bytes on every agent.
 */
const PRODUCERS_DEFAULT = 250_000
const PRODUCERS_ANONYMOUS = 2_000_000
/**
 * The default of `max.transactional.ids.per.principal`. Each id uses about 300 bytes on every agent until it expires.
 */
const TRANSACTIONAL_IDS_DEFAULT = 100_000
const TRANSACTIONAL_IDS_ANONYMOUS = 500_000

/** Splits an entry at its last colon. */
const OVERRIDE = /^(User:.+):(\d{1,10})$/

const overridesProblem: Check = (parsed, name) => {
  const wrong = principalItems(parsed).find((item) => !OVERRIDE.test(item) || /:\d+[,\s]+User:/.test(item))
  return wrong === undefined
    ? undefined
    : invalid(name, parsed, `${wrong} is not User:NAME:COUNT; separate entries with semicolons`)
}

const withOverrides = (name: string, defaultValue: number, doc: string): ReadonlyArray<DynamicConfig> => [
  { name, type: "int", defaultValue: String(defaultValue), check: atLeast(1), doc },
  {
    name: `${name}.overrides`,
    type: "string",
    defaultValue: "",
    check: overridesProblem,
    doc: `Overrides ${name} for specific principals, as a semicolon-separated list of User:NAME:COUNT.`
  }
]

export const PRINCIPAL_CONFIGS: ReadonlyArray<DynamicConfig> = [
  ...withOverrides(
    CONNECTIONS_PER_PRINCIPAL,
    UNLIMITED,
    "The maximum number of connections from one principal to one agent."
  ),
  ...withOverrides(
    PRODUCERS_PER_PRINCIPAL,
    PRODUCERS_DEFAULT,
    "The maximum number of idempotent producers that the cluster tracks for one principal. A producer counts once for each partition that it writes to."
  ),
  ...withOverrides(
    TRANSACTIONAL_IDS_PER_PRINCIPAL,
    TRANSACTIONAL_IDS_DEFAULT,
    "The maximum number of transactional ids that one principal may create. An id counts until it expires."
  )
]

export interface PrincipalLimits {
  readonly connectionsMax: (principal: string) => number
  /** Use only cluster-wide configs for this, because all agents must evict the same producers at the same log entry. */
  readonly producersMax: (owner: ProducerOwner) => number
  readonly transactionalIdsMax: (owner: ProducerOwner) => number
}

/** Returns the limits for a map of configs. The map is immutable, so it is parsed only once. */
export const principalLimitsOf = memoized((configs: ReadonlyMap<string, string>): PrincipalLimits => {
  const overridesOf = (name: string, ofAnonymous: number): ReadonlyArray<readonly [string, number]> => [
    [ANONYMOUS, ofAnonymous],
    ...principalItems(configs.get(`${name}.overrides`) ?? "").map((item) => {
      const [, principal, count] = OVERRIDE.exec(item)!
      return [principal!, Number(count)] as const
    })
  ]
  const connections = new Map(overridesOf(CONNECTIONS_PER_PRINCIPAL, UNLIMITED))
  const byOwner = (name: string, ofOthers: number, ofAnonymous: number): ((owner: ProducerOwner) => number) => {
    const overrides = new Map(overridesOf(name, ofAnonymous).map(([principal, count]) => [ownerOf(principal), count]))
    const max = Number(configs.get(name) ?? ofOthers)
    return (owner) => overrides.get(owner) ?? max
  }
  const connectionsMax = Number(configs.get(CONNECTIONS_PER_PRINCIPAL) ?? UNLIMITED)
  return {
    connectionsMax: (principal) => connections.get(principal) ?? connectionsMax,
    producersMax: byOwner(PRODUCERS_PER_PRINCIPAL, PRODUCERS_DEFAULT, PRODUCERS_ANONYMOUS),
    transactionalIdsMax: byOwner(
      TRANSACTIONAL_IDS_PER_PRINCIPAL,
      TRANSACTIONAL_IDS_DEFAULT,
      TRANSACTIONAL_IDS_ANONYMOUS
    )
  }
})
