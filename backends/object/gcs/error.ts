/**
 * Classifies the errors of Google Cloud Storage's JSON API [pure]. It maps the HTTP status and the response's `reason`
 * to an `ObjectStoreReason`, an outcome and a suggested fix.
 *
 * The outcome of a status below 500 is `definite`: the request was rejected and nothing changed. That includes 429,
 * which is returned before any work is done. The outcome of a 5xx response is `indefinite`: the request may have taken
 * effect. So is the outcome of 408, which means that the store timed out.
 *
 * Sources: cloud.google.com/storage/docs/json_api/v1/status-codes, and responses from fake-gcs-server.
 */
import type { ObjectStoreReason } from "#core/ports/object-store.ts"
import { responseText, PROXY_FIX, type TokenError, noTokenText } from "#backends/object/failure-text.ts"
import { clockFix, REASON_BY_STATUS, type StoreFailure, type ErrorResponse } from "#backends/object/http/fault.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"

export interface GcsErrorResponse extends ErrorResponse {
  readonly message: string
  /** The bucket's name at Google. */
  readonly bucket: string
}

export const classifyGcsError = (refusal: GcsErrorResponse): StoreFailure => {
  const outcome = refusal.status >= 500 || refusal.status === 408 ? "indefinite" : "definite"
  return { reason: reasonOf(refusal), outcome, text: responseText(refusal), fix: fixOf(refusal) }
}

/** The error code takes precedence over the HTTP status. */
const reasonOf = ({ operation, status, code }: GcsErrorResponse): ObjectStoreReason => {
  const byCode = REASON_BY_CODE[code]
  if (byCode !== undefined) return byCode
  if (status === 412) return operation === "put" ? "AlreadyExists" : "InvalidRequest"
  if (status === 404) return operation === "get" || operation === "head" ? "NotFound" : "Unavailable"
  // Other rejections are not reported as `InvalidRequest`, because keys are validated before a request is sent. The
  // cause must be something else: for example, a body that was damaged in transit gets a 400.
  return REASON_BY_STATUS[status] ?? "Unavailable"
}

/**
 * These error codes need their own entries, because Google returns the status 403 for some quotas and rate limits too,
 * and 403 normally means `AccessDenied`.
 */
const REASON_BY_CODE: Readonly<Record<string, ObjectStoreReason>> = {
  rateLimitExceeded: "Unavailable",
  userRateLimitExceeded: "Unavailable",
  quotaExceeded: "Unavailable",
  dailyLimitExceeded: "Unavailable",
  backendError: "Unavailable"
}

const PERMISSION: Readonly<Record<ObjectOperation, string>> = {
  put: "storage.objects.create",
  get: "storage.objects.get",
  // Without the permission to list, a request for a missing object gets a 403.
  head: "storage.objects.get and storage.objects.list",
  list: "storage.objects.list",
  delete: "storage.objects.delete"
}

const fixOf = (refusal: GcsErrorResponse): string | undefined => {
  const { operation, status, code, bucket } = refusal
  if (code in FIX_BY_CODE) return FIX_BY_CODE[code]
  if (status === 401) return clockFix(refusal.clockSkewMs) ?? RENEW_CREDENTIALS
  if (status === 403) {
    const grant = `grant ${PERMISSION[operation]} on bucket ${bucket} (roles/storage.objectUser grants everything that is needed)`
    return clockFix(refusal.clockSkewMs) ?? grant
  }
  if (status === 404 && operation !== "get" && operation !== "head")
    return `create the bucket ${bucket}, or correct its name in the topology`
  if (status === 407) return PROXY_FIX
  return status === 429 || status === 503 ? THROTTLED : undefined
}

const RENEW_CREDENTIALS = "the credentials are missing, wrong or expired: renew them (Application Default Credentials)"
const THROTTLED = "the store is throttling requests; they will be retried later"

const FIX_BY_CODE: Readonly<Record<string, string>> = {
  rateLimitExceeded: THROTTLED,
  userRateLimitExceeded: THROTTLED,
  quotaExceeded: "a quota of the project is used up: raise it",
  dailyLimitExceeded: "a quota of the project is used up: raise it",
  accountDisabled: "the account is disabled: check billing and the service account",
  userProjectMissing: "this is a Requester Pays bucket: set requesterPays: PROJECT for it in the topology"
}

const TOKEN_REFUSED =
  "the credentials were revoked or have expired, or this machine's clock is wrong: renew them, and check NTP"
const TOKEN_UNREACHABLE = "the token server cannot be reached: check the route to it, DNS and firewalls"
const NO_CREDENTIALS =
  "provide credentials that Google's default chain finds: GOOGLE_APPLICATION_CREDENTIALS, " +
  '"gcloud auth application-default login", or a service account of the machine'

/** Classifies a failure to get a token. The storage request itself was not sent. */
export const classifyGcsTokenError = (error: TokenError): StoreFailure => {
  const { status, code } = error
  const text = noTokenText(error)
  if (code === "invalid_grant" || code === "invalid_client" || code === "unauthorized_client") {
    return { reason: "AccessDenied", outcome: "definite", text, fix: TOKEN_REFUSED }
  }
  if (status === 0 && code !== "") return { reason: "Unavailable", outcome: "definite", text, fix: TOKEN_UNREACHABLE }
  if (status >= 500 || status === 429) return { reason: "Unavailable", outcome: "definite", text, fix: undefined }
  return { reason: "AccessDenied", outcome: "definite", text, fix: NO_CREDENTIALS }
}
