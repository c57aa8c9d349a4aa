/**
 * Applies the quotas in the log to the requests of this agent.
 *
 * The quotas measure bytes of produce requests, bytes of fetch responses, and the time from the start of a request
 * until it first waits, plus the time that worker threads spend on it. A response that exceeds a quota is still sent,
 * because its bytes have already been read. The client is throttled afterwards.
 */
import { type Clock, Effect, type Scope } from "effect"
import { type CommitLog } from "#core/log/commit-log.ts"
import { Fetch } from "#core/protocol/api/01-fetch.ts"
import { ShareFetch } from "#core/protocol/api/78-share-fetch.ts"
import { Produce } from "#core/protocol/api/00-produce.ts"
import { type Api } from "#core/protocol/schema.ts"
import { type Client, ClientQuotas } from "./client-quotas.ts"
import { userOf } from "#core/security/rules/principal.ts"
import { type CountedRequest, type Quotas } from "#core/server/dispatcher.ts"
import { type RequestContext } from "#core/server/reply.ts"

/** The responses of these APIs count against `consumer_byte_rate`. */
export const FETCH_APIS: ReadonlySet<number> = new Set([Fetch.key, ShareFetch.key])

type Requester = Pick<RequestContext, "principal" | "clientId">

export interface RequestQuotas extends Quotas {
  /** See `ClientQuotas.fetchBytesMax`. */
  readonly fetchBytesMax: (client: Requester) => number
}

const NANOS_PER_MS = 1e6

export const makeRequestQuotas = Effect.fnUntraced(function* (
  log: CommitLog["Service"],
  clock: Clock.Clock
): Effect.fn.Return<RequestQuotas, never, Scope.Scope> {
  const quotas = new ClientQuotas()
  let isStale = true
  const end = log.onApplied(({ effects }) => {
    if (effects.some(isOfQuota)) isStale = true
  })
  yield* Effect.addFinalizer(() => Effect.sync(end))
  const current = (): ClientQuotas => {
    if (isStale) {
      isStale = false
      quotas.replace(
        log.state
          .configured("quota")
          .map((resource) => ({ name: resource.name, configs: log.state.configsOf(resource) }))
      )
    }
    return quotas
  }
  const nowMs = (): number => Number(clock.monotonicTimeNanosUnsafe()) / NANOS_PER_MS
  return {
    begin: (api, requester, requestBytes) =>
      current().isEmpty ? undefined : new Counted(quotas, nowMs, { api, requestBytes, client: clientOf(requester) }),
    fetchBytesMax: (requester) => current().fetchBytesMax(clientOf(requester))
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
    const ofBytes =
      api.key === Produce.key
        ? this.#quotas.use("produce", client, requestBytes, nowMs)
        : FETCH_APIS.has(api.key)
          ? this.#quotas.use("fetch", client, responseBytes, nowMs)
          : 0
    if (this.#startedMs === undefined) return ofBytes
    this.#workedMs ??= nowMs - this.#startedMs
    return Math.max(ofBytes, this.#quotas.use("request", client, this.#workedMs + this.#threadMs, nowMs))
  }
}
