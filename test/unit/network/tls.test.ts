/**
 * Goal: a connection is opened only to a server whose certificate is trusted for its name, and each refusal says how to
 * mend it. Method: real TLS servers on loopback, with certificates of an authority made here.
 */
import * as net from "node:net"
import * as tls from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import { Deferred, Effect } from "effect"
import * as tcpConnector from "#backends/network/tcp-connector.ts"
import { Connector, type TlsSettings } from "#core/ports/connector.ts"
import { TestAuthority } from "../../samples/certificates.ts"
import { listenInScope } from "../../support/local-server.ts"

const HOST = "127.0.0.1"

/** Answers each chunk with the same bytes; without TLS it hangs up. */
const echo = (options: tls.TlsOptions | "plain") => {
  const serve = (socket: net.Socket) => void socket.on("error", () => socket.destroy()).pipe(socket)
  // A broker does this with a frame that is too long.
  const hangUp = (socket: net.Socket) => void socket.once("data", () => socket.destroy())
  return listenInScope(options === "plain" ? net.createServer(hangUp) : tls.createServer(options, serve))
}

/** What comes back, or why the connection ended. */
const ask = Effect.fnUntraced(function* (port: number, settings: TlsSettings, host = HOST) {
  const connector = yield* Connector
  const transport = yield* connector.connect({ host, port, tls: settings })
  const answered = yield* Deferred.make<string>()
  transport.onData((chunk) => Deferred.doneUnsafe(answered, Effect.succeed(chunk.toString())))
  transport.onClose((why) => Deferred.doneUnsafe(answered, Effect.succeed(`closed: ${why}`)))
  transport.write([Buffer.from("he"), Buffer.from("llo")], () => {})
  return yield* Deferred.await(answered)
})

const refusal = (port: number, settings: TlsSettings, host = HOST) =>
  Effect.map(Effect.flip(ask(port, settings, host)), ({ message }) => message)

describe("connections over TLS", () => {
  const authority = new TestAuthority()
  const server = authority.sign("broker", `DNS:broker.test,IP:${HOST}`)

  it.live("are opened to a server that the authority has signed", () =>
    Effect.gen(function* () {
      const port = yield* echo(server)
      const { cert: ca } = authority.certificate
      assert.strictEqual(yield* ask(port, { ca }), "hello")
      assert.strictEqual(yield* ask(port, { ca, serverName: "broker.test" }), "hello")
      assert.strictEqual(yield* ask(port, { ca, serverName: "elsewhere.test", verify: "chain" }), "hello")
      assert.strictEqual(yield* ask(port, { verify: "none" }), "hello")
    }).pipe(Effect.scoped, Effect.provide(tcpConnector.layer))
  )

  it.live("say whose certificate is not trusted, or for which names it is", () =>
    Effect.gen(function* () {
      const port = yield* echo(server)
      const { cert: ca } = authority.certificate
      assert.match(yield* refusal(port, {}), /"broker" is signed by "test authority".* add .* to tls\.ca$/)
      assert.match(yield* refusal(port, { verify: "chain" }), /not trusted/)
      assert.match(yield* refusal(port, { ca, serverName: "elsewhere.test" }), /broker\.test.*not for elsewhere\.test/)
      assert.match(yield* refusal(port, { ca: "no certificate", cert: "none", key: "none" }), /tls\.key cannot be used/)
    }).pipe(Effect.scoped, Effect.provide(tcpConnector.layer))
  )

  it.live("say that a port has no TLS", () =>
    Effect.gen(function* () {
      const port = yield* echo("plain")
      assert.match(yield* refusal(port, {}), /does not use TLS on this port/)
    }).pipe(Effect.scoped, Effect.provide(tcpConnector.layer))
  )

  it.live("prove who we are where the server asks for it, and say that it wants that", () =>
    Effect.gen(function* () {
      const { cert: ca } = authority.certificate
      const port = yield* echo({ ...server, ca, requestCert: true, rejectUnauthorized: true })
      assert.strictEqual(yield* ask(port, { ca, ...authority.sign("client", "DNS:client") }), "hello")
      assert.match(yield* ask(port, { ca }), /set tls\.cert and tls\.key/)
    }).pipe(Effect.scoped, Effect.provide(tcpConnector.layer))
  )
})
