/**
 * Goal: whatever an operator, or time, makes of one of three buckets, writes continue in the other two, and the log names the
 * bucket, the operation and the fix. Method: a quorum of two buckets in memory and one behind the adapter of a store, whose fake
 * in this process answers as the store does: each cloud, each mistake.
 */
import { assert, describe, it } from "@effect/vitest"
import { Effect, type Scope } from "effect"
import * as azure from "#backends/object/azure/store.ts"
import * as gcs from "#backends/object/gcs/store.ts"
import * as memory from "#backends/object/memory.ts"
import * as s3 from "#backends/object/s3/store.ts"
import { limits } from "#core/model/limits.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { startAzureFake } from "../../../peers/object-stores/azure-fake.ts"
import { startGcsFake } from "../../../peers/object-stores/gcs-fake.ts"
import { startS3Fake } from "../../../peers/object-stores/s3-fake.ts"
import { scopedFake } from "../../../peers/object-stores/scoped-fake.ts"
import { untilEffect } from "../../../support/until.ts"
import { makeAddress, makeWorld } from "./quorum-world.ts"

interface Refusal {
  readonly status: number
  readonly code: string
  readonly headers?: Readonly<Record<string, string>>
}

interface Cloud {
  readonly place: RegExp
  /** A store that is well, and how it comes to refuse all puts. */
  readonly open: Effect.Effect<
    { readonly store: ObjectStore; readonly refuse: (refusal: Refusal) => void },
    ObjectStoreError,
    Scope.Scope
  >
  readonly mistakes: ReadonlyArray<readonly [what: string, refusal: Refusal, fix: RegExp]>
}

const NAME = "b3"

const CLOUDS: Readonly<Record<string, Cloud>> = {
  s3: {
    place: /put at s3:\/\/orders\/p\/ on http/,
    open: Effect.gen(function* () {
      const fake = yield* scopedFake(() => startS3Fake({ buckets: ["orders"] }))
      const { endpoint } = fake
      const location = { kind: "s3", bucket: "orders", prefix: "p/", endpoint, pathStyle: true } as const
      const refuse = (refusal: Refusal) =>
        void fake.http.add({ operation: "put", fault: { kind: "status", when: "before", ...refusal } })
      return { store: yield* s3.make({ name: NAME, location, credentials: fake }), refuse }
    }),
    mistakes: [
      ["a wrong secret", { status: 403, code: "SignatureDoesNotMatch" }, /correct AWS_SECRET_ACCESS_KEY/],
      [
        "a key that is not known",
        { status: 403, code: "InvalidAccessKeyId" },
        /use a different one \(.*AWS_ACCESS_KEY_ID/
      ],
      ["a bucket that is gone", { status: 404, code: "NoSuchBucket" }, /create the bucket orders/],
      ["a permission less", { status: 403, code: "AccessDenied" }, /allow s3:PutObject on arn:aws:s3:::orders\/p\/\*/],
      [
        "another region",
        { status: 301, code: "PermanentRedirect", headers: { "x-amz-bucket-region": "eu-west-1" } },
        /set region=eu-west-1 in its URL/
      ],
      ["a token that has expired", { status: 400, code: "ExpiredToken" }, /the credentials have expired: renew them/],
      ["a clock that is wrong", { status: 403, code: "RequestTimeTooSkewed" }, /clock is wrong: synchronise it/],
      ["throttling", { status: 503, code: "SlowDown" }, /the store is throttling requests: raise flush\.interval\.ms/]
    ]
  },
  gcs: {
    place: /put at gs:\/\/orders\/p\/ on http/,
    open: Effect.gen(function* () {
      const fake = yield* scopedFake(() => startGcsFake({ bucket: "orders" }))
      const location = { kind: "gcs", bucket: "orders", prefix: "p/", endpoint: fake.url } as const
      const refuse = (refusal: Refusal) =>
        void fake.http.add({ operation: "put", fault: { kind: "status", when: "before", ...refusal } })
      return { store: yield* gcs.make({ bucket: NAME, location }), refuse }
    }),
    mistakes: [
      ["credentials that have expired", { status: 401, code: "authError" }, /missing, wrong or expired/],
      ["a bucket that is gone", { status: 404, code: "notFound" }, /create the bucket orders/],
      ["a permission less", { status: 403, code: "forbidden" }, /grant storage\.objects\.create on bucket orders/],
      ["throttling", { status: 429, code: "rateLimitExceeded" }, /throttling requests/]
    ]
  },
  azure: {
    place: /put at az:\/\/acct\/orders\/p\/ on http/,
    open: Effect.gen(function* () {
      const fake = yield* scopedFake(() => startAzureFake({ account: "acct", container: "orders" }))
      const location = {
        kind: "azure",
        account: "acct",
        container: "orders",
        prefix: "p/",
        endpoint: fake.url
      } as const
      const environment = { AZURE_STORAGE_KEY: Buffer.alloc(64, 5).toString("base64") }
      const refuse = (refusal: Refusal) =>
        void fake.http.add({ operation: "put", fault: { kind: "status", when: "before", ...refusal } })
      return { store: yield* azure.make({ bucket: NAME, location, environment }), refuse }
    }),
    mistakes: [
      ["a wrong key", { status: 403, code: "AuthenticationFailed" }, /the key of account acct is wrong or was rotated/],
      [
        "a container that is gone",
        { status: 404, code: "ContainerNotFound" },
        /create the container orders in account acct/
      ],
      ["a permission less", { status: 403, code: "AuthorizationPermissionMismatch" }, /grant the role "Storage Blob/],
      ["throttling", { status: 503, code: "ServerBusy" }, /throttling requests/]
    ]
  }
}

describe("a quorum goes on, and names bucket, operation and fix, where one bucket has", () => {
  for (const [kind, { place, open, mistakes }] of Object.entries(CLOUDS)) {
    for (const [what, refusal, fix] of mistakes) {
      it.live(`${what} (${kind})`, () =>
        Effect.gen(function* () {
          const { store, refuse } = yield* open
          const world = yield* makeWorld({
            storeOf: (bucket) => (bucket === NAME ? store : memory.make({ bucket }))
          })
          const write = Effect.flatMap(makeAddress, (address) => world.store.write(address, [Buffer.from("segment")]))
          yield* write
          refuse(refusal)
          const status = () => world.status.buckets().find(({ name }) => name === NAME)!
          // None of these writes fails.
          yield* Effect.replicateEffect(write, limits.bucketStrikesMax)
          yield* untilEffect(
            "the bucket is reported unhealthy",
            Effect.map(write, () => status().writes !== "healthy")
          )
          assert.isTrue(world.status.isWritable("quorum"))
          const { why } = status().failure!
          assert.match(why, /^put segments\/\S+ in bucket b3: /)
          assert.match(why, place)
          assert.match(why, /\. Fix: /)
          assert.match(why, fix)
        })
      )
    }
  }
})
