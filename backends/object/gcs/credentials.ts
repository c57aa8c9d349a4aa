/**
 * Gets Google credentials, either from the bucket's entry in the topology or from the SDK's default sources:
 * `GOOGLE_APPLICATION_CREDENTIALS`, gcloud's file, workload identity, or the machine's metadata server.
 *
 * The adapter uses Google's SDK only for credentials (decision 5 explains why). It loads the SDK only when
 * credentials are needed, because loading takes 30 ms from the bundle and ten times as long from the sources. The SDK
 * caches and renews tokens, and all waiting calls share one token request.
 */
import * as http from "node:http"
import { type StorageOptions } from "@google-cloud/storage"
import type { AuthClient } from "google-auth-library"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { classifyGcsTokenError } from "./error.ts"
import { CloudFault } from "#backends/object/http/fault.ts"
import { PLAIN_ACCESS, type ProxyVariables, type StoreAccess } from "#backends/object/store-access.ts"
import { limits } from "#core/model/limits.ts"
import { TunnelAgent } from "#backends/proxy-tunnels.ts"
import { type TokenError } from "../failure-text.ts"
import { isObject, parseJson } from "#core/model/json.ts"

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
    }).storageTransport.authClient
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
  const file = parseJson(json)
  if (isObject(file) && typeof file["type"] === "string") return undefined
  return "credentials.json is not a Google credentials file: provide the whole JSON file from the console or gcloud, including its type field"
}

/** Extracts the parts of a Gaxios error that are safe to show. Its request and its configuration contain secrets. */
const tokenErrorOf = (error: unknown): TokenError => {
  const fields = Object(error) as {
    readonly code?: unknown
    readonly message?: unknown
    readonly response?: { readonly status?: unknown; readonly data?: { readonly error?: unknown } }
  }
  const oauth = fields.response?.data?.error
  const code = typeof oauth === "string" ? oauth : typeof fields.code === "string" ? fields.code : ""
  const status = typeof fields.response?.status === "number" ? fields.response.status : 0
  return { status, code, message: typeof fields.message === "string" ? fields.message : "" }
}

type AgentChoice = (url: URL) => http.Agent

/**
 * A federated or impersonating client has an inner client, to which the SDK passes none of its options. These fields are
 * not public. If the SDK renames them, test/unit/object/proxy-tunnels.test.ts fails.
 */
interface SdkClient extends Pick<AuthClient, "transporter"> {
  readonly stsCredential?: SdkClient
  readonly sourceClient?: SdkClient
}

/**
 * Returns a function that gives a client's token requests a timeout and our own proxy agent. It may be called again for
 * the same client. The SDK's proxy agent never closes a connection to a proxy that does not respond.
 */
const makeTokenTransport = (proxy: ProxyVariables | undefined): ((client: AuthClient) => void) => {
  const agent = makeProxyAgents(proxy)
  const configure = ({ transporter: { defaults }, stsCredential, sourceClient }: SdkClient): void => {
    defaults.timeout = limits.putStuckMs
    // A client with a certificate already has an agent.
    if (agent !== undefined) defaults.agent ??= agent
    for (const inner of [stsCredential, sourceClient]) if (inner !== undefined) configure(inner)
  }
  return configure
}

const METADATA_URLS = ["http://169.254.169.254", "http://metadata.google.internal."]

/**
 * Makes the SDK reach the machine's metadata service directly, because a proxy cannot reach it. These requests accept
 * no options, so only the environment can exempt them. The entries are URLs, which match nothing in Node's own clients.
 */
export const bypassProxyForMetadata = (): void => {
  const { GCE_METADATA_IP, GCE_METADATA_HOST, NO_PROXY, no_proxy } = process.env
  const host = [GCE_METADATA_IP, GCE_METADATA_HOST].find(Boolean)
  const urls = host === undefined ? METADATA_URLS : [/^https?:\/\//.test(host) ? host : `http://${host}`]
  const origins = urls.flatMap((url) => URL.parse(url)?.origin ?? [])
  // Node prefers the lower-case variable. It keeps the old value, because `fetch` may accept `*` only by itself.
  if (NO_PROXY !== undefined) process.env["no_proxy"] ??= NO_PROXY
  process.env["NO_PROXY"] = [...new Set([...((NO_PROXY ?? no_proxy)?.split(",") ?? []), ...origins])].join()
}

/** If the bucket has no proxy, the environment's proxy applies, as it does in the SDK. */
const makeProxyAgents = (proxy: ProxyVariables | undefined): AgentChoice | undefined => {
  const { HTTPS_PROXY, https_proxy, HTTP_PROXY, http_proxy, NO_PROXY, no_proxy } = process.env
  const url = [proxy?.HTTPS_PROXY, HTTPS_PROXY, https_proxy, HTTP_PROXY, http_proxy].find(Boolean)
  // The SDK reports an invalid URL without quoting its password.
  if (url === undefined || !URL.canParse(url)) return undefined
  const proxyEnv = { HTTPS_PROXY: url, NO_PROXY: proxy?.NO_PROXY ?? NO_PROXY ?? no_proxy }
  const tunnels = new TunnelAgent({ proxyEnv })
  // Only a machine's own metadata service issues tokens without TLS.
  const direct = new http.Agent()
  return ({ protocol }) => (protocol === "https:" ? tunnels : direct)
}
