/**
 * Goal: probes and scrapers get what they rely on, and nothing else is answered. Method: a real server on a free port of
 * the loopback, with readiness and metrics in the test's hand.
 */
import { get as httpGet } from "node:http"
import { connect } from "node:net"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { listen } from "../../../bin/agent/http-server.ts"
import { programLimits } from "../../../bin/limits.ts"
import { untilEffect } from "../../support/until.ts"

const serve = (notReady: () => ReadonlyArray<string> = () => [], degraded?: () => ReadonlyArray<string>) =>
  Effect.map(
    listen({
      host: "127.0.0.1",
      port: 0,
      notReady,
      ...(degraded === undefined ? {} : { degraded }),
      serveMetrics: (_request, response) => response.end("meridian_ready 1\n")
    }),
    (port) => ({
      port,
      get: (path: string, method = "GET") =>
        Effect.promise(async () => {
          const response = await fetch(`http://127.0.0.1:${port}${path}`, { method })
          return { status: response.status, text: await response.text() }
        })
    })
  )

describe("HTTP port", () => {
  it.effect("refuses a port in use with the reason", () =>
    Effect.gen(function* () {
      const { port } = yield* serve()
      const options = { host: "127.0.0.1", port, notReady: () => [], serveMetrics: () => {} }
      assert.strictEqual((yield* Effect.flip(listen(options))).reason, "AddressInUse")
    })
  )

  it.effect("/ready follows readiness: 503 with the reasons, then 200, then 503 again", () =>
    Effect.gen(function* () {
      let reasons: ReadonlyArray<string> = ["the agent is starting"]
      const { get } = yield* serve(() => reasons)
      const before = yield* get("/ready")
      assert.strictEqual(before.status, 503)
      assert.deepStrictEqual(JSON.parse(before.text), { status: "not ready", reasons: ["the agent is starting"] })
      reasons = []
      assert.strictEqual((yield* get("/ready")).status, 200)
      reasons = ["the database has not responded for 9 s"]
      assert.strictEqual((yield* get("/ready?verbose=1")).status, 503)
    })
  )

  it.effect("/ready says in its 200 what is not well all the same, and nothing where all is well", () =>
    Effect.gen(function* () {
      let reasons: ReadonlyArray<string> = []
      let degraded: ReadonlyArray<string> = []
      const { get } = yield* serve(
        () => reasons,
        () => degraded
      )
      assert.deepStrictEqual(JSON.parse((yield* get("/ready")).text), { status: "ready" })
      degraded = ["bucket us-west-2 does not accept writes"]
      const answer = yield* get("/ready")
      assert.strictEqual(answer.status, 200)
      assert.deepStrictEqual(JSON.parse(answer.text), { status: "ready", degraded })
      reasons = ["no"]
      assert.strictEqual((yield* get("/ready")).status, 503)
    })
  )

  it.effect("/status is 503 with the reasons while nobody knows it, and / is a page that shows that", () =>
    Effect.gen(function* () {
      const { get } = yield* serve(() => ["the agent is starting"])
      const { status, text } = yield* get("/status")
      assert.strictEqual(status, 503)
      assert.deepStrictEqual(JSON.parse(text), { status: "not ready", reasons: ["the agent is starting"] })
      const page = yield* get("/")
      assert.strictEqual(page.status, 200)
      assert.match(page.text, /^<!doctype html>/)
      assert.strictEqual((yield* get("/", "HEAD")).text, "")
    })
  )

  it.effect("/live is 200 also while the agent is not ready", () =>
    Effect.gen(function* () {
      const { get } = yield* serve(() => ["no"])
      assert.strictEqual((yield* get("/live")).status, 200)
    })
  )

  it.effect("/metrics gives the exporter's text", () =>
    Effect.gen(function* () {
      const { get } = yield* serve()
      assert.deepStrictEqual(yield* get("/metrics"), { status: 200, text: "meridian_ready 1\n" })
    })
  )

  it.effect("other paths are 404 and other methods 405", () =>
    Effect.gen(function* () {
      const { get } = yield* serve()
      for (const path of ["/live/", "/../etc/passwd", "//", "/metricsx"]) {
        assert.strictEqual((yield* get(path)).status, 404, path)
      }
      assert.strictEqual((yield* get("/live", "POST")).status, 405)
      assert.strictEqual((yield* get("/live", "HEAD")).status, 200)
    })
  )

  it.effect("a header beyond the bound ends the connection with an error", () =>
    Effect.gen(function* () {
      const { port } = yield* serve()
      const answer = yield* Effect.promise(
        () =>
          new Promise<string>((resolve) => {
            let text = ""
            const socket = connect(port, "127.0.0.1", () => {
              socket.write(
                `GET /live HTTP/1.1\r\nhost: x\r\nx: ${"a".repeat(programLimits.httpHeaderBytesMax)}\r\n\r\n`
              )
            })
            socket.on("data", (chunk) => (text += chunk.toString()))
            socket.on("error", () => {})
            socket.on("close", () => resolve(text))
          })
      )
      assert.match(answer, /^HTTP\/1\.1 431 /)
    })
  )
})

it.effect("tells a request for a foreign host name only whether the agent lives and is ready", () =>
  Effect.gen(function* () {
    let tokens
    const port = yield* listen({
      host: "127.0.0.1",
      port: 0,
      hasStarted: () => false,
      notReady: () => ["secret"],
      tokens: () => tokens,
      hostNames: () => ["localhost", "Agent-1"],
      serveMetrics: (_request, response) => response.end("secret")
    })
    const get = (path, headers) =>
      Effect.callback((resume) => {
        httpGet({ host: "127.0.0.1", port, path, headers, agent: false }, async (response) =>
          resume(Effect.succeed([response.statusCode, (await response.toArray()).join("").includes("secret")]))
        )
      })
    for (const host of ["localhost:8080", "agent-1", "127.0.0.1:1", "[::1]:8080"])
      assert.deepStrictEqual(yield* get("/metrics", { host }), [200, true], host)
    const expected = { "/": 403, "/status": 403, "/metrics": 403, "/ready": 503, "/started": 503, "/live": 200 }
    for (const host of ["other.test:8080", "localhost.other.test", "127.0.0.1.other.test"])
      for (const [path, code] of Object.entries(expected))
        assert.deepStrictEqual(yield* get(path, { host }), [code, false], host + path)
    tokens = ["t"]
    assert.deepStrictEqual(yield* get("/metrics", { host: "proxy.test", authorization: "Bearer t" }), [200, true])
  })
)

it.effect("with a token, tells who lacks it only whether the agent lives and is ready", () =>
  Effect.gen(function* () {
    const port = yield* listen({
      host: "127.0.0.1",
      port: 0,
      notReady: () => ["bucket east is out"],
      tokens: () => ["old", "n:ew"],
      serveMetrics: (_request, response) => response.end()
    })
    const get = (path: string, authorization?: string) =>
      Effect.promise(async () => {
        const response = await fetch(
          `http://127.0.0.1:${port}${path}`,
          authorization ? { headers: { authorization } } : {}
        )
        return `${response.status} ${response.headers.get("www-authenticate") ?? ""} ${await response.text()}`
      })
    for (const path of ["/", "/status", "/metrics", "/metrics?/live"]) assert.match(yield* get(path), /^401 Basic /)
    for (const wrong of ["Bearer ol", "Bearer", "old", `Basic ${btoa("old:")}`, "Basic %"]) {
      assert.match(yield* get("/ready", wrong), /^401 /)
    }
    for (const right of ["Bearer old", "bearer n:ew", `Basic ${btoa("anybody:n:ew")}`]) {
      assert.match(yield* get("/metrics", right), /^200 /)
      assert.match(yield* get("/ready", right), /^503 .*bucket east/)
    }
    assert.match(yield* get("/live"), /^200 /)
    assert.strictEqual(yield* get("/ready"), '503  {"status":"not ready"}\n')
  })
)

describe("at the limit of connections", () => {
  const COUNT = programLimits.httpConnectionsMax + 4

  /** Each client sends the text and then nothing. Returns when the server has closed those beyond its limit. */
  const flood = Effect.fnUntraced(function* (port: number, text: string) {
    const sockets = Array.from({ length: COUNT }, () =>
      connect(port, "127.0.0.1")
        .on("error", () => {})
        .resume()
    )
    yield* Effect.addFinalizer(() => Effect.sync(() => sockets.forEach((socket) => socket.destroy())))
    for (const socket of sockets) socket.write(text)
    yield* untilEffect("four connections are closed", () => sockets.filter(({ destroyed }) => destroyed).length >= 4)
  })

  const serveSlowMetrics = Effect.gen(function* () {
    const scrapes: Array<() => void> = []
    const port = yield* listen({
      host: "127.0.0.1",
      port: 0,
      notReady: () => [],
      serveMetrics: (_request, response) => void scrapes.push(() => response.end())
    })
    const statusOf = async (path: string) => (await fetch(`http://127.0.0.1:${port}${path}`)).status
    return { port, scrapes, statusOf }
  })

  it.effect.each([
    ["send nothing", ""],
    ["never finish their headers", "GET /live HTTP/1.1\r\n"],
    ["wait for a response", "GET /metrics HTTP/1.1\r\nhost: a\r\n\r\n"]
  ])("a probe succeeds while the others %s", ([, text]) =>
    Effect.gen(function* () {
      const { port, statusOf } = yield* serveSlowMetrics
      yield* flood(port, text!)
      assert.strictEqual(yield* Effect.promise(() => statusOf("/live")), 200)
    })
  )

  it.effect("idle connections do not interrupt a scrape", () =>
    Effect.gen(function* () {
      const { port, scrapes, statusOf } = yield* serveSlowMetrics
      const scrape = statusOf("/metrics")
      const respond = yield* untilEffect("the scrape has arrived", () => scrapes[0])
      yield* flood(port, "")
      respond()
      assert.strictEqual(yield* Effect.promise(() => scrape), 200)
    })
  )
})
