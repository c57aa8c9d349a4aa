/**
 * Goal: what the topology says of a bucket's access is in every request: whose credentials, who pays, under which key the store
 * encrypts, through which proxy. Method: the in-process fakes, which keep the headers they got, and a proxy that wants a login.
 */
import { writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { join } from "node:path"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect } from "effect"
import * as azure from "#backends/object/azure/store.ts"
import * as gcs from "#backends/object/gcs/store.ts"
import * as s3 from "#backends/object/s3/store.ts"
import { PLAIN_ACCESS, type StoreAccess } from "#backends/object/store-access.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { startAzureFake } from "../../peers/object-stores/azure-fake.ts"
import { startGcsFake } from "../../peers/object-stores/gcs-fake.ts"
import { startHttpProxy } from "../../peers/object-stores/http-proxy.ts"
import { scopedFake } from "../../peers/object-stores/scoped-fake.ts"
import { listenInScope } from "../../support/local-server.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"
import { PLAIN, startFake } from "./s3/fake-store.ts"

const KEY = Buffer.alloc(64, 5).toString("base64")

/** An operation of each kind. */
const useAll = Effect.fnUntraced(function* (store: ObjectStore): Effect.fn.Return<void, ObjectStoreError> {
  yield* store.put("a", [Buffer.from("body")])
  yield* store.replace("a", [Buffer.from("other")])
  assert.strictEqual((yield* store.get("a")).bytes.toString(), "other")
  yield* store.head("a")
  yield* store.list({ prefix: "", limit: 10 })
  yield* store.deleteMany(["a"])
})

const openS3 = (endpoint: string, access: Partial<StoreAccess>) =>
  s3.make({
    name: "east",
    location: { kind: "s3", bucket: PLAIN, prefix: "", endpoint, region: "us-east-1", pathStyle: true },
    access: { ...PLAIN_ACCESS, ...access }
  })

const openGcs = (endpoint: string, access: Partial<StoreAccess>) =>
  gcs.make({
    bucket: "east",
    location: { kind: "gcs", bucket: "segments", prefix: "", endpoint },
    access: { ...PLAIN_ACCESS, ...access }
  })

const openAzure = (endpoint: string, access: Partial<StoreAccess>) =>
  azure.make({
    bucket: "east",
    location: { kind: "azure", account: "acct", container: "segments", prefix: "", endpoint },
    environment: {},
    access: { ...PLAIN_ACCESS, credentials: { accountKey: KEY }, ...access }
  })

const google = scopedFake(() => startGcsFake({ bucket: "segments" }))
const microsoft = (sig?: string) =>
  scopedFake(() => startAzureFake({ account: "acct", container: "segments", ...(sig === undefined ? {} : { sig }) }))

describe("a bucket of S3", () => {
  it.live("is asked with its own keys, and says that the requester pays and which key encrypts", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      fake.settings.requesterPays = true
      fake.settings.keys.clear()
      fake.settings.keys.set("AKOWN", "own-secret")
      const credentials = { accessKeyId: "AKOWN", secretAccessKey: "own-secret" }
      const denied = yield* Effect.flip(openS3(fake.endpoint, { credentials }))
      assert.strictEqual(denied.reason, "AccessDenied")
      yield* useAll(yield* openS3(fake.endpoint, { credentials, requesterPays: true, encryptionKey: "alias/orders" }))
      const puts = fake.http.seen.filter(({ operation }) => operation === "put")
      assert.lengthOf(puts, 2)
      for (const { headers } of puts) {
        assert.strictEqual(headers["x-amz-server-side-encryption"], "aws:kms")
        assert.strictEqual(headers["x-amz-server-side-encryption-aws-kms-key-id"], "alias/orders")
        assert.include(String(headers.authorization), "x-amz-request-payer")
      }
    })
  )

  it.live("is asked with its profile's keys, also where the environment has others", () =>
    Effect.gen(function* () {
      const fake = yield* startFake()
      const file = join(temporaryDirectory(), "credentials")
      const profile = (name: string, key: string, secret: string) =>
        `[${name}]\naws_access_key_id = ${key}\naws_secret_access_key = ${secret}\n`
      writeFileSync(file, profile("default", "AKNO", "no") + profile("archive", fake.accessKeyId, fake.secretAccessKey))
      vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", file)
      vi.stubEnv("AWS_ACCESS_KEY_ID", "AKOTHER")
      vi.stubEnv("AWS_SECRET_ACCESS_KEY", "other")
      yield* Effect.addFinalizer(() => Effect.sync(() => vi.unstubAllEnvs()))
      yield* useAll(yield* openS3(fake.endpoint, { credentials: { profile: "archive" } }))
    })
  )
})

it.live("a bucket of S3 is asked in the role that its profile assumes, or that stands beside its profile or keys", () =>
  Effect.gen(function* () {
    const fake = yield* startFake()
    fake.settings.keys.clear()
    fake.settings.keys.set("ASROLE", "of-role")
    const asked: Array<URLSearchParams> = []
    const tokens = createServer((request, response) => {
      let body = ""
      request
        .on("data", (piece) => (body += piece))
        .on("end", () => {
          asked.push(new URLSearchParams(body))
          const until = new Date(Date.now() + 3_600_000).toISOString()
          response.setHeader("content-type", "text/xml")
          response.end(
            "<AssumeRoleResponse><AssumeRoleResult><Credentials><AccessKeyId>ASROLE</AccessKeyId>" +
              `<SecretAccessKey>of-role</SecretAccessKey><SessionToken>t</SessionToken><Expiration>${until}</Expiration>` +
              "</Credentials></AssumeRoleResult></AssumeRoleResponse>"
          )
        })
    })
    const file = join(temporaryDirectory(), "config")
    const role = "arn:aws:iam::123456789012:role/archive"
    writeFileSync(
      file,
      "[profile own]\naws_access_key_id = AKOWN\naws_secret_access_key = own\n" +
        `[profile archive]\nrole_arn = ${role}\nsource_profile = own\nexternal_id = x\n`
    )
    vi.stubEnv("AWS_CONFIG_FILE", file)
    vi.stubEnv("AWS_SHARED_CREDENTIALS_FILE", `${file}.none`)
    vi.stubEnv("AWS_ENDPOINT_URL_STS", `http://127.0.0.1:${yield* listenInScope(tokens)}`)
    yield* Effect.addFinalizer(() => Effect.sync(vi.unstubAllEnvs))
    const keys = { accessKeyId: "AKOWN", secretAccessKey: "own" }
    for (const credentials of [
      { profile: "archive" },
      { profile: "own", role, externalId: "x" },
      { ...keys, role, externalId: "x" }
    ]) {
      yield* useAll(yield* openS3(fake.endpoint, { credentials }))
      assert.deepStrictEqual(
        asked.splice(0).map((form) => [form.get("Action"), form.get("RoleArn"), form.get("ExternalId")]),
        [["AssumeRole", role, "x"]]
      )
    }
  })
)

it.live("a bucket of Google names who pays in each request, and the key in each put", () =>
  Effect.gen(function* () {
    const fake = yield* google
    const encryptionKey = "projects/p/locations/us/keyRings/r/cryptoKeys/k"
    yield* useAll(yield* openGcs(fake.url, { requesterPays: "my-project", encryptionKey }))
    assert.isAtLeast(fake.http.seen.length, 7)
    for (const { operation, path, query } of fake.http.seen) {
      assert.strictEqual(query.get("userProject"), "my-project", path)
      assert.strictEqual(query.get("kmsKeyName"), operation === "put" ? encryptionKey : null, path)
    }
  })
)

it.live("a container of Azure is asked with its own SAS token, and names its encryption scope", () =>
  Effect.gen(function* () {
    const fake = yield* microsoft("own")
    const credentials = { sasToken: "?sv=2026-10-06&sp=rcwdl&sig=own\n" }
    yield* useAll(yield* openAzure(fake.url, { credentials, encryptionKey: "orders" }))
    const puts = fake.http.seen.filter(({ operation }) => operation === "put")
    assert.deepStrictEqual(
      puts.map(({ headers }) => headers["x-ms-encryption-scope"]),
      ["orders", "orders"]
    )
  })
)

describe("a proxy", () => {
  const proxied = Effect.fnUntraced(function* (login?: string) {
    const acquired = Effect.promise(() => startHttpProxy(login))
    return yield* Effect.acquireRelease(acquired, (proxy) => Effect.promise(() => proxy.stop()))
  })
  const stores = Effect.gen(function* () {
    const fake = yield* startFake()
    const credentials = { accessKeyId: fake.accessKeyId, secretAccessKey: fake.secretAccessKey }
    return [
      {
        endpoint: fake.endpoint,
        open: (access: Partial<StoreAccess>) => openS3(fake.endpoint, { credentials, ...access })
      },
      yield* Effect.map(google, ({ url }) => ({
        endpoint: url,
        open: (access: Partial<StoreAccess>) => openGcs(url, access)
      })),
      yield* Effect.map(microsoft(), ({ url }) => ({
        endpoint: url,
        open: (access: Partial<StoreAccess>) => openAzure(url, access)
      }))
    ]
  })

  it.live("carries all requests of every store, with its login", () =>
    Effect.gen(function* () {
      const { url, seen } = yield* proxied("me:p%2Fw".replace("%2F", "/"))
      for (const { endpoint, open } of yield* stores) {
        seen.length = 0
        yield* useAll(yield* open({ proxy: { HTTP_PROXY: url.replace("p/w", "p%2Fw") } }))
        assert.isAtLeast(seen.length, 7)
        for (const request of seen) assert.include(request, new URL(endpoint).origin)
      }
    })
  )

  it.live("is gone round where NO_PROXY says so", () =>
    Effect.gen(function* () {
      const { url, seen } = yield* proxied()
      for (const { open } of yield* stores)
        yield* useAll(yield* open({ proxy: { HTTP_PROXY: url, NO_PROXY: "127.0.0.1" } }))
      assert.deepStrictEqual(seen, [])
    })
  )

  it.live("that refuses is named with the fix", () =>
    Effect.gen(function* () {
      const { url } = yield* proxied("me:right")
      for (const { open } of yield* stores) {
        const error = yield* Effect.flip(open({ proxy: { HTTP_PROXY: url.replace("right", "wrong") } }))
        assert.match(String(error.cause), /the proxy did not let the request through: check the bucket's proxy/)
        assert.notInclude(String(error.cause), "wrong")
      }
    })
  )
})
