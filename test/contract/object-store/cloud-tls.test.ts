/**
 * The adapters for cloud stores over TLS, as clouds always are: certificates that nobody vouches for, and calls over ones
 * that are trusted. Method: the fakes with a self-signed certificate for 127.0.0.1.
 * Trust is the whole process's, so it is given back after each test.
 */
import { getCACertificates, setDefaultCACertificates } from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import { Effect } from "effect"
import * as azure from "#backends/object/azure/store.ts"
import * as gcs from "#backends/object/gcs/store.ts"
import { HttpConnections } from "#backends/object/http/connections.ts"
import { HttpFault } from "#backends/object/http/fault.ts"
import { PLAIN_ACCESS } from "#backends/object/store-access.ts"
import { makeSelfSigned } from "../../samples/certificates.ts"
import { startAzureFake } from "../../peers/object-stores/azure-fake.ts"
import { startGcsFake } from "../../peers/object-stores/gcs-fake.ts"
import { startHttpProxy } from "../../peers/object-stores/http-proxy.ts"
import { scopedFake } from "../../peers/object-stores/scoped-fake.ts"
import { scopedServer } from "../../support/local-server.ts"
import { assertReason } from "./expectations.ts"

const trusted = (cert: string) =>
  Effect.acquireRelease(
    Effect.sync(() => {
      const before = getCACertificates("default")
      setDefaultCACertificates([...before, cert])
      return before
    }),
    (before) => Effect.sync(() => setDefaultCACertificates(before))
  )

const fakes = Effect.fnUntraced(function* (name = "IP:127.0.0.1") {
  const certificate = makeSelfSigned(name)
  const google = yield* scopedFake(() => startGcsFake({ bucket: "segments", certificate }))
  const microsoft = yield* scopedFake(() => startAzureFake({ account: "acct", container: "segments", certificate }))
  const opens = [
    (access = PLAIN_ACCESS) =>
      gcs.make({
        bucket: "test",
        location: { kind: "gcs", bucket: "segments", prefix: "", endpoint: google.url },
        access
      }),
    (access = PLAIN_ACCESS) =>
      azure.make({
        access,
        bucket: "test",
        location: { kind: "azure", account: "acct", container: "segments", prefix: "", endpoint: microsoft.url },
        environment: { AZURE_STORAGE_KEY: Buffer.alloc(64, 5).toString("base64") }
      })
  ]
  return { certificate, google, microsoft, opens }
})

describe("cloud stores over TLS", () => {
  it.effect("put and read, over connections that are used again", () =>
    Effect.gen(function* () {
      const { certificate, google, microsoft, opens } = yield* fakes()
      yield* trusted(certificate.cert)
      const body = Buffer.alloc(3 * 1024 * 1024, "0123456789")
      const chunks = Array.from({ length: 300 }, (_, index) => body.subarray(index * 10_486, (index + 1) * 10_486))
      for (const open of opens) {
        const store = yield* open()
        for (const key of ["a", "b", "c"]) yield* store.put(key, chunks)
        assertReason(yield* Effect.flip(store.put("a", chunks)), "AlreadyExists")
        assert.isTrue(body.equals((yield* store.get("b")).bytes))
        assert.strictEqual((yield* store.get("c", { last: 8 })).bytes.length, 8)
        yield* store.deleteMany(["a", "b"])
        assert.deepStrictEqual(yield* store.list({ prefix: "", limit: 5 }), [{ key: "c", objectBytes: body.length }])
      }
      for (const { http } of [google, microsoft]) assert.isAtMost(http.socketsMax, 2)
    })
  )

  it.effect("are reached through a proxy, which sees no more than their host", () =>
    Effect.gen(function* () {
      const { certificate, google, microsoft, opens } = yield* fakes()
      yield* trusted(certificate.cert)
      const proxy = yield* scopedServer(() => startHttpProxy("me:right"))
      for (const [index, { http, url }] of [google, microsoft].entries()) {
        const store = yield* opens[index]!({ ...PLAIN_ACCESS, proxy: { HTTPS_PROXY: proxy.url } })
        yield* store.put("a", [Buffer.from("body")])
        assert.strictEqual((yield* store.get("a")).bytes.toString(), "body")
        assert.deepStrictEqual([...new Set(proxy.seen.splice(0))], [`CONNECT ${new URL(url).host}`])
        assert.isAtLeast(http.seen.length, 3)
        const refused = opens[index]!({ ...PLAIN_ACCESS, proxy: { HTTPS_PROXY: proxy.url.replace("right", "wrong") } })
        const error = yield* Effect.flip(refused)
        assert.deepStrictEqual([error.reason, error.outcome], ["Unavailable", "definite"])
        assert.match(String(error.cause), /the proxy did not let the request through/)
        assert.notInclude(String(error.cause), "wrong")
        proxy.seen.length = 0
      }
    })
  )

  it.effect("are not believed where nobody vouches for them, and nothing is sent", () =>
    Effect.gen(function* () {
      const { google, microsoft, opens } = yield* fakes()
      for (const open of opens) {
        const error = yield* Effect.flip(open())
        assertReason(error, "Unavailable")
        assert.match((error.cause as Error).message, /NODE_EXTRA_CA_CERTS/)
      }
      const connections = new HttpConnections({ endpoint: new URL(google.url) })
      const fault = yield* Effect.flip(
        Effect.tryPromise({
          try: () =>
            connections.send(
              {
                method: "POST",
                path: "/",
                headers: {},
                body: [Buffer.from("secret")],
                responseBytesMax: 10
              },
              { signal: new AbortController().signal }
            ),
          catch: (error) => error
        })
      )
      connections.close()
      assert.instanceOf(fault, HttpFault)
      assert.deepStrictEqual([fault.kind, fault.isSent], ["socket", false])
      assert.deepStrictEqual([...google.http.seen, ...microsoft.http.seen], [])
    })
  )

  it.effect("are not believed under another host's name", () =>
    Effect.gen(function* () {
      const { certificate, opens } = yield* fakes("DNS:storage.example.org")
      yield* trusted(certificate.cert)
      for (const open of opens) {
        const error = yield* Effect.flip(open())
        assertReason(error, "Unavailable")
        assert.match((error.cause as Error).message, /certificate is for a different host/)
      }
    })
  )
})
