/**
 * Applies the quotas in the log to the requests of this agent.
 *
 * The quotas measure bytes of produce requests, bytes of fetch responses, and the time from the start of a request
 * until it first waits, plus the time that worker threads spend on it. A response that exceeds a quota is still sent,
 * because its bytes have already been read. The client is throttled afterwards.
 */
import { type Clock, Effect } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type Api } from "#core/protocol/schema.ts"
import { userOf } from "#core/security/rules/principal.ts"
import { type CountedRequest } from "#core/server/dispatcher.ts"
import { type RequestContext } from "#core/server/reply.ts"
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { ENFORCED_QUOTAS, quotaEntityOf, QuotaTable } from "#core/config/client-quota.ts"
import { limits } from "#core/model/limits.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { trackLimit } from "#core/telemetry/limit-usage.ts"
import { agentLimits } from "../limits.ts"

/** The responses of these APIs count against `consumer_byte_rate`. */
export const FETCH_APIS: ReadonlySet<number> = new Set([Fetch.key, ShareFetch.key])

type Requester = Pick<RequestContext, "principal" | "clientId">

const NANOS_PER_MS = 1e6

export const makeRequestQuotas = Effect.fnUntraced(function* (log: CommitLog["Service"], clock: Clock.Clock) {
  const quotas = new ClientQuotas()
  let isStale = true
  const end = log.onApplied(({ effects }) => {
    if (effects.some(isOfQuota)) isStale = true
  })
  yield* Effect.addFinalizer(() => Effect.sync(end))
  const current = (): ClientQuotas => {
    if (isStale) {
      isStale = false
      const resources = log.state.configured("quota")
      quotas.replace(resources.map((resource) => ({ name: resource.name, configs: log.state.configsOf(resource) })))
    }
    return quotas
  }
  const nowMs = (): number => Number(clock.monotonicTimeNanosUnsafe()) / NANOS_PER_MS
  // The usage is sampled once per second, and most throttle times are shorter than that.
  yield* trackLimit("client_quotas", () => (quotas.throttledUntilMs > nowMs() - 1_000 ? 1 : 0))
  return {
    begin: (api: Api, requester: Requester, requestBytes: number): CountedRequest | undefined =>
      current().isEmpty ? undefined : new Counted(quotas, nowMs, { api, requestBytes, client: clientOf(requester) }),
    fetchBytesMax: (requester: Requester): number => current().fetchBytesMax(clientOf(requester))
  }
})

const isOfQuota = (effect: { readonly kind: string; readonly resource?: { readonly type: string } }): boolean =>
  effect.kind === "configured" && effect.resource?.type === "quota"

const clientOf = ({ principal, clientId }: Requester): Client => ({ user: userOf(principal), clientId: clientId ?? "" })

type Request = { readonly api: Api; readonly requestBytes: number; readonly client: Client }

class Counted implements CountedRequest {
  readonly #quotas: ClientQuotas
  readonly #nowMs: () => number
  readonly #request: Request
  /**
   * The time at which the request started. It is undefined if there are no request time quotas, because reading the
   * clock is the most expensive part of quota accounting.
   */
  readonly #startedMs: number | undefined
  #workedMs: number | undefined
  #threadMs = 0

  constructor(quotas: ClientQuotas, nowMs: () => number, request: Request) {
    this.#quotas = quotas
    this.#nowMs = nowMs
    this.#request = request
    this.#startedMs = quotas.countsTime ? nowMs() : undefined
  }

  readonly onWaiting = (): void => {
    if (this.#startedMs !== undefined) this.#workedMs ??= this.#nowMs() - this.#startedMs
  }

  readonly countWork = (ms: number): void => {
    this.#threadMs += ms
  }

  complete(responseBytes: number): number {
    const { api, requestBytes, client } = this.#request
    const nowMs = this.#nowMs()
    let ofBytes = 0
    if (api.key === Produce.key) ofBytes = this.#quotas.use("produce", client, requestBytes, nowMs)
    else if (FETCH_APIS.has(api.key)) ofBytes = this.#quotas.use("fetch", client, responseBytes, nowMs)
    if (this.#startedMs === undefined) return ofBytes
    this.#workedMs ??= nowMs - this.#startedMs
    return Math.max(ofBytes, this.#quotas.use("request", client, this.#workedMs + this.#threadMs, nowMs))
  }
}

/** What a quota measures: bytes of produce requests, bytes of fetch responses, or milliseconds of processing time. */
export type QuotaKind = "produce" | "fetch" | "request"

/** The quotas of an entity, as stored in the log. */
export interface QuotaConfigs {
  readonly name: string
  readonly configs: ReadonlyMap<string, string>
}

const KINDS: ReadonlyArray<QuotaKind> = ["produce", "fetch", "request"]
/** 1 % of one core for a second, in milliseconds. */
const MS_PER_PERCENT = 10
/** A rate higher than any client can reach, and low enough that sums stay finite. */
const RATE_MAX = Number.MAX_SAFE_INTEGER

/** Returns how much of its quota a client may use in one burst. */
const burstOf = (perSecond: number): number => (perSecond * agentLimits.quotaWindowMs) / 1_000

/** The rate of a client's quota, and the key of its token bucket. */
type Quota = { readonly key: string; readonly rate: number }

/** A client's quota of each kind, or null if it has none of that kind. */
type Found = { -readonly [Kind in QuotaKind]?: Quota | null }

interface Client {
  readonly user: string
  readonly clientId: string
}

/**
 * Tracks each client's quota usage on this agent, and computes throttle times (KIP-13, 124, 219).
 *
 * As in Kafka, a client may use ten seconds' worth of its quota in one burst. A client that uses more is throttled
 * until it is within its rate again. Kafka measures usage by summing one-second windows. This class uses a token
 * bucket, which has the same effect and costs only two additions per request.
 *
 * Invariants:
 * - If no quotas are defined, nothing is looked up or stored.
 * - Memory is bounded. If there are very many clients, the least recently active ones are forgotten, along with their
 *   excess usage.
 */
export class ClientQuotas {
  throttledUntilMs = Number.NEGATIVE_INFINITY
  isEmpty = true
  #tables: Readonly<Record<QuotaKind, QuotaTable>> = buildTables([])
  /** The cached quota lookups, by user and client id. */
  readonly #found = new BoundedMap<string, Found>(agentLimits.quotaClientsMax)
  readonly #allowances = new BoundedMap<string, TokenBucket>(agentLimits.quotaClientsMax)
  /** The key of the most recently used entry in `#allowances`. */
  #newest = ""

  /** Replaces all quotas. A client whose quota is unchanged keeps its usage. */
  replace(quotas: Iterable<QuotaConfigs>): void {
    this.#tables = buildTables(quotas)
    this.#found.clear()
    this.isEmpty = KINDS.every((kind) => this.#tables[kind].isEmpty)
    if (this.isEmpty) {
      this.#allowances.clear()
      this.#newest = ""
    }
  }

  get size(): number {
    return Math.max(this.#found.size, this.#allowances.size)
  }

  /** Whether any quota limits processing time. */
  get countsTime(): boolean {
    return !this.#tables.request.isEmpty
  }

  /** Records a client's usage, and returns its throttle time in milliseconds. */
  use(kind: QuotaKind, client: Client, amount: number, nowMs: number): number {
    const found = this.#find(kind, client)
    if (found === undefined) return 0
    const allowance = this.#allowances.get(found.key) ?? new TokenBucket(found.rate, burstOf(found.rate))
    if (found.key !== this.#newest) {
      this.#newest = found.key
      this.#allowances.set(found.key, allowance)
    }
    const throttleMsMax = kind === "request" ? agentLimits.requestThrottleMsMax : agentLimits.throttleMsMax
    const throttleMs = Math.min(allowance.take(amount, nowMs), throttleMsMax)
    if (throttleMs > 0) this.throttledUntilMs = Math.max(this.throttledUntilMs, nowMs + throttleMs)
    return throttleMs
  }

  /** Returns the size of the largest fetch response that does not exceed the quota on its own. */
  fetchBytesMax(client: Client): number {
    const found = this.#find("fetch", client)
    if (found === undefined) return Number.POSITIVE_INFINITY
    return Math.max(1, Math.floor(burstOf(found.rate)))
  }

  #find(kind: QuotaKind, { user, clientId: given }: Client): Quota | undefined {
    if (this.#tables[kind].isEmpty) return undefined
    const clientId = given.length > limits.quotaNameLengthMax ? cut(given) : given
    const client = `${user}\n${clientId}`
    let known = this.#found.get(client)
    if (known === undefined) this.#found.set(client, (known = {}))
    if (known[kind] === undefined) known[kind] = found(kind, this.#tables[kind], { user, clientId }) ?? null
    return known[kind] ?? undefined
  }
}

/**
 * Truncates a very long client id, because ten thousand untruncated ids could take gigabytes. The result is one
 * character longer than the longest client id that a quota may specify, so it matches no quota for a specific id. The
 * result is a copy, because a slice would keep the whole string in memory.
 */
const cut = (clientId: string): string => Buffer.from(clientId.slice(0, limits.quotaNameLengthMax + 1)).toString()

/** Looks up a client's quota. The rate is part of the key, so a changed quota starts with a full token bucket. */
const found = (kind: QuotaKind, table: QuotaTable, { user, clientId }: Client): Quota | undefined => {
  const quota = table.find(user, clientId)
  if (quota === undefined) return undefined
  const { limit: rate, scope } = quota
  return { key: JSON.stringify([kind, rate, scope === "client" ? "" : user, scope === "user" ? "" : clientId]), rate }
}

const buildTables = (quotas: Iterable<QuotaConfigs>): Readonly<Record<QuotaKind, QuotaTable>> => {
  const tables = { produce: new QuotaTable(), fetch: new QuotaTable(), request: new QuotaTable() }
  for (const { name, configs } of quotas) {
    for (const kind of KINDS) {
      const limit = Number(configs.get(ENFORCED_QUOTAS[kind]))
      const rate = Math.min(kind === "request" ? limit * MS_PER_PERCENT : limit, RATE_MAX)
      if (limit > 0) tables[kind].set(quotaEntityOf(name), rate)
    }
  }
  return tables
}
