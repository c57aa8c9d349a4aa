/**
 * Configures the AWS SDK's client for one bucket (connections and signing), and converts its errors to plain data.
 *
 * The reasons for the settings:
 * - `maxAttempts` is 1, because the callers do the retries.
 * - The SDK computes checksums only if they are required, because it does so in JavaScript and we use native code.
 * - `Expect: 100-continue` is off, because it costs each put a round trip and makes the SDK open another connection.
 * - Over TLS, the body is not signed (UNSIGNED-PAYLOAD, as in other AWS SDKs). TLS and the CRC-32C protect it, and its
 *   SHA-256 would cost more than the rest of the put.
 * - `cacheMiddleware` is off. The SDK ignores it for requests with an abort signal, and concurrent requests would share
 *   their signing state.
 * - Requests are sent over our own connections (request-handler.ts).
 */
import { CreateSessionCommand, S3Client, type S3ClientConfig } from "@aws-sdk/client-s3"
import { fromIni, fromNodeProviderChain } from "@aws-sdk/credential-providers"
import { computeDigest } from "#backends/object/http/digest.ts"
import type { HttpFaultKind } from "#backends/object/http/exchange.ts"
import { HttpFault } from "#backends/object/http/fault.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { type AwsCredentialSource, type AwsKeys, withCredentialsTimeout, assumeRole } from "./credentials.ts"
import { ExpressSession, type SessionCredentials, SessionFailed } from "./express-session.ts"
import { type S3Failure } from "./error.ts"
import { RequestHandler, Upload } from "./request-handler.ts"
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"
import { definedFields } from "#core/model/json.ts"
import { type HttpRequest } from "@smithy/core/protocols"

interface S3ClientOptions {
  /** The bucket's name in the store. */
  readonly bucket: string
  readonly region: string | undefined
  readonly endpoint: string | undefined
  readonly pathStyle: boolean
  /** Whether to use the AWS endpoint that also supports IPv6. */
  readonly dualStack?: boolean
  readonly isExpress: boolean
  /** Credentials that replace the SDK's default chain. */
  readonly credentials: S3ClientConfig["credentials"]
  /** The bucket's access settings. The `credentials` option above overrides `access.credentials`. */
  readonly access?: StoreAccess
}

export interface S3Connection {
  readonly client: S3Client
  readonly session: ExpressSession | undefined
}

export const connect = (options: S3ClientOptions): S3Connection => {
  const { region, endpoint, pathStyle, dualStack = false, isExpress, access = PLAIN_ACCESS } = options
  const makeCredentials = () => options.credentials ?? makeCredentialSource(access.credentials)
  const credentials = makeCredentials()
  const session: ExpressSession | undefined = isExpress
    ? new ExpressSession(() => createSession(client, options.bucket))
    : undefined
  const client: S3Client = new S3Client({
    ...definedFields({ region, endpoint, profile: access.credentials["profile"] }),
    ...(credentials === undefined
      ? {
          credentialDefaultProvider: (init: Parameters<typeof fromNodeProviderChain>[0]) =>
            withCredentialsTimeout(() => fromNodeProviderChain(init))
        }
      : {
          credentials:
            typeof credentials === "function"
              ? withCredentialsTimeout(() => makeCredentials() as AwsCredentialSource)
              : credentials
        }),
    ...(dualStack ? { useDualstackEndpoint: true } : {}),
    forcePathStyle: pathStyle,
    maxAttempts: 1,
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
    requestHandler: new RequestHandler({ proxy: access.proxy, isIpv6First: dualStack }),
    ...(session === undefined
      ? {}
      : { s3ExpressIdentityProvider: { getS3ExpressIdentity: async () => await session.credentials() } })
  })
  removeUnusedMiddleware(client)
  addHeaders(client, access.requesterPays !== false)
  return { client, session }
}

/**
 * Returns the source of credentials, or undefined if the SDK's default chain applies. A role is assumed with the given
 * keys or profile. Without keys or a profile, it is assumed with the credentials from the default chain.
 */
const makeCredentialSource = (given: StoreAccess["credentials"]): S3ClientConfig["credentials"] => {
  const { profile, role, externalId } = given
  const own = keysIn(given) ?? (profile === undefined ? undefined : fromIni({ profile }))
  return role === undefined ? own : assumeRole(role, externalId, own)
}

const keysIn = ({ accessKeyId, secretAccessKey, sessionToken }: StoreAccess["credentials"]): AwsKeys | undefined =>
  accessKeyId === undefined || secretAccessKey === undefined
    ? undefined
    : { accessKeyId, secretAccessKey, ...(sessionToken === undefined ? {} : { sessionToken }) }

/** Saves a sixth of the SDK's work for each request, all of which runs on the main thread. */
const removeUnusedMiddleware = ({ middlewareStack }: S3Client): void => {
  const unused = ["logger", "recursionDetection", "addExpectContinue", "regionRedirectEndpoint", "regionRedirect"]
  for (const name of unused) middlewareStack.remove(`${name}Middleware`)
  // The SDK positions its signer relative to the retry middleware, so an empty middleware must take that one's place.
  middlewareStack.add((next) => next, {
    name: "retryMiddleware",
    step: "finalizeRequest",
    priority: "high",
    override: true
  })
}

/** Adds headers before a request is signed: for response checksums, for the signature of a body, and for Requester Pays. */
const addHeaders = (client: S3Client, requesterPays: boolean): void => {
  client.middlewareStack.add(
    (next, context) => async (args) => {
      const request = args.request as HttpRequest
      if (context.commandName === "GetObjectCommand") request.headers["x-amz-checksum-mode"] = "ENABLED"
      if (requesterPays) request.headers["x-amz-request-payer"] = "requester"
      if (request.body instanceof Upload) {
        const { chunks, call } = request.body
        request.headers["x-amz-content-sha256"] =
          request.protocol === "https:" ? "UNSIGNED-PAYLOAD" : await computeDigest("sha256", chunks, call)
      }
      return await next(args)
    },
    { step: "build", name: "meridianHeaders" }
  )
}

const createSession = async (client: S3Client, bucket: string): Promise<SessionCredentials> => {
  const { Credentials: made } = await client.send(new CreateSessionCommand({ Bucket: bucket }), {
    abortSignal: AbortSignal.timeout(objectStoreLimits.storeCallMs)
  })
  const { AccessKeyId: accessKeyId, SecretAccessKey: secretAccessKey, SessionToken: sessionToken } = made ?? {}
  if (accessKeyId === undefined || secretAccessKey === undefined || sessionToken === undefined) {
    throw new Error("the response to CreateSession contains no credentials")
  }
  return { accessKeyId, secretAccessKey, sessionToken }
}

/** An error that the adapter detected itself. Its code is one from the table in error.ts. */
export class S3Fault extends Error {
  override readonly name = "S3Fault"
  readonly code: string
  /** The key that failed, if a bulk delete failed only for some keys. */
  readonly key: string | undefined

  constructor(code: string, message: string, key?: string) {
    super(message)
    this.code = code
    this.key = key
  }
}

/** Converts an error from the SDK to plain data, because the SDK's errors keep references to requests and bodies. */
export const failureOf = (error: unknown): S3Failure => {
  if (error instanceof SessionFailed) return { ...failureOf(error.cause), phase: "session" }
  if (error instanceof S3Fault) return { code: error.code, status: undefined, message: error.message, phase: "request" }
  if (error instanceof HttpFault) return exchangeFailure(error)
  // None of the host's addresses accepted the connection. The aggregate error has no `message` and no `syscall`, so its
  // first error is used.
  if (error instanceof AggregateError && error.errors.length > 0) return failureOf(error.errors[0])
  if (!(error instanceof Error)) {
    return { code: "UnknownError", status: undefined, message: String(error), phase: "request" }
  }
  const thrown: ThrownError = error
  const status = thrown.$metadata?.httpStatusCode ?? thrown.$response?.statusCode
  if (status === undefined) return connectionFailure(thrown)
  return {
    code: thrown.Code ?? thrown.name,
    status,
    message: thrown.message,
    phase: "request",
    region: thrown.$response?.headers?.["x-amz-bucket-region"] ?? thrown.Region
  }
}

/** The code in the table of error.ts for each failure that has no errno. */
const CODE_BY_KIND: Readonly<Record<HttpFaultKind, string>> = {
  abandoned: "AbortError",
  closed: "ConnectionClosed",
  "connect-timeout": "ConnectTimedOut",
  crowded: "TooManyCalls",
  socket: "UnknownError",
  "thread-lost": "WorkerLost",
  timeout: "TimedOut",
  "too-long": "TooLarge",
  truncated: "ECONNRESET"
}

const exchangeFailure = ({ kind, isSent, code, detail }: HttpFault): S3Failure => ({
  code: code === "ETIMEDOUT" && !isSent ? "ConnectTimedOut" : code || CODE_BY_KIND[kind],
  status: undefined,
  message: detail,
  phase: isSent ? "request" : "connect"
})

/** The fields of errors from the SDK and from Node. Any of them may be missing. */
interface ThrownError extends Error {
  readonly code?: string
  readonly syscall?: string
  readonly Code?: string
  readonly Region?: string
  readonly $metadata?: { readonly httpStatusCode?: number }
  readonly $response?: { readonly statusCode?: number; readonly headers?: Readonly<Record<string, string>> }
}

const CREDENTIAL_ERRORS: ReadonlySet<string> = new Set(["CredentialsProviderError", "TokenProviderError"])

/** Converts an error that the SDK threw before it called the handler, or while it was requesting credentials. */
const connectionFailure = (error: ThrownError): S3Failure => {
  const { name, code, syscall, message } = error
  if (CREDENTIAL_ERRORS.has(name)) return { code: name, status: undefined, message, phase: "credentials" }
  if (code !== undefined) {
    const isConnecting = syscall === "connect" || syscall === "getaddrinfo"
    const known = isConnecting && code === "ETIMEDOUT" ? "ConnectTimedOut" : code
    return { code: known, status: undefined, message, phase: isConnecting ? "connect" : "request" }
  }
  // This is a connection timeout. A request timeout has a code, and was handled above.
  if (name === "TimeoutError") {
    return { code: "ConnectTimedOut", status: undefined, message: "no connection in time", phase: "connect" }
  }
  // The SDK throws this as a plain Error while it builds the request, so only the message identifies it.
  if (message === "Region is missing") return { code: "RegionMissing", status: undefined, message, phase: "request" }
  return { code: name, status: undefined, message, phase: "request" }
}
