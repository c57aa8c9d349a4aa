/**
 * Goal: what is wrong with address, credentials, certificate, clock or session is told with its fix, and connections are
 * kept, bounded and given back. Method: the adapter on the fake over real HTTP and TLS.
 */
import { createServer as createPlainServer } from "node:net"
import { getCACertificates, setDefaultCACertificates } from "node:tls"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import type * as s3 from "#backends/object/s3/store.ts"
import { limits } from "#core/model/limits.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { type ObjectStoreError } from "#core/ports/object-store.ts"
import { makeSelfSigned } from "../../../samples/certificates.ts"
import { listenInScope } from "../../../support/local-server.ts"
import { untilEffect } from "../../../support/until.ts"
import { assertError, BODY, open, openExpress, PLAIN, requested, startFake } from "./fake-store.ts"

describe("opening", () => {
  const refused: ReadonlyArray<
    readonly [what: string, location: Partial<s3.S3BucketLocation>, reason: ObjectStoreError["reason"], fix: RegExp]
  > = [
    [
      "a bucket that is not there",
      { bucket: "no-such-bucket" },
      "Unavailable",
      /NoSuchBucket.*create the bucket no-such-bucket/
    ],
    [
      "in the wrong region",
      { region: "eu-west-1" },
      "Unavailable",
      /set region=us-east-1 in its URL \(now eu-west-1\)/
    ],
    [
      "at a port where nothing listens",
      { endpoint: "http://127.0.0.1:1" },
      "Unavailable",
      /ECONNREFUSED.*nothing is responding at http/
    ],
    [
      "at a name without address",
      { endpoint: "http://nowhere.invalid" },
      "Unavailable",
      /(ENOTFOUND|EAI_AGAIN).*cannot be resolved/
    ]
  ]
  for (const [what, location, reason, fix] of refused) {
    it.effect(`${what}: ${reason}, with the fix`, () =>
      Effect.gen(function* () {
        const fake = yield* startFake()
        assertError(yield* Effect.flip(open(fake, location)), reason, "definite", fix)
      })
    )
  }

  it.effect(
    "with a wrong secret, an unknown key, a wrong clock, a bucket elsewhere, no permission: each with its fix",
    () =>
      Effect.gen(function* () {
        const fake = yield* startFake()
        const as = (accessKeyId: string, secretAccessKey: string) => ({
          endpoint: fake.endpoint,
          accessKeyId,
          secretAccessKey
        })
        const wrongSecret = yield* Effect.flip(open(as(fake.accessKeyId, "wrong")))
        assertError(wrongSecret, "AccessDenied", "definite", /SignatureDoesNotMatch.*AWS_SECRET_ACCESS_KEY/)
        const wrongKey = yield* Effect.flip(open(as("AKNOBODY", "wrong")))
        assertError(wrongKey, "AccessDenied", "definite", /InvalidAccessKeyId.*not known/)
        assert.notInclude(`${wrongSecret.message} ${wrongKey.message}`, 'wrong"')
        fake.settings.elsewhere.set(PLAIN, "us-west-2")
        assertError(
          yield* Effect.flip(open(fake)),
          "Unavailable",
          "definite",
          /PermanentRedirect.*set region=us-west-2/
        )
        fake.settings.elsewhere.clear()
        fake.settings.isDenied = () => true
        assertError(yield* Effect.flip(open(fake)), "AccessDenied", "definite", /s3:GetObject.*s3:ListBucket/)
        fake.settings.isDenied = () => false
        fake.http.clockSkewMs = 3_600_000
        assertError(yield* Effect.flip(open(fake)), "Unavailable", "definite", /RequestTimeTooSkewed.*clock/)
      })
  )

  it.effect("over TLS where the server has none: a connection's error that says so", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const error = yield* Effect.flip(open(fake, { endpoint: fake.endpoint.replace("http:", "https:") }))
      assertError(error, "Unavailable", "definite", /certificate|does not come from S3/)
    })
  )

  it.effect(
    "over TLS whose authority is not known: says which variable names it; known, bodies are not signed twice",
    () =>
      Effect.gen(function* () {
        const { key, cert } = makeSelfSigned("IP:127.0.0.1")
        const fake = yield* startFake({ tls: { key, cert } })
        const error = yield* Effect.flip(open(fake))
        assertError(error, "Unavailable", "definite", /DEPTH_ZERO_SELF_SIGNED_CERT.*NODE_EXTRA_CA_CERTS/)
        const before = getCACertificates("default")
        yield* Effect.acquireRelease(
          Effect.sync(() => setDefaultCACertificates([...before, cert])),
          () => Effect.sync(() => setDefaultCACertificates(before))
        )
        const store = yield* open(fake)
        yield* store.put("k", [BODY])
        assert.deepStrictEqual((yield* store.get("k")).bytes, BODY)
        const put = fake.http.seen.find(({ operation }) => operation === "put")
        assert.strictEqual(put?.headers["x-amz-content-sha256"], "UNSIGNED-PAYLOAD")
        fake.http.add({ operation: "put", times: 1, fault: { kind: "corrupt-request", byteIndex: 5 } })
        assertError(yield* Effect.flip(store.put("damaged", [BODY])), "Unavailable", "definite", /BadDigest/)
        assert.isFalse(fake.objects(PLAIN).has("p/damaged"))
        fake.http.add({ operation: "put", fault: { kind: "cut", when: "after" } })
        assertError(yield* Effect.flip(store.put("other", [BODY])), "Unavailable", "indefinite")
      })
  )

  it.effect("of a server that speaks no HTTP is Unavailable", () =>
    Effect.gen(function* () {
      const server = createPlainServer((socket) => void socket.end("220 mail ready\r\n"))
      const endpoint = `http://127.0.0.1:${yield* listenInScope(server)}`
      const error = yield* Effect.flip(open({ endpoint, accessKeyId: "a", secretAccessKey: "b" }))
      assertError(error, "Unavailable", "definite", /does not come from S3/)
    })
  )
})

describe("a directory bucket's session", () => {
  it.effect("is made once for however many calls wait for it", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* openExpress(fake)
      yield* Effect.forEach(Array.from({ length: 20 }), (_, index) => store.put(`k${index}`, [BODY]), {
        concurrency: "unbounded"
      })
      assert.strictEqual(fake.http.seen.filter(({ operation }) => operation === "session").length, 1)
    })
  )

  it.effect("that the store does not know any more costs one retryable failure, then there is a new one", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* openExpress(fake)
      fake.forgetSessions()
      const error = yield* Effect.flip(store.put("k", [BODY]))
      assertError(error, "Unavailable", "definite", /new session/)
      assert.isTrue(error.isRetryable)
      yield* store.put("k", [BODY])
    })
  )

  it.effect("that cannot be had makes a put definite, and names the permission", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* openExpress(fake)
      fake.forgetSessions()
      yield* Effect.flip(store.put("k", [BODY]))
      fake.settings.isDenied = (operation) => operation === "session"
      const error = yield* Effect.flip(store.put("k", [BODY]))
      assertError(
        error,
        "AccessDenied",
        "definite",
        /CreateSession at s3:\/\/express--use1.*allow s3express:CreateSession/
      )
      fake.settings.isDenied = () => false
      fake.http.add({ operation: "session", times: 1, fault: { kind: "cut", when: "before" } })
      assertError(yield* Effect.flip(store.put("k", [BODY])), "Unavailable", "definite")
      yield* store.put("k", [BODY])
    })
  )
})

describe("connections", () => {
  it.effect("are kept and bounded", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* open(fake)
      const puts = (round: number) =>
        Effect.forEach(Array.from({ length: 200 }), (_, index) => store.put(`k${round}-${index}`, [BODY]), {
          concurrency: "unbounded"
        })
      for (let index = 0; index < 20; index++) {
        yield* store.put(`one-${index}`, [BODY])
        yield* store.get(`one-${index}`)
        yield* store.get(`one-${index}`, { last: 3 })
        yield* store.list({ prefix: "one", limit: 100 })
        yield* Effect.flip(store.get("missing"))
      }
      assert.strictEqual(fake.http.socketsAccepted, 1)
      yield* puts(1)
      yield* puts(2)
      assert.isAtMost(fake.http.socketsAccepted, limits.storeSocketsMax)
    })
  )

  it.effect("that are all taken make calls wait, and too many of those are refused", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* open(fake)
      const remove = fake.http.add({ operation: "put", fault: { kind: "hang", when: "before" } })
      const hanging = yield* Effect.forEach(
        Array.from({ length: limits.storeSocketsMax + objectStoreLimits.storeCallsWaiting }),
        (_, index) => Effect.forkChild(store.put(`k${index}`, [BODY]), { startImmediately: true })
      )
      assertError(
        yield* Effect.flip(store.put("more", [BODY])),
        "Unavailable",
        "definite",
        /too many calls are waiting/
      )
      remove()
      yield* Effect.forEach(hanging, Fiber.interrupt, { concurrency: "unbounded" })
      yield* store.put("more", [BODY])
    })
  )

  it.effect(
    "of a bucket that could not be opened, or given up, end at once: it is tried again and again in one scope",
    () =>
      Effect.gen(function* () {
        const fake = yield* startFake()
        fake.settings.isDenied = () => true
        for (let attempt = 0; attempt < 5; attempt++) yield* Effect.flip(open(fake))
        fake.settings.isDenied = () => false
        fake.http.add({ operation: "get", fault: { kind: "hang", when: "before" } })
        const fiber = yield* Effect.forkChild(open(fake), { startImmediately: true })
        yield* requested(fake, "get", 1)
        yield* Fiber.interrupt(fiber)
        yield* untilEffect("all connections are closed", () => fake.http.openSockets === 0)
        assert.isAbove(fake.http.socketsAccepted, 5)
      })
  )

  it.effect("end with the store's scope, and what is asked then is refused", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const store = yield* Effect.scoped(open(fake))
      assertError(yield* Effect.flip(store.put("k", [BODY])), "Unavailable", "definite", /closed/)
    })
  )
})
