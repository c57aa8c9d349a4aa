/**
 * Goal: an agent contacts only the registries that its settings list, sends each only its own secret, and follows no
 * redirect (invariant 18).
 * Method: the real HTTP client, and servers on loopback that record their requests.
 */
import { createServer as createPlainServer, type RequestListener } from "node:http"
import { createServer as createSecureServer } from "node:https"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import { problemText } from "#core/config/problem.ts"
import { checkedMirrorDocument, isMirrorDocument } from "#replication/mirror/document/mirror-document.ts"
import { MirrorCommand } from "#replication/mirror/mirror-requests.ts"
import { openClient, RegistryHttp } from "#replication/mirror/schemas/registry-client.ts"
import { type RegistryAccess } from "#replication/mirror/schemas/schemas-section.ts"
import { connectRegistry } from "../../../../../bin/agent/registry-http.ts"
import { type Certificate, TestAuthority } from "../../../../samples/certificates.ts"
import { withLimits } from "../../../../support/limits.ts"
import { listenInScope } from "../../../../support/local-server.ts"
import { temporaryFile } from "../../../bin/temporary-directory.ts"

const startServer = Effect.fnUntraced(function* (
  respond: RequestListener = (_, response) => response.end("[]"),
  identity?: Certificate
) {
  const logins: Array<string | undefined> = []
  const serve: RequestListener = (request, response) => {
    logins.push(request.headers.authorization)
    respond(request, response)
  }
  const host = `127.0.0.1:${yield* listenInScope(identity ? createSecureServer(identity, serve) : createPlainServer(serve))}`
  return { logins, host, url: `${identity ? "https" : "http"}://${host}` }
})

/** Returns the response or the problem. A write is not retried. */
const send = (access: RegistryAccess, allowed: string) =>
  openClient("source", access, allowed).pipe(
    Effect.flatMap((client) => client.change("PUT", `${client.url}/config`)),
    Effect.catch(({ message }) => Effect.succeed(message)),
    Effect.map(String),
    Effect.provideService(RegistryHttp, connectRegistry)
  )

const secretOf = (value: string): string => `\${file:${temporaryFile(value)}}`

describe("an agent", () => {
  it.live("authenticates over TLS, and verifies the registry with the document's CA", () =>
    Effect.gen(function* () {
      const authority = new TestAuthority("registries")
      const { url, host, logins } = yield* startServer(undefined, authority.sign("registry", "IP:127.0.0.1"))
      const ca = authority.certificate.cert
      assert.strictEqual(
        yield* send({ url, ca, username: "app", password: secretOf("s3cret") }, `file:*@${host}`),
        "[]"
      )
      assert.strictEqual(yield* send({ url, ca, token: secretOf("a.b.c\n") }, `file:*@${host}`), "[]")
      assert.match(yield* send({ url, token: secretOf("a.b.c") }, `file:*@${host}`), /did not respond .*UNABLE_TO/)
      assert.deepStrictEqual(logins, [`Basic ${btoa("app:s3cret")}`, "Bearer a.b.c"])
    })
  )

  it.live("sends nothing to an address that the settings do not list for the secret", () =>
    Effect.gen(function* () {
      const { url, host, logins } = yield* startServer()
      const token = secretOf("a.b.c")
      assert.match(
        yield* send({ url, token }, `file:*@other,env:SCHEMA_REGISTRY@${host}`),
        /^schemas\.source\.token: mirrors may not send/
      )
      assert.include(yield* send({ url }, `file:*@${host}`), `add env:SCHEMA_REGISTRY@${host} to`)
      assert.isEmpty(logins)
      assert.strictEqual(yield* send({ url }, `env:SCHEMA_REGISTRY@${host}`), "[]")
    })
  )

  it.live("follows no redirect", () =>
    Effect.gen(function* () {
      const other = yield* startServer()
      const { url, host } = yield* startServer((_, response) => response.writeHead(307, { location: other.url }).end())
      assert.match(
        yield* send({ url, token: secretOf("a.b.c") }, `file:*@${host}`),
        /HTTP 307 \(redirects are not followed\)/
      )
      assert.isEmpty(other.logins)
    })
  )

  it.live("limits the size and the time of a response, and reads Retry-After", () =>
    Effect.gen(function* () {
      const request = Effect.fnUntraced(function* (respond: RequestListener) {
        const { url } = yield* startServer(respond)
        return yield* (yield* connectRegistry({ url }))({ method: "GET", url })
      })
      const waitOf = (header: string) =>
        Effect.map(
          request((_, response) => response.writeHead(429, { "retry-after": header }).end()),
          ({ retryAfterMs }) => retryAfterMs
        )
      assert.strictEqual(yield* waitOf("3"), 3_000)
      assert.isAbove((yield* waitOf("Fri, 01 Jan 2100 00:00:00 GMT"))!, 86_400_000)
      assert.isUndefined(yield* waitOf("soon"))
      yield* withLimits({ schemaResponseBytesMax: 4 })
      assert.match(yield* Effect.flip(request((_, response) => response.end("12345"))), /above 4 bytes/)
      yield* withLimits({ schemaRequestMs: 20 })
      assert.match(yield* Effect.flip(request((_, response) => response.write("["))), /timeout/)
    })
  )
})

describe("a document", () => {
  const target = { url: "https://new" }
  const documentOf = (source: object) => ({
    name: "old",
    source: { bootstrap: "kafka:9092" },
    topics: { include: ["*"] },
    schemas: { source, target }
  })

  it.each([
    ...["old", "ftp://old", "https://app:s3cret@old", "https://old/?", "https://old/#", "https://${env:HOST}"].map(
      (url) => [{ url }, "schemas.source.url"] as const
    ),
    [{ url: "https://NEW/" }, "schemas.target.url"],
    [{ url: "https://old", username: "app", password: "s3cret" }, "schemas.source.password"],
    [{ url: "https://old", password: "${env:A}" }, "schemas.source.password"],
    [{ url: "https://old", token: "s3cret" }, "schemas.source.token"],
    [{ url: "https://old", username: "app", password: "${env:A}", token: "${env:B}" }, "schemas.source.token"],
    [{ url: "http://old", ca: "${env:A}" }, "schemas.source.ca"]
  ])("with %j has a problem in %s", (source, path) => {
    const problems = checkedMirrorDocument(documentOf(source))
    if (isMirrorDocument(problems)) return assert.fail("the document is accepted")
    assert.deepStrictEqual(
      problems.map((each) => each.path),
      [path]
    )
    assert.notInclude(problemText(problems[0]!), "s3cret")
  })

  it("is audited without the registries' credentials", () => {
    const document = documentOf({ url: "https://old", username: "app", password: "${env:A}" })
    assert.deepNestedInclude(MirrorCommand.actions.apply.audit({ document }), {
      "document.schemas": { source: "https://old", target: "https://new" }
    })
  })
})
