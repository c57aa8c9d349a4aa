/**
 * Goal: each kind of identity gets its token as its server expects, all callers share it, it is renewed in time, and
 * every failure names its fix.
 * Method: a server in this process is the login server or the metadata service, and records each request. @azure/identity
 * reads a managed identity's endpoint from the environment, once for each process, so those tests use a child process.
 */
import { execFile } from "node:child_process"
import { createServer, type RequestListener } from "node:http"
import { createServer as createSecureServer } from "node:https"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { text as readText } from "node:stream/consumers"
import { getCACertificates, setDefaultCACertificates } from "node:tls"
import { promisify } from "node:util"
import { assert, beforeEach, describe, it, vi } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { type AzureEnvironment, azureIdentity } from "#backends/object/azure/credentials.ts"
import { AzureToken } from "#backends/object/azure/token.ts"
import * as azure from "#backends/object/azure/store.ts"
import { TEST_AUTHORITY } from "../../../samples/certificates.ts"
import { repository } from "../../../support/repository.ts"
import { changeLimits, withLimits } from "../../../support/limits.ts"
import { useManualTimers } from "../../../support/manual-timers.ts"
import { startAzureFake } from "../../../peers/object-stores/azure-fake.ts"
import { scopedFake } from "../../../peers/object-stores/scoped-fake.ts"
import { listenInScope } from "../../../support/local-server.ts"
import { until, untilEffect } from "../../../support/until.ts"
import { temporaryDirectory } from "../../bin/temporary-directory.ts"

interface Asked {
  readonly method: string
  readonly url: URL
  readonly headers: Readonly<Record<string, unknown>>
  readonly form: Readonly<Record<string, string>>
}

type Answer = { readonly status: number; readonly body: unknown } | "hang"

const token = (text: string, lifeSeconds: number | string = 3_600): Answer => ({
  status: 200,
  body: { access_token: text, expires_in: lifeSeconds }
})

/** A token server, which responds with the current value of `answer`. Only a login server uses TLS. */
const startServer = Effect.fnUntraced(function* (scheme: "http" | "https" = "https") {
  const serve: RequestListener = async (request, response) => {
    if (request.url!.endsWith("/openid-configuration")) {
      const paths = {
        token_endpoint: "oauth2/v2.0/token",
        authorization_endpoint: "authorize",
        issuer: "v2.0",
        jwks_uri: "keys"
      }
      const urls = Object.entries(paths).map(([name, path]) => [name, `${url}/ten/${path}`])
      return void response.end(JSON.stringify(Object.fromEntries(urls)))
    }
    const form = Object.fromEntries(new URLSearchParams(await readText(request)))
    state.asked.push({
      method: request.method!,
      url: new URL(request.url!, "http://x"),
      headers: request.headers,
      form
    })
    const { answer } = state
    if (answer === "hang") return
    response.writeHead(answer.status, { "content-type": "application/json", "set-cookie": ["a=1", "b=2"] })
    response.end(typeof answer.body === "string" ? answer.body : JSON.stringify(answer.body))
  }
  const { cert, key, ca } = TEST_AUTHORITY.identity()
  const trusted = getCACertificates()
  yield* Effect.addFinalizer(() => Effect.sync(() => setDefaultCACertificates(trusted)))
  setDefaultCACertificates([ca])
  const server = scheme === "https" ? createSecureServer({ cert, key }, serve) : createServer(serve)
  const url: string = `${scheme}://127.0.0.1:${yield* listenInScope(server)}`
  const state = {
    answer: token("t1"),
    asked: new Array<Asked>(),
    url,
    close: () => server.close().closeAllConnections()
  }
  return state
})

const tokenOf = (environment: AzureEnvironment, requestMs = 5_000) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      const identity = azureIdentity(environment)
      if (typeof identity === "string") throw new Error(identity)
      return new AzureToken(identity, { requestMs })
    }),
    (made) => Effect.sync(() => made.close())
  )

const refusalOf = (asked: AzureToken) =>
  Effect.promise(() =>
    asked.text().then(
      () => "none",
      (error: Error) => error.message
    )
  )

const principalAt = (url: string): AzureEnvironment => ({
  AZURE_TENANT_ID: "ten",
  AZURE_CLIENT_ID: "cli",
  AZURE_CLIENT_SECRET: "s3cret",
  AZURE_AUTHORITY_HOST: url
})

const CHILD = `
import { azureIdentity } from "#backends/object/azure/credentials.ts"
import { AzureToken } from "#backends/object/azure/token.ts"
for (const AZURE_CLIENT_ID of process.argv.slice(1)) {
  const token = new AzureToken(azureIdentity({ ...process.env, AZURE_CLIENT_ID }), { proxy: process.env })
  // The second call must not cause another request.
  console.log(await token.text().then(() => token.text(), ({ message }) => message))
  token.close()
}`

/**
 * Returns the token or the error of each managed identity, in order. The test's server is always the child's metadata
 * service. It is the buckets' proxy too, so the request's URL would show if the proxy were used.
 */
const managedTokens = (url: string, clientIds: ReadonlyArray<string>, environment: AzureEnvironment = {}) =>
  Effect.promise(async () => {
    const env = { AZURE_POD_IDENTITY_AUTHORITY_HOST: url, HTTP_PROXY: url, ...environment }
    const args = ["--input-type=module", "--eval", CHILD, ...clientIds]
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: repository, env })
    return stdout.trim().split("\n")
  })

const managedToken = (text: string, lifeSeconds = 3_600): Answer => ({
  status: 200,
  body: { access_token: text, expires_on: String(Math.round(Date.now() / 1_000) + lifeSeconds) }
})

beforeEach(useManualTimers)

describe("a managed identity", () => {
  it.live(
    "of a machine requests each bucket's token from the metadata service, even after another bucket was closed",
    () =>
      Effect.gen(function* () {
        const server = yield* startServer("http")
        server.answer = managedToken("t1")
        assert.deepStrictEqual(yield* managedTokens(server.url, ["one", "two"]), ["t1", "t1"])
        const [{ method, url, headers }, second] = server.asked as [Asked, Asked]
        assert.deepStrictEqual(
          [method, url.host, url.pathname, headers["metadata"]],
          ["GET", "x", "/metadata/identity/oauth2/token/", "true"]
        )
        assert.deepStrictEqual(Object.fromEntries(url.searchParams), {
          "api-version": "2018-02-01",
          resource: "https://storage.azure.com",
          client_id: "one"
        })
        assert.strictEqual(second.url.searchParams.get("client_id"), "two")
      })
  )

  it.live("keeps its token although the local clock is past the token's expiry", () =>
    Effect.gen(function* () {
      const server = yield* startServer("http")
      server.answer = managedToken("t1", -3_600)
      assert.deepStrictEqual(yield* managedTokens(server.url, ["one"]), ["t1"])
      assert.lengthOf(server.asked, 1)
    })
  )

  it.live("of an app sends its header", () =>
    Effect.gen(function* () {
      const server = yield* startServer("http")
      server.answer = managedToken("t1")
      const app = { IDENTITY_ENDPOINT: `${server.url}/msi/token`, IDENTITY_HEADER: "h" }
      assert.deepStrictEqual(yield* managedTokens(server.url, ["", ""], app), ["t1", "t1"])
      assert.lengthOf(server.asked, 1)
      const [{ url, headers }] = server.asked as [Asked]
      assert.deepStrictEqual([url.pathname, headers["x-identity-header"]], ["/msi/token", "h"])
      assert.strictEqual(url.searchParams.get("api-version"), "2019-08-01")
    })
  )

  it.live.each([
    {
      answer: { status: 400, body: { error: "invalid_request", error_description: "Identity not found" } },
      text: /invalid_request \(HTTP 400\): Identity not found\. Fix: give the machine a managed identity, and select it with AZURE_CLIENT_ID/
    },
    {
      answer: { status: 404, body: "<html>" },
      text: /HTTP 404\. Fix: no credentials are set, and this machine has no Azure managed identity/
    },
    { answer: undefined, text: /ECONNREFUSED.*Fix: no credentials are set/ }
  ])("that is missing is reported with the fix, without retries: $answer.status", ({ answer, text }) =>
    Effect.gen(function* () {
      const server = yield* startServer("http")
      if (answer === undefined) server.close()
      else server.answer = answer
      assert.match((yield* managedTokens(server.url, [""])).join(), text)
      assert.lengthOf(server.asked, answer === undefined ? 0 : 1)
    })
  )
})

describe("a token", () => {
  it.live("of a pod is asked with the newest token of its file; one that cannot be read is named", () =>
    Effect.gen(function* () {
      const server = yield* startServer()
      const file = join(temporaryDirectory(), "token")
      const environment = {
        AZURE_TENANT_ID: "ten",
        AZURE_CLIENT_ID: "cli",
        AZURE_FEDERATED_TOKEN_FILE: file,
        AZURE_AUTHORITY_HOST: server.url
      }
      const message = yield* refusalOf(yield* tokenOf(environment))
      assert.match(message, /^no access token: .*ENOENT.*token.*Fix: check that AZURE_FEDERATED_TOKEN_FILE can be read/)
      writeFileSync(file, "assertion\n")
      const asked = yield* tokenOf(environment)
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      const [{ url, form }] = server.asked as [Asked]
      assert.strictEqual(url.pathname, "/ten/oauth2/v2.0/token")
      assert.include(form, {
        grant_type: "client_credentials",
        client_id: "cli",
        scope: "https://storage.azure.com/.default",
        client_assertion_type: "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
        client_assertion: "assertion"
      })
    })
  )

  it.live("is asked for once by however many wait, and in the background from half of its life on", () =>
    Effect.gen(function* () {
      yield* withLimits({ azureTokenRetryMs: 0 })
      const server = yield* startServer()
      server.answer = token("t1", "3600")
      const asked = yield* tokenOf(principalAt(server.url))
      const all = yield* Effect.promise(() => Promise.all(Array.from({ length: 20 }, () => asked.text())))
      assert.deepStrictEqual([new Set(all).size, server.asked.length], [1, 1])
      // The server is away when the token is renewed: nobody notices while the old one lasts.
      server.answer = { status: 503, body: "" }
      vi.advanceTimersByTime(1_810_000)
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      yield* untilEffect("the renewal arrives", () => server.asked.length === 2)
      server.answer = token("t2")
      const renewed = async () => (await asked.text()) === "t2"
      yield* Effect.promise(() => until("the token is renewed", renewed))
    })
  )

  it.live("that cannot be had says why and what to do, and is not asked for again at once", () =>
    Effect.gen(function* () {
      const server = yield* startServer()
      for (const [answer, text] of [
        [{ status: 200, body: '{"access_token":"s3cret' }, /the response is not JSON/],
        [{ status: 200, body: {} }, /^no access token: \w+: Response had no/],
        [{ status: 503, body: "" }, /HTTP 503$/],
        [
          { status: 401, body: { error: "invalid_client", error_description: "AADSTS7000222: expired" } },
          /invalid_client \(HTTP 401\): AADSTS7000222: expired\. Fix: .*whether AZURE_CLIENT_SECRET has expired/
        ],
        ["hang", /no response within 30\d ms\. Fix: check the route/]
      ] as ReadonlyArray<readonly [Answer, RegExp]>) {
        server.answer = answer
        server.asked.length = 0
        const asked = yield* tokenOf(principalAt(server.url), answer === "hang" ? 300 : 5_000)
        const refused = yield* Effect.forkChild(refusalOf(asked))
        yield* untilEffect("the request arrives", () => server.asked.length > 0)
        if (answer === "hang") vi.advanceTimersByTime(400)
        const message = yield* Fiber.join(refused)
        assert.match(message, text)
        assert.notInclude(message, "s3cret")
        assert.strictEqual(yield* refusalOf(asked), message)
        assert.lengthOf(server.asked, 1)
      }
    })
  )

  it.live("that is being requested fails when the bucket is closed", () =>
    Effect.gen(function* () {
      const server = yield* startServer()
      server.answer = "hang"
      const asked = yield* tokenOf(principalAt(server.url))
      const refused = yield* Effect.forkChild(refusalOf(asked))
      yield* untilEffect("the request arrives", () => server.asked.length > 0)
      asked.close()
      assert.match(yield* Fiber.join(refused), /cancelled/)
    })
  )
})

describe("the adapter for Azure with an identity", () => {
  const open = Effect.gen(function* () {
    const server = yield* startServer()
    const options = { account: "acct", container: "segments", bearer: "t1" }
    const fake = yield* scopedFake(() => startAzureFake(options))
    const location = { kind: "azure", account: "acct", container: "segments", prefix: "", endpoint: fake.url } as const
    const make = azure.make({ bucket: "test", location, environment: principalAt(server.url) })
    return { server, make, accept: (bearer: string) => void (options.bearer = bearer) }
  })

  it.live("puts and reads with its token, and says what is wrong where there is none", () =>
    Effect.gen(function* () {
      const { server, make } = yield* open
      const store = yield* make
      yield* store.put("k", [Buffer.from("body")])
      assert.strictEqual((yield* store.get("k")).bytes.toString(), "body")
      assert.lengthOf(server.asked, 1)
      server.answer = { status: 400, body: { error: "invalid_request", error_description: "AADSTS90002: no tenant" } }
      const error = yield* Effect.flip(make)
      assert.strictEqual(error.reason, "AccessDenied")
      assert.strictEqual(error.outcome, "definite")
      assert.match(
        error.message,
        /^list .*az:\/\/acct\/segments\/.*: no access token: .*AADSTS90002.*Fix: check AZURE_TENANT_ID/
      )
    })
  )

  it.live("has a new token soon after the store refused one", () =>
    Effect.gen(function* () {
      const turnBack = changeLimits({ azureTokenRetryMs: 0 })
      yield* Effect.addFinalizer(() => Effect.sync(turnBack))
      const { server, make, accept } = yield* open
      const store = yield* make
      accept("t2")
      server.answer = token("t2")
      const error = yield* Effect.flip(store.put("k", []))
      assert.match(
        error.message,
        /InvalidAuthenticationInfo \(HTTP 401\).*account acct does not accept the agent's token/
      )
      yield* store.put("k", [])
    })
  )
})
