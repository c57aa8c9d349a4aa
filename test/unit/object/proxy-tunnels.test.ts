/**
 * Goal: if a proxy fails to establish a tunnel, every HTTP client fails its request and closes its socket.
 * Method: each client sends a request to a proxy on loopback that forwards nothing. An unhandled socket error fails the run.
 */
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { setGlobalProxyFromEnv } from "node:http"
import * as https from "node:https"
import { type AddressInfo, createServer, type Socket } from "node:net"
import { join } from "node:path"
import { Effect } from "effect"
import { afterEach, assert, beforeEach, describe, it, onTestFinished, vi } from "vitest"
import { makeOidcTokenSource } from "#backends/logins/oidc-token.ts"
import { networkLimits } from "#backends/network/limits.ts"
import * as azure from "#backends/object/azure/store.ts"
import { loadGoogleCredentials } from "#backends/object/gcs/credentials.ts"
import * as gcs from "#backends/object/gcs/store.ts"
import * as s3 from "#backends/object/s3/store.ts"
import { PLAIN_ACCESS, type ProxyVariables, type StoreAccess } from "#backends/object/store-access.ts"
import { TunnelAgent } from "#backends/proxy-tunnels.ts"
import { TEST_AUTHORITY } from "../../samples/certificates.ts"
import { useManualTimers } from "../../support/manual-timers.ts"
import { startHttpProxy } from "../../peers/object-stores/http-proxy.ts"
import { until } from "../../support/until.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"

const STORE = "https://127.0.0.1:1"
const TOKENS = "https://127.0.0.1:2"
const AWS_KEYS = { accessKeyId: "test", secretAccessKey: "test" }
const WAIT_MS = 30_000

type Client = (proxy: ProxyVariables) => Promise<unknown>
type Credentials = StoreAccess["credentials"]

const openS3 =
  (credentials: Credentials): Client =>
  (proxy) =>
    s3
      .make({
        name: "east",
        location: { kind: "s3", bucket: "records", prefix: "", endpoint: STORE, region: "us-east-1", pathStyle: true },
        access: { ...PLAIN_ACCESS, credentials, proxy }
      })
      .pipe(Effect.scoped, Effect.runPromise)

const openAzure =
  (credentials: Credentials, environment: Record<string, string> = {}): Client =>
  (proxy) =>
    azure
      .make({
        bucket: "east",
        location: { kind: "azure", account: "acct", container: "records", prefix: "", endpoint: STORE },
        environment,
        access: { ...PLAIN_ACCESS, credentials, proxy }
      })
      .pipe(Effect.scoped, Effect.runPromise)

const getGoogleToken = async (file: object, proxy: ProxyVariables | undefined): Promise<unknown> =>
  await (
    await loadGoogleCredentials({ ...PLAIN_ACCESS, credentials: { json: JSON.stringify(file) }, proxy })
  )()

const GOOGLE_USER = { type: "external_account_authorized_user", client_id: "id", refresh_token: "x", token_url: TOKENS }

const makeFederatedAccount = (): object => {
  const file = join(temporaryDirectory(), "token")
  writeFileSync(file, "token")
  return {
    type: "external_account",
    audience: "pool",
    subject_token_type: "jwt",
    token_url: TOKENS,
    credential_source: { file }
  }
}

const CLIENTS: ReadonlyArray<readonly [name: string, target: string, client: Client]> = [
  ["S3", STORE, openS3(AWS_KEYS)],
  ["AWS STS", TOKENS, openS3({ ...AWS_KEYS, role: "arn:aws:iam::123456789012:role/test" })],
  ["Azure", STORE, openAzure({ sasToken: "sv=2026-10-06&sp=rcwdl&sig=test" })],
  [
    "Azure's token endpoint",
    TOKENS,
    openAzure(
      {},
      { AZURE_AUTHORITY_HOST: TOKENS, AZURE_TENANT_ID: "tenant", AZURE_CLIENT_ID: "id", AZURE_CLIENT_SECRET: "x" }
    )
  ],
  ["Google's token endpoint", TOKENS, (proxy) => getGoogleToken(GOOGLE_USER, proxy)],
  [
    "Google Cloud Storage",
    STORE,
    (proxy) =>
      gcs
        .make({
          bucket: "east",
          location: { kind: "gcs", bucket: "records", prefix: "", endpoint: STORE },
          access: { ...PLAIN_ACCESS, credentials: { json: JSON.stringify(GOOGLE_USER) }, proxy }
        })
        .pipe(Effect.scoped, Effect.runPromise)
  ],
  ["Google's federation", TOKENS, (proxy) => getGoogleToken(makeFederatedAccount(), proxy)],
  [
    "Google's impersonation, with the environment's proxy",
    TOKENS,
    (proxy) => {
      vi.stubEnv("HTTPS_PROXY", proxy.HTTPS_PROXY)
      const account = {
        type: "impersonated_service_account",
        source_credentials: GOOGLE_USER,
        endpoint: TOKENS,
        service_account_impersonation_url: `${TOKENS}/account:generateAccessToken`
      }
      return getGoogleToken(account, undefined)
    }
  ],
  [
    "an OIDC provider",
    TOKENS,
    (proxy) => {
      onTestFinished(setGlobalProxyFromEnv(proxy))
      return Effect.runPromise(makeOidcTokenSource({ tokenUrl: TOKENS, clientId: "id", clientSecret: "x" }))
    }
  ]
]

/** Each fault resolves when the client has nothing more to expect from the proxy. */
const FAULTS: Readonly<Record<string, (socket: Socket) => Promise<unknown>>> = {
  "refuses the tunnel": async (socket) => {
    socket.write("HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n")
    await until("the client closes the refused connection", WAIT_MS, () => socket.closed)
  },
  "does not respond": () => Promise.resolve(),
  "stalls the handshake": (socket) => acceptTunnel(socket),
  "resets the handshake": async (socket) => {
    await acceptTunnel(socket)
    socket.resetAndDestroy()
  }
}

const acceptTunnel = (socket: Socket): Promise<unknown> => {
  socket.write("HTTP/1.1 200 OK\r\n\r\n")
  return once(socket, "data")
}

beforeEach(() => {
  vi.stubEnv("NO_PROXY", "")
  vi.stubEnv("AWS_ENDPOINT_URL_STS", TOKENS)
  useManualTimers()
})
afterEach(() => void vi.unstubAllEnvs())

describe.each(CLIENTS)("a request to %s fails and leaves no socket", (_, target, client) => {
  it.for(Object.entries(FAULTS))("if the proxy %s", async ([, fault]) => {
    const proxy = createServer().listen(0, "127.0.0.1")
    onTestFinished(() => void proxy.close())
    await once(proxy, "listening")
    let outcome: unknown
    const request = client({ HTTPS_PROXY: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` })
    request.then(
      () => (outcome = "success"),
      (error: unknown) => (outcome = error)
    )
    const [socket] = (await Promise.race([once(proxy, "connection"), request])) as [Socket]
    onTestFinished(() => void socket.destroy())
    proxy.on("connection", (retry) => retry.destroy())
    socket.on("error", () => {})
    assert.include(String(await once(socket, "data")), `CONNECT ${new URL(target).host} `)

    await fault(socket)
    vi.advanceTimersByTime(networkLimits.proxyTunnelMs)
    await until("the client closes the connection", WAIT_MS, () => socket.closed)
    await until("the request and its retries end", WAIT_MS, () => {
      vi.advanceTimersByTime(networkLimits.proxyTunnelMs)
      return outcome !== undefined
    })
    assert.instanceOf(outcome, Error)
  })
})

it.for([true, false])("an established connection outlives the tunnel timeout (with a proxy: %s)", async (isProxied) => {
  const { cert, key, ca } = TEST_AUTHORITY.identity()
  const server = https.createServer({ cert, key }, (_, response) => {
    vi.advanceTimersByTime(networkLimits.proxyTunnelMs)
    response.end()
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  const proxy = await startHttpProxy()
  const agent = new TunnelAgent({ ca, proxyEnv: { HTTPS_PROXY: proxy.url, NO_PROXY: isProxied ? "" : "*" } })
  onTestFinished(async () => {
    agent.destroy()
    server.close()
    await proxy.stop()
  })
  await once(https.get({ agent, host: "127.0.0.1", port: (server.address() as AddressInfo).port }), "response")
  assert.lengthOf(proxy.seen, isProxied ? 1 : 0)
})
