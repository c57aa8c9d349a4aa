/**
 * The agent's HTTP port.
 *
 * - /live returns 200 while the event loop runs. If this probe fails, restart the process.
 * - /started returns 200 from the first time that the agent is able to serve clients, even if its region is drained. It
 *   keeps returning 200 whatever happens to the region or the database later. It is for orchestrators that have only
 *   one health check, and that replace a process when the check fails.
 * - /ready returns 200 while the agent can serve clients. Otherwise it returns 503 with the reasons as JSON, and
 *   clients should use other agents. The `degraded` field of a 200 response lists problems that an operator should fix,
 *   but that are no reason to route clients elsewhere. Its `topology` field identifies the file that the agent uses.
 * - /metrics returns the metrics for Prometheus.
 * - /status returns the status of the whole cluster as JSON (reports/status/cluster-status.ts), or 503 while the agent
 *   starts. With `?topic=NAME`, it lists more partitions of that topic.
 * - / is a web page that shows the live status, and /docs/ has the manual to which its problems link.
 *
 * If a token is configured, all routes except /live require it. Without the token, /started and /ready still return
 * their status code, but no reasons, because the health checks of many load balancers cannot send a header. A
 * port on loopback that has no token treats a request for a foreign host name in the same way.
 *
 * Beyond loopback, the token counts only over TLS, on the same port. In plaintext, the probes respond as they do without
 * the token, and no other route asks for it.
 *
 * All routes except /status and /docs/ respond from memory, so probes are fast even while the database or a bucket hangs.
 * bin/limits.ts limits connections, header sizes and request times. The server never reads a request body.
 */
import { createServer, type IncomingMessage, type RequestListener, type Server, type ServerResponse } from "node:http"
import { type AddressInfo, isIP } from "node:net"
import { TLSSocket } from "node:tls"
import { hash, timingSafeEqual } from "node:crypto"
import { Cause, Effect, FiberSet, type Scope } from "effect"
import { listenErrorOf } from "#backends/network/listen-error.ts"
import { type ListenError, type TlsIdentity } from "#core/ports/network.ts"
import { canonicalHost, isLoopback } from "#core/model/host.ts"
import { logEvent } from "#core/telemetry/log-events.ts"
import { LogLimiter } from "#core/telemetry/log-limiter.ts"
import { escapeInvisible } from "#core/model/text/user-text.ts"
import { programLimits } from "../limits.ts"
import { type ClusterStatus } from "#reports/status/cluster-status.ts"
import { acceptConnections } from "./http-connections.ts"
import { readManual } from "./manual.ts"
import { statusPage, type WebFile } from "./status-page.ts"

/** Gets the cluster's status within a limited time. It returns undefined while the agent starts. */
export type ReadStatus = (topic?: string) => Effect.Effect<ClusterStatus | undefined>

interface HttpOptions {
  readonly host: string
  /** 0 selects a free port. */
  readonly port: number
  /**
   * Whether the agent has ever been able to serve clients, for /started. If this option is omitted, the agent counts as
   * started.
   */
  readonly hasStarted?: () => boolean
  /** Returns the reasons why the agent is not ready, or an empty list. It must not block. */
  readonly notReady: () => ReadonlyArray<string>
  /** Returns the problems that do not stop the agent from serving clients. It must not block. */
  readonly degraded?: () => ReadonlyArray<string>
  /** Returns the `formDigest` of the topology in use. */
  readonly topology?: () => string | undefined
  /**
   * Returns the accepted tokens. A request must have one of them. If the function returns undefined, no token is
   * required.
   */
  readonly tokens?: () => ReadonlyArray<string> | undefined
  /**
   * Returns the names that the Host header may have if no token is required. IP addresses are always accepted. If the
   * function returns undefined, so is every name.
   */
  readonly hostNames?: () => ReadonlyArray<string> | undefined
  /** Returns the current certificate. Without one, the port serves only plaintext. */
  readonly identity?: () => TlsIdentity | undefined
  /** Whether clients beyond loopback need TLS for more than the probes. */
  readonly needsTls?: () => boolean
  readonly serveMetrics: RequestListener
  /** If this option is omitted, the status is always undefined. */
  readonly status?: ReadStatus
}

interface ServerContext extends HttpOptions {
  /** Runs an effect in the background. The effect is interrupted when the scope closes. */
  readonly run: (effect: Effect.Effect<void>) => void
  readonly plaintextLog: LogLimiter
}

/** Listens until the scope closes, and returns the port. */
export const listen = Effect.fnUntraced(function* (
  options: HttpOptions
): Effect.fn.Return<number, ListenError, Scope.Scope> {
  const run = yield* FiberSet.makeRuntime<never, void, never>()
  const plaintextLog = new LogLimiter(programLimits.httpPlaintextLog)
  const { server } = yield* Effect.acquireRelease(open({ ...options, run, plaintextLog }), close)
  return (server.address() as AddressInfo).port
})

interface OpenServer {
  readonly server: Server
  readonly closeConnections: () => void
}

const open = (options: ServerContext): Effect.Effect<OpenServer, ListenError> =>
  Effect.callback((resume) => {
    const server = createServer(
      {
        maxHeaderSize: programLimits.httpHeaderBytesMax,
        requestTimeout: programLimits.httpRequestTimeoutMs,
        headersTimeout: programLimits.httpRequestTimeoutMs,
        keepAliveTimeout: programLimits.httpKeepAliveMs
      },
      (request, response) => respond(options, request, response)
    )
    const closeConnections = acceptConnections(server, () => options.identity?.())
    server.once("error", (cause) => resume(Effect.fail(listenErrorOf(options, cause))))
    server.listen(options.port, options.host, () => resume(Effect.succeed({ server, closeConnections })))
  })

const close = ({ server, closeConnections }: OpenServer): Effect.Effect<void> =>
  Effect.callback<void>((resume) => {
    server.close(() => resume(Effect.void))
    closeConnections()
  })

const respond = (options: ServerContext, request: IncomingMessage, response: ServerResponse): void => {
  request.resume()
  const [path = "", query] = (request.url ?? "").split("?", 2)
  if (request.method !== "GET" && request.method !== "HEAD") {
    response.setHeader("allow", "GET, HEAD")
    return sendJson(response, 405, { status: "method not allowed" })
  }
  const { socket, headers } = request
  const { authorization, host } = headers
  if (options.needsTls?.() === true && !(socket instanceof TLSSocket) && !isLoopback(socket.remoteAddress ?? "")) {
    if (authorization !== undefined) logPlaintext(options, canonicalHost(socket.remoteAddress ?? ""))
    return PROBES.has(path) ? sendBareProbe(response, options, path) : sendTlsRequired(request, response)
  }
  const tokens = options.tokens?.()
  const isAdmitted = tokens === undefined ? isOwnHost(host, options.hostNames?.()) : hasToken(authorization, tokens)
  if (!isAdmitted) {
    const hasWrongToken = tokens !== undefined && authorization !== undefined
    if (PROBES.has(path) && !(hasWrongToken && path === "/ready")) return sendBareProbe(response, options, path)
    return tokens === undefined ? sendForeignHost(response) : sendUnauthorized(response)
  }
  switch (path) {
    case "/live":
      return sendBareProbe(response, options, path)
    case "/started":
      return sendStarted(response, options, options.notReady())
    case "/ready": {
      const reasons = options.notReady()
      if (reasons.length > 0) return sendJson(response, 503, { status: "not ready", reasons })
      const degraded = options.degraded?.() ?? []
      const ready = { status: "ready", topology: options.topology?.() }
      return sendJson(response, 200, degraded.length === 0 ? ready : { ...ready, degraded })
    }
    case "/metrics":
      return options.serveMetrics(request, response)
    case "/status":
      return options.run(sendStatus(options, response, new URLSearchParams(query).get("topic") ?? undefined))
    case "/":
      return options.run(sendFile(response, statusPage))
    default:
      return options.run(sendFile(response, () => readManual(path)))
  }
}

const PATHS = ["/", "/live", "/started", "/ready", "/metrics", "/status", "/docs/README.md"]

const PROBES = new Set(["/live", "/started", "/ready"])

/** Responds to a probe with its status code, but without reasons. */
const sendBareProbe = (response: ServerResponse, options: ServerContext, path: string): void => {
  if (path === "/live") return sendJson(response, 200, { status: "live" })
  if (path === "/started") return sendStarted(response, options, [])
  const isReady = options.notReady().length === 0
  sendJson(response, isReady ? 200 : 503, { status: isReady ? "ready" : "not ready" })
}

/**
 * Redirects a browser before it prompts for the token. A client that has already sent credentials is refused, because it
 * would follow the redirect unnoticed, and expose them again with every request.
 */
const sendTlsRequired = ({ headers, url = "" }: IncomingMessage, response: ServerResponse): void => {
  const reasons = ["this route needs TLS: use https:// with the same port, or set allow.plaintext.http"]
  const isRedirected = headers.authorization === undefined && headers.host !== undefined && url.startsWith("/")
  const location = isRedirected ? URL.parse(`https://${headers.host}${url}`)?.href : undefined
  const redirect = location === undefined ? {} : { location }
  sendJson(response, location ? 307 : 403, { status: "TLS required", reasons }, { ...redirect, ...NO_KEEP_ALIVE })
}

const logPlaintext = ({ run, plaintextLog }: ServerContext, host: string): void => {
  const skipped = plaintextLog.admit(host, performance.now())
  if (skipped !== undefined) run(logEvent("http.plaintext_refused", { host, ...skipped }))
}

const sendStarted = (response: ServerResponse, { hasStarted }: ServerContext, reasons: ReadonlyArray<string>): void =>
  hasStarted?.() === false
    ? sendJson(response, 503, { status: "not started", ...(reasons.length === 0 ? {} : { reasons }) })
    : sendJson(response, 200, { status: "started" })

const sendUnauthorized = (response: ServerResponse): void => {
  const reasons = ["send security.http.token as `Authorization: Bearer TOKEN`, or as the password of any user"]
  sendJson(response, 401, { status: "unauthorized", reasons }, { "www-authenticate": CHALLENGES, ...NO_KEEP_ALIVE })
}

const sendForeignHost = (response: ServerResponse): void => {
  const reasons = [
    "the Host header is not a name of this machine: use localhost or an IP address, or set security.http.token"
  ]
  sendJson(response, 403, { status: "forbidden", reasons }, NO_KEEP_ALIVE)
}

/** Browsers always send the header, and an IP address cannot be pointed at another machine. */
const isOwnHost = (header: string | undefined, names: ReadonlyArray<string> | undefined): boolean => {
  if (header === undefined || names === undefined) return true
  const host = header.replace(/:\d*$/, "").toLowerCase()
  return isIP(canonicalHost(host)) !== 0 || names.some((name) => name.toLowerCase() === host)
}

const sendStatus = (
  { status, notReady }: ServerContext,
  response: ServerResponse,
  topic?: string
): Effect.Effect<void> =>
  Effect.matchCause(status?.(topic) ?? Effect.undefined, {
    onSuccess: (known) =>
      known === undefined
        ? sendJson(response, 503, { status: "not ready", reasons: notReady() })
        : sendJson(response, 200, known, NO_KEEP_ALIVE),
    onFailure: sendFailure(response)
  })

const sendFile = (response: ServerResponse, read: () => Promise<WebFile | undefined>): Effect.Effect<void> =>
  Effect.matchCause(Effect.promise(read), {
    onSuccess: (file) => {
      if (file === undefined) return sendJson(response, 404, { status: "not found", paths: PATHS })
      response.writeHead(200, {
        "content-type": file.type,
        "content-security-policy": file.policy,
        "x-content-type-options": "nosniff",
        "referrer-policy": "no-referrer",
        "cache-control": "no-cache",
        ...NO_KEEP_ALIVE
      })
      response.end(file.body)
    },
    onFailure: sendFailure(response)
  })

const sendFailure = (response: ServerResponse) => (cause: Cause.Cause<unknown>) =>
  sendJson(response, 500, { status: "failed", reasons: [String(Cause.squash(cause))] })

/**
 * Closes the connection after the response, so that status pages that stay open in a browser do not use up the
 * connections that probes need.
 */
const NO_KEEP_ALIVE = { connection: "close" }

const sendJson = (response: ServerResponse, status: number, body: unknown, headers = {}): void => {
  response.writeHead(status, { "content-type": "application/json", "cache-control": "no-store", ...headers })
  response.end(`${escapeInvisible(JSON.stringify(body))}\n`)
}

const CHALLENGES = ['Basic realm="Meridian"', 'Bearer realm="Meridian"']

/**
 * Checks the token of an HTTP request. The token may be sent as a bearer token, or as the Basic password with
 * any user name, so that a browser can prompt for it.
 * `authorization` is the value of the Authorization header.
 */
const hasToken = (authorization: string | undefined, tokens: ReadonlyArray<string>): boolean => {
  const [, scheme, value] = /^(bearer|basic) +(\S+)$/i.exec(authorization ?? "") ?? []
  if (scheme === undefined || value === undefined) return false
  const isBearer = scheme.toLowerCase() === "bearer"
  const given = isBearer ? value : String(Buffer.from(value, "base64")).replace(/^[^:]*:/, "")
  // Hashes are compared instead of the tokens themselves. All hashes have the same length, so the timing does not
  // reveal the token's length.
  return tokens.some((token) => timingSafeEqual(hash("sha256", given, "buffer"), hash("sha256", token, "buffer")))
}
