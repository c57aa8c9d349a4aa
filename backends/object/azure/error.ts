/**
 * Classifies the errors of Azure's blob service [pure]. It maps the HTTP status and the error code (`x-ms-error-code`)
 * to an `ObjectStoreReason`, an outcome and a suggested fix.
 *
 * The outcome of a 4xx response other than 408 is `definite`: the request was rejected and nothing changed. The outcome
 * of a 5xx response is `indefinite`: the request may have taken effect. That includes `ServerBusy`, which Azure may
 * return after it has done the work.
 *
 * Sources: learn.microsoft.com/rest/api/storageservices/{common-rest-api-error-codes,blob-service-error-codes}, and
 * responses from Azurite.
 */
import type { ObjectStoreReason } from "#core/ports/object-store.ts"
import type { AzureIdentity } from "./credentials.ts"
import { responseText, DAMAGED_FIX, PROXY_FIX, type TokenError, noTokenText } from "#backends/object/failure-text.ts"
import { clockFix, REASON_BY_STATUS, type StoreFailure, type ErrorResponse } from "#backends/object/http/fault.ts"
import { type ObjectOperation } from "#backends/object/request-check.ts"

export interface AzureErrorResponse extends ErrorResponse {
  readonly account: string
  readonly container: string
  readonly credential: "key" | "sas" | "identity"
}

export const classifyAzureError = (refusal: AzureErrorResponse): StoreFailure => {
  const { status, code } = refusal
  const refused = status >= 400 && status < 500 && status !== 408
  return {
    reason: reasonOf(refusal),
    outcome: refused ? "definite" : "indefinite",
    text: responseText({ code, status: status === 0 ? undefined : status, message: "" }),
    fix: fixOf(refusal)
  }
}

const reasonOf = ({ operation, status, code }: AzureErrorResponse): ObjectStoreReason => {
  const byCode = REASON_BY_CODE[code]
  if (byCode !== undefined) return byCode
  if (status === 412) return operation === "put" ? "AlreadyExists" : "AccessDenied"
  if (status === 404) return operation === "put" || operation === "list" ? "Unavailable" : "NotFound"
  // Other rejections are not reported as InvalidRequest, because keys are validated before a request is sent.
  return REASON_BY_STATUS[status] ?? "Unavailable"
}

const REASON_BY_CODE: Readonly<Record<string, ObjectStoreReason>> = {
  BlobAlreadyExists: "AlreadyExists",
  // Azure returns this code if a SAS token may create blobs but not overwrite them.
  UnauthorizedBlobOverwrite: "AlreadyExists",
  BlobNotFound: "NotFound",
  ContainerNotFound: "Unavailable",
  ContainerBeingDeleted: "Unavailable",
  ContainerDisabled: "Unavailable",
  AccountIsDisabled: "Unavailable",
  InvalidRange: "RangeNotSatisfiable",
  OperationTimedOut: "TimedOut",
  PublicAccessNotPermitted: "AccessDenied",
  InvalidAuthenticationInfo: "AccessDenied",
  BlobImmutableDueToPolicy: "AccessDenied",
  BlobArchived: "AccessDenied"
}

const ROLE = 'the role "Storage Blob Data Contributor"'

/** The permission that a SAS token needs for each operation, with its `sp` letters. */
const PERMISSION: Readonly<Record<ObjectOperation, string>> = {
  put: "create and write (sp=cw)",
  get: "read (sp=r)",
  head: "read (sp=r)",
  list: "list (sp=l)",
  delete: "delete (sp=d)"
}

const fixOf = (refusal: AzureErrorResponse): string | undefined => {
  const { status, code, account, container, credential, operation } = refusal
  const skew = status === 401 || status === 403 ? clockFix(refusal.clockSkewMs) : undefined
  if (skew !== undefined) return skew
  switch (code) {
    case "ContainerNotFound":
    case "ResourceNotFound":
      return operation === "put" || operation === "list" || code === "ContainerNotFound"
        ? `create the container ${container} in account ${account}, or correct its name in the topology`
        : undefined
    case "InvalidAuthenticationInfo":
    case "AuthenticationFailed":
      if (credential === "identity") {
        return `account ${account} does not accept the agent's token: it must trust the tenant of that identity (AZURE_TENANT_ID)`
      }
      return credential === "sas"
        ? `the SAS token of account ${account} is wrong, or not valid at this time (st=, se=): create a new one`
        : `the key of account ${account} is wrong or was rotated: copy it again (AZURE_STORAGE_KEY)`
    case "AuthorizationPermissionMismatch":
    case "AuthorizationServiceMismatch":
    case "AuthorizationResourceTypeMismatch":
    case "InsufficientAccountPermissions":
      return credential === "sas"
        ? `the SAS token lacks ${PERMISSION[operation]} on container ${container} (sp=rcwdl, srt=co, ss=b grant everything that is needed)`
        : `grant ${ROLE} on container ${container}`
    case "AuthorizationFailure":
    case "AuthorizationSourceIPMismatch":
      // Emulators also return this code for a wrong key.
      return `the network rules of account ${account} block this machine (allow its subnet or address), or the account key is wrong`
    default:
      return FIX_BY_CODE[code] ?? FIX_BY_STATUS[status]
  }
}

/** Classifies a failure to get a token for an identity. The storage request itself was not sent. */
export const classifyAzureTokenError = (kind: AzureIdentity["kind"], error: TokenError): StoreFailure => {
  const { status } = error
  const text = noTokenText(error)
  const isOver = status === 0 || status === 404 || status === 410 || status === 429 || status >= 500
  return { reason: isOver ? "Unavailable" : "AccessDenied", outcome: "definite", text, fix: tokenFix(kind, status) }
}

const OTHERWISE = "or set AZURE_STORAGE_KEY, AZURE_STORAGE_SAS_TOKEN or AZURE_STORAGE_CONNECTION_STRING"

const tokenFix = (kind: AzureIdentity["kind"], status: number): string | undefined => {
  if (status === 429 || status >= 500) return undefined
  switch (kind) {
    case "machine":
      return status === 400
        ? `give the machine a managed identity, and select it with AZURE_CLIENT_ID if there are several, ${OTHERWISE}`
        : `no credentials are set, and this machine has no Azure managed identity: give it one, ${OTHERWISE}`
    case "service":
      return `give the app a managed identity, and select it with AZURE_CLIENT_ID if there are several, ${OTHERWISE}`
    case "workload":
      return status === 0
        ? "check that AZURE_FEDERATED_TOKEN_FILE can be read, and the route to the login server (AZURE_AUTHORITY_HOST)"
        : "check AZURE_TENANT_ID and AZURE_CLIENT_ID, and the federated credential of that identity: issuer, subject and audience"
    case "principal":
      return status === 0
        ? "check the route to the login server (AZURE_AUTHORITY_HOST), DNS and firewalls"
        : "check AZURE_TENANT_ID and AZURE_CLIENT_ID, and whether AZURE_CLIENT_SECRET has expired"
  }
}

const THROTTLED = "the account is throttling requests; they will be retried later"

const FIX_BY_STATUS: Readonly<Record<number, string>> = {
  401: "the credentials are missing or expired: renew them",
  403: `the credentials do not allow this: grant ${ROLE}, or a SAS token with sp=rcwdl`,
  407: PROXY_FIX,
  429: THROTTLED,
  503: THROTTLED
}

const FIX_BY_CODE: Readonly<Record<string, string>> = {
  UnauthorizedBlobOverwrite:
    "the SAS token may not overwrite, so damaged copies cannot be repaired: create one with sp=rcwdl",
  Md5Mismatch: DAMAGED_FIX,
  Crc64Mismatch: DAMAGED_FIX,
  ServerBusy: THROTTLED,
  AccountIsDisabled: "the storage account is disabled: check its subscription",
  ContainerBeingDeleted: "the container is being deleted: create it again in a few minutes",
  KeyBasedAuthenticationNotPermitted: "the account forbids keys: allow them, or use a user delegation SAS token",
  PublicAccessNotPermitted: "anonymous access is not allowed: provide credentials",
  AuthorizationProtocolMismatch: "the SAS token is for https only (spr=): use an https endpoint",
  BlobImmutableDueToPolicy: "the container's immutability policy forbids deleting: shorten it",
  BlobArchived: "a lifecycle rule archived the object: remove the rule and rehydrate the object",
  InvalidHeaderValue:
    "the store may not support the API version that agents use: upgrade it, or run an emulator without the check (azurite --skipApiVersionCheck)"
}
