/**
 * Tracks each client's quota usage on this agent, and computes throttle times (KIP-13, 124, 219) [pure].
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
import { BoundedMap } from "#core/model/collections/bounded-map.ts"
import { quotaEntityOf, type QuotaKey, QuotaTable } from "#core/config/client-quota.ts"
import { limits } from "#core/model/limits.ts"
import { TokenBucket } from "#core/model/token-bucket.ts"
import { agentLimits } from "../limits.ts"

/** What a quota measures: bytes of produce requests, bytes of fetch responses, or milliseconds of processing time. */
export type QuotaKind = "produce" | "fetch" | "request"

/** The quotas of an entity, as stored in the log. */
export interface QuotaConfigs {
  readonly name: string
  readonly configs: ReadonlyMap<string, string>
}

const KEY_BY_KIND: Readonly<Record<QuotaKind, QuotaKey>> = {
  produce: "producer_byte_rate",
  fetch: "consumer_byte_rate",
  request: "request_percentage"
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

export interface Client {
  readonly user: string
  readonly clientId: string
}

export class ClientQuotas {
  #tables: Readonly<Record<QuotaKind, QuotaTable>> = buildTables([])
  #isEmpty = true
  /** The cached quota lookups, by user and client id. */
  readonly #found = new BoundedMap<string, Found>(agentLimits.quotaClientsMax)
  readonly #allowances = new BoundedMap<string, TokenBucket>(agentLimits.quotaClientsMax)
  /** The key of the most recently used entry in `#allowances`. */
  #newest = ""

  /** Replaces all quotas. A client whose quota is unchanged keeps its usage. */
  replace(quotas: Iterable<QuotaConfigs>): void {
    this.#tables = buildTables(quotas)
    this.#found.clear()
    this.#isEmpty = KINDS.every((kind) => this.#tables[kind].isEmpty)
    if (this.#isEmpty) {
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

  get isEmpty(): boolean {
    return this.#isEmpty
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
    return Math.min(
      allowance.take(amount, nowMs),
      kind === "request" ? agentLimits.requestThrottleMsMax : agentLimits.throttleMsMax
    )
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
    if (known === undefined) {
      this.#found.set(client, (known = {}))
    }
    let own = known[kind]
    if (own === undefined) known[kind] = own = found(kind, this.#tables[kind], { user, clientId }) ?? null
    return own ?? undefined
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
      const limit = Number(configs.get(KEY_BY_KIND[kind]))
      const rate = Math.min(kind === "request" ? limit * MS_PER_PERCENT : limit, RATE_MAX)
      if (limit > 0) tables[kind].set(quotaEntityOf(name), rate)
    }
  }
  return tables
}
