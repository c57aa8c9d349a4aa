/**
 * Gives the token requests of Google's SDK a timeout, and sends them through our own proxy agent. The SDK's proxy agent
 * never closes a connection to a proxy that does not respond.
 */
import * as http from "node:http"
import * as https from "node:https"
import type { AuthClient } from "google-auth-library"
import { limits } from "#core/model/limits.ts"
import type { ProxyVariables } from "#backends/object/store-access.ts"
import { guardTunnels } from "#backends/proxy-tunnels.ts"

type AgentChoice = (url: URL) => http.Agent

/**
 * A federated or impersonating client has an inner client, to which the SDK passes none of its options. These fields are
 * not public. If the SDK renames them, test/unit/object/proxy-tunnels.test.ts fails.
 */
interface SdkClient extends Pick<AuthClient, "transporter"> {
  readonly stsCredential?: SdkClient
  readonly sourceClient?: SdkClient
}

/** Returns a function that configures a client. It may be called again for the same client. */
export const makeTokenTransport = (proxy: ProxyVariables | undefined): ((client: AuthClient) => void) => {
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
  const tunnels = guardTunnels(new https.Agent({ proxyEnv }))
  // Only a machine's own metadata service issues tokens without TLS.
  const direct = new http.Agent()
  return ({ protocol }) => (protocol === "https:" ? tunnels : direct)
}
