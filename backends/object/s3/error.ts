/**
 * Classifies the failures of S3 calls [pure]. It maps error codes, HTTP statuses and socket errors to an
 * `ObjectStoreReason`, an outcome and a suggested fix.
 *
 * The outcome of a failed write is `definite` if the write certainly had no effect, and `indefinite` otherwise:
 * - It is definite if the request was never sent: there was no address, connection, credentials or session, or the
 *   certificate was not trusted.
 * - It is definite if the store rejected the request (4xx). That includes 409 `ConditionalRequestConflict`, although
 *   the outcome of an earlier request for the key may still be unknown.
 * - It is indefinite in all other cases. After a 5xx response, even 503 `SlowDown`, the object may have been stored. If
 *   a connection breaks, the store may already have received the whole request. The caller learns the outcome by
 *   reading the object back (replication/quorum/copy-put.ts).
 *
 * A store's messages are shown to users, but the classification never depends on their text.
 *
 * Sources: "Error responses" in the AWS S3 API reference, and the additional codes of MinIO, Ceph and versitygw.
 */
import type { ObjectStoreReason } from "#core/ports/object-store.ts"
import { responseText, DAMAGED_FIX, failureText, placeText, PROXY_FIX } from "#backends/object/failure-text.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"
import { partitionOfRegion } from "#core/ports/cloud-endpoints.ts"
import { type StoreFailure } from "../http/fault.ts"

/** The facts about a failure, as plain data without the SDK's classes. */
export interface S3Failure {
  /** S3's code, the errno, or the name of the error. */
  readonly code: string
  /** The HTTP status, or undefined if there was no response. */
  readonly status: number | undefined
  readonly message: string
  /** The step that failed. In every phase except `request`, the request itself was not sent. */
  readonly phase: "credentials" | "session" | "connect" | "request"
  /** The bucket's region, as reported by the store. */
  readonly region?: string | undefined
}

/** The details of the call that a suggested fix can mention. */
export interface S3Place {
  readonly operation: ObjectOperation
  readonly bucket: string
  /** The prefix of all keys in the bucket. */
  readonly prefix: string
  readonly region: string | undefined
  readonly endpoint: string | undefined
  readonly isExpress: boolean
}

export const classifyS3Failure = (failure: S3Failure, place: S3Place): Omit<StoreFailure, "text"> => {
  const row = rowOf(failure, place)
  const fix = typeof row.fix === "function" ? row.fix(place, failure) : row.fix
  const isRead = place.operation === "get" || place.operation === "head" || place.operation === "list"
  const outcome = isRead || failure.phase !== "request" ? "definite" : (row.outcome ?? outcomeOf(failure))
  return { reason: row.reason, outcome, fix }
}

export const s3Message = (failure: S3Failure, place: S3Place, fix: string | undefined): string =>
  failureText({
    during: failure.phase === "session" ? "CreateSession" : place.operation,
    place: placeText(`s3://${place.bucket}/${place.prefix}`, place.endpoint),
    what: responseText(failure),
    fix
  })

interface Row {
  readonly reason: ObjectStoreReason
  /** Overrides the outcome that follows from the HTTP status. */
  readonly outcome?: "definite" | "indefinite"
  readonly fix?: string | ((place: S3Place, failure: S3Failure) => string)
}

const addressOf = (place: S3Place): string =>
  place.endpoint ?? `AWS in ${place.region ?? "the region of the environment"}`

const rowOf = (failure: S3Failure, place: S3Place): Row => {
  if (failure.phase === "credentials") return { reason: "AccessDenied", fix: NO_CREDENTIALS }
  // A put or a list does not need an existing key, so its 404 means that the bucket is missing.
  if (failure.code === "NoSuchKey" && (place.operation === "put" || place.operation === "list")) return MISSING
  const { status } = failure
  return (
    ROWS[failure.code] ??
    (failure.code.startsWith("KMS.") ? KEY_SERVICE : undefined) ??
    (failure.code.startsWith("ERR_SSL") || failure.code.startsWith("ERR_TLS") ? UNTRUSTED : undefined) ??
    (failure.code.startsWith("HPE_") ? NOT_HTTP : undefined) ??
    (status === undefined ? BROKEN : (STATUS_ROWS[status] ?? rowOfClass(status)))
  )
}

const outcomeOf = ({ status, code }: S3Failure): "definite" | "indefinite" => {
  if (status !== undefined) return status >= 300 && status < 500 ? "definite" : "indefinite"
  return NEVER_SENT.has(code) ? "definite" : "indefinite"
}

const rowOfClass = (status: number): Row => {
  if (status >= 500) return SERVER_ERROR
  if (status >= 300 && status < 400) return WRONG_REGION
  // A 4xx is not InvalidRequest: keys are validated before a request is sent, so the problem is on the store's side. A
  // status that reported success means that the response could not be parsed.
  return NOT_HTTP
}

const NO_CREDENTIALS =
  "give the agent credentials: a role of the machine or pod, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or " +
  "AWS_PROFILE, or the bucket's credentials in the topology"

const wrongRegionFix = (place: S3Place, { region }: S3Failure): string =>
  region === undefined
    ? `the bucket is not in ${place.region ?? "the SDK's default region"}: set the correct region= in its URL`
    : `the bucket is in ${region}: set region=${region} in its URL (now ${place.region ?? "none"})`

const deniedFix = (place: S3Place, failure: S3Failure): string => {
  const { action, resource } = s3Permission(place)
  if (place.isExpress)
    return `allow ${action}${failure.phase === "session" ? "" : " with SessionMode ReadWrite"} on ${resource}`
  const missing =
    place.operation === "get" || place.operation === "head"
      ? `, and s3:ListBucket on ${s3Permission({ ...place, operation: "list" }).resource} (without it, a missing key also causes this error)`
      : ""
  return `allow ${action} on ${resource}${missing}; also check the bucket policy and the key policy`
}

const MISSING: Row = {
  reason: "Unavailable",
  fix: (place) => `create the bucket ${place.bucket} at ${addressOf(place)}, or correct its URL in the topology`
}
const WRONG_REGION: Row = { reason: "Unavailable", fix: wrongRegionFix }
const DENIED: Row = { reason: "AccessDenied", fix: deniedFix }
const SERVER_ERROR: Row = { reason: "Unavailable", fix: "the store has an internal problem: wait, or check its status" }
const SLOW_DOWN: Row = {
  reason: "Unavailable",
  fix: "the store is throttling requests: raise flush.interval.ms (fewer requests), or wait until it has scaled"
}
const KEY_SERVICE: Row = {
  reason: "AccessDenied",
  fix: "the bucket's encryption key cannot be used: allow kms:GenerateDataKey and kms:Decrypt, and check whether it is enabled"
}
const FULL: Row = {
  reason: "StorageFull",
  outcome: "definite",
  fix: "disk full: free up space in the store, or raise the quota"
}
const UNTRUSTED: Row = {
  reason: "Unavailable",
  fix: (place) =>
    `the certificate of ${addressOf(place)} is not trusted: set NODE_EXTRA_CA_CERTS to its CA's file, or use a ` +
    "certificate that is valid for this name"
}
const NO_ADDRESS: Row = {
  reason: "Unavailable",
  fix: (place) =>
    `the host name of ${addressOf(place)} cannot be resolved: check the endpoint's name` +
    (place.endpoint === undefined ? " and region=" : ", DNS, and whether it needs path-style=true")
}
const NOT_LISTENING: Row = {
  reason: "Unavailable",
  fix: (place) =>
    `nothing is responding at ${addressOf(place)}: check that the store is running, and check the port and the firewall`
}
const BROKEN: Row = { reason: "Unavailable" }
const PROXIED: Row = { reason: "Unavailable", fix: PROXY_FIX }
const NOT_HTTP: Row = { reason: "Unavailable", fix: "the response does not come from S3: check the endpoint" }
const DAMAGED: Row = { reason: "Unavailable", fix: DAMAGED_FIX }
const CLOCK_SKEW: Row = { reason: "Unavailable", fix: "this machine's clock is wrong: synchronise it (chrony, ntpd)" }
const EXPIRED: Row = {
  reason: "AccessDenied",
  fix: "the credentials have expired: renew them, or use a role that the SDK renews by itself"
}
const INVALID: Row = { reason: "InvalidRequest" }
const NESTED: Row = {
  reason: "InvalidRequest",
  fix: "the store keeps keys as files: no key can be a directory of another"
}

const forCodes = (row: Row, ...codes: ReadonlyArray<string>) => Object.fromEntries(codes.map((code) => [code, row]))

const ROWS: Readonly<Record<string, Row>> = {
  NoSuchKey: { reason: "NotFound" },
  PreconditionFailed: { reason: "AlreadyExists" },
  InvalidRange: { reason: "RangeNotSatisfiable" },
  ConditionalRequestConflict: BROKEN,
  OperationAborted: BROKEN,
  NoSuchBucket: MISSING,
  NoSuchTenant: MISSING,
  ...forCodes(DENIED, "AccessDenied", "AllAccessDisabled", "AccountProblem", "NotSignedUp"),
  InvalidAccessKeyId: {
    reason: "AccessDenied",
    fix: (place) =>
      `the access key is not known at ${addressOf(place)}: use a different one (the bucket's credentials in the topology, or AWS_ACCESS_KEY_ID, profile or role)`
  },
  SignatureDoesNotMatch: {
    reason: "AccessDenied",
    fix: "the secret key does not match the access key: correct AWS_SECRET_ACCESS_KEY; a proxy must pass the Host header and the path unchanged"
  },
  ...forCodes(EXPIRED, "ExpiredToken", "ExpiredTokenException", "TokenRefreshRequired"),
  InvalidToken: { reason: "AccessDenied", fix: "the session token is not valid: renew AWS_SESSION_TOKEN with its key" },
  RequestTimeTooSkewed: CLOCK_SKEW,
  RequestExpired: CLOCK_SKEW,
  ...forCodes(WRONG_REGION, "PermanentRedirect", "TemporaryRedirect", "Redirect"),
  ...forCodes(WRONG_REGION, "AuthorizationHeaderMalformed", "IllegalLocationConstraintException"),
  ...forCodes(SLOW_DOWN, "SlowDown", "ServiceUnavailable"),
  ...forCodes(SLOW_DOWN, "Throttling", "ThrottlingException", "RequestLimitExceeded", "TooManyRequests"),
  XMinioServerNotInitialized: SERVER_ERROR,
  InternalError: SERVER_ERROR,
  ...forCodes(DAMAGED, "BadDigest", "InvalidDigest", "IncompleteBody"),
  ...forCodes(DAMAGED, "XAmzContentSHA256Mismatch", "XAmzContentChecksumMismatch"),
  RequestTimeout: { reason: "Unavailable", fix: "the body was sent too slowly: check the network to the store" },
  InvalidObjectState: {
    reason: "Unavailable",
    fix: "the object was archived: remove the bucket's lifecycle rules, because no object may be moved or expired automatically"
  },
  NotImplemented: {
    reason: "InvalidRequest",
    outcome: "definite",
    fix: "the store does not support conditional writes (If-None-Match), which Meridian needs: use a newer version or another store"
  },
  ...forCodes(FULL, "QuotaExceeded", "XMinioStorageFull", "XMinioAdminBucketQuotaExceeded", "InsufficientStorage"),
  ...forCodes(NESTED, "XMinioParentIsObject", "XMinioObjectExistsAsDirectory"),
  ...forCodes(NESTED, "ObjectParentIsFile", "ExistingObjectIsDirectory"),
  ...forCodes(INVALID, "EntityTooLarge", "KeyTooLongError", "InvalidBucketName"),
  ...forCodes(NO_ADDRESS, "ENOTFOUND", "EAI_AGAIN", "EAI_FAIL"),
  ...forCodes(NOT_LISTENING, "ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN"),
  ...forCodes(UNTRUSTED, "EPROTO", "CERT_HAS_EXPIRED", "CERT_NOT_YET_VALID", "CERT_REVOKED", "CERT_UNTRUSTED"),
  ...forCodes(UNTRUSTED, "DEPTH_ZERO_SELF_SIGNED_CERT", "SELF_SIGNED_CERT_IN_CHAIN"),
  ...forCodes(
    UNTRUSTED,
    "UNABLE_TO_GET_ISSUER_CERT",
    "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
    "UNABLE_TO_VERIFY_LEAF_SIGNATURE"
  ),
  TimedOut: { reason: "TimedOut" },
  ConnectTimedOut: NOT_LISTENING,
  ERR_PROXY_TUNNEL: PROXIED,
  ERR_PROXY_INVALID_CONFIG: PROXIED,
  RegionMissing: {
    reason: "InvalidRequest",
    outcome: "definite",
    fix: "set region= in the bucket's URL, or set AWS_REGION"
  },
  Truncated: { reason: "Corrupt" },
  ChecksumMismatch: { reason: "Corrupt" },
  TooLarge: { reason: "InvalidRequest" },
  OutOfOrder: { reason: "Corrupt", fix: "the store lists keys out of order: Meridian cannot use it" },
  TooManyKeys: { reason: "InvalidRequest" },
  StoreClosed: { reason: "Unavailable", outcome: "definite" },
  TooManyCalls: { reason: "Unavailable", outcome: "definite" }
}

const STATUS_ROWS: Readonly<Record<number, Row>> = {
  301: WRONG_REGION,
  307: WRONG_REGION,
  401: DENIED,
  403: DENIED,
  // A 404 from S3 always has an error code, so a 404 without one comes from another server, such as a proxy.
  404: { reason: "Unavailable", fix: "this 404 does not come from S3: check the endpoint" },
  407: PROXIED,
  408: BROKEN,
  409: BROKEN,
  412: { reason: "AlreadyExists" },
  416: { reason: "RangeNotSatisfiable" },
  429: SLOW_DOWN,
  503: SLOW_DOWN,
  507: FULL
}

/**
 * The error codes which show that no connection to the intended server was established, so the request was never sent.
 */
const NEVER_SENT: ReadonlySet<string> = new Set([
  ...Object.entries(ROWS).flatMap(([code, row]) =>
    row === NO_ADDRESS || row === NOT_LISTENING || row === PROXIED || (row === UNTRUSTED && code !== "EPROTO")
      ? [code]
      : []
  ),
  "ERR_TLS_CERT_ALTNAME_INVALID",
  "EMFILE",
  "ENFILE",
  "EADDRNOTAVAIL"
])

/** Returns the IAM action and resource that an operation on an AWS bucket needs. */
const s3Permission = (place: S3Place): { readonly action: string; readonly resource: string } => {
  const { operation, bucket, prefix, region, isExpress } = place
  const partition = partitionOfRegion(region).name
  // A directory bucket has a single permission for everything that a session does.
  if (isExpress) {
    return { action: "s3express:CreateSession", resource: `arn:${partition}:s3express:*:*:bucket/${bucket}` }
  }
  // The alias of an S3 access point starts with the access point's name. A long name is truncated in the alias.
  const accessPoint = /^(.+)-[a-z0-9]+-s3alias$/.exec(bucket)?.[1]
  const [resource, objects] =
    accessPoint === undefined
      ? [`arn:${partition}:s3:::${bucket}`, ""]
      : [`arn:${partition}:s3:${region ?? "*"}:*:accesspoint/${accessPoint}*`, "object/"]
  return { action: ACTIONS[operation], resource: operation === "list" ? resource : `${resource}/${objects}${prefix}*` }
}

const ACTIONS = {
  put: "s3:PutObject",
  get: "s3:GetObject",
  head: "s3:GetObject",
  list: "s3:ListBucket",
  delete: "s3:DeleteObject"
} as const
