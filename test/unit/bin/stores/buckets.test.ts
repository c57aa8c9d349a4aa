/**
 * Goal: an agent starts with the buckets that are there, takes up the others when they come, and never makes one anew
 * where it has vanished. Method: directory buckets in a temporary directory, real file operations and the test clock.
 */
import { execFileSync } from "node:child_process"
import { existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs"
import { writeFile } from "node:fs/promises"
import { join } from "node:path"
import { assert, describe, it, vi } from "@effect/vitest"
import { Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import * as FileStore from "#backends/object/directory/store.ts"
import { type TopologyBucket } from "#regions/topology/topology.ts"
import { bucketLimits } from "#replication/buckets/limits.ts"
import { type OpenedBucket } from "#replication/buckets/ownership.ts"
import { openBuckets } from "../../../../bin/stores/buckets.ts"
import { untilEffect } from "../../../support/until.ts"
import { temporaryDirectory } from "../temporary-directory.ts"

const declared = (name: string, directory: string): TopologyBucket => ({
  name,
  region: name,
  zone: name,
  location: { kind: "file", directory, fsync: false }
})

const put = [Buffer.from("x")]

/** Skips the pauses between the attempts to open the bucket. */
const untilWritable = ({ bucket }: OpenedBucket) =>
  untilEffect(
    "the bucket accepts a write",
    Effect.andThen(TestClock.adjust(bucketLimits.bucketReopenMsMax), Effect.isSuccess(bucket.store.put("k", put)))
  )

describe("opening buckets", () => {
  it.effect("a file where the directory should be ends the start, with the fix", () =>
    Effect.gen(function* () {
      const file = join(temporaryDirectory(), "b")
      writeFileSync(file, "")
      for (const directory of [file, join(file, "c")]) {
        const error = yield* Effect.flip(Effect.scoped(openBuckets([declared("one", directory)])))
        assert.strictEqual(
          error.message,
          `bucket one: ${directory} is a file, or is below one: give the bucket a directory`
        )
      }
    })
  )

  it.effect("a directory that belongs to another bucket ends the start, naming both", () =>
    Effect.gen(function* () {
      const directory = join(temporaryDirectory(), "b")
      mkdirSync(directory)
      yield* Effect.scoped(openBuckets([declared("one", directory)]))
      const error = yield* Effect.flip(openBuckets([declared("two", directory)]))
      assert.strictEqual(error.exitCode, 2)
      assert.match(error.message, /^bucket two: .*"one"/)
    })
  )

  it.effect("a directory with foreign files ends the start", () =>
    Effect.gen(function* () {
      const directory = temporaryDirectory()
      writeFileSync(join(directory, "thesis.txt"), "")
      const error = yield* Effect.flip(openBuckets([declared("one", directory)]))
      assert.strictEqual(error.exitCode, 2)
      assert.include(error.message, "thesis.txt")
    })
  )

  it.effect(
    "one that is not there answers Unavailable, is not made, and works from the moment on that it is there",
    () =>
      Effect.gen(function* () {
        const root = temporaryDirectory()
        mkdirSync(join(root, "here"))
        const [here, away] = yield* openBuckets([
          declared("here", join(root, "here")),
          declared("away", join(root, "away"))
        ])
        assert.isTrue(here!.isOpen())
        yield* here!.bucket.store.put("k", put)
        assert.isFalse(away!.isOpen())
        const error = yield* Effect.flip(away!.bucket.store.put("k", put))
        assert.strictEqual(error.reason, "Unavailable")
        assert.strictEqual(error.outcome, "definite")
        assert.isFalse(existsSync(join(root, "away")))
        mkdirSync(join(root, "away.new"))
        renameSync(join(root, "away.new"), join(root, "away"))
        yield* untilWritable(away!)
        assert.isTrue(away!.isOpen())
        assert.isAtLeast(away!.counters.put.errors.Unavailable, 1)
        assert.isAbove(away!.counters.put.bytes, 0)
      })
  )

  it.effect("one that vanishes while it is being opened is not made anew", () =>
    Effect.gen(function* () {
      const directory = join(temporaryDirectory(), "b")
      mkdirSync(directory)
      const { make } = FileStore
      const vanish = Effect.sync(() => rmSync(directory, { recursive: true }))
      using _ = vi.spyOn(FileStore, "make").mockImplementationOnce((options) => Effect.andThen(vanish, make(options)))
      const [gone] = yield* openBuckets([declared("gone", directory)])
      assert.deepStrictEqual([gone!.isOpen(), existsSync(directory)], [false, false])
    })
  )

  it.effect("one that hung for so long that the agent started, and is refused then, is tried again", () =>
    Effect.gen(function* () {
      const directory = temporaryDirectory()
      const marker = join(directory, ".meridian-bucket")
      execFileSync("mkfifo", [marker])
      const opening = yield* Effect.forkChild(openBuckets([declared("slow", directory)]))
      yield* TestClock.adjust(bucketLimits.bucketOpenWaitMs)
      const [slow] = yield* Fiber.join(opening)
      assert.isFalse(slow!.isOpen())
      yield* Effect.promise(() => writeFile(marker, '{"format":1,"bucket":"other"}'))
      rmSync(marker)
      yield* untilWritable(slow!)
    })
  )
})
