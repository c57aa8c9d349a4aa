/**
 * Goal: the emulated database, buckets and connections have the timing that the manual states.
 * Method: the decorators wrap in-memory adapters, and the test moves the clock.
 */
import { join } from "node:path"
import { assert, describe, it } from "@effect/vitest"
import { Clock, Effect, Fiber } from "effect"
import { TestClock } from "effect/testing"
import { vi } from "vitest"
import { delayedBucket } from "#backends/emulation/delayed-bucket.ts"
import { delayedTransport } from "#backends/emulation/delayed-connector.ts"
import { delayedDatabase } from "#backends/emulation/delayed-database.ts"
import { openLatchFile } from "#backends/emulation/latch-file.ts"
import { wanOf } from "#backends/emulation/wan.ts"
import { temporaryDirectory } from "../bin/temporary-directory.ts"
import { POOL_SIZES } from "#backends/metadata/call-classes.ts"
import * as MemoryMetadata from "#backends/metadata/memory.ts"
import * as MemoryBucket from "#backends/object/memory.ts"
import { bufferPool, POOLED_BYTES_MIN } from "#core/model/memory/buffer-pool.ts"
import { UUID_ZERO, type Uuid } from "#core/model/uuid.ts"
import { type LogRow } from "#core/ports/metadata-store.ts"
import { type Transport } from "#core/ports/network.ts"
import { useManualTimers } from "../../support/manual-timers.ts"
import { unreleasedBytes } from "../../support/unreleased-bytes.ts"

/** Starts the call. The fiber returns the time at which the call ended, even if it failed. */
const start = <A, E>(call: Effect.Effect<A, E>): Effect.Effect<Fiber.Fiber<number>> =>
  Effect.forkChild(Effect.andThen(Effect.exit(call), Clock.currentTimeMillis), { startImmediately: true })

const endsOf = (fibers: ReadonlyArray<Fiber.Fiber<number>>): Effect.Effect<ReadonlyArray<number>> =>
  Effect.andThen(TestClock.adjust(1_000), Effect.forEach(fibers, Fiber.join))

const nonceOf = (seq: number): Uuid => (seq === 0 ? UUID_ZERO : ((UUID_ZERO.slice(0, -1) + seq) as Uuid))

const rowOf = (seq: number): LogRow => ({
  shard: 0,
  seq,
  epoch: 1,
  nonce: nonceOf(seq),
  prevNonce: nonceOf(seq - 1),
  isKept: false,
  entry: Buffer.of(seq)
})

describe("the distances", () => {
  it("follow the order of the regions, for any number of them", () => {
    assert.deepStrictEqual(wanOf(["a", "b", "c", "d"], "a"), {
      standbyMs: 65,
      roundTripsMs: { "a b": 65, "a c": 80, "b c": 140, "a d": 140, "b d": 140, "c d": 140 }
    })
    assert.deepStrictEqual(wanOf(["a"], "a"), { standbyMs: 2, roundTripsMs: {} })
  })

  it("make a commit wait for the standby that is nearest to the home region", () => {
    assert.strictEqual(wanOf(["a", "b", "c"], "c").standbyMs, 80)
  })
})

describe("the emulated database", () => {
  it.effect("makes concurrent appends wait at the same time, and shows each only when its standby has it", () =>
    Effect.gen(function* () {
      const server = yield* MemoryMetadata.make
      const store = delayedDatabase(server, { oneWayMs: 40, standbyMs: 65 })
      const first = yield* start(store.append(rowOf(1)))
      yield* TestClock.adjust(10)
      const second = yield* start(store.append(rowOf(2)))
      const tails: Array<number> = []
      // The clock moves to 104, 105, 114 and 115 ms.
      for (const stepMs of [94, 1, 9, 1])
        tails.push((yield* Effect.andThen(TestClock.adjust(stepMs), server.tail(0))).seq)
      assert.deepStrictEqual(tails, [0, 1, 1, 2])
      assert.deepStrictEqual(yield* endsOf([first, second]), [145, 155])
    })
  )

  it.effect("has only as many connections as the PostgreSQL adapter, and reads do not wait for appends", () =>
    Effect.gen(function* () {
      const store = delayedDatabase(yield* MemoryMetadata.make, { oneWayMs: 10, standbyMs: 65 })
      const appends = Array.from({ length: POOL_SIZES.append + 1 }, () => store.append(rowOf(1)))
      const fibers = [...(yield* Effect.forEach(appends, start)), yield* start(store.tail(0))]
      assert.deepStrictEqual((yield* endsOf(fibers)).slice(-3), [85, 170, 20])
    })
  )

  it.effect(
    "as CockroachDB, makes a scan wait for the appends of another process, and later appends for the scan",
    () =>
      Effect.gen(function* () {
        const [server, file] = [yield* MemoryMetadata.make, join(temporaryDirectory(), "latches")]
        const connect = () => delayedDatabase(server, { oneWayMs: 0, standbyMs: 65, latches: openLatchFile(file) })
        const [writer, reader] = [connect(), connect()]
        const calls: Array<Effect.Effect<unknown, unknown>> = [
          writer.append(rowOf(1)),
          writer.append(rowOf(2)),
          reader.tail(0),
          writer.append(rowOf(3)),
          // One row, and another table.
          reader.read({ shard: 0, after: 0, limit: 1 }),
          reader.agents
        ]
        const fibers = yield* Effect.forEach(calls, (call) => Effect.tap(start(call), TestClock.adjust(10)))
        assert.deepStrictEqual(yield* endsOf(fibers), [65, 75, 75, 140, 40, 50])
      })
  )
})

describe("an emulated bucket", () => {
  it.effect("takes a round trip and the time of the request, also for an error", () =>
    Effect.gen(function* () {
      const store = delayedBucket(MemoryBucket.make({ bucket: "far" }), 40)
      const fibers = [yield* start(store.put("key", [Buffer.of(1)])), yield* start(store.get("missing"))]
      assert.deepStrictEqual(yield* endsOf(fibers), [180, 110])
    })
  )

  it.effect("retains the pooled chunks of a PUT that is on its way, and releases them after an interruption", () =>
    Effect.gen(function* () {
      const before = unreleasedBytes()
      const chunk = bufferPool.allocate(POOLED_BYTES_MIN)
      const put = yield* start(delayedBucket(MemoryBucket.make({ bucket: "far" }), 40).put("key", [chunk]))
      bufferPool.release(chunk)
      assert.isAbove(unreleasedBytes(), before)
      yield* Fiber.interrupt(put)
      assert.strictEqual(unreleasedBytes(), before)
    })
  )
})

describe("an emulated connection", () => {
  /** Returns a connection with a one-way delay of 40 ms, its far end, and everything that has happened at both ends. */
  const connect = () => {
    useManualTimers()
    const events: Array<string> = []
    const far = { send: (_chunk: Buffer): void => {}, close: (_why?: string): void => {} }
    const inner: Transport = {
      peer: "far",
      tls: { names: ["CN=agent"] },
      onData: (listener) => void (far.send = listener),
      onClose: (listener) => void (far.close = listener),
      onDrain: () => {},
      write: (_chunks, taken) => {
        taken()
        return "more"
      },
      pause: () => {},
      resume: () => {},
      destroy: () => far.close()
    }
    const transport = delayedTransport(inner, 40)
    const note = (event: string): void => void events.push(`${event} at ${performance.now()}`)
    transport.onData((chunk) => note(chunk.toString()))
    transport.onClose((why) => note(why ?? "closed"))
    return { transport, far, events, note }
  }

  it("delays both directions, and closes after its last bytes", () => {
    const { transport, far, events, note } = connect()
    transport.write([Buffer.from("request")], () => note("sent"))
    vi.advanceTimersByTime(50)
    far.send(Buffer.from("response"))
    far.close("reset")
    vi.advanceTimersByTime(100)
    assert.deepStrictEqual(events, ["sent at 40", "response at 90", "reset at 90"])
  })

  it("closes at once when it is destroyed, and releases the chunks that are on their way", () => {
    const { transport, far, events, note } = connect()
    const before = unreleasedBytes()
    const chunk = bufferPool.allocate(POOLED_BYTES_MIN)
    transport.write([chunk], () => note("taken"))
    bufferPool.release(chunk)
    assert.isAbove(unreleasedBytes(), before)
    far.send(Buffer.from("response"))
    transport.destroy()
    vi.advanceTimersByTime(100)
    assert.deepStrictEqual(events, ["taken at 0", "closed at 0"])
    assert.strictEqual(unreleasedBytes(), before)
  })

  it("has the TLS session of the real connection, by which agents authenticate each other", () => {
    assert.deepStrictEqual(connect().transport.tls, { names: ["CN=agent"] })
  })
})
