/**
 * Goal: beyond loopback, the token and the status travel only over TLS, and probes need none. Method: a real server on
 * loopback, whose accepted sockets report another machine's address, because not every machine has a second one.
 */
import { subscribe, unsubscribe } from "node:diagnostics_channel"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { connect } from "node:net"
import { join } from "node:path"
import { connect as connectTls } from "node:tls"
import { assert, it } from "@effect/vitest"
import { Effect } from "effect"
import { errorCodeOf, requestText } from "#backends/http-request.ts"
import { listen } from "../../../bin/agent/http-server.ts"
import { measureAgents, parseAddresses } from "../../../bin/commands/cost/agent-metrics.ts"
import { TEST_AUTHORITY, TestAuthority } from "../../samples/certificates.ts"
import { withLimits } from "../../support/limits.ts"
import { LogCollector } from "../../support/log-collector.ts"
import { temporaryDirectory } from "./temporary-directory.ts"
import { topologyOf, withChange } from "../regions/topology-document.ts"

const TOKEN = "t".repeat(32)
const WITH_TOKEN = { authorization: `Bearer ${TOKEN}` }
const REMOTE = "198.51.100.7"

const serve = Effect.gen(function* () {
  const state = { identity: TEST_AUTHORITY.identity(), needsTls: true, client: `::ffff:${REMOTE}`, scrapes: 0 }
  const logs = new LogCollector()
  const port = yield* listen({
    host: "127.0.0.1",
    port: 0,
    notReady: () => [],
    degraded: () => ["secret"],
    tokens: () => [TOKEN],
    identity: () => state.identity,
    needsTls: () => state.needsTls,
    serveMetrics: (_request, response) => response.end(`# secret ${++state.scrapes}\n`)
  }).pipe(Effect.provide(logs.layer))
  const disguise = ({ socket }) =>
    socket.localPort === port && Object.defineProperty(socket, "remoteAddress", { value: state.client })
  subscribe("net.server.socket", disguise)
  yield* Effect.addFinalizer(() => Effect.sync(() => unsubscribe("net.server.socket", disguise)))
  /** Returns the status or the error code, and what else the response reveals or requests. */
  const get = (scheme, path, headers = {}, ca = TEST_AUTHORITY.certificate.cert) =>
    Effect.promise(() =>
      requestText(new URL(`${scheme}://127.0.0.1:${port}${path}`), { headers, ca, agent: false, bytesMax: 1e6 }).then(
        ({ status, text, headers: got }) =>
          [status, /secret/.exec(text)?.[0], got.location, got["www-authenticate"] && "prompt"]
            .filter(Boolean)
            .join(" "),
        errorCodeOf
      )
    )
  return { port, state, logs, get }
})

it.live("serves the routes that need the token only over TLS, and never prompts for it in plaintext", () =>
  Effect.gen(function* () {
    const { port, logs, get } = yield* serve
    for (const path of ["/", "/status?topic=a", "/metrics", "/docs/README.md", "//example.com/"]) {
      assert.strictEqual(yield* get("http", path), `307 https://127.0.0.1:${port}${path}`)
      assert.strictEqual(yield* get("http", path, WITH_TOKEN), "403")
      assert.strictEqual(yield* get("https", path), "401 prompt")
    }
    for (const path of ["/metrics", "/ready"]) assert.strictEqual(yield* get("https", path, WITH_TOKEN), "200 secret")
    assert.deepStrictEqual(logs.fieldsOf("http.plaintext_refused"), [{ host: REMOTE, othersSinceLast: 0 }])
  })
)

it.live("responds to probes in plaintext, without reasons and whatever token they send", () =>
  Effect.gen(function* () {
    const { get } = yield* serve
    for (const path of ["/live", "/started", "/ready"])
      for (const headers of [{}, WITH_TOKEN, { authorization: "Bearer wrong" }])
        assert.strictEqual(yield* get("http", path, headers), "200")
  })
)

it.live.each([{ client: "127.0.0.1" }, { client: "::1" }, { client: "::ffff:127.0.0.6" }, { needsTls: false }])(
  "accepts the token with and without TLS: %j",
  (change) =>
    Effect.gen(function* () {
      const { state, get } = yield* serve
      Object.assign(state, change)
      for (const scheme of ["http", "https"]) {
        assert.strictEqual(yield* get(scheme, "/metrics", WITH_TOKEN), "200 secret")
        assert.strictEqual(yield* get(scheme, "/metrics"), "401 prompt")
      }
    })
)

it.live("uses the current certificate for each connection, and closes the connection without one", () =>
  Effect.gen(function* () {
    const { state, get } = yield* serve
    const next = new TestAuthority("next")
    state.identity = next.identity()
    assert.match(yield* get("https", "/live"), /SELF_SIGNED|UNABLE_TO/)
    assert.strictEqual(yield* get("https", "/live", {}, next.certificate.cert), "200")
    state.identity = undefined
    assert.strictEqual(yield* get("https", "/live"), "ECONNRESET")
    assert.strictEqual(yield* get("http", "/live"), "200")
  })
)

it.live("closes connections that stay silent, or that send an incomplete or invalid handshake", () =>
  Effect.gen(function* () {
    yield* withLimits({ httpRequestTimeoutMs: 50 })
    const { port } = yield* serve
    for (const text of ["", "\u0016\u0003\u0001", "\u0016invalid handshake"]) {
      const socket = connect(port, "127.0.0.1").on("error", () => {})
      socket.resume().write(text)
      yield* Effect.callback((resume) => void socket.once("close", () => resume(Effect.void)))
      assert.isTrue(socket.destroyed)
    }
  })
)

it.live("serves several requests on one TLS connection, and closes it with the server", () =>
  Effect.gen(function* () {
    const socket = yield* Effect.scoped(
      Effect.gen(function* () {
        const { port } = yield* serve
        const secure = connectTls({ host: "127.0.0.1", port, ca: TEST_AUTHORITY.certificate.cert }).on(
          "error",
          () => {}
        )
        for (let count = 0; count < 2; count++) {
          secure.write("GET /live HTTP/1.1\r\nhost: a\r\n\r\n")
          assert.match(String(yield* Effect.promise(() => once(secure, "data"))), /^HTTP\/1.1 200/)
        }
        return secure
      })
    )
    yield* Effect.callback((resume) => void socket.once("close", () => resume(Effect.void)))
  })
)

it("`meridian cost` uses TLS for every address beyond loopback", () => {
  assert.deepStrictEqual(parseAddresses("a:1,http://b:1,https://c:1,127.0.0.1:1,[::1]:1", true), [
    ...["a", "b", "c"].map((host) => `https://${host}:1/metrics`),
    ...["127.0.0.1", "[::1]"].map((host) => `http://${host}:1/metrics`)
  ])
})

it.live("`meridian cost` sends the token only to a certificate from the topology's issuer", () =>
  Effect.gen(function* () {
    const { port, state } = yield* serve
    const dir = temporaryDirectory()
    const [certificate, token] = ["ca.crt", "token"].map((name) => join(dir, name))
    writeFileSync(token, TOKEN)
    const security = { tls: { issuer: { certificate, key: "absent.key" } }, http: { token: `\${file:${token}}` } }
    const topology = topologyOf(withChange((document) => Object.assign(document, { security })))
    const measure = Effect.flip(measureAgents(`https://127.0.0.1:${port}`, 0, topology))
    writeFileSync(certificate, new TestAuthority("other").certificate.cert)
    assert.include((yield* measure).message, "NODE_EXTRA_CA_CERTS")
    assert.strictEqual(state.scrapes, 0)
    writeFileSync(certificate, TEST_AUTHORITY.certificate.cert)
    // The command reads twice, and then finds that the text has no metrics.
    yield* measure
    assert.strictEqual(state.scrapes, 2)
  })
)
