/**
 * Gets Google credentials, either from the bucket's entry in the topology or from the SDK's default sources:
 * `GOOGLE_APPLICATION_CREDENTIALS`, gcloud's file, workload identity, or the machine's metadata server.
 *
 * The adapter uses Google's SDK only for credentials (decision 16 explains why). It loads the SDK only when
 * credentials are needed, because loading takes 30 ms from the bundle and ten times as long from the sources. The SDK
 * caches and renews tokens, and all waiting calls share one token request.
 */
import { type StorageOptions } from "@google-cloud/storage"
import type { AuthClient } from "google-auth-library"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { classifyGcsTokenError } from "./error.ts"
import { bypassProxyForMetadata, makeTokenTransport } from "./token-transport.ts"
import { CloudFault } from "#backends/object/http/fault.ts"
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"

/** Returns the headers that authorize one request. Rejects with CloudFault. */
export type Authorize = () => Promise<Readonly<Record<string, string>>>

export const anonymous: Authorize = () => Promise.resolve({})

/**
 * All calls wait for the same token request, whose own timeout is long. So if a request has had no
 * response for objectStoreLimits.cloudRequestMs, the next call creates a new client. Callers apply their own timeouts.
 */
export const loadGoogleCredentials = async (access: StoreAccess = PLAIN_ACCESS): Promise<Authorize> => {
  const makeClient = await loadClientFactory(access)
  const configure = makeTokenTransport(access.proxy)
  let client = makeClient()
  /** The time at which the oldest waiting call requested a token from this client. Undefined if no call is waiting. */
  let waitingSinceMs: number | undefined
  return async () => {
    const nowMs = performance.now()
    if (waitingSinceMs !== undefined && nowMs - waitingSinceMs >= objectStoreLimits.cloudRequestMs) {
      client = makeClient()
      waitingSinceMs = undefined
    }
    waitingSinceMs ??= nowMs
    const used = client
    try {
      const sdkClient = await used.getClient()
      configure(sdkClient)
      return Object.fromEntries(await sdkClient.getRequestHeaders())
    } catch (error) {
      throw error instanceof CloudFault ? error : new CloudFault(classifyGcsTokenError(tokenErrorOf(error)))
    } finally {
      if (used === client) waitingSinceMs = undefined
    }
  }
}

interface TokenClient {
  /** Finds the credentials on the first call, and then always returns the same client. */
  readonly getClient: () => Promise<AuthClient>
}

type CredentialsFile = NonNullable<StorageOptions["credentials"]> & {
  readonly credential_source?: { readonly environment_id?: string }
}

const loadClientFactory = async ({ credentials: { json } }: StoreAccess): Promise<() => TokenClient> => {
  const file = json === undefined ? undefined : (JSON.parse(json) as CredentialsFile)
  const region = variable("AWS_REGION") ?? variable("AWS_DEFAULT_REGION")
  // A plain EC2 instance has none of these variables. On such an instance, Google's library finds the AWS credentials
  // and the region by itself.
  const isBareMachine = region === undefined && CONTAINER_VARIABLES.every((name) => variable(name) === undefined)
  if (file?.credential_source?.environment_id === "aws1" && !isBareMachine) {
    const { makeFederatedClient } = await import("./aws-federation.ts")
    return () => {
      const client = makeFederatedClient(file, region)
      return { getClient: () => Promise.resolve(client) }
    }
  }
  if (file === undefined) bypassProxyForMetadata()
  const { Storage } = await import("@google-cloud/storage")
  // Object requests need no project. The project id is a placeholder, because without one the SDK would look up the
  // project, and with some credentials that lookup costs a request.
  return () =>
    new Storage({
      projectId: "unused",
      retryOptions: { autoRetry: false, maxRetries: 0 },
      ...(file === undefined ? {} : { credentials: file })
    }).authClient
}

const CONTAINER_VARIABLES = [
  "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
  "AWS_CONTAINER_CREDENTIALS_FULL_URI",
  "AWS_WEB_IDENTITY_TOKEN_FILE"
]

const variable = (name: string): string | undefined => (process.env[name] === "" ? undefined : process.env[name])

/** Returns a message if the text is not a valid credentials file. The message never quotes the text. */
export const findCredentialsProblem = (json: string | undefined): string | undefined => {
  if (json === undefined) return undefined
  try {
    const { type } = JSON.parse(json) as { readonly type?: unknown }
    if (typeof type === "string") return undefined
  } catch {
    // The problem is reported below. The parser's own message would quote the input.
  }
  return "credentials.json is not a Google credentials file: provide the whole JSON file from the console or gcloud, including its type field"
}

/** Extracts the parts of a Gaxios error that are safe to show. Its request and its configuration contain secrets. */
const tokenErrorOf = (error: unknown): Parameters<typeof classifyGcsTokenError>[0] => {
  const fields = (typeof error === "object" && error !== null ? error : {}) as {
    readonly code?: unknown
    readonly message?: unknown
    readonly response?: { readonly status?: unknown; readonly data?: { readonly error?: unknown } }
  }
  const oauth = fields.response?.data?.error
  const code = typeof oauth === "string" ? oauth : typeof fields.code === "string" ? fields.code : ""
  const status = typeof fields.response?.status === "number" ? fields.response.status : 0
  return { status, code, message: typeof fields.message === "string" ? fields.message : "" }
}
