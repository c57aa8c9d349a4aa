/** Checks that `getPooled` leaves the caller with one reference after a success, and with none otherwise. */
import { assert, describe, it } from "@effect/vitest"
import { Effect, Exit, Fiber } from "effect"
import * as memory from "#backends/object/memory.ts"
import { bufferPool, isShared } from "#core/model/memory/buffer-pool.ts"
import { type ObjectStore } from "#core/ports/object-store.ts"
import { getPooled } from "#replication/quorum/pooled-get.ts"
import { watchBuffers } from "../../../support/watch-buffers.ts"
import { timed } from "./quorum-world.ts"

const TIMEOUT_MS = 1_000
const empty = memory.make({ bucket: "b1" })

const read = (get: ObjectStore["get"]) =>
  getPooled({ name: "b1", store: { ...empty, get } }, "key", { offset: 0, length: 3 }, TIMEOUT_MS)

describe("getPooled", () => {
  it.effect("returns the buffer that the store filled, with one reference", () =>
    Effect.gen(function* () {
      const allocatedBytes = watchBuffers()
      const bytes = yield* read((_key, _range, into) => Effect.succeed({ bytes: into!.fill("abc"), objectBytes: 3 }))
      assert.isTrue(isShared(bytes))
      assert.strictEqual(bytes.toString(), "abc")
      bufferPool.release(bytes)
      assert.strictEqual(allocatedBytes(), 0)
    })
  )

  it.effect("releases its own buffer if the store returns another one", () =>
    Effect.gen(function* () {
      const allocatedBytes = watchBuffers()
      const bytes = yield* read(() => Effect.succeed({ bytes: Buffer.from("abc"), objectBytes: 3 }))
      assert.strictEqual(bytes.toString(), "abc")
      assert.strictEqual(allocatedBytes(), 0)
    })
  )

  it.effect("releases the buffer after a failure, a timeout and an interruption", () =>
    Effect.gen(function* () {
      const allocatedBytes = watchBuffers()
      assert.strictEqual((yield* Effect.flip(read(empty.get))).reason, "NotFound")
      const hanging = read(() => Effect.never)
      const { exit, tookMs } = yield* timed(hanging)
      assert.deepStrictEqual([Exit.isFailure(exit), tookMs], [true, TIMEOUT_MS])
      const fiber = yield* Effect.forkChild(hanging, { startImmediately: true })
      assert.isAbove(allocatedBytes(), 0)
      yield* Fiber.interrupt(fiber)
      assert.strictEqual(allocatedBytes(), 0)
    })
  )
})
