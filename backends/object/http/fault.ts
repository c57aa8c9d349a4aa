/**
 * Classifies the failures of a request that occur below HTTP (sockets, TLS, DNS and timeouts), and maps each to an
 * `ObjectStoreReason` [pure].
 *
 * A failure is `definite` if no byte of the request can have left this process. Once the socket has connected, a
 * failure is `indefinite`, because the server may have read the whole request.
 *
 * A connection that breaks during a response is reported as `Unavailable`, not `Corrupt`, because only the network
 * failed. The store did not return wrong data.
 */
import { objectStoreLimits } from "#backends/object/limits.ts"
import type { ObjectStoreReason } from "#core/ports/object-store.ts"
import { PROXY_FIX, withFix } from "#backends/object/failure-text.ts"
import type { ExchangeFailure, HttpFaultKind } from "./exchange.ts"
import type { ObjectOperation } from "#backends/object/request-check.ts"

export class HttpFault extends Error {
  override readonly name = "HttpFault"
  readonly kind: HttpFaultKind
  /** True if bytes of the request may have reached the server. */
  readonly isSent: boolean
  readonly code: string
  /** The message without the host. */
  readonly detail: string

  constructor(host: string, { kind, isSent, detail, code = "" }: ExchangeFailure) {
    super(`${host}: ${detail}`)
    this.kind = kind
    this.isSent = isSent
    this.code = code
    this.detail = detail
  }
}

/** A failed call, as classified by an adapter's error tables. */
export interface StoreFailure {
  readonly reason: ObjectStoreReason
  /**
   * Whether the call certainly had no effect (`definite`). The outcome matters only for writes. A failed read is always
   * definite.
   */
  readonly outcome: "definite" | "indefinite"
  /** A description of the failure. */
  readonly text: string
  /** The suggested fix, if one is known. */
  readonly fix: string | undefined
}

/**
 * A failure of the store. `key` identifies the key that failed, because a call such as a bulk delete has several keys.
 */
export class CloudFault extends Error {
  override readonly name = "CloudFault"
  readonly failure: StoreFailure
  readonly key: string | undefined

  constructor(failure: StoreFailure, key?: string) {
    super(failure.fix === undefined ? failure.text : withFix(failure.text, failure.fix))
    this.failure = failure
    this.key = key
  }
}

export const cloudFault = (
  reason: ObjectStoreReason,
  text: string,
  more: { readonly outcome?: StoreFailure["outcome"]; readonly fix?: string } = {}
): CloudFault => new CloudFault({ reason, outcome: more.outcome ?? "definite", text, fix: more.fix })

export const classifyHttpFault = (fault: HttpFault): StoreFailure => {
  const outcome = fault.isSent ? "indefinite" : "definite"
  return { reason: REASON_BY_KIND[fault.kind] ?? "Unavailable", outcome, text: fault.message, fix: fixOf(fault) }
}

const REASON_BY_KIND: Partial<Record<HttpFaultKind, ObjectStoreReason>> = {
  timeout: "TimedOut",
  "too-long": "InvalidRequest"
}

const fixOf = ({ kind, code }: HttpFault): string | undefined => {
  if (kind === "socket") return fixOfSocketError(code)
  if (kind === "connect-timeout") return UNREACHABLE
  if (kind === "too-long") return "request a range"
  if (kind === "crowded")
    return "the store cannot keep up with the requests: check its latency, or use a different store"
  return undefined
}

/** What the Google and Azure adapters know about every response that is not a success. */
export interface ErrorResponse {
  readonly operation: ObjectOperation
  /** The HTTP status, or 0 if the response could not be read. */
  readonly status: number
  /** The store's error code, or an empty string if the response had none. */
  readonly code: string
  /** See `clockSkewOf`. */
  readonly clockSkewMs: number | undefined
}

/**
 * The reason for each HTTP status, for responses without a more specific error code. The Google and Azure adapters both
 * use this table. Every other status, such as 408, 409 and 429, is `Unavailable`.
 */
export const REASON_BY_STATUS: Readonly<Record<number, ObjectStoreReason>> = {
  401: "AccessDenied",
  403: "AccessDenied",
  407: "AccessDenied",
  416: "RangeNotSatisfiable"
}

/**
 * Returns the local clock minus the store's clock, given a response's Date header. Returns undefined if there was no
 * such header.
 */
export const clockSkewOf = (date: string | undefined, nowMs: number): number | undefined => {
  const atMs = Date.parse(date ?? "")
  return Number.isNaN(atMs) ? undefined : nowMs - atMs
}

/** Suggests fixing the clock if the skew is large. It is used when a signature or token is rejected. */
export const clockFix = (clockSkewMs: number | undefined): string | undefined =>
  clockSkewMs !== undefined && Math.abs(clockSkewMs) > objectStoreLimits.cloudClockSkewMs
    ? `this machine's clock is ${Math.round(Math.abs(clockSkewMs) / 1_000)} s ${clockSkewMs > 0 ? "ahead of" : "behind"} the store's: correct it (NTP)`
    : undefined

const UNREACHABLE = "check the endpoint, the route to it and the firewalls on the way"

const fixOfSocketError = (code: string): string | undefined => {
  if (code.startsWith("ERR_PROXY_")) return PROXY_FIX
  if (code in FIX_BY_CODE) return FIX_BY_CODE[code]
  if (code.startsWith("ERR_TLS_") || code.startsWith("ERR_SSL_") || code.startsWith("CERT_")) return FIX_TLS
  return undefined
}

const FIX_TLS = "TLS failed: check the endpoint's scheme and port, and any proxies that intercept TLS"
const FIX_UNKNOWN_CA =
  "the certificate's CA is not trusted: add it with NODE_EXTRA_CA_CERTS, or check which server is at this address"

const FIX_BY_CODE: Readonly<Record<string, string>> = {
  ENOTFOUND: "there is no such host: check the endpoint or account name, and this machine's DNS",
  EAI_AGAIN: "the host's name cannot be looked up now: check this machine's DNS",
  EAI_FAIL: "the host's name cannot be looked up: check this machine's DNS",
  ECONNREFUSED: "nothing is listening at this address: check the endpoint's port, and whether the store is running",
  EHOSTUNREACH: UNREACHABLE,
  ENETUNREACH: UNREACHABLE,
  ETIMEDOUT: UNREACHABLE,
  EMFILE: "this process has too many open files: raise its nofile limit",
  CERT_HAS_EXPIRED: "the store's certificate has expired, or this machine's clock is wrong",
  CERT_NOT_YET_VALID: "the store's certificate is not valid yet: this machine's clock may be wrong",
  DEPTH_ZERO_SELF_SIGNED_CERT: FIX_UNKNOWN_CA,
  SELF_SIGNED_CERT_IN_CHAIN: FIX_UNKNOWN_CA,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: FIX_UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT: FIX_UNKNOWN_CA,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: FIX_UNKNOWN_CA,
  ERR_TLS_CERT_ALTNAME_INVALID: "the certificate is for a different host: check the endpoint's name",
  EPROTO: FIX_TLS,
  HPE_INVALID_CONSTANT: "the server at this address does not use HTTP: check the endpoint's scheme and port"
}
