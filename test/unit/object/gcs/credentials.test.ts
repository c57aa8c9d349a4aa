/**
 * Google's default credentials through the SDK, as far as they go without Google: workload identity, whose token server can
 * be any. Method: a token server in this process and a credentials file that names it.
 */
import { createServer } from "node:http"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect, Exit, Cause } from "effect"
import { loadGoogleCredentials } from "#backends/object/gcs/credentials.ts"
import { CloudFault } from "#backends/object/http/fault.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { listenInScope } from "../../../support/local-server.ts"
import { untilEffect } from "../../../support/until.ts"
import { temporaryFile } from "../../bin/temporary-directory.ts"

const VARIABLE = "GOOGLE_APPLICATION_CREDENTIALS"

/** Counts the tokens that it issues. It ignores the first `silent` requests, and rejects the others if `error` is set. */
const tokenServer = Effect.fnUntraced(function* (error?: string, silent = 0) {
  const given = { tokens: 0, requests: 0 }
  const server = createServer((request, response) => {
    if (++given.requests <= silent) return
    request.resume().on("end", () => {
      response.writeHead(error === undefined ? 200 : 400, { "content-type": "application/json" })
      const token = { access_token: `token-${++given.tokens}`, token_type: "Bearer", expires_in: 3_600 }
      const kind = "urn:ietf:params:oauth:token-type:access_token"
      response.end(JSON.stringify(error === undefined ? { ...token, issued_token_type: kind } : { error }))
    })
  })
  const credentials = {
    type: "external_account",
    audience: "//iam.googleapis.com/projects/1/locations/global/workloadIdentityPools/p/providers/q",
    subject_token_type: "urn:ietf:params:oauth:token-type:jwt",
    token_url: `http://127.0.0.1:${yield* listenInScope(server)}/token`,
    credential_source: { file: temporaryFile("subject") }
  }
  vi.stubEnv(VARIABLE, temporaryFile(JSON.stringify(credentials)))
  yield* Effect.addFinalizer(() => Effect.sync(vi.unstubAllEnvs))
  return { given }
})

describe("Google's default credentials", () => {
  it.effect("give the header of each request, of one token for all, and ask nobody else", () =>
    Effect.gen(function* () {
      const { given } = yield* tokenServer()
      const authorize = yield* Effect.promise(() => loadGoogleCredentials())
      const headers = yield* Effect.promise(() => Promise.all([authorize(), authorize(), authorize()]))
      for (const header of headers) assert.strictEqual(header["authorization"], headers[0]!["authorization"])
      assert.match(headers[0]!["authorization"] ?? "", /^Bearer token-\d$/)
      const tokens = given.tokens
      yield* Effect.promise(() => authorize())
      assert.strictEqual(given.tokens, tokens)
    })
  )

  it.effect("are asked for anew where the token server said nothing for long", () =>
    Effect.gen(function* () {
      const { given } = yield* tokenServer(undefined, 1)
      const authorize = yield* Effect.promise(() => loadGoogleCredentials())
      authorize().catch(() => {})
      yield* untilEffect("the token request arrives", () => given.requests > 0)
      const laterMs = performance.now() + objectStoreLimits.cloudRequestMs
      const clock = vi.spyOn(performance, "now").mockImplementation(() => laterMs)
      yield* Effect.addFinalizer(() => Effect.sync(() => clock.mockRestore()))
      assert.match((yield* Effect.promise(authorize))["authorization"] ?? "", /^Bearer token-1$/)
    })
  )

  it.effect("that are refused say what to renew", () =>
    Effect.gen(function* () {
      yield* tokenServer("invalid_grant")
      const authorize = yield* Effect.promise(() => loadGoogleCredentials())
      const exit = yield* Effect.exit(Effect.tryPromise({ try: authorize, catch: (error) => error }))
      const error = Exit.isFailure(exit) ? Cause.squash(exit.cause) : undefined
      assert.instanceOf(error, CloudFault)
      assert.strictEqual(error.failure.reason, "AccessDenied")
      assert.match(error.message, /invalid_grant.*renew/)
    })
  )
})
