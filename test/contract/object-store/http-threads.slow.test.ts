/**
 * The S3, Google and Azure adapters keep their contract when worker threads do the transfers, survive the loss of a
 * thread, and release every pooled buffer. The tests use real threads and the in-process fakes, and call the pool's
 * periodic check themselves.
 */
import { randomBytes } from "node:crypto"
import { afterAll, assert, describe, it, onTestFinished, vi } from "@effect/vitest"
import { Effect, Fiber, type Scope } from "effect"
import { HttpConnections } from "#backends/object/http/connections.ts"
import { EXCHANGE_SERVICE } from "#backends/object/http/exchange-service.ts"
import { objectStoreLimits } from "#backends/object/limits.ts"
import { JOB_SERVICE } from "#backends/threads/job-service.ts"
import { threadLimits } from "#backends/threads/limits.ts"
import { ThreadPool } from "#backends/threads/thread-pool.ts"
import { Threads } from "#backends/threads/threads.ts"
import { WorkerThread } from "#backends/threads/worker-thread.ts"
import { bufferPool } from "#core/model/memory/buffer-pool.ts"
import { MiB } from "#core/model/byte-units.ts"
import { copyChunks } from "#core/model/memory/copy-bytes.ts"
import { limits } from "#core/model/limits.ts"
import type { ObjectStore, ObjectStoreError } from "#core/ports/object-store.ts"
import { WorkPriority } from "#core/ports/workers.ts"
import { crc32c } from "#core/records/crc32c.ts"
import { useManualTimers } from "../../support/manual-timers.ts"
import { startHttpProxy } from "../../peers/object-stores/http-proxy.ts"
import { scopedServer } from "../../support/local-server.ts"
import * as s3 from "../../unit/object/s3/fake-store.ts"
import { untilEffect } from "../../support/until.ts"
import { watchBuffers } from "../../support/watch-buffers.ts"
import { asked, CLOUDS, gcsFake } from "./clouds.ts"
import { assertReason } from "./expectations.ts"
import { objectTransferContract } from "./object-store.contract.ts"

type Operation = "put" | "get"

interface Opened {
  readonly store: ObjectStore
  /** Makes the server withhold its response to the next request of this kind. */
  readonly hang: (operation: Operation) => void
  readonly requestCount: (operation: Operation) => number
  readonly socketCount: () => number
}

const ADAPTERS: Readonly<Record<string, Effect.Effect<Opened, ObjectStoreError, Scope.Scope>>> = {
  s3: Effect.gen(function* () {
    const fake = yield* s3.startFake()
    return {
      store: yield* s3.open(fake, {}, "test"),
      hang: (operation) => fake.http.add({ operation, times: 1, fault: { kind: "hang", when: "before" } }),
      requestCount: (operation) => fake.http.seen.filter((request) => request.operation === operation).length,
      socketCount: () => fake.http.openSockets
    }
  }),
  ...Object.fromEntries(
    CLOUDS.map((cloud) => [
      cloud.name,
      Effect.map(cloud.open(), ({ store, http }): Opened => ({
        store,
        hang: (operation) => http.add({ operation, times: 1, fault: { kind: "hang", when: "before" } }),
        requestCount: (operation) => asked(http, operation).length,
        socketCount: () => http.openSockets
      }))
    ])
  )
}

/** The size is not a multiple of the slice size. */
const BYTES = randomBytes(MiB + 5)

const makePool = (threads = 1): ThreadPool =>
  new ThreadPool({
    program: new URL("./http-worker.ts", import.meta.url),
    threadsMax: { foreground: threads, background: threads },
    onLoss: () => {}
  })

const withPool =
  (pool: ThreadPool, priority: WorkPriority = "background") =>
  <A, E, R>(effect: Effect.Effect<A, E, R>) =>
    effect.pipe(Effect.provideService(Threads, pool), Effect.provideService(WorkPriority, priority))

const withPooled = <A, E>(bytes: number, use: (pooled: Buffer) => Effect.Effect<A, E>) =>
  Effect.acquireUseRelease(
    Effect.sync(() => bufferPool.allocate(bytes)),
    use,
    (pooled) => Effect.sync(() => bufferPool.release(pooled))
  )

/** Passes every body and every target to the store as a pooled buffer, and releases the buffer as soon as the call has ended. */
const leasing = (
  store: ObjectStore,
  provide: <A, E>(call: Effect.Effect<A, E>) => Effect.Effect<A, E>
): ObjectStore => {
  const write =
    (send: ObjectStore["put"]): ObjectStore["put"] =>
    (key, chunks) =>
      Effect.acquireUseRelease(
        Effect.sync(() => chunks.map((chunk) => copyChunks([chunk], (bytes) => bufferPool.allocate(bytes)))),
        (buffers) => provide(send(key, buffers)),
        (buffers) => Effect.sync(() => buffers.forEach((pooled) => bufferPool.release(pooled)))
      )
  return {
    ...store,
    put: write(store.put),
    replace: write(store.replace),
    get: (key, range) =>
      withPooled(BYTES.length, (into) =>
        Effect.map(provide(store.get(key, range, into)), (result) => ({ ...result, bytes: copyChunks([result.bytes]) }))
      )
  }
}

const contractPool = makePool(2)
afterAll(() => contractPool.close())

/** Sends even the smallest pooled transfers to a thread, until the end of the test. */
const moveEverythingToThreads = (): void => {
  const { threadBytesMin } = objectStoreLimits
  Object.assign(objectStoreLimits, { threadBytesMin: 1 })
  onTestFinished(() => void Object.assign(objectStoreLimits, { threadBytesMin }))
}

const setUp = Effect.fnUntraced(function* (open: (typeof ADAPTERS)[string], threads = 1, priority?: WorkPriority) {
  const pool = makePool(threads)
  const opens = vi.spyOn(WorkerThread.prototype, "open")
  onTestFinished(() => {
    pool.close()
    opens.mockRestore()
  })
  const opened = yield* open
  const store = leasing(opened.store, withPool(pool, priority))
  const heldBytes = watchBuffers()
  return {
    ...opened,
    plainStore: opened.store,
    store,
    pool,
    /** Returns the thread of each channel of the service so far. */
    threadsUsedFor: (service: string) =>
      opens.mock.contexts.filter((_, at) => opens.mock.calls[at]![0].service === service),
    heldBytes,
    allReleased: untilEffect("all pooled buffers are released", () => heldBytes() === 0),
    /** Starts a call to which the server does not respond. */
    startHung: Effect.fnUntraced(function* (operation: Operation) {
      const before = opened.requestCount(operation)
      opened.hang(operation)
      const call = operation === "put" ? store.put("hung", [BYTES]) : Effect.asVoid(store.get("k"))
      const fiber = yield* Effect.forkChild(Effect.flip(call))
      yield* untilEffect("the request arrives", () => opened.requestCount(operation) > before)
      return fiber
    })
  }
})

const runJob = (thread: WorkerThread, name: string, input: unknown): void =>
  void thread.open({ service: JOB_SERVICE, body: { name, input } }, { onMessage: () => {}, onEnd: () => {} })

for (const [name, open] of Object.entries(ADAPTERS)) {
  objectTransferContract({
    name: `${name} on threads`,
    conflictsWhenRacing: name === "s3",
    make: Effect.map(open, ({ store }) => {
      moveEverythingToThreads()
      return leasing(store, withPool(contractPool))
    })
  })

  describe(`${name} with pooled buffers`, () => {
    for (const threads of [0, 1]) {
      it.effect(`reads into the caller's buffer if the object fits, with ${threads} threads`, () =>
        Effect.gen(function* () {
          const { store, plainStore, pool, threadsUsedFor, heldBytes } = yield* setUp(open, threads)
          yield* store.put("k", [BYTES.subarray(0, 300_000), BYTES.subarray(300_000)])
          for (const spareBytes of [7, -1]) {
            yield* withPooled(BYTES.length + spareBytes, (into) =>
              Effect.map(withPool(pool)(plainStore.get("k", undefined, into)), ({ bytes }) => {
                assert.isTrue(bytes.equals(BYTES))
                assert.equal(bytes.buffer === into.buffer, spareBytes > 0)
              })
            )
          }
          assert.lengthOf(threadsUsedFor(EXCHANGE_SERVICE), 3 * threads)
          assert.equal(heldBytes(), 0)
        })
      )

      it.effect(`closes the socket and releases the buffer of an interrupted call, with ${threads} threads`, () =>
        Effect.gen(function* () {
          const { startHung, socketCount, allReleased } = yield* setUp(open, threads)
          for (const operation of ["put", "get"] as const) {
            const fiber = yield* startHung(operation)
            const sockets = socketCount()
            yield* Fiber.interrupt(fiber)
            yield* untilEffect("the socket is closed", () => socketCount() < sockets)
            yield* allReleased
          }
        })
      )
    }

    for (const [operation, outcome] of [
      ["put", "indefinite"],
      ["get", "definite"]
    ] as const) {
      it.effect(`fails a ${operation} whose thread crashes as ${outcome}, and continues on the main thread`, () =>
        Effect.gen(function* () {
          const { store, pool, startHung, allReleased } = yield* setUp(open)
          const fiber = yield* startHung(operation)
          runJob(pool.threads[0]!, "crash", undefined)
          const error = yield* Fiber.join(fiber)
          assertReason(error, "Unavailable", outcome)
          assert.include(error.message, "a worker thread was lost: it exited with code 7")
          yield* store.put("k", [BYTES])
          assert.isTrue((yield* store.get("k")).bytes.equals(BYTES))
          yield* allReleased
        })
      )

      it.effect(
        `fails a ${operation} whose thread stalls as ${outcome}, and retains its buffer until the thread exits`,
        () =>
          Effect.gen(function* () {
            const { pool, startHung, heldBytes, allReleased } = yield* setUp(open)
            const fiber = yield* startHung(operation)
            runJob(pool.threads[0]!, "block", Buffer.from(new SharedArrayBuffer(1)))
            for (let checks = 0; checks <= threadLimits.hungChecks.background; checks++) pool.check()
            const error = yield* Fiber.join(fiber)
            assertReason(error, "Unavailable", outcome)
            assert.include(error.message, "a worker thread was lost: it did not respond")
            assert.isAtLeast(heldBytes(), BYTES.length)
            yield* allReleased
          })
      )
    }
  })
}

describe("the choice of a thread", () => {
  it.effect("starts no thread for small transfers, for ordinary buffers, or for an isolated large transfer", () =>
    Effect.gen(function* () {
      const { store, plainStore, pool } = yield* setUp(ADAPTERS["gcs"]!, 2, "foreground")
      const put = (key: string, bytes: Buffer) =>
        withPool(pool, "foreground")(plainStore.put(key, Object.assign([bytes], { crc32c: crc32c(bytes) })))
      for (const key of ["a", "b"]) {
        yield* store.put(`small-${key}`, [BYTES.subarray(0, objectStoreLimits.threadBytesMin - 1)])
        yield* put(`ordinary-${key}`, BYTES)
      }
      yield* withPooled(BYTES.length, (pooled) => put("isolated", pooled))
      assert.isEmpty(pool.threads)
      yield* withPooled(BYTES.length, (pooled) => put("second", pooled))
      assert.lengthOf(pool.threads, 1)
    })
  )

  it.effect("uses a second thread only when the first has many exchanges", () =>
    Effect.gen(function* () {
      const { startHung, threadsUsedFor } = yield* setUp(ADAPTERS["gcs"]!, 2)
      for (let count = 0; count < objectStoreLimits.exchangesPerThread; count++) yield* startHung("get")
      assert.equal(new Set(threadsUsedFor(EXCHANGE_SERVICE)).size, 1)
      yield* startHung("get")
      assert.equal(new Set(threadsUsedFor(EXCHANGE_SERVICE)).size, 2)
    })
  )
})

describe("the connections of a bucket", () => {
  it.effect("are limited on all threads together", () =>
    Effect.gen(function* () {
      const { store, plainStore, hang, requestCount, threadsUsedFor } = yield* setUp(ADAPTERS["gcs"]!)
      for (let count = 0; count <= limits.storeSocketsMax; count++) hang("get")
      const start = (call: Effect.Effect<unknown, ObjectStoreError>) =>
        Effect.forkChild(call, { startImmediately: true })
      const onMainThread = yield* Effect.forEach(Array.from({ length: limits.storeSocketsMax - 1 }), () =>
        start(plainStore.get("k"))
      )
      for (let count = 0; count < 2; count++) yield* start(store.get("k"))
      yield* untilEffect("every socket has a request", () => requestCount("get") >= limits.storeSocketsMax)
      assert.lengthOf(threadsUsedFor(EXCHANGE_SERVICE), 1)
      yield* Fiber.interrupt(onMainThread[0]!)
      assert.lengthOf(threadsUsedFor(EXCHANGE_SERVICE), 2)
    })
  )

  it.effect("time out on the main thread's clock while their thread is stalled", () =>
    Effect.gen(function* () {
      useManualTimers()
      const { pool, startHung, heldBytes, allReleased } = yield* setUp(ADAPTERS["gcs"]!)
      const fiber = yield* startHung("put")
      const gate = Buffer.from(new SharedArrayBuffer(1))
      runJob(pool.threads[0]!, "block", gate)
      vi.advanceTimersByTime(2 * objectStoreLimits.cloudRequestMs)
      assertReason(yield* Fiber.join(fiber), "TimedOut", "indefinite")
      assert.isAtLeast(heldBytes(), BYTES.length)
      Atomics.store(gate, 0, 1)
      yield* allReleased
    })
  )

  it.effect("use the bucket's proxy on a thread too", () =>
    Effect.gen(function* () {
      const proxy = yield* scopedServer(() => startHttpProxy("me:right"))
      const connections = new HttpConnections({
        endpoint: new URL((yield* gcsFake).url),
        proxy: { http_proxy: proxy.url }
      })
      const { pool, threadsUsedFor } = yield* setUp(ADAPTERS["gcs"]!)
      const call = { signal: new AbortController().signal, threads: pool, priority: "background" } as const
      yield* withPooled(MiB, (into) =>
        Effect.promise(() =>
          connections.send({ method: "GET", path: "/", headers: {}, into, responseBytesMax: MiB }, call)
        )
      )
      assert.deepEqual([proxy.seen.length, threadsUsedFor(EXCHANGE_SERVICE).length], [1, 1])
    })
  )
})

describe("the checksum of a large body", () => {
  it.effect("is computed once for a quorum, on a thread", () =>
    Effect.gen(function* () {
      const { plainStore, pool, threadsUsedFor } = yield* setUp(ADAPTERS["azure"]!)
      yield* withPooled(BYTES.length, (pooled) => {
        const chunks = [pooled]
        return withPool(pool)(Effect.forEach(["a", "b", "c"], (key) => plainStore.put(key, chunks), { concurrency: 3 }))
      })
      assert.lengthOf(threadsUsedFor(JOB_SERVICE), 1)
    })
  )

  it.effect("is computed on the main thread if its thread is lost", () =>
    Effect.gen(function* () {
      const { store, pool, allReleased } = yield* setUp(ADAPTERS["azure"]!)
      runJob(pool.pick(JOB_SERVICE, "background")!, "crash", undefined)
      yield* store.put("k", [BYTES])
      assert.isTrue((yield* store.get("k")).bytes.equals(BYTES))
      yield* allReleased
    })
  )

  for (const name of ["s3", "gcs"]) {
    it.effect(`is taken from the caller if it is known, and verified by ${name}`, () =>
      Effect.gen(function* () {
        const { plainStore } = yield* setUp(ADAPTERS[name]!)
        const put = (crc: number) => plainStore.put("k", Object.assign([BYTES], { crc32c: crc }))
        assertReason(yield* Effect.flip(put((crc32c(BYTES) ^ 1) >>> 0)), "Unavailable", "definite")
        yield* put(crc32c(BYTES))
      })
    )
  }
})
