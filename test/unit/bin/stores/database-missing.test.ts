/**
 * Goal: no agent begins a new log over the segments of an existing cluster; fresh clusters start, whoever is first.
 * Method: memory buckets, one that fails and one that never answers, on the test's clock; the database is any file.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as MemoryStore from "#backends/object/memory.ts"
import { type Bucket, type ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import * as Log from "#core/telemetry/log.ts"
import { refuseNewDatabase } from "#replication/buckets/new-database.ts"
import { programLimits } from "../../../../bin/limits.ts"
import { claimKeyOf, closedKeyOf } from "#replication/archive/layout.ts"
import { refuseMissingDatabase } from "../../../../bin/stores/metadata-database.ts"
import { temporaryDirectory } from "../temporary-directory.ts"

const bucketOf = (name: string, list?: ObjectStore["list"]): { readonly bucket: Bucket } => {
  const store = MemoryStore.make({ bucket: name })
  return { bucket: { name, region: name, zone: name, store: list === undefined ? store : { ...store, list } } }
}

const withSegment = (name: string) => {
  const made = bucketOf(name)
  const put = made.bucket.store.put("segments/quorum/2026-03-01/17/000000000000001-0", [Buffer.from("x")])
  return Effect.as(put, made)
}

const failing = bucketOf("failing", () =>
  Effect.fail(
    new ObjectStoreError({
      reason: "Unavailable",
      outcome: "definite",
      operation: "list",
      bucket: "failing",
      key: "",
      cause: new Error("away")
    })
  )
)
const hanging = bucketOf("hanging", () => Effect.never)

const refuse = (file: string, buckets: Parameters<typeof refuseMissingDatabase>[1]) =>
  refuseMissingDatabase(file, buckets, () => assert.fail("nothing to wait for"))

const missingFile = (): string => join(temporaryDirectory(), "metadata.db")

describe("a database that does not exist", () => {
  it.effect("is refused where a bucket holds segments, with file, bucket and what to do", () =>
    Effect.gen(function* () {
      const file = missingFile()
      const buckets = [bucketOf("empty"), yield* withSegment("full"), failing]
      const error = yield* Effect.flip(refuse(file, buckets))
      assert.strictEqual(error.exitCode, 2)
      assert.include(error.message, `${file} does not exist`)
      assert.match(error.message, /segments of an existing cluster: full; restore the database, .* use empty buckets/)
      assert.notInclude(error.message, "\n")
    })
  )

  it.effect("is refused with the advice to rebuild it where a bucket holds an archive, but not for its claims", () =>
    Effect.gen(function* () {
      const archived = bucketOf("archived")
      yield* archived.bucket.store.put(claimKeyOf(1), [Buffer.from("x")])
      yield* refuse(missingFile(), [archived])
      yield* archived.bucket.store.put(closedKeyOf(1, 7), [Buffer.from("x")])
      for (const other of [bucketOf("empty"), yield* withSegment("full")]) {
        const { message } = yield* Effect.flip(refuse(missingFile(), [other, archived]))
        assert.include(
          message,
          "hold the archive of an existing cluster: archived; run `meridian metadata rebuild --config FILE`"
        )
      }
    })
  )

  it.effect("may be made where all buckets are empty of segments, without a word", () => {
    const lines: Array<string> = []
    return Effect.gen(function* () {
      const other = bucketOf("other")
      yield* other.bucket.store.put("probes/x", [Buffer.from("x")])
      yield* refuse(missingFile(), [bucketOf("empty"), other])
      assert.deepStrictEqual(lines, [])
    }).pipe(Effect.provide(Log.layer({ format: "json", fields: {}, write: (line) => lines.push(line) })))
  })

  it.effect("is made with a warning where a bucket fails or does not answer within 2 s", () => {
    const lines: Array<string> = []
    return Effect.gen(function* () {
      const buckets = [bucketOf("empty"), bucketOf("second"), bucketOf("third"), failing, hanging]
      const looking = yield* Effect.forkChild(refuse(missingFile(), buckets), { startImmediately: true })
      yield* TestClock.adjust(1_999)
      assert.deepStrictEqual(lines, [])
      yield* TestClock.adjust(1)
      yield* Fiber.join(looking)
      const told = lines.map((line) => JSON.parse(line))
      assert.deepStrictEqual(
        told.map(({ level, unknown }) => [level, unknown]),
        [["warn", "failing, hanging"]]
      )
    }).pipe(Effect.provide(Log.layer({ format: "json", fields: {}, write: (line) => lines.push(line) })))
  })

  it.effect("is not made while no bucket can be asked: it may be on a volume that is not mounted yet", () =>
    Effect.gen(function* () {
      for (const comes of ["file", "bucket"] as const) {
        const file = missingFile()
        const told: Array<string> = []
        const empty = bucketOf("late")
        let isMounted = false
        const late = bucketOf("late", (options) =>
          Effect.suspend(() => (isMounted ? empty : failing).bucket.store.list(options))
        )
        const waiting = yield* Effect.forkChild(
          refuseMissingDatabase(file, [late, failing], (reason) => void told.push(reason)),
          { startImmediately: true }
        )
        yield* TestClock.adjust(60_000)
        assert.isUndefined(waiting.pollUnsafe())
        assert.include(
          told.at(-1),
          `${file} does not exist, and too few buckets can be checked for segments: are their volumes mounted?`
        )
        if (comes === "file") writeFileSync(file, "")
        else isMounted = true
        yield* TestClock.adjust(programLimits.metadataOpenMaxMs)
        yield* Fiber.join(waiting)
      }
    })
  )

  it.effect("gets no tables on a server either while no bucket can be asked, which is tried again", () =>
    Effect.gen(function* () {
      const error = yield* Effect.flip(refuseNewDatabase([failing], Effect.succeed(true)))
      assert.strictEqual(error.reason, "Unavailable")
      yield* refuseNewDatabase([failing, bucketOf("empty")], Effect.succeed(true))
    })
  )

  it.effect("is not created while the buckets that do not respond may be a quorum with all records", () =>
    Effect.gen(function* () {
      const error = yield* Effect.flip(refuseNewDatabase([bucketOf("new"), failing, failing], Effect.succeed(true)))
      assert.strictEqual(error.reason, "Unavailable")
    })
  )

  it.effect("is that of an agent which started at the same time, where it is there after the look", () =>
    Effect.gen(function* () {
      const file = missingFile()
      const full = yield* withSegment("full")
      const list: ObjectStore["list"] = (options) =>
        Effect.andThen(
          Effect.sync(() => writeFileSync(file, "")),
          full.bucket.store.list(options)
        )
      yield* refuse(file, [bucketOf("raced", list), full])
    })
  )

  it.effect("is the only one that buckets are asked for", () =>
    Effect.gen(function* () {
      const file = missingFile()
      writeFileSync(file, "")
      yield* refuse(file, [hanging, yield* withSegment("full")])
    })
  )
})
