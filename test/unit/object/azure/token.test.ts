/**
 * Goal: a token of each kind of identity is asked for as its server wants it, once for all, renewed in time, and what goes
 * wrong says what to mend. Method: a server in this process that plays login and metadata servers and checks each request;
 * the adapter on the fake of the blob service, which takes the token.
 */
import { createServer } from "node:http"
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { text as readText } from "node:stream/consumers"
import { assert, beforeEach, describe, it, vi } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { type AzureEnvironment, azureIdentity } from "#backends/object/azure/identity.ts"
import { AzureToken } from "#backends/object/azure/token.ts"
import * as azure from "#backends/object/azure/store.ts"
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

/** A token server, which responds with the current value of `answer`. */
const startServer = Effect.gen(function* () {
  const server = createServer(async (request, response) => {
    const form = Object.fromEntries(new URLSearchParams(await readText(request)))
    state.asked.push({
      method: request.method!,
      url: new URL(request.url!, "http://x"),
      headers: request.headers,
      form
    })
    const { answer } = state
    if (answer === "hang") return
    response.writeHead(answer.status, { "content-type": "application/json" })
    response.end(typeof answer.body === "string" ? answer.body : JSON.stringify(answer.body))
  })
  const url = `http://127.0.0.1:${yield* listenInScope(server)}`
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

beforeEach(useManualTimers)

describe("a token", () => {
  it.live("of a machine is asked of its metadata server", () =>
    Effect.gen(function* () {
      const server = yield* startServer
      const asked = yield* tokenOf({ AZURE_POD_IDENTITY_AUTHORITY_HOST: server.url, AZURE_CLIENT_ID: "cli" })
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      const [{ method, url, headers }] = server.asked as [Asked]
      assert.deepStrictEqual(
        [method, url.pathname, headers["metadata"]],
        ["GET", "/metadata/identity/oauth2/token", "true"]
      )
      assert.deepStrictEqual(Object.fromEntries(url.searchParams), {
        "api-version": "2018-02-01",
        resource: "https://storage.azure.com/",
        client_id: "cli"
      })
    })
  )

  it.live("of an app is asked with its header, and lasts until the time that is said", () =>
    Effect.gen(function* () {
      const server = yield* startServer
      const expires = Math.round(Date.now() / 1_000) + 3_600
      server.answer = { status: 200, body: { access_token: "t1", expires_on: String(expires) } }
      const asked = yield* tokenOf({ IDENTITY_ENDPOINT: `${server.url}/msi/token`, IDENTITY_HEADER: "h" })
      yield* Effect.promise(() => asked.text())
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      assert.lengthOf(server.asked, 1)
      const [{ url, headers }] = server.asked as [Asked]
      assert.deepStrictEqual([url.pathname, headers["x-identity-header"]], ["/msi/token", "h"])
      assert.strictEqual(url.searchParams.get("api-version"), "2019-08-01")
    })
  )

  it.live("of a pod is asked with the newest token of its file; one that cannot be read is named", () =>
    Effect.gen(function* () {
      const server = yield* startServer
      const file = join(temporaryDirectory(), "token")
      const environment = {
        AZURE_TENANT_ID: "ten",
        AZURE_CLIENT_ID: "cli",
        AZURE_FEDERATED_TOKEN_FILE: file,
        AZURE_AUTHORITY_HOST: server.url
      }
      const message = yield* refusalOf(yield* tokenOf(environment))
      assert.match(message, /^no access token: ENOENT: cannot read AZURE_FEDERATED_TOKEN_FILE .*token\. Fix: check/)
      writeFileSync(file, "assertion\n")
      const asked = yield* tokenOf(environment)
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      const [{ url, form }] = server.asked as [Asked]
      assert.strictEqual(url.pathname, "/ten/oauth2/v2.0/token")
      assert.deepStrictEqual(form, {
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
      const server = yield* startServer
      server.answer = token("t1", "3600")
      const asked = yield* tokenOf(principalAt(server.url))
      const all = yield* Effect.promise(() => Promise.all(Array.from({ length: 20 }, () => asked.text())))
      assert.deepStrictEqual([new Set(all).size, server.asked.length], [1, 1])
      // The server is away when the token is renewed: nobody notices while the old one lasts.
      server.answer = { status: 503, body: "" }
      vi.advanceTimersByTime(1_800_000)
      assert.strictEqual(yield* Effect.promise(() => asked.text()), "t1")
      yield* untilEffect("the renewal arrives", () => server.asked.length === 2)
      server.answer = token("t2")
      const renewed = async () => (await asked.text()) === "t2"
      yield* Effect.promise(() => until("the token is renewed", renewed))
    })
  )

  it.live("that cannot be had says why and what to do, and is not asked for again at once", () =>
    Effect.gen(function* () {
      const server = yield* startServer
      const machine = { AZURE_POD_IDENTITY_AUTHORITY_HOST: server.url }
      for (const [environment, answer, text] of [
        [
          machine,
          { status: 400, body: { error: "invalid_request", error_description: "Identity not found" } },
          /invalid_request \(HTTP 400\): Identity not found\. Fix: give the machine a managed identity, and select it with AZURE_CLIENT_ID/
        ],
        [
          machine,
          { status: 404, body: "<html>" },
          /HTTP 404\. Fix: no credentials are set, and this machine has no Azure managed identity/
        ],
        [machine, { status: 200, body: "{" }, /the response contains no token/],
        [
          principalAt(server.url),
          { status: 401, body: { error: "invalid_client", error_description: "AADSTS7000222: expired" } },
          /invalid_client \(HTTP 401\): AADSTS7000222: expired\. Fix: .*whether AZURE_CLIENT_SECRET has expired/
        ],
        [machine, "hang", /no response within 300 ms\. Fix: no credentials are set/]
      ] as ReadonlyArray<readonly [AzureEnvironment, Answer, RegExp]>) {
        server.answer = answer
        server.asked.length = 0
        const asked = yield* tokenOf(environment, answer === "hang" ? 300 : 5_000)
        const refused = yield* Effect.forkChild(refusalOf(asked))
        yield* untilEffect("the request arrives", () => server.asked.length > 0)
        if (answer === "hang") vi.advanceTimersByTime(300)
        const message = yield* Fiber.join(refused)
        assert.match(message, text)
        assert.notInclude(message, "s3cret")
        assert.strictEqual(yield* refusalOf(asked), message)
        assert.lengthOf(server.asked, 1)
      }
      server.close()
      assert.match(yield* refusalOf(yield* tokenOf(machine)), /ECONNREFUSED.*Fix: no credentials are set/)
    })
  )
})

describe("the adapter for Azure with an identity", () => {
  const open = Effect.gen(function* () {
    const server = yield* startServer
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
