/** Opens the S3 adapter on the in-process S3 fake, and has the error assertions that the adapter's unit tests share. */
import { assert } from "@effect/vitest"
import { type Effect, type Scope } from "effect"
import * as s3 from "#backends/object/s3/store.ts"
import { type ObjectStore, type ObjectStoreError } from "#core/ports/object-store.ts"
import { type S3Fake, type S3FakeOptions, startS3Fake } from "../../../peers/object-stores/s3-fake.ts"
import { scopedFake } from "../../../peers/object-stores/scoped-fake.ts"
import { untilEffect } from "../../../support/until.ts"

export const PLAIN = "plain-bucket"
export const EXPRESS = "express--use1-az4--x-s3"
export const BODY = Buffer.from("0123456789")

export const startFake = (options: Partial<S3FakeOptions> = {}): Effect.Effect<S3Fake, never, Scope.Scope> =>
  scopedFake(() => startS3Fake({ buckets: [PLAIN, EXPRESS], ...options }))

export const open = (
  fake: Pick<S3Fake, "endpoint" | "accessKeyId" | "secretAccessKey">,
  location: Partial<s3.S3BucketLocation> = {},
  name = "east"
): Effect.Effect<ObjectStore, ObjectStoreError, Scope.Scope> =>
  s3.make({
    name,
    location: {
      kind: "s3",
      bucket: PLAIN,
      prefix: "p/",
      endpoint: fake.endpoint,
      pathStyle: true,
      ...location
    } as never,
    credentials: fake
  })

export const openExpress = (fake: S3Fake) => open(fake, { kind: "s3-express", bucket: EXPRESS })

export const assertError = (
  error: ObjectStoreError,
  reason: ObjectStoreError["reason"],
  outcome: ObjectStoreError["outcome"] = "definite",
  text?: RegExp
): void => {
  assert.deepStrictEqual([error.reason, error.outcome], [reason, outcome], error.message)
  assert.strictEqual(error.bucket, "east")
  if (text !== undefined) assert.match(error.message, text)
}

export const requested = (fake: S3Fake, operation: string, count: number): Effect.Effect<void> =>
  untilEffect(
    `${count} ${operation} requests have arrived`,
    () => fake.http.seen.filter((request) => request.operation === operation).length >= count
  )
