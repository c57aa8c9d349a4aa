/**
 * Goal: a connection logs in before anything else, and again in time, with nothing between; refusals say how to mend them.
 * Method: a scripted broker and a test clock.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { connect } from "#core/client/connection.ts"
import { makePool } from "#core/client/connection-pool.ts"
import { clientLimits } from "#core/client/limits.ts"
import { type SaslLogin } from "#core/client/security.ts"
import { Metadata } from "#core/protocol/api/03-metadata.ts"
import { SaslHandshake } from "#core/protocol/api/17-sasl-handshake.ts"
import { ApiVersions } from "#core/protocol/api/18-api-versions.ts"
import { SaslAuthenticate } from "#core/protocol/api/36-sasl-authenticate.ts"
import { errorCodes } from "#core/protocol/error-codes.ts"
import { advertise } from "#core/protocol/registry.ts"
import { ScriptedServer } from "./scripted-server.ts"

const PASSWORD = "open sesame"
const plain: SaslLogin = { mechanism: "PLAIN", username: "alice", password: PASSWORD }
const SASL_APIS = advertise([Metadata, ApiVersions, SaslHandshake, SaslAuthenticate])

const begin = Effect.fnUntraced(function* (
  server: ScriptedServer,
  sasl: SaslLogin = plain,
  apiKeys: typeof SASL_APIS = SASL_APIS
) {
  const security = { protocol: "SASL_PLAINTEXT", sasl } as const
  const connecting = connect({ host: "test", port: 1, clientId: "tester", security })
  const fiber = yield* Effect.forkScoped(Effect.provide(connecting, server.layer), { startImmediately: true })
  server.answer(ApiVersions, { errorCode: 0, apiKeys })
  yield* settled
  return fiber
})

/** What the last answer leads to has been sent. */
const settled = TestClock.adjust(1)

const accept = Effect.fnUntraced(function* (server: ScriptedServer, sessionLifetimeMs = 0) {
  assert.strictEqual(server.bodyOf(SaslHandshake).mechanism, "PLAIN")
  server.answer(SaslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })
  yield* settled
  assert.strictEqual(server.bodyOf(SaslAuthenticate).authBytes.toString(), `\0alice\0${PASSWORD}`)
  server.answer(SaslAuthenticate, { errorCode: 0, errorMessage: null, authBytes: Buffer.alloc(0), sessionLifetimeMs })
  yield* settled
})

const refusalOf = Effect.fnUntraced(function* (connecting: Fiber.Fiber<unknown, Error>) {
  const error = yield* Effect.flip(Fiber.join(connecting))
  assert.include(error, { reason: "Denied", outcome: "definite" })
  assert.notInclude(JSON.stringify(error) + error.message, PASSWORD)
  return error.message
})

describe("a login", () => {
  it.effect("comes before all else, and again before the session ends, alone", () =>
    Effect.gen(function* () {
      const server = new ScriptedServer()
      const connecting = yield* begin(server)
      yield* accept(server, 10_000)
      const connection = yield* Fiber.join(connecting)
      const ask = () =>
        Effect.forkScoped(connection.request(Metadata, 9, { topics: [] }, { timeoutMs: 20_000 }), {
          startImmediately: true
        })
      yield* ask()
      assert.deepStrictEqual(
        server.requests.map(({ apiKey }) => apiKey),
        [Metadata.key]
      )
      yield* TestClock.adjust(9_000)
      const later = yield* ask()
      server.answer(Metadata, { brokers: [], topics: [] }, 9)
      yield* settled
      assert.deepStrictEqual(
        server.requests.map(({ apiKey }) => apiKey),
        [SaslHandshake.key]
      )
      yield* accept(server, 10_000)
      assert.deepStrictEqual(
        server.requests.map(({ apiKey }) => apiKey),
        [Metadata.key]
      )
      server.answer(Metadata, { brokers: [], topics: [] }, 9)
      yield* Fiber.join(later)
      yield* TestClock.adjust(9_000)
      server.answer(SaslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })
      yield* settled
      const errorCode = errorCodes.SASL_AUTHENTICATION_FAILED
      server.answer(SaslAuthenticate, { errorCode, errorMessage: "alice is gone", authBytes: Buffer.alloc(0) })
      yield* settled
      assert.match(String(connection.fault()), /alice is gone/)
    })
  )

  it.effect(
    "that is refused on an open connection is a retryable error, because a new connection may be accepted",
    () =>
      Effect.gen(function* () {
        const server = new ScriptedServer()
        const connecting = yield* begin(server)
        yield* accept(server, 10_000)
        const connection = yield* Fiber.join(connecting)
        yield* TestClock.adjust(9_000)
        const waiting = yield* Effect.forkScoped(Effect.flip(connection.request(Metadata, 9, { topics: [] })))
        server.answer(SaslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })
        yield* settled
        server.answer(SaslAuthenticate, {
          errorCode: errorCodes.SASL_AUTHENTICATION_FAILED,
          errorMessage: "Cannot change principals during re-authentication",
          authBytes: Buffer.alloc(0)
        })
        yield* settled
        for (const error of [connection.fault()!, yield* Fiber.join(waiting)]) {
          assert.isTrue(error.isRetryable)
          assert.notInclude(error.message, "Denied")
        }
      })
  )

  it.effect("takes bare tokens to brokers without SaslAuthenticate", () =>
    Effect.gen(function* () {
      for (const verdict of ["taken", "refused"] as const) {
        const server = new ScriptedServer()
        const old = SASL_APIS.filter(({ apiKey }) => apiKey !== SaslAuthenticate.key)
        const apiKeys = old.map((api) => (api.apiKey === SaslHandshake.key ? { ...api, maxVersion: 0 } : api))
        const connecting = yield* begin(server, plain, apiKeys)
        server.isBare = true
        server.answer(SaslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })
        yield* settled
        assert.deepStrictEqual(server.tokens, [Buffer.from(`\0alice\0${PASSWORD}`)])
        if (verdict === "refused") {
          server.destroy()
          assert.match(yield* refusalOf(connecting), /password may be wrong/)
          continue
        }
        server.receive(Buffer.alloc(4))
        server.isBare = false
        const connection = yield* Fiber.join(connecting)
        const asked = yield* Effect.forkScoped(connection.request(Metadata, 4, { topics: [] }), {
          startImmediately: true
        })
        server.answer(Metadata, { brokers: [], topics: [] })
        yield* Fiber.join(asked)
      }
    })
  )

  it.effect("that is refused says what the broker wants", () =>
    Effect.gen(function* () {
      const refusals: ReadonlyArray<readonly [ReturnType<typeof errorCodeOf>, ReadonlyArray<string>, RegExp]> = [
        [
          errorCodeOf("UNSUPPORTED_SASL_MECHANISM"),
          ["SCRAM-SHA-512", "GSSAPI"],
          /supports .*SCRAM-SHA-512, GSSAPI, not PLAIN/
        ],
        [errorCodeOf("ILLEGAL_SASL_STATE"), [], /does not expect SASL on this port/]
      ]
      for (const [errorCode, mechanisms, message] of refusals) {
        const server = new ScriptedServer()
        const connecting = yield* begin(server)
        server.answer(SaslHandshake, { errorCode, mechanisms })
        assert.match(yield* refusalOf(connecting), message)
      }
    })
  )

  it.effect.each([
    ["Too many connects", true, clientLimits.clientOverloadedMs],
    ["Access denied", false, clientLimits.clientDeniedMs]
  ] as const)("that MSK rejects with %j is retryable or not, and is repeated after a pause", ([why, isRetryable, ms]) =>
    Effect.gen(function* () {
      const server = new ScriptedServer()
      const security = { protocol: "SASL_PLAINTEXT", sasl: plain } as const
      const pool = makePool({ clientId: "tester", security, requestTimeoutMs: 10_000 })
      const connectionTo = yield* Effect.provide(pool, server.layer)
      const attempt = Effect.tap(Effect.forkScoped(Effect.flip(connectionTo({ host: "test", port: 1 }))), settled)
      const first = yield* attempt
      server.answer(ApiVersions, { errorCode: 0, apiKeys: SASL_APIS })
      yield* settled
      server.answer(SaslHandshake, { errorCode: 0, mechanisms: ["PLAIN"] })
      yield* settled
      const errorCode = errorCodes.SASL_AUTHENTICATION_FAILED
      server.answer(SaslAuthenticate, { errorCode, errorMessage: `[an-id]: ${why}`, authBytes: Buffer.alloc(0) })
      assert.strictEqual((yield* Fiber.join(first)).isRetryable, isRetryable)
      yield* TestClock.adjust(ms / 2)
      yield* attempt
      assert.isEmpty(server.requests)
      yield* TestClock.adjust(ms / 2)
      yield* attempt
      assert.lengthOf(server.requests, 1)
    })
  )

  it.effect("fails with the reason why there is no token", () =>
    Effect.gen(function* () {
      const token = Effect.fail({ message: "the token file /run/token is empty" })
      const connecting = yield* begin(new ScriptedServer(), { mechanism: "OAUTHBEARER", token })
      assert.match(yield* refusalOf(connecting), /token file \/run\/token is empty/)
    })
  )
})

const errorCodeOf = (name: "UNSUPPORTED_SASL_MECHANISM" | "ILLEGAL_SASL_STATE"): number => errorCodes[name]
